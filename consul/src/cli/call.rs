//! One invocation of a command: its flags, its arguments and its API client.

use clap::ArgMatches;
use clap::parser::ValueSource;
use uwasa_agent::go::flags;
use uwasa_agent::misread;
use uwasa_core::collections::Order as _;

use super::api::Api;
use super::error::{ArgumentError, CliError, UsageError};
use super::table::{Command, Kind};
use super::warn;

/// Commands that only the agent of `-http-addr` answers, whatever datacenter is named.
const AGENT_ONLY: [&str; 15] = [
    "debug",
    "acl report",
    "acl set-agent-token",
    "force-leave",
    "info",
    "join",
    "keyring",
    "leave",
    "maint",
    "members",
    "monitor",
    "reload",
    "services deregister",
    "services register",
    "why",
];
/// Commands without arguments that reject them with their own message, or ignore them as Consul does.
const JUDGE_ARGUMENTS: [&str; 5] = ["catalog", "keygen", "leave", "maint", "reload"];

/// The exit status of a command, or why it failed.
pub(super) type CommandResult = Result<u8, CliError>;

/// A parsed command line.
pub(super) struct Call {
    matches: ArgMatches,
    /// The positional arguments.
    pub(super) args: Vec<String>,
    /// The API client.
    pub(super) api: Api,
}

impl Call {
    /// Parses the arguments after the command's name.
    ///
    /// # Errors
    /// A flag, an argument or the agent's address is invalid.
    pub(super) fn new(command: &'static Command, args: &[String]) -> Result<Self, CliError> {
        let matches = flags::parse(command.clap(), args).map_err(UsageError::Flag)?;
        let args = flags::words(&matches).map(str::to_owned).collect();
        let api = Api::new(|name| command.has(name).then(|| given(&matches, name)).flatten())?;
        let call = Self { matches, args, api };
        call.check_unused(command)?;
        Ok(call)
    }

    /// Rejects, or warns about, parts of the command line that would be ignored.
    fn check_unused(&self, command: &Command) -> Result<(), CliError> {
        if let Some(first) = self.args.first().filter(|_| !command.takes_args()) {
            if let Some(flag) = self.args[1..].iter().find(|arg| arg.starts_with('-')) {
                let (flag, argument) = (flag.clone(), first.clone());
                return Err(ArgumentError::FlagAfterArgument {
                    flag,
                    argument,
                    command: command.name,
                }
                .into());
            }
            // `-no-merge false` turns the switch on, which is the opposite of what it says.
            if misread::boolean(first) == Some(false) {
                return Err(ArgumentError::DetachedValue(first.clone()).into());
            }
            if !JUDGE_ARGUMENTS.iter().any(|name| command.name.starts_with(name)) {
                warn(&format!(
                    "The argument {first:?} has no effect: consul {} takes none",
                    command.name
                ));
            }
        }
        if AGENT_ONLY.contains(&command.name) {
            self.warn_unused(
                &["datacenter", "stale"],
                "the agent at -http-addr handles this command locally",
            );
        }
        // The snapshot agent knows the address only after it has read its configuration files.
        if command.has("ca-file") && command.name != "snapshot agent" {
            self.warn_unused_tls(&self.api);
        }
        Ok(())
    }

    /// Warns of the TLS flags if `api` does not use TLS.
    pub(super) fn warn_unused_tls(&self, api: &Api) {
        if !api.is_https() {
            let flags = ["ca-file", "ca-path", "client-cert", "client-key", "tls-server-name"];
            self.warn_unused(&flags, "the agent's address does not begin with https://");
        }
    }

    /// Warns of each of these flags that the command line has.
    pub(super) fn warn_unused(&self, names: &[&str], why: &str) {
        for name in names.iter().filter(|name| self.has(name)) {
            warn(&format!("-{name} has no effect: {why}"));
        }
    }

    /// The value of a flag; empty if it was not given and has no default.
    pub(super) fn text(&self, name: &str) -> &str {
        self.matches.get_one::<String>(name).map_or("", String::as_str)
    }

    /// All values of a flag.
    pub(super) fn list(&self, name: &str) -> Vec<&str> {
        self.matches.get_many::<String>(name).unwrap_or_default().map(String::as_str).collect()
    }

    /// The values of several flags, in the order of the command line.
    pub(super) fn merged_lists(&self, names: &[&str]) -> Vec<String> {
        let placed =
            |name: &&str| self.matches.indices_of(name).into_iter().flatten().zip(self.list(name));
        let mut values: Vec<_> = names.iter().flat_map(placed).collect();
        values.order();
        values.into_iter().map(|(_, value)| value.to_owned()).collect()
    }

    /// Pairs written `key=value`.
    ///
    /// # Errors
    /// One has no `=`.
    pub(super) fn pairs(&self, name: &'static str) -> Result<Vec<(&str, &str)>, CliError> {
        let wrong = |pair: &str| ArgumentError::NotAPair { flag: name, value: pair.to_owned() };
        let pairs = self.list(name).into_iter();
        pairs.map(|pair| pair.split_once('=').ok_or_else(|| wrong(pair).into())).collect()
    }

    pub(super) fn is(&self, name: &str) -> bool {
        self.matches.get_one::<bool>(name).copied().unwrap_or(false)
    }

    /// Whether `-format` selects JSON.
    ///
    /// # Errors
    /// It is neither `pretty` nor `json`.
    pub(super) fn wants_json(&self) -> Result<bool, CliError> {
        match self.text("format") {
            "pretty" => Ok(false),
            "json" => Ok(true),
            other => Err(ArgumentError::VersionFormat(other.to_owned()).into()),
        }
    }

    /// A number, or a duration in nanoseconds.
    pub(super) fn number(&self, name: &str) -> Option<i64> {
        self.matches.get_one::<i64>(name).copied()
    }

    /// Whether the command line has this flag.
    pub(super) fn has(&self, name: &str) -> bool {
        self.matches.value_source(name) == Some(ValueSource::CommandLine)
    }

    /// The single positional argument.
    ///
    /// # Errors
    /// There is none (reported as `missing`), or there are several.
    pub(super) fn only(&self, missing: impl Into<CliError>) -> Result<&str, CliError> {
        if self.args.is_empty() { Err(missing.into()) } else { self.optional() }
    }

    /// The single positional argument; empty if there is none.
    ///
    /// # Errors
    /// There are several.
    pub(super) fn optional(&self) -> Result<&str, CliError> {
        match self.args.as_slice() {
            [] => Ok(""),
            [arg] => Ok(arg),
            args => Err(too_many(1, args.len())),
        }
    }

    /// Rejects positional arguments.
    ///
    /// # Errors
    /// There is one.
    pub(super) fn no_args(&self) -> Result<(), CliError> {
        if self.args.is_empty() { Ok(()) } else { Err(too_many(0, self.args.len())) }
    }
}

fn too_many(expected: usize, got: usize) -> CliError {
    ArgumentError::TooMany { expected, got }.into()
}

/// The value of an API client flag as a string, whatever its type.
fn given(matches: &ArgMatches, name: &str) -> Option<String> {
    if let Ok(Some(text)) = matches.try_get_one::<String>(name) {
        return Some(text.clone());
    }
    matches.try_get_one::<bool>(name).ok().flatten().filter(|is| **is).map(|_| String::new())
}

impl Kind {
    /// The flag for clap.
    pub(super) fn clap(self, name: &'static str) -> clap::Arg {
        match self {
            Self::Text("") => flags::text(name),
            Self::Text(default) => flags::text(name).default_value(default),
            Self::List => flags::list(name),
            Self::Switch => flags::switch(name),
            Self::On => flags::switch(name).default_value("true"),
            Self::Number => flags::integer(name),
            Self::Duration => flags::duration(name),
        }
    }
}
