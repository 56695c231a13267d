//! The convergence curves of a sweep: what a row keeps of how its events spread, and the charts that overlay the points.

use serde::{Deserialize, Serialize};
use uwasa_core::collections::Order as _;
use uwasa_sim_base::{csv, reached, seconds, sorted};
use uwasa_sim_engine::results::Run;
use uwasa_sim_engine::results::metrics::EventSpread;
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_report::plot::{Axis, Line, Plot, Stroke, claim};
use uwasa_sim_scenario::{Spec, named, short};

use super::grid::Grid;
use super::overview::POINTS_MAX;

/// The data of all curves.
pub(super) const CSV: &str = "convergence.csv";
/// The most names of events in a datacenter whose curves a row keeps.
const EVENTS_MAX: usize = 3;
/// A chart has no more colours than this.
const CURVES_MAX: usize = 6;
/// The most charts, over all events and all values of the other axes.
const CHARTS_MAX: usize = 12;
/// The time axis reaches at least this far, so that the marks of the claim have room.
const END_MIN: f64 = 2.2;

/// The shares of the nodes whose times are kept, in percent. They include those of `t50`, `t95`, `t99` and `t100`.
fn levels() -> impl Iterator<Item = u8> {
    (1..=100).filter(|it| it % 2 == 0 || *it >= 95)
}

/// How the events of one name spread in one run.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Curve {
    /// Only a federation has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    datacenter: Option<String>,
    event: String,
    /// Seconds after the sending, and the percentage of the nodes that had the event by then. Both ascend.
    points: Vec<(f64, u8)>,
}

impl Curve {
    /// The curves of the events that were sent first.
    pub(super) fn all(spec: &Spec, run: &Run) -> Vec<Self> {
        let mut all = Vec::new();
        for (pool, result) in spec.datacenters.iter().zip(&run.datacenters) {
            let mut names: Vec<&str> = Vec::new();
            for EventSpread { name, .. } in &result.events {
                names.extend(
                    (names.len() < EVENTS_MAX && !names.contains(&&**name)).then_some(&**name),
                );
            }
            all.extend(names.into_iter().map(|name| Self {
                datacenter: spec.wan.as_ref().map(|_| pool.name.clone()),
                event: name.into(),
                points: points(&Vec::from_iter(result.events.iter().filter(|it| it.name == name))),
            }));
        }
        all
    }

    /// When `percent` of the nodes had the event; `None`: never.
    fn time(&self, percent: u8) -> Option<f64> {
        self.points.iter().find(|it| it.1 >= percent).map(|it| it.0)
    }

    fn name(&self) -> EventName {
        (self.datacenter.clone(), self.event.clone())
    }
}

/// The curve of all deliveries of these sendings.
fn points(sendings: &[&EventSpread]) -> Vec<(f64, u8)> {
    let mut delays = Vec::from_iter(sendings.iter().flat_map(|it| &it.delays).copied());
    delays.order();
    let audience = sendings.iter().map(|it| it.audience).fold(0, u32::saturating_add);
    let point = |it| Some((seconds(reached(&delays, audience, 10 * u32::from(it))?), it));
    let all = Vec::from_iter(levels().map_while(point));
    all.chunk_by(|one, next| one.0 >= next.0).filter_map(|it| it.last().copied()).collect()
}

/// A datacenter and the name of an event in it.
type EventName = (Option<String>, String);

/// How one event spread at one point of the grid.
struct Spread {
    point: usize,
    name: EventName,
    /// For each of [`levels`], the time of the median and of the worst seed; `None`: never.
    times: Vec<[Option<f64>; 2]>,
}

impl Spread {
    /// The corners of the median or of the worst curve. A whole one goes on until the time `end`. Any other one stops at its last step,
    /// because the run may have ended there.
    fn staircase(&self, which: usize, end: f64) -> Vec<(f64, f64)> {
        let (mut corners, mut height) = (vec![(0.0, 0.0)], 0.0);
        for (time, level) in self.times.iter().map_while(|it| it[which]).zip(levels()) {
            corners.extend([(time, height), (time, f64::from(level))]);
            height = f64::from(level);
        }
        corners.extend(self.times.iter().all(|it| it[which].is_some()).then_some((end, height)));
        corners
    }
}

/// Collects the curves of a sweep's rows in order. It keeps single runs only for the current point.
#[derive(Default)]
pub(super) struct Convergence {
    runs: Vec<Curve>,
    spreads: Vec<Spread>,
    /// Some run sent an event, but was stored by a release that kept no curves. The others alone would give a wrong median.
    pub(super) lacks_curves: bool,
}

impl Convergence {
    /// Adds a run of the current point.
    pub(super) fn add(&mut self, curves: &[Curve], has_events: bool) {
        self.lacks_curves |= has_events && curves.is_empty();
        self.runs.extend(curves.iter().cloned());
    }

    pub(super) fn end_point(&mut self, point: usize, grid: &Grid) {
        let runs = std::mem::take(&mut self.runs);
        if grid.len() > POINTS_MAX {
            return;
        }
        for name in distinct(runs.iter().map(Curve::name)) {
            let own = Vec::from_iter(runs.iter().filter(|it| it.name() == name));
            let times = levels().map(|level| Quantiles::of(own.iter().map(|it| it.time(level))));
            let times = times.map(|it| [it.median, it.max]).collect();
            self.spreads.push(Spread { point, name, times });
        }
    }

    fn spreads(&self) -> &[Spread] {
        if self.lacks_curves { &[] } else { &self.spreads }
    }

    /// The text of [`CSV`]; `None`: there are no curves.
    pub(super) fn csv(&self, grid: &Grid) -> Option<String> {
        self.spreads().first()?;
        let mut text = String::from_iter(grid.0.iter().map(|it| csv::text(&it.key) + ","));
        text += "datacenter,event,nodes (%),median (s),worst (s)\n";
        for Spread { point, name: (datacenter, event), times } in self.spreads() {
            let axes =
                String::from_iter(grid.point(*point).0.iter().map(|it| csv::written(&it.1) + ","));
            let [datacenter, event] =
                [datacenter.as_deref().unwrap_or_default(), event].map(csv::text);
            for (level, times) in levels().zip(times) {
                let times = times.map(|it| it.map(csv::number).unwrap_or_default()).join(",");
                text += &format!("{axes}{datacenter},{event},{level},{times}\n");
            }
        }
        Some(text)
    }

    /// A chart for each event and each combination of the other axes, with a curve for each value of the last axis. Each comes
    /// with the name of its event, and has no name for its files yet.
    pub(super) fn charts(&self, axes: &Grid) -> Vec<(String, Plot)> {
        let Some((last, others)) = axes.0.split_last() else { return Vec::new() };
        let (values, others) = (last.values.len(), Grid(others.to_vec()));
        // Of too many values, the chart has the first, the last, and others at even distances.
        let drawn = values.min(CURVES_MAX);
        let chosen = Vec::from_iter((0..drawn).map(|it| it * (values - 1) / (drawn - 1).max(1)));
        let mut panels =
            distinct(self.spreads().iter().map(|it| (it.name.clone(), it.point / values)));
        let omitted = panels.len().saturating_sub(CHARTS_MAX);
        panels.truncate(CHARTS_MAX);
        let mut caption =
            String::from("Solid: the median. Dotted: the worst seed. Diamonds: Serf's claim.");
        caption.extend((drawn < values).then(|| format!(" {drawn} of {values} values.")));
        caption.extend((omitted > 0).then(|| format!(" {CSV} has {omitted} more such charts.")));
        let chart = |(name, panel): (EventName, usize)| {
            let own =
                self.spreads().iter().filter(|it| it.name == name && it.point / values == panel);
            let colored = own.filter_map(|it| {
                Some((chosen.iter().position(|at| *at == it.point % values)?, it))
            });
            let colored = Vec::from_iter(colored);
            let (x, end) = time_axis(&Vec::from_iter(colored.iter().map(|it| it.1)));
            let mut lines = Vec::new();
            for (color, it) in colored {
                let label = format!(
                    "{} = {}",
                    short(&last.key, 24),
                    short(&last.values[it.point % values], 24)
                );
                lines.push(Line {
                    label,
                    points: it.staircase(0, end),
                    color,
                    stroke: Stroke::Solid,
                });
                lines.push(Line {
                    label: String::new(),
                    points: it.staircase(1, end),
                    color,
                    stroke: Stroke::Dotted,
                });
            }
            let place = name
                .0
                .as_ref()
                .map_or("the cluster".into(), |it| format!("datacenter {}", named(it)));
            let mut title = format!("Event “{}” reaches {place}", named(&name.1));
            title.extend(others.0.first().map(|_| format!(" at {}", others.point(panel))));
            let y = Axis::percent("nodes that have the event");
            let (stem, subtitle, marks) = (String::new(), caption.clone(), claim().into());
            (name.1, Plot { stem, title, subtitle, x, y, lines, band: None, marks })
        };
        panels.into_iter().map(chart).collect()
    }
}

/// The axis and its end. It is logarithmic if the fastest curve would otherwise lie on the other axis.
fn time_axis(spreads: &[&Spread]) -> (Axis, f64) {
    let label = "seconds since the event was sent";
    let all = spreads.iter().flat_map(|it| &it.times).flatten().flatten();
    let end = all.fold(END_MIN, |end, it| end.max(1.1 * it));
    let half = levels().position(|it| it == 50).unwrap_or(0);
    let halves = sorted(spreads.iter().filter_map(|it| it.times[half][0]).filter(|it| *it > 0.0));
    match halves.first().filter(|it| **it < end / 50.0) {
        Some(fastest) => {
            // The labels of the marks need space to their right, also on a phone.
            let end = (1.5 * end).max(60.0);
            (Axis::logarithmic(&format!("{label} (log scale)"), fastest / 5.0, end, false), end)
        }
        // The axis ends at a round number, and the curves must reach it.
        None => (Axis::fitting(label, end), 2.0 * end),
    }
}

/// Each item once, in the order of their first occurrence.
fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut all = Vec::new();
    for item in items {
        all.extend((!all.contains(&item)).then_some(item));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn collected(axes: &[&str], lacking: Option<usize>) -> (Convergence, Grid) {
        let grid = Grid(axes.iter().map(|it| it.parse().unwrap()).collect());
        let mut all = Convergence::default();
        for point in 0..grid.len() {
            for points in [vec![(0.1, 50), (0.2, 100)], vec![(0.3, 100)], vec![(0.5, 96)]] {
                let curve = [Curve { datacenter: None, event: "=e".into(), points }];
                all.add(if lacking == Some(point) { &[] } else { &curve }, true);
            }
            all.end_point(point, &grid);
        }
        (all, grid)
    }

    #[test]
    fn a_seed_that_misses_a_node_keeps_the_worst_curve_below_all() {
        let (all, grid) = collected(&["loss=0,0.5"], None);
        let text = all.csv(&grid).unwrap();
        assert!(text.contains("\n0.5,,'=e,96,0.3,0.5\n0.5,,'=e,97,0.3,\n"), "{text}");
        let tops = all.charts(&grid)[0]
            .1
            .lines
            .iter()
            .map(|it| it.points.last().unwrap().1.to_string())
            .collect::<Vec<_>>();
        assert_eq!(tops, ["100", "96", "100", "96"]);
    }

    #[test]
    fn a_long_axis_keeps_its_ends_and_the_other_axes_get_a_chart_each() {
        let (all, grid) = collected(&["nodes=4,8", "n=1,2,3,4,5,6,7,8,9"], None);
        let [_, (_, second)] = &all.charts(&grid)[..] else { panic!("two charts") };
        assert_eq!(second.title, "Event “=e” reaches the cluster at nodes=8");
        let labels = Vec::from_iter(second.lines.iter().step_by(2).map(|it| &it.label[4..]));
        assert_eq!(labels, ["1", "2", "4", "5", "7", "9"]);
    }

    #[test]
    fn rows_without_curves_leave_no_chart_of_the_others() {
        let (all, grid) = collected(&["loss=0,0.5"], Some(1));
        assert!(all.charts(&grid).is_empty() && all.csv(&grid).is_none());
    }
}
