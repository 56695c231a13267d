//! A differential search: each scenario runs under Serf's rules and under Uwasa's, with the same seed.

use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;
use uwasa_core::pool::NodeId;
use uwasa_core::trace::MemberStatus;
use uwasa_sim_base::{Nanos, NodeIndex, count, parallel, seconds};
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_engine::world::World;
use uwasa_sim_scenario::{FaultKind, Scenario, ScenarioErrors, Spec};

use super::draft::parsed;
use super::mistakes::Mistakes;
pub(crate) use super::situations::CLUSTERS;
use uwasa_sim_commands::study::compare::effect;

use super::situations::{LOAD, REPLACED_SEED, SITUATIONS, Situation, kind_of};

/// What is compared; less is better. Each has the least difference of the means that matters.
pub(crate) const MEASURES: [(&str, f64); 13] = [
    ("missed-events", 0.001),
    ("event-delay", 0.02),
    ("missed-replies", 0.001),
    ("detection-time", 0.1),
    ("false-positives", 0.05),
    ("time-to-heal", 0.2),
    ("wrong-merges", 0.01),
    ("datagrams", 0.01),
    ("duplicates", 0.05),
    ("failed-leaves", 0.05),
    ("lasting-splits", 0.01),
    ("old-events", 0.05),
    ("late-events", 0.05),
];
/// A mean must also be greater by this share.
const RATIO_MIN: f64 = 1.05;
/// And by so many standard errors. Equal rules get there in about one of 2,500 comparisons.
const ERRORS_MIN: f64 = 3.5;

type Measured = [Option<f64>; MEASURES.len()];

/// One measure in one kind of situation.
#[derive(Debug, Serialize)]
pub(crate) struct Comparison {
    pub(crate) situation: &'static str,
    pub(crate) cluster: &'static str,
    pub(crate) nodes: (u64, u64),
    pub(crate) measure: &'static str,
    pub(crate) scenarios: usize,
    /// The means.
    pub(crate) serf: f64,
    pub(crate) uwasa: f64,
    pub(crate) is_worse: bool,
    pub(crate) is_better: bool,
    /// The seed with the greatest difference to Uwasa's disadvantage.
    pub(crate) worst_seed: u64,
}

/// The names of the kinds of situation, some of them twice.
pub(crate) fn situations() -> impl Iterator<Item = &'static str> {
    SITUATIONS.iter().take_while(|it| it.cluster == CLUSTERS[0]).map(|it| it.name)
}

/// The scenario of a seed.
pub(crate) fn scenario_text(seed: u64) -> String {
    format!("seeds = [{seed}]\n{}", SITUATIONS[kind_of(seed)].scenario(seed))
}

/// Compares the rules in the scenarios of `seeds`. `sets` change both sides. Scenarios that have not begun when `stop` is set
/// are left out.
pub(crate) fn search(
    plugin: Option<&dyn Plugin>,
    seeds: &[u64],
    sets: &[String],
    stop: &AtomicBool,
) -> Result<Vec<Comparison>, ScenarioErrors> {
    let serf_sets = [sets, &["config.rules=serf".to_owned()]].concat();
    let pairs = parallel::map(seeds, &|_, &seed| {
        if stop.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let (text, situation) = (scenario_text(seed), &SITUATIONS[kind_of(seed)]);
        let [serf, uwasa] = [parsed(&text, &serf_sets)?, parsed(&text, sets)?];
        Ok(Some((seed, [&serf, &uwasa].map(|it| measure(it, plugin, seed, situation)))))
    });
    let pairs: Vec<_> =
        pairs.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>()?;
    let mut comparisons = Vec::new();
    for (kind, situation) in SITUATIONS.iter().enumerate() {
        for index in (0..MEASURES.len())
            .filter(|it| situation.only.is_none_or(|only| only == MEASURES[*it].0))
        {
            let of_kind = pairs.iter().filter(|(seed, _)| kind_of(*seed) == kind);
            let values: Vec<_> = of_kind
                .filter_map(|(seed, [serf, uwasa])| Some((*seed, serf[index]?, uwasa[index]?)))
                .collect();
            comparisons.extend(compare(situation, index, &values));
        }
    }
    Ok(comparisons)
}

/// The type of cluster and the kind of situation of a seed.
pub(crate) fn situation_of(seed: u64) -> (&'static str, &'static str) {
    let it = &SITUATIONS[kind_of(seed)];
    (it.cluster, it.name)
}

/// `values`: the seed, and its figure under Serf's rules and under Uwasa's.
fn compare(situation: &Situation, index: usize, values: &[(u64, f64, f64)]) -> Option<Comparison> {
    let differences: Vec<_> = values.iter().map(|(_, serf, uwasa)| uwasa - serf).collect();
    let (effect, (measure, least)) = (effect(0, &differences)?, MEASURES[index]);
    let serf = mean(values.iter().map(|it| it.1))?;
    let uwasa = serf + effect.mean;
    // Without a deviation all differences are the same.
    let errors = effect.standardised.map_or(f64::MAX, |it| it.abs() * count(effect.pairs).sqrt());
    let is_significant = effect.pairs > 1 && errors >= ERRORS_MIN && effect.mean.abs() >= least;
    let worst =
        values.iter().max_by(|one, other| (one.2 - one.1).total_cmp(&(other.2 - other.1)))?;
    Some(Comparison {
        situation: situation.name,
        cluster: situation.cluster,
        nodes: situation.nodes,
        measure,
        scenarios: values.len(),
        serf,
        uwasa: uwasa.max(0.0),
        is_worse: is_significant && uwasa > serf * RATIO_MIN,
        is_better: is_significant && serf > uwasa * RATIO_MIN,
        worst_seed: worst.0,
    })
}

fn measure(spec: &Spec, plugin: Option<&dyn Plugin>, seed: u64, situation: &Situation) -> Measured {
    let spec = &*spec.for_seed(seed);
    let (scenario, mut mistakes) = (spec.root(), Mistakes::default());
    let observer: Box<dyn Observer> = Box::new(&mut mistakes);
    let options = Options { plugin, ..Options::unchecked() };
    let mut simulation =
        Simulation::observed(spec, seed, &options, situation.has_churn.then_some(observer));
    simulation.run_until(scenario.duration);
    let world = simulation.root();
    let mut strangers = (0..world.node_count()).filter(|host| scenario.is_stranger(*host));
    let is_replaced = situation.name == REPLACED_SEED;
    let is_split = is_split(world, &|host| is_replaced || !scenario.is_stranger(host));
    let merges =
        strangers.next().filter(|_| !is_replaced).and_then(|host| world.node(host)).map(|it| {
            count(usize::from(
                (0..scenario.members_len())
                    .any(|member| it.member_status(NodeId(member)).is_some()),
            ))
        });
    let running = (0..world.node_count()).filter(|host| world.node(*host).is_some()).count();
    let mut result = simulation.finish().into_root();
    result.events.retain(|it| it.name != LOAD);
    result.queries.retain(|it| it.name != LOAD);
    let within = situation.delivery_within * 1_000_000;
    let delays =
        || result.events.iter().flat_map(|it| &it.delays).filter(|delay| **delay <= within);
    let audience: u32 = result.events.iter().map(|it| it.audience).sum();
    let replies = || result.queries.iter().flat_map(|it| it.acks.iter().chain(&it.responses));
    let censored = delays().copied().chain(std::iter::repeat(within)).take(audience as usize);
    // A member that has lost a vote about its name and stopped leaves the others in agreement.
    let whole_again = result.recovery.whole_again.filter(|_| running == scenario.nodes.len());
    let sent = count(usize::try_from(result.totals.datagrams_sent).unwrap_or(usize::MAX));
    let is_mended = !scenario.faults.iter().any(|it| matches!(it.kind, FaultKind::Crash { .. }));
    [
        missed(delays().count(), audience),
        mean(censored.map(seconds)),
        missed(replies().map(|it| it.delays.len()).sum(), replies().map(|it| it.audience).sum()),
        // A host that is back within seconds is not meant to be detected.
        detection_time(&result, scenario.duration).filter(|_| !situation.has_churn || is_mended),
        // Under Serf's rules every verdict after a repair is false, so it would flatter Uwasa's to leave out the late ones.
        Some(count(result.false_failures.len()) + result.membership.late_verdicts as f64),
        time_to_heal(scenario, whole_again).filter(|_| is_mended),
        merges,
        Some(sent / count(running.max(1)) / seconds(scenario.duration)),
        situation.has_churn.then(|| count(mistakes.duplicates)),
        situation.has_churn.then(|| count(mistakes.failed_leaves)),
        Some(count(usize::from(is_split))),
        situation.has_churn.then(|| count(mistakes.old_events)),
        situation.has_churn.then(|| count(mistakes.late_events)),
    ]
}

/// Whether one of the running hosts that belong together does not show another as alive.
fn is_split(world: &World<'_>, belongs: &dyn Fn(NodeIndex) -> bool) -> bool {
    let hosts = (0..world.node_count()).filter(|host| belongs(*host));
    let nodes = Vec::from_iter(hosts.filter_map(|host| world.node(host)));
    nodes.iter().any(|one| {
        nodes.iter().any(|other| one.member_status(other.id()) != Some(MemberStatus::Alive))
    })
}

fn missed(arrived: usize, expected: u32) -> Option<f64> {
    (expected > 0).then(|| 1.0 - count(arrived) / f64::from(expected))
}

/// The mean over all observers. One that never notices counts until the end of the run.
fn detection_time(result: &SeedResult, end: Nanos) -> Option<f64> {
    mean(result.departures.iter().flat_map(|gone| {
        let delays = gone.delays.iter().copied().chain(std::iter::repeat(end - gone.at));
        delays.take(gone.observers as usize).map(seconds)
    }))
}

fn time_to_heal(scenario: &Scenario, whole_again: Option<Nanos>) -> Option<f64> {
    let last = scenario.faults.iter().map(|fault| fault.until.unwrap_or(fault.at)).max()?;
    Some(seconds(whole_again.unwrap_or(scenario.duration - last)))
}

fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (sum, len) = values.fold((0.0, 0), |(sum, len), value| (sum + value, len + 1));
    (len > 0).then(|| sum / count(len))
}
