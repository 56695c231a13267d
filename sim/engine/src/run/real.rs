//! How a program gets the runner of real processes, which the engine does not have.

use std::error::Error;
use std::fmt::Debug;
use std::panic::RefUnwindSafe;
use std::path::{Path, PathBuf};

use uwasa_sim_scenario::Spec;
use uwasa_sim_scenario::config_files::Configured;

use super::runner::Progress;
use crate::results::metrics::SeedResult;
use crate::results::real::Conditions;

/// Runs scenarios on real programs.
pub trait RealRunner: Debug + RefUnwindSafe + Sync {
    /// Runs this command line again in namespaces of its own. Returns `None` there, and the exit status outside.
    fn isolate(&self) -> Result<Option<u8>, Box<dyn Error>>;

    /// Checks that the programs can follow the scenario. The error has a line for each thing that they cannot do.
    fn prepare(
        &self,
        scenario: &Configured,
        programs: &[PathBuf],
    ) -> Result<Box<dyn RealScenario>, Box<dyn Error>>;
}

/// A scenario with the programs that run it.
pub trait RealScenario {
    /// The programs, each with its version.
    fn programs(&self) -> Vec<String>;

    /// What differs from the scenario's file.
    fn notes(&self) -> Vec<String>;

    /// The scenario with which the real runs are compared.
    fn simulated(&self) -> Spec;

    /// Runs once, with the files of the hosts in `directory`. `None`: `progress` has stopped it.
    fn run(
        &self,
        seed: u64,
        directory: &Path,
        progress: &Progress,
    ) -> Result<Option<(SeedResult, Conditions)>, Box<dyn Error>>;
}
