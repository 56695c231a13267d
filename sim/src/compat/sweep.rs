//! The released module `sweep`.

use std::marker::PhantomData;
use std::path::Path;

pub use uwasa_sim_commands::compat::{Aftermath, Figures, Finished, Lines, Row, read};
use uwasa_sim_commands::study::sweep as current;
use uwasa_sim_commands::study::sweep::PlanSource;
pub use uwasa_sim_commands::study::sweep::{
    Axis, CSV, Done, Event, Gone, Grid, Invariant, MARKDOWN, Manifest, Order, Point, RESULTS,
    Shard, Sizes, Store, SweepError, Verdict, merge,
};
use uwasa_sim_engine::run::runner::Progress;
use uwasa_sim_scenario::{Nanos, Scenario, ScenarioErrors};

use crate::whole::WHOLE;

#[derive(Clone, Debug)]
pub struct Plan {
    pub source: PlanSource,
    pub manifest: Manifest,
    pub largest: (u64, usize),
    pub durations: Vec<Nanos>,
}

impl Plan {
    pub fn new(order: Order) -> Result<Self, Vec<String>> {
        let current::Plan { source, manifest, largest, durations } =
            current::Plan::new(&WHOLE, order)?;
        Ok(Self { source, manifest, largest, durations })
    }

    pub fn scenario(&self, point: &Point) -> Result<Scenario, ScenarioErrors> {
        Ok(self.source.spec(point)?.root().scenario.clone())
    }

    pub fn duration(&self, unit: usize) -> Nanos {
        let point = unit.checked_div(self.manifest.seeds.len()).unwrap_or(0);
        self.durations.get(point).copied().unwrap_or(0)
    }
}

#[derive(Debug)]
pub struct Sweep<'a>(current::Sweep, PhantomData<&'a Plan>);

impl<'a> Sweep<'a> {
    pub fn open(plan: &'a Plan, dir: &Path) -> Result<Self, SweepError> {
        let Plan { source, manifest, largest, durations } = plan.clone();
        let sweep =
            current::Sweep::open(current::Plan { source, manifest, largest, durations }, dir)?;
        Ok(Self(sweep, PhantomData))
    }

    pub fn pending(&self) -> Vec<usize> {
        self.0.pending()
    }

    pub fn run(self, jobs: usize, progress: &Progress) -> Result<Done, SweepError> {
        self.0.run(jobs, progress)
    }
}
