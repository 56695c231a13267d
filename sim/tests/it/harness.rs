//! Runs scenarios in this process, with the servers and the model of gossip plugged in, as `sim swarm` has them.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_library::LIBRARY;
use uwasa_sim_model::WithModel;
use uwasa_sim_scenario::{ScenarioErrors, Spec};
use uwasa_sim_search::capsule::Capsule;
use uwasa_sim_search::shrink::{Limits, ShrinkError, shrink_until};
use uwasa_sim_search::swarm::campaign::{Campaign, Limit, Outcome};
use uwasa_sim_search::swarm::trial::{self, Trial};
use uwasa_sim_search::swarm::{Bounds, Generated};
use uwasa_sim_servers::ServerPlugin;

pub(crate) const PLUGIN: Option<&dyn Plugin> = Some(&WithModel(&ServerPlugin));

/// Reads a scenario from a file or from the library.
pub(crate) fn load(file: &Path, sets: &[String]) -> Result<Spec, ScenarioErrors> {
    Spec::parse(&LIBRARY.read(file)?, file, sets)
}

/// The options of a run with servers and with all invariant checkers.
pub(crate) fn options<'a>() -> Options<'a> {
    Options { plugin: PLUGIN, ..Options::default() }
}

/// Runs a seed to its end, and returns what the root pool has measured.
pub(crate) fn run_pool(spec: &Spec, seed: u64) -> SeedResult {
    uwasa_sim_engine::run::run(spec, seed, &options()).into_root()
}

/// Like [`run_pool`], for tests that need only the figures of gossip and the verdicts.
pub(crate) fn run(spec: &Spec, seed: u64) -> SeedResult {
    run_pool(spec, seed)
}

/// Like [`run_pool`], with a history of at most `limit` records.
pub(crate) fn record(spec: &Spec, seed: u64, limit: usize) -> SeedResult {
    let options = Options { history: Some(limit), ..options() };
    uwasa_sim_engine::run::run(spec, seed, &options).into_root()
}

/// Starts a run without invariant checkers, which the test advances step by step.
pub(crate) fn start(spec: &Spec, seed: u64) -> Simulation<'_> {
    Simulation::new(spec, seed, &Options { unchecked: true, ..options() })
}

/// Runs a seed as the swarm does, so a panic is reported as a failure.
pub(crate) fn trial(spec: &Spec, seed: u64) -> Trial {
    Trial::of(spec, PLUGIN, seed, false)
}

/// Runs the text of a scenario as often as `invariant` needs it. Returns `None` if the parser refuses the text.
pub(crate) fn run_text(text: &str, seed: u64, invariant: &str) -> Option<Trial> {
    trial::run_text(text, PLUGIN, seed, invariant)
}

pub(crate) fn shrink(capsule: &Capsule, limits: Limits) -> Result<Capsule, ShrinkError> {
    shrink_until(PLUGIN, "unknown", capsule, limits, &AtomicBool::new(false), &mut |_| ())
}

/// Runs the scenarios that `generate` draws for the seeds from 1 to `count`, and goes on after a failure.
pub(crate) fn swarm(count: u64, generate: fn(u64, &Bounds) -> Generated) -> Outcome {
    let campaign = Campaign {
        seed: 1,
        limit: Limit::Count(count),
        keep_going: true,
        bounds: Bounds::default(),
    };
    let (scenario, never) = (|seed| generate(seed, &campaign.bounds), AtomicBool::new(false));
    campaign.run_each(PLUGIN, &scenario, &never, &mut |_| ()).expect("valid scenarios").0
}
