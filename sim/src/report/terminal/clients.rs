//! What the clients of servers experienced, for the terminal.

use super::{ROWS_SHOWN, row, whole};
use crate::base::grouped;
use crate::results::metrics::SeedResult;
use crate::results::outcome::{
    LONGEST, Outcome, Quantiles, Shown, WriteFigures, ZoneFigures, figure, host_in_zone,
};
use crate::scenario::{Measure, Scenario};

/// Most zones side by side.
const COLUMNS: usize = 3;

/// The table of zones, and the locks that were lost in the seed that the report shows.
pub(super) fn by_zone(
    scenario: &Scenario,
    (outcome, results): (&Outcome, &[SeedResult]),
    writes: &WriteFigures,
) -> Vec<String> {
    let mut lines = Vec::new();
    if writes.zones.is_empty() {
        return lines;
    }
    for zones in writes.zones.chunks(COLUMNS) {
        lines.extend(table(zones, results.len()));
    }
    lines.push(match results.len() {
        1 => format!("  {LONGEST}."),
        seeds => format!("  {LONGEST}: median (worst) of {seeds} seeds."),
    });
    let shown = Shown::of(outcome, results, Some(writes)).map_or(0, |it| it.seed);
    let seed = results.iter().zip(&writes.seeds).find(|(result, _)| result.seed == shown);
    let lost = seed.map_or(&[][..], |(_, seed)| &seed.impact.locks_lost);
    if !lost.is_empty() {
        lines.push(String::new());
    }
    for lock in lost.iter().take(ROWS_SHOWN) {
        let movement = lock.movement(|host| host_in_zone(scenario, host));
        lines.push(row("lock lost", format!("seed {shown}: {movement}")));
        lines.push(row("", format!("why: {}", lock.why())));
    }
    if lost.len() > ROWS_SHOWN {
        lines.push(row("", format!("and {} more in summary.json", lost.len() - ROWS_SHOWN)));
    }
    lines.push(String::new());
    lines
}

fn table(zones: &[ZoneFigures], seeds: usize) -> Vec<String> {
    let line = |label: &str, cells: Vec<String>| {
        let cells: String = cells.iter().map(|cell| format!("  {cell:<21}")).collect();
        format!("  {label:<36}{cells}").trim_end().to_owned()
    };
    let cell = |zone: &ZoneFigures, measure: Measure| match zone
        .median_and_worst(measure)
        .map(|both| both.map(|it| it.words(measure)))
    {
        None => "no client".to_owned(),
        Some([median, _]) if seeds == 1 => median,
        Some([median, worst]) => format!("{median} ({worst})"),
    };
    let mut lines =
        vec![line("what clients saw", zones.iter().map(ZoneFigures::heading).collect())];
    for measure in Measure::among(zones) {
        lines.push(line(measure.label(), zones.iter().map(|zone| cell(zone, measure)).collect()));
    }
    lines
}

/// Figures of the cluster as a whole.
pub(super) fn cluster(writes: &WriteFigures) -> Vec<String> {
    let again = &writes.writes_again_s;
    let time = |value: Option<f64>| figure(value, 2, " s");
    let what = "from the loss of the leader to the next write of any client";
    let text = match again.seeds {
        0 if writes.writes_acknowledged.max == Some(0.0) => "no writes".to_owned(),
        0 => "no leader was lost".to_owned(),
        1 => format!("{} {what}", time(again.median)),
        losses => format!(
            "median {}, p99 {}, worst {} {what} ({losses} losses)",
            time(again.median),
            time(again.p99),
            time(again.max)
        ),
    };
    let count = |it: &Quantiles| grouped(whole(it.median.unwrap_or_default()));
    let over = if writes.seeds.len() == 1 { "" } else { " (median)" };
    vec![
        row("leader failover", text),
        row(
            "writes",
            format!(
                "{} acknowledged; {} reads and writes failed or timed out{over}",
                count(&writes.writes_acknowledged),
                count(&writes.requests_unanswered)
            ),
        ),
        row("leaders", format!("{} terms had a leader{over}", count(&writes.leaders))),
    ]
}
