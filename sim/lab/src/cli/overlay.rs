//! `sim overlay`: what real agents measured over what the simulator says.

use uwasa_sim_base::folder;
use uwasa_sim_commands::cli::console::Console;
use uwasa_sim_commands::cli::lab::OverlayArgs;
use uwasa_sim_commands::cli::simulate::Batch;
use uwasa_sim_commands::cli::{Exit, interrupt, load_one};
use uwasa_sim_commands::program::Program;

use crate::overlay::{self, Measured, OverlayError};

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
