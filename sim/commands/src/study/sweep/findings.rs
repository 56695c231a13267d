//! The sentences with which a sweep or a comparison begins.

use uwasa_sim_summary::Ending;

use super::goals::{Goal, Goals, Kind};

/// The beginning of a sentence if a topic holds, the sentence if it does not, the word for a set of runs that misses it, and
/// what a scenario must have for the topic to apply.
const TOPICS: [[&str; 4]; 3] = [
    ["The expectations hold", "The expectations do not hold", "MISS", "expectations"],
    ["The clients get answers", "Some kind of request is never answered", "DOWN", "clients"],
    ["The invariants hold", "An invariant is violated", "FAIL", "invariants"],
];

/// A sentence about a study, and whether it is good news.
#[derive(Clone)]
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
    /// For each set, whether it has an outage that has not ended, and whether it has converged.
    is_down: Vec<bool>,
    has_converged: Vec<bool>,
    /// For each set, the state in which it ended, and whether an event was still travelling then.
    states: Vec<String>,
    is_travelling: Vec<bool>,
    /// The first of the sets that ended worst.
    worst: Option<(usize, Ending)>,
}

impl Verdicts {
    /// Adds the next set.
    pub(crate) fn add(&mut self, goals: &Goals) {
        let ending = &goals.1;
        if self.worst.as_ref().is_none_or(|it| it.1.severity() < ending.severity()) {
            self.worst = Some((self.is_down.len(), ending.clone()));
        }
        self.is_down.push(ending.outage > 0);
        self.has_converged.push(ending.has_converged());
        self.states.push(ending.state());
        self.is_travelling.push(ending.has_travelling_events);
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

    /// The outages that have not ended, a sentence on the first topic that applies, one on each other that does not hold
    /// everywhere, and the state in which the cluster ended. `place` says in which of several sets something holds, and `name` gives the name of the set at a position.
    pub(crate) fn findings(
        &self,
        place: &dyn Fn(&[bool]) -> String,
        name: &dyn Fn(usize) -> String,
    ) -> Vec<Finding> {
        let first = self.applies.iter().position(|it| !it.is_empty());
        let Some((worst, ending)) = &self.worst else { return Vec::new() };
        let is_single = self.is_down.len() == 1;
        let mut findings = Vec::from_iter(self.outage(place));
        for (topic, ([yes, no, _, needed], holds)) in TOPICS.iter().zip(&self.holds).enumerate() {
            let is_good = !holds.contains(&false);
            let text = match (&holds[..], &self.applies[topic][..]) {
                // Clients that got answers only before an outage are not served.
                _ if is_good && (Some(topic) != first || topic == 1 && ending.outage > 0) => {
                    continue;
                }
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
        let own = ending.in_words();
        // "With a leader with both A and B" would be hard to read.
        let state = ending.state().replace(", with a leader", " and had a leader");
        let ended =
            |state: &str, sets: &[bool]| format!("The cluster ended {state} {}.", place(sets));
        let text = match ending.severity() {
            _ if is_single => format!("The cluster ended {own}."),
            (false, false, 0.0) => ended(&state, &self.has_converged),
            _ => {
                let all = if self.states.iter().all(|it| *it == ending.state()) {
                    ended(&state, &vec![true; self.states.len()])
                } else {
                    ended("converged", &self.has_converged)
                };
                format!("{all} At worst, with {}, it ended {own}.", name(*worst))
            }
        };
        findings.extend(
            ending.is_known().then(|| Finding { is_good: ending.trouble().is_none(), text }),
        );
        findings.extend(self.travelling(place));
        findings
    }

    /// The sentence on the outages that have not ended.
    pub(crate) fn outage(&self, place: &dyn Fn(&[bool]) -> String) -> Option<Finding> {
        let text = self.worst.as_ref()?.1.outages()?;
        let text = match text.split_once('.').filter(|_| self.is_down.len() > 1) {
            Some((_, which)) => format!("An outage has not ended {}.{which}", place(&self.is_down)),
            None => text,
        };
        Some(Finding { is_good: false, text })
    }

    /// The time of such an event reads "never", although it is not lost.
    fn travelling(&self, place: &dyn Fn(&[bool]) -> String) -> Option<Finding> {
        self.is_travelling.contains(&true).then(|| {
            let is_single = self.is_travelling.len() == 1;
            let place = if is_single { String::new() } else { format!(" {}", place(&self.is_travelling)) };
            let text = format!("An event was still travelling at the end{place}. A longer run would tell whether it arrives.");
            Finding { is_good: false, text }
        })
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

/// The verdict on a set of runs in one word, and its end state unless that is good: `PASS, split`. `DOWN` and `FAIL` take precedence
/// over a missed expectation, because they explain it. An outage that has not ended passes only if something was expected.
pub(super) fn result(goals: &Goals) -> String {
    let missed = goals.0.iter().filter(|it| !it.is_met()).map(topic_of).max();
    let is_down = goals.1.outage > 0 && goals.expectations().next().is_none();
    let word = missed.or(is_down.then_some(1)).map_or("PASS", |topic| TOPICS[topic][2]);
    goals.1.trouble().map_or_else(|| word.into(), |trouble| format!("{word}, {trouble}"))
}
