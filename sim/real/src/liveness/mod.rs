//! Checks `convergence`, `detection`, `leadership` and `progress` in a real run.
//!
//! A goal that the run meets counts as held. A goal that it misses is a violation only if that lasts beyond a deadline, and if every
//! simulated seed meets the goal in the same period. Otherwise the invariant counts as not exercised. The seeds are simulated here
//! only after a deadline has passed, so a run that meets its goals pays nothing for them.

mod deadlines;
mod sources;
#[cfg(test)]
mod tests;
mod timeline;

use std::collections::BTreeMap;
use std::ops::Range;

use uwasa_core::time::SECOND;
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::check::Finding;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario, Spec};

use crate::journal::Fact;
pub(crate) use deadlines::election as election_deadline;
use timeline::{Goal, SAMPLE_INTERVAL, State, Timeline};

/// So many seeds must all meet a goal before a real run has to.
const SEEDS: u64 = 20;
/// A real run gets at least this many times as long as the slowest seed.
const SEED_FACTOR: u64 = 3;
/// A busy machine delays each step of a protocol, so every deadline grows by this many times the runner's lateness.
const LATENESS_FACTOR: u64 = 5;
/// Single requests fail on any lossy network. A client that has succeeded before may end the run with this long a series of failures,
/// and `progress` still counts as held.
const ORDINARY_FAILURES: Nanos = 5 * SECOND;

/// The simulation that shows what a scenario allows a correct program to achieve.
#[derive(Clone, Copy)]
pub(crate) struct Twin<'a> {
    pub(crate) spec: &'a Spec,
    pub(crate) plugin: &'a dyn Plugin,
    /// Whether the user has interrupted the command.
    pub(crate) is_stopped: &'a dyn Fn() -> bool,
}

/// Whether the cluster has served a write and consistent reads after the final repair. The error says what it has answered instead.
pub(crate) type Recovery<'a> = Result<(), &'a str>;

#[derive(Default)]
pub(crate) struct Liveness {
    pub(crate) findings: BTreeMap<&'static str, Finding>,
    /// Why an invariant counts as not exercised although the run has missed its goal.
    pub(crate) notes: Vec<String>,
}

/// How a run has done with one goal in one calm period.
#[derive(Clone, Copy)]
struct Course {
    /// The longest time for which the goal was missed.
    longest: Option<Gap>,
    /// The gap that was still open when the goal last applied.
    open: Option<Gap>,
}

#[derive(Clone, Copy)]
struct Gap {
    from: Nanos,
    length: Nanos,
    example: Option<[NodeIndex; 2]>,
}

/// A gap of the real run that is longer than its deadline so far.
struct Overdue {
    goal: Goal,
    period: Range<Nanos>,
    gap: Gap,
    deadline: Nanos,
    /// The longest gap of the seeds that have been simulated.
    simulated: Nanos,
}

/// `recovery` is `None` without servers. Returns `None` after an interrupt.
pub(crate) fn check<'a>(
    scenario: &Scenario,
    facts: impl Iterator<Item = (Nanos, NodeIndex, &'a Fact)>,
    recovery: Option<Recovery<'_>>,
    lateness: Nanos,
    twin: Twin<'_>,
) -> Option<Liveness> {
    let real = sources::of_journal(scenario, facts);
    let (mut liveness, mut overdue, mut unmet) = survey(scenario, &real, lateness);
    let mut lost_leader = recovery.and_then(Result::err).filter(|_| scenario.checks("leadership"));
    for seed in 1..=SEEDS {
        if overdue.is_empty() && lost_leader.is_none() {
            break;
        } else if (twin.is_stopped)() {
            return None;
        }
        let simulated = sources::of_seed(twin.spec, seed, twin.plugin);
        overdue.retain_mut(|it| it.stands_beside(&simulated));
        lost_leader.take_if(|_| !simulated.states[&Goal::Leader].contains(&State::Met));
    }
    overdue.sort_by_key(|it| it.gap.from.saturating_add(it.deadline));
    for it in overdue {
        let finding = liveness.findings.entry(invariant(it.goal)).or_default();
        finding.violate(it.gap.from + it.deadline, || it.text(scenario));
    }
    if let Some((recovery, finding)) = recovery.zip(liveness.findings.get_mut("leadership")) {
        lost_leader.into_iter().for_each(|text| finding.violate(scenario.duration, || text.into()));
        match recovery {
            Ok(()) => (finding.exercised, _) = (finding.exercised + 1, unmet.remove("leadership")),
            Err(text) => {
                _ = unmet.insert(
                    "leadership",
                    format!("{text}. Some simulated seeds never have a leader either"),
                )
            }
        }
    }
    for (name, why) in unmet {
        if let Some(finding) = liveness.findings.get_mut(name).filter(|it| it.violations == 0) {
            finding.exercised = 0;
            liveness.notes.push(format!("`{name}` counts as not exercised: {why}."));
        }
    }
    Some(liveness)
}

/// Returns the goals that were met, the gaps that are too long, and for each invariant a goal that was still missed when it last applied.
fn survey(
    scenario: &Scenario,
    real: &Timeline<'_>,
    lateness: Nanos,
) -> (Liveness, Vec<Overdue>, BTreeMap<&'static str, String>) {
    let (periods, clients) = (deadlines::calm_periods(scenario), timeline::clients(scenario));
    let (mut liveness, mut overdue, mut unmet) = (Liveness::default(), Vec::new(), BTreeMap::new());
    if scenario.servers().is_some() && scenario.checks("progress") {
        liveness.findings.insert("progress", Finding::default());
    }
    for &goal in real.states.keys().filter(|it| scenario.checks(invariant(**it))) {
        let finding = liveness.findings.entry(invariant(goal)).or_default();
        let client = if let Goal::Served(it) = goal {
            Some((clients[it as usize], real.ever_served.contains(&it)))
        } else {
            None
        };
        // The runner itself may have made such a client miss its timeouts.
        let is_excused = client.is_some_and(|it| it.0.timeout <= lateness);
        let deadline =
            deadlines::least(scenario, goal, client).saturating_add(lateness * LATENESS_FACTOR);
        let mut open = None;
        for (period, course) in periods.iter().filter_map(|it| Some((it, course(real, goal, it)?)))
        {
            finding.exercised += u64::from(course.open.is_none());
            if let Some(gap) = course.longest.filter(|it| it.length >= deadline && !is_excused) {
                overdue.push(Overdue { goal, period: period.clone(), gap, deadline, simulated: 0 });
            }
            open = course.open;
        }
        let is_ordinary =
            |gap: &Gap| client.is_some_and(|it| it.1) && gap.length < ORDINARY_FAILURES;
        if let Some(gap) = open.filter(|it| !is_ordinary(it)) {
            let text = format!(
                "{}, but the deadline had not passed, or some simulated seeds do no better",
                symptom(scenario, goal, gap)
            );
            unmet.entry(invariant(goal)).or_insert(text);
        }
    }
    (liveness, overdue, unmet)
}

/// `None`: the goal has never applied in this period.
fn course(timeline: &Timeline<'_>, goal: Goal, period: &Range<Nanos>) -> Option<Course> {
    let states = &timeline.states[&goal];
    // A sample at the very start may not show yet what the scenario has done then.
    let (first, end) = (period.start / SAMPLE_INTERVAL + 1, period.end.div_ceil(SAMPLE_INTERVAL));
    let (mut course, mut missed_since) = (None::<Course>, None);
    for sample in first..end {
        let (at, longest) = (sample * SAMPLE_INTERVAL, course.and_then(|it| it.longest));
        match usize::try_from(sample).ok().and_then(|it| states.get(it)) {
            Some(&State::Missed(example)) => {
                let from = *missed_since.get_or_insert(at);
                let gap = Gap { from, length: at - from, example };
                let longest = longest.filter(|it| it.length > gap.length).unwrap_or(gap);
                course = Some(Course { longest: Some(longest), open: Some(gap) });
            }
            Some(State::Met) => {
                (course, missed_since) = (Some(Course { longest, open: None }), None)
            }
            Some(State::Idle) | None => missed_since = None,
        }
    }
    course
}

impl Overdue {
    /// Whether the gap is still too long if this seed counts too.
    fn stands_beside(&mut self, simulated: &Timeline<'_>) -> bool {
        let Some(Course { longest, open: None }) = course(simulated, self.goal, &self.period)
        else {
            return false;
        };
        self.simulated = self.simulated.max(longest.map_or(0, |it| it.length) + SAMPLE_INTERVAL);
        self.deadline = self.deadline.max(SEED_FACTOR * self.simulated);
        self.gap.length >= self.deadline
    }

    fn text(&self, scenario: &Scenario) -> String {
        let [deadline, simulated] = [self.deadline, self.simulated].map(nanos_text);
        let symptom = symptom(scenario, self.goal, self.gap);
        format!(
            "{symptom}. The deadline is {deadline}, and the slowest of {SEEDS} simulated seeds needs about {simulated}"
        )
    }
}

const fn invariant(goal: Goal) -> &'static str {
    match goal {
        Goal::Converged => "convergence",
        Goal::Noticed | Goal::Detected => "detection",
        Goal::Leader => "leadership",
        Goal::Served(_) => "progress",
    }
}

fn symptom(scenario: &Scenario, goal: Goal, Gap { from, length, example }: Gap) -> String {
    let [observer, member] =
        example.map_or(["", ""], |hosts| hosts.map(|it| scenario.node_name(it)));
    let what = match goal {
        Goal::Converged => format!(
            "the members had not converged, and at the end {observer} did not list {member} as alive"
        ),
        Goal::Noticed => format!("no member had noticed that {member} was gone"),
        Goal::Detected => format!(
            "a member that was gone stayed alive in some lists, at the end {member} in that of {observer}"
        ),
        Goal::Leader => "no server was the leader".into(),
        Goal::Served(client) => {
            let host = scenario.node_name(timeline::clients(scenario)[client as usize].host);
            format!("a client on {host} had no success, although the network had no fault")
        }
    };
    let [from, until] = [from, from + length].map(nanos_text);
    if length == 0 { format!("at {from} {what}") } else { format!("from {from} to {until} {what}") }
}
