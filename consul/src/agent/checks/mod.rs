//! Running checks: scripts, HTTP, gRPC, H2PING, TCP and UDP.

mod grpc;
mod h2ping;
mod http;
mod script;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_rustls::client::TlsStream;
use uwasa_agent::go::address::split_host_port;
use uwasa_agent::go::errors::os_text;
use uwasa_agent::task;
use uwasa_consul_core::entry::{CRITICAL, PASSING};
use uwasa_consul_core::local::{CheckSpec, Diagnosis, Job, Outcome, Probe, Source};

use crate::agent::RunningAgent;
use crate::http_client::{self, Fetch};
use crate::tls::{TlsClient, TlsError};

/// How often a long run asks whether its check was removed or redefined.
const OBSOLETE_INTERVAL: Duration = Duration::from_secs(1);
const USER_AGENT: &str = "Consul Health Check";
/// The output of a script that was registered by HTTP before a restart turned that off.
const SCRIPTS_DISABLED: &str = "Scripts are disabled on this agent from remote calls; to enable, configure 'enable_script_checks' to true";

/// The result of a check that is critical.
fn failed(diagnosis: Diagnosis, output: String) -> Outcome {
    Outcome::new(CRITICAL, output).because(diagnosis)
}

/// How a TCP or gRPC check speaks TLS.
#[derive(Clone, Copy)]
struct Tls<'a> {
    client: &'a TlsClient,
    /// Empty: the host of the address.
    server_name: &'a str,
}

impl Tls<'_> {
    async fn connect(
        self,
        address: &str,
        protocols: &[&str],
        stream: TcpStream,
    ) -> Result<TlsStream<TcpStream>, TlsError> {
        let host = split_host_port(address).map_or("", |(host, _)| host);
        let name = [self.server_name, host].into_iter().find(|name| !name.is_empty());
        self.client.connect(name.unwrap_or("localhost"), protocols, stream).await
    }
}

/// Runs a check in a task of its own, and gives the result to the local state.
pub(crate) fn start(agent: Arc<RunningAgent>, job: Job) {
    task::spawn(async move {
        let obsolete = async {
            sleep(OBSOLETE_INTERVAL).await;
            while agent.with_local(|local, _| local.is_awaited(&job)) {
                sleep(OBSOLETE_INTERVAL).await;
            }
        };
        let outcome = tokio::select! {
            outcome = run(&agent, &job) => outcome,
            () = obsolete => Outcome::new(CRITICAL, String::new()),
        };
        agent.with_local(|local, now| local.finish(&job, outcome, now));
    });
}

async fn run(agent: &RunningAgent, job: &Job) -> Outcome {
    let (CheckSpec { definition, options, .. }, settings) = (&job.spec, agent.tls.settings());
    let limit = uwasa_consul_config::consul::definitions::check_timeout(definition);
    let server_name = &options.tls_server_name;
    let tls = options
        .use_tls
        .then(|| Tls { client: settings.client(options.tls_skip_verify), server_name });
    let Some(probe) = job.spec.probe() else {
        return Outcome::new(CRITICAL, "nothing runs for this check".to_owned());
    };
    match probe {
        Probe::Script(_) if job.source == Source::Request && !agent.context.remote_scripts => {
            failed(Diagnosis::Other(SCRIPTS_DISABLED), SCRIPTS_DISABLED.to_owned())
        }
        Probe::Script(args) => script::run(args, limit, definition.output_max).await,
        Probe::Http { url, method, header, body, tls_skip_verify } => {
            let fetch = Fetch {
                method: if method.is_empty() { "GET" } else { method },
                url,
                headers: http::headers(header),
                body: body.to_owned().into(),
                follow: !options.disable_redirects,
                // A check is about the service, not about a proxy.
                may_use_proxy: false,
                tls: settings.client(tls_skip_verify),
            };
            http::run(&fetch, server_name, limit, definition.output_max).await
        }
        Probe::Tcp(address) => tcp(address, tls, limit).await,
        Probe::Grpc(target) => grpc::run(target, tls, limit).await,
        Probe::H2Ping(address) => h2ping::run(address, tls, limit).await,
        Probe::Udp(address) => udp(address, limit).await,
    }
}

async fn tcp(address: &str, tls: Option<Tls<'_>>, limit: Duration) -> Outcome {
    let connect = async {
        let stream = http_client::connect(address).await?;
        let Some(tls) = tls else { return Ok("TCP") };
        tls.connect(address, &[], stream).await?;
        Ok::<_, http_client::Error>("TCP+TLS")
    };
    match timeout(limit, connect).await {
        Ok(Ok(kind)) => Outcome::new(PASSING, format!("{kind} connect {address}: Success")),
        Ok(Err(error)) => failed(error.diagnosis(), error.to_string()),
        Err(_) => failed(Diagnosis::Timeout, format!("dial tcp {address}: i/o timeout")),
    }
}

/// A UDP check passes unless it gets an error: a timeout does not prove that nothing listens.
async fn udp(address: &str, limit: Duration) -> Outcome {
    let deadline = Instant::now() + limit;
    let probe = async {
        let found = timeout_at(deadline, http_client::resolve(address)).await??;
        let peer = found.iter().find(|peer| peer.is_ipv4()).or(found.first());
        let peer = peer.ok_or(io::ErrorKind::NotFound)?;
        let socket = UdpSocket::bind(if peer.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await?;
        socket.connect(peer).await?;
        socket.send(b"").await?;
        // On Windows a reply that does not fit is an error.
        let mut reply = Vec::with_capacity(usize::from(u16::MAX));
        timeout_at(deadline, socket.recv_buf(&mut reply)).await.unwrap_or(Ok(0))
    };
    match probe.await {
        Ok(_) => Outcome::new(PASSING, format!("UDP connect {address}: Success")),
        Err(error) => failed(
            Diagnosis::System(error.kind()),
            format!("dial udp {address}: {}", os_text(&error)),
        ),
    }
}
