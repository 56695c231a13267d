//! Shows the calls of a real run that violate linearizability: as a list in the terminal, and on a time line in the page.

use uwasa_sim_base::counted;
use uwasa_sim_engine::results::real::{AnomalousCall, Anomaly};
use uwasa_sim_summary::real::RealRuns;

use crate::markup::Page;

const STYLE: &str = include_str!("../../assets/anomaly.css");

/// The anomaly of the first run that has one, with the seed of that run.
fn first(real: &RealRuns) -> Option<(u64, &Anomaly)> {
    real.runs.iter().find_map(|it| Some((it.seed, it.history.as_ref()?.anomaly.as_ref()?)))
}

/// The style that [`section`] needs.
pub(crate) fn style(real: &RealRuns) -> &'static str {
    first(real).map_or("", |_| STYLE)
}

/// Calls on loopback can take less than a millisecond, so the times have microseconds.
fn period(call: &AnomalousCall) -> String {
    match call.ended_s {
        Some(ended) => format!("{:.6} s to {ended:.6} s", call.began_s),
        None => format!("{:.6} s, no answer", call.began_s),
    }
}

pub(super) fn lines(real: &RealRuns) -> Vec<String> {
    let Some((seed, Anomaly { key, calls, .. })) = first(real) else { return Vec::new() };
    let width = calls.iter().map(|it| period(it).len()).max().unwrap_or(0);
    let line = |it: &AnomalousCall| {
        format!("    {:<width$}  {}: {}, {}", period(it), it.host, it.call, it.outcome)
    };
    let head =
        [String::new(), format!("  no order explains these calls on key {key} in seed {seed}:")];
    head.into_iter().chain(calls.iter().map(line)).collect()
}

/// The left edge and the width of each call's bar, in percent.
///
/// Only the order of the starts and ends matters for linearizability, so they are evenly spaced. On a true scale, calls of a
/// millisecond that are seconds apart would be invisible.
fn bars(calls: &[AnomalousCall]) -> Vec<(f64, f64)> {
    let times =
        Vec::from_iter(calls.iter().flat_map(|it| [Some(it.began_s), it.ended_s]).flatten());
    let steps = times.len() as f64;
    let place =
        |time: f64| 100.0 * (times.iter().filter(|it| **it < time).count() as f64 + 0.5) / steps;
    let bar = |it: &AnomalousCall| {
        (place(it.began_s), it.ended_s.map_or(100.0, place) - place(it.began_s))
    };
    calls.iter().map(bar).collect()
}

pub(super) fn section(page: &mut Page, real: &RealRuns) {
    let Some((seed, Anomaly { key, explanation, calls })) = first(real) else { return };
    let gist = format!("{} on key {key} in seed {seed}", counted(calls.len(), "call"));
    page.fold("Calls that cannot be ordered", &gist, true, |page| {
        page.element("p", &format!("On key {key}, {explanation}."));
        page.raw("<ol class=\"calls\">\n");
        for (call, (left, width)) in calls.iter().zip(bars(calls)) {
            page.raw("<li><div>");
            page.element("b", &format!("{}, {}", call.call, call.outcome));
            page.element("small", &format!("{}, {}", call.host, period(call)));
            page.raw(format_args!(
                "</div><div class=\"lane\"><span class=\"{}\" style=\"margin-left: {left:.1}%; width: {width:.1}%\"></span></div></li>\n",
                call.outcome
            ));
        }
        page.raw("</ol>\n");
        page.element(
            "p class=\"none\"",
            "Each bar runs from the start of a call to its answer. A call must take effect at one moment within its bar, and a \
             refused call must have no effect. The time line keeps the order of all starts and ends, but is not to scale.",
        );
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_overlap_only_if_their_calls_do_and_one_without_an_answer_has_no_end() {
        let call = |(began_s, ended_s)| AnomalousCall {
            host: String::new(),
            call: String::new(),
            outcome: "done",
            began_s,
            ended_s,
        };
        let calls = [(1.0, Some(1.001)), (1.0005, None), (90.0, Some(90.001))].map(call);
        assert_eq!(bars(&calls), [(10.0, 40.0), (30.0, 70.0), (70.0, 20.0)]);
    }
}
