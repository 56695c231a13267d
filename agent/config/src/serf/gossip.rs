//! `gossip`: settings of the protocol, under the names that scenario files of the simulator have for them.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Map, Value as Json};
use uwasa_core::config::settings::{Kind, LIFEGUARD, RETIRED, SETTINGS, Setting, Value};
use uwasa_core::config::{Options, StateRules};
use uwasa_core::keyring::{Key, Keyring};

use super::decode::{folded, kind_word};
use super::fields::FIELDS;
use super::{Config, options, profile};
use crate::go::duration;
use crate::nearest::nearest;

/// Settings by their names. What is not said is that of the profile.
pub type Gossip = BTreeMap<&'static str, Value>;

/// Settings of scenario files that an agent is told in another way, or not at all.
const ELSEWHERE: [(&str, &str); 22] = [
    ("preset", "write it as 'profile' beside 'gossip'"),
    ("serf_protocol_version", "use the key 'protocol' beside 'gossip'"),
    ("user_event_bytes_max", "use the key 'user_event_size_limit' beside 'gossip'"),
    ("query_bytes_max", "use the key 'query_size_limit' beside 'gossip'"),
    ("query_response_bytes_max", "use the key 'query_response_size_limit' beside 'gossip'"),
    ("name_conflict_resolution", "use the key 'disable_name_resolution' beside 'gossip'"),
    ("snapshot", "use the key 'snapshot_path' beside 'gossip'"),
    ("encrypt", "use the key 'encrypt_key' or 'keyring_file' beside 'gossip'"),
    ("keyring", "use the key 'encrypt_key' or 'keyring_file' beside 'gossip'"),
    ("compression", "use the flag -disable-compression"),
    ("protocol_version", "agents speak version 2 of it: leave it out"),
    ("verify_incoming", "an agent with a key refuses what is not encrypted: leave it out"),
    ("verify_outgoing", "an agent with a key encrypts all it sends: leave it out"),
    ("coordinates", "agents always estimate them: leave it out"),
    ("streams_max", "an agent takes it from its limit of open files: raise that"),
    ("label", "clusters of agents have no labels: use a key of their own"),
    ("skip_inbound_label_check", "clusters of agents have no labels: leave it out"),
    ("cidrs_allowed", "agents take members of all networks: use a firewall"),
    ("timer_phase", "agents begin at random phases: leave it out"),
    ("trace", "agents always do: leave it out"),
    ("mutant", "only simulators have planted bugs: leave it out"),
    ("fanout", "it is called 'gossip_nodes'"),
];

/// Reads the object under `path`, and adds what is wrong with it to `problems`.
pub(super) fn decode(path: &str, value: &Json, problems: &mut Vec<String>) -> Gossip {
    let mut gossip = Gossip::new();
    if let Json::Object(object) = value {
        section(path, "", object, &mut gossip, problems);
    } else {
        problems.push(format!("'{path}' expected a map, got '{}'", kind_word(value)));
    }
    gossip
}

fn section(
    path: &str,
    parent: &str,
    object: &Map<String, Json>,
    gossip: &mut Gossip,
    problems: &mut Vec<String>,
) {
    for (key, value) in object {
        let name = format!("{parent}{}", folded(key).collect::<String>());
        let place = format!("'{path}.{parent}{key}'");
        if let Some(retired) = RETIRED.into_iter().find(|it| *it == name) {
            // `settle` takes it out again, with a warning.
            gossip.insert(retired, Value::Switch(true));
            continue;
        }
        match (&*name, value) {
            ("lifeguard", Json::Object(parts)) => {
                section(path, "lifeguard.", parts, gossip, problems);
            }
            ("lifeguard", Json::Bool(on)) => {
                gossip.extend(LIFEGUARD.map(|part| (part, Value::Switch(*on))));
            }
            ("lifeguard", Json::Null) => {}
            ("lifeguard", _) => problems.push(format!(
                "{place} is {value}, and must be true, false or a map such as {{\"buddy\": false}}"
            )),
            _ => match known(&name).and_then(|setting| Ok((setting, read(setting, value)?))) {
                Ok((setting, Some(value))) => {
                    if gossip.insert(setting.name, value).is_some() {
                        problems.push(format!("{place} is there twice: leave one out"));
                    }
                }
                Ok((_, None)) => {}
                Err(problem) => problems.push(format!("{place} {problem}")),
            },
        }
    }
}

/// Whether agents take a setting of this name in `gossip`.
#[must_use]
pub fn gossip_takes(name: &str) -> bool {
    known(name).is_ok()
}

/// The setting of this name, if agents take it here.
fn known(name: &str) -> Result<&'static Setting, String> {
    if FIELDS.iter().any(|field| field.key == name) {
        return Err(format!("does not belong there: write '{name}' beside 'gossip'"));
    }
    if let Some((_, advice)) = ELSEWHERE.iter().find(|(elsewhere, _)| *elsewhere == name) {
        return Err(format!("cannot be set here: {advice}"));
    }
    Setting::named(name).ok_or_else(|| {
        let names: Vec<_> = own_names().collect();
        let advice = nearest(name, &names).map_or_else(
            || format!("known are {}", names.join(", ")),
            |near| format!("did you mean '{near}'?"),
        );
        format!("is not a gossip setting: {advice}")
    })
}

/// All that agents take here.
fn own_names() -> impl Iterator<Item = &'static str> {
    let is_elsewhere = |name: &str| {
        ELSEWHERE.iter().any(|(elsewhere, _)| *elsewhere == name)
            || FIELDS.iter().any(|field| field.key == name)
    };
    SETTINGS.iter().map(|setting| setting.name).filter(move |name| !is_elsewhere(name))
}

/// The value that is written; `null` says nothing.
fn read(setting: &Setting, value: &Json) -> Result<Option<Value>, String> {
    let read = match (setting.kind(), value) {
        (_, Json::Null) => return Ok(None),
        (Kind::Duration, Json::String(text)) => return time(text).map(Some),
        (Kind::Duration, Json::Number(number)) => {
            return Err(format!(
                "is {number} without a unit: write \"{number}s\" or \"{number}ms\""
            ));
        }
        (Kind::Number(_) | Kind::Bytes, Json::Number(number)) => number.as_u64().map(Value::Number),
        (Kind::Switch, Json::Bool(on)) => Some(Value::Switch(*on)),
        _ => None,
    };
    let wanted = match setting.kind() {
        Kind::Duration => "a duration such as \"1.5s\"",
        Kind::Number(_) => "a whole number from 0 up",
        Kind::Bytes => "a number of bytes",
        Kind::Switch => "true or false",
    };
    read.map(Some).ok_or_else(|| format!("is {value}, and must be {wanted}"))
}

fn time(text: &str) -> Result<Value, String> {
    let nanoseconds = duration::parse(text)
        .map_err(|error| format!("is not a duration: {error}: write one such as \"1.5s\""))?;
    let nanoseconds = u64::try_from(nanoseconds)
        .map_err(|_| format!("is \"{text}\", and must not be negative: \"0s\" is the least"))?;
    Ok(Value::Duration(Duration::from_nanos(nanoseconds)))
}

/// Writes the settings where the core reads them.
pub(super) fn apply(gossip: &Gossip, options: &mut Options, rules: &mut StateRules) {
    for (name, value) in gossip {
        if let Some(setting) = Setting::named(name) {
            setting.put(*value, options, rules);
        }
    }
}

/// What is wrong with the tag that tells the settings.
fn check_tag(config: &Config) -> Option<String> {
    let tag = &config.gossip_tag;
    if tag.is_empty() {
        None
    } else if !config.tags_file.is_empty() {
        Some(format!(
            "Invalid gossip_tag: {tag} cannot be added to a tags file: leave one of both out"
        ))
    } else if config.tags.contains_key(tag) || tag == "role" && !config.role.is_empty() {
        Some(format!("Invalid gossip_tag: the tag {tag} has a value already: choose another name"))
    } else {
        None
    }
}

/// What the core refuses of the settings, alone or together with those of the profile.
pub fn check(config: &Config) -> Vec<String> {
    let mut options = options::base(profile(&config.profile).unwrap_or_else(|_| Options::lan()));
    // Encryption takes room in every packet, whatever the key.
    if !config.encrypt_key.is_empty() || !config.keyring_file.is_empty() {
        options.keyring = Key::new(&[0; 16]).map(Keyring::with_primary).unwrap_or_default();
    }
    apply(&config.gossip, &mut options, &mut StateRules::default());
    let errors = options.validate().err().map(|errors| errors.0).unwrap_or_default();
    let told = errors.into_iter().map(|error| {
        let remedy = if config.gossip.contains_key(error.field) {
            String::new()
        } else {
            format!(". That is what the profile '{}' has: set it too", config.profile)
        };
        format!("Invalid gossip.{}: {} {}{remedy}", error.field, error.value, error.rule)
    });
    check_tag(config).into_iter().chain(told).collect()
}

/// The settings in one word: the profile, and what differs from it.
#[must_use]
pub fn summary(config: &Config) -> String {
    let mut text = config.profile.clone();
    let (mut options, mut rules) = (
        options::base(profile(&config.profile).unwrap_or_else(|_| Options::lan())),
        StateRules::default(),
    );
    for (name, value) in &config.gossip {
        let before = (options.clone(), rules);
        apply(&Gossip::from([(*name, *value)]), &mut options, &mut rules);
        if before != (options.clone(), rules) {
            text.push_str(&format!(";{name}={value}"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::decode;
    use super::*;

    fn config(text: &str) -> Config {
        Config::defaults().merge(decode(text).unwrap())
    }

    fn options(text: &str) -> uwasa_core::config::Config {
        let config = config(text);
        assert_eq!(check(&config), [""; 0]);
        config.options(profile(&config.profile).unwrap(), Keyring::default()).unwrap()
    }

    fn problems(text: &str) -> Vec<String> {
        let told = decode(text).unwrap_err().remove(0);
        told.split("\n* ").skip(1).map(|line| line.trim_end().to_owned()).collect()
    }

    #[test]
    fn what_tune_prints_can_be_pasted() {
        let made = options(r#"{ "profile": "lan", "gossip": { "probe_interval": "500ms" } }"#);
        assert_eq!(made.probe_interval, Duration::from_millis(500));
        let plain = Options { probe_interval: Duration::from_secs(1), ..Options::clone(&made) };
        assert_eq!(plain, *options("{}"));
    }

    #[test]
    fn every_kind_is_read_and_goes_before_profile_and_agent() {
        let made = options(
            r#"{"profile": "wan", "gossip": {"Gossip_Nodes": 0, "push_pull_interval": "0s", "packet_bytes_max": 1200,
                "tcp_pings": false, "lifeguard": {"buddy": false, "confirmations": 3}, "leaves_at_once": false,
                "quiescent_period": "200ms", "probe_timeout": null}}"#,
        );
        assert_eq!((made.gossip_nodes, made.push_pull_interval), (0, Duration::ZERO));
        assert_eq!((made.packet_bytes_max, made.tcp_pings), (1_200, false));
        assert!(!made.lifeguard.buddy && made.lifeguard.local_health);
        assert_eq!(made.lifeguard.confirmations, Some(3));
        assert!(!made.rules().leaves_at_once && made.rules().dead_names_move);
        assert_eq!(made.quiescent_period, Duration::from_millis(200));
        assert_eq!(made.probe_timeout, Options::wan().probe_timeout);
        let off = options(r#"{"gossip": {"lifeguard": false}}"#).lifeguard;
        assert!(!off.buddy && !off.local_health && !off.suspicion_shrink);
    }

    #[test]
    fn retired_switches_are_ignored_with_a_warning() {
        let text = r#"{"gossip": {"legacy_rules": true, "heal_in_turns": false}}"#;
        assert!(*options(text).rules() == StateRules::default());
        let mut config = config(text);
        assert_eq!(
            super::super::settle(&mut config),
            RETIRED
                .map(|it| format!("Warning: 'gossip.{it}' is retired and ignored: leave it out"))
        );
        assert!(config.gossip.is_empty());
    }

    #[test]
    fn all_mistakes_are_told_with_their_remedy() {
        assert_eq!(
            problems(
                r#"{"gossip": {"probe_intervall": "1s", "bind": "x", "snapshot": true, "gossip_nodes": 2.5,
                    "probe_timeout": 5, "tcp_timeout": "5x", "reap_interval": "-1s", "tcp_pings": "no",
                    "lifeguard": {"budy": true}, "packet_bytes_max": "1KiB", "lifeguard.buddy": 1}}"#
            ),
            [
                "'gossip.bind' does not belong there: write 'bind' beside 'gossip'",
                "'gossip.gossip_nodes' is 2.5, and must be a whole number from 0 up",
                "'gossip.lifeguard.buddy' is 1, and must be true or false",
                "'gossip.lifeguard.budy' is not a gossip setting: did you mean 'lifeguard.buddy'?",
                "'gossip.packet_bytes_max' is \"1KiB\", and must be a number of bytes",
                "'gossip.probe_intervall' is not a gossip setting: did you mean 'probe_interval'?",
                "'gossip.probe_timeout' is 5 without a unit: write \"5s\" or \"5ms\"",
                "'gossip.reap_interval' is \"-1s\", and must not be negative: \"0s\" is the least",
                "'gossip.snapshot' cannot be set here: use the key 'snapshot_path' beside 'gossip'",
                "'gossip.tcp_pings' is \"no\", and must be true or false",
                "'gossip.tcp_timeout' is not a duration: time: unknown unit \"x\" in duration \"5x\": write one such as \"1.5s\"",
            ]
        );
        assert_eq!(problems(r#"{"gossip": 5}"#), ["'gossip' expected a map, got 'float64'"]);
        let unknown = problems(r#"{"gossip": {"zebra": 5}}"#).remove(0);
        assert!(unknown.contains(": known are tcp_timeout, push_pull_interval, "), "{unknown}");
        assert!(!unknown.contains("broadcast_timeout") && !unknown.contains("streams_max"));
        let twice = problems(r#"{"gossip": {"Gossip_Nodes": 1, "gossip_nodes": 2}}"#);
        assert_eq!(twice, ["'gossip.gossip_nodes' is there twice: leave one out"]);
    }

    #[test]
    fn what_the_core_refuses_is_told_before_the_start() {
        let refused = |text| check(&config(text));
        assert_eq!(
            refused(r#"{"gossip": {"gossip_nodes": 65, "probe_interval": "100ms"}}"#),
            [
                "Invalid gossip.gossip_nodes: 65 must be 0 to 64",
                "Invalid gossip.probe_timeout: 500ms must not exceed probe_interval (100ms). That is what the profile \
                 'lan' has: set it too",
            ]
        );
        let small = r#"{"gossip": {"packet_bytes_max": 810}, "keyring_file": "k"}"#;
        assert_eq!(
            refused(small),
            [
                "Invalid gossip.packet_bytes_max: 810 must be 829 to 65000 bytes with this label and encryption"
            ]
        );
        for (text, why) in [
            (
                r#"{"gossip_tag": "t", "tags_file": "f"}"#,
                "t cannot be added to a tags file: leave one of both out",
            ),
            (
                r#"{"gossip_tag": "t", "tags": {"t": "x"}}"#,
                "the tag t has a value already: choose another name",
            ),
            (
                r#"{"gossip_tag": "role", "role": "web"}"#,
                "the tag role has a value already: choose another name",
            ),
        ] {
            assert_eq!(refused(text), [format!("Invalid gossip_tag: {why}")]);
        }
    }

    #[test]
    fn the_summary_tells_what_differs_from_the_profile() {
        let told = |text| summary(&config(text));
        assert_eq!(told("{}"), "lan");
        assert_eq!(
            told(
                r#"{"profile": "wan", "gossip": {"probe_interval": "2500ms", "gossip_nodes": 4, "tcp_pings": false}}"#
            ),
            "wan;probe_interval=2.5s;tcp_pings=false"
        );
    }

    /// A setting that the core gains is taken; this list is for those that agents are told in another way.
    #[test]
    fn settings_that_have_their_place_elsewhere() {
        let names = SETTINGS.iter().map(|setting| setting.name);
        let refused: Vec<_> = names.filter(|name| known(name).is_err()).collect();
        assert_eq!(
            refused,
            [
                "broadcast_timeout",
                "reconnect_interval",
                "reconnect_timeout",
                "tombstone_timeout",
                "protocol_version",
                "serf_protocol_version",
                "streams_max",
                "user_event_bytes_max",
                "query_bytes_max",
                "query_response_bytes_max",
                "verify_incoming",
                "verify_outgoing",
                "compression",
                "skip_inbound_label_check",
                "snapshot",
                "rejoin_after_leave",
                "name_conflict_resolution",
                "coordinates",
                "keyring_file",
                "validate_node_names",
            ]
        );
    }
}
