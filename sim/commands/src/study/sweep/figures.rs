//! Which figures differ most between sets of runs.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::count;
use uwasa_sim_scenario::Measure;
use uwasa_sim_scenario::figures::{self as table, Kind, Name, Unit};
use uwasa_sim_summary::figures::Figure;

use super::goals::Goals;

/// A figure whose medians differ by less than this share does not count as varying.
const SPREAD_MIN: f64 = 0.1;

/// The figures of each family tell the same story, so one of them is enough.
const FAMILIES: [&[&table::Metric]; 4] = [
    &[table::BYTE_RATE, table::DATAGRAM_RATE, table::EVENT_PACKETS, table::CROSS_ZONE_RATE],
    &[
        table::WRONG_VERDICTS,
        table::FALSE_FAILURES,
        table::FALSE_FAILED,
        table::BY_HEALTHY,
        table::BY_DEGRADED,
        table::PAUSED_VERDICTS,
    ],
    &[table::CONVERGED_AT, table::FORMED_AT],
    &[table::FAILOVER, table::WITHOUT_LEADER],
];

fn family(Name { subject, metric, .. }: &Name) -> &'static str {
    match FAMILIES.iter().find(|it| it.contains(metric)) {
        Some(family) => family[0].key,
        None if matches!(metric.kind, Kind::Event | Kind::Departure) => subject.words().0,
        None => metric.key,
    }
}

/// Of figures that vary about equally, people ask first what clients saw, then for the time to recover, and then for the usual one
/// of a family. Counters and the moments of faults mostly repeat the axes, and the end state has a sentence of its own.
fn weight(Name { metric, .. }: &Name) -> f64 {
    let usual = [
        table::BYTE_RATE,
        table::FAILOVER,
        table::EVENT_T100,
        table::KNOWN_T100,
        table::FALSE_FAILURES,
    ];
    let is_detail = metric.is(table::PLACED) && !FAMILIES.iter().any(|it| it.contains(metric));
    match metric.kind {
        Kind::Zone | Kind::Route if !is_detail && metric.key != Measure::ClientsAffected.key() => {
            3.0
        }
        _ if *metric == table::RECOVERY => 2.0,
        _ if *metric == table::WRONG_VERDICTS => 1.6,
        _ if usual.contains(metric) => 1.5,
        _ if is_detail || metric.is(table::LEVEL) => 0.0,
        Kind::Pool
        | Kind::Event
        | Kind::Query
        | Kind::Departure
        | Kind::Moment
        | Kind::Zone
        | Kind::Failover
        | Kind::Route
        | Kind::Request
        | Kind::Side => 1.0,
    }
}

/// Fills `chosen` up with the figures for which people ask first, one of each family. A study without expectations shows them even
/// if they do not vary, because that may be its answer.
pub(crate) fn fill_with_usual(chosen: &mut Vec<Name>, figures: &[Figure], most: usize) {
    let mut usual = Vec::from_iter(figures.iter().map(|it| &it.name).filter(|it| weight(it) > 1.0));
    usual.order_by(|a, b| weight(b).total_cmp(&weight(a)));
    for name in usual {
        if chosen.len() < most && chosen.iter().all(|it| family(it) != family(name)) {
            chosen.push(name.clone());
        }
    }
}

/// The figures whose medians differ most between some sets of runs, one of each family, the most varying first. A figure
/// that only repeats that of an expectation is left out.
pub(crate) fn varying(sets: &[(&Goals, &[Figure])], most: usize) -> Vec<Name> {
    let mut names: Vec<&Name> = Vec::new();
    for it in sets.iter().flat_map(|(_, figures)| *figures) {
        names.extend((!names.contains(&&it.name)).then_some(&it.name));
    }
    let (mut scored, mut taken) = (Vec::new(), Vec::new());
    for name in names {
        let own = Vec::from_iter(sets.iter().filter_map(|(_, all)| Figure::find(all, name)));
        let spread = spread(&own);
        if spread < SPREAD_MIN || weight(name) == 0.0 {
            continue;
        }
        let repeats = |kind| {
            let expected = sets.iter().filter_map(|(goals, _)| Some(goals.get(kind)?.quantiles()));
            expected.eq(own.iter().map(|it| it.quantiles.clone()))
        };
        if sets[0].0.expectations().any(|it| repeats(it.kind)) {
            taken.push(family(name));
        }
        scored.push((spread * weight(name), name));
    }
    scored.order_by(|a, b| b.0.total_cmp(&a.0));
    let mut chosen = Vec::new();
    for (_, name) in scored {
        if chosen.len() < most && !taken.contains(&family(name)) {
            taken.push(family(name));
            chosen.push(name.clone());
        }
    }
    chosen
}

/// From 0 to 1: how much the medians differ, relative to their size and to the differences between the seeds of one set.
fn spread(sets: &[&Figure]) -> f64 {
    let lacks = |it: &&Figure| it.quantiles.never > 0 || it.is_lower_bound;
    let is_never = |it: &&Figure| it.quantiles.median.is_none();
    if sets.iter().any(is_never) && !sets.iter().all(is_never) {
        return 1.0;
    }
    let medians = || sets.iter().filter_map(|it| it.quantiles.median);
    let (Some(least), Some(most)) = (medians().reduce(f64::min), medians().reduce(f64::max)) else {
        return 0.0;
    };
    // A difference of this size hardly matters, however small the values are.
    let trifle = match sets[0].unit {
        Unit::Latency => 0.001,
        Unit::Share => 0.01,
        Unit::Seconds | Unit::Duration => 0.1,
        Unit::Count | Unit::Mean | Unit::Percent | Unit::PerSecond | Unit::BytesPerSecond => 1.0,
    };
    let widths = sets.iter().filter_map(|it| Some(it.quantiles.p90? - it.quantiles.median?));
    let (range, noise) = (most - least, widths.sum::<f64>() / count(sets.len()));
    let spread = range / (most + trifle) * range / (range + noise).max(f64::MIN_POSITIVE);
    if sets.iter().any(lacks) && !sets.iter().all(lacks) { spread.max(0.5) } else { spread }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figure(name: &str, samples: &[Option<f64>]) -> Figure {
        let name = Name::parse(name).unwrap();
        Figure::of(&super::super::Series { name, samples: samples.into(), is_lower_bound: false })
    }

    #[test]
    fn one_figure_of_each_family_varies_and_noise_does_not() {
        let set = |crash: f64, noisy: f64| {
            [
                figure("crash.t50", &[Some(crash)]),
                figure("crash.t100", &[Some(crash + 1.0)]),
                figure("flaps", &[Some(noisy), Some(90.0)]),
                figure("converged_at", &[Some(2.0)]),
            ]
        };
        let (goals, a, b) = (Goals::default(), set(5.0, 4.0), set(20.0, 6.0));
        let names = varying(&[(&goals, &a), (&goals, &b)], 5);
        assert_eq!(Vec::from_iter(names.iter().map(Name::to_string)), ["crash.t100"]);
    }

    #[test]
    fn a_median_does_not_hide_the_runs_without_an_answer() {
        let samples = [Some(0.002), Some(0.003), None];
        let it = figure("zone.a.write_latency", &samples);
        assert_eq!(it.median(), "3 ms (no data in 1 of 3)");
    }
}
