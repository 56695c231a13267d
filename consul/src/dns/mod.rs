//! The DNS server: its sockets, and the path of a query to the catalog and the recursors. `uwasa_consul_core::dns` decides
//! the answers.

mod catalog;
mod options;
mod recursor;
mod resolve;
mod tcp;
mod udp;

use std::net::SocketAddr;
use std::sync::{Arc, PoisonError, RwLock};

use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use uwasa_agent::{descriptors, sockets, task};

use crate::config::Config;
use crate::connections::ListenError;
use crate::driver::Driver;
pub(crate) use options::Options;

/// Questions that wait for a server at once; further ones get SERVFAIL.
const SERVER_QUESTIONS_MAX: usize = 4_096;
/// Most TCP connections, and most sockets to recursors.
const SOCKETS_MAX: usize = 1_024;

/// Why the DNS server cannot start, or take new options.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DnsError {
    #[error(
        "recursors: \"{text}\" is no address: use ip or ip:port, or a host name that resolves ({why})"
    )]
    Recursor { text: String, why: options::AddressError },
    #[error(transparent)]
    Listen(#[from] ListenError),
}

/// The running DNS server.
pub(crate) struct Dns {
    driver: Driver,
    /// This agent's node name.
    node: String,
    /// `translate_wan_addrs`.
    translate: bool,
    options: RwLock<Arc<Options>>,
    server_questions: Semaphore,
}

/// How many descriptors TCP connections may take, and as many the sockets to recursors.
fn socket_limit() -> usize {
    (descriptors::limit() / 8).clamp(1, SOCKETS_MAX)
}

/// Starts serving DNS.
///
/// # Errors
/// An address or a recursor cannot be used.
pub(crate) fn serve(config: &Config, driver: &Driver) -> Result<Arc<Dns>, DnsError> {
    let options = Options::read(config)?;
    let dns = Arc::new(Dns {
        driver: driver.clone(),
        node: config.node.clone(),
        translate: config.addresses.translate_wan_addrs,
        options: RwLock::new(Arc::new(options)),
        server_questions: Semaphore::new(SERVER_QUESTIONS_MAX),
    });
    if config.ports.dns == 0 {
        return Ok(dns);
    }
    for ip in &config.dns_addresses {
        let addr = SocketAddr::new(*ip, config.ports.dns);
        let failed = |error| ListenError::new(addr, "DNS", error);
        let socket = sockets::bind_udp(addr).map_err(failed)?;
        let listener = sockets::listen_tcp(addr).and_then(TcpListener::from_std).map_err(failed)?;
        let connections_max = socket_limit().div_ceil(config.dns_addresses.len());
        task::spawn(tcp::serve(Arc::clone(&dns), listener, connections_max));
        udp::serve(&dns, socket).map_err(failed)?;
    }
    Ok(dns)
}

impl Dns {
    /// The domain, which a reload may have changed.
    pub(crate) fn domain(&self) -> String {
        self.options().settings.domain.clone()
    }

    /// Whose catalog may answer.
    pub(crate) fn staleness(&self) -> uwasa_consul_core::rpc::Staleness {
        self.options().staleness
    }

    /// Whether DNS leaves out the instances that have a warning.
    pub(crate) fn is_only_passing(&self) -> bool {
        self.options().settings.only_passing
    }

    fn options(&self) -> Arc<Options> {
        Arc::clone(&self.options.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Answers further questions by these options. The datacenter stays the one that the agent started in.
    pub(crate) fn reload(&self, mut options: Options) {
        options.settings.datacenter.clone_from(&self.options().settings.datacenter);
        *self.options.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(options);
    }
}
