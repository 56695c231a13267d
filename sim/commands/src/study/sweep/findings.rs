//! The sentences with which a sweep or a comparison begins.

use super::goals::{Goal, Goals, Kind};

/// The beginning of a sentence if a topic holds, the sentence if it does not, the word for a set of runs that misses it, and
/// what a scenario must have for the topic to apply.
const TOPICS: [[&str; 4]; 3] = [
    ["The expectations hold", "The expectations do not hold", "MISS", "expectations"],
    ["The clients get answers", "Some kind of request is never answered", "DOWN", "clients"],
    ["The invariants hold", "An invariant is violated", "FAIL", "invariants"],
];

/// A sentence about a study, and whether it is good news.
pub(crate) struct Finding {
    pub(crate) is_good: bool,
    pub(crate) text: String,
}

impl Finding {
    pub(crate) fn of_caveat(caveat: &uwasa_sim_scenario::Caveat) -> Self {
        Self { is_good: false, text: caveat.text.clone() }
    }
}

/// The verdicts on several sets of runs.
#[derive(Default)]
pub(crate) struct Verdicts {
    /// For each of [`TOPICS`], whether it holds in each set.
    holds: [Vec<bool>; 3],
    /// For each of them, the positions of the sets that have such a goal.
    applies: [Vec<usize>; 3],
}

impl Verdicts {
    /// Adds the next set.
    pub(crate) fn add(&mut self, goals: &Goals) {
        for topic in 0..TOPICS.len() {
            let mut own = goals.0.iter().filter(|it| topic_of(it) == topic).peekable();
            self.applies[topic].extend(own.peek().map(|_| self.holds[topic].len()));
            self.holds[topic].push(own.all(Goal::is_met));
        }
    }

    /// Whether the expectations hold in each set; `None`: there are none.
    pub(crate) fn of_expectations(&self) -> Option<&[bool]> {
        (!self.applies[0].is_empty()).then_some(&self.holds[0])
    }

    /// A sentence on the first topic that applies, and one on each other that does not hold everywhere. `place` says in which
    /// of several sets something holds, and `name` gives the name of the set at a position.
    pub(crate) fn findings(
        &self,
        place: &dyn Fn(&[bool]) -> String,
        name: &dyn Fn(usize) -> String,
    ) -> Vec<Finding> {
        let first = self.applies.iter().position(|it| !it.is_empty());
        let mut findings = Vec::new();
        for (topic, ([yes, no, _, needed], holds)) in TOPICS.iter().zip(&self.holds).enumerate() {
            let is_good = !holds.contains(&false);
            let text = match (&holds[..], &self.applies[topic][..]) {
                _ if is_good && Some(topic) != first => continue,
                ([_], _) => format!("{}.", if is_good { yes } else { no }),
                // The other sets miss nothing only because nothing is asked of them.
                (_, [only]) => format!(
                    "{} with {}, which alone has {needed}.",
                    if is_good { yes } else { no },
                    name(*only)
                ),
                _ => format!("{yes} {}.", place(holds)),
            };
            findings.push(Finding { is_good, text });
        }
        findings
    }
}

/// The position of a goal in [`TOPICS`].
const fn topic_of(goal: &Goal) -> usize {
    match goal.kind {
        Kind::Expectation(_) => 0,
        Kind::Answers => 1,
        Kind::Invariants => 2,
    }
}

/// The verdict on a set of runs in one word. `DOWN` and `FAIL` take precedence over a missed expectation, because they explain it.
pub(super) fn result(goals: &Goals) -> &'static str {
    let missed = goals.0.iter().filter(|it| !it.is_met()).map(topic_of).max();
    missed.map_or("PASS", |topic| TOPICS[topic][2])
}
