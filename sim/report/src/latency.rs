//! The chart of how long the clients' requests took over time, in the seed that the report shows.

use uwasa_sim_base::seconds;
use uwasa_sim_engine::results::metrics::{Interval, Latencies};
use uwasa_sim_scenario::{Measure, Nanos};
use uwasa_sim_summary::PoolSummary;

use super::axis::{Axis, round_up};
use super::canvas::Color;
use super::chart::{BLUE, Band, Chart, Curve, GREEN, ORANGE, PURPLE, SKY, Stroke, VERMILLION};
use super::figures::Figure;
use super::{flags, timeline};

pub(super) const STEM: &str = "servers-latency";
const TITLE: &str = "Latency";
const KINDS: [(Measure, Color); 5] = [
    (Measure::WriteLatency, BLUE),
    (Measure::ReadLatency, GREEN),
    (Measure::WatchLatency, PURPLE),
    (Measure::DnsLatency, ORANGE),
    (Measure::HttpLatency, SKY),
];
/// The axis is logarithmic if the slowest request took so many times as long as the usual one.
const SPREAD: f64 = 20.0;
/// Where a logarithmic axis starts at the lowest, in milliseconds.
const FLOOR: f64 = 0.1;

fn millis(time: Nanos) -> f64 {
    1e3 * seconds(time)
}

/// `None`: no request has ended after the startup.
pub(super) fn figure(pool: &PoolSummary<'_>) -> Option<Figure> {
    let (scenario, index) = (pool.shown_scenario(), pool.shown_index()?);
    let (seed, all) =
        (pool.results[index].seed, &pool.writes.as_ref()?.seeds.get(index)?.latencies);
    let times = all.intervals.values().map(|it| it.slowest.max(it.slowest_failure.unwrap_or(0)));
    let slowest = millis(times.max()?).max(FLOOR);
    let answered = all.intervals.values().filter(|it| it.succeeded > 0);
    let fastest = answered.map(|it| mean(it).max(FLOOR)).fold(slowest, f64::min);
    let (mut curves, mut bands) = (Vec::new(), Vec::new());
    for (measure, color) in KINDS {
        let mut label = measure.label().to_owned();
        for points in stretches(all, measure) {
            let line = points.iter().map(|(at, it)| (*at, mean(it))).collect();
            let label = std::mem::take(&mut label);
            curves.push(Curve { label, points: line, color, stroke: Stroke::Solid, width: 2.6 });
            let points = points
                .iter()
                .map(|(at, it)| (*at, millis(it.fastest), millis(it.slowest)))
                .collect();
            bands.push(Band { label: String::new(), points, color });
        }
    }
    let mut label = "failed or timed out".to_owned();
    for (&(_, interval), it) in &all.intervals {
        let Some(time) = it.slowest_failure else { continue };
        let points = ends(all, interval).map(|at| (at, millis(time))).into();
        let label = std::mem::take(&mut label);
        curves.push(Curve { label, points, color: VERMILLION, stroke: Stroke::Solid, width: 6.0 });
    }
    let what = format!("milliseconds per request in seed {seed}");
    let y = if slowest > SPREAD * fastest {
        Axis::logarithmic(&format!("{what} (log scale)"), fastest / 2.0, 2.0 * slowest, false)
    } else {
        Axis::to(&what, round_up(1.1 * slowest))
    };
    let chart = Chart {
        title: "Latency of the clients' requests".into(),
        subtitle: format!("{}, seed {seed}", scenario.name),
        x: Axis::to("time in seconds", seconds(scenario.duration)),
        y,
        curves,
        bands,
        flags: flags::of(scenario),
        ..Chart::default()
    };
    let caption = format!(
        "One run, seed {seed}, in all zones. Each line is the mean time of the successful requests that began at that moment, and \
         its band reaches from the fastest to the slowest. A thick red mark is the longest time until a request failed. Requests \
         during the startup are left out.{}",
        timeline::marked(scenario)
    );
    Some(Figure { stem: STEM.into(), title: TITLE.into(), caption, chart: Some(chart) })
}

fn mean(it: &Interval) -> f64 {
    millis(it.total / it.succeeded.max(1))
}

fn ends(all: &Latencies, interval: u64) -> [f64; 2] {
    [interval, interval + 1].map(|it| seconds(it.saturating_mul(all.step)))
}

/// Both ends of each interval with a success. A stretch ends where all requests failed, so that no line crosses an outage.
fn stretches(all: &Latencies, measure: Measure) -> Vec<Vec<(f64, Interval)>> {
    let intervals = Vec::from_iter(all.intervals.range((measure, 0)..=(measure, u64::MAX)));
    let stretches = intervals.split(|(_, it)| it.succeeded == 0).filter(|it| !it.is_empty());
    let points = |(key, it): &(&(Measure, u64), &Interval)| ends(all, key.1).map(|at| (at, **it));
    stretches.map(|it| it.iter().flat_map(points).collect()).collect()
}
