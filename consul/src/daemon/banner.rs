//! The banner that an agent prints at startup.

use uwasa_agent::release;

use crate::agent::RunningAgent;
use crate::console;
use crate::gossip::VERSION;

pub(super) fn show(agent: &RunningAgent) {
    let (config, ports) = (&agent.config, agent.config.ports);
    let clients: Vec<String> = config.clients.iter().map(ToString::to_string).collect();
    let (encrypted, tls) = (agent.gossip.encrypted, agent.tls.settings());
    let port = |port: u16| if port == 0 { "-1".to_owned() } else { port.to_string() };
    let segment = if config.server { "<all>" } else { "" };
    let bootstrap = config.agent.bootstrap;
    for (label, value) in [
        ("Version", format!("'{VERSION}'")),
        ("Node ID", format!("'{}'", agent.identity.id)),
        ("Node name", format!("'{}'", config.node)),
        ("Datacenter", format!("'{}' (Segment: '{segment}')", config.datacenter)),
        ("Server", format!("{} (Bootstrap: {bootstrap})", config.server)),
        (
            "Client Addr",
            format!(
                "[{}] (HTTP: {}, HTTPS: {}, gRPC: -1, DNS: {})",
                clients.join(" "),
                port(ports.http),
                port(ports.https),
                port(ports.dns)
            ),
        ),
        (
            "Cluster Addr",
            format!(
                "{} (LAN: {}, WAN: {})",
                agent.identity.address,
                ports.serf_lan,
                port(ports.serf_wan)
            ),
        ),
        (
            "Encrypt",
            format!(
                "Gossip: {encrypted}, TLS-Outgoing: {}, TLS-Incoming: {}, Auto-Encrypt-TLS: {}",
                tls.outgoing.is_some(),
                tls.verifies(),
                agent.config.issues_certificates() || agent.config.requests_certificate()
            ),
        ),
    ] {
        console::say(&format!("{label:>18}: {value}"));
    }
    console::say("\n==> Log data will now stream in as it occurs:\n");
    console::say("==> Consul agent running!");
    let (number, commit) = (release::NUMBER, release::commit());
    tracing::info!(target: "agent", "Uwasa {number} serves the API of Consul {VERSION} (commit {commit})");
}
