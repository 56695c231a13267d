//! The configuration file of a `consul` agent.

use std::ops::RangeInclusive;

use serde_json::{Value, json};
use uwasa_consul_config::consul::RawConfig;
use uwasa_consul_config::consul::keys::GossipConfig;
use uwasa_core::config::Options;
use uwasa_core::time::{MILLISECOND, SECOND};
use uwasa_sim_scenario::{Check, Nanos, NodeIndex, Scenario, Servers};

use super::{changes, duration, keys};
use crate::program::Program;

/// Where the runner answers the health checks of a host, on loopback.
pub(crate) const SERVICE_PORT: u16 = 8_080;
const GOSSIP_LAN: [&str; 6] = [
    "gossip_interval",
    "gossip_nodes",
    "probe_interval",
    "probe_timeout",
    "retransmit_mult",
    "suspicion_mult",
];
/// Both programs take a `raft_multiplier` from 1 to 10, and have the same default.
const MULTIPLIERS: RangeInclusive<u64> = 1..=10;
const MULTIPLIER_DEFAULT: u64 = 5;
/// Uwasa's `raft_multiplier` counts these steps, and its election timeout is never below `ELECTION_MIN`. Consul's counts seconds.
const ELECTION_STEP: Nanos = 200 * MILLISECOND;
const ELECTION_MIN: Nanos = 500 * MILLISECOND;

/// The file, and the settings that the program lacks.
pub(super) fn of_host(
    scenario: &Scenario,
    servers: &Servers,
    host: NodeIndex,
    program: &Program,
) -> (Value, Vec<String>) {
    let (node, mut lacking) = (&scenario.nodes[host as usize], Vec::new());
    let mut file = json!({
        "node_name": node.name,
        "data_dir": "data",
        "bind_addr": node.addr.ip(),
        "ports": {"serf_lan": node.addr.port(), "serf_wan": -1},
        "disable_update_check": true,
        "log_level": "INFO",
    });
    if host < servers.count {
        (file["server"], file["bootstrap_expect"]) = (true.into(), servers.bootstrap_expect.into());
    }
    add_agent(&mut file, servers);
    match multiplier(servers.election, program) {
        Some(MULTIPLIER_DEFAULT) => {}
        Some(it) => file["performance"]["raft_multiplier"] = it.into(),
        None => lacking.push("servers.election".to_owned()),
    }
    match &keys(&scenario.config.keyring)[..] {
        [] => {}
        [only] => file["encrypt"] = only.as_str().into(),
        _ => lacking.push("config.encrypt with several keys".to_owned()),
    }
    let own = GossipConfig::read(&RawConfig::default()).lan_options();
    for (name, value) in changes(scenario, host, program, [&Options::lan(), &own]) {
        match name.as_str() {
            _ if GOSSIP_LAN.contains(&name.as_str()) => file["gossip_lan"][name] = value,
            "reconnect_timeout" | "rejoin_after_leave" => file[name] = value,
            // Scenarios with servers switch it off, as `consul` does.
            "catch_up_events" => {}
            _ => lacking.push(format!("config.{name}")),
        }
    }
    let own = (0..).zip(&servers.services).filter(|(_, it)| it.on.contains(&host));
    file["services"] = Value::from_iter(own.map(|(index, it): (u32, _)| {
        let checks = checks(&it.checks, &index.to_string());
        json!({"name": it.name, "address": node.addr.ip(), "port": SERVICE_PORT, "checks": checks})
    }));
    file["checks"] = checks(&servers.agent.checks, "node");
    (file, lacking)
}

/// The `raft_multiplier` that gives the program this election timeout, if one does.
fn multiplier(election: Nanos, program: &Program) -> Option<u64> {
    MULTIPLIERS.into_iter().find(|it| {
        election
            == if program.is_uwasa { ELECTION_MIN.max(it * ELECTION_STEP) } else { it * SECOND }
    })
}

fn add_agent(file: &mut Value, Servers { agent, .. }: &Servers) {
    file["performance"]["rpc_hold_timeout"] = duration(agent.rpc_hold_timeout);
    file["session_ttl_min"] = duration(agent.session_ttl_min);
    agent.leave_on_terminate.into_iter().for_each(|it| file["leave_on_terminate"] = it.into());
    let mut dns = json!({"allow_stale": agent.allow_stale, "only_passing": agent.only_passing});
    agent.max_stale.into_iter().for_each(|it| dns["max_stale"] = duration(it));
    agent.service_ttl.iter().for_each(|(name, ttl)| dns["service_ttl"][name] = duration(*ttl));
    file["dns_config"] = dns;
}

/// `owner` is the position of the service, or `node`.
fn checks(all: &[Check], owner: &str) -> Value {
    Value::from_iter(all.iter().enumerate().map(|(index, it)| {
        let mut check = json!({
            "name": format!("check {} of {owner}", index + 1),
            "http": format!("http://127.0.0.1:{SERVICE_PORT}/{owner}"),
            "interval": duration(it.interval),
            "timeout": duration(it.timeout),
        });
        // Older programs refuse some of these keys, even with a zero.
        let counts = [
            ("failures_before_critical", it.failures_before_critical),
            ("failures_before_warning", it.failures_before_warning),
            ("success_before_passing", it.success_before_passing),
        ];
        counts.into_iter().filter(|it| it.1 > 0).for_each(|(key, count)| check[key] = count.into());
        it.deregister_after
            .into_iter()
            .for_each(|it| check["deregister_critical_service_after"] = duration(it));
        check
    }))
}
