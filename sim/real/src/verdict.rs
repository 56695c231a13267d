//! Reads the record of a run to the simulator's oracle and checkers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use uwasa_core::event::UserEvent;
use uwasa_core::time::{MILLISECOND, duration_nanos};
use uwasa_core::trace::{EventPath, Trace};
use uwasa_sim_base::seconds;
use uwasa_sim_engine::fact::{GroundTruth, HostState, ServerFact};
use uwasa_sim_engine::net::Power;
use uwasa_sim_engine::results::PoolRun;
use uwasa_sim_engine::results::real::Conditions;
use uwasa_sim_engine::run::judge::Judge;
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_scenario::{Datacenter, Nanos, NodeIndex, Start};

use crate::conductor::Record;
use crate::journal::{Entry, Fact};

/// No machine is more punctual than this under a burst of work.
const LATENESS_TOLERATED: Nanos = 50 * MILLISECOND;

/// The Lamport time, the name and the payload of an event.
type EventId = (u64, Box<str>, Bytes);

fn id_of(event: &UserEvent) -> EventId {
    (event.ltime, event.name.clone(), event.payload.clone())
}

pub(crate) fn judge(
    scenario: &Datacenter,
    seed: u64,
    mut record: Record,
    plugin: &dyn Plugin,
) -> (PoolRun, Conditions) {
    let is_judged = |name: &str| {
        matches!(name, "linearizable" | "one_holder")
            || name == "acknowledged" && record.written.is_some()
    };
    let checkers = plugin.checkers(scenario, &|name| is_judged(name) && scenario.checks(name));
    let mut judge = Judge::new(scenario, seed, checkers);
    if let Some(servers) = scenario.servers() {
        (0..servers.count).for_each(|host| judge.observe_server(host, &ServerFact::InCluster(1)));
        record
            .written
            .iter()
            .flatten()
            .for_each(|entry| judge.check(0, &ServerFact::Agreed(*entry)));
        if servers.has_writers() && record.written.is_none() {
            record.notes.push("`acknowledged` is not checked, because no server answered a consistent read after the run.".into());
        }
    }
    if matches!(scenario.start, Start::Warm) {
        judge.start_warm();
    }
    let mut reader = Reader { judge, unsent: senders(&record.entries), sent: BTreeSet::new() };
    for (at, host, fact) in &record.entries {
        match at.checked_duration_since(record.zero).map(duration_nanos) {
            Some(at) if at > scenario.duration => break,
            Some(at) => reader.judge.advance(at),
            // Of the forming of a warm cluster, only the state of its servers and services is left at time zero.
            None if matches!(fact, Fact::Server(_)) => {}
            None => continue,
        }
        reader.read(*host, fact);
    }
    // The list of writes came from a leader.
    reader.judge.check(0, &ServerFact::Leads { term: u64::MAX });
    let Record { load, notes, exits, .. } = record;
    let limit = lateness_limit(scenario);
    let inconclusive = (load.lateness > limit).then(|| {
        let [lateness, limit] = [load.lateness, limit].map(|it| it / MILLISECOND);
        format!("in seed {seed} the runner was {lateness} ms late, and the limit is {limit} ms: stop other work, or use fewer nodes")
    });
    let conditions = Conditions {
        seed,
        lateness_s: seconds(load.lateness),
        router_cpu: load.cpu,
        inconclusive,
        exits,
    };
    (reader.judge.finish(load.totals, notes), conditions)
}

/// A delay of half a probe timeout or half an election timeout begins to change what the agents decide.
fn lateness_limit(scenario: &Datacenter) -> Nanos {
    let election = scenario.servers().map_or(Nanos::MAX, |it| it.election);
    (duration_nanos(scenario.config.probe_timeout).min(election) / 2).max(LATENESS_TOLERATED)
}

/// The number and the sender of each issued event. Only the sender's own delivery shows the Lamport time that it has given it.
fn senders(entries: &[Entry]) -> BTreeMap<EventId, Vec<(u32, NodeIndex)>> {
    let (mut open, mut found, mut numbers) =
        (BTreeMap::<_, VecDeque<u32>>::new(), BTreeMap::<_, Vec<_>>::new(), 0..);
    for (_, host, fact) in entries {
        if let Fact::EventIssued { name, payload } = fact {
            open.entry((*host, name.as_str(), &payload[..])).or_default().extend(numbers.next());
        } else if let Fact::EventDelivered(event) = fact
            && let Some(number) = open
                .get_mut(&(*host, &*event.name, &event.payload[..]))
                .and_then(VecDeque::pop_front)
        {
            found.entry(id_of(event)).or_default().push((number, *host));
        }
    }
    found
}

struct Reader<'a> {
    judge: Judge<'a>,
    /// The events that no host has delivered yet.
    unsent: BTreeMap<EventId, Vec<(u32, NodeIndex)>>,
    /// The senders' own deliveries that the oracle has been told of ahead of their entries.
    sent: BTreeSet<(EventId, NodeIndex)>,
}

impl Reader<'_> {
    fn read(&mut self, node: NodeIndex, fact: &Fact) {
        let judge = &mut self.judge;
        match fact {
            Fact::Host(HostState::Off) => judge.set_power(node, Power::Off),
            Fact::Host(HostState::Down) => judge.set_power(node, Power::Down),
            Fact::Host(HostState::Paused) => judge.set_power(node, Power::Paused),
            Fact::Host(_) => judge.set_power(node, Power::Up),
            &Fact::Started { life } => judge.observe(GroundTruth::Started { node, life }),
            &Fact::Departed(state) => judge.observe(GroundTruth::Departed { node, state }),
            Fact::Killed => judge.observe(GroundTruth::Killed(node)),
            Fact::Disturbed => judge.announce(GroundTruth::Disturbed),
            Fact::FaultBegan(index, kind) => judge.begin_fault(*index, kind),
            &Fact::FaultEnded(index) => judge.end_fault(index),
            &Fact::Member(member, status) => judge.observe_member(node, member, status),
            Fact::EventIssued { name, .. } => {
                judge.observe(GroundTruth::EventIssued { from: node, name })
            }
            Fact::EventDelivered(event) => self.deliver(node, event),
            Fact::QueryIssued { work, name, audience } => {
                judge.observe(GroundTruth::QueryIssued {
                    from: node,
                    work: *work,
                    name,
                    audience: audience.clone(),
                });
            }
            &Fact::QueryReply { query, ref from, is_ack } => {
                judge.observe(GroundTruth::QuerySubmitted { query, op: query.into() });
                judge.observe(GroundTruth::QueryReply { op: query.into(), from, is_ack });
            }
            &Fact::QueryDone { query, is_refused } => {
                judge.observe(GroundTruth::QueryDone { query, is_refused })
            }
            Fact::Server(fact) => judge.observe_server(node, fact),
            &Fact::Traffic { bytes, datagrams } => judge.count_traffic(bytes, datagrams),
        }
    }

    /// Another host may report an event before its sender does, but the oracle must get the sender's delivery first.
    fn deliver(&mut self, node: NodeIndex, event: &UserEvent) {
        let id = id_of(event);
        for (number, sender) in self.unsent.remove(&id).unwrap_or_default() {
            self.judge.observe(GroundTruth::EventSubmitted(number));
            self.accept(sender, event, EventPath::Local);
            self.sent.insert((id.clone(), sender));
        }
        if !self.sent.remove(&(id, node)) {
            self.accept(node, event, EventPath::Gossip);
        }
    }

    fn accept(&mut self, node: NodeIndex, event: &UserEvent, path: EventPath) {
        self.judge.observe(GroundTruth::Trace {
            node,
            trace: &Trace::EventAccepted { ltime: event.ltime, path },
        });
        self.judge.observe(GroundTruth::EventDelivered { node, event });
        self.judge.observe(GroundTruth::Drained);
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use uwasa_core::trace::MemberStatus;
    use uwasa_sim_engine::check::Standing;
    use uwasa_sim_engine::fact::{Answered, CommittedEntry, KvOperation};
    use uwasa_sim_scenario::Spec;
    use uwasa_sim_servers::ServerPlugin;

    use super::*;
    use crate::router::Load;

    /// Judges facts with their times in milliseconds. The servers have kept write 1 at index 5.
    fn verdict(
        text: &str,
        facts: &[(u64, NodeIndex, Fact)],
        lateness: Nanos,
    ) -> (PoolRun, Conditions) {
        let (spec, zero) = (
            Spec::of(&format!("title = 't'\nnodes = 3\nduration = '20s'\n{text}")),
            Instant::now(),
        );
        let entries = facts
            .iter()
            .map(|(at, host, fact)| (zero + Duration::from_millis(*at), *host, fact.clone()));
        let load = Load { lateness, cpu: 0.0, totals: Default::default() };
        let written = Some(vec![CommittedEntry { index: 5, term: 0, hash: 1, value: Some(1) }]);
        let record = Record {
            zero,
            entries: entries.collect(),
            load,
            written,
            notes: Vec::new(),
            exits: Vec::new(),
        };
        judge(spec.root(), 1, record, &ServerPlugin)
    }

    #[test]
    fn an_event_counts_although_another_host_reports_it_before_its_sender() {
        let text = "work = [{ at = '1s', event = 'e' }]\nexpect = [{ event_coverage = { event = 'e', share = 1.0, within = '1s' } }]";
        let delivered = Fact::EventDelivered(UserEvent {
            ltime: 7,
            name: "e".into(),
            payload: Bytes::new(),
            coalesce: false,
        });
        let issued = (1_000, 0, Fact::EventIssued { name: "e".into(), payload: Vec::new() });
        let facts = [
            issued,
            (1_001, 1, delivered.clone()),
            (1_002, 0, delivered.clone()),
            (1_003, 2, delivered),
        ];
        assert!(verdict(text, &facts, 0).0.result.verdicts[0].held);
        assert!(!verdict(text, &facts[..3], 0).0.result.verdicts[0].held);
    }

    #[test]
    fn a_verdict_is_false_unless_its_subject_is_paused() {
        let (failed, paused) = (
            (9_000, 0, Fact::Member(1, Some(MemberStatus::Failed))),
            (1_000, 1, Fact::Host(HostState::Paused)),
        );
        let false_failures = |facts: &[_]| verdict("", facts, 0).0.result.false_failures.len();
        assert_eq!(
            [false_failures(std::slice::from_ref(&failed)), false_failures(&[paused, failed])],
            [1, 0]
        );
    }

    #[test]
    fn a_write_that_the_servers_lack_after_the_run_is_lost_even_if_it_was_the_last() {
        let standing = |index, value| {
            let write = ServerFact::Answered(Answered {
                began: 0,
                key: 0,
                index,
                value,
                deed: KvOperation::Put,
            });
            let run = verdict(
                "servers = 1\nwork = [{ at = '0s', put = 'a' }]",
                &[(19_999, 1, Fact::Server(write))],
                0,
            )
            .0;
            run.result.invariants.iter().find(|it| it.name == "acknowledged").map(|it| it.standing)
        };
        assert_eq!([standing(5, 1), standing(6, 2)], [Some(Standing::Pass), Some(Standing::Fail)]);
    }

    #[test]
    fn a_run_is_inconclusive_beyond_half_a_probe_timeout() {
        let is_inconclusive =
            |millis| verdict("", &[], millis * MILLISECOND).1.inconclusive.is_some();
        assert_eq!([250, 251].map(is_inconclusive), [false, true]);
    }
}
