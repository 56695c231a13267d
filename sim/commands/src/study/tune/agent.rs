//! Settings of a scenario as the configuration file of `serf` or `consul`.

use std::str::FromStr;

use serde_json::{Value as Json, json};
use uwasa_core::config::settings::{Kind, Setting};
use uwasa_sim_scenario::{Nanos, Spec, format_duration, parse_duration, parse_size};

use super::Subject;
use super::known::KNOWN;

/// Settings that `serf` takes under the same name, but beside `gossip`.
const SERF_TOP_LEVEL: [&str; 6] = [
    "broadcast_timeout",
    "reconnect_interval",
    "reconnect_timeout",
    "tombstone_timeout",
    "rejoin_after_leave",
    "validate_node_names",
];
/// Settings that `serf` takes under another name.
const SERF_RENAMED: [(&str, &str); 5] = [
    ("preset", "profile"),
    ("serf_protocol_version", "protocol"),
    ("user_event_bytes_max", "user_event_size_limit"),
    ("query_bytes_max", "query_size_limit"),
    ("query_response_bytes_max", "query_response_size_limit"),
];
/// Settings for which the file of `serf` has no key with the same values.
const SERF_LACKS: [&str; 10] = [
    "name_conflict_resolution",
    "snapshot",
    "compression",
    "protocol_version",
    "verify_incoming",
    "verify_outgoing",
    "coordinates",
    "streams_max",
    "skip_inbound_label_check",
    "keyring_file",
];
/// The keys of `gossip_lan` and `gossip_wan`.
const CONSUL_GOSSIP: [&str; 6] = [
    "gossip_interval",
    "gossip_nodes",
    "probe_interval",
    "probe_timeout",
    "retransmit_mult",
    "suspicion_mult",
];
/// Other keys of scenarios, and their names in `consul`. One that ends in a dot stands for a table.
const CONSUL_KEYS: [(&str, &str); 10] = [
    ("config.reconnect_timeout", "reconnect_timeout"),
    ("config.rejoin_after_leave", "rejoin_after_leave"),
    (ELECTION, "performance.raft_multiplier"),
    ("servers.autopilot.", "autopilot."),
    ("agent.rpc_hold_timeout", "performance.rpc_hold_timeout"),
    ("agent.session_ttl_min", "session_ttl_min"),
    ("agent.leave_on_terminate", "leave_on_terminate"),
    ("agent.use_streaming_backend", "use_streaming_backend"),
    ("agent.enable_streaming", "rpc.enable_streaming"),
    ("agent.dns.", "dns_config."),
];
const ELECTION: &str = "servers.election";
/// The beginnings of the keys with which a scenario configures its agents.
const OF_AGENTS: [&str; 5] = ["config.", "wan.config.", "agent.", ELECTION, "servers.autopilot."];
/// Keys among those that are secret, describe the workload, or steer only the simulator.
const NO_SETTINGS: [&str; 7] = [
    "config.encrypt",
    "config.exact_bytes",
    "config.buggify",
    "config.snapshot",
    "wan.config.encrypt",
    "agent.services",
    "agent.checks",
];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Agent {
    Serf,
    Consul,
}

impl FromStr for Agent {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = [Self::Serf, Self::Consul].into_iter().find(|it| it.name() == text);
        found.ok_or_else(|| "write serf or consul".into())
    }
}

impl Agent {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Serf => "serf",
            Self::Consul => "consul",
        }
    }

    /// Where its configuration has this key of a scenario; `None`: nowhere.
    pub(super) fn path(self, key: &str) -> Option<String> {
        if self == Self::Consul {
            let pool = |(start, table): (&str, &str)| {
                let name = key.strip_prefix(start).filter(|it| CONSUL_GOSSIP.contains(it))?;
                Some(format!("{table}.{name}"))
            };
            let other = |(start, name): (&str, &str)| {
                let rest =
                    key.strip_prefix(start).filter(|it| it.is_empty() != start.ends_with('.'))?;
                Some(format!("{name}{rest}"))
            };
            let pools = [("config.", "gossip_lan"), ("wan.config.", "gossip_wan")];
            return pools
                .into_iter()
                .find_map(pool)
                .or_else(|| CONSUL_KEYS.into_iter().find_map(other));
        }
        let name = key.strip_prefix("config.").filter(|it| !SERF_LACKS.contains(it))?;
        match SERF_RENAMED.iter().find(|it| it.0 == name) {
            Some((_, renamed)) => Some((*renamed).into()),
            None if SERF_TOP_LEVEL.contains(&name) => Some(name.into()),
            None => (name == "lifeguard" || Setting::named(name).is_some())
                .then(|| format!("gossip.{name}")),
        }
    }
}

/// A value of a scenario as agents write it; `None`: they cannot.
fn json_value(key: &str, text: &str) -> Option<Json> {
    let text = text.trim_matches(['"', '\'']);
    if key == ELECTION {
        const MILLISECOND: Nanos = 1_000_000;
        let timeout = parse_duration(text).ok()?;
        return (1..=10).find(|it| (200 * it).max(500) * MILLISECOND == timeout).map(Json::from);
    }
    let setting = key.strip_prefix("config.").and_then(Setting::named);
    let bytes =
        parse_size(text).ok().filter(|_| setting.is_some_and(|it| it.kind() == Kind::Bytes));
    // Agents know no days, which `format_duration` writes as hours.
    let time = || parse_duration(text).ok().map(format_duration).map(Json::from);
    let plain =
        || serde_json::from_str(text).ok().filter(|it: &Json| it.is_number() || it.is_boolean());
    let word = || text.chars().all(char::is_alphanumeric).then(|| text.into());
    bytes.map(Json::from).or_else(time).or_else(plain).or_else(word)
}

/// Settings by their keys in a scenario, and the agent that is to get them.
#[derive(Clone)]
pub(crate) struct Configuration {
    pub(crate) agent: Agent,
    settings: Vec<(String, String)>,
}

impl Configuration {
    /// The settings in which a scenario differs from the agent's defaults.
    pub(crate) fn of(subject: &Subject, agent: Agent) -> Self {
        let is_setting = |(key, value): &(String, String)| {
            let in_datacenter = key.strip_prefix("datacenter[").and_then(|it| it.split_once("]."));
            let key = in_datacenter.map_or(key.as_str(), |it| it.1);
            OF_AGENTS.iter().any(|it| key.starts_with(it))
                && !NO_SETTINGS.iter().any(|it| key.starts_with(it))
                && (key, value.as_str()) != ("config.rules", "uwasa")
        };
        let mut settings = Vec::from_iter(subject.leaves().into_iter().filter(is_setting));
        // `consul` has no profiles, so it gets the values of the scenario's preset one by one.
        let preset = settings.iter().position(|it| it.0 == "config.preset");
        if let Some(at) = preset.filter(|_| agent == Agent::Consul) {
            let plain = |preset: &str| {
                Spec::of(&format!(
                    "title = 't'\nnodes = 3\nduration = '1s'\nconfig.preset = '{preset}'"
                ))
            };
            let (own, usual) = (plain(&settings.remove(at).1), plain("lan"));
            for it in KNOWN.iter().filter(|it| (it.read)(own.root()) != (it.read)(usual.root())) {
                if settings.iter().all(|(key, _)| key != it.key) {
                    settings.extend((it.read)(own.root()).map(|value| (it.key.into(), value)));
                }
            }
        }
        Self { agent, settings }
    }

    /// Keeps only what these `--set` values change. The agents' own files have the rest.
    pub(crate) fn keep_only(&mut self, sets: &[String]) {
        let keys = Vec::from_iter(sets.iter().filter_map(|it| Some(it.split_once('=')?.0.trim())));
        let is_below = |key: &str, start: &str| {
            key.strip_prefix(start).is_some_and(|it| it.is_empty() || it.starts_with('.'))
        };
        self.settings.retain(|(key, _)| keys.iter().any(|it| is_below(key, it)));
    }

    pub(super) fn set(&mut self, key: &str, value: &str) {
        // The search sets a key in every datacenter.
        self.settings
            .retain(|it| it.0 != key && it.0.split_once("].").is_none_or(|it| it.1 != key));
        self.settings.push((key.into(), value.into()));
    }

    /// The text of the file, and the settings for which the agent has no key or no such value.
    pub(crate) fn file(&self) -> (String, Vec<String>) {
        let mut file = json!({});
        let mut lacking = Vec::new();
        for (key, text) in &self.settings {
            let Some((path, value)) = self.agent.path(key).zip(json_value(key, text)) else {
                lacking.push(format!("{key}={text}"));
                continue;
            };
            // The third part may be the name of a service, and have dots of its own.
            let place = path.splitn(3, '.').fold(&mut file, |table, name| {
                if !table.is_object() {
                    *table = json!({});
                }
                &mut table[name]
            });
            *place = value;
        }
        (format!("{file:#}"), lacking)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use uwasa_core::config::settings::SETTINGS;
    use uwasa_sim_scenario::config_files::{ConfigFiles, Source};

    use super::*;
    use crate::testing::PROGRAM;

    /// The scenario as the agent's own parser configures it with this file.
    fn configured(subject: &Subject, text: String) -> Spec {
        let sources = vec![Source { path: "agent.json".into(), is_found: false, text }];
        let files = ConfigFiles { sources, ..PROGRAM.config_files() };
        let configured = files.parse(&subject.text, Path::new("t.toml"), &[]);
        configured.unwrap_or_else(|errors| panic!("{errors}")).spec
    }

    #[test]
    fn an_agent_reads_every_usual_value_as_it_was_simulated() {
        for (agent, more) in [(Agent::Serf, ""), (Agent::Consul, "servers = 3")] {
            let subject = Subject::of(more);
            for it in KNOWN.iter().filter(|it| agent.path(it.key).is_some()) {
                for value in it.ladder.split(' ') {
                    let mut configuration = Configuration::of(&subject, agent);
                    configuration.set("config.probe_interval", "15s");
                    configuration.set("config.probe_timeout", "50ms");
                    configuration.set(it.key, value);
                    let (text, lacking) = configuration.file();
                    assert_eq!(lacking, [""; 0]);
                    let read = (it.read)(configured(&subject, text).root());
                    assert_eq!(read.as_deref(), Some(value), "{} of {agent:?}", it.key);
                }
            }
        }
    }

    #[test]
    fn serf_takes_every_setting_at_the_place_that_is_written() {
        let subject = Subject::of("");
        for setting in SETTINGS {
            let value = match setting.kind() {
                Kind::Duration => "1s",
                Kind::Number(_) => "5",
                Kind::Bytes => "1KiB",
                Kind::Switch => "true",
            };
            let mut configuration = Configuration::of(&subject, Agent::Serf);
            configuration.set(&format!("config.{}", setting.name), value);
            let (text, lacking) = configuration.file();
            assert_eq!(!lacking.is_empty(), SERF_LACKS.contains(&setting.name), "{}", setting.name);
            configured(&subject, text);
        }
    }

    #[test]
    fn the_scenarios_own_settings_are_written_or_named_and_its_key_is_neither() {
        let config =
            "config = { preset = 'wan', gossip_nodes = 5, encrypt = 'AAECAwQFBgcICQoLDA0ODw==' }";
        let file = |more: &str, agent| {
            let (text, lacking) = Configuration::of(&Subject::of(more), agent).file();
            (text.parse::<Json>().unwrap(), lacking)
        };
        let serf = json!({ "profile": "wan", "gossip": { "gossip_nodes": 5 } });
        assert_eq!(file(config, Agent::Serf), (serf, Vec::new()));
        let servers = format!("{config}\nservers = {{ count = 3, election = '5s' }}");
        let (consul, lacking) = file(&servers, Agent::Consul);
        assert_eq!(consul["gossip_lan"]["probe_interval"], "5s");
        assert_eq!(consul["gossip_lan"]["gossip_nodes"], 5);
        assert_eq!(lacking[..2], ["servers.election=5s", "config.push_pull_interval=60s"]);
    }
}
