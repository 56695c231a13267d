//! The five split checks over all seeds, for all sides together and for each side. The terminal and the page show them.

pub(super) mod page;
mod sides;

use uwasa_sim_base::{counted, sorted};
use uwasa_sim_engine::results::metrics::Split;
use uwasa_sim_engine::results::statistic::{Sample, Statistic};
use uwasa_sim_engine::results::values::Part;
use uwasa_sim_scenario::figures::{
    ALL_SIDES, Kind, SIDE_DELIVERED, SIDE_DETECTED, SIDE_LATE, SIDE_MERGED, SIDE_MOSTLY_DETECTED,
    SIDE_NOTICED, SIDE_VERDICTS, Subject,
};
use uwasa_sim_summary::PoolSummary;

use sides::SideName;

/// Two figures differ if one is so many times the other, and larger by more than [`NEGLIGIBLE`].
const FACTOR: f64 = 1.5;
/// In seconds, verdicts or percent.
const NEGLIGIBLE: f64 = 0.5;

/// The answer to one check.
pub(super) struct Reading {
    pub(super) holds: bool,
    /// It holds in most cases, or for some of the pairs.
    pub(super) holds_partly: bool,
    /// The figures behind it; may be empty.
    pub(super) details: String,
    /// Its worst figure, by which sides are compared.
    worst: f64,
}

pub(super) struct Check {
    pub(super) name: &'static str,
    /// `None`: the runs have no case for it.
    pub(super) all: Option<Reading>,
    /// Each side with its name; empty unless they differ.
    pub(super) sides: Vec<(SideName, Reading)>,
}

pub(super) struct Checks {
    pub(super) kept: Check,
    pub(super) noticed: Check,
    /// The times until all pairs had noticed.
    pub(super) detection: Statistic,
    /// The same for 99 % of them, if the last few took much longer.
    pub(super) mostly_noticed: Option<Reading>,
    pub(super) delivered: Check,
    pub(super) isolated: Check,
    pub(super) merged: Check,
}

/// The splits of all seeds.
pub(super) fn splits<'a>(pool: &'a PoolSummary<'_>) -> Vec<&'a Split> {
    pool.results.iter().flat_map(|it| &it.membership.splits).flat_map(|it| &it.splits).collect()
}

impl Checks {
    /// `None`: no run has a split.
    pub(super) fn of(pool: &PoolSummary<'_>) -> Option<Self> {
        let splits = Some(splits(pool)).filter(|it| !it.is_empty())?;
        let (all, names) = (Subject::Side(ALL_SIDES.into()), sides::names(pool.scenario, &splits));
        let check = |name, read: fn(&PoolSummary<'_>, &Subject) -> Option<Reading>| {
            let of_side = |(rank, name): (usize, &SideName)| {
                Some((name.clone(), read(pool, &Subject::side(rank))?))
            };
            let sides = if_different(names.iter().enumerate().filter_map(of_side).collect());
            Check { name, all: read(pool, &all), sides }
        };
        let [detection, most] =
            [SIDE_DETECTED, SIDE_MOSTLY_DETECTED].map(|it| pool.over_all(&all, it));
        let isolation = pool.outcome.invariants.iter().find(|it| it.name == "isolation");
        let isolation = isolation.filter(|it| it.pass + it.fail > 0);
        Some(Self {
            kept: check("each side kept its members", kept),
            noticed: check("each side noticed the other's absence", noticed),
            mostly_noticed: timed(&most, "splits")
                .filter(|it| worst(&detection) > FACTOR * it.worst),
            detection,
            delivered: check("each side delivered its events", delivered),
            isolated: Check {
                name: "nothing crossed",
                all: isolation.map(|it| Reading {
                    holds: it.fail == 0,
                    holds_partly: false,
                    details: String::new(),
                    worst: 0.0,
                }),
                sides: Vec::new(),
            },
            merged: check("the sides merged after the repair", |pool, side| {
                timed(&pool.over_all(side, SIDE_MERGED), "splits")
            }),
        })
    }
}

fn if_different(sides: Vec<(SideName, Reading)>) -> Vec<(SideName, Reading)> {
    let differs = |one: &Reading| {
        sides.iter().any(|(_, other)| {
            one.holds != other.holds
                || one.worst > (FACTOR * other.worst).max(other.worst + NEGLIGIBLE)
        })
    };
    if sides.iter().any(|(_, it)| differs(it)) { sides } else { Vec::new() }
}

fn worst(times: &Statistic) -> f64 {
    times.quantiles().max.unwrap_or(f64::INFINITY)
}

/// It holds if it happened in every case. `None`: there was no case.
pub(super) fn timed(times: &Statistic, cases: &str) -> Option<Reading> {
    let it = times.quantiles();
    let rest = if it.never == it.seeds { String::new() } else { times.lacks(cases) };
    let details = times.range(3, " s") + &rest;
    (it.seeds > 0).then(|| Reading {
        holds: it.never == 0,
        holds_partly: 2 * it.never < it.seeds,
        details,
        worst: worst(times),
    })
}

/// The figures of one side, or of all together, in each split and for each event of all seeds.
fn cases<'a>(pool: &'a PoolSummary<'_>, side: &'a Subject) -> impl Iterator<Item = &'a Part> {
    pool.values.iter().flat_map(|it| it.parts(Kind::Side)).filter(move |it| it.subject == *side)
}

fn kept(pool: &PoolSummary<'_>, side: &Subject) -> Option<Reading> {
    let dropped: usize = cases(pool, side).map(|it| it.count(SIDE_VERDICTS)).sum();
    let details = match dropped {
        0 => String::new(),
        _ => format!("{} against live ones", counted(dropped, "verdict")),
    };
    cases(pool, side).next().map(|_| Reading {
        holds: dropped == 0,
        holds_partly: false,
        details,
        worst: dropped as f64,
    })
}

/// The time until all pairs had noticed, or else the share of those that had.
fn noticed(pool: &PoolSummary<'_>, side: &Subject) -> Option<Reading> {
    let times = pool.over_all(side, SIDE_DETECTED);
    let (all, missed) = (times.quantiles().seeds, times.quantiles().never);
    if missed == 0 {
        return timed(&times, "splits");
    }
    let undetected = cases(pool, side).filter(|it| it.sample(SIDE_DETECTED) == Sample::Never);
    let shares = sorted(undetected.map(|it| it.sample(SIDE_NOTICED).value().unwrap_or(0.0)));
    let (least, most) = (shares[0], shares[shares.len() - 1]);
    let range =
        if least < most { format!("{least:.1} to {most:.1}") } else { format!("{least:.1}") };
    let details = match all - missed {
        0 => format!("{range} % of the pairs did"),
        whole => {
            format!("all pairs did in {whole} of {all} splits, and {range} % in the others")
        }
    };
    Some(Reading { holds: false, holds_partly: most > 0.0 || missed < all, details, worst: least })
}

/// Whether the events that were sent while a link was cut reached all nodes to which they had a path.
pub(super) fn delivered_on_all_paths(pool: &PoolSummary<'_>) -> Option<Reading> {
    delivered(pool, &Subject::Side(ALL_SIDES.into()))
}

fn delivered(pool: &PoolSummary<'_>, side: &Subject) -> Option<Reading> {
    let all = pool.over_all(side, SIDE_DELIVERED);
    let events = all.quantiles().seeds;
    match cases(pool, side).map(|it| it.count(SIDE_LATE)).sum::<usize>() {
        0 => timed(&all, "events"),
        late => {
            let figures = all.range(3, " s") + &all.lacks("events");
            let details = format!("{late} of {events} only after the repair; {figures}");
            Some(Reading {
                holds: false,
                holds_partly: 2 * (late + all.quantiles().never) < events,
                details,
                worst: worst(&all),
            })
        }
    }
}
