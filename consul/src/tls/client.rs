//! The TLS client of checks, watches and the CLI: the CAs that it trusts and the certificate that it presents.

use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::sign::CertifiedKey;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::OnceCell;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::expiry::Certificates;
use super::verify::{AnyCertificate, Trusted};
use super::{TlsError, files, settings};
use crate::config::TlsConflict;

/// A path, and the configuration key or flag that names it.
pub(crate) type Named = (&'static str, String);

/// The options of a TLS client.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientOptions {
    /// If neither is set, the system's CAs are trusted.
    pub(crate) ca_file: Named,
    pub(crate) ca_path: Named,
    /// Certificates in PEM that are trusted in place of those.
    pub(crate) ca_pem: String,
    pub(crate) certificate: Named,
    pub(crate) key: Named,
    /// CAs and a certificate that are loaded already, for a client that names no files.
    pub(crate) authorities: Option<RootCertStore>,
    pub(crate) own: Option<CertifiedKey>,
    /// The name to verify, if it is not the host of the address.
    pub(crate) server_name: String,
    /// Accept any certificate.
    pub(crate) skip_verify: bool,
    /// TLS 1.2 is not offered.
    pub(crate) tls13_only: bool,
    /// The advice in the error for an unknown CA.
    pub(crate) remedy: &'static str,
}

/// A TLS client. Its files are read at the first connection.
#[derive(Debug, Default)]
pub(crate) struct TlsClient {
    options: ClientOptions,
    config: OnceCell<Arc<ClientConfig>>,
}

impl TlsClient {
    pub(crate) fn new(options: ClientOptions) -> Self {
        Self { options, config: OnceCell::new() }
    }

    /// Performs the TLS handshake, offering these ALPN protocols.
    ///
    /// # Errors
    /// A file cannot be used, or one side does not trust the other.
    pub(crate) async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        host: &str,
        protocols: &[&str],
        stream: S,
    ) -> Result<TlsStream<S>, TlsError> {
        let read = || async {
            let options = self.options.clone();
            tokio::task::spawn_blocking(move || options.read()).await?
        };
        let config = Arc::clone(self.config.get_or_try_init(read).await?);
        let name = match self.options.server_name.as_str() {
            "" => host.trim_matches(['[', ']']),
            name => name,
        };
        let name = ServerName::try_from(name.to_owned())
            .map_err(|_| TlsError::HostName(name.to_owned()))?;
        let protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        let done = TlsConnector::from(config).with_alpn(protocols).connect(name, stream).await;
        done.map_err(|error| TlsError::Handshake { error, remedy: self.options.remedy })
    }
}

impl ClientOptions {
    fn read(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let Self { ca_file, ca_path, certificate, key, skip_verify, .. } = self;
        let mut problems = Vec::new();
        let used = &mut Certificates::default();
        let known = files::authorities(ca_file, ca_path, used, &mut problems);
        let known = if self.ca_pem.is_empty() { known } else { Some(of_pem(&self.ca_pem)?) };
        let own = files::own([certificate, key], None, used, &mut problems);
        let known = known.or_else(|| self.authorities.clone());
        let own = own.or_else(|| self.own.clone());
        problems.extend(TlsConflict::of_pair(certificate, key).map(Into::into));
        if !problems.is_empty() {
            return Err(TlsError::Files(problems));
        }
        let verifier: Arc<dyn ServerCertVerifier> = if *skip_verify {
            Arc::new(AnyCertificate)
        } else {
            Arc::new(Trusted::new(known.map_or_else(system, Ok)?)?)
        };
        let versions: &[_] = if self.tls13_only { &[&TLS13] } else { &[&TLS13, &TLS12] };
        Ok(Arc::new(settings::client_config(versions, super::provider(), verifier, own)?))
    }
}

fn of_pem(text: &str) -> Result<RootCertStore, TlsError> {
    let mut known = RootCertStore::empty();
    known.add_parsable_certificates(CertificateDer::pem_slice_iter(text.as_bytes()).flatten());
    if known.is_empty() { Err(TlsError::NoCaInText) } else { Ok(known) }
}

/// The CAs that the system trusts.
fn system() -> Result<RootCertStore, TlsError> {
    let mut known = RootCertStore::empty();
    known.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if known.is_empty() {
        return Err(TlsError::NoSystemCa);
    }
    Ok(known)
}
