//! Runs each random scenario under Serf's rules and under Uwasa's, and compares what every host has run, and the final clusters.

mod judge;
mod record;
mod story;

use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;
use uwasa_sim_base::parallel;
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::run::{Options, Simulation};
use uwasa_sim_scenario::{ScenarioErrors, Spec};

use super::draft::parsed;
use judge::{Difference, differences};
use record::Record;
use story::Story;

/// A difference must show against so many runs under Serf's rules. Otherwise Serf's own outcome depends on chance.
const SERF_RUNS: u64 = 3;
/// A run in which a race has decided what a host runs is repeated with another seed, up to this many times in all.
const ATTEMPTS_MAX: u64 = 8;
/// Only the first differences are shrunk, since each takes dozens of runs.
const SHRUNK_MAX: usize = 5;

/// A scenario whose two runs violate the property.
#[derive(Debug, Serialize)]
pub(crate) struct Finding {
    pub(crate) seed: u64,
    #[serde(flatten)]
    pub(crate) difference: Difference,
    /// The shrunk scenario, of which the difference speaks; `None` if it was not shrunk.
    pub(crate) scenario: Option<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Findings {
    pub(crate) pairs: usize,
    pub(crate) differences: Vec<Finding>,
}

/// The scenario of a seed.
pub(crate) fn scenario_text(seed: u64) -> String {
    Story::draw(seed).text()
}

/// `sets` change both runs. Scenarios that have not begun when `stop` is set are left out.
pub(crate) fn search(
    seeds: &[u64],
    sets: &[String],
    stop: &AtomicBool,
) -> Result<Findings, ScenarioErrors> {
    let judged = parallel::map(seeds, &|_, &seed| {
        let is_due = !stop.load(Ordering::Relaxed);
        is_due.then(|| compare(&Story::draw(seed), seed, sets).map(|it| (seed, it)))
    });
    let judged: Vec<_> = judged.into_iter().flatten().collect::<Result<_, _>>()?;
    let found = Vec::from_iter(judged.iter().filter_map(|(seed, it)| Some((*seed, it.clone()?))));
    let differences = parallel::map(&found, &|index, (seed, difference)| {
        if index < SHRUNK_MAX && !stop.load(Ordering::Relaxed) {
            shrink(*seed, difference.clone(), sets)
        } else {
            Finding { seed: *seed, difference: difference.clone(), scenario: None }
        }
    });
    Ok(Findings { pairs: judged.len(), differences })
}

fn shrink(seed: u64, mut difference: Difference, sets: &[String]) -> Finding {
    let mut story = Story::draw(seed);
    loop {
        let smaller = story.smaller().find_map(|story| {
            let found = compare(&story, seed, sets).ok()??;
            (found.kind == difference.kind).then_some((story, found))
        });
        match smaller {
            Some(it) => (story, difference) = it,
            None => return Finding { seed, difference, scenario: Some(story.text()) },
        }
    }
}

/// The first difference between the two runs of a story.
fn compare(
    story: &Story,
    seed: u64,
    sets: &[String],
) -> Result<Option<Difference>, ScenarioErrors> {
    let (text, serf_sets) = (story.text(), [sets, &["config.rules=serf".to_owned()]].concat());
    let (spec, serf) = (parsed(&text, sets)?, parsed(&text, &serf_sets)?);
    let own = record(&spec, seed);
    let against = |turn| differences(spec.root(), &record(&serf, seed + turn), &own);
    let mut found = against(0);
    for turn in 1..SERF_RUNS {
        if !found.is_empty() {
            found = &found & &against(turn);
        }
    }
    Ok(found.pop_first())
}

/// The first run without a race, or else the last one.
fn record(spec: &Spec, seed: u64) -> Record {
    let spec = &*spec.for_seed(seed);
    let mut record = run(spec, seed);
    for attempt in 1..ATTEMPTS_MAX {
        if record.has_race {
            record = run(spec, seed + attempt * SERF_RUNS);
        }
    }
    record
}

fn run(spec: &Spec, seed: u64) -> Record {
    let mut record = Record::default();
    let observer: Box<dyn Observer> = Box::new(&mut record);
    let mut simulation = Simulation::observed(spec, seed, &Options::unchecked(), Some(observer));
    simulation.run_until(spec.root().duration);
    simulation.finish();
    record
}
