//! The five split checks over all seeds, for all sides together and for each side. The terminal and the page show them.

pub(super) mod page;
mod sides;

use uwasa_sim_base::{counted, seconds, sorted};
use uwasa_sim_engine::results::cut_events::{CutEvent, cut_events};
use uwasa_sim_engine::results::metric_table::is_repaired;
use uwasa_sim_engine::results::metrics::{Progress, Split};
use uwasa_sim_engine::results::statistic::Statistic;
use uwasa_sim_scenario::Nanos;
use uwasa_sim_summary::PoolSummary;

use sides::{SideName, Sides};

/// An event that is sent so shortly before a repair need not arrive before it.
const GRACE: Nanos = 2_000_000_000;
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
        let repaired =
            Vec::from_iter(splits.iter().copied().filter(|it| is_repaired(it, pool.scenario)));
        // A side that has crashed cannot notice anything.
        let noticeable = Vec::from_iter(
            splits.iter().copied().filter(|it| it.has_sides || it.progress.detected.is_some()),
        );
        let sides = Sides::of(pool.scenario, &splits);
        let check = |name, splits: &[&Split], read: fn(&[&Progress]) -> Option<Reading>| Check {
            name,
            all: read(&Vec::from_iter(splits.iter().map(|it| &it.progress))),
            sides: if_different(sides.read(&|rank| read(&sides::progress(splits, rank)))),
        };
        let detection = times(&mut splits.iter().map(|it| it.progress.detected));
        let most = times(&mut splits.iter().map(|it| it.mostly_detected));
        let isolation = pool.outcome.invariants.iter().find(|it| it.name == "isolation");
        let isolation = isolation.filter(|it| it.pass + it.fail > 0);
        Some(Self {
            kept: check("each side kept its members", &splits, kept),
            noticed: check("each side noticed the other's absence", &noticeable, noticed),
            mostly_noticed: timed(&most, "splits")
                .filter(|it| worst(&detection) > FACTOR * it.worst),
            detection,
            delivered: Check {
                name: "each side delivered its events",
                all: delivered_on_all_paths(pool),
                sides: if_different(sides.read(&|rank| delivered(&sides::events(pool, rank)))),
            },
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
            merged: check("the sides merged after the repair", &repaired, |all| {
                timed(&times(&mut all.iter().map(|it| it.merged)), "splits")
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

fn times(all: &mut dyn Iterator<Item = Option<Nanos>>) -> Statistic {
    Statistic::of(&mut all.map(|it| it.map(seconds).into()))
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

fn kept(all: &[&Progress]) -> Option<Reading> {
    let dropped: usize = all.iter().map(|it| it.dropped).sum();
    let details = match dropped {
        0 => String::new(),
        _ => format!("{} against live ones", counted(dropped, "verdict")),
    };
    all.first().map(|_| Reading {
        holds: dropped == 0,
        holds_partly: false,
        details,
        worst: dropped as f64,
    })
}

/// The time until all pairs had noticed, or else the share of those that had.
fn noticed(all: &[&Progress]) -> Option<Reading> {
    let missed = Vec::from_iter(all.iter().filter(|it| it.detected.is_none()));
    if missed.is_empty() {
        return timed(&times(&mut all.iter().map(|it| it.detected)), "splits");
    }
    let shares = sorted(missed.iter().map(|it| it.noticed_percent().unwrap_or(0.0)));
    let (least, most) = (shares[0], shares[shares.len() - 1]);
    let range =
        if least < most { format!("{least:.1} to {most:.1}") } else { format!("{least:.1}") };
    let details = match all.len() - missed.len() {
        0 => format!("{range} % of the pairs did"),
        whole => {
            format!("all pairs did in {whole} of {} splits, and {range} % in the others", all.len())
        }
    };
    Some(Reading {
        holds: false,
        holds_partly: most > 0.0 || missed.len() < all.len(),
        details,
        worst: least,
    })
}

/// Whether the events that were sent while a link was cut reached all nodes to which they had a path.
pub(super) fn delivered_on_all_paths(pool: &PoolSummary<'_>) -> Option<Reading> {
    delivered(&Vec::from_iter(pool.results.iter().flat_map(cut_events)))
}

fn delivered(events: &[CutEvent<'_>]) -> Option<Reading> {
    let all = times(&mut events.iter().map(|it| it.time));
    let is_late = |it: &&CutEvent<'_>| {
        it.repair.is_some_and(|at| it.time > Some(GRACE.max(at - it.event.sent_at)))
    };
    match events.iter().filter(is_late).count() {
        0 => timed(&all, "events"),
        late => {
            let figures = all.range(3, " s") + &all.lacks("events");
            let details = format!("{late} of {} only after the repair; {figures}", events.len());
            Some(Reading {
                holds: false,
                holds_partly: 2 * (late + all.quantiles().never) < events.len(),
                details,
                worst: worst(&all),
            })
        }
    }
}
