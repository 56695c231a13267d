//! What the clients of servers experienced, for the terminal.

use uwasa_sim_base::thousands;
use uwasa_sim_scenario::figures::{FAILOVER, Kind, LEADERS, UNANSWERED, WRITES, of_measure};
use uwasa_sim_scenario::{Measure, Scale};
use uwasa_sim_summary::outcome::{LONGEST, host_in_zone};
use uwasa_sim_summary::{Occurrence, PoolSummary};

use super::figures::{median, times};
use super::{ROWS_SHOWN, Row, Text, Tone, labelled};
use crate::client_tables::{
    REQUEST_LABELS, headlines, is_noticed, request_cells, request_measure, zone_cell, zone_heading,
};

/// Most zones side by side.
const COLUMNS: usize = 3;

/// The table of zones, the table of requests, and the locks that were lost in the seed that the report shows.
pub(super) fn by_zone(pool: &PoolSummary<'_>) -> Vec<Row> {
    let Some(writes) = crate::zones::measured(pool) else { return Vec::new() };
    let zones = pool.occurrences(Kind::Zone);
    let mut rows = Vec::from_iter(zones.chunks(COLUMNS).flat_map(table));
    let legend = match pool.results.len() {
        1 => format!("  {LONGEST}."),
        seeds => format!("  {LONGEST}: median (worst) of {seeds} seeds."),
    };
    rows.push(Row::main(Text::toned(Tone::Faint, legend)));
    // A zone that has lost its power would otherwise look like the healthiest.
    let mut departures = pool.results.iter().flat_map(|it| &it.departures);
    if zones.len() > 1 && departures.any(|it| it.kind == "crash") {
        rows.push(Row::main(Text::toned(
            Tone::Faint,
            "  A client does not count while its own host is down.",
        )));
    }
    // Without an outage, or without a fault that explains it, the latency is what clients notice.
    let is_about_latency = !crate::zones::has_faults(pool.scenario)
        || writes.seeds.iter().all(|it| it.impact.is_unharmed())
        || pool
            .scenario
            .servers()
            .iter()
            .flat_map(|it| &it.objectives)
            .any(|it| it.measure.scale() == Scale::Latency);
    let requests = requests(&pool.occurrences(Kind::Request), pool.results.len());
    rows.extend(requests.into_iter().map(|it| it.main_if(is_about_latency)));
    rows.extend(locks(pool));
    rows
}

fn locks(pool: &PoolSummary<'_>) -> Vec<Row> {
    let shown = pool.shown().map_or(0, |it| it.seed);
    let lost = pool.locks_lost(shown);
    let (overlaps, more) = crate::overlaps::worst(pool);
    // The table counts the losses. The story of the first one is the answer if the scenario asks nothing else.
    let tells_first = pool.outcome.expects.is_empty();
    let mut rows = Vec::new();
    if !lost.is_empty() || !overlaps.is_empty() {
        rows.push(Row::new(tells_first || !overlaps.is_empty(), ""));
    }
    for (what, why) in overlaps {
        rows.extend(
            [labelled("lock overlap", what), labelled("", format!("why: {why}"))].map(Row::main),
        );
    }
    rows.extend(more.map(|more| Row::main(labelled("", more))));
    for (index, lock) in lost.iter().take(ROWS_SHOWN).enumerate() {
        let movement = lock.movement(|host| host_in_zone(pool.scenario, host));
        let lines = [
            labelled("lock lost", format!("seed {shown}: {movement}")),
            labelled("", format!("why: {}", lock.why())),
        ];
        rows.extend(lines.map(|it| Row::new(tells_first && index == 0, it)));
    }
    if lost.len() > ROWS_SHOWN {
        rows.push(Row::detail(labelled(
            "",
            format!("and {} more in summary.json", lost.len() - ROWS_SHOWN),
        )));
    }
    rows
}

/// A measure is a main row if it is about the availability of requests or instances, or if something went wrong.
fn is_main(zones: &[Occurrence<'_>], measure: Measure) -> bool {
    use Measure::{DnsFailed, HttpFailed, ReadsUnavailable, WatchesUnavailable, WritesUnavailable};
    let has_writers = zones.iter().any(|it| it.has(of_measure(WritesUnavailable)));
    let is_basic = matches!(
        measure,
        WritesUnavailable
            | ReadsUnavailable
            | WatchesUnavailable
            | Measure::LocksLost
            | Measure::FewestInstances
    ) || matches!(measure, DnsFailed | HttpFailed) && !has_writers;
    let is_bad = |zone: &Occurrence<'_>| {
        zone.unresolved(of_measure(measure)) > 0
            || zone.seeds.iter().any(|it| is_noticed(it, measure))
    };
    is_basic || measure != Measure::ClientsAffected && zones.iter().any(is_bad)
}

fn table(zones: &[Occurrence<'_>]) -> Vec<Row> {
    let cell = |zone: &Occurrence<'_>, measure: Measure| match zone
        .median_and_worst(of_measure(measure))
        .map(|both| both.map(|it| zone_cell(it, measure)))
    {
        None => "no client".to_owned(),
        Some([median, worst]) if median == worst => median,
        Some([median, worst]) => format!("{median} ({worst})"),
    };
    let mut lines = vec![(None, Vec::from_iter(zones.iter().map(zone_heading)))];
    for measure in headlines(zones) {
        lines.push((Some(measure), zones.iter().map(|zone| cell(zone, measure)).collect()));
    }
    // A terminal gets columns that are no wider than their cells.
    let widest =
        |column: usize| lines.iter().map(|it| it.1[column].chars().count()).max().unwrap_or(0);
    let widths = Vec::from_iter((0..zones.len()).map(widest));
    let row = |(measure, cells): &(Option<Measure>, Vec<String>)| {
        let line = |widths: &[usize]| {
            let cells = cells.iter().zip(widths).map(|(cell, width)| format!("  {cell:<width$}"));
            let label = measure.map_or("what clients saw", Measure::label);
            format!("  {label:<36}{}", String::from_iter(cells)).trim_end().to_owned()
        };
        let tone = if measure.is_some() { Tone::Plain } else { Tone::Strong };
        Row::new(measure.is_none_or(|it| is_main(zones, it)), line(&[21; COLUMNS]))
            .on_screen(Text::toned(tone, line(&widths)))
    };
    lines.iter().map(row).collect()
}

fn requests(kinds: &[Occurrence<'_>], seeds: usize) -> Vec<Row> {
    if kinds.is_empty() {
        return Vec::new();
    }
    let line = |label: &str, cells: [String; 6]| {
        format!("  {label:<33}{}", cells.map(|cell| format!(" {cell:>9}")).concat())
    };
    let heading =
        if seeds == 1 { "requests after startup" } else { "requests after startup, all seeds" };
    let heading = Text::toned(Tone::Strong, line(heading, REQUEST_LABELS.map(String::from)));
    let rows =
        kinds.iter().map(|it| Row::main(line(request_measure(it.name).label(), request_cells(it))));
    let legend =
        Text::toned(Tone::Faint, "  The counts are sums, and each time is that of the worst seed.");
    let legend = (seeds > 1).then(|| Row::main(legend));
    [Row::blank(), Row::main(heading)].into_iter().chain(rows).chain(legend).collect()
}

/// Figures of the cluster as a whole.
pub(super) fn cluster(pool: &PoolSummary<'_>) -> Vec<Row> {
    if pool.writes.is_none() {
        return Vec::new();
    }
    let [again, acknowledged, unanswered, led] =
        &[FAILOVER, WRITES, UNANSWERED, LEADERS].map(|it| pool.quantiles(it).unwrap_or_default());
    let over = median(pool);
    let what = "from the loss of the leader to the next write of any client";
    let failover = match again.seeds {
        0 if acknowledged.max == Some(0.0) => "no writes".to_owned(),
        0 => "no leader was lost".to_owned(),
        1 => format!("{} {what}", times(again)),
        losses => format!("{} {what} ({losses} losses)", times(again)),
    };
    let [acked, failed, terms] =
        [acknowledged, unanswered, led].map(|it| thousands(it.median.unwrap_or_default(), 0));
    let written =
        format!("{acked} acknowledged; {failed} reads and writes failed or timed out{over}");
    let leaders = format!("{terms} term{} had a leader{over}", if terms == "1" { "" } else { "s" });
    // An expectation on the failover, or on the waits that it causes, shows it already.
    let is_news = again.seeds > 0 && pool.outcome.expects.is_empty();
    let has_writers = pool.over(of_measure(Measure::WritesUnavailable)).quantiles().seeds > 0;
    let has_unjudged_failures = unanswered.max > Some(0.0) && pool.outcome.expects.is_empty();
    let shows_writes = has_writers && (acknowledged.min == Some(0.0) || has_unjudged_failures);
    vec![
        Row::new(is_news, labelled("leader failover", failover)),
        Row::new(shows_writes, labelled("writes", written)),
        Row::new(led.min == Some(0.0), labelled("leaders", leaders)),
    ]
}
