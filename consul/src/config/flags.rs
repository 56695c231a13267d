//! The flags of `consul agent`.

use std::collections::BTreeMap;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use uwasa_agent::agent::lookup::mentions_lookup;
use uwasa_agent::go::flags::{FlagError, duration, integer, list, parse, switch, text, words};
use uwasa_core::collections::Order as _;

use super::RawConfig;
use super::declare::{Flag, Type};
use super::keys::{FLAGS, FLAGS_WITHOUT_KEY};

/// In the order of the help.
fn all() -> Vec<Flag> {
    let mut flags = [FLAGS, FLAGS_WITHOUT_KEY].concat();
    flags.order_by_key(|flag| flag.rank);
    flags
}

/// The flags that stand for a key of the configuration, with that key.
pub(crate) fn keys() -> impl Iterator<Item = (&'static str, &'static str)> {
    all().into_iter().map(|flag| (flag.name, flag.key))
}

/// The settings of the command line, and the files that it names, in order.
#[derive(Debug)]
pub(super) struct CommandLine {
    pub(super) raw: RawConfig,
    /// Files and directories.
    pub(super) paths: Vec<String>,
    /// The texts of `-hcl`.
    pub(super) fragments: Vec<String>,
}

/// Parses the arguments of `consul agent`.
///
/// # Errors
/// Go's text for the first invalid argument.
pub(super) fn read(args: &[String]) -> Result<CommandLine, FlagError> {
    let flags = all();
    let command =
        Command::new("agent").args([list("config-file"), list("config-dir"), list("hcl")]);
    let command = command.args(flags.iter().map(argument));
    let matches = parse(command, args)?;
    let extra: Vec<&str> = words(&matches).collect();
    if !extra.is_empty() && args.iter().any(|it| mentions_lookup(it)) {
        // They are probably the rest of that entry, with its credentials.
        let text =
            "==> Unexpected extra arguments: put quotes around the whole of exec=… or provider=…";
        return Err(FlagError(text.to_owned()));
    }
    if !extra.is_empty() {
        return Err(FlagError(format!("==> Unexpected extra arguments: [{}]", extra.join(" "))));
    }
    let mut raw = RawConfig::default();
    flags.iter().for_each(|flag| take(flag, &matches, &mut raw));
    let placed = |name| matches.indices_of(name).unwrap_or_default().zip(many(&matches, name));
    let paths: BTreeMap<_, _> = placed("config-file").chain(placed("config-dir")).collect();
    Ok(CommandLine { raw, paths: paths.into_values().collect(), fragments: many(&matches, "hcl") })
}

fn argument(flag: &Flag) -> Arg {
    match flag.kind {
        Type::Text => text(flag.name),
        Type::Switch | Type::On | Type::Block | Type::Enabled => switch(flag.name),
        Type::Number | Type::Rate => integer(flag.name),
        Type::Duration => duration(flag.name),
        Type::List | Type::Map => list(flag.name),
    }
}

fn take(&Flag { name, key, kind, .. }: &Flag, matches: &ArgMatches, raw: &mut RawConfig) {
    let number = || matches.get_one::<i64>(name).map(|number| (key, *number));
    match kind {
        Type::Text => {
            raw.texts.extend(matches.get_one::<String>(name).map(|text| (key, text.clone())));
        }
        Type::Switch | Type::On | Type::Block | Type::Enabled => {
            // An absent boolean flag leaves its key unset, whatever its default.
            if matches.value_source(name) == Some(ValueSource::CommandLine) {
                raw.switches.extend(matches.get_one::<bool>(name).map(|is_on| (key, *is_on)));
            }
        }
        Type::Number | Type::Rate => raw.numbers.extend(number()),
        Type::Duration => raw.durations.extend(number()),
        Type::List => {
            let list = many(matches, name);
            raw.lists.extend((!list.is_empty()).then_some((key, list)));
        }
        Type::Map => {
            let pair = |text: &String| {
                let (key, value) = text.split_once(':').unwrap_or((text, ""));
                (key.to_owned(), value.to_owned())
            };
            let map: BTreeMap<_, _> = many(matches, name).iter().map(pair).collect();
            raw.maps.extend((!map.is_empty()).then_some((key, map)));
        }
    }
}

fn many(matches: &ArgMatches, name: &str) -> Vec<String> {
    matches.get_many::<String>(name).unwrap_or_default().cloned().collect()
}
