//! `sim validate`: checks scenario files without running them.

use std::path::PathBuf;

use clap::Args;
use uwasa_sim_base::counted;
use uwasa_sim_report::silence::Silence;
use uwasa_sim_report::terminal::labelled;
use uwasa_sim_scenario::config_files::Configured;
use uwasa_sim_scenario::format_duration;

use super::{Console, Exit, Sets, config_flags};
use crate::program::Program;

/// Arguments of `sim validate`.
#[derive(Debug, Args)]
pub(super) struct ValidateArgs {
    /// Scenario files, or names that `sim list` shows
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    pub(super) sets: Sets,
}

pub(super) fn validate(args: &ValidateArgs, program: &Program, console: &mut Console) -> Exit {
    let mut exit = Exit::Met;
    let Some(config) = args.sets.config.read(program, console) else { return Exit::Input };
    for file in &args.files {
        match config.load(file, &args.sets.sets) {
            Ok(Configured { spec, account, .. }) => {
                console.note_retired_keys(&spec);
                let scenario = spec.root();
                console.line(format!(
                    "{}: fine ({}, {}, {}, {}, config {:016x})",
                    file.display(),
                    counted(spec.members_len(), "node"),
                    format_duration(scenario.duration),
                    counted(scenario.seeds.len(), "seed"),
                    counted(spec.expectations(), "expectation"),
                    scenario.config_hash
                ));
                config_flags::lines(account.as_ref()).for_each(|line| console.line(line));
                for caveat in spec.caveats() {
                    console.line(labelled("caution", caveat.text));
                }
                for line in Silence::lines(&spec) {
                    console.line(labelled("silence", line));
                }
            }
            Err(errors) => {
                console.errors(&errors.to_string());
                exit = Exit::Input;
            }
        }
    }
    exit
}
