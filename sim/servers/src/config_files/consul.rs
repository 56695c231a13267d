//! The files of `consul` as changes.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Map, Value as Json, json};
use uwasa_consul_config::consul::declare::key;
use uwasa_consul_config::consul::keys::{
    AgentConfig, AutopilotKeys, DnsConfig, GossipConfig, HttpConfig, LimitsConfig, RaftConfig,
};
use uwasa_consul_config::consul::{RawConfig, file, values};
use uwasa_consul_config::serf::Gossip;
use uwasa_core::config::Options;
use uwasa_sim_scenario::config_files::Source;
use uwasa_sim_scenario::config_files::account::{Account, PROGRAMS, WARM};
use uwasa_sim_scenario::config_files::changes::{Changes, duration};

use super::consul_keys::{Meaning, NO_SERVERS, meanings};
use super::gossip::{self, Pool};
use super::sources::Agent;
use super::{ConfigError, services};

pub(super) fn translate(sources: &[Source], changes: &mut Changes) -> Result<Account, ConfigError> {
    let is_read = |source: &&Source| !source.is_found || file::format_of(&source.path).is_some();
    let sources: Vec<&Source> = sources.iter().filter(is_read).collect();
    let mut account = Account::new(Agent::Consul.name(), &sources);
    let (mut raw, documents) = merge(&sources, &mut account)?;
    sort_keys(&mut raw, changes, &mut account);
    values::numbers(&raw)
        .and_then(|()| values::gossip_key(&raw))
        .and_then(|()| values::services(&raw))
        .map_err(|error| ConfigError::ConsulValue {
            files: account.file_names(),
            error: error.into(),
        })?;
    let config = GossipConfig::read(&raw);
    let pool = Pool {
        preset: ("lan", &Options::lan()),
        // Every agent but a development server has a data directory.
        options: &Options { snapshot: true, ..config.lan_options() },
        named: &Gossip::new(),
        encrypts: !config.encrypt.is_empty(),
    };
    gossip::set(&pool, changes, &mut account);
    if raw.has(key!("retry_interval")) {
        changes.set_in(("start", "kind"), "retry", &duration(config.retry_interval));
    }
    if !raw.watches.is_empty() {
        account.add("watches", Some(PROGRAMS));
    }
    if changes.has_servers() {
        set_servers(&raw, changes, &account)?;
        let raft = RaftConfig::read(&raw);
        account.raft_multiplier = Some(raft.multiplier);
        account
            .notes
            .extend(raw.has(key!("performance.raft_multiplier")).then(|| election_note(&raft)));
        let mut agent = agent_table(&raw);
        services::translate((&raw, &documents), &mut agent, changes, &mut account)?;
        changes.set("agent", &agent);
    } else {
        for (key, count) in [("services", raw.services.len()), ("checks", raw.checks.len())] {
            if count > 0 {
                account.add(key, Some(NO_SERVERS));
            }
        }
    }
    Ok(account)
}

/// Users who tune HashiCorp's Consul would otherwise take Uwasa's shorter failover for theirs.
fn election_note(raft: &RaftConfig) -> String {
    let (multiplier, own) = (raft.multiplier, raft.election().as_secs_f64());
    format!(
        "raft_multiplier {multiplier} gives Uwasa an election timeout (servers.election) of {own} s, \
         and HashiCorp's Consul one of {multiplier} s"
    )
}

/// The merged settings, and each file as it was written.
fn merge(
    sources: &[&Source],
    account: &mut Account,
) -> Result<(RawConfig, Vec<Json>), ConfigError> {
    let (mut files, mut documents) = (Vec::new(), Vec::new());
    for Source { path, text, .. } in sources {
        let file = file::parse(text, file::format_of(path) == Some("hcl")).map_err(|error| {
            ConfigError::ConsulFile { path: path.clone(), error: error.without_values().into() }
        })?;
        account.notes.extend(file.repeated.iter().map(|(key, position)| {
            format!("{}: {key} is set again ({position}): the last value is used", path.display())
        }));
        account.notes.extend(file.is_blank.then(|| format!("{} is empty", path.display())));
        files.push(file.raw);
        documents.push(file.value);
    }
    Ok((RawConfig::of_files(files), documents))
}

/// Records every key that is set, and unsets those that are not simulated: nothing is required of their values.
fn sort_keys(raw: &mut RawConfig, changes: &Changes, account: &mut Account) {
    let mut simulated = BTreeSet::new();
    for (key, meaning) in meanings().filter(|(key, _)| raw.has(key)) {
        let why_not = match meaning {
            Some(Meaning::Cluster) if !changes.has_servers() => Some(NO_SERVERS),
            Some(Meaning::Join) if !changes.starts_cold() => Some(WARM),
            Some(Meaning::Gossip | Meaning::Cluster | Meaning::Join) => None,
            Some(Meaning::Nothing(reason)) => Some(reason),
            None => Some("the simulator does not model this"),
        };
        simulated.extend(why_not.is_none().then_some(key));
        account.add(key, why_not);
    }
    raw.retain(|key| simulated.contains(key));
}

fn set_servers(
    raw: &RawConfig,
    changes: &mut Changes,
    account: &Account,
) -> Result<(), ConfigError> {
    const SERVERS: (&str, &str) = ("servers", "count");
    changes.set_in(SERVERS, "election", &duration(RaftConfig::read(raw).election()));
    if let Some(it) = AutopilotKeys::read(raw).config() {
        let autopilot = json!({
            "cleanup_dead_servers": it.cleanup_dead_servers,
            "min_quorum": it.min_quorum,
            "max_trailing_logs": it.max_trailing_logs,
            "server_stabilization_time": duration(it.server_stabilization_time),
            "last_contact_threshold": duration(it.last_contact_threshold),
        });
        changes.set_in(SERVERS, "autopilot", &autopilot);
    }
    let expect = AgentConfig::read(raw).bootstrap_expect as u64;
    if let Some(servers) = changes.servers().filter(|servers| *servers < expect) {
        return Err(ConfigError::TooFewServers { files: account.file_names(), expect, servers });
    }
    // The files of a client do not have it.
    if expect > 0 {
        changes.set_in(SERVERS, "bootstrap_expect", &expect.into());
    }
    Ok(())
}

/// The scenario's `agent` table, without services and checks.
fn agent_table(raw: &RawConfig) -> Json {
    let (dns, http) = (DnsConfig::read(raw), HttpConfig::read(raw));
    let ttl = |(name, seconds): (&String, &u32)| {
        (name.clone(), duration(Duration::from_secs((*seconds).into())))
    };
    let service_ttl: Map<String, Json> = raw.service_ttl.iter().map(ttl).collect();
    json!({
        "rpc_hold_timeout": duration(RaftConfig::read(raw).rpc_hold_timeout),
        "session_ttl_min": duration(LimitsConfig::read(raw).session_ttl_min),
        "leave_on_terminate": AgentConfig::read(raw).leave_on_terminate,
        "use_streaming_backend": (!http.use_streaming_backend).then_some(false),
        "enable_streaming": (!http.enable_streaming).then_some(false),
        "dns": {
            "use_cache": dns.use_cache.then_some(true),
            "cache_max_age": (!dns.cache_max_age.is_zero()).then(|| duration(dns.cache_max_age)),
            "allow_stale": dns.allow_stale,
            "max_stale": dns.max_stale.map(duration),
            "only_passing": dns.only_passing,
            "service_ttl": (!service_ttl.is_empty()).then_some(service_ttl),
        },
    })
}
