//! The runs of all seeds of a scenario, with the verdict over them. The terminal and the reports show it.

use std::collections::BTreeMap;

use super::history::Document;
use super::metrics::SeedResult;
use super::outcome::{Aftermath, Outcome, RouteFigures, Shown, Timing, WriteFigures};
use super::{PoolRun, Run};
use crate::scenario::{Datacenter, Spec};

/// All finished seeds, in the shape of their [`Spec`].
pub(crate) struct Summary<'a> {
    pub(crate) spec: &'a Spec,
    pub(crate) datacenters: Vec<PoolSummary<'a>>,
    pub(crate) wan: Option<PoolSummary<'a>>,
    pub(crate) routes: Vec<RouteFigures>,
}

/// All finished seeds of one datacenter, or of the WAN pool.
pub(crate) struct PoolSummary<'a> {
    pub(crate) scenario: &'a Datacenter,
    pub(crate) results: Vec<SeedResult>,
    /// The same seeds under Serf's rules, if the scenario asks for the comparison.
    pub(crate) under_serf: Vec<SeedResult>,
    pub(crate) outcome: Outcome,
    pub(crate) recovery: Aftermath,
    /// `None` without servers.
    pub(crate) writes: Option<WriteFigures>,
    /// The history of one seed.
    pub(crate) history: Option<Document>,
}

impl<'a> Summary<'a> {
    pub(crate) fn new(spec: &'a Spec, runs: Vec<Run>, timing: &Timing) -> Self {
        let (mut by_pool, mut routes) = (vec![Vec::new(); spec.pools().count()], Vec::new());
        for run in runs {
            let pools = run.datacenters.into_iter().chain(run.wan);
            by_pool.iter_mut().zip(pools).for_each(|(seeds, pool)| seeds.push(pool));
            routes.push(run.routes);
        }
        let pools = spec.pools().zip(by_pool).map(|(it, runs)| PoolSummary::new(it, runs, timing));
        let mut datacenters: Vec<_> = pools.collect();
        let mut wan = datacenters.pop_if(|it| it.scenario.is_wan);
        if let Some(wan) = &mut wan {
            wan.outcome.met &= datacenters.iter().all(|it| it.outcome.met);
        }
        Self { spec, datacenters, wan, routes: RouteFigures::all(&spec.datacenters, &routes) }
    }

    /// The pool that has the verdict and the invariants of the whole scenario.
    pub(crate) fn root(&self) -> &PoolSummary<'a> {
        self.wan.as_ref().unwrap_or(&self.datacenters[0])
    }

    pub(crate) fn root_mut(&mut self) -> &mut PoolSummary<'a> {
        self.wan.as_mut().unwrap_or(&mut self.datacenters[0])
    }

    /// Whether every expectation and invariant held in every seed, even where a share of the seeds would do.
    pub(crate) fn has_no_miss(&self) -> bool {
        let PoolSummary { results, outcome, .. } = self.root();
        let held = results.iter().flat_map(|it| &it.verdicts).all(|verdict| verdict.held);
        held && outcome.invariants.iter().all(|invariant| invariant.fail == 0)
    }

    /// Gives each datacenter the history of the seed that its verdict is about. `record` runs a seed with a history.
    pub(crate) fn record_shown_seeds(&mut self, record: impl Fn(u64) -> Run) {
        let mut runs = BTreeMap::new();
        for (index, it) in self.datacenters.iter_mut().enumerate() {
            let shown = Shown::of(&it.outcome, &it.results, it.writes.as_ref()).map(|it| it.seed);
            let recorded = it.history.as_ref().map(|it| it.seed);
            let Some(seed) = shown.filter(|_| shown != recorded) else { continue };
            let run = &mut runs.entry(seed).or_insert_with(|| record(seed)).datacenters[index];
            it.history = run.history.take();
            if let Some(writes) = &mut it.writes {
                writes.record(run.writes.take().and_then(|it| it.history));
            }
        }
    }
}

impl<'a> PoolSummary<'a> {
    fn new(scenario: &'a Datacenter, mut runs: Vec<PoolRun>, timing: &Timing) -> Self {
        let history = runs.iter_mut().find_map(|it| it.history.take());
        let writes = WriteFigures::of(runs.iter_mut().filter_map(|it| it.writes.take()).collect());
        let (results, recoveries): (Vec<_>, _) =
            runs.into_iter().map(|it| (it.result, it.recovery)).unzip();
        let outcome = Outcome::judge(scenario, &results, timing.clone());
        let recovery = Aftermath::of(scenario, recoveries);
        Self { scenario, results, under_serf: Vec::new(), outcome, recovery, writes, history }
    }
}
