//! Writes and leader failovers over all seeds, and the expectations about them.

use uwasa_sim_base::{seconds, short_seconds, trimmed};
use uwasa_sim_engine::results::metrics::impact::Impact;
use uwasa_sim_engine::results::metrics::servers::ServerHistory;
use uwasa_sim_engine::results::metrics::{SeedResult, Verdict, Writes};
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_engine::results::words::latency;
use uwasa_sim_scenario::{Measure, Objective, Scale, Scenario, WritesAgain};

use super::{ExpectOutcome, tally, times, times_in_words};

/// What servers and their clients did in each seed.
pub struct WriteFigures {
    /// In the order of the results.
    pub seeds: Vec<Writes>,
}

impl WriteFigures {
    /// The figures of these runs; `None`: there are no servers.
    #[must_use]
    pub fn of(seeds: Vec<Writes>) -> Option<Self> {
        seeds.first()?;
        Some(Self { seeds })
    }

    /// The position of the seed that was worst for clients: by overlaps and lost locks, then by the sum of the times of all zones.
    pub(crate) fn worst_seed(&self) -> Option<usize> {
        let harm = |impact: &Impact| {
            let times = impact.zones.iter().flat_map(|zone| {
                let read =
                    |measure: &Measure| impact.reading(*measure, Some(&zone.name), None).value;
                zone.measures.iter().filter(|it| it.scale() == Scale::Outage).map(read)
            });
            (impact.overlaps.len(), impact.locks_lost.len(), times.sum::<u64>())
        };
        self.seeds[0].impact.zones.iter().find(|it| !it.measures.is_empty())?;
        (0..self.seeds.len()).rev().max_by_key(|index| harm(&self.seeds[*index].impact))
    }

    /// What servers did in the run that was recorded; `None`: none was.
    #[must_use]
    pub fn recorded(&self) -> Option<&ServerHistory> {
        self.seeds.iter().find_map(|seed| seed.history.as_ref())
    }

    /// Another run was recorded in place of the first.
    pub fn record(&mut self, history: Option<ServerHistory>) {
        self.seeds.iter_mut().for_each(|seed| seed.history = None);
        if let Some(first) = self.seeds.first_mut() {
            first.history = history;
        }
    }
}

/// The counts of an objective over all seeds, by the index of its verdict. A [`Verdict`] has no field for a count.
pub(super) type Counts<'a> = dyn Fn(usize, &Objective) -> Quantiles + 'a;

/// Judges the expectations about servers. Their verdicts follow those of the others.
pub(super) fn judge(
    scenario: &Scenario,
    results: &[SeedResult],
    counts: &Counts<'_>,
) -> Vec<ExpectOutcome> {
    let Some(servers) = scenario.servers() else { return Vec::new() };
    let first = scenario.expects.len();
    let failovers =
        (first..).zip(&servers.expects).map(|(index, it)| failover(scenario, results, index, it));
    let objectives = (first + servers.expects.len()..).zip(&servers.objectives);
    let objectives = objectives.map(|(index, it)| objective(scenario, results, index, it, counts));
    let first = first + servers.expects.len() + servers.objectives.len();
    let traffic = (first..).zip(&servers.traffic_bounds).map(|(index, it)| {
        let (after, seed) =
            (short_seconds(it.after), if results.len() > 1 { " in one seed" } else { "" });
        let shown = verdicts(results, index).min_by_key(|it| it.held);
        ExpectOutcome {
            place: scenario.place(it.line),
            expected: format!("no server sends more than {} B/s after {after} s", it.at_most),
            reason: it.reason.clone(),
            measured: shown.map_or_else(String::new, |it| format!("{}{seed}", it.measured)),
            ..tally(results, index, it.seeds_ppm)
        }
    });
    failovers.chain(objectives).chain(traffic).collect()
}

fn verdicts(results: &[SeedResult], index: usize) -> impl Iterator<Item = &Verdict> {
    results.iter().filter_map(move |result| result.verdicts.get(index))
}

fn failover(
    scenario: &Scenario,
    results: &[SeedResult],
    index: usize,
    expect: &WritesAgain,
) -> ExpectOutcome {
    // A verdict that holds without a time is that of a seed in which the leader survived.
    let with_loss = verdicts(results, index).filter(|it| !it.held || it.at.is_some());
    let figures = Quantiles::of(with_loss.map(|it| it.at.map(seconds)));
    let measured = match results.len() - figures.seeds {
        _ if results.len() == 1 || figures.seeds == 0 => {
            verdicts(results, index).next().map_or_else(String::new, |it| it.measured.clone())
        }
        0 => times_in_words(&figures),
        calm => format!("{}; the leader survived in {calm} of them", times_in_words(&figures)),
    };
    ExpectOutcome {
        place: scenario.place(expect.line),
        expected: format!(
            "some client writes again within {} s whenever the leader is lost",
            short_seconds(expect.within)
        ),
        reason: expect.reason.clone(),
        measured,
        figures: Some(figures),
        ..tally(results, index, expect.seeds_ppm)
    }
}

fn objective(
    scenario: &Scenario,
    results: &[SeedResult],
    index: usize,
    objective: &Objective,
    counts: &Counts<'_>,
) -> ExpectOutcome {
    let scale = objective.measure.scale();
    let figures =
        if objective.measure.is_time() { times(results, index) } else { counts(index, objective) };
    let words = |value: Option<f64>| match value {
        None if scale != Scale::Outage || counts(index, objective).never == figures.never => {
            "not measured".to_owned()
        }
        None => "did not end".to_owned(),
        Some(count) if scale == Scale::Count => format!("{count}"),
        Some(share) if scale == Scale::Share => format!("{} %", trimmed(100.0 * share, 2)),
        Some(time) if scale == Scale::Latency => latency(time),
        Some(time) => format!("{time:.2} s"),
    };
    let measured = match (results.len(), verdicts(results, index).next()) {
        (1, Some(only)) => only.measured.clone(),
        _ => {
            let [least, median, most] = [figures.min, figures.median, figures.max].map(words);
            format!("minimum {least}, median {median}, maximum {most}")
        }
    };
    ExpectOutcome {
        place: scenario.place(objective.line),
        expected: objective.words(),
        reason: objective.reason.clone(),
        measured,
        figures: Some(figures),
        ..tally(results, index, objective.seeds_ppm)
    }
}
