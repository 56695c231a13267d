//! One seed from start to end, with one datacenter or several.

use uwasa_sim_scenario::{Nanos, NodeIndex, Spec};

use super::monitor;
use super::plugin::{Federated, Plugin};
use crate::observer::Observer;
use crate::results::Run;
use crate::totals::Totals;
use crate::world::{Setup, World};

/// How often a run reports its progress.
const PROGRESS_STEPS: u64 = 200;

/// What takes part in a run, and what observes it. No observer changes its trace hash.
#[derive(Clone, Copy, Default)]
pub struct Options<'a> {
    /// Required for a scenario with servers.
    pub plugin: Option<&'a dyn Plugin>,
    /// Runs no invariant checker.
    pub unchecked: bool,
    /// The maximum of records in each datacenter's history; `None`: no history.
    pub history: Option<usize>,
    /// The history keeps only the records about this member.
    pub about: Option<NodeIndex>,
    /// Called with the virtual time as the run advances.
    pub progress: Option<&'a dyn Fn(Nanos)>,
}

impl Options<'_> {
    /// Only measures, without invariant checkers.
    #[must_use]
    pub fn unchecked() -> Self {
        Self { unchecked: true, ..Self::default() }
    }
}

/// Runs one seed to its end.
#[must_use]
pub fn run(spec: &Spec, seed: u64, options: &Options<'_>) -> Run {
    Simulation::new(&spec.for_seed(seed), seed, options).finish()
}

/// A run that the caller advances step by step.
pub struct Simulation<'a> {
    spec: &'a Spec,
    seed: u64,
    progress: Option<&'a dyn Fn(Nanos)>,
    worlds: Worlds<'a>,
}

enum Worlds<'a> {
    Single(Box<World<'a>>),
    Federated(Box<dyn Federated<'a> + 'a>),
}

impl<'a> Simulation<'a> {
    /// The run at time zero. `spec` is the result of [`Spec::for_seed`].
    #[must_use]
    pub fn new(spec: &'a Spec, seed: u64, options: &Options<'a>) -> Self {
        Self::observed(spec, seed, options, None)
    }

    /// `extra` also gets the facts of [`Spec::root`].
    pub fn observed(
        spec: &'a Spec,
        seed: u64,
        options: &Options<'a>,
        mut extra: Option<Box<dyn Observer + 'a>>,
    ) -> Self {
        let root = spec.pools().count() - 1;
        Self::observed_by_pool(spec, seed, options, &mut |pool| extra.take_if(|_| pool == root))
    }

    /// `extra_of` gives a further observer for each position in [`Spec::pools`].
    pub fn observed_by_pool(
        spec: &'a Spec,
        seed: u64,
        options: &Options<'a>,
        extra_of: &mut dyn FnMut(usize) -> Option<Box<dyn Observer + 'a>>,
    ) -> Self {
        assert!(
            options.plugin.is_some() || !spec.has_servers(),
            "a scenario with servers needs their plugin"
        );
        assert!(!spec.draws_per_seed(), "the seed has not drawn its faults: call `Spec::for_seed`");
        let extra = extra_of(spec.pools().count() - 1);
        let root = |options| monitor::start(Setup::new(spec.root(), seed, 0), options, extra);
        let worlds = if spec.wan.is_none() {
            Worlds::Single(Box::new(root(options)))
        } else {
            let all = &spec.datacenters;
            let start = |(salt, it): (u8, _)| {
                monitor::start(Setup::new(it, seed, salt), options, extra_of(usize::from(salt) - 1))
            };
            let datacenters = (1..).zip(all).map(start).collect();
            let of_pool = Options { history: None, ..*options };
            let plugin = options.plugin.expect("the datacenters have servers");
            Worlds::Federated(plugin.federate(
                spec,
                datacenters,
                root(&of_pool),
                !options.unchecked,
            ))
        };
        Self { spec, seed, progress: options.progress, worlds }
    }

    /// The world of [`Spec::root`].
    pub fn root(&self) -> &World<'a> {
        match &self.worlds {
            Worlds::Single(world) => world,
            Worlds::Federated(wan) => wan.world(self.spec.datacenters.len()),
        }
    }

    pub fn root_mut(&mut self) -> &mut World<'a> {
        match &mut self.worlds {
            Worlds::Single(world) => world,
            Worlds::Federated(wan) => wan.wan_mut(),
        }
    }

    /// The worlds, in the order of [`Spec::pools`].
    pub fn worlds(&self) -> impl Iterator<Item = &World<'a>> {
        (0..self.spec.pools().count()).map(|pool| match &self.worlds {
            Worlds::Single(world) => world,
            Worlds::Federated(wan) => wan.world(pool),
        })
    }

    /// Virtual time.
    #[must_use]
    pub fn now(&self) -> Nanos {
        self.root().now()
    }

    /// The engine's counters for [`Spec::root`] so far. Those of the protocol are added at the end.
    #[must_use]
    pub fn totals(&self) -> &Totals {
        &self.root().fabric.totals
    }

    /// Processes every event up to and including `until`.
    pub fn run_until(&mut self, until: Nanos) {
        match &mut self.worlds {
            Worlds::Single(world) => world.run_until(until),
            Worlds::Federated(wan) => wan.run_until(until),
        }
    }

    /// Like [`Self::run_until`], but takes each step from `budget`. Returns false if that ran out first.
    pub fn run_within(&mut self, until: Nanos, budget: &mut u64) -> bool {
        let has_arrived = match &mut self.worlds {
            Worlds::Single(world) => world.step_within(until, budget),
            Worlds::Federated(wan) => wan.run_within(until, budget),
        };
        if has_arrived {
            self.run_until(until);
        }
        has_arrived
    }

    /// Whether a liveness checker still waits for an outcome.
    pub fn is_waiting(&self) -> bool {
        self.worlds().any(World::is_waiting)
    }

    /// Runs to the end of the scenario, and judges.
    pub fn finish(mut self) -> Run {
        let Self { spec, progress, .. } = self;
        let duration = spec.root().duration;
        let step = (duration / PROGRESS_STEPS).max(1);
        while self.now() < duration {
            self.run_until(self.now().saturating_add(step).min(duration));
            progress.into_iter().for_each(|report| report(self.now()));
        }
        self.stop()
    }

    /// Ends the run now, and judges.
    pub fn stop(self) -> Run {
        let Self { spec, seed, .. } = self;
        let mut run = match self.worlds {
            Worlds::Single(world) => {
                let only = monitor::finish(*world, spec.root(), seed);
                Run { datacenters: vec![only], wan: None }
            }
            Worlds::Federated(wan) => wan.finish(seed),
        };
        let pools = run.datacenters.iter_mut().chain(&mut run.wan);
        pools.zip(spec.pools()).for_each(|(run, pool)| run.note_faults(pool));
        run
    }
}
