//! What each declared key of `consul` means in a simulation. A test proves the table for every key.

use uwasa_consul_config::consul::declare::Effect;
use uwasa_consul_config::consul::keys::KEYS;
use uwasa_sim_scenario::config_files::account::{
    API, FILES, HOSTS, JOINS, LOGS, PROGRAMS, SIGNALS, UNUSED,
};

pub(super) const NO_SERVERS: &str = "the scenario has no servers, so only gossip is simulated";
pub(super) const ROLES: &str = "the scenario says which hosts are servers";
pub(super) const ANSWERS: &str = "lookups count the instances, whatever their records";
pub(super) const RESULTS: &str = "the scenario decides the results of checks";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Meaning {
    /// It is simulated in every scenario.
    Gossip,
    /// It is simulated in a scenario with servers.
    Cluster,
    /// It is simulated in a scenario with a cold start.
    Join,
    /// It has none, for this reason.
    Nothing(&'static str),
}

use Meaning::{Cluster, Gossip, Join, Nothing};

/// The first match counts. A final `*` matches any rest.
const MEANINGS: [(Meaning, &[&str]); 22] = [
    (
        Nothing("the scenario's token clients switch ACLs on"),
        &["acl*", "enable_acl_replication", "primary_datacenter"],
    ),
    (Gossip, &["gossip_lan.*", "encrypt", "reconnect_timeout", "rejoin_after_leave"]),
    (Cluster, &["bootstrap_expect", "performance.*", "session_ttl_min", "leave_on_terminate"]),
    (
        Cluster,
        &[
            "dns_config.allow_stale",
            "dns_config.max_stale",
            "dns_config.only_passing",
            "dns_config.service_ttl",
            "dns_config.use_cache",
            "dns_config.cache_max_age",
            "use_streaming_backend",
            "rpc.enable_streaming",
        ],
    ),
    (Join, &["retry_interval"]),
    (Cluster, &["autopilot.*"]),
    (Nothing("all simulated gossip is encrypted, or none"), &["encrypt_verify_*"]),
    (Nothing(ROLES), &["server", "bootstrap"]),
    (
        Nothing("the scenario sets the datacenters and their WAN pool"),
        &[
            "datacenter",
            "gossip_wan.*",
            "serf_wan",
            "advertise_addr_wan",
            "translate_wan_addrs",
            "start_join_wan",
            "retry_join_wan",
            "retry_interval_wan",
            "retry_max_wan",
            "reconnect_timeout_wan",
        ],
    ),
    (
        Nothing(HOSTS),
        &[
            "node_*",
            "bind_addr",
            "client_addr",
            "advertise_addr*",
            "tagged_addresses",
            "serf_lan",
            "addresses.*",
            "ports.*",
        ],
    ),
    (Nothing(JOINS), &["start_join", "retry_join", "retry_max"]),
    (
        Nothing(FILES),
        &[
            "data_dir",
            "pid_file",
            "auto_reload_config",
            "disable_keyring_file",
            "flight_recorder",
            "flight_recorder_size",
            "disable_flight_recorder",
            "unix_sockets.*",
        ],
    ),
    (
        Nothing("connections have no TLS"),
        &["ca_*", "cert_file", "key_file", "tls*", "verify_*", "enable_agent_tls_for_checks"],
    ),
    (Nothing("set servers.history in the scenario instead"), &["history.*"]),
    (Nothing("set agent.auto_encrypt in the scenario instead"), &["auto_encrypt.*"]),
    (
        Nothing("set agent.limits in the scenario instead"),
        &["limits.request_limits*", "limits.rpc_rate", "limits.rpc_max_burst"],
    ),
    (Nothing(API), &["ui*", "http_config.*", "limits.*", "default_query_time", "max_query_time"]),
    (Nothing(ANSWERS), &["domain", "alt_domain", "recursors", "dns_config.*"]),
    (
        Nothing(PROGRAMS),
        &["disable_remote_exec", "enable_script_checks", "enable_local_script_checks"],
    ),
    (Nothing(RESULTS), &["check_*", "discard_check_output"]),
    (Nothing(SIGNALS), &["skip_leave_on_interrupt"]),
    (Nothing(LOGS), &["log_*", "enable_syslog", "syslog_facility", "telemetry.*"]),
];

/// Every declared key with its meaning; `None` for a key that is missing in the table.
pub(super) fn meanings() -> impl Iterator<Item = (&'static str, Option<Meaning>)> {
    KEYS.iter().map(|&(key, _, effect)| {
        let matches = |pattern: &&str| {
            pattern.strip_suffix('*').map_or(*pattern == key, |prefix| key.starts_with(prefix))
        };
        let meaning = match effect {
            Effect::Start | Effect::Reload => {
                MEANINGS.iter().find(|(_, keys)| keys.iter().any(matches)).map(|(it, _)| *it)
            }
            Effect::Ignored(_) | Effect::Refused(_) | Effect::Moot => Some(Nothing(UNUSED)),
        };
        (key, meaning)
    })
}
