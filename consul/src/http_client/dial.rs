//! Opening TCP connections to `host:port`.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;
use uwasa_agent::go::address::places;
use uwasa_agent::go::errors::os_text;
use uwasa_consul_core::local::Diagnosis;

/// How long an address is tried alone before the next one is tried beside it (RFC 8305).
const ATTEMPT_DELAY: Duration = Duration::from_millis(300);

/// Why there is no connection, in Go's words.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    #[error("dial tcp: {}", os_text(.0))]
    Resolve(io::Error),
    #[error("dial tcp {address}: connect: {}", os_text(error))]
    Connect { address: String, error: io::Error },
}

impl DialError {
    /// The error without the address, for the log.
    pub(crate) fn diagnosis(&self) -> Diagnosis {
        match self {
            Self::Resolve(_) => Diagnosis::Other("the address does not resolve"),
            Self::Connect { error, .. } => Diagnosis::System(error.kind()),
        }
    }
}

/// The addresses of `host:port`. An empty host is this machine.
pub(crate) async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    let Some(port) = address.strip_prefix(':').filter(|port| !port.contains(':')) else {
        return places(address).await;
    };
    let mut found = places(&format!("{}:{port}", Ipv4Addr::LOCALHOST)).await?;
    found.extend(found.first().map(|first| SocketAddr::from((Ipv6Addr::LOCALHOST, first.port()))));
    Ok(found)
}

/// Connects to the first address of `host:port` that accepts. An address that stays silent does not hide the others.
pub(crate) async fn connect(address: &str) -> Result<TcpStream, DialError> {
    let mut candidates = resolve(address).await.map_err(DialError::Resolve)?.into_iter();
    let (mut attempts, mut first_error) = (JoinSet::new(), None);
    loop {
        if let Some(candidate) = candidates.next() {
            attempts.spawn(TcpStream::connect(candidate));
        }
        let Ok(ended) = timeout(ATTEMPT_DELAY, attempts.join_next()).await else { continue };
        match ended.map(|ended| ended.unwrap_or_else(|error| Err(error.into()))) {
            Some(Ok(stream)) => {
                // Nagle's algorithm would delay small requests.
                let _ = stream.set_nodelay(true);
                return Ok(stream);
            }
            Some(Err(error)) => _ = first_error.get_or_insert(error),
            None => {
                let error = first_error.unwrap_or_else(|| io::ErrorKind::NotFound.into());
                return Err(DialError::Connect { address: address.to_owned(), error });
            }
        }
    }
}
