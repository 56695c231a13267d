//! Sets up a simulation.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use uwasa_app::{Application, Context};
use uwasa_core::time::duration_nanos;
use uwasa_sim_search::swarm::trial::{PANIC, REPLAY};

use crate::calls::{Call, Calls};
use crate::cluster::Cluster;
use crate::design::Design;
use crate::invariants::{Check, Definition};
use crate::outcome::{Error, Outcome};
use crate::runner::{DETERMINISM, Runner, cold_by_default};

const SEEDS_MAX: usize = 1_000_000;
const CALLS_MAX: u64 = 10_000_000;
const CALLS_END_MAX: u64 = 30 * 86_400 * uwasa_core::time::SECOND;

/// A scenario, the application that runs on each of its nodes, and the invariants over all of them.
///
/// Besides those, a panic of the application is a violation, and so are two runs of one seed that differ in what it sends or stores.
#[derive(Debug)]
#[must_use]
pub struct Simulation<A> {
    design: Design<A>,
    scenario: String,
    seeds: Option<Vec<u64>>,
    report: Option<PathBuf>,
}

impl<A: Application> Simulation<A> {
    /// `scenario` is the TOML of a scenario file without servers; it needs `title`, `nodes` and `duration`. `application` gets
    /// the name of a member, whenever a process starts. Only what it [stores](uwasa_app::Context::store) survives a restart.
    ///
    /// Unlike in `sim`, `start` is `"cold"` by default: the members boot alone and join, as real ones do.
    pub fn new(
        scenario: impl Into<String>,
        application: impl Fn(&str) -> A + Send + Sync + 'static,
    ) -> Self {
        let design = Design::new(Arc::new(application));
        Self { design, scenario: scenario.into(), seeds: None, report: None }
    }

    /// Adds an invariant that is checked after every callback, and whenever a process stops. It returns what is wrong, or panics.
    /// Each run has its own clone, so it can remember earlier states.
    pub fn always(
        self,
        name: &'static str,
        check: impl FnMut(&Cluster<'_, A>) -> Result<(), String> + Clone + Send + Sync + 'static,
    ) -> Self {
        self.with(name, None, check)
    }

    /// Adds an invariant that must hold once the cluster has been calm for `within`. It is then checked every second. A test
    /// fails if no run has checked it after its last fault.
    ///
    /// The cluster is calm while no fault is under way, no `[[work]]` or [call](Self::calls) happens, and each running member shows exactly the running
    /// members as alive. So `within` is your application's time, without that of failure detection. An event or tag that gossip
    /// has lost comes with the next push/pull, every 30 s in a small LAN cluster.
    ///
    /// After a violation, the seed runs again and `check` is called in every second of it, to show when it last held.
    pub fn eventually(
        self,
        name: &'static str,
        within: Duration,
        check: impl FnMut(&Cluster<'_, A>) -> Result<(), String> + Clone + Send + Sync + 'static,
    ) -> Self {
        self.with(name, Some(within), check)
    }

    fn with(
        mut self,
        name: &'static str,
        within: Option<Duration>,
        check: impl FnMut(&Cluster<'_, A>) -> Result<(), String> + Clone + Send + Sync + 'static,
    ) -> Self {
        let build = Arc::new(move || -> Check<A> { Box::new(check.clone()) });
        self.design.invariants.push(Definition { name, within: within.map(duration_nanos), build });
        self
    }

    /// Gives the application input, as `App::call` does: on each running host, also one that is cut off, at a random moment of
    /// `every` interval `during` this virtual time. Draw the input with [`Context::random`]. Each run has its own clone of `call`.
    ///
    /// A swarm's faults lie within the scenario's `duration`, or within about two minutes if that is shorter.
    pub fn calls(
        mut self,
        during: Range<Duration>,
        every: Duration,
        call: impl FnMut(&mut A, &mut Context<'_>) + Clone + Send + Sync + 'static,
    ) -> Self {
        let build = Arc::new(move || -> Call<A> { Box::new(call.clone()) });
        let during = duration_nanos(during.start)..duration_nanos(during.end);
        self.design.calls.push(Calls { during, every: duration_nanos(every), build });
        self
    }

    /// As `Builder::announce_restarts` on every member. Here a member also gets an `Updated` for its own tag.
    pub fn announce_restarts(mut self) -> Self {
        self.design.announces_restarts = true;
        self
    }

    /// In half of a swarm's scenarios, one host restarts without what it has stored: the fault `wipe`. Its wall clock is often
    /// wrong at that time.
    pub fn lose_disks(mut self) -> Self {
        self.design.loses_disks = true;
        self
    }

    /// Replaces the scenario's `seeds`. A swarm counts up from the first.
    pub fn seeds(self, seeds: impl IntoIterator<Item = u64>) -> Self {
        Self { seeds: Some(seeds.into_iter().take(SEEDS_MAX + 1).collect()), ..self }
    }

    /// Writes `report.html` with its charts into this directory: of the run, or of a swarm's violation.
    pub fn report(self, directory: impl Into<PathBuf>) -> Self {
        Self { report: Some(directory.into()), ..self }
    }

    /// Runs the scenario with each seed, on all cores. One seed runs twice, to test determinism.
    ///
    /// # Errors
    /// The input is invalid, or the report cannot be written.
    pub fn run(&self) -> Result<Outcome, Error> {
        self.runner()?.run(&cold_by_default(&self.scenario)?, self.seeds.as_deref())
    }

    /// Runs up to `count` variants of the scenario, with random faults and leaves in place of its own. Its nodes, network,
    /// settings and other work stay; its `[[expect]]` blocks do not apply. The first violation is shrunk to the fewest nodes and
    /// faults that still cause it. If no member of the scenario arrives later, the last one does in some variants.
    ///
    /// # Errors
    /// Those of [`run`](Self::run).
    pub fn swarm(&self, count: u64) -> Result<Outcome, Error> {
        self.runner()?.swarm(&cold_by_default(&self.scenario)?, self.seeds.as_deref(), count)
    }

    fn runner(&self) -> Result<Runner<'_, A>, Error> {
        let names = Vec::from_iter(self.design.invariants.iter().map(|it| it.name));
        for (index, name) in names.iter().enumerate() {
            if [PANIC, REPLAY, DETERMINISM].contains(name) || names[..index].contains(name) {
                return Err(Error::Input(format!(
                    "the invariant name {name:?} is taken: choose another"
                )));
            }
        }
        if self.design.calls.iter().any(|it| {
            it.during.is_empty()
                || it.every == 0
                || it.during.end > CALLS_END_MAX
                || (it.during.end - it.during.start) / it.every > CALLS_MAX
        }) {
            return Err(Error::Input(format!(
                "give `calls` a range within 30 days, and an interval that makes 1 to {CALLS_MAX} calls per host"
            )));
        }
        let is_valid = |seeds: &Vec<u64>| {
            (1..=SEEDS_MAX).contains(&seeds.len()) && seeds.iter().all(|it| *it < 1 << 62)
        };
        if !self.seeds.as_ref().is_none_or(is_valid) {
            return Err(Error::Input(format!("give 1 to {SEEDS_MAX} seeds, each below 2^62")));
        }
        Ok(Runner { design: &self.design, report: self.report.as_deref() })
    }
}
