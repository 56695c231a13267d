//! A server keeps the CA, and signs the CSRs of clients.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use uwasa_consul_adapter::sign::{self, Request, Signed, x509};
use uwasa_consul_core::acl::{ANONYMOUS_SECRET, Denied, Secret};
use uwasa_consul_core::agent::ClusterError;
use uwasa_consul_core::auto_encrypt::{Admission, Keeper, Refusal, authorize};
use uwasa_consul_core::entry::Ca;
use uwasa_core::text::start;

use crate::agent::RunningAgent;
use crate::rng;
use crate::tls::refused;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, thiserror::Error)]
enum SignError {
    #[error("the server issues no certificates: set auto_encrypt.allow_tls there, and restart it")]
    Off,
    #[error(
        "the servers have no CA yet: it needs a leader with auto_encrypt.allow_tls, no server older than that feature, \
         and in a migration the restore"
    )]
    NoCa,
    #[error("the CSR cannot be signed: {0}")]
    X509(#[from] rcgen::Error),
    #[error(transparent)]
    Names(#[from] Refusal),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error(transparent)]
    Denied(#[from] Denied),
}

/// Makes port 8300 trust the stored CA. The leader creates one while there is none.
pub(super) async fn keep_ca(agent: Arc<RunningAgent>) {
    let (driver, mut trusted) = (&agent.driver, None);
    let mut keeper = Keeper::default();
    loop {
        let view = driver.view();
        let ca = view.store.ca().cloned();
        let creates =
            ca == trusted && keeper.is_due(&view, driver.awaits_restore(&view), driver.now());
        drop(view);
        if ca != trusted {
            log_change(trusted.as_ref(), ca.as_ref());
            if let Err(error) = agent.tls.trust_clients_of(ca.as_ref().map(|it| &*it.certificate)) {
                tracing::error!(target: "agent", "auto_encrypt: replace the stored CA, which cannot be used: {error}");
            }
            trusted = ca;
        } else if creates {
            if let Err(error) = create_ca(&agent).await {
                tracing::debug!(target: "agent", "auto_encrypt: the CA is not created yet: {error}");
            }
        } else {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn log_change(before: Option<&Ca>, after: Option<&Ca>) {
    if let Some(Ca { id, .. }) = before {
        tracing::warn!(target: "agent", "auto_encrypt: the CA {id} was deleted or replaced by a restore, so its clients need new certificates");
    }
    if let Some(Ca { id, .. }) = after {
        tracing::info!(target: "agent", "auto_encrypt: the CA {id} now signs the certificates of clients");
    }
}

async fn create_ca(agent: &RunningAgent) -> Result<(), SignError> {
    let id = rng::id();
    agent.driver.submit(Keeper::creation(x509::new_ca(id)?)).await?;
    // The write has no effect if another leader was faster.
    if agent.driver.view().store.ca().is_some_and(|ca| ca.id == id) {
        tracing::info!(target: "agent", "auto_encrypt: created the CA {id}; its key is in the servers' data and in backups");
    }
    Ok(())
}

/// Serves callers without a certificate: one call for each connection.
#[derive(Default)]
pub(crate) struct Signer(Mutex<Admission>);

impl Signer {
    pub(crate) async fn serve(
        &self,
        agent: &RunningAgent,
        mut stream: TcpStream,
    ) -> io::Result<()> {
        let from = stream.peer_addr()?.ip().to_canonical();
        // Before the handshake, which costs as much as the certificate.
        if !self.0.lock().unwrap_or_else(PoisonError::into_inner).admit(from, agent.driver.now()) {
            return Err(refused("auto_encrypt requests exceed the rate limit; clients retry"));
        }
        let config = agent.tls.settings().anonymous.clone();
        let config = config
            .ok_or_else(|| refused("it uses auto_encrypt: set cert_file and key_file here"))?;
        stream.read_u8().await?;
        let mut stream = TlsAcceptor::from(config).accept(stream).await?;
        let invalid = |_| {
            refused("it has no certificate, and sent no valid AutoEncrypt.Sign of at most 64 KiB")
        };
        let (number, request) = sign::receive(&mut stream).await.map_err(invalid)?;
        let result = issue(agent, &request).await.map_err(|error| error.to_string());
        sign::reply(&mut stream, number, result.as_ref().map_err(String::as_str)).await?;
        result.map(drop).map_err(|why| refused(&format!("auto_encrypt: {:?}", start(&why, 300))))
    }
}

async fn issue(agent: &RunningAgent, request: &Request) -> Result<Signed, SignError> {
    let config = &agent.config;
    config.issues_certificates().then_some(()).ok_or(SignError::Off)?;
    let ca = agent.driver.view().store.ca().cloned().ok_or(SignError::NoCa)?;
    let (key, names) = x509::read_request(&request.csr)?;
    let (node, names) = names.grant(&ca.trust_domain(), &config.datacenter, &config.dns.domain)?;
    // This server's default token is not lent to the caller.
    let anonymous = Secret::from(ANONYMOUS_SECRET);
    let caller = agent.driver.identify_for_cluster(request.token.or(&anonymous)).await?;
    authorize(&caller, &node)?;
    tracing::debug!(target: "agent", "auto_encrypt: signing a certificate for node {:?}", start(&node, 200));
    Ok(Signed {
        chain: x509::sign(&ca, &key, names, rng::bytes(), SystemTime::now())?,
        root: ca.id.to_string(),
        verifies_server_name: Some(agent.tls.settings().verifies_server_name()),
    })
}
