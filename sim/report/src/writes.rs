//! Leader failover: its headline figures and its chart.

use uwasa_sim_base::{grouped, seconds, sorted, thousands};
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_scenario::figures::{self, LEADERS, WRITES};
use uwasa_sim_summary::PoolSummary;
use uwasa_sim_summary::outcome::WriteFigures;

use super::answers::Answer;
use super::axis::{Axis, round_up};
use super::chart::{BLUE, Chart, Curve, Stroke};
use super::facts::Facts;
use super::figures::{Figure, POINTS_MAX};
use super::stats::staircase;

/// The name of the picture.
pub(super) const STEM: &str = "writes";
const FAILOVER: &str = "from the loss of the leader to the next write of any client";

/// The headline figures of a scenario with servers.
pub(super) fn answers(pool: &PoolSummary<'_>) -> Vec<Answer> {
    let [again, acknowledged, leaders] =
        &[figures::FAILOVER, WRITES, LEADERS].map(|it| pool.quantiles(it).unwrap_or_default());
    let time = |value| super::tables::figure(value, 2, " s");
    let first = match again.seeds {
        0 => Answer::new("0", "leaders lost", String::new()),
        1 => Answer::new(&time(again.median), FAILOVER, String::new()),
        losses => {
            let note = format!(
                "Median of {losses} losses; p99: {}; worst: {}.",
                time(again.p99),
                time(again.max)
            );
            Answer::new(&time(again.median), FAILOVER, note)
        }
    };
    let whole = |value: Option<f64>| thousands(value.unwrap_or_default(), 0);
    let runs = |it: &Quantiles| match it.seeds {
        1 => String::new(),
        runs => format!("Median of {runs} runs; minimum: {}.", whole(it.min)),
    };
    let label =
        if leaders.median == Some(1.0) { "term with a leader" } else { "terms with a leader" };
    let led = Answer::new(&whole(leaders.median), label, runs(leaders));
    if acknowledged.max == Some(0.0) {
        return vec![led];
    }
    let written =
        Answer::new(&whole(acknowledged.median), "writes acknowledged", runs(acknowledged));
    vec![first, written, led]
}

/// How many losses of a leader were over after how long.
pub(super) fn figure(facts: &Facts, writes: &WriteFigures) -> Figure {
    let title = "Write recovery after a leader is lost";
    let all = writes.seeds.iter().flat_map(|seed| &seed.again);
    let losses = all.clone().count();
    let times = sorted(all.flatten().map(|time| seconds(*time)));
    let Some(last) = times.last() else {
        return Figure::missing(
            STEM,
            title,
            "No leader was lost in this run, or no client wrote afterwards.",
        );
    };
    let end = round_up(last * 1.08);
    let curve = Curve {
        label: format!("{} losses", grouped(losses as u64)),
        points: staircase(&times, losses, end, POINTS_MAX),
        color: BLUE,
        stroke: Stroke::Solid,
        width: 3.0,
    };
    let chart = Chart {
        title: "Time until any client's write is acknowledged again".into(),
        subtitle: facts.setting(writes.seeds.len()),
        x: Axis::to("seconds since the leader was lost", end),
        y: Axis::percent("losses after which writes had resumed"),
        curves: vec![curve],
        ..Chart::default()
    };
    let caption = "The curve shows the share of leader losses, over all runs, after which a write of any client had been acknowledged by the given \
        time. A leader counts as lost when its process exits or stalls; a partitioned leader counts as lost from its last \
        acknowledged write. The curve ends below 100 % if writes did not resume before a run ended.";
    Figure { stem: STEM.into(), title: title.into(), caption: caption.into(), chart: Some(chart) }
}
