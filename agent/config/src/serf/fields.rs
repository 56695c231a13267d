//! The keys of configuration files, each with its kind, and the rules by which two configurations are merged.

use std::collections::BTreeMap;

use super::decode::folded;
use super::{Config, Gossip};

/// How a key is decoded and merged, and where its value is.
pub(super) enum Kind {
    Text(fn(&mut Config) -> &mut String),
    Switch(fn(&mut Config) -> &mut bool),
    Integer(fn(&mut Config) -> &mut i64),
    /// Text in a file, nanoseconds in memory.
    Duration(fn(&mut Config) -> &mut i64),
    List(fn(&mut Config) -> &mut Vec<String>),
    Tags(fn(&mut Config) -> &mut BTreeMap<String, String>),
    /// Settings of the protocol.
    Gossip(fn(&mut Config) -> &mut Gossip),
    /// A nested object.
    Section(&'static [Field]),
    /// A boolean that newer versions of Serf accept without effect.
    IgnoredSwitch,
}

pub(super) struct Field {
    pub(super) key: &'static str,
    pub(super) kind: Kind,
}

const fn field(key: &'static str, kind: Kind) -> Field {
    Field { key, kind }
}

/// All keys. Durations stand in the order in which Serf reads them, so that the first error is the same.
pub(super) const FIELDS: &[Field] = &[
    field("node_name", Kind::Text(|c| &mut c.node_name)),
    field("role", Kind::Text(|c| &mut c.role)),
    field("disable_coordinates", Kind::Switch(|c| &mut c.disable_coordinates)),
    field("tags", Kind::Tags(|c| &mut c.tags)),
    field("tags_file", Kind::Text(|c| &mut c.tags_file)),
    field("bind", Kind::Text(|c| &mut c.bind)),
    field("interface", Kind::Text(|c| &mut c.interface)),
    field("advertise", Kind::Text(|c| &mut c.advertise)),
    field("encrypt_key", Kind::Text(|c| &mut c.encrypt_key)),
    field("keyring_file", Kind::Text(|c| &mut c.keyring_file)),
    field("log_level", Kind::Text(|c| &mut c.log_level)),
    field("log_format", Kind::Text(|c| &mut c.log_format)),
    field("rpc_addr", Kind::Text(|c| &mut c.rpc_addr)),
    field("rpc_auth", Kind::Text(|c| &mut c.rpc_auth)),
    field("protocol", Kind::Integer(|c| &mut c.protocol)),
    field("replay_on_join", Kind::Switch(|c| &mut c.replay_on_join)),
    field("query_response_size_limit", Kind::Integer(|c| &mut c.query_response_size_limit)),
    field("query_size_limit", Kind::Integer(|c| &mut c.query_size_limit)),
    field("user_event_size_limit", Kind::Integer(|c| &mut c.user_event_size_limit)),
    field("start_join", Kind::List(|c| &mut c.start_join)),
    field("retry_join", Kind::List(|c| &mut c.retry_join)),
    field("retry_max_attempts", Kind::Integer(|c| &mut c.retry_max_attempts)),
    field("event_handlers", Kind::List(|c| &mut c.event_handlers)),
    field("handler_queue", Kind::Integer(|c| &mut c.handler_queue)),
    field("profile", Kind::Text(|c| &mut c.profile)),
    field("gossip", Kind::Gossip(|c| &mut c.gossip)),
    field("gossip_tag", Kind::Text(|c| &mut c.gossip_tag)),
    field("snapshot_path", Kind::Text(|c| &mut c.snapshot_path)),
    field("rejoin_after_leave", Kind::Switch(|c| &mut c.rejoin_after_leave)),
    field("leave_on_terminate", Kind::Switch(|c| &mut c.leave_on_terminate)),
    field("skip_leave_on_interrupt", Kind::Switch(|c| &mut c.skip_leave_on_interrupt)),
    field("discover", Kind::Text(|c| &mut c.discover)),
    field("mdns", Kind::Section(MDNS)),
    field("disable_name_resolution", Kind::Switch(|c| &mut c.disable_name_resolution)),
    field("enable_syslog", Kind::Switch(|c| &mut c.enable_syslog)),
    field("syslog_facility", Kind::Text(|c| &mut c.syslog_facility)),
    field("enable_compression", Kind::Switch(|c| &mut c.enable_compression)),
    field("statsite_addr", Kind::Text(|c| &mut c.statsite_addr)),
    field("statsd_addr", Kind::Text(|c| &mut c.statsd_addr)),
    field("metrics_addr", Kind::Text(|c| &mut c.metrics_addr)),
    field("validate_node_names", Kind::Switch(|c| &mut c.validate_node_names)),
    field("package_defaults", Kind::Switch(|c| &mut c.package_defaults)),
    field("msgpackusenewtimeformat", Kind::IgnoredSwitch),
    field("reconnect_interval", Kind::Duration(|c| &mut c.reconnect_interval)),
    field("reconnect_timeout", Kind::Duration(|c| &mut c.reconnect_timeout)),
    field("tombstone_timeout", Kind::Duration(|c| &mut c.tombstone_timeout)),
    field("retry_interval", Kind::Duration(|c| &mut c.retry_interval)),
    field("broadcast_timeout", Kind::Duration(|c| &mut c.broadcast_timeout)),
    field("handler_timeout", Kind::Duration(|c| &mut c.handler_timeout)),
];

const MDNS: &[Field] = &[
    field("interface", Kind::Text(|c| &mut c.mdns.interface)),
    field("disable_ipv4", Kind::Switch(|c| &mut c.mdns.disable_ipv4)),
    field("disable_ipv6", Kind::Switch(|c| &mut c.mdns.disable_ipv6)),
];

/// The top-level keys of a file.
pub fn keys() -> impl Iterator<Item = &'static str> {
    FIELDS.iter().map(|field| field.key)
}

/// The key that this name in a file stands for; case does not matter.
pub fn key(name: &str) -> Option<&'static str> {
    keys().find(|key| folded(name).eq(key.chars()))
}

impl Config {
    /// Merges files in their order. Those with `package_defaults` come first, so that the user's win whatever their names are.
    /// `flags` only tells whether the command line has a key.
    #[must_use]
    pub fn of_files(files: impl IntoIterator<Item = Self>, flags: &Self) -> Self {
        let (mut defaults, mut own) = (Self::default(), Self::default());
        for file in files {
            if file.package_defaults {
                defaults = defaults.merge(Self { package_defaults: false, ..file });
            } else {
                own = own.merge(file);
            }
        }
        // An agent refuses a key beside a keyring file, so the user's key replaces the package's keyring.
        if [&defaults, &own, flags].iter().any(|it| !it.encrypt_key.is_empty()) {
            defaults.keyring_file.clear();
        }
        defaults.merge(own)
    }

    /// Lays `later` over this: what it says wins, switches stay on, lists are joined, tags are united.
    #[must_use]
    pub fn merge(mut self, mut later: Self) -> Self {
        later.protocol = later.protocol.max(0);
        let compression = later.enable_compression;
        merge_fields(FIELDS, &mut self, &mut later);
        self.enable_compression = compression;
        self
    }
}

fn merge_fields(fields: &[Field], earlier: &mut Config, later: &mut Config) {
    for field in fields {
        match &field.kind {
            Kind::Text(of) => {
                let text = std::mem::take(of(later));
                if !text.is_empty() {
                    *of(earlier) = text;
                }
            }
            Kind::Switch(of) => *of(earlier) |= *of(later),
            Kind::Integer(of) | Kind::Duration(of) => {
                if *of(later) != 0 {
                    *of(earlier) = *of(later);
                }
            }
            Kind::List(of) => {
                let mut list = std::mem::take(of(later));
                of(earlier).append(&mut list);
            }
            Kind::Tags(of) => {
                let tags = std::mem::take(of(later));
                of(earlier).extend(tags);
            }
            Kind::Gossip(of) => {
                let settings = std::mem::take(of(later));
                of(earlier).extend(settings);
            }
            Kind::Section(inner) => merge_fields(inner, earlier, later),
            Kind::IgnoredSwitch => {}
        }
    }
}

/// Keys that a reload takes over, and those that never have an effect.
const RELOADED: [&str; 8] = [
    "role",
    "tags",
    "event_handlers",
    "log_level",
    "leave_on_terminate",
    "skip_leave_on_interrupt",
    "disable_coordinates",
    "enable_compression",
];

/// The keys that need a restart and have another value in `after`.
pub fn changed(before: &Config, after: &Config) -> Vec<&'static str> {
    let (mut before, mut after) = (before.clone(), after.clone());
    let differs = |field: &&Field| differs(&field.kind, &mut before, &mut after);
    let fields = FIELDS.iter().filter(|field| !RELOADED.contains(&field.key));
    fields.filter(differs).map(|field| field.key).collect()
}

fn differs(kind: &Kind, one: &mut Config, other: &mut Config) -> bool {
    match kind {
        Kind::Text(of) => of(one) != of(other),
        Kind::Switch(of) => of(one) != of(other),
        Kind::Integer(of) | Kind::Duration(of) => of(one) != of(other),
        Kind::List(of) => of(one) != of(other),
        Kind::Tags(of) => of(one) != of(other),
        Kind::Gossip(of) => of(one) != of(other),
        Kind::Section(inner) => inner.iter().any(|field| differs(&field.kind, one, other)),
        Kind::IgnoredSwitch => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(earlier: Config, later: Config) -> Config {
        earlier.merge(later)
    }

    #[test]
    fn later_text_replaces_and_empty_text_never_clears() {
        let a = Config { node_name: "a".into(), rpc_auth: "t".into(), ..Config::default() };
        let b = Config { node_name: "b".into(), ..Config::default() };
        let both = merged(a, b);
        assert_eq!((both.node_name.as_str(), both.rpc_auth.as_str()), ("b", "t"));
    }

    #[test]
    fn switches_only_turn_on() {
        let on = Config { leave_on_terminate: true, ..Config::default() };
        assert!(merged(on.clone(), Config::default()).leave_on_terminate);
        assert!(merged(Config::default(), on).leave_on_terminate);
        let mut section = Config::default();
        section.mdns.disable_ipv6 = true;
        assert!(merged(section, Config::default()).mdns.disable_ipv6);
    }

    #[test]
    fn compression_is_always_the_later_one_s() {
        let on = Config { enable_compression: true, ..Config::default() };
        assert!(!merged(on.clone(), Config::default()).enable_compression);
        assert!(merged(Config::default(), on).enable_compression);
    }

    #[test]
    fn numbers_replace_unless_zero_and_a_protocol_must_be_above_zero() {
        let a =
            Config { protocol: 4, retry_max_attempts: 3, retry_interval: 9, ..Config::default() };
        let b = Config { protocol: -2, retry_max_attempts: -1, ..Config::default() };
        let both = merged(a, b);
        assert_eq!((both.protocol, both.retry_max_attempts, both.retry_interval), (4, -1, 9));
    }

    #[test]
    fn lists_are_joined_and_tags_united() {
        let tags = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|&(k, v)| (k.to_owned(), v.to_owned())).collect::<BTreeMap<_, _>>()
        };
        let a = Config {
            start_join: vec!["x".into()],
            tags: tags(&[("k", "1"), ("l", "1")]),
            ..Config::default()
        };
        let b = Config {
            start_join: vec!["x".into(), "y".into()],
            tags: tags(&[("k", "2")]),
            ..Config::default()
        };
        let both = merged(a, b);
        assert_eq!(both.start_join, ["x", "x", "y"]);
        assert_eq!(both.tags, tags(&[("k", "2"), ("l", "1")]));
    }

    #[test]
    fn settings_of_the_protocol_are_united_and_zero_is_a_value() {
        use std::time::Duration;
        use uwasa_core::config::settings::Value;
        let gossip = |settings: &[(&'static str, Value)]| Config {
            gossip: settings.iter().copied().collect(),
            ..Config::default()
        };
        let second = Value::Duration(Duration::from_secs(1));
        let a = gossip(&[("gossip_nodes", Value::Number(3)), ("probe_interval", second)]);
        let b = gossip(&[("gossip_nodes", Value::Number(0)), ("tcp_pings", Value::Switch(false))]);
        let both = gossip(&[
            ("gossip_nodes", Value::Number(0)),
            ("probe_interval", second),
            ("tcp_pings", Value::Switch(false)),
        ]);
        assert_eq!(merged(a, b), both);
    }

    #[test]
    fn keys_that_need_a_restart_are_told_when_they_differ() {
        let before = Config::default();
        let mut after = Config {
            bind: "b".into(),
            start_join: vec!["x".into()],
            retry_interval: 5,
            log_level: "DEBUG".into(),
            ..Config::default()
        };
        after.mdns.disable_ipv6 = true;
        after.tags.insert("a".into(), "b".into());
        assert_eq!(changed(&before, &after), ["bind", "start_join", "mdns", "retry_interval"]);
        assert!(changed(&after, &after).is_empty());
    }
}
