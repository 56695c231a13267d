//! The files of `serf` as changes.

use std::collections::BTreeSet;

use serde_json::{Map, Value as Json};
use uwasa_consul_config::go::base64;
use uwasa_consul_config::serf::{self, Config};
use uwasa_core::keyring::{Key, Keyring};
use uwasa_sim_scenario::config_files::Source;
use uwasa_sim_scenario::config_files::account::{
    API, Account, FILES, HOSTS, JOINS, LOGS, PROGRAMS, SIGNALS, UNUSED, WARM,
};
use uwasa_sim_scenario::config_files::changes::{Changes, duration};

use super::ConfigError;
use super::gossip::{self, Pool};
use super::sources::Agent;

const NAMED_NODES: &str = "the scenario lists its nodes by name";

/// The keys that have no meaning in any simulation. All others are simulated, which a test proves for each.
const NOT_SIMULATED: [(&str, &[&str]); 8] = [
    (HOSTS, &["node_name", "bind", "interface", "advertise"]),
    (
        JOINS,
        &["start_join", "retry_join", "retry_max_attempts", "replay_on_join", "discover", "mdns"],
    ),
    (FILES, &["tags_file", "package_defaults"]),
    (
        LOGS,
        &[
            "log_level",
            "log_format",
            "enable_syslog",
            "syslog_facility",
            "statsite_addr",
            "statsd_addr",
            "metrics_addr",
        ],
    ),
    (PROGRAMS, &["event_handlers", "handler_queue", "handler_timeout"]),
    (API, &["rpc_addr", "rpc_auth"]),
    (SIGNALS, &["leave_on_terminate", "skip_leave_on_interrupt"]),
    (UNUSED, &["disable_coordinates", "enable_compression", "msgpackusenewtimeformat"]),
];

pub(super) fn translate(sources: &[Source], changes: &mut Changes) -> Result<Account, ConfigError> {
    let files = decode(sources)?;
    let sources: Vec<&Source> = files.iter().map(|(source, _)| *source).collect();
    let mut account = Account::new(Agent::Serf.name(), &sources);
    let merged = Config::of_files(files.into_iter().map(|(_, file)| file), &Config::default());
    // Only a flag of the agent can switch compression off.
    let flags = Config { enable_compression: true, ..Config::default() };
    let mut config = Config::defaults().merge(merged).merge(flags);
    account.notes = serf::settle(&mut config);
    set_gossip(&config, changes, &mut account)
        .map_err(|problems| ConfigError::SerfValues { files: account.file_names(), problems })?;
    let takes_tags = !changes.written("nodes").is_array();
    if takes_tags {
        set_tags(&config, changes);
    }
    let written = written_keys(&sources);
    for key in serf::keys().filter(|key| written.contains(key)) {
        let listed = NOT_SIMULATED.iter().find(|(_, keys)| keys.contains(&key));
        let why_not = match key {
            "tags" | "role" | "gossip_tag" if !takes_tags => Some(NAMED_NODES),
            "retry_interval" if !changes.starts_cold() => Some(WARM),
            "retry_interval" => {
                let retry = duration(serf::positive(config.retry_interval).unwrap_or_default());
                changes.set_in(("start", "kind"), "retry", &retry);
                None
            }
            "gossip" => {
                config.gossip.keys().for_each(|name| account.add(format!("gossip.{name}"), None));
                continue;
            }
            _ => listed.map(|(reason, _)| *reason),
        };
        account.add(key, why_not);
    }
    Ok(account)
}

/// The files that `serf` reads, decoded.
fn decode(sources: &[Source]) -> Result<Vec<(&Source, Config)>, ConfigError> {
    let is_read = |source: &&Source| {
        !source.is_found || source.path.file_name().is_some_and(serf::is_config_file)
    };
    let mut files = Vec::new();
    for source in sources.iter().filter(is_read) {
        let failed = |problems| ConfigError::SerfFile { path: source.path.clone(), problems };
        files.push((source, serf::decode_without_values(&source.text).map_err(failed)?));
    }
    Ok(files)
}

/// The keys that the files write, whatever their value.
fn written_keys(sources: &[&Source]) -> BTreeSet<&'static str> {
    let mut keys = BTreeSet::new();
    for value in sources.iter().filter_map(|source| serf::json::first_value(&source.text).ok()) {
        keys.extend(
            value.as_object().into_iter().flat_map(Map::keys).filter_map(|it| serf::key(it)),
        );
    }
    keys
}

fn set_gossip(
    config: &Config,
    changes: &mut Changes,
    account: &mut Account,
) -> Result<(), Vec<String>> {
    let problems = serf::check(config);
    if !problems.is_empty() {
        return Err(problems);
    }
    if !config.encrypt_key.is_empty() {
        base64::decode(&config.encrypt_key)
            .and_then(|bytes| Key::new(&bytes).map_err(|error| error.to_string()))
            .map_err(|reason| vec![format!("Invalid encryption key: {reason}")])?;
    }
    let preset = serf::profile(&config.profile).map_err(|problem| vec![problem])?;
    let options = config.options(preset.clone(), Keyring::default()).map_err(|it| vec![it])?;
    let pool = Pool {
        preset: (&config.profile, &preset),
        options: &options,
        named: &config.gossip,
        encrypts: !config.encrypt_key.is_empty() || !config.keyring_file.is_empty(),
    };
    gossip::set(&pool, changes, account);
    Ok(())
}

/// Adds the agent's tags to those of the nodes. The scenario's own stay, because its queries select by them.
fn set_tags(config: &Config, changes: &mut Changes) {
    let mut tags: Map<String, Json> =
        config.tags.iter().map(|(name, value)| (name.clone(), value.as_str().into())).collect();
    if !config.gossip_tag.is_empty() {
        tags.insert(config.gossip_tag.clone(), serf::summary(config).into());
    }
    if !tags.is_empty() {
        tags.extend(changes.written("nodes")["tags"].as_object().cloned().unwrap_or_default());
        changes.set_in(("nodes", "count"), "tags", &tags.into());
    }
}
