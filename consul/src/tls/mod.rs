//! TLS: the current settings, and the logging of refused connections.

mod client;
mod credentials;
mod error;
mod expiry;
mod explain;
mod files;
mod flaws;
mod issued;
mod keys;
mod peer;
mod refusals;
mod renewal;
mod settings;
mod verify;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use tokio::sync::watch;

pub(crate) use client::{ClientOptions, TlsClient};
pub(crate) use credentials::Withheld;
pub(crate) use error::TlsError;
pub(crate) use explain::{refusal, refused};
pub(crate) use files::check_pair;
pub(crate) use issued::Issued;
pub(crate) use keys::{new_key, pkcs8};
pub(crate) use peer::Peer;
use refusals::Refusals;
pub(crate) use renewal::SharedRenewal;
use settings::Automatic;
pub(crate) use settings::Settings;

/// How long a dial waits for the first certificate of `auto_encrypt`. The server may need none.
const CERTIFICATE_WAIT: Duration = Duration::from_secs(1);

/// The cryptography provider.
#[expect(
    deprecated,
    reason = "the other one has key exchanges against quantum computers, and needs a C library"
)]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// The same with only these suites of TLS 1.2, separated by commas; empty: all.
fn provider_with(suites: &str, curves: &str) -> CryptoProvider {
    let mut provider = provider();
    if !curves.is_empty() {
        let groups = crate::config::offered_curves(curves);
        let offered =
            groups.filter_map(|it| provider.kx_groups.iter().find(|own| own.name() == it));
        provider.kx_groups = offered.copied().collect();
    }
    provider.cipher_suites.retain(|suite| {
        let name = suite.suite().as_str().unwrap_or_default();
        // Go also names the ChaCha20 suites without their hash.
        let is_named = |given: &str| {
            given == name
                || name.contains("CHACHA20") && name.strip_suffix("_SHA256") == Some(given)
        };
        suites.is_empty()
            || suite.tls13().is_some()
            || suites.split(',').map(str::trim).any(is_named)
    });
    provider
}

/// The current TLS settings. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tls {
    settings: watch::Sender<Arc<Settings>>,
    refusals: Arc<Refusals>,
    renewal: Arc<SharedRenewal>,
}

impl Tls {
    pub(crate) fn new(settings: Settings) -> Self {
        Self { settings: watch::Sender::new(Arc::new(settings)), ..Self::default() }
    }

    /// The settings for a new connection.
    pub(crate) fn settings(&self) -> Arc<Settings> {
        Arc::clone(&self.settings.borrow())
    }

    /// Replaces the settings for later connections.
    pub(crate) fn replace(&self, settings: &Settings) -> Result<(), TlsError> {
        self.update(|old| settings.with(old.automatic.clone()))
    }

    /// Uses a certificate of `auto_encrypt` for later connections.
    pub(crate) fn present(&self, issued: &Issued) -> Result<(), TlsError> {
        self.update(|old| old.with_certificate(issued))
    }

    /// Returns to `cert_file`, if there is one.
    pub(crate) fn present_file(&self) {
        self.settings.send_modify(|it| Arc::make_mut(it).present_file());
    }

    /// Replaces the CA of `auto_encrypt`, in PEM. That closes the connections of the former one's clients.
    pub(crate) fn trust_clients_of(&self, ca: Option<&str>) -> Result<(), TlsError> {
        let ca = ca.map(|it| CertificateDer::from_pem_slice(it.as_bytes())).transpose();
        let ca = ca.map_err(|_| issued::MALFORMED)?;
        self.update(|old| old.with(Automatic { ca, ..Automatic::default() }))
    }

    fn update(
        &self,
        next: impl FnOnce(&Settings) -> Result<Settings, TlsError>,
    ) -> Result<(), TlsError> {
        let mut result = Ok(());
        self.settings
            .send_modify(|settings| result = next(settings).map(|it| *settings = Arc::new(it)));
        result
    }

    /// The settings for a connection to a server. A client without a certificate waits a moment for one.
    pub(crate) async fn settings_to_dial(&self, server: SocketAddr) -> Arc<Settings> {
        self.renewal.report(|it| it.on_dial(server));
        if self.settings().awaits_certificate {
            let mut settings = self.settings.subscribe();
            let _ = tokio::time::timeout(
                CERTIFICATE_WAIT,
                settings.wait_for(|it| !it.awaits_certificate),
            )
            .await;
        }
        self.settings()
    }

    /// Decides when a client with `auto_encrypt` asks for a certificate. On other agents, nothing polls it.
    pub(crate) fn renewal(&self) -> &SharedRenewal {
        &self.renewal
    }

    /// Waits until a reload brings settings that would refuse the peer of a connection that began with `began`.
    pub(crate) async fn rejects(&self, began: &Arc<Settings>, peer: &Peer) {
        let mut settings = self.settings.subscribe();
        // The sender lives as long as this handle.
        let _ = settings.wait_for(|now| !Arc::ptr_eq(now, began) && !now.admits(peer)).await;
    }

    /// Logs the certificates that expire soon or have expired: now, after each reload, and daily. It never returns.
    pub(crate) async fn warn_of_expiry(self) {
        let mut reloads = self.settings.subscribe();
        loop {
            let (settings, now) = (self.settings(), UnixTime::now());
            settings
                .certificates
                .warnings(now)
                .for_each(|text| tracing::warn!(target: "agent", "{text}"));
            let _ = tokio::time::timeout(settings.certificates.next_check(now), reloads.changed())
                .await;
        }
    }

    /// Logs why a connection was refused, subject to a rate limit.
    pub(crate) fn log_refusal(&self, ip: IpAddr, what: &str, why: &str) {
        let Some(left) = self.refusals.record(ip, why, Instant::now()) else { return };
        tracing::warn!(target: "agent", "{what}: {why}");
        if left == 0 {
            tracing::warn!(target: "agent", "the log tells of no more such connections for some minutes (the log of refused TLS connections is rate-limited)");
        }
    }
}
