//! The configuration file of a `serf` agent.

use serde_json::{Value, json};
use uwasa_consul_config::serf::{Config, gossip_takes, profile};
use uwasa_core::keyring::Keyring;
use uwasa_sim_scenario::{NodeIndex, Scenario};

use super::{changes, keys};
use crate::program::Program;

/// Files in the directory of a host.
pub(crate) const SNAPSHOT: &str = "snapshot";
pub(crate) const KEYRING: &str = "keyring.json";

/// The settings that every `serf` has, by their names in scenarios and in its file.
const KEYS: [(&str, &str); 9] = [
    ("broadcast_timeout", "broadcast_timeout"),
    ("reconnect_interval", "reconnect_interval"),
    ("reconnect_timeout", "reconnect_timeout"),
    ("tombstone_timeout", "tombstone_timeout"),
    ("serf_protocol_version", "protocol"),
    ("user_event_bytes_max", "user_event_size_limit"),
    ("query_bytes_max", "query_size_limit"),
    ("query_response_bytes_max", "query_response_size_limit"),
    ("rejoin_after_leave", "rejoin_after_leave"),
];

/// The file, and the settings that the program lacks.
pub(super) fn of_host(
    scenario: &Scenario,
    host: NodeIndex,
    program: &Program,
    preset: &str,
) -> (Value, Vec<String>) {
    let (node, config) = (&scenario.nodes[host as usize], &scenario.config);
    let mut file =
        json!({"node_name": node.name, "bind": node.addr, "profile": preset, "log_level": "INFO"});
    node.tags.iter().for_each(|(name, value)| file["tags"][name] = value.into());
    if config.snapshot {
        file["snapshot_path"] = SNAPSHOT.into();
    }
    if scenario.script.replaying.contains(&host) {
        file["replay_on_join"] = true.into();
    }
    match &keys(&config.keyring)[..] {
        [] => {}
        [only] if !config.keyring_file => file["encrypt_key"] = only.as_str().into(),
        _ => file["keyring_file"] = KEYRING.into(),
    }
    let preset = profile(preset).expect("scenarios have the agent's presets");
    let defaults = Config { enable_compression: true, ..Config::defaults() };
    let own = defaults.options(preset.clone(), Keyring::default()).expect("the defaults are valid");
    let mut lacking = Vec::new();
    for (name, value) in changes(scenario, host, program, [&preset, &own]) {
        match KEYS.iter().find(|it| it.0 == name) {
            Some((_, key)) => file[key] = value,
            None if name == "validate_node_names" && program.is_uwasa => file[&name] = value,
            None if name == "keyring_file" => {}
            None if name == "name_conflict_resolution" => {
                file["disable_name_resolution"] = true.into()
            }
            None if program.is_uwasa && gossip_takes(&name) => {
                *name.split('.').fold(&mut file["gossip"], |table, key| &mut table[key]) = value;
            }
            None => lacking.push(format!("config.{name}")),
        }
    }
    (file, lacking)
}
