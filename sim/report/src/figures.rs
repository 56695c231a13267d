//! The figures of a report: what is drawn from the results, and the caption that says how to read it.

use std::collections::BTreeSet;

use uwasa_sim_base::{counted, quantile, reached, seconds, sorted};
use uwasa_sim_engine::results::metrics::{EventSpread, SeedResult};
use uwasa_sim_scenario::named;
use uwasa_sim_summary::PoolSummary;

use super::answers::Topic;
use super::axis::{Axis, round_up};
use super::canvas::Color;
use super::chart::{BLUE, Band, Chart, Curve, GREEN, Mark, ORANGE, PURPLE, Stroke, VERMILLION};
use super::facts::Facts;
use super::stats::{Fan, coverage, fans, staircase};
use super::{coordinates, departures, missing, plot, queries, timeline};

/// Points per curve: more cannot be seen on 1,200 pixels.
pub(super) const POINTS: u32 = 400;
pub(super) const POINTS_MAX: usize = 400;
/// Most events that get a picture of their own.
const EVENTS_MAX: usize = 12;
/// One figure of the report.
#[derive(Clone, Debug)]
pub(super) struct Figure {
    /// File name without ending.
    pub(super) stem: String,
    /// Heading.
    pub(super) title: String,
    /// How to read it; without a chart, why there is none.
    pub(super) caption: String,
    /// What is drawn.
    pub(super) chart: Option<Chart>,
}

impl Figure {
    /// The name and the content of the file with the data of its chart.
    pub(super) fn csv(&self) -> Option<(String, Vec<u8>)> {
        Some((format!("{}.csv", self.stem), self.chart.as_ref()?.csv()?.into_bytes()))
    }

    /// A figure that this run has nothing for.
    pub(super) fn missing(stem: &str, title: &str, why: &str) -> Self {
        Self { stem: stem.into(), title: title.into(), caption: why.into(), chart: None }
    }
}

/// Every figure of a report, in the order of the page.
pub(super) fn all(pool: &PoolSummary<'_>) -> Vec<Figure> {
    let (scenario, results, under_serf) = (pool.shown_scenario(), &pool.results, &pool.under_serf);
    let facts = Facts::new(scenario);
    let mut figures = convergence(&facts, results, under_serf);
    figures.extend(timeline::formation(&facts, scenario, results));
    figures.push(dissemination(&facts, results));
    figures.extend(queries::figure(&facts, results));
    figures.push(departures::detection(&facts, results));
    figures.push(timeline::bytes(&facts, scenario, results));
    figures.push(timeline::view(&facts, scenario, results));
    let topics = Topic::all(scenario, results);
    if topics.iter().any(|it| it.picture(scenario) == missing::STEM) {
        let update = topics.contains(&Topic::Rolling);
        figures.extend(missing::figure(&facts, pool, update));
    }
    figures.extend(coordinates::figure(&facts, scenario, results));
    figures
}

fn convergence(facts: &Facts, results: &[SeedResult], under_serf: &[SeedResult]) -> Vec<Figure> {
    let mut names: Vec<&str> = Vec::new();
    for event in results.iter().flat_map(|result| &result.events) {
        if !names.contains(&event.name.as_str()) && names.len() < EVENTS_MAX {
            names.push(&event.name);
        }
    }
    let title = "Event dissemination";
    if names.is_empty() {
        return vec![Figure::missing("convergence", title, "No user event was sent in this run.")];
    }
    let mut stems = BTreeSet::new();
    names
        .iter()
        .enumerate()
        .map(|(index, name)| {
            let mut stem = String::from("convergence");
            if index > 0 {
                stem = format!("convergence-{}", slug(name));
                while !stems.insert(stem.clone()) {
                    stem.push('x');
                }
            }
            let spreads = [results, under_serf].map(|results| {
                let events = results.iter().flat_map(|result| &result.events);
                events.filter(|event| event.name == *name).collect::<Vec<_>>()
            });
            one_event(facts, results.len(), stem, name, &spreads)
        })
        .collect()
}

fn one_event(
    facts: &Facts,
    seeds: usize,
    stem: String,
    name: &str,
    [spreads, under_serf]: &[Vec<&EventSpread>; 2],
) -> Figure {
    let nodes = median_of(spreads.iter().map(|spread| f64::from(spread.audience))).max(1.0);
    let x = time_axis(spreads, spread_end(facts, nodes, spreads));
    let (mut curves, mut bands) = spread_curves(spreads, &x, BLUE);
    if !under_serf.is_empty() {
        let (mut serf, serf_bands) = spread_curves(under_serf, &x, PURPLE);
        curves[0].label.insert_str(0, "Uwasa's rules, ");
        serf[0].label.insert_str(0, "Serf's rules, ");
        curves.extend(serf);
        bands.extend(serf_bands.into_iter().map(|band| Band { label: String::new(), ..band }));
    }
    if facts.gossips() && nodes > 1.0 {
        let (serf, push) = (facts.serf(nodes), facts.push(nodes));
        let model = |label: &str, share: &dyn Fn(f64) -> f64, color, stroke, width| Curve {
            label: label.into(),
            points: x.grid(POINTS).map(|t| (t, 100.0 * share(t))).collect(),
            color,
            stroke,
            width,
        };
        let serf = model(
            "Serf's convergence calculator",
            &|t| serf.share_at(t),
            VERMILLION,
            Stroke::Dashed,
            2.6,
        );
        let push =
            model("model of Serf's rules", &|t| push.share_at(t), GREEN, Stroke::Dotted, 3.6);
        curves.extend([serf, push]);
    }
    let chart = Chart {
        title: format!("Event “{}” reaches the cluster", named(name)),
        subtitle: facts.setting(seeds),
        x,
        y: Axis::percent(if spreads.iter().any(|it| it.coalescing.is_some()) {
            "nodes whose handlers have run"
        } else {
            "nodes that have the event"
        }),
        curves,
        bands,
        marks: plot::claim().map(|(label, at)| Mark { label, at }).into(),
        ..Chart::default()
    };
    Figure {
        stem,
        title: event_title(name),
        caption: convergence_caption(facts, spreads, !under_serf.is_empty()),
        chart: Some(chart),
    }
}

pub(super) fn event_title(name: &str) -> String {
    format!("Dissemination of the event “{}”", named(name))
}

/// It is logarithmic if the event spreads so fast that its curve would lie on the other axis.
fn time_axis(spreads: &[&EventSpread], end: f64) -> Axis {
    let label = "seconds since the event was sent";
    let half = median_of(
        spreads.iter().filter_map(|it| reached(&it.delays, it.audience, 500).map(seconds)),
    );
    if half <= 0.0 || half > end / 50.0 {
        return Axis::to(label, end);
    }
    let start = half / 5.0;
    // The labels of the marks need space to their right.
    Axis::logarithmic(&format!("{label} (log scale)"), start, end.max(8.0), false)
}

fn spread_curves(spreads: &[&EventSpread], x: &Axis, color: Color) -> (Vec<Curve>, Vec<Band>) {
    let fans = fans(x.grid(POINTS), spreads, |it, t| coverage(&it.delays, it.audience, t));
    fan_curves(&fans, spreads.len(), color)
}

fn convergence_caption(facts: &Facts, spreads: &[&EventSpread], is_compared: bool) -> String {
    let is_coalesced = spreads.iter().any(|it| it.coalescing.is_some());
    let what = if is_coalesced { "run their handlers for the coalesced" } else { "received the" };
    let mut text = format!(
        "The line is the share of nodes that have {what} event, by the time since it was sent"
    );
    if spreads.len() > 1 {
        text.push_str(&format!(
            "; it is the median of {}, and {} within the band",
            counted(spreads.len(), "event"),
            within_band(spreads.len())
        ));
    }
    if is_compared {
        text.push_str(". The second solid line shows the same seeds under Serf's rules");
    }
    text.push_str(
        ". Dashed: Serf's convergence calculator for the same cluster size and loss; it assumes half the protocol's real \
         contact rate. Dotted: the analytic model of Serf's rules, a push epidemic with random timer phases. Neither \
         includes network delay. The diamonds mark the claim “95 % of the nodes in one second, all in two”.",
    );
    if facts.aligned {
        text.push_str(
            " The timers in this run are in lockstep: nodes that started together gossip at the same instant, so the \
             line rises in steps.",
        );
    }
    let never =
        spreads.iter().filter(|it| reached(&it.delays, it.audience, 1_000).is_none()).count();
    if never > 0 {
        text.push_str(&format!(
            " In {never} of {}, some node that was up at the time of sending was never reached.",
            counted(spreads.len(), "event")
        ));
    }
    text
}

/// Where the time axis of an event ends: the marks, the models and nearly all that was measured fit in.
fn spread_end(facts: &Facts, nodes: f64, spreads: &[&EventSpread]) -> f64 {
    let late = sorted(
        spreads
            .iter()
            .filter_map(|spread| reached(&spread.delays, spread.audience, 990).map(seconds)),
    );
    let measured = quantile(&late, 950).unwrap_or(0.0) * 1.1;
    let model = if facts.gossips() { facts.serf(nodes).time_of(0.99).min(30.0) } else { 0.0 };
    round_up(measured.max(model).max(2.2))
}

/// How many runs a band needs before it leaves any out: with fewer, the 5th percentile is the lowest of them.
const BAND_CUTS: usize = 20;

/// What lies within a band.
pub(super) fn within_band(samples: usize) -> &'static str {
    if samples < BAND_CUTS { "all of them lie" } else { "90 % lie" }
}

/// Median and band of fans over `samples` runs.
pub(super) fn fan_curves(
    fans: &[(f64, Fan)],
    samples: usize,
    color: Color,
) -> (Vec<Curve>, Vec<Band>) {
    let several = samples > 1;
    let label =
        if several { format!("median of {}", counted(samples, "run")) } else { "one run".into() };
    let curve = Curve {
        label,
        points: fans.iter().map(|&(x, fan)| (x, fan.mid)).collect(),
        color,
        stroke: Stroke::Solid,
        width: 3.4,
    };
    let band = Band {
        label: if samples < BAND_CUTS { "lowest to highest" } else { "5th to 95th percentile" }
            .into(),
        points: fans.iter().map(|&(x, fan)| (x, fan.low, fan.high)).collect(),
        color,
    };
    (vec![curve], if several { vec![band] } else { Vec::new() })
}

fn dissemination(facts: &Facts, results: &[SeedResult]) -> Figure {
    let title = "Dissemination time across runs";
    let spreads: Vec<&EventSpread> = results.iter().flat_map(|result| &result.events).collect();
    if spreads.is_empty() {
        return Figure::missing("dissemination", title, "No user event was sent in this run.");
    }
    let times =
        |permille: u32| {
            sorted(spreads.iter().filter_map(|spread| {
                reached(&spread.delays, spread.audience, permille).map(seconds)
            }))
        };
    let (all, nearly) = (times(1_000), times(990));
    let most = |sorted: &[f64]| quantile(sorted, 950).unwrap_or(0.0);
    // Stragglers that only push/pull reaches come tens of seconds later and would squeeze the rest into a line.
    let end =
        round_up((1.15 * most(&all)).min(3.0 * most(&nearly)).max(1.15 * most(&nearly)).max(0.001));
    let parts = [
        (500, BLUE, "half of the nodes"),
        (950, GREEN, "95 % of the nodes"),
        (990, ORANGE, "99 % of the nodes"),
        (1_000, VERMILLION, "every node"),
    ];
    let mut curves: Vec<Curve> = Vec::new();
    for (permille, color, label) in parts {
        let points = staircase(&times(permille), spreads.len(), end, POINTS_MAX);
        match curves.last_mut() {
            // In small clusters 99 % of the nodes are all of them: one curve, both names.
            Some(last) if last.points == points => {
                last.label = format!("{}, {label}", last.label.trim_end_matches(" of the nodes"));
            }
            _ => curves.push(Curve {
                label: label.into(),
                points,
                color,
                stroke: Stroke::Solid,
                width: 3.0,
            }),
        }
    }
    let caption = dissemination_caption(&all, spreads.len(), end);
    let chart = Chart {
        title: "Time until an event has spread, over all runs".into(),
        subtitle: facts.setting(results.len()),
        x: Axis::to("seconds since the event was sent", end),
        y: Axis::percent("share of runs"),
        curves,
        ..Chart::default()
    };
    Figure { stem: "dissemination".into(), title: title.into(), caption, chart: Some(chart) }
}

fn dissemination_caption(all: &[f64], sendings: usize, end: f64) -> String {
    let beyond = all.iter().filter(|&&time| time > end).count();
    let mut caption = format!(
        "Each curve shows the share of all {} that had reached half, 95 %, 99 % or all of the nodes by the given time. A \
         steep curve means little variation between runs.",
        counted(sendings, "event")
    );
    let never = sendings - all.len();
    if beyond > 0 {
        caption.push_str(&format!(
            " In {beyond}, the last node was reached after the end of the axis."
        ));
    }
    if never > 0 {
        caption.push_str(&format!(" In {never}, some node was never reached."));
    }
    if beyond + never > 0 {
        caption.push_str(
            " Gossip stops at the retransmit limit; a node that it missed gets the event by a later push/pull.",
        );
    }
    caption
}

/// The median of some numbers; 0 if there are none.
pub(super) fn median_of(values: impl Iterator<Item = f64>) -> f64 {
    let values = sorted(values);
    quantile(&values, 500).unwrap_or(0.0)
}

/// An event name as part of a file name.
fn slug(name: &str) -> String {
    let slug: String = name
        .chars()
        .take(40)
        .map(
            |letter| if letter.is_ascii_alphanumeric() { letter.to_ascii_lowercase() } else { '-' },
        )
        .collect();
    let slug = slug.trim_matches('-');
    if slug.is_empty() { "event".into() } else { slug.into() }
}
