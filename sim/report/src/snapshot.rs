//! Verdicts and headline figures as a short text to keep under version control.

use similar::{Algorithm, ChangeTag};
use uwasa_core::text::shown;
use uwasa_sim_base::{counted, trimmed};
use uwasa_sim_engine::results::metric_table::{BYTE_RATE, FALSE_FAILURES, RECOVERY, Unit, walk};
use uwasa_sim_engine::results::metrics::impact::Reading;
use uwasa_sim_engine::results::outcome::{InvariantOutcome, Outcome, Quantiles};
use uwasa_sim_engine::results::{PoolSummary, Summary};
use uwasa_sim_scenario::{Measure, in_zone};

const SCENARIO: &str = "scenario: ";
const DATACENTER: &str = "datacenter: ";

/// The snapshot of one scenario. It has no path, hash or wall time, which would change without a change of behavior.
pub fn text(summary: &Summary<'_>) -> String {
    let outcome = &summary.root().outcome;
    let verdict = if outcome.met { "PASS" } else { "FAIL" };
    let mut lines = vec![
        format!("{SCENARIO}{}", outcome.scenario),
        format!("  verdict: {verdict} over {}", counted(outcome.seeds.len(), "seed")),
    ];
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
        let expects = pool.outcome.expects.iter().map(|it| {
            let verdict = if it.met { "met" } else { "MISSED" };
            format!("{verdict} ({} of {}): {}", it.held, it.seeds, it.expected)
        });
        lines.extend(expects.chain(figures(pool)).map(|line| format!("{indent}{line}")));
    }
    lines.iter().map(|line| shown(line, "").into_owned() + "\n").collect()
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
    if let Some(writes) = &pool.writes {
        lines.extend(figure("leader failover", &writes.writes_again_s, Unit::Seconds));
        lines.extend(figure("terms with a leader", &writes.leaders, Unit::Count));
        for zone in &writes.zones {
            lines.extend(
                zone.readings
                    .iter()
                    .filter_map(|(measure, all)| of_zone(&zone.name, *measure, all)),
            );
        }
    }
    let Outcome { events, departures, .. } = &pool.outcome;
    lines.extend(slowest("slowest event reaches all nodes", events.iter().map(|it| &it.t100)));
    lines.extend(slowest(
        "slowest crash or leave is known to all nodes",
        departures.iter().map(|it| &it.t100),
    ));
    for metric in walk(&[RECOVERY, FALSE_FAILURES, BYTE_RATE]) {
        let (first, rest) = metric.label.split_at(1);
        let label = if rest.starts_with(char::is_lowercase) {
            first.to_lowercase() + rest
        } else {
            metric.label.into()
        };
        lines.extend(pool.quantiles(metric).and_then(|it| figure(&label, &it, metric.unit)));
    }
    lines
}

/// `None`: no seed has anything to report.
fn of_zone(zone: &str, measure: Measure, readings: &[Reading]) -> Option<String> {
    let (label, unit) = (format!("{}{}", measure.label(), in_zone(zone)), Unit::of(measure));
    if measure == Measure::FewestInstances {
        return Some(format!("{label}: {}", readings.first()?.value));
    }
    readings.iter().find(|it| it.value > 0 && !it.is_negligible)?;
    let over =
        Quantiles::of(readings.iter().map(|it| (!it.unresolved).then(|| it.number(measure))));
    if unit == Unit::Share {
        return figure(&label, &over.scaled(100.0), Unit::Percent);
    }
    figure(&if unit == Unit::Latency { format!("p99 of {label}") } else { label }, &over, unit)
}

fn slowest<'a>(label: &str, times: impl Iterator<Item = &'a Quantiles>) -> Option<String> {
    let median = |it: &Quantiles| it.median.unwrap_or(f64::INFINITY);
    figure(label, times.max_by(|a, b| median(a).total_cmp(&median(b)))?, Unit::Seconds)
}

fn figure(label: &str, over: &Quantiles, unit: Unit) -> Option<String> {
    let [median, max] = [over.median, over.max].map(|value| match value {
        Some(value) => format!("{}{}", rounded(value), unit.suffix()),
        None if unit == Unit::Duration => "until the end".into(),
        None => "never".into(),
    });
    let value = if median == max { median } else { format!("median {median}, max {max}") };
    (over.seeds > 0).then(|| format!("{label}: {value}"))
}

/// Two significant digits, so that the smallest changes make no difference.
fn rounded(value: f64) -> String {
    trimmed(format!("{value:.1e}").parse().unwrap_or(value), 6)
}

/// The lines that count. Editors and version control may change line ends and spaces, and people may add comments.
fn significant(text: &str) -> Vec<String> {
    let lines =
        text.split(['\n', '\r']).map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect()
}

/// Whether a text is a snapshot or empty, and so may be overwritten.
pub fn is_one(text: &str) -> bool {
    let lines = significant(text);
    lines.is_empty()
        || [SCENARIO, "verdict: "].iter().all(|key| lines.iter().any(|it| it.starts_with(key)))
}

/// The lines that differ, marked `-` and `+`, below the headings. Empty if none does.
pub fn difference(kept: &str, new: &str) -> Vec<String> {
    let (kept, new) = (significant(kept), significant(new));
    if kept == new {
        return Vec::new();
    }
    let changes = similar::utils::diff_slices(Algorithm::Myers, &kept, &new);
    let lines =
        changes.into_iter().flat_map(|(tag, lines)| lines.iter().map(move |line| (tag, line)));
    let shown = lines.filter_map(|(tag, line)| {
        let is_heading = line.starts_with(SCENARIO) || line.starts_with(DATACENTER);
        let indent = if is_heading { "" } else { "  " };
        (is_heading || tag != ChangeTag::Equal).then(|| format!("{tag} {indent}{line}"))
    });
    shown.collect()
}
