//! The way from the command line to a configuration that has passed the first checks.

use tracing::Level;
use uwasa_agent_config::serf::{self, settle};

use super::interface::Interfaces;
use super::resolve::resolve;
use super::{Config, files, flags};
use crate::driver::FlightSettings;
use crate::go::flags::FlagError;
use crate::handlers::Handler;
use crate::hint::Hint;
use crate::log;

/// A configuration and what comes with it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Loaded {
    /// The configuration, complete with node name and role.
    pub config: Config,
    /// Its event handlers.
    pub handlers: Vec<Handler>,
    /// The flight recorder, which only flags can ask for.
    pub flight: Option<FlightSettings>,
    /// `-validate`: the agent is not to start.
    pub is_only_validated: bool,
    /// What the user is warned of.
    pub warnings: Vec<String>,
    /// Remedies for what has had no effect.
    pub hints: Vec<Hint>,
}

/// Why there is no configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum LoadError {
    /// Words that are no flags of the agent; may be empty for a call for help.
    Flags(FlagError),
    /// Every problem found; the first is the one that Serf tells. Never empty.
    Problems(Vec<String>, Vec<Hint>),
}

/// Reads the words behind `agent` and the files that they name.
///
/// # Errors
///
/// See [`LoadError`].
pub(crate) fn load(words: &[String], interfaces: &Interfaces) -> Result<Loaded, LoadError> {
    let flags = flags::read(words).map_err(LoadError::Flags)?;
    let (mut problems, mut hints) = (flags.problems, flags.hints);
    let files = files::read(&flags.paths, &flags.config, &mut hints);
    let (files, mut warnings) = files.unwrap_or_else(|mut more| {
        problems.append(&mut more);
        Default::default()
    });
    let mut config = Config::defaults().merge(files).merge(flags.config);
    if config.node_name.is_empty() {
        match uwasa_platform_runtime::host::name() {
            Ok(name) => config.node_name = name,
            Err(error) => problems.push(format!("Error determining hostname: {error}")),
        }
    }
    let handlers = handlers(&config, &mut problems);
    check(&config, interfaces, &mut problems);
    if !problems.is_empty() {
        problems.extend(level(&config.log_level).err());
        problems.extend(resolve(&config, interfaces).outcome.err().unwrap_or_default());
        hints.extend(super::hints(&config, interfaces));
        return Err(LoadError::Problems(problems, hints));
    }
    warnings.extend(settle(&mut config));
    warnings.extend(flags.unused.map(|unused| format!("Warning: {unused}")));
    warnings.extend(flags.warnings);
    let is_only_validated = flags.is_only_validated;
    Ok(Loaded { config, handlers, flight: flags.flight, is_only_validated, warnings, hints })
}

/// The least level that is logged.
///
/// # Errors
///
/// Serf's text for a name that is none.
pub(crate) fn level(text: &str) -> Result<Level, String> {
    log::parse_level(text).ok_or_else(|| {
        let name = text.to_uppercase();
        format!("Invalid log level: {name}. Valid log levels are: [TRACE DEBUG INFO WARN ERR]")
    })
}

/// The form of the log that flags or files ask for, for whoever has to tell that there is no configuration.
pub(crate) fn log_format(words: &[String]) -> String {
    let flag = values(words, &["log-format"]).pop();
    let paths = || values(words, &["config-file", "config-dir"]);
    flag.or_else(|| files::log_format(&paths())).unwrap_or_default()
}

/// What `words` give to flags of these names, whatever else is wrong with them.
fn values(words: &[String], flags: &[&str]) -> Vec<String> {
    let next = words.iter().skip(1).map(Some).chain([None]);
    let named = words.iter().zip(next).filter_map(|(word, next)| {
        let word = word.strip_prefix('-')?;
        let word = word.strip_prefix('-').unwrap_or(word);
        let (name, value) = match word.split_once('=') {
            Some(given) => given,
            None => (word, next?.as_str()),
        };
        flags.contains(&name).then(|| value.to_owned())
    });
    named.collect()
}

fn handlers(config: &Config, problems: &mut Vec<String>) -> Vec<Handler> {
    let mut handlers = Vec::new();
    for (position, spec) in (1..).zip(&config.event_handlers) {
        match Handler::parse(position, spec) {
            Ok(mut more) => handlers.append(&mut more),
            Err(error) => problems.push(format!("Invalid event script: {error}")),
        }
    }
    handlers
}

fn check(config: &Config, interfaces: &Interfaces, problems: &mut Vec<String>) {
    const NO_INTERFACE: &str = "route ip+net: no such network interface";
    let missing = |name: &str| !name.is_empty() && interfaces.get(name).is_none();
    if missing(&config.interface) {
        problems.push(format!("Invalid network interface: {NO_INTERFACE}"));
    }
    let mdns = &config.mdns;
    if !mdns.interface.is_empty() {
        if config.discover.is_empty() {
            problems.push("mDNS interface specified without enabling mDNS discovery".into());
        }
        if missing(&mdns.interface) {
            problems.push(format!("Invalid mDNS network interface: {NO_INTERFACE}"));
        }
        if mdns.disable_ipv4 && mdns.disable_ipv6 {
            problems.push("Invalid mDNS configuration: both IPv4 and IPv6 are disabled".into());
        }
    }
    if !matches!(config.log_format.as_str(), "serf" | "json") {
        let format = &config.log_format;
        problems.push(format!("Invalid log format: {format}. Valid log formats are: [serf json]"));
    }
    problems.append(&mut serf::check(config));
}

#[cfg(test)]
mod tests {
    use uwasa_agent_config::serf::SECOND;

    use super::*;

    fn load(words: &[&str]) -> Result<Loaded, LoadError> {
        let words: Vec<_> = words.iter().map(|&word| word.to_owned()).collect();
        super::load(&words, &Interfaces::of(&[("lo", &[])]))
    }

    fn problems(words: &[&str]) -> Vec<String> {
        match load(words).unwrap_err() {
            LoadError::Problems(problems, _) => problems,
            LoadError::Flags(error) => panic!("{error}"),
        }
    }

    #[test]
    fn flags_win_over_files_wherever_they_stand() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.json");
        std::fs::write(
            &path,
            r#"{"node_name":"file","bind":"127.0.0.9","enable_compression":false}"#,
        )
        .unwrap();
        let path = path.to_str().unwrap();
        let loaded = load(&["-node=flag", "-config-file", path]).unwrap();
        assert_eq!(loaded.config.node_name, "flag");
        assert_eq!(loaded.config.bind, "127.0.0.9");
        assert!(loaded.config.enable_compression);
        assert_eq!(loaded.config.rpc_addr, "127.0.0.1:7373");
    }

    #[test]
    fn the_node_is_named_after_the_host_unless_it_has_a_name() {
        let host = uwasa_platform_runtime::host::name().unwrap();
        assert_eq!(load(&[]).unwrap().config.node_name, host);
    }

    #[test]
    fn warnings_come_in_serf_s_order() {
        let loaded = load(&[
            "-node=n",
            "-rejoin",
            "-broadcast-timeout=10ms",
            "-retry-interval=-5s",
            "-role=a",
            "-tag=role=b",
        ])
        .unwrap();
        assert_eq!(
            loaded.warnings,
            [
                "Deprecation warning: 'Role' has been replaced with 'Tags'",
                "Warning: 'RetryInterval' is too low. Setting to 1s",
                "Warning: 'BroadcastTimeout' is too low. Setting to 1s",
                "Warning: 'RejoinAfterLeave' enabled without snapshot file",
            ]
        );
        assert_eq!(loaded.config.tags["role"], "a");
        assert_eq!(loaded.config.retry_interval, SECOND);
    }

    #[test]
    fn all_problems_are_told_flags_first() {
        assert_eq!(
            problems(&[
                "-node=n",
                "-iface=none",
                "-config-file=/nonexistent",
                "-tag=x",
                "-mdns-iface=lo",
                "-mdns-disable-ipv4",
                "-mdns-disable-ipv6",
                "-log-format=xml",
                "-log-level=foo",
                "-bind=127.0.0.1:x",
                "-profile=fast",
            ]),
            [
                "Error: Invalid tag: 'x'",
                "Error reading '/nonexistent': open /nonexistent: no such file or directory",
                "Invalid network interface: route ip+net: no such network interface",
                "mDNS interface specified without enabling mDNS discovery",
                "Invalid mDNS configuration: both IPv4 and IPv6 are disabled",
                "Invalid log format: xml. Valid log formats are: [serf json]",
                "Invalid log level: FOO. Valid log levels are: [TRACE DEBUG INFO WARN ERR]",
                "Invalid bind address: address tcp/x: unknown port",
                "Unknown profile: fast",
            ]
        );
    }

    #[test]
    fn words_that_are_no_flags_are_told_alone() {
        let error = LoadError::Flags(FlagError("flag provided but not defined: -bogus".into()));
        assert_eq!(load(&["-bogus", "-tag=x"]).unwrap_err(), error);
    }

    #[test]
    fn the_form_of_the_log_is_known_when_nothing_else_is() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.json");
        std::fs::write(&path, "{\"bogus\": 1, \"Log_Format\" : \"json\", ").unwrap();
        let file = format!("-config-file={}", path.display());
        for (words, format) in [
            (&["-node=n"][..], ""),
            (&["-bogus", "--log-format", "json"], "json"),
            (&["-log-format=serf", &file], "serf"),
            (&["-bogus", &file], "json"),
            (&["-config-dir", dir.path().to_str().unwrap(), "-tag"], "json"),
        ] {
            let words: Vec<String> = words.iter().map(|&word| word.to_owned()).collect();
            assert_eq!(log_format(&words), format, "{words:?}");
        }
    }
}
