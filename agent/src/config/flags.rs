//! The flags of `agent`, and what they say as a [`Config`].

use clap::{ArgMatches, Command};
use uwasa_agent_config::serf::{RENAMED_FLAGS, key};
use uwasa_core::collections::Order as _;

use super::Config;
use crate::driver::FlightSettings;
use crate::go::duration;
use crate::go::flags::{DURATION, FlagError, hints, integer, list, parse, switch, text, undefined};
use crate::hint::Hint;
use crate::misread::{self, Arguments, Unused};

/// What the command line says.
#[derive(Debug)]
pub(super) struct Flags {
    /// The flags as a configuration.
    pub(super) config: Config,
    /// Values of `-config-file` and `-config-dir`, in their order on the command line.
    pub(super) paths: Vec<String>,
    pub(super) flight: Option<FlightSettings>,
    pub(super) is_only_validated: bool,
    /// Values that parse as flags but not as what they stand for: Serf's text for each.
    pub(super) problems: Vec<String>,
    pub(super) unused: Option<Unused>,
    pub(super) warnings: Vec<String>,
    pub(super) hints: Vec<Hint>,
}

const NO_SECRETS: &str = "Warning: -flight-recorder-secrets is ignored, because a recording holds no keys or payloads: leave it out";

fn command() -> Command {
    Command::new("agent")
        .args(
            ["node", "bind", "iface", "advertise", "rpc-addr", "encrypt", "keyring-file"].map(text),
        )
        .args(["log-level", "log-format", "profile", "role", "tags-file", "snapshot"].map(text))
        .args(["discover", "mdns-iface", "metrics-addr", "flight-recorder"].map(text))
        .args(
            ["retry-interval", "broadcast-timeout", "handler-timeout"]
                .map(|it| text(it).value_name(DURATION)),
        )
        .args(["event-handler", "join", "retry-join", "tag", "config-file", "config-dir"].map(list))
        .args(["replay", "rejoin", "disable-compression", "syslog", "validate"].map(switch))
        .args(["mdns-disable-ipv4", "mdns-disable-ipv6", "flight-recorder-secrets"].map(switch))
        .args(["retry-max", "protocol", "handler-queue", "flight-recorder-size"].map(integer))
}

/// Reads the words behind `agent`.
///
/// # Errors
///
/// Go's text for the first word that is no flag of the agent.
pub(super) fn read(words: &[String]) -> Result<Flags, FlagError> {
    let matches = parse(command(), words)?;
    let (unused, mut problems) = match misread::check(&command(), Arguments::Ignored, words) {
        Ok(unused) => (unused, Vec::new()),
        Err(error) => (None, vec![format!("Error: {error}")]),
    };
    let mut config = plain_flags(&matches);
    for tag in many(&matches, "tag") {
        match tag.split_once('=') {
            Some((key, value)) if !key.is_empty() => {
                config.tags.insert(key.to_owned(), value.to_owned());
            }
            Some(_) | None => problems.push(format!("Error: Invalid tag: '{tag}'")),
        }
    }
    for (flag, target) in [
        ("retry-interval", &mut config.retry_interval),
        ("broadcast-timeout", &mut config.broadcast_timeout),
        ("handler-timeout", &mut config.handler_timeout),
    ] {
        let value = one(&matches, flag);
        if value.is_empty() {
            continue;
        }
        match duration::parse(&value) {
            Ok(nanoseconds) => *target = nanoseconds,
            Err(error) => problems.push(format!("Error: {error}")),
        }
    }
    let size = matches.get_one::<i64>("flight-recorder-size").copied().unwrap_or_default();
    let secrets = matches.get_one::<bool>("flight-recorder-secrets").copied().unwrap_or_default();
    let warnings = Vec::from_iter(secrets.then(|| NO_SECRETS.to_owned()));
    let flight = FlightSettings::new(&one(&matches, "flight-recorder"), size);
    let flight =
        flight.map_err(|error| problems.push(format!("Error: {error}"))).unwrap_or_default();
    Ok(Flags {
        config,
        paths: paths(&matches),
        flight,
        is_only_validated: matches.get_one::<bool>("validate").copied().unwrap_or_default(),
        problems,
        unused,
        warnings,
        hints: hints(&command(), words),
    })
}

/// The remedies for words that [`read`] refuses. A configuration key is a likelier mistake than a slip of the finger.
pub(crate) fn flag_hints(words: &[String]) -> Vec<Hint> {
    let command = command();
    let as_key =
        undefined(&command, words).and_then(|name| Some((name, key(&name.replace('-', "_"))?)));
    let Some((name, key)) = as_key else { return hints(&command, words) };
    let renamed = RENAMED_FLAGS.iter().find(|(_, it)| *it == key);
    let flag = renamed.map_or_else(|| key.replace('_', "-"), |(flag, _)| (*flag).to_owned());
    let is_flag = command.get_arguments().any(|arg| arg.get_long() == Some(&flag));
    vec![if is_flag { Hint::misspelled_flag(name, &flag) } else { Hint::OnlyKey(key) }]
}

fn plain_flags(matches: &ArgMatches) -> Config {
    let one = |flag| one(matches, flag);
    let on = |flag| matches.get_one::<bool>(flag).copied().unwrap_or_default();
    let number = |flag| matches.get_one::<i64>(flag).copied().unwrap_or_default();
    let mut config = Config {
        node_name: one("node"),
        bind: one("bind"),
        interface: one("iface"),
        advertise: one("advertise"),
        rpc_addr: one("rpc-addr"),
        encrypt_key: one("encrypt"),
        keyring_file: one("keyring-file"),
        log_level: one("log-level"),
        log_format: one("log-format"),
        profile: one("profile"),
        role: one("role"),
        tags_file: one("tags-file"),
        snapshot_path: one("snapshot"),
        discover: one("discover"),
        metrics_addr: one("metrics-addr"),
        event_handlers: many(matches, "event-handler").cloned().collect(),
        start_join: many(matches, "join").cloned().collect(),
        retry_join: many(matches, "retry-join").cloned().collect(),
        replay_on_join: on("replay"),
        rejoin_after_leave: on("rejoin"),
        enable_compression: !on("disable-compression"),
        enable_syslog: on("syslog"),
        retry_max_attempts: number("retry-max"),
        protocol: number("protocol"),
        handler_queue: number("handler-queue"),
        ..Config::default()
    };
    config.mdns.interface = one("mdns-iface");
    config.mdns.disable_ipv4 = on("mdns-disable-ipv4");
    config.mdns.disable_ipv6 = on("mdns-disable-ipv6");
    config
}

fn one(matches: &ArgMatches, flag: &str) -> String {
    matches.get_one::<String>(flag).cloned().unwrap_or_default()
}

fn many<'a>(matches: &'a ArgMatches, flag: &str) -> impl Iterator<Item = &'a String> {
    matches.get_many::<String>(flag).unwrap_or_default()
}

fn paths(matches: &ArgMatches) -> Vec<String> {
    let mut paths: Vec<(usize, &String)> = ["config-file", "config-dir"]
        .into_iter()
        .flat_map(|flag| {
            let places = matches.indices_of(flag).unwrap_or_default();
            places.zip(many(matches, flag))
        })
        .collect();
    paths.order();
    paths.into_iter().map(|(_, path)| path.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(words: &[&str]) -> Flags {
        let words: Vec<_> = words.iter().map(|&word| word.to_owned()).collect();
        read(&words).unwrap()
    }

    #[test]
    fn files_and_directories_keep_the_order_of_the_command_line() {
        let flags =
            flags(&["-config-file=a", "-config-dir", "b", "-config-file", "c", "-config-dir=d"]);
        assert_eq!(flags.paths, ["a", "b", "c", "d"]);
    }

    #[test]
    fn the_help_names_the_flags_that_exist() {
        let known = command();
        let mut named = Vec::new();
        for text in [
            include_str!("../cli/help/agent.txt"),
            include_str!("../cli/help/agent-additional.txt"),
        ] {
            let options = text.lines().filter_map(|line| line.strip_prefix("  -"));
            for option in options.filter(|option| option.starts_with(char::is_alphabetic)) {
                let name = option.split(['=', ' ']).next().unwrap_or_default();
                assert!(known.get_arguments().any(|arg| arg.get_id() == name), "-{name}");
                named.push(name);
            }
        }
        for flag in known.get_arguments() {
            assert!(named.contains(&flag.get_id().as_str()), "-{}", flag.get_id());
        }
    }

    #[test]
    fn values_become_the_fields_of_their_flags() {
        let flags = flags(&[
            "-node=n",
            "-tag",
            "a=b=c",
            "-tag=a=d",
            "-retry-interval=1m",
            "-protocol=0x4",
            "-replay",
            "-disable-compression",
            "-handler-timeout=2s",
            "-mdns-disable-ipv6",
        ]);
        assert_eq!(flags.config.node_name, "n");
        assert_eq!(flags.config.tags["a"], "d");
        assert_eq!(flags.config.retry_interval, 60 * uwasa_agent_config::serf::SECOND);
        assert_eq!(flags.config.handler_timeout, 2 * uwasa_agent_config::serf::SECOND);
        assert_eq!(flags.config.protocol, 4);
        assert!(flags.config.replay_on_join && flags.config.mdns.disable_ipv6);
        assert!(!flags.config.enable_compression);
        assert!(flags.problems.is_empty());
    }

    #[test]
    fn bad_tags_and_durations_are_all_told_in_serf_s_order() {
        let flags = flags(&["-broadcast-timeout=5x", "-retry-interval=xyz", "-tag==x", "-tag=a"]);
        assert_eq!(
            flags.problems,
            [
                "Error: Invalid tag: '=x'",
                "Error: Invalid tag: 'a'",
                "Error: time: invalid duration \"xyz\"",
                "Error: time: unknown unit \"x\" in duration \"5x\"",
            ]
        );
    }
}
