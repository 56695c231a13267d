//! Turns the history of a real run into the findings of `linearizable` and `acknowledged`.

use std::path::PathBuf;
use std::time::Instant;

use uwasa_sim_base::{nanos_text, seconds};
use uwasa_sim_engine::check::Finding;
use uwasa_sim_engine::results::real::{AnomalousCall, Anomaly, CheckedHistory};
use uwasa_sim_scenario::Scenario;

use crate::history::{self, Call, Kept, Outcome, Violation};

pub(crate) struct Linearizable {
    pub(crate) finding: Finding,
    /// `None`: there are no calls.
    pub(crate) history: Option<CheckedHistory>,
    /// The name of a key for which the search has given up.
    pub(crate) undecided: Option<String>,
}

fn key_name(scenario: &Scenario, key: u32) -> String {
    scenario.servers().map(|it| it.keys[key as usize].clone()).unwrap_or_default()
}

/// `file` is where the history is kept.
pub(crate) fn linearizable(scenario: &Scenario, calls: &[Call], file: PathBuf) -> Linearizable {
    let (began, mut finding) = (Instant::now(), Finding::default());
    let checked = history::check(calls);
    let check_s = began.elapsed().as_secs_f64();
    // Reads of keys that nobody could write show nothing about the order of operations.
    if checked.undecided.is_empty()
        && calls.iter().any(|it| it.outcome == Outcome::Done && it.written().is_some())
    {
        finding.exercised = calls.iter().filter(|it| it.outcome != Outcome::Unknown).count() as u64;
    }
    let anomalies = Vec::from_iter(checked.violations.iter().map(|it| anomaly(scenario, it)));
    for (violation, Anomaly { key, explanation, .. }) in checked.violations.iter().zip(&anomalies) {
        finding.violate(violation.at(), || format!("key {key}: {explanation}"));
    }
    let history =
        CheckedHistory { file, calls: calls.len(), check_s, anomaly: anomalies.into_iter().next() };
    let undecided = checked.undecided.first().map(|it| key_name(scenario, *it));
    Linearizable { finding, history: (!calls.is_empty()).then_some(history), undecided }
}

fn anomaly(scenario: &Scenario, Violation { calls, explanation }: &Violation) -> Anomaly {
    let shown = |it: &Call| AnomalousCall {
        host: scenario.node_name(it.host).to_owned(),
        call: it.action.to_string(),
        outcome: it.outcome.word(),
        began_s: seconds(it.began),
        ended_s: it.answered().map(seconds),
    };
    Anomaly {
        key: key_name(scenario, calls[0].key),
        explanation: explanation.clone(),
        calls: calls.iter().map(shown).collect(),
    }
}

pub(crate) fn acknowledged(scenario: &Scenario, calls: &[Call], kept: &Kept) -> Finding {
    let mut finding = Finding::default();
    for (call, agrees) in calls.iter().filter_map(|it| Some((it, kept.agrees_with(it)?))) {
        let (is_done, at) = (call.outcome == Outcome::Done, call.ended.unwrap_or(call.began));
        finding.exercised += u64::from(is_done);
        if !agrees {
            finding.violate(at, || {
                let (key, when) = (key_name(scenario, call.key), nanos_text(at));
                let (outcome, has) = if is_done { ("succeeded", "does not have") } else { ("was refused", "has") };
                format!("key {key}: the {} {outcome} at {when}, but after the run the cluster {has} that write", call.action)
            });
        }
    }
    finding
}

#[cfg(test)]
mod tests {
    use uwasa_sim_scenario::Spec;

    use super::*;
    use crate::history::Action;

    #[test]
    fn the_cluster_keeps_what_was_acknowledged_or_read_and_nothing_that_was_refused() {
        let spec = Spec::of(
            "title = 't'\nnodes = 1\nservers = 1\nduration = '9s'\nwork = [{ at = '0s', put = 'a' }]",
        );
        // The violations if the cluster has the write, and if it lacks it.
        let violations = |action, outcome, ended| {
            let call =
                Call { client: 0, host: 0, key: 0, action, outcome, began: 1, ended: Some(ended) };
            [[1], [2]].map(|it| {
                acknowledged(spec.root(), &[call], &Kept { asked: 5, values: it.into() }).violations
            })
        };
        assert_eq!(violations(Action::Put(1), Outcome::Done, 2), [0, 1]);
        assert_eq!(violations(Action::StaleRead(1), Outcome::Done, 2), [0, 1]);
        assert_eq!(violations(Action::Swap { from: 0, to: 1 }, Outcome::Refused, 2), [1, 0]);
        assert_eq!(violations(Action::Put(1), Outcome::Unknown, 2), [0, 0]);
        assert_eq!(
            violations(Action::Put(1), Outcome::Done, 6),
            [0, 0],
            "it may have come after the list"
        );
    }
}
