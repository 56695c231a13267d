//! `sim overlay`: what real agents measured over what the simulator says.

use std::path::PathBuf;

use clap::Args;
use uwasa_sim_base::folder;
use uwasa_sim_report::overlay::{self, Measured, OverlayError};

use super::run::Seeds;
use super::simulate::Batch;
use super::{Console, Exit, Sets, interrupt, load_one};
use crate::program::Program;

/// Arguments of `sim overlay`.
#[derive(Debug, Args)]
pub(super) struct OverlayArgs {
    /// Scenario file
    #[arg(value_name = "FILE")]
    pub(super) file: PathBuf,
    /// Measurements: the output of `agent swarm -report`, from any number of runs
    #[arg(long, value_name = "FILE")]
    measured: PathBuf,
    /// Seeds instead of those in the file: a count (seeds 1 to N) or a range a..b
    #[arg(long, value_name = "N|a..b", value_parser = Seeds::parse)]
    seeds: Option<Seeds>,
    /// Output directory for the charts
    #[arg(long, value_name = "DIR", default_value = "reports/validation")]
    out: PathBuf,
    #[command(flatten)]
    pub(super) sets: Sets,
}

pub(super) fn overlay(args: &OverlayArgs, program: &Program, console: &mut Console) -> Exit {
    let Some(configured) = load_one(&args.file, &args.sets, program, console) else {
        return Exit::Input;
    };
    let [scenario] = &configured.spec.datacenters[..] else {
        console.error(format!("{}: has several datacenters, and `agent swarm` measures one: use the scenario that it ran", args.file.display()));
        return Exit::Input;
    };
    // Bad input is refused before the first seed runs.
    let measured = match Measured::read(&args.measured) {
        Ok(measured) => measured,
        Err(error) => {
            console.error(error.to_string());
            return Exit::Input;
        }
    };
    if let Err(error) = folder::check(&args.out) {
        console.error(error.to_string());
        return Exit::Failed;
    }
    let stop = interrupt::listen("plotting the finished seeds");
    let batch =
        Batch { plugin: program.plugin, jobs: None, history: None, quiet: false, stop: &stop };
    let seeds = args.seeds.as_ref().map_or(scenario.seeds.as_slice(), |seeds| &seeds.0);
    let results: Vec<_> = match batch.runs(&configured.spec, seeds, console) {
        Ok((runs, _)) if runs.is_empty() => return Exit::Met,
        Ok((runs, _)) => runs.into_iter().map(|it| it.into_root()).collect(),
        Err(exit) => return exit,
    };
    match overlay::draw(scenario, &results, &measured, &args.out) {
        Ok(overlay) => {
            console.lines(&overlay.table);
            overlay.files.iter().for_each(|file| console.line(file.display().to_string()));
            Exit::Met
        }
        Err(error) => {
            console.error(error.to_string());
            match error {
                OverlayError::Measured(_) => Exit::Input,
                OverlayError::Report(_) => Exit::Failed,
            }
        }
    }
}
