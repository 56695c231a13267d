//! What the clients of servers experienced, for the terminal.

use uwasa_sim_base::thousands;
use uwasa_sim_engine::results::PoolSummary;
use uwasa_sim_engine::results::outcome::{LONGEST, RequestFigures, ZoneFigures, host_in_zone};
use uwasa_sim_scenario::Measure;

use super::{ROWS_SHOWN, median, row, times};

/// Most zones side by side.
const COLUMNS: usize = 3;

/// The table of zones, and the locks that were lost in the seed that the report shows.
pub(super) fn by_zone(pool: &PoolSummary<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    let Some(writes) = crate::zones::measured(pool) else { return lines };
    for zones in writes.zones.chunks(COLUMNS) {
        lines.extend(table(zones));
    }
    lines.push(match pool.results.len() {
        1 => format!("  {LONGEST}."),
        seeds => format!("  {LONGEST}: median (worst) of {seeds} seeds."),
    });
    lines.extend(requests(&writes.requests, pool.results.len()));
    let shown = pool.shown().map_or(0, |it| it.seed);
    let lost = pool.locks_lost(shown);
    let (overlaps, more) = crate::overlaps::worst(pool);
    if !lost.is_empty() || !overlaps.is_empty() {
        lines.push(String::new());
    }
    for (what, why) in overlaps {
        lines.extend([row("lock overlap", what), row("", format!("why: {why}"))]);
    }
    lines.extend(more.map(|more| row("", more)));
    for lock in lost.iter().take(ROWS_SHOWN) {
        let movement = lock.movement(|host| host_in_zone(pool.scenario, host));
        lines.push(row("lock lost", format!("seed {shown}: {movement}")));
        lines.push(row("", format!("why: {}", lock.why())));
    }
    if lost.len() > ROWS_SHOWN {
        lines.push(row("", format!("and {} more in summary.json", lost.len() - ROWS_SHOWN)));
    }
    lines.push(String::new());
    lines
}

fn table(zones: &[ZoneFigures]) -> Vec<String> {
    let line = |label: &str, cells: Vec<String>| {
        let cells: String = cells.iter().map(|cell| format!("  {cell:<21}")).collect();
        format!("  {label:<36}{cells}").trim_end().to_owned()
    };
    let cell = |zone: &ZoneFigures, measure: Measure| match zone
        .median_and_worst(measure)
        .map(|both| both.map(|it| it.cell(measure)))
    {
        None => "no client".to_owned(),
        Some([median, worst]) if median == worst => median,
        Some([median, worst]) => format!("{median} ({worst})"),
    };
    let mut lines =
        vec![line("what clients saw", zones.iter().map(ZoneFigures::heading).collect())];
    for measure in ZoneFigures::headlines(zones) {
        lines.push(line(measure.label(), zones.iter().map(|zone| cell(zone, measure)).collect()));
    }
    lines
}

fn requests(kinds: &[RequestFigures], seeds: usize) -> Vec<String> {
    if kinds.is_empty() {
        return Vec::new();
    }
    let line = |label: &str, cells: [String; 6]| {
        format!("  {label:<33}{}", cells.map(|cell| format!(" {cell:>9}")).concat())
    };
    let heading =
        if seeds == 1 { "requests after startup" } else { "requests after startup, all seeds" };
    let head = [String::new(), line(heading, RequestFigures::LABELS.map(String::from))];
    head.into_iter().chain(kinds.iter().map(|it| line(it.measure.label(), it.cells()))).collect()
}

/// Figures of the cluster as a whole.
pub(super) fn cluster(pool: &PoolSummary<'_>) -> Vec<String> {
    let Some(writes) = &pool.writes else { return Vec::new() };
    let (again, over) = (&writes.writes_again_s, median(pool));
    let what = "from the loss of the leader to the next write of any client";
    let failover = match again.seeds {
        0 if writes.writes_acknowledged.max == Some(0.0) => "no writes".to_owned(),
        0 => "no leader was lost".to_owned(),
        1 => format!("{} {what}", times(again)),
        losses => format!("{} {what} ({losses} losses)", times(again)),
    };
    let counts = [&writes.writes_acknowledged, &writes.requests_unanswered, &writes.leaders];
    let [acked, failed, terms] = counts.map(|it| thousands(it.median.unwrap_or_default(), 0));
    let writes =
        format!("{acked} acknowledged; {failed} reads and writes failed or timed out{over}");
    let leaders = format!("{terms} term{} had a leader{over}", if terms == "1" { "" } else { "s" });
    vec![row("leader failover", failover), row("writes", writes), row("leaders", leaders)]
}
