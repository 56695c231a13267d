//! The released module `world`.

use std::any::Any;
use std::cell::RefCell;
use std::sync::{Arc, OnceLock};

use uwasa_core::node::Node;
use uwasa_sim_engine::check::oracle::Oracle;
use uwasa_sim_engine::fact::{Fact, Moment, ServerFact, WorldView};
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::results::Run;
use uwasa_sim_engine::results::history::{Document, History};
use uwasa_sim_engine::results::metrics::{Aftermath, Invariant, Route, SeedResult, Totals, Writes};
use uwasa_sim_engine::run::{Options, monitor};
pub use uwasa_sim_engine::world::disk;
use uwasa_sim_engine::world::{self, Setup};
use uwasa_sim_scenario::{Datacenter, Nanos, NodeIndex, Scenario, Spec};

pub use super::check::replay;
use super::fact::Listener;
pub use super::fact::Watchers;
use super::runner::{federated, played};
use crate::whole::WHOLE;

type Progress<'a> = &'a mut dyn FnMut(Nanos);

#[derive(Clone, Debug)]
pub struct Recorded {
    pub result: SeedResult,
    pub aftermath: Aftermath,
    pub history: Option<Document>,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Federated {
    pub whole: Recorded,
    pub datacenters: Vec<(Recorded, Option<Writes>)>,
    pub routes: Vec<Vec<Route>>,
}

fn run_spec(spec: &Spec, seed: u64, history: Option<usize>, progress: Progress<'_>) -> Run {
    let progress = RefCell::new(progress);
    let progress = |now| progress.borrow_mut()(now);
    uwasa_sim_engine::run::run(
        spec,
        seed,
        &Options {
            plugin: WHOLE.plugin,
            unchecked: false,
            history,
            about: None,
            progress: Some(&progress),
        },
    )
}

pub fn run(scenario: &Scenario, seed: u64, progress: Progress<'_>) -> SeedResult {
    record(scenario, seed, None, progress).result
}

pub fn run_recorded(
    scenario: &Scenario,
    seed: u64,
    history: Option<History>,
    progress: Progress<'_>,
) -> (SeedResult, Option<Document>) {
    let Recorded { result, history, .. } = record(scenario, seed, history, progress);
    (result, history)
}

pub fn record(
    scenario: &Scenario,
    seed: u64,
    history: Option<History>,
    progress: Progress<'_>,
) -> Recorded {
    play(scenario, seed, history, progress).0
}

pub fn play(
    scenario: &Scenario,
    seed: u64,
    history: Option<History>,
    progress: Progress<'_>,
) -> (Recorded, Option<Writes>) {
    played(run_spec(&scenario.to_spec(), seed, history.map(|it| it.limit), progress).into_root())
}

pub fn play_federation(
    scenario: &Scenario,
    seed: u64,
    history: Option<usize>,
    progress: Progress<'_>,
) -> Option<Federated> {
    let spec = Some(scenario.to_spec()).filter(|it| it.wan.is_some())?;
    federated(run_spec(&spec, seed, history, progress))
}

type Verdicts = Arc<OnceLock<Vec<Invariant>>>;

#[derive(Debug)]
struct Adapter<L>(L, Verdicts);

impl<L: Listener> Observer for Adapter<L> {
    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, scene: WorldView<'_>) {
        self.0.hear(moment, fact, scene);
    }

    fn observe_server(&mut self, moment: Moment, fact: &ServerFact, scene: WorldView<'_>) {
        self.0.hear_server(moment, fact, scene.scenario);
    }

    fn observe_end(&mut self, scene: WorldView<'_>) {
        self.1.get_or_init(|| self.0.verdicts(scene.fabric.now, scene));
    }
}

#[derive(Debug)]
pub struct World<'a> {
    world: world::World<'a>,
    /// A `const fn` cannot downcast, so between calls the oracle is here and the monitor has a spare.
    oracle: Oracle,
    datacenter: Datacenter,
    seed: u64,
    verdicts: Verdicts,
}

impl<'a> World<'a> {
    /// It runs the faults that `scenario` lists, also with `draw_per_seed`. [`play`] draws those of the seed.
    pub fn new(scenario: &'a Scenario, seed: u64) -> Self {
        Self::start(scenario, seed, None)
    }

    pub fn watched(scenario: &'a Scenario, seed: u64, listener: impl Listener + 'a) -> Self {
        let verdicts = Verdicts::default();
        let adapter = Box::new(Adapter(listener, Arc::clone(&verdicts)));
        Self { verdicts, ..Self::start(scenario, seed, Some(adapter)) }
    }

    fn start(scenario: &'a Scenario, seed: u64, extra: Option<Box<dyn Observer + 'a>>) -> Self {
        let datacenter = scenario.to_datacenter();
        // The world must borrow from the caller, not from `datacenter`.
        let Setup { servers, variants, legacy_joins, buggify, arrivals, script, key, .. } =
            Setup::new(&datacenter, seed, 0);
        let setup = Setup {
            scenario,
            servers,
            variants,
            key,
            joins_any_seed: false,
            legacy_joins,
            buggify,
            buggify_driver: datacenter.buggify_driver,
            arrivals,
            script,
        };
        let oracle = Oracle::new(scenario, 0, &mut setup.sample_rng());
        let world = monitor::start(
            &datacenter,
            setup,
            &Options { plugin: WHOLE.plugin, ..Options::unchecked() },
            extra,
        );
        let mut this = Self { world, oracle, datacenter, seed, verdicts: Verdicts::default() };
        this.swap_oracle();
        this
    }

    pub const fn now(&self) -> Nanos {
        self.world.now()
    }

    pub const fn totals(&self) -> &Totals {
        &self.world.fabric.totals
    }

    pub const fn oracle(&self) -> &Oracle {
        &self.oracle
    }

    fn swap_oracle(&mut self) {
        let monitor: &mut dyn Any = &mut *self.world.observers.monitor;
        let monitor: &mut monitor::PoolMonitor = monitor.downcast_mut().expect("`start` built it");
        std::mem::swap(&mut self.oracle, &mut monitor.oracle);
    }

    pub fn node(&self, node: NodeIndex) -> Option<&Node> {
        self.world.node(node)
    }

    pub fn run_until(&mut self, until: Nanos) {
        self.swap_oracle();
        self.world.run_until(until);
        self.swap_oracle();
    }

    pub fn step(&mut self, limit: Nanos) -> bool {
        self.swap_oracle();
        let was_due = self.world.step(limit);
        self.swap_oracle();
        was_due
    }

    pub fn finish(self) -> SeedResult {
        self.finish_with_writes().0
    }

    pub fn finish_with_aftermath(self) -> (SeedResult, Aftermath) {
        let (result, aftermath, _) = self.finish_with_writes();
        (result, aftermath)
    }

    pub fn finish_with_writes(mut self) -> (SeedResult, Aftermath, Option<Writes>) {
        self.swap_oracle();
        let run = monitor::finish(self.world, &self.datacenter, self.seed);
        let invariants = self.verdicts.get().cloned().unwrap_or_default();
        (SeedResult { invariants, ..run.result }, run.recovery, run.writes)
    }
}
