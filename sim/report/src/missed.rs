//! The first missed expectation, with which a page opens, and the charts of its own figure.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{count, counted, percent, seconds};
use uwasa_sim_engine::results::metric_table::{FALSE_FAILURES, SERVER_PEAK, Unit};
use uwasa_sim_scenario::{ExpectKind, Measure, Scale};
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::outcome::{ExpectOutcome, Miss};

use super::axis::{Axis, round_up};
use super::chart::{BLUE, Bar, Chart, Curve, Fill, Flag, Lane, Lanes, Mark, Stroke, VERMILLION};
use super::expectations::{Subject, brief};
use super::figures::{Figure, POINTS_MAX, event_title};
use super::markup::{Page, escape};
use super::{flags, latency, missed_views, missing, split, timeline, writes, zones};

/// The names of the charts that only a miss has.
pub(super) const BY_SEED: &str = "missed";
pub(super) const TRAFFIC: &str = "servers-traffic";
/// Most seeds with a row in the chart.
const SEEDS_DRAWN: usize = 8;
const MISSED: Fill = Fill(VERMILLION, 1.0);
const MET: Fill = Fill(BLUE, 0.85);

pub(super) struct Missed<'a> {
    pool: &'a PoolSummary<'a>,
    index: usize,
    subject: Subject<'a>,
    outcome: &'a ExpectOutcome,
}

impl<'a> Missed<'a> {
    /// `None` also if an invariant is violated, because the page is then about that seed.
    pub(super) fn first(pool: &'a PoolSummary<'a>) -> Option<Self> {
        let index = pool.outcome.expects.iter().position(|it| !it.met)?;
        let (subject, outcome) =
            (*Subject::all(pool.scenario).get(index)?, &pool.outcome.expects[index]);
        let is_sound = pool.outcome.invariants.iter().all(|it| it.fail == 0);
        is_sound.then_some(Self { pool, index, subject, outcome })
    }

    /// What was expected and what was measured. `place` names its datacenter, if there are several.
    pub(super) fn statement(&self, page: &mut Page, place: &str) {
        let ExpectOutcome { expected, measured, held, seeds, misses, .. } = self.outcome;
        page.raw(format_args!(
            "<p class=\"missed\"><b>Expected{}: {}</b>\n",
            escape(place),
            escape(expected)
        ));
        let text = match misses.first() {
            Some(first) if *seeds > 1 => {
                format!("Met in {held} of {seeds} seeds. Seed {}: {}.", first.seed, first.measured)
            }
            _ => format!("Measured: {measured}."),
        };
        page.element("span", &text);
        let more = self.pool.outcome.expects.iter().filter(|it| !it.met).count() - 1;
        if more > 0 {
            page.element("small", &format!("{} missed too.", counted(more, "more expectation")));
        }
        page.raw("</p>\n");
    }

    /// Adds its charts to those of the report, and returns the names of those that show it. The first one shows the limit and
    /// the miss, if any does.
    pub(super) fn charts(&self, figures: &mut Vec<Figure>) -> Vec<String> {
        figures.extend(self.traffic());
        let over_time = self.over_time(figures);
        let figure = figures.iter_mut().find(|it| Some(&it.stem) == over_time.as_ref());
        let shows_miss = figure.is_some_and(|it| self.add_limits(it));
        let by_seed = self.by_seed().filter(|_| !shows_miss || self.pool.results.len() > 1);
        let own = by_seed.or_else(|| missed_views::figure(self.pool, self.index));
        let mut stems = Vec::from_iter(over_time);
        if let Some(own) = own.or_else(|| self.verdicts().filter(|_| !shows_miss)) {
            stems.insert(usize::from(shows_miss), own.stem.clone());
            figures.push(own);
        }
        stems
    }

    /// The name of the chart that shows how its figure came about.
    fn over_time(&self, figures: &[Figure]) -> Option<String> {
        let of_event;
        let stems: &[&str] = match self.subject {
            // The charts of events and queries count all live nodes.
            Subject::Gossip(it) if it.of_reachable => &[],
            Subject::Gossip(it) => {
                if let ExpectKind::EventCoverage { event, .. } = &it.kind {
                    of_event =
                        [figures.iter().find(|it| it.title == event_title(event))?.stem.as_str()];
                    &of_event
                } else {
                    charts_of_gossip(&it.kind)
                }
            }
            Subject::Failover(_) => &[writes::STEM, zones::STEM],
            Subject::Objective(it) if it.measure == Measure::FewestInstances => &[],
            Subject::Objective(it)
                if it.measure.scale() == Scale::Latency
                    || it.measure == Measure::RequestsFailed =>
            {
                &[latency::STEM]
            }
            Subject::Objective(_) => &[zones::STEM],
            Subject::Traffic(_) | Subject::Figure(..) => &[TRAFFIC],
        };
        let is_drawn =
            |stem: &&&str| figures.iter().any(|it| it.stem == **stem && it.chart.is_some());
        stems.iter().find(is_drawn).map(|it| (*it).to_owned())
    }

    /// Draws the limits into that chart, and returns whether it then shows the miss. The curves of gossip do not, because they
    /// cover all seeds, of which most may have met the expectation.
    fn add_limits(&self, figure: &mut Figure) -> bool {
        if let Subject::Gossip(expect) = self.subject {
            self.add_deadline(&expect.kind, figure);
            return false;
        }
        let (stem, Some(chart)) = (&figure.stem, &mut figure.chart) else { return false };
        let mut is_drawn = false;
        for limit in self.subject.bounds().into_iter().flatten() {
            let label = format!("limit: {}", brief(Some(limit), self.subject.unit()));
            if stem == writes::STEM && limit <= chart.x.end {
                chart.flags.push(Flag::at(label, limit));
                is_drawn = true;
            } else if stem == latency::STEM && self.subject.unit() == Unit::Latency {
                is_drawn |= add_limit(chart, label, 1e3 * limit);
            } else if stem == TRAFFIC {
                is_drawn |= add_limit(chart, label, limit);
            }
        }
        is_drawn
    }

    /// Draws the time by which an expectation about gossip had to be met.
    fn add_deadline(&self, kind: &ExpectKind, figure: &mut Figure) {
        let (Some(chart), Some(time)) = (&mut figure.chart, self.subject.due()) else { return };
        let mut limit = brief(Some(time), Unit::Seconds);
        if let ExpectKind::EventCoverage { coverage_ppm, .. }
        | ExpectKind::Detected { coverage_ppm, .. } = kind
        {
            limit = format!("{} within {limit}", percent(*coverage_ppm));
            // The models, the lower bound and the marks of Serf's claim would be taken for the limit.
            chart.curves.retain(|it| it.stroke == Stroke::Solid);
            chart.marks =
                vec![Mark { label: "required".into(), at: (time, f64::from(*coverage_ppm) / 1e4) }];
            figure.caption = format!(
                "The lines show the share of the {} over all seeds, so they may hide the seeds that missed.",
                chart.y.label
            );
        }
        let ExpectOutcome { misses, seeds, .. } = self.outcome;
        let label =
            format!("limit: {limit}, missed in {} of {}", misses.len(), counted(*seeds, "seed"));
        if time > chart.x.end {
            figure.caption += &format!(" The limit, {limit}, lies beyond the axis.");
        } else if chart.lanes.rows.is_empty() {
            chart.curves.push(limit_line(label, [(time, 0.0), (time, chart.y.end)]));
        } else {
            chart.flags.push(Flag::at(format!("limit: {limit}, missed"), time));
            chart.flags.order_by(|one, other| one.x.total_cmp(&other.x));
        }
    }

    /// What the busiest server sent in each second of the seed that is shown, if that is the missed figure.
    fn traffic(&self) -> Option<Figure> {
        let after = match self.subject {
            Subject::Traffic(it) => seconds(it.after),
            Subject::Figure(_, it) if it.name.metric == SERVER_PEAK => 0.0,
            Subject::Gossip(_)
            | Subject::Failover(_)
            | Subject::Objective(_)
            | Subject::Figure(..) => return None,
        };
        let (scenario, index) = (self.pool.shown_scenario(), self.pool.shown_index()?);
        let (seed, peaks) = (self.pool.results[index].seed, self.pool.server_peaks.get(index)?);
        let step = peaks.len().div_ceil(POINTS_MAX).max(1);
        let points = peaks
            .chunks(step)
            .enumerate()
            .map(|(at, it)| (count(at * step), it.iter().copied().max().unwrap_or(0) as f64));
        let points = Vec::from_iter(points);
        // The startup does not count, and must not flatten the rest.
        let counted = points.iter().filter(|(at, _)| at + count(step) > after).map(|it| it.1);
        let top = counted.chain(self.subject.bounds().into_iter().flatten()).fold(1.0, f64::max);
        let mut flags = flags::of(scenario);
        flags.extend((after > 0.0).then(|| Flag::at("the limit applies".into(), after)));
        flags.order_by(|one, other| one.x.total_cmp(&other.x));
        let title = "Traffic of a server";
        let chart = Chart {
            title: title.into(),
            subtitle: format!("{}, seed {seed}", scenario.name),
            x: Axis::to("time in seconds", seconds(scenario.duration)),
            y: Axis::to(
                &format!("B/s sent by the busiest server in seed {seed}"),
                round_up(1.1 * top),
            ),
            curves: vec![Curve {
                label: "busiest server".into(),
                points,
                color: BLUE,
                stroke: Stroke::Solid,
                width: 2.2,
            }],
            flags,
            ..Chart::default()
        };
        let caption = format!(
            "One run, seed {seed}. The line is the most that any server sent in one second: gossip, Raft and RPC. It is cut off \
             at the top where the limit does not yet apply.{}",
            timeline::marked(scenario)
        );
        Some(Figure { stem: TRAFFIC.into(), title: title.into(), caption, chart: Some(chart) })
    }

    /// The figure in the seed at this position; `None`: it never happened, or was not measured.
    fn value(&self, seed: usize) -> Option<f64> {
        let Self { pool, index, .. } = *self;
        match self.subject {
            Subject::Gossip(it) if matches!(it.kind, ExpectKind::NoFalseFailures) => {
                pool.values[seed].get(FALSE_FAILURES)
            }
            Subject::Objective(it) if !it.measure.is_time() => {
                let impact = &pool.writes.as_ref()?.seeds.get(seed)?.impact;
                impact
                    .reading(it.measure, it.zone.as_deref(), it.subject.as_deref())
                    .sample(it.measure)
                    .value()
            }
            Subject::Gossip(_) | Subject::Failover(_) | Subject::Objective(_) => {
                pool.results[seed].verdicts.get(index)?.at.map(seconds)
            }
            Subject::Traffic(it) => Some(it.peak(pool.server_peaks.get(seed)?) as f64),
            Subject::Figure(..) => pool.results[seed].bounded.get(&index)?.value(),
        }
    }

    /// A bar for each of the worst seeds, beside the limit. `None`: the expectation has no figure.
    fn by_seed(&self) -> Option<Figure> {
        self.outcome.figures.as_ref()?;
        let (unit, results) = (self.subject.unit(), &self.pool.results);
        let has_held =
            |seed: usize| results[seed].verdicts.get(self.index).is_some_and(|it| it.held);
        let mut seeds = Vec::from_iter((0..results.len()).map(|seed| (seed, self.value(seed))));
        // A seed that meets the expectation without a figure had no case for it, such as a leader that was never lost.
        seeds.retain(|(seed, value)| value.is_some() || !has_held(*seed));
        let sign = if self.subject.is_lower_worse() { 1.0 } else { -1.0 };
        let rank = |value: Option<f64>| value.map_or(f64::NEG_INFINITY, |it| sign * it);
        seeds.order_by(|one, two| {
            has_held(one.0).cmp(&has_held(two.0)).then(rank(one.1).total_cmp(&rank(two.1)))
        });
        seeds.truncate(SEEDS_DRAWN);
        let (scale, symbol) = if unit == Unit::Share { (100.0, "%") } else { (1.0, unit.symbol()) };
        let [least, most] = self.subject.bounds();
        let limits = Vec::from_iter(least.into_iter().chain(most.or(self.subject.deadline())));
        let top =
            seeds.iter().filter_map(|it| it.1).chain(limits.iter().copied()).fold(0.0, f64::max);
        let end = if top > 0.0 { round_up(1.15 * scale * top) } else { 1.0 };
        let lane = |&(seed, value): &(usize, Option<f64>)| {
            let fill = if has_held(seed) { MET } else { MISSED };
            let lacks_sample = self.subject.lacks_sample(self.pool, seed);
            let texts = vec![self.subject.in_brief(value, lacks_sample)];
            let bar = Bar {
                from: 0.0,
                until: value.map_or(f64::INFINITY, |it| scale * it),
                fill,
                texts,
                spills: true,
            };
            Lane { label: format!("seed {}", results[seed].seed), bars: vec![bar] }
        };
        let rows = Vec::from_iter(seeds.iter().map(lane));
        let is_drawn = |(fill, _): &(Fill, &str)| rows.iter().any(|it| it.bars[0].fill == *fill);
        let legend = [(MISSED, "missed"), (MET, "met")].into_iter().filter(is_drawn).collect();
        let which = if rows.len() < results.len() {
            format!("the {} worst of {} seeds", rows.len(), results.len())
        } else {
            "each seed".into()
        };
        let limit = |it: &f64| Flag::at(format!("limit: {}", brief(Some(*it), unit)), scale * it);
        let title = "The missed figure by seed";
        let chart = Chart {
            title: title.into(),
            subtitle: self.outcome.expected.clone(),
            x: Axis::to(if symbol == "s" { "seconds" } else { symbol }, end),
            y: Axis::to(&format!("the figure in {which}"), 1.0),
            flags: limits.iter().map(limit).collect(),
            lanes: Lanes { rows, legend, ..Lanes::default() },
            ..Chart::default()
        };
        let caption = format!(
            "Expected: {}. A bar is the figure of one seed. One that fills its row has no value.",
            self.outcome.expected
        );
        Some(Figure { stem: BY_SEED.into(), title: title.into(), caption, chart: Some(chart) })
    }

    /// For an expectation about gossip that has no figure: a bar for each seed that missed it, which ends when the seed was judged.
    fn verdicts(&self) -> Option<Figure> {
        let Subject::Gossip(_) = self.subject else { return None };
        let ExpectOutcome { expected, misses, seeds, .. } = self.outcome;
        let due = self.subject.due();
        let until = due.unwrap_or_else(|| seconds(self.pool.scenario.duration));
        let lane = |miss: &Miss| {
            let first_part = miss.measured.split([';', ',']).next().unwrap_or_default();
            let texts = [&miss.measured, first_part, "missed"].map(String::from).into();
            let bars = vec![Bar { from: 0.0, until, fill: MISSED, texts, spills: false }];
            Lane { label: format!("seed {}", miss.seed), bars }
        };
        let rows = misses.iter().take(SEEDS_DRAWN).map(lane).collect();
        let limit = |it| Flag::at(format!("limit: {}, missed", brief(Some(it), Unit::Seconds)), it);
        let title = "The seeds that miss the expectation";
        let chart = Chart {
            title: title.into(),
            subtitle: expected.clone(),
            x: Axis::to("time in seconds", round_up(until.max(0.001))),
            y: Axis::to(&format!("missed in {} of {}", misses.len(), counted(*seeds, "seed")), 1.0),
            flags: Vec::from_iter(due.map(limit)),
            lanes: Lanes { rows, legend: vec![(MISSED, "missed")], ..Lanes::default() },
            ..Chart::default()
        };
        let caption = format!("Expected: {expected}. A bar says what was measured in one seed.");
        Some(Figure { stem: BY_SEED.into(), title: title.into(), caption, chart: Some(chart) })
    }
}

/// The charts that can show an expectation about gossip, the best first.
const fn charts_of_gossip(kind: &ExpectKind) -> &'static [&'static str] {
    match kind {
        ExpectKind::EventCoverage { .. } | ExpectKind::ToldOnce { .. } => &["convergence"],
        ExpectKind::Detected { .. } => &["detection"],
        ExpectKind::Query { .. } => &["queries"],
        ExpectKind::Coordinates { .. } => &["coordinates"],
        ExpectKind::NoFalseFailures
        | ExpectKind::ConvergedBy { .. }
        | ExpectKind::StateAt { .. }
        | ExpectKind::Status { .. }
        | ExpectKind::JoinedThenFailed { .. } => &[split::STEM, missing::STEM, "view"],
        ExpectKind::Figure(_)
        | ExpectKind::FaultBegins { .. }
        | ExpectKind::Keys { .. }
        | ExpectKind::Tags { .. }
        | ExpectKind::ShutDown { .. }
        | ExpectKind::Queues { .. }
        | ExpectKind::Up { .. } => &[],
    }
}

/// Draws a horizontal line at `limit` if the axis reaches it, and returns whether it does.
fn add_limit(chart: &mut Chart, label: String, limit: f64) -> bool {
    let fits = limit <= chart.y.end;
    chart.curves.extend(fits.then(|| limit_line(label, [(0.0, limit), (chart.x.end, limit)])));
    fits
}

fn limit_line(label: String, ends: [(f64, f64); 2]) -> Curve {
    Curve { label, points: ends.into(), color: VERMILLION, stroke: Stroke::Dashed, width: 2.6 }
}
