//! The runs of all seeds of a scenario, with the verdict over them. The terminal and the reports show it.

use std::collections::BTreeMap;

use uwasa_sim_base::{seconds, sorted};
use uwasa_sim_engine::check::{Excuse, Excuses};
use uwasa_sim_engine::results::Run;
use uwasa_sim_engine::results::history::Document;
use uwasa_sim_engine::results::metric_table::{
    self, BY_DEGRADED, BY_HEALTHY, FALSE_FAILED, FALSE_FAILURES, Kind, MORE, Metric, Name, Scope,
    Subject,
};
use uwasa_sim_engine::results::metrics::impact::LostLock;
use uwasa_sim_engine::results::metrics::{Membership, SeedResult};
use uwasa_sim_engine::results::statistic::{Quantiles, Sample, Statistic};
use uwasa_sim_engine::results::traffic::{self, Traffic};
use uwasa_sim_engine::results::values::Values;
use uwasa_sim_scenario::{Command, Objective, Scenario, Source, Spec};

use super::real::RealRuns;
use crate::figures::{Collector, Figure, named};
use crate::outcome::{
    ExpectOutcome, InvariantOutcome, Outcome, SizeFigures, Timing, WriteFigures, size_in_words,
};
use crate::{Ending, Occurrence};

/// All finished seeds, in the shape of their [`Spec`].
pub struct Summary<'a> {
    pub spec: &'a Spec,
    pub datacenters: Vec<PoolSummary<'a>>,
    pub wan: Option<PoolSummary<'a>>,
}

/// All finished seeds of one datacenter, or of the WAN pool.
pub struct PoolSummary<'a> {
    pub scenario: &'a Scenario,
    /// The scenario with the faults of the seed that is shown, if each seed draws its own.
    drawn: Option<Scenario>,
    pub results: Vec<SeedResult>,
    /// The same seeds under Serf's rules, if the scenario asks for the comparison.
    pub under_serf: Vec<SeedResult>,
    /// The results of the expectations in those runs.
    pub serf_expects: Vec<ExpectOutcome>,
    pub outcome: Outcome,
    /// Which checkers were off, over all seeds.
    pub excuses: Vec<Excuse>,
    /// The invariants that do not count as held although no seed violates them, with the reason.
    pub undecided: BTreeMap<&'static str, &'static str>,
    /// The metrics of each seed.
    pub values: Vec<Values>,
    pub cluster_size: Vec<SizeFigures>,
    /// `None` without servers.
    pub writes: Option<WriteFigures>,
    /// For each seed, the most bytes that one server sent in each second; empty unless an expectation bounds that.
    pub server_peaks: Vec<Vec<u64>>,
    /// The history of one seed.
    pub history: Option<Document>,
    /// `None`: the seeds were simulated.
    pub real: Option<RealRuns>,
}

impl<'a> Summary<'a> {
    pub fn new(spec: &'a Spec, runs: Vec<Run>, timing: &Timing) -> Self {
        let mut by_pool = vec![Vec::new(); spec.pools().count()];
        for run in runs {
            let pools = run.datacenters.into_iter().chain(run.wan);
            by_pool.iter_mut().zip(pools).for_each(|(seeds, pool)| seeds.push(pool));
        }
        let pools = spec.pools().zip(by_pool).map(|(it, runs)| PoolSummary::new(it, runs, timing));
        let mut datacenters: Vec<_> = pools.collect();
        let mut wan = datacenters.pop_if(|it| it.scenario.is_wan);
        if let Some(wan) = &mut wan {
            wan.outcome.met &= datacenters.iter().all(|it| it.outcome.met);
        }
        for (index, pool) in datacenters.iter_mut().chain(&mut wan).enumerate() {
            let shown = pool.shown().filter(|_| pool.scenario.draws_per_seed());
            pool.drawn = shown.and_then(|it| spec.for_seed(it.seed).pools().nth(index).cloned());
        }
        Self { spec, datacenters, wan }
    }

    /// For each seed, every sample with its name.
    pub fn samples(&self) -> impl Iterator<Item = Vec<(Name, Sample)>> {
        (0..self.root().results.len()).map(|index| {
            let pools = self.datacenters.iter().chain(&self.wan);
            named(&Vec::from_iter(
                pools.map(|it| (Scope::of(it.scenario), it.values[index].clone())),
            ))
        })
    }

    /// The figure with this name over the seeds, each with its worst sample: `wrong_verdicts`, `crash.t100`, `event.*.t95`,
    /// `zone.a.dns_dead`, or `dns_dead` for the worst zone. Without a scope, the worst pool counts. `None`: no seed has it.
    pub fn figure(&self, name: &str) -> Option<Figure> {
        let (name, mut all) = (Name::parse(name)?, Collector::default());
        let is_meant = |it: &Name| {
            it.metric == name.metric
                && name.subject.covers(&it.subject)
                && [&Scope::Run, &it.scope].contains(&&name.scope)
        };
        for run in self.samples() {
            let own = &mut run.iter().filter(|it| is_meant(&it.0)).map(|it| it.1);
            match Sample::worst(own, name.metric.is(MORE)) {
                Sample::Absent => {}
                worst @ (Sample::Is(_) | Sample::AtLeast(_) | Sample::Never) => {
                    all.add(name.clone(), worst)
                }
            }
        }
        all.series.first().map(Figure::of)
    }

    /// The state in which the whole cluster ended.
    pub fn ending(&self) -> Ending {
        self.samples().collect()
    }

    /// The pool that has the verdict and the invariants of the whole scenario.
    pub fn root(&self) -> &PoolSummary<'a> {
        self.wan.as_ref().unwrap_or(&self.datacenters[0])
    }

    pub fn root_mut(&mut self) -> &mut PoolSummary<'a> {
        self.wan.as_mut().unwrap_or(&mut self.datacenters[0])
    }

    /// Whether every expectation and invariant held in every seed, even where a share of the seeds would do.
    pub fn has_no_miss(&self) -> bool {
        let PoolSummary { results, outcome, .. } = self.root();
        let held = results.iter().flat_map(|it| &it.verdicts).all(|verdict| verdict.held);
        held && outcome.invariants.iter().all(|invariant| invariant.fail == 0)
    }

    /// Gives each datacenter the history of the seed that its verdict is about. `record` runs a seed with a history.
    pub fn record_shown_seeds(&mut self, record: impl Fn(u64) -> Run) {
        let mut runs = BTreeMap::new();
        for (index, it) in self.datacenters.iter_mut().enumerate() {
            let shown = it.shown().map(|it| it.seed);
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

/// The seed that a report shows in detail, and why it was chosen.
pub struct Shown {
    pub seed: u64,
    pub why: &'static str,
}

impl<'a> PoolSummary<'a> {
    pub fn new(scenario: &'a Scenario, mut results: Vec<SeedResult>, timing: &Timing) -> Self {
        let values: Vec<_> =
            results.iter().map(|run| metric_table::measure(scenario, run)).collect();
        let mut excuses = Excuses::default();
        results.iter().for_each(|run| excuses.add(&run.excuses));
        let history = results.iter_mut().find_map(|it| it.history.take());
        let writes: Vec<_> = results.iter_mut().filter_map(|it| it.writes.take()).collect();
        let traffic = results
            .iter()
            .filter_map(|it| it.traffic.as_ref())
            .filter(|_| traffic::is_bounded(scenario));
        let server_peaks = Vec::from_iter(traffic.map(Traffic::peaks));
        let counts = |_, objective: &Objective| {
            let readings = writes.iter().map(|it| it.impact.reading_for(objective));
            Quantiles::of(readings.map(|it| it.sample(objective.measure).value()))
        };
        let mut outcome = Outcome::new(scenario, &results, &counts, timing.clone());
        add_traffic_figures(scenario, &server_peaks, &mut outcome.expects);
        let (writes, under_serf) = (WriteFigures::of(writes), Vec::new());
        let cluster_size = SizeFigures::all(&results);
        Self {
            scenario,
            drawn: None,
            results,
            under_serf,
            serf_expects: Vec::new(),
            server_peaks,
            outcome,
            excuses: excuses.shares(),
            undecided: excuses.undecided,
            values,
            cluster_size,
            writes,
            history,
            real: None,
        }
    }

    /// Keeps the results of the same seeds under Serf's rules. They do not change the verdict.
    pub fn compare_with_serf(&mut self, serf: PoolSummary<'_>) {
        if !serf.results.is_empty() {
            (self.under_serf, self.serf_expects) = (serf.results, serf.outcome.expects);
        }
    }

    /// The scenario as the seed of [`Self::shown`] has run it. Charts take their faults from it.
    pub fn shown_scenario(&self) -> &Scenario {
        self.drawn.as_ref().unwrap_or(self.scenario)
    }

    /// The command that runs one seed again.
    pub fn replay_command(&self, seed: u64) -> String {
        let source = self.scenario.source();
        if self.outcome.has_application() {
            format!("Simulation::new(this scenario, ..).seeds([{seed}]).run()")
        } else if self.real.is_some() {
            self.run_command(source, &[seed]).to_string()
        } else {
            Command::new("replay", source.file)
                .flag("--seed", seed)
                .switch("--model", self.outcome.has_model())
                .sets("--set", source)
                .to_string()
        }
    }

    /// The `sim run` of these seeds, on the same programs if the runs were real.
    pub fn run_command(&self, source: Source<'_>, seeds: &[u64]) -> Command {
        let programs = self.real.iter().flat_map(|it| &it.paths);
        let command =
            Command::of("run", source).seeds(seeds).switch("--model", self.outcome.has_model());
        programs.fold(command, |command, it| command.flag("--real", it.display()))
    }

    /// A figure of the pool over the seeds, or the failover over all losses of a leader.
    pub fn over(&self, metric: &Metric) -> Statistic {
        let parts = self.values.iter().flat_map(|it| it.parts(metric.kind));
        Statistic::of(&mut parts.map(|it| it.sample(metric)))
    }

    /// A figure of one subject over all its cases in all seeds, such as all crashes.
    pub fn over_all(&self, subject: &Subject, metric: &Metric) -> Statistic {
        Statistic::of(&mut self.values.iter().flat_map(|it| it.samples(subject, metric)))
    }

    /// The quantiles of [`Self::over`]; `None`: it does not apply.
    pub fn quantiles(&self, metric: &Metric) -> Option<Quantiles> {
        Some(self.over(metric).quantiles().clone()).filter(|it| it.seeds > 0)
    }

    /// The sum of a count over the seeds.
    pub fn total(&self, metric: &Metric) -> usize {
        self.values.iter().map(|it| it.count(metric)).sum()
    }

    /// Each event, departure, zone, route or kind of request.
    pub fn occurrences(&self, kind: Kind) -> Vec<Occurrence<'_>> {
        Occurrence::all(&self.values, kind)
    }

    /// The state in which this pool ended.
    pub fn ending(&self) -> Ending {
        self.values.iter().map(|it| named(&[(Scope::Run, it.clone())])).collect()
    }

    /// The position of the first seed with the largest count, and the number of seeds in which it is not 0. `None`: there is none.
    pub fn most(&self, metric: &Metric) -> Option<(usize, usize)> {
        let affected = self.values.iter().enumerate().filter(|it| it.1.count(metric) > 0);
        Some((affected.clone().rev().max_by_key(|it| it.1.count(metric))?.0, affected.count()))
    }

    /// The median member list in words. Each length has the time at which the median seed reached it, not that of its sample.
    pub fn members_seen(&self) -> Option<String> {
        let (mut sizes, mut before) = (self.cluster_size.clone(), 0.0);
        for (index, size) in sizes.iter_mut().enumerate() {
            let times = sorted(self.results.iter().filter_map(|it| {
                let is_same = it.recovery.cluster_size.get(index)?.seen_median == size.seen_median;
                is_same.then_some(seconds(*it.membership.seen_since.get(index)?))
            }));
            let middle = times.get(self.results.len() / 2).or(times.last());
            size.at_s = middle.map_or(size.at_s, |it| it.max(before));
            before = size.at_s;
        }
        size_in_words(&sizes)
    }

    /// The seed that the verdict is about, which names invariants before expectations. `None`: there are no results.
    pub fn shown(&self) -> Option<Shown> {
        let Self { outcome, results, writes, .. } = self;
        let shown = |why| move |seed| Shown { seed, why };
        let violating = outcome.invariants.iter().find_map(|it| Some(it.first.as_ref()?.seed));
        // A seed in which a fault with `when` did not begin has less to show than the others.
        let is_implied =
            |index: usize| self.scenario.expects.get(index).is_some_and(|it| it.is_implied());
        let tolerated = results.iter().find(|it| {
            it.verdicts
                .iter()
                .enumerate()
                .any(|(index, verdict)| !verdict.held && !is_implied(index))
        });
        let worst = || Some(results.get(writes.as_ref()?.worst_seed()?)?.seed);
        violating
            .map(shown("the first that violates it"))
            .or_else(|| self.first_miss().map(shown("the first that misses it")))
            .or_else(|| tolerated.map(|it| it.seed).map(shown("the first with a tolerated miss")))
            .or_else(|| worst().map(shown("the worst for clients")))
            .or_else(|| results.first().map(|it| it.seed).map(shown("the first")))
    }

    /// Whether an invariant was exercised, and no seed has violated it or left it undecided.
    pub fn has_held(&self, it: &InvariantOutcome) -> bool {
        it.fail == 0 && it.pass > 0 && !self.undecided.contains_key(it.name)
    }

    /// The position in `results` of the seed that a report shows in detail.
    pub fn shown_index(&self) -> Option<usize> {
        let seed = self.history.as_ref().map(|it| it.seed).or_else(|| Some(self.shown()?.seed))?;
        self.results.iter().position(|it| it.seed == seed)
    }

    /// That seed, and what it measured.
    pub fn shown_membership(&self) -> Option<(u64, &Membership)> {
        let result = &self.results[self.shown_index()?];
        Some((result.seed, &result.membership))
    }

    /// The first seed that missed the first unmet expectation.
    pub fn first_miss(&self) -> Option<u64> {
        self.outcome
            .expects
            .iter()
            .filter(|it| !it.met)
            .find_map(|it| Some(it.misses.first()?.seed))
    }

    pub fn locks_lost(&self, seed: u64) -> &[LostLock] {
        let mut all = self.results.iter().zip(self.writes.iter().flat_map(|it| &it.seeds));
        all.find(|(it, _)| it.seed == seed).map_or(&[], |(_, it)| &it.impact.locks_lost)
    }

    /// The false positives of the worst seed, and details: `against 5 nodes, …`. `None`: no seed has any.
    pub fn false_positives(&self) -> Option<(u64, String)> {
        let (index, affected) = self.most(FALSE_FAILURES)?;
        let (seed, worst) = (self.results[index].seed, &self.values[index]);
        let nodes = worst.count(FALSE_FAILED);
        let mut text = format!("against {nodes} node{}", if nodes == 1 { "" } else { "s" });
        if let (Some(healthy), Some(degraded)) = (worst.get(BY_HEALTHY), worst.get(BY_DEGRADED)) {
            text += &format!(", {healthy} by healthy and {degraded} by degraded members");
        }
        if let all @ 2.. = self.values.len() {
            text += &format!(" (seed {seed}, the worst; {affected} of {all} seeds have any)");
        }
        Some((worst.count(FALSE_FAILURES) as u64, text))
    }
}

/// Gives each `server_traffic` its peak over the seeds, for which a verdict has no field.
fn add_traffic_figures(pool: &Scenario, peaks: &[Vec<u64>], expects: &mut [ExpectOutcome]) {
    let bounds = pool.servers().map_or(&[][..], |it| &it.traffic_bounds);
    let first = pool.expectations() - bounds.len();
    for (bound, expect) in bounds.iter().zip(&mut expects[first..]) {
        let peak = |seed: &Vec<u64>| Some(bound.peak(seed) as f64);
        expect.figures = Some(Quantiles::of(peaks.iter().map(peak))).filter(|it| it.seeds > 0);
    }
}
