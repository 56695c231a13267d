//! Expectations of a scenario, judged when the clock passes them.

mod objectives;
mod serf;
mod writes;

use std::borrow::Cow;
use std::collections::BTreeSet;

use uwasa_core::collections::Order as _;
use uwasa_core::node::Node;
use uwasa_core::pool::{NodeId, Pool};
use uwasa_core::trace::{MemberState, MemberStatus};
use uwasa_sim_base::{PPM, delay_text, nanos_text, percent, quota};
use uwasa_sim_scenario::{ExpectKind, Nanos, NodeIndex, Scenario};

use crate::check::oracle::{Asked, Gone, NodeSet, Oracle, Reach, Sent};
use crate::results::member_lists::MemberLists;
use crate::results::metrics::Verdict;
use crate::results::words::state_word;

pub use writes::judge_servers;

/// What judging needs to look at.
#[derive(Clone, Copy, Debug)]
pub struct Evidence<'a> {
    /// The scenario.
    pub scenario: &'a Scenario,
    /// Ground truth.
    pub oracle: &'a Oracle,
    /// The nodes; `None`: not running.
    pub nodes: &'a [Option<Node>],
    /// Names and profiles.
    pub pool: &'a Pool,
}

impl Evidence<'_> {
    fn name(&self, node: NodeIndex) -> &str {
        &self.scenario.nodes[node as usize].name
    }

    /// Live members, in order.
    fn live(&self) -> impl Iterator<Item = NodeIndex> {
        let live = self.oracle.matrix().live();
        (0..self.scenario.members_len()).filter(|&node| live.contains(node))
    }
}

/// What each host knows: from its node in a simulation, and from its member events in a real run.
#[derive(Clone, Copy)]
enum Views<'a> {
    Nodes(&'a [Option<Node>]),
    Lists(&'a MemberLists),
}

impl Views<'_> {
    fn is_running(self, host: NodeIndex) -> bool {
        match self {
            Self::Nodes(nodes) => nodes[host as usize].is_some(),
            Self::Lists(lists) => lists.is_running(host),
        }
    }

    fn state(self, observer: NodeIndex, subject: NodeIndex) -> Option<MemberState> {
        match self {
            Self::Nodes(nodes) => nodes[observer as usize].as_ref()?.member_state(NodeId(subject)),
            Self::Lists(lists) => lists.state(observer, subject),
        }
    }

    fn status(self, observer: NodeIndex, subject: NodeIndex) -> Option<MemberStatus> {
        match self {
            Self::Nodes(nodes) => nodes[observer as usize].as_ref()?.member_status(NodeId(subject)),
            Self::Lists(lists) => lists.status(observer, subject),
        }
    }
}

/// A moment at which one expectation is judged; `item` is the event or departure it is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Due {
    at: Nanos,
    expect: usize,
    item: usize,
}

/// All expectations of a run.
#[derive(Debug)]
pub struct Checks {
    dues: BTreeSet<Due>,
    next: Nanos,
    verdicts: Vec<Option<Verdict>>,
    /// Of each expectation, when each of its events or departures got far enough.
    times: Vec<Vec<Option<Nanos>>>,
    /// Of each expectation, how many of its events or departures met it.
    met: Vec<u32>,
    missed: Vec<Missed>,
    /// In a real run, these stand in for the nodes.
    pub(crate) lists: Option<MemberLists>,
}

/// An event or departure that missed its expectation. The verdict still says when it reached the required share.
#[derive(Debug)]
struct Missed {
    expect: usize,
    item: usize,
    /// The nodes it was judged by.
    counted: NodeSet,
}

impl Checks {
    /// Nothing is judged yet.
    #[must_use]
    pub fn new(scenario: &Scenario) -> Self {
        let mut this = Self {
            dues: BTreeSet::new(),
            next: Nanos::MAX,
            verdicts: vec![None; scenario.expects.len()],
            times: vec![Vec::new(); scenario.expects.len()],
            met: vec![0; scenario.expects.len()],
            missed: Vec::new(),
            lists: None,
        };
        for (expect, spec) in scenario.expects.iter().enumerate() {
            let at = match spec.kind {
                ExpectKind::ConvergedBy { by }
                | ExpectKind::JoinedThenFailed { by, .. }
                | ExpectKind::Keys { by, .. }
                | ExpectKind::Tags { by, .. }
                | ExpectKind::Status { by, .. }
                | ExpectKind::Queues { by, .. }
                | ExpectKind::ShutDown { by, .. } => by,
                ExpectKind::StateAt { at, .. } => at,
                ExpectKind::NoFalseFailures
                | ExpectKind::ToldOnce { .. }
                | ExpectKind::Up { .. }
                | ExpectKind::Coordinates { .. } => scenario.duration,
                ExpectKind::Figure(_)
                | ExpectKind::FaultBegins { .. }
                | ExpectKind::EventCoverage { .. }
                | ExpectKind::Query { .. }
                | ExpectKind::Detected { .. } => continue,
            };
            this.add(Due { at, expect, item: 0 });
        }
        this
    }

    /// The next moment at which something is judged. What happens at that moment itself still counts.
    #[must_use]
    pub const fn next(&self) -> Nanos {
        self.next
    }

    fn add(&mut self, due: Due) {
        self.dues.insert(due);
        self.next = self.next.min(due.at);
    }

    /// Event number `item` was sent.
    pub fn event_sent(&mut self, scenario: &Scenario, item: usize, sent: &Sent) {
        for (expect, spec) in scenario.expects.iter().enumerate() {
            if let ExpectKind::EventCoverage { event, within, .. } = &spec.kind
                && *event == sent.name
            {
                self.add(Due { at: sent.sent_at.saturating_add(*within), expect, item });
            }
        }
    }

    /// Query number `item` was sent.
    pub fn query_sent(&mut self, scenario: &Scenario, item: usize, asked: &Asked) {
        for (expect, spec) in scenario.expects.iter().enumerate() {
            if let ExpectKind::Query { query, within: Some(within), .. } = &spec.kind
                && *query == asked.name
            {
                self.add(Due { at: asked.sent_at.saturating_add(*within), expect, item });
            }
        }
    }

    /// Query number `item` is over: what is expected of it by then is judged.
    pub fn query_ended(&mut self, scenario: &Scenario, item: usize, asked: &Asked) {
        let Some(at) = asked.ended_at else { return };
        for (expect, spec) in scenario.expects.iter().enumerate() {
            if let ExpectKind::Query { query, within: None, .. } = &spec.kind
                && *query == asked.name
            {
                self.add(Due { at, expect, item });
            }
        }
    }

    /// The fault at position `index` begins.
    pub fn fault_began(&mut self, scenario: &Scenario, index: u32, at: Nanos) {
        for (expect, spec) in scenario.expects.iter().enumerate() {
            if matches!(spec.kind, ExpectKind::FaultBegins { fault } if fault == index) {
                self.add(Due { at, expect, item: 0 });
            }
        }
    }

    /// Departure number `item` began.
    pub fn departed(&mut self, scenario: &Scenario, item: usize, gone: &Gone) {
        for (expect, spec) in scenario.expects.iter().enumerate() {
            if let ExpectKind::Detected { node, state, within, .. } = spec.kind
                && node == gone.node
                && state == gone.state
            {
                self.add(Due { at: gone.at.saturating_add(within), expect, item });
            }
        }
    }

    /// Judges everything that is due by `until`.
    pub fn judge_until(&mut self, until: Nanos, evidence: Evidence<'_>) {
        while let Some(due) = self.dues.first().copied().filter(|due| due.at <= until) {
            self.dues.remove(&due);
            let of_reachable = evidence.scenario.expects[due.expect].of_reachable;
            let views = self.lists.as_ref().map_or(Views::Nodes(evidence.nodes), Views::Lists);
            let verdict = judge(due, of_reachable, evidence, views);
            self.met[due.expect] += u32::from(verdict.held);
            match reaches_of(due.expect, due.item, evidence).first() {
                Some((reach, _)) if !verdict.held => {
                    let counted = counted(reach, of_reachable).steady().clone();
                    self.missed.push(Missed { expect: due.expect, item: due.item, counted });
                }
                _ => self.times[due.expect].push(verdict.at),
            }
            let kept = &mut self.verdicts[due.expect];
            // With several events or departures, keep the first miss, or else the slowest success.
            if kept
                .as_ref()
                .is_none_or(|kept| kept.held && (!verdict.held || verdict.at >= kept.at))
            {
                *kept = Some(verdict);
            }
        }
        self.next = self.dues.first().map_or(Nanos::MAX, |due| due.at);
    }

    /// All verdicts. What never became due was not exercised and does not hold.
    #[must_use]
    pub fn finish(mut self, evidence: Evidence<'_>) -> Vec<Verdict> {
        self.judge_until(Nanos::MAX, evidence);
        for Missed { expect, item, counted } in &self.missed {
            let times = reaches_of(*expect, *item, evidence)
                .into_iter()
                .map(|(reach, ppm)| reach.time_of(counted, needed(counted.len(), ppm)));
            self.times[*expect].push(slowest(times));
        }
        let expects = evidence.scenario.expects.iter();
        let reached = self.times.into_iter().zip(self.met);
        self.verdicts
            .into_iter()
            .zip(reached)
            .zip(expects)
            .map(|((verdict, (times, met)), expect)| match (verdict, &expect.kind) {
                (Some(verdict), &ExpectKind::EventCoverage { events_ppm, .. })
                    if events_ppm < PPM =>
                {
                    share_of_events(&verdict, met, times, events_ppm)
                }
                (Some(verdict), &ExpectKind::Detected { coverage_ppm, .. }) if !verdict.held => {
                    late_detection(verdict, slowest(times.into_iter()), coverage_ppm)
                }
                (Some(verdict), _) => Verdict { at: slowest(times.into_iter()), ..verdict },
                (None, kind) => unexercised(kind, evidence),
            })
            .collect()
    }
}

/// The verdict about an expectation that a share of the events may miss; `first` is the one about the first that did.
fn share_of_events(
    first: &Verdict,
    met: u32,
    times: Vec<Option<Nanos>>,
    events_ppm: u32,
) -> Verdict {
    let sent = u32::try_from(times.len()).unwrap_or(u32::MAX);
    let needed = needed(sent, events_ppm);
    let mut times: Vec<Nanos> = times.into_iter().flatten().collect();
    times.order();
    let mut measured = format!("{met} of {sent} events, {needed} required");
    if met < sent {
        measured += &format!("; first miss: {}", first.measured);
    }
    Verdict { held: met >= needed, measured, at: times.get(needed as usize - 1).copied() }
}

/// Completes a missed `detected` with the time `at` which enough observers had noticed.
fn late_detection(mut verdict: Verdict, at: Option<Nanos>, ppm: u32) -> Verdict {
    let who = if ppm == PPM { "the last one".into() } else { percent(ppm) };
    verdict.measured.extend(at.map(|at| format!("; {who} after {}", nanos_text(at))));
    Verdict { at, ..verdict }
}

/// The last of the times; `None` if one of them never came, or there is none.
fn slowest(times: impl Iterator<Item = Option<Nanos>>) -> Option<Nanos> {
    times.collect::<Option<Vec<_>>>()?.into_iter().max()
}

/// What event, query or departure `item` has come to, and the share of nodes that expectation number `expect` asks for.
/// A query may be expected to be acked and answered; both are about the same nodes.
fn reaches_of(expect: usize, item: usize, evidence: Evidence<'_>) -> Vec<(&Reach, u32)> {
    match evidence.scenario.expects[expect].kind {
        ExpectKind::EventCoverage { coverage_ppm, .. } => {
            vec![(&evidence.oracle.events.sent()[item].reach, coverage_ppm)]
        }
        ExpectKind::Query { acks_ppm, responses_ppm, .. } => {
            let asked = &evidence.oracle.queries.asked()[item];
            let acks = acks_ppm.map(|ppm| (&asked.acks, ppm));
            acks.into_iter().chain(responses_ppm.map(|ppm| (&asked.responses, ppm))).collect()
        }
        ExpectKind::Detected { coverage_ppm, .. } => {
            vec![(&evidence.oracle.gone()[item].noticed, coverage_ppm)]
        }
        ExpectKind::Figure(_)
        | ExpectKind::FaultBegins { .. }
        | ExpectKind::NoFalseFailures
        | ExpectKind::ConvergedBy { .. }
        | ExpectKind::StateAt { .. }
        | ExpectKind::JoinedThenFailed { .. }
        | ExpectKind::Coordinates { .. }
        | ExpectKind::Keys { .. }
        | ExpectKind::Tags { .. }
        | ExpectKind::Status { .. }
        | ExpectKind::ToldOnce { .. }
        | ExpectKind::Queues { .. }
        | ExpectKind::ShutDown { .. }
        | ExpectKind::Up { .. } => Vec::new(),
    }
}

fn unexercised(kind: &ExpectKind, evidence: Evidence<'_>) -> Verdict {
    let measured = match kind {
        ExpectKind::EventCoverage { event, .. } => format!("event `{event}` was never sent"),
        ExpectKind::Detected { node, state, .. } => {
            let what = if *state == MemberState::Left { "left" } else { "crashed" };
            format!("{} never {what}", evidence.name(*node))
        }
        ExpectKind::Query { query, .. } => serf::unexercised_query(query, evidence),
        ExpectKind::FaultBegins { .. } => "it never began".into(),
        ExpectKind::Figure(_)
        | ExpectKind::NoFalseFailures
        | ExpectKind::ConvergedBy { .. }
        | ExpectKind::StateAt { .. }
        | ExpectKind::JoinedThenFailed { .. }
        | ExpectKind::Coordinates { .. }
        | ExpectKind::Keys { .. }
        | ExpectKind::Tags { .. }
        | ExpectKind::Status { .. }
        | ExpectKind::ToldOnce { .. }
        | ExpectKind::Queues { .. }
        | ExpectKind::ShutDown { .. }
        | ExpectKind::Up { .. } => "the run ended before it was due".into(),
    };
    Verdict { held: false, measured, at: None }
}

/// The nodes that an expectation counts.
fn counted(reach: &Reach, of_reachable: bool) -> Cow<'_, Reach> {
    of_reachable.then(|| reach.of_reachable()).flatten().map_or(Cow::Borrowed(reach), Cow::Owned)
}

/// The share of the reachable nodes beside that of the live ones, or the other way round; empty if they are the same nodes.
fn other_share(reach: &Reach, of_reachable: bool) -> String {
    let Some(part) = reach.of_reachable() else { return String::new() };
    let (other, which) = if of_reachable { (reach, "live") } else { (&part, "reachable") };
    format!(" ({} of {} {which} nodes)", other.steady_heard(), other.steady().len())
}

fn judge(due: Due, of_reachable: bool, evidence: Evidence<'_>, views: Views<'_>) -> Verdict {
    match &evidence.scenario.expects[due.expect].kind {
        &ExpectKind::EventCoverage { coverage_ppm, within, .. } => judge_coverage(
            &evidence.oracle.events.sent()[due.item],
            of_reachable,
            coverage_ppm,
            within,
        ),
        &ExpectKind::Detected { coverage_ppm, within, .. } => {
            judge_detection(&evidence.oracle.gone()[due.item], coverage_ppm, within, evidence)
        }
        ExpectKind::NoFalseFailures => judge_false_failures(evidence),
        ExpectKind::FaultBegins { .. } => Verdict {
            held: true,
            measured: format!("it began at {}", nanos_text(due.at)),
            at: None,
        },
        ExpectKind::Figure(_) => unreachable!("`figure_bounds` judges it after the run"),
        &ExpectKind::ConvergedBy { by } => judge_convergence(by, evidence),
        &ExpectKind::StateAt { observer, subject, state, at } => {
            judge_state(at, observer, subject, state, evidence, views)
        }
        &ExpectKind::JoinedThenFailed { observer, subject, by } => {
            judge_accident(observer, subject, by, evidence)
        }
        &ExpectKind::Query { acks_ppm, responses_ppm, .. } => serf::judge_query(
            &evidence.oracle.queries.asked()[due.item],
            of_reachable,
            acks_ppm,
            responses_ppm,
            due.at,
        ),
        &ExpectKind::Coordinates { share_ppm, error_ppm, by } => {
            serf::judge_coordinates(share_ppm, error_ppm, by, evidence)
        }
        ExpectKind::Keys { count, primary, by } => {
            serf::judge_keys(*count, primary.as_deref(), *by, evidence)
        }
        ExpectKind::Tags { nodes, tags, by } => serf::judge_tags(nodes, tags, *by, evidence),
        &ExpectKind::Status { subject, status, by } => {
            serf::judge_status(subject, status, by, evidence, views)
        }
        &ExpectKind::ShutDown { node, by } => serf::judge_shut_down(node, by, evidence),
        ExpectKind::ToldOnce { event, nodes } => serf::judge_told_once(event, nodes, evidence),
        &ExpectKind::Queues { most, by } => serf::judge_queues(most, by, evidence),
        ExpectKind::Up { nodes } => serf::judge_up(nodes, evidence, views),
    }
}

/// How many of `total` are needed for a share of `ppm` millionths, but one at least: nothing is shown by nobody.
fn needed(total: u32, ppm: u32) -> u32 {
    quota(total, ppm).max(1)
}

fn judge_coverage(sent: &Sent, of_reachable: bool, ppm: u32, within: Nanos) -> Verdict {
    let (reach, other) =
        (counted(&sent.reach, of_reachable), other_share(&sent.reach, of_reachable));
    let (audience, reached) = (reach.steady().len(), reach.steady_heard());
    let needed = needed(audience, ppm);
    let at = reach.time_of(reach.steady(), needed);
    let text = |delay| delay_text(delay, within);
    let mut measured = format!("{reached} of {audience} nodes after {}{other}", text(within));
    if let Some(at) = at {
        measured += &format!("; the {} needed after {}", nodes(needed), text(at));
    }
    // The figure also counts nodes that stopped after they had the event, so that it does not depend on `within`.
    let all = reach.times().get((self::needed(reach.audience(), ppm) as usize).saturating_sub(1));
    Verdict { held: at.is_some(), measured, at: at.and(all).map(|(delay, _)| *delay) }
}

fn judge_detection(gone: &Gone, ppm: u32, within: Nanos, evidence: Evidence<'_>) -> Verdict {
    let steady = gone.noticed.steady();
    let (observers, noticed) = (steady.len(), gone.noticed.steady_heard());
    let at = gone.noticed.time_of(steady, needed(observers, ppm));
    let word = if gone.state == MemberState::Left { "left" } else { "failed" };
    let mut measured = format!(
        "{noticed} of {observers} observers marked {} {word} within {}",
        evidence.name(gone.node),
        delay_text(within, within)
    );
    let delays = || gone.noticed.delays_among(steady);
    if let (Some(first), Some(last)) = (delays().next(), delays().last()) {
        // After a miss the last observer is still to come, and `Checks::finish` adds its time.
        let last = at.map(|_| format!(", last after {}", delay_text(last, within)));
        measured +=
            &format!(" (first after {}{})", delay_text(first, within), last.unwrap_or_default());
    }
    Verdict { held: at.is_some(), measured, at }
}

fn judge_false_failures(evidence: Evidence<'_>) -> Verdict {
    let count = evidence.oracle.false_failures_len();
    let measured = match evidence.oracle.first_false_failure() {
        None => "0 false positives".to_string(),
        Some((at, observer, subject)) => format!(
            "{count} false positive{}, the first at {}: {} declared {} dead",
            if count == 1 { "" } else { "s" },
            nanos_text(at),
            evidence.name(observer),
            evidence.name(subject)
        ),
    };
    Verdict { held: count == 0, measured, at: None }
}

/// Every live node must see the live nodes and nobody else as members, alive or suspect: a suspect is still a member.
fn judge_convergence(by: Nanos, evidence: Evidence<'_>) -> Verdict {
    let matrix = evidence.oracle.matrix();
    let live = matrix.live_count();
    if let Some(since) = evidence.oracle.exact_since() {
        let measured = format!("all {live} live nodes see each other since {}", nanos_text(since));
        return Verdict { held: true, measured, at: Some(since) };
    }
    let (pairs, seen) = matrix.pairs();
    let stale = matrix.stale();
    let measured = format!(
        "at {}: {seen} of {pairs} pairs of live nodes see each other, {stale} entries for departed nodes",
        nanos_text(by)
    );
    Verdict { held: false, measured, at: None }
}

fn judge_state(
    at: Nanos,
    observer: Option<NodeIndex>,
    subject: NodeIndex,
    wanted: Option<MemberState>,
    evidence: Evidence<'_>,
    views: Views<'_>,
) -> Verdict {
    let observers: Vec<_> = match observer {
        Some(observer) => vec![observer],
        None => evidence.live().filter(|&node| node != subject).collect(),
    };
    let running = |observer: &&NodeIndex| views.is_running(**observer);
    let agree = |observer: &&NodeIndex| views.state(**observer, subject) == wanted;
    let agreeing = observers.iter().filter(running).filter(agree).count();
    let word = state_word(wanted);
    let subject_name = evidence.name(subject);
    let mut measured = format!(
        "at {}: {agreeing} of {} observers see {subject_name} as {word}",
        nanos_text(at),
        observers.len()
    );
    let odd = observers.iter().find(|observer| !(running(observer) && agree(observer)));
    if let Some(&odd) = odd {
        let seen = if views.is_running(odd) {
            state_word(views.state(odd, subject))
        } else {
            "nothing: it is not running"
        };
        measured += &format!("; {} sees {seen}", evidence.name(odd));
    }
    let held = !observers.is_empty() && agreeing == observers.len();
    Verdict { held, measured, at: held.then_some(at) }
}

fn judge_accident(
    observer: NodeIndex,
    subject: NodeIndex,
    by: Nanos,
    evidence: Evidence<'_>,
) -> Verdict {
    let sighting = evidence.oracle.sighting(observer, subject).unwrap_or_default();
    let (who, whom) = (evidence.name(observer), evidence.name(subject));
    let (held, measured) = match (sighting.joined, sighting.failed) {
        (Some(joined), Some(failed)) => (
            failed <= by,
            format!(
                "{who} saw {whom} join at {} and fail at {}",
                nanos_text(joined),
                nanos_text(failed)
            ),
        ),
        (Some(joined), None) => (
            false,
            format!(
                "{who} saw {whom} join at {}, not fail by {}",
                nanos_text(joined),
                nanos_text(by)
            ),
        ),
        (None, _) => (false, format!("{who} had not seen {whom} join by {}", nanos_text(by))),
    };
    Verdict { held, measured, at: sighting.failed }
}

fn nodes(count: u32) -> String {
    if count == 1 { "1 node".into() } else { format!("{count} nodes") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_told_in_seconds_with_milliseconds() {
        assert_eq!(nanos_text(612_400_000), "0.612 s");
        assert_eq!(nanos_text(61_000_000_000), "61.000 s");
    }

    #[test]
    fn a_quota_is_rounded_up() {
        assert_eq!(quota(52, 950_000), 50);
        assert_eq!(quota(52, 1_000_000), 52);
        assert_eq!(quota(0, 950_000), 0);
    }
}
