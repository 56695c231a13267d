//! An agent's gossip options as the scenario's `config` table.

use serde_json::{Value as Json, json};
use uwasa_consul_config::serf::Gossip;
use uwasa_core::config::Options;
use uwasa_core::config::settings::Value;
use uwasa_sim_scenario::config_files::account::Account;
use uwasa_sim_scenario::config_files::changes::{Changes, duration};

/// Encrypts in place of the agent's secret key. Any key costs the same bytes in a packet.
const STAND_IN_KEY: &str = "00000000000000000000000000000000";

/// What an agent gossips with.
pub(super) struct Pool<'a> {
    /// The preset that it starts from, with its name.
    pub(super) preset: (&'a str, &'a Options),
    pub(super) options: &'a Options,
    /// Settings that `serf` takes under the names that scenarios have.
    pub(super) named: &'a Gossip,
    pub(super) encrypts: bool,
}

/// The options that agents derive from other keys or set themselves, by their names in scenarios.
fn derived(options: &Options) -> Json {
    json!({
        "probe_interval": duration(options.probe_interval),
        "probe_timeout": duration(options.probe_timeout),
        "gossip_interval": duration(options.gossip_interval),
        "gossip_nodes": options.gossip_nodes,
        "retransmit_mult": options.retransmit_mult,
        "suspicion_mult": options.suspicion_mult,
        "broadcast_timeout": duration(options.broadcast_timeout),
        "reconnect_interval": duration(options.reconnect_interval),
        "reconnect_timeout": duration(options.reconnect_timeout),
        "tombstone_timeout": duration(options.tombstone_timeout),
        "coalesce_period": duration(options.coalesce_period),
        "quiescent_period": duration(options.quiescent_period),
        "user_coalesce_period": duration(options.user_coalesce_period),
        "user_quiescent_period": duration(options.user_quiescent_period),
        "serf_protocol_version": options.serf_protocol_version,
        "user_event_bytes_max": options.user_event_bytes_max,
        "query_bytes_max": options.query_bytes_max,
        "query_response_bytes_max": options.query_response_bytes_max,
        "compression": options.compression,
        "keyring_file": options.keyring_file,
        "rejoin_after_leave": options.rejoin_after_leave,
        "validate_node_names": options.validate_node_names,
        "name_conflict_resolution": options.name_conflict_resolution,
    })
}

/// Replaces `config` by the preset and what differs from it.
pub(super) fn set(pool: &Pool<'_>, changes: &mut Changes, account: &mut Account) {
    let (written, (preset, usual)) = (changes.written("config"), pool.preset);
    // Left unsaid, `snapshot` would be switched on for a fault that restarts from one.
    let mut config =
        json!({ "preset": preset, "snapshot": pool.options.snapshot, "mutant": written["mutant"] });
    let (usual, derived) = (derived(usual), derived(pool.options));
    for (key, value) in derived.as_object().into_iter().flatten() {
        if *value != usual[key] || *value == written[key] {
            config[key] = value.clone();
        }
    }
    // Left unsaid, a coalescable event would get the coalescer of `serf`, which `consul` does not have.
    if changes.has_coalescable_events() {
        config["user_coalesce_period"] = derived["user_coalesce_period"].clone();
    }
    for (name, value) in pool.named {
        name.split('.').fold(&mut config, |table, key| &mut table[key]).clone_from(&match *value {
            Value::Duration(time) => duration(time),
            Value::Number(number) => number.into(),
            Value::Switch(is) => is.into(),
        });
    }
    if pool.encrypts {
        // The scenario's workload may name its own keys.
        config["encrypt"] = written.get("encrypt").cloned().unwrap_or_else(|| STAND_IN_KEY.into());
        account.notes.push("gossip is encrypted with a stand-in for your key".to_owned());
    }
    changes.set("config", &config);
}
