//! Verdicts and headline figures as a short text to keep under version control.

mod releases;
mod settings;

use similar::ChangeTag;
use similar::algorithms::{Capture, Compact, Replace, myers};
use uwasa_core::collections::Order as _;
use uwasa_core::text::shown;
use uwasa_sim_base::{counted, trimmed};
use uwasa_sim_engine::results::metric_table::{
    BYTE_RATE, EVENT_T100, FAILOVER, FALSE_FAILURES, KNOWN_T100, Kind, LEADERS, Metric, RECOVERY,
    Unit, WRONG_VERDICTS, of_measure, walk,
};
use uwasa_sim_engine::results::statistic::{Quantiles, Sample};
use uwasa_sim_scenario::{Measure, in_zone};
use uwasa_sim_summary::outcome::{ExpectOutcome, InvariantOutcome, Outcome};
use uwasa_sim_summary::{Occurrence, PoolSummary, Summary};

use crate::client_tables::is_noticed;
use releases::Release;
use settings::Settings;

const SCENARIO: &str = "scenario: ";
const DATACENTER: &str = "datacenter: ";

/// The part of a snapshot file for one scenario: its [`text`], and then its settings as comments.
pub fn file(summary: &Summary<'_>, settings: &[(String, String)]) -> String {
    text(summary) + &settings::comments(settings, &summary.root().outcome.seeds)
}

/// The verdicts and figures of one scenario. The text has no path, hash or wall time, which would change without a change of behavior.
pub fn text(summary: &Summary<'_>) -> String {
    let outcome = &summary.root().outcome;
    let verdict = if outcome.met { "PASS" } else { "FAIL" };
    let mut lines = vec![
        format!("{SCENARIO}{}", outcome.scenario),
        format!("  verdict: {verdict} over {}", counted(outcome.seeds.len(), "seed")),
    ];
    lines.extend(crate::caveats::of(summary).map(|it| format!("  caution: {}", it.text)));
    lines.push(format!("  ended: {}", summary.ending().state()));
    lines.extend(invariants(outcome).iter().map(|line| format!("  {line}")));
    lines.extend(
        summary
            .root()
            .undecided
            .iter()
            .map(|(name, why)| format!("  invariant not held: {name}, because {why}")),
    );
    for pool in &summary.datacenters {
        let indent = if summary.wan.is_some() { "    " } else { "  " };
        lines.extend(summary.wan.as_ref().map(|_| format!("  {DATACENTER}{}", pool.scenario.name)));
        let expects = expectations(pool).map(|it| {
            let verdict = if it.met { "met" } else { "MISSED" };
            format!("{verdict} ({} of {}): {}", it.held, it.seeds, it.expected)
        });
        lines.extend(expects.chain(figures(pool)).map(|line| format!("{indent}{line}")));
    }
    lines.iter().map(|line| shown(line, "").into_owned() + "\n").collect()
}

/// Stored files list the bounds on figures last, and lack the expectations that faults imply. So only a missed one is listed.
fn expectations<'a>(pool: &'a PoolSummary<'_>) -> impl Iterator<Item = &'a ExpectOutcome> {
    [false, true].into_iter().flat_map(move |is_figure| {
        let listed = pool.outcome.expects.iter().enumerate().filter(move |(index, outcome)| {
            let expect = pool.scenario.expects.get(*index);
            expect.is_some_and(|it| it.figure().is_some()) == is_figure
                && !(outcome.met && expect.is_some_and(|it| it.is_implied()))
        });
        listed.map(|(_, outcome)| outcome)
    })
}

fn invariants(outcome: &Outcome) -> Vec<String> {
    let list = |label: &str, has: fn(&InvariantOutcome) -> bool| {
        let names: Vec<_> =
            outcome.invariants.iter().filter(|it| has(it)).map(|it| it.name).collect();
        (!names.is_empty()).then(|| format!("invariants {label}: {}", names.join(", ")))
    };
    let lists = [
        list("VIOLATED", |it| it.fail > 0),
        list("not checked", |it| it.unchecked),
        list("not exercised", |it| it.pass + it.fail == 0 && !it.unchecked),
    ];
    lists.into_iter().flatten().collect()
}

fn figures(pool: &PoolSummary<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    if pool.writes.is_some() {
        lines.extend(figure("leader failover", pool.over(FAILOVER).quantiles(), Unit::Seconds));
        lines.extend(figure("terms with a leader", pool.over(LEADERS).quantiles(), Unit::Count));
        // Stored files have the order of the enum, which is not the order of the tables.
        let mut measures = Measure::ALL.to_vec();
        measures.order();
        for zone in pool.occurrences(Kind::Zone) {
            lines.extend(measures.iter().filter_map(|it| of_zone(&zone, *it)).flatten());
        }
    }
    lines.extend(slowest("slowest event reaches all nodes", pool, EVENT_T100));
    lines.extend(slowest("slowest crash or leave is known to all nodes", pool, KNOWN_T100));
    for metric in walk(&[RECOVERY, FALSE_FAILURES, WRONG_VERDICTS, BYTE_RATE]) {
        let (first, rest) = metric.label.split_at(1);
        let label = if rest.starts_with(char::is_lowercase) {
            first.to_lowercase() + rest
        } else {
            metric.label.into()
        };
        lines.extend(figure(&label, pool.over(metric).quantiles(), metric.unit));
    }
    lines
}

/// `None`: no seed has anything to report.
fn of_zone(zone: &Occurrence<'_>, measure: Measure) -> Option<Vec<String>> {
    let (label, metric) =
        (format!("{}{}", measure.label(), in_zone(zone.name)), of_measure(measure));
    if measure == Measure::FewestInstances && zone.has(metric) {
        let all = zone.samples(metric).map(|it| it.value().unwrap_or(0.0));
        return Some(vec![format!("{label}: {}", all.reduce(f64::min)?)]);
    }
    zone.seeds.iter().find(|it| is_noticed(it, measure))?;
    let ended = |it: Sample| it.value().filter(|_| matches!(it, Sample::Is(_)));
    let (over, unit) = (Quantiles::of(zone.samples(metric).map(ended)), metric.unit);
    if unit == Unit::Share {
        return Some(figure(&label, &over.scaled(100.0), Unit::Percent));
    }
    Some(figure(
        &if unit == Unit::Latency { format!("p99 of {label}") } else { label },
        &over,
        unit,
    ))
}

/// The greatest median, and the maximum over all.
fn slowest(label: &str, pool: &PoolSummary<'_>, metric: &Metric) -> Vec<String> {
    let worse = |one: Option<f64>, other: Option<f64>| Some(one?.max(other?));
    let all = pool.occurrences(metric.kind).iter().map(|it| it.over(metric)).reduce(|all, it| {
        Quantiles {
            seeds: all.seeds + it.seeds,
            never: all.never + it.never,
            median: worse(all.median, it.median),
            max: worse(all.max, it.max),
            ..all
        }
    });
    figure(label, &all.unwrap_or_default(), Unit::Seconds)
}

fn figure(label: &str, over: &Quantiles, unit: Unit) -> Vec<String> {
    let [median, max] = [over.median, over.max].map(|value| match value {
        Some(value) => format!("{}{}", rounded(value), unit.suffix()),
        None if unit == Unit::Duration => "until the end".into(),
        None => "never".into(),
    });
    let value = if median == max { median } else { format!("median {median}, max {max}") };
    let mut lines = Vec::from_iter((over.seeds > 0).then(|| format!("{label}: {value}")));
    if over.never > 0 && over.seeds > 1 {
        let end = if unit == Unit::Duration { "the end of " } else { "" };
        lines.push(format!("never happened, {end}{label}: {} of {}", over.never, over.seeds));
    }
    lines
}

/// Two significant digits, so that the smallest changes make no difference.
fn rounded(value: f64) -> String {
    trimmed(format!("{value:.1e}").parse().unwrap_or(value), 6)
}

/// The lines of a text, whose ends and spaces editors and version control may have changed.
fn normalized(text: &str) -> impl Iterator<Item = String> {
    text.split(['\n', '\r']).map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// The lines that count. People may add comments.
fn significant(text: &str) -> Vec<String> {
    normalized(text).filter(|line| !line.is_empty() && !line.starts_with('#')).collect()
}

/// Whether a text is a snapshot or empty, and so may be overwritten.
pub fn is_one(text: &str) -> bool {
    let lines = significant(text);
    lines.is_empty()
        || [SCENARIO, "verdict: "].iter().all(|key| lines.iter().any(|it| it.starts_with(key)))
}

#[derive(Default)]
pub struct Difference {
    /// Marked `-` and `+`, below their headings. Empty if none differs.
    pub lines: Vec<String>,
    /// The figures that the file's release did not have.
    pub notes: Vec<String>,
    /// Says which settings have changed. Empty if no line differs.
    pub settings: Vec<String>,
    /// Whether the file lists other settings than the run had, or none.
    pub has_other_settings: bool,
}

pub fn difference(kept: &str, new: &str) -> Difference {
    let (old_settings, settings) = (Settings::read(kept), Settings::read(new));
    let release = Release::of(&significant(kept));
    let [kept, new] = [kept, new]
        .map(|it| Vec::from_iter(significant(it).into_iter().filter_map(|it| release.adapt(it))));
    let (mut all, mut differs) = (Difference::default(), false);
    // The library's shorter call would compile all its algorithms.
    let (kept, new) = (&kept[..], &new[..]);
    let mut hook = Compact::new(Replace::new(Capture::new()), kept, new);
    let Ok(()) = myers::diff(&mut hook, kept, 0..kept.len(), new, 0..new.len());
    let changes = hook.into_inner().into_inner().into_ops();
    for (tag, lines) in changes.iter().flat_map(|it| it.iter_slices(kept, new)) {
        for line in lines {
            let is_heading = line.starts_with(SCENARIO) || line.starts_with(DATACENTER);
            if tag == ChangeTag::Insert && release.lacks(line) {
                all.notes.push(line.clone());
            } else if is_heading || tag != ChangeTag::Equal {
                differs |= tag != ChangeTag::Equal;
                all.lines.push(format!("{tag} {}{line}", if is_heading { "" } else { "  " }));
            }
        }
    }
    all.lines.retain(|_| differs);
    if differs {
        all.settings = old_settings.changes(&settings);
    }
    all.has_other_settings = old_settings != settings;
    all
}
