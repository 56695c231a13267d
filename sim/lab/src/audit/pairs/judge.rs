//! The property that relates a run under Uwasa's rules to one under Serf's: docs/agent/events.md, "Delivery".

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::Serialize;
use uwasa_core::time::SECOND;
use uwasa_sim_base::{Nanos, NodeIndex};
use uwasa_sim_scenario::Scenario;

use super::record::{MemberId, Record, Sent};

/// A join with replay asks for the events that have run under Serf's rules by this long after it. Steps lie further apart.
const REPLAY: Nanos = 10 * SECOND;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    /// A host runs an event only under Serf's rules.
    Missed,
    /// It runs one only under Uwasa's, which was not sent while it was a member.
    Foreign,
    /// Two clusters merge only under Uwasa's rules, and were never one.
    Merged,
    /// Two hosts are one cluster only under Serf's rules.
    Split,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
pub(crate) struct Difference {
    pub(crate) kind: Kind,
    pub(crate) text: String,
}

pub(super) fn differences(
    scenario: &Scenario,
    serf: &Record,
    own: &Record,
) -> BTreeSet<Difference> {
    let name = |host| scenario.node_name(host);
    let mut found = BTreeSet::new();
    for ((&id, under_serf), under_own) in serf.members.iter().zip(own.members.values()) {
        let mut add = |kind, payload: &Bytes, how: &str| {
            let (sent, payload) = (&own.sent[payload], String::from_utf8_lossy(payload));
            let event = format!("\"{} {payload}\" of {}", sent.name, name(sent.from));
            found.insert(Difference { kind, text: format!("{} runs {event} {how}", name(id.0)) });
        };
        for payload in under_serf.ran.keys().filter(|it| !under_own.ran.contains_key(*it)) {
            if !may_miss(id, payload, scenario, [serf, own]) {
                add(Kind::Missed, payload, "only under Serf's rules");
            }
        }
        for (payload, run) in &under_own.ran {
            // Push/pull spreads the history of a cluster that has merged with the member's, but a join must skip it.
            let is_due =
                own.sent[payload].members.get(&id).is_some_and(|it| *it || !run.is_joining);
            // Under Serf's rules, the member that has offered this history has itself missed it, and no other has it any more.
            let is_saved =
                !run.is_joining && serf.forgotten.get(payload).is_some_and(|at| *at < run.at);
            let is_wanted = scenario.script.replaying.contains(&id.0);
            // After a join of its own cluster, Serf's agent refuses all earlier Lamport times, and so loses events of that cluster.
            // A later push/pull does not say in which cluster an event was sent, so a member that loses none also runs this one.
            let is_below_floor = |sent: &Sent| {
                let mut rejoins = under_serf.rejoins.iter();
                rejoins.any(|(floor, own)| sent.ltime < *floor && own.is_disjoint(&sent.cluster))
            };
            let is_unskipped =
                !run.is_joining && serf.sent.get(payload).is_some_and(is_below_floor);
            let is_allowed = is_due || is_saved || is_wanted || is_unskipped;
            if !under_serf.ran.contains_key(payload) && !is_allowed {
                add(
                    Kind::Foreign,
                    payload,
                    "only under Uwasa's rules, although it was no member then",
                );
            }
        }
    }
    let mut add = |kind, (one, other): (NodeIndex, NodeIndex), rules| {
        let text = format!("{} lists {} only under {rules} rules", name(one), name(other));
        found.insert(Difference { kind, text });
    };
    let merged = own.views.iter().filter(|it| !serf.hosts.are_one(it.0, it.1));
    merged.for_each(|it| add(Kind::Merged, *it, "Uwasa's"));
    serf.views.difference(&own.views).for_each(|it| add(Kind::Split, *it, "Serf's"));
    found
}

/// The exceptions: repeats, and events from before its start that the host has not asked for.
fn may_miss(id: MemberId, payload: &Bytes, scenario: &Scenario, [serf, own]: [&Record; 2]) -> bool {
    let (member, sent) = (&serf.members[&id], &serf.sent[payload]);
    let has_flag = scenario.script.replaying.contains(&id.0);
    let mut earlier = own.members.range((id.0, 0)..id);
    // A join with replay asks for the events of its seeds, and not for those of a cluster that merges with them later.
    let ran_at = member.ran[payload].at;
    let is_replayed = member.replays.iter().any(|at| ran_at < at + REPLAY);
    let is_repeat = !is_replayed && earlier.any(|(_, it)| it.ran.contains_key(payload));
    let is_newer = |it: &Bytes| {
        serf.sent.get(it).is_some_and(|it| it.name == sent.name && it.ltime > sent.ltime)
    };
    // A replay leaves out what would undo an event that has run since. Under Serf's rules, the two have run in order.
    let is_unasked =
        own.members[&id].before_replay.as_ref().is_none_or(|ran| ran.iter().any(is_newer));
    let is_history = sent.at < member.started && is_unasked;
    // Serf's snapshot forgets what a join has skipped, so the next process runs it after all.
    let was_skipped = sent.ltime < member.skipped_before_restart;
    // A lone host's events leave its queue together. Timing decides whether gossip brings them, and so whether they are coalesced.
    let is_sibling =
        |it: &Bytes| is_newer(it) && serf.sent[it].is_queued && serf.sent[it].from == sent.from;
    let is_coalesced = sent.is_queued && own.members[&id].ran.keys().any(is_sibling);
    // Under Serf's rules it has survived only at a member that ran it by one of these exceptions.
    let is_gone = own.forgotten.get(payload).is_some_and(|at| *at < member.ran[payload].at);
    is_coalesced || is_gone || !has_flag && (is_repeat || is_history || was_skipped)
}
