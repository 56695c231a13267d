//! The sockets of the HTTP server, and their connections.

use std::convert::Infallible;
use std::future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use hyper::server::conn::http1::Parts;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use uwasa_agent::go::errors::os_text;
use uwasa_agent::{sockets::listen_tcp, task};
use uwasa_consul_core::egress;
use uwasa_consul_core::http::Response;
use uwasa_platform_runtime::local;
use uwasa_platform_runtime::net::limit_unsent;

use super::access::Caller;
use super::escape::Escaped;
use super::hangup::{Held, Holds};
use super::head::{Fields, Head, host_problem, target_of};
use super::http2::{self, Server, Shares};
use super::upload::Upload;
use super::{HEADER_TIMEOUT, LAST_REQUEST_TIMEOUT, LINGER, Outcome, Stop, finish, plain};
use crate::agent::RunningAgent;
use crate::config::{Config, ListenAddress};
use crate::connections::{Full, Limits, ListenError, Pool};
use crate::egress::{Paced, Recipient};
use crate::stream::Stream;
use crate::tls::{self, Peer, Settings, refused};

/// The pause after a failed accept. The likely cause is a lack of file descriptors, which passes.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Most over-limit connections that are being answered with 429 at once.
const REFUSING_MAX: usize = 32;

enum Socket {
    Tcp(TcpListener),
    Unix(local::Listener),
}

/// A listening socket.
pub(crate) struct Listener {
    socket: Socket,
    /// Whether it serves HTTPS.
    by_tls: bool,
}

/// Binds the configured HTTP and HTTPS addresses and Unix sockets.
///
/// # Errors
/// An address cannot be used.
pub(crate) fn listen(config: &Config) -> Result<Vec<Listener>, ListenError> {
    let mut listeners = open(config, &config.http_addresses, config.ports.http, false)?;
    listeners.extend(open(config, &config.https_addresses, config.ports.https, true)?);
    Ok(listeners)
}

fn open(
    config: &Config,
    places: &[ListenAddress],
    port: u16,
    by_tls: bool,
) -> Result<Vec<Listener>, ListenError> {
    let what = if by_tls { "HTTPS" } else { "HTTP" };
    let mut open = Vec::new();
    for place in places {
        match place {
            ListenAddress::Ip(_) if port == 0 => {}
            ListenAddress::Ip(ip) => {
                let addr = SocketAddr::new(*ip, port);
                let listener = listen_tcp(addr).and_then(TcpListener::from_std);
                open.push(Socket::Tcp(
                    listener.map_err(|error| ListenError::new(addr, what, error))?,
                ));
            }
            ListenAddress::Path(path) => {
                remove_dead(path);
                let listener = config.unix_sockets.bind(path);
                let failed =
                    |error| ListenError::new(format!("unix://{}", path.display()), what, error);
                open.push(Socket::Unix(listener.map_err(failed)?));
            }
        }
    }
    Ok(open.into_iter().map(|socket| Listener { socket, by_tls }).collect())
}

/// Removes a stale Unix socket that a killed agent left behind.
fn remove_dead(path: &Path) {
    if local::refusal(path).is_some() {
        // If this fails, binding fails too and reports the cause.
        let _ = std::fs::remove_file(path);
    }
}

/// Starts serving requests.
pub(crate) fn serve(agent: &Arc<RunningAgent>, listeners: Vec<Listener>, pool: &Pool) -> Arc<Stop> {
    super::metrics::push_gauges(agent);
    let per_client = agent.config.limits.http_max_conns_per_client;
    let limits = pool.limits(per_client, usize::MAX);
    let server = Server { stop: Arc::default(), shares: Shares::new(limits.sizes()) };
    for listener in listeners {
        let (agent, limits, server) = (Arc::clone(agent), limits.clone(), server.clone());
        task::spawn(async move {
            tokio::select! {
                () = accept(&agent, &limits, &server, listener) => {}
                () = server.stop.wait() => {}
            }
        });
    }
    server.stop
}

async fn accept(
    agent: &Arc<RunningAgent>,
    limits: &Limits,
    server: &Server,
    Listener { socket, by_tls }: Listener,
) {
    let on_loopback = match &socket {
        Socket::Tcp(socket) => {
            socket.local_addr().is_ok_and(|it| it.ip().to_canonical().is_loopback())
        }
        Socket::Unix(_) => false,
    };
    let admit = |stream: Box<dyn Stream>, ip, port| {
        admit(agent, limits, server, stream, Caller { ip, port, by_tls, on_loopback })
    };
    loop {
        limits.settle().await;
        let accepted = match &socket {
            Socket::Tcp(socket) => socket.accept().await.map(|(stream, peer)| {
                // Nagle's algorithm would delay small responses.
                let _ = stream.set_nodelay(true);
                limit_unsent(&stream);
                admit(Box::new(stream), peer.ip().to_canonical(), peer.port());
            }),
            Socket::Unix(socket) => socket.accept().await.map(|(stream, _)| {
                admit(Box::new(stream), Ipv4Addr::LOCALHOST.into(), 0);
            }),
        };
        if let Err(error) = accepted {
            tracing::warn!(target: "agent", "HTTP: cannot accept a connection: {}", os_text(&error));
            tokio::time::sleep(ACCEPT_RETRY_INTERVAL).await;
        }
    }
}

/// Serves a connection, or refuses it.
fn admit(
    agent: &Arc<RunningAgent>,
    limits: &Limits,
    server: &Server,
    stream: Box<dyn Stream>,
    caller: Caller,
) {
    let agent = Arc::clone(agent);
    let text = match limits.admit(caller.ip, Instant::now()) {
        Ok(slot) => {
            let (server, exit) = (server.clone(), Arc::clone(&agent.exit).try_read_owned());
            task::spawn(async move {
                let recipient =
                    Recipient::new(agent.driver.pool(), egress::Caller::Http(caller.ip));
                let holds = Holds::new(Arc::clone(&slot.activity), recipient);
                tokio::select! {
                    biased;
                    () = slot.activity.evicted() => {
                        tracing::debug!(target: "agent", "HTTP: closed an idle connection from {}: too many are open", caller.ip);
                    }
                    () = async {
                        if caller.by_tls {
                            // Boxed: thousands of connections may wait in blocking queries, most of them without TLS.
                            Box::pin(serve_tls((&agent, &server), stream, caller, &holds)).await;
                        } else {
                            answer(&agent, stream, caller, &holds).await;
                        }
                    } => {}
                    () = async {
                        server.stop.wait().await;
                        holds.drain().await;
                    } => {}
                }
                drop((slot, exit));
            });
            return;
        }
        Err(Full::Client(limit)) => {
            format!(
                "more than {limit} connections from {}: see limits.http_max_conns_per_client",
                caller.ip
            )
        }
        Err(Full::All(limit)) => {
            format!("more than {limit} connections: raise the agent's limit of open files")
        }
    };
    refuse(agent, stream, caller, text);
}

/// Answers a connection that exceeds a limit with 429.
fn refuse(agent: Arc<RunningAgent>, stream: Box<dyn Stream>, caller: Caller, text: String) {
    static REFUSING: Semaphore = Semaphore::const_new(REFUSING_MAX);
    // A TLS handshake is too expensive for a refusal, and silent callers must not pile up: both are closed without a
    // response.
    let Some(permit) = REFUSING.try_acquire().ok().filter(|_| !caller.by_tls) else {
        return tracing::debug!(target: "agent", "HTTP: {text}");
    };
    task::spawn(async move {
        let _permit = permit;
        let (mut stream, refusal) = (stream, Response::text(429, text));
        let service = service_fn(|_| {
            future::ready(Ok::<_, Infallible>(finish(
                Outcome::refusal(refusal.clone(), false),
                &agent.config,
            )))
        });
        let mut server = hyper::server::conn::http1::Builder::new();
        let told = server
            .title_case_headers(true)
            .keep_alive(false)
            .serve_connection(TokioIo::new(Escaped::new(&mut stream)), service);
        if timeout(LINGER, told).await.is_ok() {
            linger(stream).await;
        }
    });
}

/// Reads what the caller still sends, for a moment: closing on unread bytes would reset the connection, and the answer
/// that refuses them would be lost.
async fn linger(mut stream: impl AsyncRead + Unpin) {
    let _ = timeout(LINGER, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
}

/// Serves an HTTPS connection.
async fn serve_tls(
    (agent, server): (&Arc<RunningAgent>, &Server),
    stream: Box<dyn Stream>,
    caller: Caller,
    holds: &Holds,
) {
    let settings = agent.tls.settings();
    if let Some(stream) = tls_handshake(agent, &settings, stream, caller.ip).await {
        let peer = Peer::https_client(stream.get_ref().1);
        if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
            let rejected = agent.tls.rejects(&settings, &peer);
            return Box::pin(http2::serve(
                (agent, server),
                Box::new(stream),
                caller,
                holds,
                rejected,
            ))
            .await;
        }
        let rejected = async {
            agent.tls.rejects(&settings, &peer).await;
            // The request in progress may be the reload itself.
            let _ =
                timeout(LAST_REQUEST_TIMEOUT, future::poll_fn(|cx| holds.poll_released(cx))).await;
        };
        tokio::select! {
            biased;
            () = rejected => {}
            () = answer(agent, Box::new(stream), caller, holds) => {}
        }
    }
}

/// Performs the TLS handshake, and logs a failure.
async fn tls_handshake(
    agent: &RunningAgent,
    settings: &Settings,
    stream: Box<dyn Stream>,
    ip: IpAddr,
) -> Option<TlsStream<Box<dyn Stream>>> {
    let limit = agent.config.limits.https_handshake_timeout;
    let done = match &settings.https {
        Some(config) => {
            let accepted = TlsAcceptor::from(Arc::clone(config)).accept(stream);
            timeout(limit, accepted).await.unwrap_or_else(|late| Err(late.into()))
        }
        None => Err(refused("the configuration has no certificate any more: set cert_file")),
    };
    let failed = |error| match tls::refusal(&error) {
        Some(why) => {
            agent.tls.log_refusal(ip, &format!("HTTPS: refused a connection from {ip}"), &why)
        }
        None => {
            tracing::debug!(target: "agent", "HTTPS: no handshake with {ip}: {}", os_text(&error))
        }
    };
    done.map_err(failed).ok()
}

/// Answers the requests of a connection.
async fn answer(agent: &Arc<RunningAgent>, stream: Box<dyn Stream>, caller: Caller, holds: &Holds) {
    let mut stream = Held::new(Paced::new(stream, holds.recipient.clone()), holds.clone());
    let result = async {
        while plain::serve(agent, &mut stream, caller, holds).await? {
            if !Box::pin(answer_any(agent, &mut stream, caller, holds))
                .await
                .map_err(io::Error::other)?
            {
                return Ok(());
            }
        }
        stream.shutdown().await
    };
    match result.await {
        Ok(()) => linger(stream.stream).await,
        Err(error) => {
            tracing::debug!(target: "agent", "HTTP: a connection from {} ended: {error}", caller.ip)
        }
    }
}

/// Answers requests with hyper. `true`: the next one is a plain blocking query, and is unread again.
async fn answer_any(
    agent: &Arc<RunningAgent>,
    stream: &mut Held<Paced>,
    caller: Caller,
    holds: &Holds,
) -> hyper::Result<bool> {
    let taken = &OnceLock::new();
    let service = service_fn(|request| async move {
        if plain::take_over(&request, &agent.config).is_some_and(|head| taken.set(head).is_ok()) {
            future::pending::<()>().await;
        }
        let (parts, body) = hyper::Request::into_parts(request);
        let hosts = parts.headers.get_all(hyper::header::HOST).iter().map(AsRef::as_ref);
        if let Some(problem) = host_problem(hosts, parts.version == hyper::Version::HTTP_11) {
            return Ok(super::refuse_malformed(problem, &agent.config));
        }
        let (target, fields) = (target_of(&parts.uri), Fields::Map(&parts.headers));
        let head = Head { method: &parts.method, target, fields };
        Ok::<_, Infallible>(
            super::answer(agent, &head, Upload::Connection(body), caller, holds).await,
        )
    });
    let mut server = hyper::server::conn::http1::Builder::new();
    server.title_case_headers(true).timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
    let mut connection = server.serve_connection(TokioIo::new(Escaped::new(&mut *stream)), service);
    let next = future::poll_fn(|cx| match (connection.poll_unpin(cx), taken.get()) {
        // The previous response holds the connection until it is written.
        (Poll::Pending, head @ Some(_)) => holds.poll_released(cx).map(|()| Ok(head)),
        // The caller has half-closed.
        (Poll::Ready(Err(error)), head @ Some(_)) if error.is_incomplete_message() => {
            Poll::Ready(Ok(head))
        }
        (ended, _) => ended.map_ok(|()| None),
    });
    let Some(head) = next.await? else { return Ok(false) };
    let Parts { io, read_buf, .. } = connection.into_parts();
    let escaped = io.into_inner().unread;
    stream.unread = [&head[..], &read_buf, &escaped, &stream.unread].concat().into();
    Ok(true)
}
