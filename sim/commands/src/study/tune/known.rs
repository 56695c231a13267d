//! The settings for which `sim tune` has usual values.

use std::time::Duration;

use uwasa_sim_scenario::{Nanos, Scenario, format_duration};

/// A setting for which there are usual values.
pub(super) struct Known {
    /// Its key in scenarios.
    pub(super) key: &'static str,
    /// The values that are tried, from the smallest on.
    pub(super) ladder: &'static str,
    /// Whether it is searched without `--vary`, if the agent has it.
    pub(super) is_usual: bool,
    /// Its value in a datacenter; `None`: that has no servers.
    pub(super) read: fn(&Scenario) -> Option<String>,
}

const fn usual(
    key: &'static str,
    ladder: &'static str,
    read: fn(&Scenario) -> Option<String>,
) -> Known {
    Known { key, ladder, is_usual: true, read }
}

const fn rare(
    key: &'static str,
    ladder: &'static str,
    read: fn(&Scenario) -> Option<String>,
) -> Known {
    Known { key, ladder, is_usual: false, read }
}

fn time(time: Duration) -> Option<String> {
    Nanos::try_from(time.as_nanos()).ok().map(format_duration)
}

fn number(number: u32) -> Option<String> {
    Some(number.to_string())
}

const PROBE_INTERVALS: &str = "200ms 300ms 500ms 700ms 1s 1.5s 2s 3s 4s 5s 7s 10s 15s";
const RETENTIONS: &str = "30s 60s 120s 300s 15m 1h 8h 24h 72h";
/// Of candidates that do equally well, the one that changes an earlier setting is preferred.
pub(super) const KNOWN: [Known; 18] = [
    usual("config.suspicion_mult", "2 3 4 5 6 8 10 12 16 20 25 32 40 50 64", |it| {
        number(it.config.suspicion_mult)
    }),
    usual("config.probe_interval", PROBE_INTERVALS, |it| time(it.config.probe_interval)),
    usual("config.probe_timeout", "50ms 100ms 200ms 300ms 500ms 800ms 1s 2s 3s 5s", |it| {
        time(it.config.probe_timeout)
    }),
    // These are the timeouts that `performance.raft_multiplier` can give.
    usual("servers.election", "500ms 600ms 800ms 1s 1.2s 1.4s 1.6s 1.8s 2s", |it| {
        Some(format_duration(it.servers()?.election))
    }),
    usual("agent.rpc_hold_timeout", "1s 2s 4s 7s 15s 30s", |it| {
        Some(format_duration(it.servers()?.agent.rpc_hold_timeout))
    }),
    usual("config.gossip_interval", "50ms 100ms 200ms 500ms 1s", |it| {
        time(it.config.gossip_interval)
    }),
    usual("config.gossip_nodes", "2 3 4 6 8", |it| number(it.config.gossip_nodes)),
    usual("config.retransmit_mult", "2 3 4 6 8", |it| number(it.config.retransmit_mult)),
    usual("config.indirect_checks", "1 3 5 8", |it| number(it.config.indirect_checks)),
    usual("config.suspicion_max_timeout_mult", "1 3 6 10", |it| {
        number(it.config.suspicion_max_timeout_mult)
    }),
    usual("config.awareness_max_multiplier", "2 4 8 16", |it| {
        number(it.config.awareness_max_multiplier)
    }),
    usual("config.push_pull_interval", "5s 15s 30s 60s 120s 300s", |it| {
        time(it.config.push_pull_interval)
    }),
    usual("config.reconnect_interval", "5s 15s 30s 60s", |it| time(it.config.reconnect_interval)),
    rare("config.tcp_timeout", "1s 2s 5s 10s 30s", |it| time(it.config.tcp_timeout)),
    rare("config.gossip_to_the_dead", "15s 30s 60s 120s 300s", |it| {
        time(it.config.gossip_to_the_dead)
    }),
    rare("config.reconnect_timeout", RETENTIONS, |it| time(it.config.reconnect_timeout)),
    rare("config.tombstone_timeout", RETENTIONS, |it| time(it.config.tombstone_timeout)),
    rare("agent.dns.allow_stale", "false true", |it| {
        Some(it.servers()?.agent.allow_stale.to_string())
    }),
];

pub(super) fn last_part(key: &str) -> &str {
    key.rsplit('.').next().unwrap_or(key)
}

/// The setting that a user means: `probe_interval`, `config.probe_interval` and `gossip_lan.probe_interval` are the same.
pub(super) fn known(name: &str) -> Option<&'static Known> {
    let of_agent = ["gossip.", "gossip_lan.", "performance.", "dns_config."];
    let short = of_agent.iter().find_map(|it| name.strip_prefix(it)).unwrap_or(name);
    KNOWN.iter().find(|it| it.key == name || last_part(it.key) == short)
}

/// The advice for a name that is not known.
pub(super) fn unknown(name: &str) -> String {
    let names = KNOWN.each_ref().map(|it| last_part(it.key));
    let advice = match names.iter().find(|it| strsim::levenshtein(last_part(name), it) <= 2) {
        Some(near) if *near != last_part(name) => format!("did you mean {near}?"),
        _ => format!("give them as in {name}=1,2,3, or name one of {}", names.join(", ")),
    };
    format!("there are no usual values for \"{name}\": {advice}")
}
