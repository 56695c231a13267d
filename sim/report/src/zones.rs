//! What the clients in each zone experienced: the table on the first screen, and its chart.

use std::collections::BTreeMap;

use uwasa_core::collections::Order as _;
use uwasa_sim_engine::results::history::locks;
use uwasa_sim_engine::results::metrics::impact::{LostLock, Outage};
use uwasa_sim_engine::results::statistic::Sample;
use uwasa_sim_engine::results::values::Part;
use uwasa_sim_engine::results::words::length;
use uwasa_sim_scenario::figures::{Kind, of_measure};
use uwasa_sim_scenario::{Measure, Scenario, named};
use uwasa_sim_summary::outcome::{LONGEST, WriteFigures, host_in_zone};
use uwasa_sim_summary::{Occurrence, PoolSummary};

use super::axis::Axis;
use super::chart::{
    BLUE, Bar, Chart, Fill, Lane, Lanes, ORANGE, PURPLE, SOFT, VERMILLION, row_name,
};
use super::client_tables::{
    REQUEST_LABELS, headlines, is_noticed, request_cells, request_measure, zone_cell, zone_heading,
};
use super::figures::Figure;
use super::markup::{Page, escape};
use super::servers::{RecordedSeed, omitted, time};
use super::{flags, timeline};

/// The name of the chart.
pub(super) const STEM: &str = "servers-clients";
pub(super) const STYLE: &str = include_str!("../assets/zones.css");

/// Most lost locks on the first screen, and in their own section.
const LOCKS_FIRST: usize = 2;
const LOCKS_LISTED: usize = 200;
/// Most rows of outages and of locks in the chart, and most bars in a row.
const OUTAGE_LANES: usize = 9;
const LOCK_LANES: usize = 3;
const BARS_MAX: usize = 600;
/// Most rows of one lock.
const HOLDER_LANES: usize = 8;

/// The figures of a run whose clients write, read, watch, lock or look up.
pub(super) fn measured<'a>(pool: &'a PoolSummary<'_>) -> Option<&'a WriteFigures> {
    pool.writes.as_ref().filter(|_| pool.values[0].parts(Kind::Zone).next().is_some())
}

/// Whether anything breaks in the scenario, or an operator does something to its servers.
pub(super) fn has_faults(scenario: &Scenario) -> bool {
    !scenario.faults.is_empty() || scenario.servers().is_some_and(|it| !it.actions.is_empty())
}

/// The seed that is shown in detail, with the locks that were lost in it.
fn locks_lost<'a>(pool: &'a PoolSummary<'_>) -> Option<(u64, &'a [LostLock])> {
    let seed = pool.history.as_ref().map(|it| it.seed).or_else(|| Some(pool.shown()?.seed))?;
    Some((seed, pool.locks_lost(seed))).filter(|(_, lost)| !lost.is_empty())
}

/// The table of zones, and the first lost locks.
pub(super) fn screen(page: &mut Page, pool: &PoolSummary<'_>) {
    let (seeds, zones) = (pool.results.len(), pool.occurrences(Kind::Zone));
    page.raw("<div class=\"impact\">\n<div class=\"wide\"><table>\n");
    let over =
        if seeds == 1 { String::new() } else { format!(": median (worst) of {seeds} seeds") };
    let mut all = zones.iter().flat_map(|zone| &zone.seeds).flat_map(|it| &it.cells);
    let open = if all.any(|it| matches!(it.1, Sample::AtLeast(_))) {
        " ≥ marks one that did not end."
    } else {
        ""
    };
    page.element("caption", &format!("{LONGEST}{over}.{open}"));
    page.raw("<thead><tr><th>What clients saw</th>");
    zones.iter().for_each(|zone| page.element("th class=\"n\"", &zone_heading(zone)));
    page.raw("</tr></thead>\n<tbody>\n");
    for measure in headlines(&zones) {
        page.raw("<tr>");
        page.element("th scope=\"row\"", measure.label());
        zones.iter().for_each(|zone| cell(page, zone, measure));
        page.raw("</tr>\n");
    }
    page.raw("</tbody></table></div>\n");
    super::overlaps::screen(page, pool);
    if let Some((seed, lost)) = locks_lost(pool) {
        page.raw("<div class=\"locks\">\n");
        page.element("h2", &format!("Locks lost in seed {seed}"));
        for lock in lost.iter().take(LOCKS_FIRST) {
            let movement = escape(&lock.movement(|host| host_in_zone(pool.scenario, host)));
            page.raw(format_args!("<p>{movement}."));
            page.element("small", &format!("Why: {}.", lock.why()));
            page.raw("</p>\n");
        }
        if lost.len() > LOCKS_FIRST {
            page.element("p class=\"none\"", &format!("{} more below.", lost.len() - LOCKS_FIRST));
        }
        page.raw("</div>\n");
    }
    page.raw("</div>\n");
}

fn cell(page: &mut Page, zone: &Occurrence<'_>, measure: Measure) {
    let Some([median, worst]) = zone.median_and_worst(of_measure(measure)) else {
        return page.element("td class=\"n none\"", "no client");
    };
    let is_bad = |it: &Part| {
        it.sample(of_measure(measure)) == Sample::Never
            || is_noticed(it, measure) != (measure == Measure::FewestInstances)
    };
    page.raw(if is_bad(worst) { "<td class=\"n hit\">" } else { "<td class=\"n\">" });
    let element = if is_bad(median) { "b" } else { "span" };
    let [median, worst] = [median, worst].map(|it| zone_cell(it, measure));
    page.element(element, &median);
    if worst != median {
        page.element("small", &format!("({worst})"));
    }
    page.raw("</td>\n");
}

/// The failures and the latency of each kind of request.
pub(super) fn requests(page: &mut Page, pool: &PoolSummary<'_>) {
    let row = |it: &Occurrence<'_>| {
        [request_measure(it.name).label().to_owned()].into_iter().chain(request_cells(it)).collect()
    };
    let rows = Vec::from_iter(pool.occurrences(Kind::Request).iter().map(row));
    let labels = REQUEST_LABELS.map(|label| format!("#{label}"));
    let title = "Requests after startup: counts of all seeds, times of the worst";
    let head = Vec::from_iter([title].into_iter().chain(labels.iter().map(String::as_str)));
    if !rows.is_empty() {
        page.table(&head, &rows);
    }
}

/// The section with all lost locks of the seed that is shown.
pub(super) fn lock_section(page: &mut Page, pool: &PoolSummary<'_>) {
    let Some((seed, lost)) = locks_lost(pool) else { return };
    let host = |host| host_in_zone(pool.scenario, host);
    let row = |lock: &LostLock| {
        let next = lock.next.map_or(["nobody".to_owned(), String::new()], |(_, next)| {
            [host(next), length(lock.handover)]
        });
        let lost = [named(&lock.key), host(lock.host), length(lock.at), lock.why()];
        lost.into_iter().chain(next).collect()
    };
    page.fold("Lost locks", &format!("{} in seed {seed}", lost.len()), false, |page| {
        let rows: Vec<Vec<String>> = lost.iter().take(LOCKS_LISTED).map(row).collect();
        page.table(&["Key", "Holder", "#Lost at", "Why", "Next holder", "#after"], &rows);
        let text = "summary.json has those of all seeds. `sim why` with --lock KEY gives the chain of causes.";
        page.element("p class=\"none\"", text);
    });
}

const HOLDS: Fill = Fill(BLUE, 0.85);
/// The colours of outages, in the order of the legend.
const LEGEND: [(Fill, &str); 5] = [
    (Fill(VERMILLION, 1.0), "unavailable"),
    (Fill(PURPLE, 1.0), "dead instance"),
    (Fill(ORANGE, 0.65), "instance cut off from client"),
    (Fill(PURPLE, 0.4), "healthy one withheld"),
    (Fill(SOFT, 0.8), "lookup failed"),
];

/// The entry of [`LEGEND`] for a measure, and the name of its row.
fn style(measure: Measure) -> (usize, String) {
    let [dns, http] =
        [true, false].map(|dns| Measure::of_lookups(dns).iter().position(|it| *it == measure));
    let via = if dns.is_some() { "DNS" } else { "HTTP" };
    match dns.or(http) {
        Some(kind) => (
            kind + 1,
            format!(
                "{via} {}",
                ["gave a dead host", "gave a cut-off host", "withheld a host", "failed"][kind]
            ),
        ),
        None if measure == Measure::ReadsUnavailable => (0, "reads".into()),
        None if measure == Measure::WatchesUnavailable => (0, "watches".into()),
        None => (0, "writes".into()),
    }
}

/// The outages and lock holders of the recorded run over time; `None`: no client writes, locks or looks up.
pub(super) fn figure(seed: RecordedSeed<'_>) -> Option<Figure> {
    let RecordedSeed { scenario, document, servers } = seed;
    let (mut rows, left_out) = outage_lanes(seed);
    let is_drawn = |fill: &Fill| rows.iter().flat_map(|row| &row.bars).any(|bar| bar.fill == *fill);
    let mut legend: Vec<_> = LEGEND.into_iter().filter(|(fill, _)| is_drawn(fill)).collect();
    let locks = lock_lanes(seed);
    legend.extend(locks.first().map(|_| (HOLDS, "holds the lock")));
    rows.extend(locks);
    rows.first()?;
    let title = "Clients";
    let chart = Chart {
        title: title.into(),
        subtitle: seed.subtitle(),
        x: Axis::to("time in seconds", time(document.duration)),
        y: Axis::to(&format!("what the clients in each zone saw in seed {}", document.seed), 1.0),
        flags: flags::of(scenario),
        lanes: Lanes { rows, legend, ..Lanes::default() },
        ..Chart::default()
    };
    let more = if left_out > 0 {
        format!(" {left_out} more rows are in summary.json.")
    } else {
        String::new()
    };
    let caption = format!(
        "One run, seed {}. A bar lasts while at least one client in the zone is affected, so it can be longer than the \
         time in the table, which is that of one client. Requests that succeed within a second have no bar. Only the kinds \
         of outages that occurred have a row. `sim why` with --lock KEY or --service NAME gives the causes.{more}{}{}",
        document.seed,
        omitted(servers),
        timeline::marked(scenario)
    );
    Some(Figure { stem: STEM.into(), title: title.into(), caption, chart: Some(chart) })
}

/// A row for each zone and measure, and the number of rows that were left out.
fn outage_lanes(seed: RecordedSeed<'_>) -> (Vec<Lane>, usize) {
    let impact = &seed.servers.impact;
    let mut all: BTreeMap<(u16, Measure), Vec<(u64, u64)>> = BTreeMap::new();
    for (index, zone) in (0..).zip(&impact.zones) {
        if zone.measures.contains(&Measure::WritesUnavailable) {
            all.insert((index, Measure::WritesUnavailable), Vec::new());
        }
    }
    for &Outage { zone, measure, from, until, .. } in
        impact.outages.iter().filter(|it| !it.is_negligible())
    {
        let spans = all.entry((zone, measure)).or_default();
        // Outages of different services overlap.
        match spans.last_mut().filter(|last| last.1 >= from) {
            Some(last) => last.1 = last.1.max(until),
            None => spans.push((from, until)),
        }
    }
    let mut all: Vec<_> = all.into_iter().collect();
    let left_out = all.len().saturating_sub(OUTAGE_LANES);
    let total = |spans: &[(u64, u64)]| spans.iter().map(|(from, until)| until - from).sum::<u64>();
    all.order_by_key(|((_, measure), spans)| {
        (*measure != Measure::WritesUnavailable, !total(spans))
    });
    all.truncate(OUTAGE_LANES);
    all.order_by_key(|(key, _)| *key);
    let lane = |((zone, measure), spans): ((u16, Measure), Vec<(u64, u64)>)| {
        let (kind, mut label) = style(measure);
        if impact.zones.len() > 1 {
            label = format!("{}: {label}", row_name(impact.zone_name(zone)));
        }
        let bar = |(from, until): (u64, u64)| {
            let texts = vec![length(until.saturating_sub(from))];
            Bar { from: time(from), until: time(until), fill: LEGEND[kind].0, texts, spills: true }
        };
        Lane { label, bars: spans.into_iter().take(BARS_MAX).map(bar).collect() }
    };
    (all.into_iter().map(lane).collect(), left_out)
}

/// Rows for the first locks, those that were lost first. Holders at the same time get a row each.
fn lock_lanes(seed: RecordedSeed<'_>) -> Vec<Lane> {
    let RecordedSeed { scenario, document, servers } = seed;
    let mut keys: Vec<(u32, &String)> = (0..).zip(&servers.keys).collect();
    keys.order_by_key(|(_, name)| servers.impact.locks_lost.iter().all(|it| it.key != **name));
    let bar = |it: &locks::Tenure| {
        let texts = vec![host_in_zone(scenario, it.host), scenario.node_label(it.host)];
        Bar { from: time(it.from), until: time(it.until), fill: HOLDS, texts, spills: false }
    };
    let lanes = |(key, name): (u32, &String)| {
        let mut lanes: Vec<Lane> = Vec::new();
        for bar in locks::tenures(servers, key, document.duration).iter().take(BARS_MAX).map(bar) {
            match lanes
                .iter_mut()
                .find(|it| it.bars.last().is_some_and(|last| last.until <= bar.from))
            {
                Some(lane) => lane.bars.push(bar),
                None => {
                    let number = if lanes.is_empty() {
                        String::new()
                    } else {
                        format!(" ({})", lanes.len() + 1)
                    };
                    lanes.push(Lane {
                        label: format!("lock {}{number}", row_name(name)),
                        bars: vec![bar],
                    });
                }
            }
        }
        lanes.truncate(HOLDER_LANES);
        Some(lanes).filter(|it| !it.is_empty())
    };
    keys.into_iter().filter_map(lanes).take(LOCK_LANES).flatten().collect()
}
