//! The listener of the server port. It greets each connection, and passes it to a [`Handler`].

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use uwasa_agent::go::errors::os_text;
use uwasa_agent::{sockets, task};
use uwasa_consul_core::rpc::Hello;

use super::frame;
use super::handshake::{self, Incoming};
use super::watched::Watched;
use crate::config::Config;
use crate::connections::{Activity, ListenError, Pool};
use crate::stream::Stream;
use crate::tls::{self, Tls};

/// Most open connections.
const CONNECTIONS_MAX: usize = 16_384;
/// Longest frame from a client, unless the configured limits for values need more: a chunk of a backup fits.
const CALL_BYTES_MAX: usize = 128 << 20;
/// The pause after a connection could not be accepted.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// What the listener needs from the server behind it.
pub(crate) trait Handler: Send + Sync + 'static {
    fn config(&self) -> &Config;
    fn tls(&self) -> &Tls;
    /// The largest HTTP body that a forwarded request may carry.
    fn body_limit(&self) -> usize;
    /// This server's current greeting.
    fn hello(&self) -> Hello;
    /// Serves a caller that asks for a certificate.
    fn sign(&self, stream: TcpStream) -> impl Future<Output = io::Result<()>> + Send;
    /// Runs a connection until it ends. It gets this server's greeting and the peer's, and the size of the longest frame.
    fn serve(
        &self,
        stream: Box<dyn Stream>,
        greetings: (Hello, Hello),
        limit: usize,
    ) -> impl Future<Output = io::Result<()>> + Send;
}

/// Binds the server port, if this agent is a server and the port is enabled.
///
/// # Errors
/// The address cannot be used.
pub(crate) fn listen(config: &Config) -> Result<Option<TcpListener>, ListenError> {
    if !config.server || config.ports.server == 0 {
        return Ok(None);
    }
    let addr = SocketAddr::new(config.bind, config.ports.server);
    let listener = sockets::listen_tcp(addr).and_then(TcpListener::from_std);
    let failed = |error| ListenError::new(addr, "servers", error);
    listener.map(Some).map_err(failed)
}

/// Starts accepting connections, if there is a listener.
pub(crate) fn serve(handler: impl Handler, listener: Option<TcpListener>, pool: &Pool) {
    let Some(listener) = listener else { return };
    let handler = Arc::new(handler);
    let limits = pool.limits(handler.config().limits.rpc_max_conns_per_client, CONNECTIONS_MAX);
    task::spawn(async move {
        loop {
            limits.settle().await;
            let (stream, from) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(target: "agent", "servers: cannot accept a connection: {}", os_text(&error));
                    tokio::time::sleep(ACCEPT_RETRY_INTERVAL).await;
                    continue;
                }
            };
            let Ok(slot) = limits.admit(from.ip().to_canonical(), Instant::now()) else {
                let what = format!("servers: refused the connection from {from}");
                handler.tls().log_refusal(
                    from.ip(),
                    &what,
                    "too many are open: see limits.rpc_max_conns_per_client, and the limit of open files",
                );
                continue;
            };
            let handler = Arc::clone(&handler);
            task::spawn(async move {
                let served = tokio::select! {
                    biased;
                    () = slot.activity.evicted() => Err(io::Error::other("it was idle, and too many are open")),
                    served = serve_connection(&*handler, stream, Arc::clone(&slot.activity)) => served,
                };
                drop(slot);
                let Err(error) = served else { return };
                if let Some(why) = tls::refusal(&error) {
                    let what = format!("servers: refused the connection from {from}");
                    handler.tls().log_refusal(from.ip(), &what, &why);
                } else if error.kind() != io::ErrorKind::UnexpectedEof {
                    tracing::debug!(target: "agent", "servers: the connection from {from} ended: {}", os_text(&error));
                }
            });
        }
    });
}

async fn serve_connection(
    handler: &impl Handler,
    stream: TcpStream,
    activity: Arc<Activity>,
) -> io::Result<()> {
    let (began, limit) = (Instant::now(), handler.config().limits.rpc_handshake_timeout);
    let first = timeout(limit, handshake::first_byte(&stream)).await??;
    let left = limit.saturating_sub(began.elapsed());
    if first == uwasa_consul_adapter::sign::FIRST_BYTE {
        return timeout(left, Box::pin(handler.sign(stream))).await?;
    }
    let (settings, own) = (handler.tls().settings(), handler.hello());
    let (Incoming { stream, peer }, other) =
        timeout(left, greet(&settings, &own, stream, first)).await??;
    // The servers of other datacenters call as clients do.
    let (peer, limit) = if other.id == 0 || other.is_foreign(&own.datacenter) {
        (peer, CALL_BYTES_MAX.max(2 * handler.body_limit()))
    } else {
        (peer.as_server(), frame::FRAME_MAX)
    };
    tokio::select! {
        biased;
        () = handler.tls().rejects(&settings, &peer) => Ok(()),
        done = handler.serve(Box::new(Watched(stream, activity)), (own, other), limit) => done,
    }
}

/// Performs the TLS handshake, if any, and exchanges greetings. A caller that greets as a server needs a server's certificate.
async fn greet(
    settings: &tls::Settings,
    own: &Hello,
    stream: TcpStream,
    first: u8,
) -> io::Result<(Incoming, Hello)> {
    let mut caller = handshake::accept(settings, stream, first).await?;
    // The caller's greeting is read first, so that it can be told why it is refused.
    let other =
        timeout(frame::HANDSHAKE_TIMEOUT, frame::receive_greeting(&mut caller.stream)).await??;
    if let Some(why) = other.refusal() {
        frame::refuse(&mut caller.stream, &why).await;
        return Err(tls::refused(&why));
    }
    let is_foreign = other.is_foreign(&own.datacenter);
    if settings.verifies()
        && (is_foreign || other.id != 0)
        && let Err(error) = settings.prove_server(&caller.peer, is_foreign)
    {
        let error = io::Error::new(io::ErrorKind::InvalidData, error);
        let why = tls::refusal(&error).unwrap_or_default();
        let text = format!(
            "it does not take this agent as a server, of which it says \"{why}\": put a server's certificate in cert_file here"
        );
        frame::refuse(&mut caller.stream, &text).await;
        return Err(error);
    }
    frame::send_greeting(&mut caller.stream, own).await?;
    Ok((caller, other))
}
