//! Judges the record of a run: runs the checks, and reads the journal to the simulator's oracle for the metrics and expectations.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Instant;

use bytes::Bytes;
use uwasa_core::event::UserEvent;
use uwasa_core::time::{MILLISECOND, duration_nanos};
use uwasa_core::trace::{EventPath, MemberStatus, Trace};
use uwasa_sim_base::seconds;
use uwasa_sim_engine::check::Finding;
use uwasa_sim_engine::fact::{GroundTruth, Health, HostState, ServerFact};
use uwasa_sim_engine::net::Power;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::results::real::Conditions;
use uwasa_sim_engine::run::judge::Judge;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario, Start};

use crate::conductor::Record;
use crate::journal::{Entry, Fact};
use crate::liveness::{self, Twin};
use crate::{delivery, keys_verdict};

/// No machine is more punctual than this under a burst of work.
const LATENESS_TOLERATED: Nanos = 50 * MILLISECOND;

/// The Lamport time, the name and the payload of an event.
type EventId = (u64, Box<str>, Bytes);

fn id_of(event: &UserEvent) -> EventId {
    (event.ltime, event.name.clone(), event.payload.clone())
}

/// `None`: the user has interrupted the command.
pub(crate) fn judge(
    scenario: &Scenario,
    seed: u64,
    record: Record,
    twin: Twin<'_>,
) -> Option<(SeedResult, Conditions)> {
    let Record { zero, entries, load, calls, history_file, repair, mut notes, exits } = record;
    let facts = || {
        entries.iter().map(|(at, host, fact)| {
            (duration_nanos(at.saturating_duration_since(zero)), *host, fact)
        })
    };
    let recovery = repair.as_ref().map(|it| it.as_ref().map(drop).map_err(String::as_str));
    let liveness = liveness::check(scenario, facts(), recovery, load.lateness, twin)?;
    let mut findings = Vec::from_iter(liveness.findings);
    notes.extend(liveness.notes);
    let (mut history, mut undecided) = (None, None);
    if let Some(repair) = &repair {
        let kept = repair.as_ref().map(|it| keys_verdict::acknowledged(scenario, &calls, it));
        findings.push(("acknowledged", kept.unwrap_or_default()));
        if scenario.checks("linearizable") {
            let it = keys_verdict::linearizable(scenario, &calls, history_file);
            findings.push(("linearizable", it.finding));
            (history, undecided) = (it.history, it.undecided);
        }
    }
    let has_damage = load.totals.datagrams_damaged > 0;
    findings.push(("delivery", delivery::check(scenario, facts(), has_damage)));
    findings.push(("service_answers", answers(facts())));
    findings.retain(|it| scenario.checks(it.0));
    let limit = lateness_limit(scenario);
    let busy = (load.lateness > limit).then(|| {
        let [lateness, limit] = [load.lateness, limit].map(|it| it / MILLISECOND);
        format!("in seed {seed} the runner was {lateness} ms late, and the limit is {limit} ms: stop other work, or use fewer nodes")
    });
    let undecided = undecided.map(|key| {
        format!("in seed {seed} the search for an order of the calls on key {key} has reached its limit: use fewer clients for each key")
    });
    let conditions = Conditions {
        seed,
        lateness_s: seconds(load.lateness),
        router_cpu: load.cpu,
        is_busy: busy.is_some(),
        inconclusive: busy.or(undecided),
        exits,
        history,
    };
    let checkers =
        twin.plugin.checkers(scenario, &|name| name == "one_holder" && scenario.checks(name));
    let judge = read_journal(Judge::new(scenario, seed, checkers), scenario, zero, &entries);
    Some((judge.finish(load.totals, notes, findings), conditions))
}

/// Checks `service_answers` as far as it shows from the outside: no lookup gives an instance that was never registered.
fn answers<'a>(facts: impl Iterator<Item = (Nanos, NodeIndex, &'a Fact)>) -> Finding {
    let mut finding = Finding::default();
    for (at, _, fact) in facts {
        let Fact::Answered { invented } = fact else { continue };
        finding.exercise();
        invented.iter().for_each(|it| finding.violate(at, || it.clone()));
    }
    finding
}

fn read_journal<'a>(
    mut judge: Judge<'a>,
    scenario: &'a Scenario,
    zero: Instant,
    entries: &[Entry],
) -> Judge<'a> {
    for host in 0..scenario.servers().map_or(0, |it| it.count) {
        judge.observe_server(host, &ServerFact::InCluster(1));
    }
    if matches!(scenario.start, Start::Warm) {
        judge.start_warm();
    }
    let mut reader = Reader {
        judge,
        scenario,
        issued: 0,
        unsent: senders(entries),
        sent: BTreeSet::new(),
        ltimes: coalesced_ltimes(entries),
    };
    for (at, host, fact) in entries {
        match at.checked_duration_since(zero).map(duration_nanos) {
            Some(at) if at > scenario.duration => break,
            Some(at) => reader.judge.advance(at),
            // Of the forming of a warm cluster, only the state of its servers and services is left at time zero.
            None if matches!(fact, Fact::Server(_)) => {}
            None => continue,
        }
        reader.read(*host, fact);
    }
    reader.judge
}

/// A delay of half a probe timeout or half an election timeout begins to change what the agents decide.
fn lateness_limit(scenario: &Scenario) -> Nanos {
    let election = scenario.servers().map_or(Nanos::MAX, |it| it.election);
    (duration_nanos(scenario.config.probe_timeout).min(election) / 2).max(LATENESS_TOLERATED)
}

/// The number and the sender of each issued event. Only the sender's own delivery shows the Lamport time that it has given it.
fn senders(entries: &[Entry]) -> BTreeMap<EventId, Vec<(u32, NodeIndex)>> {
    let (mut open, mut found, mut numbers) =
        (BTreeMap::<_, VecDeque<u32>>::new(), BTreeMap::<_, Vec<_>>::new(), 0..);
    for (_, host, fact) in entries {
        if let Fact::EventIssued { name, payload, is_coalesced } = fact {
            let number = numbers.next().filter(|_| !is_coalesced);
            open.entry((*host, name.as_str(), &payload[..])).or_default().extend(number);
        } else if let Fact::EventDelivered(event) = fact
            && !event.coalesce
            && let Some(number) = open
                .get_mut(&(*host, &*event.name, &event.payload[..]))
                .and_then(VecDeque::pop_front)
        {
            found.entry(id_of(event)).or_default().push((number, *host));
        }
    }
    found
}

/// The Lamport time of each coalesced event that some host has delivered, by its number. Its sender may never deliver it, so the
/// first delivery by any host counts. That is of the newest sending with its name and payload, because it replaces the older ones.
fn coalesced_ltimes(entries: &[Entry]) -> BTreeMap<u32, u64> {
    let (mut open, mut seen) = (BTreeMap::<_, Vec<u32>>::new(), BTreeSet::new());
    let (mut found, mut numbers) = (BTreeMap::new(), 0..);
    for (_, _, fact) in entries {
        if let Fact::EventIssued { name, payload, is_coalesced } = fact {
            let number = numbers.next().filter(|_| *is_coalesced);
            open.entry((name.as_str(), &payload[..])).or_default().extend(number);
        } else if let Fact::EventDelivered(event) = fact
            && event.coalesce
            && seen.insert(id_of(event))
        {
            let number = open.get_mut(&(&*event.name, &event.payload[..])).and_then(Vec::pop);
            found.extend(number.map(|it| (it, event.ltime)));
        }
    }
    found
}

struct Reader<'a> {
    judge: Judge<'a>,
    scenario: &'a Scenario,
    /// How many events have been issued so far.
    issued: u32,
    /// The events that no host has delivered yet.
    unsent: BTreeMap<EventId, Vec<(u32, NodeIndex)>>,
    /// The senders' own deliveries that the oracle has been told of ahead of their entries.
    sent: BTreeSet<(EventId, NodeIndex)>,
    /// See [`coalesced_ltimes`].
    ltimes: BTreeMap<u32, u64>,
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
            &Fact::Member(member, status) => {
                judge.observe_member(node, member, status);
                self.follow_catalog(node, member, status);
            }
            &Fact::EventIssued { ref name, ref payload, is_coalesced } => {
                judge.observe(GroundTruth::EventIssued { from: node, name, payload, is_coalesced });
                if is_coalesced {
                    let ltime = Some(self.ltimes.get(&self.issued).copied().unwrap_or(0));
                    judge.observe(GroundTruth::EventDone { from: node, event: self.issued, ltime });
                }
                self.issued += 1;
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
            Fact::QueryDelivered { .. } | Fact::Answered { .. } => {}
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

    /// The runner does not see the catalog, but the catalog follows the servers' gossip: a member that has left or was reaped is
    /// deregistered with its instances, and a failed one stays.
    fn follow_catalog(
        &mut self,
        observer: NodeIndex,
        host: NodeIndex,
        status: Option<MemberStatus>,
    ) {
        let Some(servers) = self.scenario.servers().filter(|it| observer < it.count) else {
            return;
        };
        let health = match status {
            Some(MemberStatus::Alive) => Some(Health::Passing),
            Some(MemberStatus::Left) | None => None,
            // A server that has missed a leave reports a failure, which registers nothing again.
            Some(MemberStatus::Failed | MemberStatus::Leaving) => return,
        };
        for (service, _) in (0..).zip(&servers.services).filter(|(_, it)| it.on.contains(&host)) {
            self.judge.observe_server(observer, &ServerFact::Listed { service, host, health });
        }
    }

    /// Another host may report an event before its sender does, but the oracle must get the sender's delivery first.
    fn deliver(&mut self, node: NodeIndex, event: &UserEvent) {
        let id = id_of(event);
        // A host that has not heard of this event may later send its twin, with the same Lamport time.
        let unsent = self.unsent.get_mut(&id).into_iter();
        let due =
            Vec::from_iter(unsent.flat_map(|all| all.extract_if(.., |it| it.0 < self.issued)));
        for (number, sender) in due {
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
    use std::time::Duration;

    use uwasa_sim_engine::fact::{CallResult, Lookup};
    use uwasa_sim_scenario::{LookupKind, Spec};
    use uwasa_sim_servers::ServerPlugin;

    use super::*;
    use crate::router::Load;

    /// Judges facts with their times in milliseconds.
    fn verdict(
        text: &str,
        facts: &[(u64, NodeIndex, Fact)],
        lateness: Nanos,
    ) -> (SeedResult, Conditions) {
        let (spec, zero) = (
            Spec::of(&format!("title = 't'\nnodes = 3\nduration = '20s'\n{text}")),
            Instant::now(),
        );
        let entries = facts
            .iter()
            .map(|(at, host, fact)| (zero + Duration::from_millis(*at), *host, fact.clone()));
        let load = Load { lateness, cpu: 0.0, totals: Default::default() };
        let record = Record {
            zero,
            entries: entries.collect(),
            load,
            calls: Vec::new(),
            history_file: "history.edn".into(),
            repair: None,
            notes: Vec::new(),
            exits: Vec::new(),
        };
        let twin = Twin { spec: &spec, plugin: &ServerPlugin, is_stopped: &|| false };
        judge(spec.root(), 1, record, twin).expect("nothing interrupts it")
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
        let issued = (
            1_000,
            0,
            Fact::EventIssued { name: "e".into(), payload: Vec::new(), is_coalesced: false },
        );
        let facts = [
            issued,
            (1_001, 1, delivered.clone()),
            (1_002, 0, delivered.clone()),
            (1_003, 2, delivered),
        ];
        assert!(verdict(text, &facts, 0).0.verdicts[0].held);
        assert!(!verdict(text, &facts[..3], 0).0.verdicts[0].held);
    }

    #[test]
    fn a_later_event_may_have_the_lamport_time_and_the_content_of_an_earlier_one() {
        let event =
            UserEvent { ltime: 7, name: "e".into(), payload: Bytes::new(), coalesce: false };
        let sends = |at, host| {
            let issued =
                Fact::EventIssued { name: "e".into(), payload: Vec::new(), is_coalesced: false };
            [(at, host, issued), (at + 1, host, Fact::EventDelivered(event.clone()))]
        };
        let run = verdict("", &[sends(1_000, 0), sends(2_000, 1)].concat(), 0).0;
        assert_eq!(run.events.len(), 2);
        assert!(run.invariants.iter().all(|it| it.first.is_none()));
    }

    #[test]
    fn a_coalesced_event_counts_when_each_host_runs_it_or_the_newer_one() {
        let issued =
            Fact::EventIssued { name: "e".into(), payload: Vec::new(), is_coalesced: true };
        let event = UserEvent { ltime: 8, name: "e".into(), payload: Bytes::new(), coalesce: true };
        let mut facts = vec![(1_000, 0, issued.clone()), (1_500, 0, issued)];
        facts.extend([1, 2, 0].map(|host| (2_500, host, Fact::EventDelivered(event.clone()))));
        let events = verdict("", &facts, 0).0.events;
        let delays = Vec::from_iter(events.iter().map(|it| it.delays.clone()));
        assert_eq!(delays, [[1_500 * MILLISECOND; 3], [1_000 * MILLISECOND; 3]]);
        assert_eq!(events[0].coalescing.as_ref().map(|it| it.replaced), Some(3));
    }

    #[test]
    fn an_invented_instance_violates_service_answers() {
        for invented in [None, Some("a ghost".to_owned())] {
            let fact = (1_000, 1, Fact::Answered { invented: invented.clone() });
            let all = verdict("servers = 1", &[fact], 0).0.invariants;
            let it = all.into_iter().find(|it| it.name == "service_answers").expect("it applies");
            assert_eq!(it.first.map(|it| it.text), invented);
        }
    }

    #[test]
    fn a_verdict_is_false_unless_its_subject_is_paused() {
        let (failed, paused) = (
            (9_000, 0, Fact::Member(1, Some(MemberStatus::Failed))),
            (1_000, 1, Fact::Host(HostState::Paused)),
        );
        let false_failures = |facts: &[_]| verdict("", facts, 0).0.false_failures.len();
        assert_eq!(
            [false_failures(std::slice::from_ref(&failed)), false_failures(&[paused, failed])],
            [1, 0]
        );
    }

    #[test]
    fn the_instance_of_an_agent_that_has_left_is_not_withheld_but_that_of_a_failed_one_is() {
        let text = "servers = 1\nservice = [{ name = 'web', on = 'host3' }]\nwork = [{ at = '0s', dns = 'web', from = 'host2' }]
            expect = [{ dns_withheld = { at_most = '1s' } }]";
        let is_met = |status| {
            let empty_answer = |at| {
                let lookup = Lookup::new(
                    0,
                    0,
                    LookupKind::Dns,
                    at * MILLISECOND,
                    CallResult::Ok,
                    Vec::new(),
                    false,
                );
                (at, 1, Fact::Server(ServerFact::Lookup(lookup)))
            };
            let facts = [
                (0, 1, Fact::Server(ServerFact::Host(HostState::Up))),
                (0, 2, Fact::Server(ServerFact::Instance { service: 0, health: Health::Passing })),
                (1_000, 2, Fact::Server(ServerFact::Host(HostState::Down))),
                (2_000, 0, Fact::Member(2, Some(status))),
                empty_answer(3_000),
                empty_answer(9_000),
            ];
            verdict(text, &facts, 0).0.verdicts[0].held
        };
        assert_eq!([MemberStatus::Left, MemberStatus::Failed].map(is_met), [true, false]);
    }

    #[test]
    fn a_run_is_inconclusive_beyond_half_a_probe_timeout() {
        let is_inconclusive =
            |millis| verdict("", &[], millis * MILLISECOND).1.inconclusive.is_some();
        assert_eq!([250, 251].map(is_inconclusive), [false, true]);
    }
}
