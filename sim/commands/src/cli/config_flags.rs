//! `--config-file` and `--config-dir`, shared by the commands that read scenarios.

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};
use uwasa_core::collections::Order as _;
use uwasa_sim_scenario::ScenarioErrors;
use uwasa_sim_scenario::config_files::{Account, ConfigFiles, Configured};

use super::Console;
use crate::program::Program;

/// Flag, name of its value, and help.
const FLAGS: [(&str, &str, &str); 2] = [
    (
        "config-file",
        "FILE",
        "Simulate the settings in this file of a serf or consul agent (JSON or HCL); can be repeated. They replace \
         the scenario's agent settings, and --set overrides both",
    ),
    (
        "config-dir",
        "DIR",
        "The same for the .json and .hcl files in this directory; can be repeated",
    ),
];

/// The values of both flags in the order of the command line, which clap's derive would lose.
#[derive(Clone, Debug)]
pub(super) struct ConfigFlags {
    paths: Vec<PathBuf>,
}

impl ConfigFlags {
    pub(super) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Reads the files, or reports why not.
    pub(super) fn read(&self, program: &Program, console: &mut Console) -> Option<ConfigFiles> {
        program
            .config_files()
            .and(&self.paths)
            .map_err(|error| console.error(error.to_string()))
            .ok()
    }
}

/// What became of the keys of the files, as lines of a summary.
pub(super) fn lines(account: Option<&Account>) -> impl Iterator<Item = String> {
    account.into_iter().flat_map(Account::rows).map(|(label, text)| format!("  {label:<16} {text}"))
}

/// Prints the problems of a scenario to standard error, or else what became of the keys of the files.
pub(super) fn announce(
    loaded: Result<Configured, ScenarioErrors>,
    console: &mut Console,
) -> Option<Configured> {
    let configured = loaded.map_err(|errors| console.errors(&errors.to_string())).ok()?;
    lines(configured.account.as_ref()).for_each(|line| console.error(line));
    console.note_retired_keys(&configured.spec);
    Some(configured)
}

impl Args for ConfigFlags {
    fn augment_args(command: Command) -> Command {
        command.args(FLAGS.map(|(flag, value, help)| {
            let arg = Arg::new(flag).long(flag).value_name(value).help(help);
            arg.action(ArgAction::Append).value_parser(value_parser!(PathBuf))
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for ConfigFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut placed = Vec::new();
        for (flag, ..) in FLAGS {
            let paths = matches.get_many::<PathBuf>(flag).unwrap_or_default().cloned();
            placed.extend(matches.indices_of(flag).unwrap_or_default().zip(paths));
        }
        placed.order_by_key(|(index, _)| *index);
        Ok(Self { paths: placed.into_iter().map(|(_, path)| path).collect() })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
