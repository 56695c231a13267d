//! A client gets its certificate, and renews it.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::time::{sleep, timeout};
use uwasa_agent::go::errors::os_text;
use uwasa_agent::task;
use uwasa_consul_adapter as adapter;
use uwasa_consul_adapter::sign::{self, x509};
use uwasa_consul_core::acl::Secret;
use uwasa_consul_core::agent::Input;
use uwasa_consul_core::api::{self, Body, Operation, Read};
use uwasa_consul_core::auto_encrypt::{Clocks, Names, check_host, client_uri};
use uwasa_consul_core::http::TokenKind;
use uwasa_consul_core::rpc::RpcRequest;

use crate::agent::RunningAgent;
use crate::agent::tokens::{self, AgentTokenRemedy};
use crate::config::Config;
use crate::driver::Driver;
use crate::tls::{self, Issued, Settings, TlsError};
use crate::{clock, rng, rpc};

const TICK: Duration = Duration::from_secs(1);
/// Consul's servers hold a call for 7 s while they have no leader.
const CALL_TIMEOUT: Duration = Duration::from_secs(12);

#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error("the CSR cannot be made: {0}")]
    Csr(#[from] rcgen::Error),
    #[error("cannot call the server at {server}: {}", tls::refusal(error).unwrap_or_else(|| os_text(error)))]
    Connection { server: SocketAddr, error: io::Error },
    #[error("{0}: {1}")]
    Token(adapter::Error, AgentTokenRemedy),
    #[error("{0}: set auto_encrypt.allow_tls on the servers, and restart them")]
    Off(adapter::Error),
    #[error(transparent)]
    Call(adapter::Error),
    #[error(transparent)]
    Certificate(#[from] TlsError),
}

/// The names for the certificate. The agent has warned at its start of those that are left out.
fn names(config: &Config) -> Names {
    let (hosts, addresses) = (&config.auto_encrypt.dns_san, &config.auto_encrypt.ip_san);
    let is_valid =
        |host: &&String| check_host(host, &config.datacenter, &config.dns.domain).is_ok();
    let loopback = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    Names {
        uris: vec![client_uri("unknown", &config.datacenter, &config.node)],
        hosts: ["localhost".to_owned()]
            .into_iter()
            .chain(hosts.iter().filter(is_valid).cloned())
            .collect(),
        addresses: loopback.into_iter().chain(addresses.iter().flat_map(|it| it.parse())).collect(),
    }
}

/// Returns the certificate and the id of its CA. The token is sent only after the server is verified.
async fn request(
    config: &Config,
    tls: &Settings,
    server: SocketAddr,
    (token, remedy): (Secret, AgentTokenRemedy),
) -> Result<(Issued, String), RequestError> {
    let (key, csr) = x509::new_request(names(config))?;
    let failed = |error| RequestError::Connection { server, error };
    let (mut stream, request) =
        (rpc::connect_to_signer(tls, server).await.map_err(failed)?, sign::Request { token, csr });
    let signed = timeout(CALL_TIMEOUT, sign::call(&mut stream, &config.datacenter, &request)).await;
    // Consul logs a connection that is only dropped.
    let _ = timeout(TICK, stream.shutdown()).await;
    let signed = signed.map_err(|elapsed| failed(elapsed.into()))?.map_err(|error| {
        let is_denied = matches!(error, adapter::Error::Refused(api::Error::Forbidden(_)));
        if is_denied {
            RequestError::Token(error, remedy)
        } else if error.to_string().contains("must be enabled") {
            RequestError::Off(error)
        } else {
            RequestError::Call(error)
        }
    })?;
    Ok((Issued::new(&signed.chain, &key, signed.verifies_server_name)?, signed.root))
}

/// The TLS settings that a client with this configuration would get from a server.
pub(crate) async fn settings_for_trial(
    config: &Config,
    server: SocketAddr,
) -> io::Result<Settings> {
    let settings = Settings::read(config).map_err(io::Error::other)?;
    if !config.requests_certificate() {
        return Ok(settings);
    }
    let token = tokens::preview_agent_token(config).map_err(io::Error::other)?;
    let issued = request(config, &settings, server, token).await;
    let (issued, _) = issued.map_err(|error| io::Error::other(format!("auto_encrypt: {error}")))?;
    settings.with_certificate(&issued).map_err(io::Error::other)
}

fn clocks(driver: &Driver) -> Clocks {
    Clocks { now: driver.now(), date: clock::wall() }
}

fn random() -> u64 {
    u64::from_le_bytes(rng::bytes())
}

/// Makes the requests that the renewal schedule asks for.
pub(super) async fn keep_certificate(agent: Arc<RunningAgent>) {
    let (driver, renewal) = (&agent.driver, agent.tls.renewal());
    let (mut follows_root, mut awaits_leader) = (false, false);
    loop {
        let current = driver.with(|agent, _| agent.current_server()).map(|it| it.1);
        if let Some(server) = renewal.with(|it| it.poll(current, clocks(driver), random())) {
            let result = renew(&agent, server).await;
            awaits_leader = matches!(
                result,
                Err(RequestError::Call(adapter::Error::NoLeader | adapter::Error::NotForwarded(_)))
            );
            if let Err(error) = result {
                let why = error.to_string().replace(char::is_control, " ");
                renewal.with(|it| it.on_failed(why, driver.now()));
                if renewal.with(|it| it.prefers_file()) {
                    agent.tls.present_file();
                }
            } else if !std::mem::replace(&mut follows_root, true) {
                task::spawn(follow_root(Arc::clone(&agent)));
            }
        }
        if awaits_leader {
            driver.handle(Input::SignerLacksLeader);
        }
        driver.handle(Input::NoCertificate(renewal.with(|it| it.obstacle().map(str::to_owned))));
        if let Some(warning) = renewal.with(|it| it.warning(driver.now())) {
            tracing::warn!(target: "agent", "auto_encrypt: {warning}");
        }
        // No event tells of a jump of the date, so the schedule is also polled.
        let _ = timeout(TICK, renewal.changed()).await;
    }
}

/// Gets a certificate from this server, and uses it.
async fn renew(agent: &RunningAgent, server: SocketAddr) -> Result<(), RequestError> {
    let RunningAgent { config, driver, tls, tokens, .. } = agent;
    let (before, token) =
        (tls.settings(), (driver.token(TokenKind::Agent), tokens.agent_token_remedy()));
    let (issued, root) = request(config, &before, server, token).await?;
    tls.present(&issued)?;
    let hours = issued.valid.end.saturating_sub(issued.valid.start).as_secs() / 3_600;
    tracing::info!(target: "agent", "auto_encrypt: got a certificate for {hours} h from {server}");
    if tls.settings().verifies_server_name() && !before.verifies_server_name() {
        tracing::info!(target: "agent", "auto_encrypt: this client takes over verify_server_hostname from the servers; set it here too, to protect the first request after a start");
    }
    tls.renewal().with(|it| it.on_issued(root, issued.valid, clocks(driver), random()));
    Ok(())
}

/// Reports the id of the active CA, with a blocking query.
async fn follow_root(agent: Arc<RunningAgent>) {
    let mut index = 0;
    loop {
        let found = read_root(&agent.driver, index).await;
        let pause = if found.is_some() { TICK } else { 5 * TICK };
        let root;
        (index, root) = found.unwrap_or_default();
        if !root.is_empty() {
            agent.tls.renewal().report(|it| it.on_root(&root, agent.driver.now()));
        }
        sleep(pause).await;
    }
}

async fn read_root(driver: &Driver, index: u64) -> Option<(u64, String)> {
    let request = RpcRequest::Api(api::Request::new(Operation::Read(Read::ca_roots(index))));
    let request = RpcRequest::with_token(request, &driver.token(TokenKind::Agent));
    let reply = driver.submit(request).await.ok()?.render().into_reply()?;
    let Ok(Body::Json(body)) = reply.result else { return None };
    let roots: serde_json::Value = serde_json::from_slice(&body).ok()?;
    Some((reply.read?.0, roots["ActiveRootID"].as_str()?.to_owned()))
}
