//! Opens a connection for calls to one of Consul's servers.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::time::timeout;
use uwasa_consul_adapter::{self as adapter, Adapter, TESTED_VERSION};
use uwasa_consul_core::agent::ConsulServer;
use uwasa_consul_core::rpc::Hello;

use super::frame::HANDSHAKE_TIMEOUT;
use super::handshake::connect_to_consul;
use crate::tls::{self, Peer};
use crate::{clock, rng};

pub(crate) struct Opened {
    pub(crate) adapter: Arc<Adapter>,
    /// Calls proceed only while this is polled.
    pub(crate) broken: BoxFuture<'static, io::Error>,
    pub(crate) certificate: Peer,
    pub(crate) has_leader: bool,
}

/// Connects, and makes a first call: a server that refuses this agent only hangs up.
pub(crate) async fn open(
    tls: &tls::Settings,
    (addr, server): (SocketAddr, ConsulServer),
    (own, address): (&Hello, IpAddr),
) -> io::Result<Opened> {
    let (stream, certificate) = connect_to_consul(tls, addr).await?;
    let (connection, mut broken) = adapter::connect(Box::new(stream));
    let settings = adapter::Settings {
        datacenter: own.datacenter.clone(),
        node: own.name.clone(),
        node_id: own.node_id.clone(),
        address,
        version: server.version,
        has_acls: server.has_acls,
        time_and_seed: || (clock::wall(), rng::bytes()),
    };
    let adapter = Arc::new(Adapter::new(settings, connection));
    let found = tokio::select! {
        biased;
        error = &mut broken => Err(error.into()),
        found = timeout(HANDSHAKE_TIMEOUT, adapter::link::has_leader(&adapter)) => found?,
    };
    let has_certificate = tls.outgoing.as_ref().map(|it| it.client_auth_cert_resolver.has_certs());
    let has_leader = found.map_err(|error| io::Error::other(explain(&error, has_certificate)))?;
    Ok(Opened { adapter, broken, certificate, has_leader })
}

/// Why a first call has failed. The server's TLS alert is often lost in the reset. `has_certificate` is `None` without TLS.
fn explain(error: &adapter::Error, has_certificate: Option<bool>) -> String {
    let adapter::Error::Interrupted(error) = error else { return error.to_string() };
    let remedy = match has_certificate {
        None => "set verify_outgoing, ca_file, cert_file and key_file here",
        Some(false) => "this agent needs a certificate: set cert_file and key_file",
        Some(true) => {
            "check that its CA has signed the certificate in cert_file, and that this is valid"
        }
    };
    format!(
        "it closed the connection at the first call ({error}). If it has verify_incoming, {remedy}"
    )
}

/// The warning for a server of another version than the tested one.
pub(crate) fn untested(name: &str, server: ConsulServer) -> Option<String> {
    let [found, tested] = [server.version, TESTED_VERSION]
        .map(|[major, minor, patch]| format!("{major}.{minor}.{patch}"));
    (found != tested).then(|| format!("server {name} runs HashiCorp Consul {found}, and this client is tested only under {tested}: see docs/consul/mixed.md"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reset_without_an_alert_still_names_the_missing_certificate() {
        let reset = io::Error::from(io::ErrorKind::BrokenPipe).into();
        assert!(explain(&reset, Some(false)).contains("needs a certificate"));
        assert!(!explain(&adapter::Error::NoLeader, Some(false)).contains("certificate"));
    }
}
