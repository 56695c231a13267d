//! The chart of a federation: when the clients within and between its datacenters had an outage.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{Nanos, seconds};
use uwasa_sim_engine::results::words::length;
use uwasa_sim_summary::Summary;

use crate::axis::Axis;
use crate::chart::{Bar, Chart, Fill, Lane, Lanes, VERMILLION};
use crate::client_tables::Route;
use crate::figures::Figure;
use crate::flags;

const OUTAGE: Fill = Fill(VERMILLION, 1.0);
const LANES_MAX: usize = 12;
const BARS_MAX: usize = 600;

/// The label of a row, and its outages.
type Row = (String, Vec<(Nanos, Nanos)>);

/// Shows the seed with the longest outages; `None`: there are no clients.
pub(crate) fn figure(summary: &Summary<'_>) -> Option<Figure> {
    let root = summary.root();
    let total = |rows: &[Row]| {
        rows.iter().flat_map(|it| &it.1).map(|(from, until)| until - from).sum::<Nanos>()
    };
    let seeds =
        root.outcome.seeds.iter().enumerate().map(|(index, seed)| (seed, rows(summary, index)));
    let (seed, mut rows) = seeds.rev().max_by_key(|(_, rows)| total(rows))?;
    rows.first()?;
    let mut caption = format!(
        "Seed {seed}, which has the longest outages. A bar lasts while at least one client has failed requests or wrong \
         answers. An empty row had no outage. The faults of the WAN are marked."
    );
    if rows.len() > LANES_MAX {
        rows.order_by_key(|(_, periods)| periods.is_empty());
        caption += &format!(" The tables have {} more rows.", rows.len() - LANES_MAX);
    }
    let bar = |(from, until): (Nanos, Nanos)| {
        let texts = vec![length((until - from) / 1_000)];
        Bar { from: seconds(from), until: seconds(until), fill: OUTAGE, texts, spills: true }
    };
    let lane = |(label, periods): Row| Lane {
        label,
        bars: periods.into_iter().take(BARS_MAX).map(bar).collect(),
    };
    let rows = rows.into_iter().take(LANES_MAX).map(lane).collect();
    let chart = Chart {
        x: Axis::to("time in seconds", seconds(root.scenario.duration)),
        y: Axis::to(&format!("what clients saw in seed {seed}"), 1.0),
        flags: flags::of(summary.spec.for_seed(*seed).root()),
        lanes: Lanes { rows, legend: vec![(OUTAGE, "outage")], ..Lanes::default() },
        ..Chart::default()
    };
    Some(Figure { stem: "outages".into(), title: "Outages".into(), caption, chart: Some(chart) })
}

/// The datacenters that have clients of their own, then the routes, in the seed at this position.
fn rows(summary: &Summary<'_>, index: usize) -> Vec<Row> {
    let mut rows = Vec::new();
    for pool in &summary.datacenters {
        let Some(writes) = crate::zones::measured(pool) else { continue };
        let mut periods: Vec<(Nanos, Nanos)> = Vec::new();
        for it in writes.seeds[index].impact.outages.iter().filter(|it| !it.is_negligible()) {
            let (from, until) = (it.from * 1_000, it.until * 1_000);
            match periods.last_mut().filter(|last| last.1 >= from) {
                Some(last) => last.1 = last.1.max(until),
                None => periods.push((from, until)),
            }
        }
        rows.push((format!("within {}", pool.scenario.name), periods));
    }
    for it in Route::all(summary) {
        rows.push((it.heading(), it.pool.results[index].routes[it.figures.index].periods.clone()));
    }
    rows
}
