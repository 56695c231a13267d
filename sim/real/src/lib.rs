//! Runs a scenario on real programs: `sim run --real`. docs/sim/real.md is its manual.
//!
//! Each host is a process in a network namespace, and the `router` applies the scenario's network to their packets. The `conductor`
//! makes the faults and the work in real time. All that happens goes into the `journal`, and the calls on keys go into the
//! `history`. When the run is over, `verdict` measures it with the simulator's oracle, and judges it from the outside: by
//! `history`, `delivery` and `liveness`.

mod cluster;
mod conductor;
mod consul;
mod delivery;
mod error;
pub mod history;
mod journal;
mod keys_verdict;
mod lifecycle;
mod liveness;
mod plan;
mod process;
mod program;
mod router;
pub mod sandbox;
mod schedule;
mod serf;
mod settings;
mod support;
mod verdict;
mod warm_up;

use std::error::Error;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::results::real::Conditions;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::real::{RealRunner, RealScenario};
use uwasa_sim_engine::run::runner::Progress;
use uwasa_sim_scenario::Spec;
use uwasa_sim_scenario::config_files::Configured;

use liveness::Twin;
use plan::Plan;
use program::Program;

/// The runner of real programs. The plugin has the checkers of servers.
#[derive(Debug)]
pub struct Runner(pub &'static dyn Plugin);

impl RealRunner for Runner {
    fn isolate(&self) -> Result<Option<u8>, Box<dyn Error>> {
        Ok(sandbox::isolate()?)
    }

    fn prepare(
        &self,
        scenario: &Configured,
        programs: &[PathBuf],
    ) -> Result<Box<dyn RealScenario>, Box<dyn Error>> {
        let programs = programs.iter().map(|it| Program::identify(it)).collect::<Result<_, _>>()?;
        let plan = Plan::new(&scenario.spec, scenario.standalone(), programs)?;
        Ok(Box::new(Prepared { plan, plugin: self.0 }))
    }
}

struct Prepared {
    plan: Plan,
    plugin: &'static dyn Plugin,
}

impl RealScenario for Prepared {
    fn programs(&self) -> Vec<String> {
        self.plan.programs.iter().map(|it| format!("{} ({})", it.name, it.version)).collect()
    }

    fn notes(&self) -> Vec<String> {
        self.plan.notes.clone()
    }

    fn simulated(&self) -> Spec {
        self.plan.simulated()
    }

    fn run(
        &self,
        seed: u64,
        directory: &Path,
        progress: &Progress,
    ) -> Result<Option<(SeedResult, Conditions)>, Box<dyn Error>> {
        let plan = Rc::new(self.plan.for_seed(seed));
        let record = conductor::run(&plan, seed, directory, progress)?;
        // The simulated seeds show what these very faults allow, so they do not draw their own.
        let twin =
            Twin { spec: &plan.slowest(), plugin: self.plugin, is_stopped: &|| progress.stopped() };
        let mut judged = record.and_then(|it| verdict::judge(&plan.scenario, seed, it, twin));
        judged.iter_mut().for_each(|(run, _)| run.note_faults(&plan.scenario));
        Ok(judged)
    }
}
