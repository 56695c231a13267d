//! Records one pool as lists of changes, from which the page rebuilds any moment without the engine.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use uwasa_core::event::{Event, UserEvent};
use uwasa_core::trace::{MemberState, MemberStatus, Trace};
use uwasa_core::why::View;
use uwasa_sim_engine::fact::{Arrived, Fact, LockStep, Moment, ServerFact, WorldView};
use uwasa_sim_engine::net::Power;
use uwasa_sim_engine::observer::Observer;
use uwasa_sim_engine::results::history::document::view;
use uwasa_sim_engine::results::history::{self, History};
use uwasa_sim_engine::world::World;
use uwasa_sim_scenario::{FaultKind, NodeIndex, Scenario, Start};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::micros;

/// Time, host, [`Field`] and value.
type Change = (u64, u16, u8, u32);

/// What is recorded of a host; all begin at 0. `sim/web/tape.js` has the same list.
#[derive(Clone, Copy)]
enum Field {
    /// 0 down, 1 up, 2 paused, 3 blocked or slow.
    Power,
    /// Equal for hosts that are on the same side of every partition.
    Side,
    /// How many running nodes suspect it.
    Suspected,
    /// How many hold it failed.
    Failed,
    /// Who passed it the event.
    Teller,
    /// The last event that it got while that was the newest, from 1.
    Event,
    /// 0 no server, 1 follower, 2 candidate, 3 leader.
    Role,
    /// Whether it reaches a quorum.
    Quorum,
    /// The key of a lock that it works under, from 1.
    Lock,
    /// At host 0: the partitions and cuts in force.
    Cuts,
    /// In the list of one observer: its [`view`] of the host.
    View,
    /// There too: its view of all hosts.
    ViewOfAll,
}

#[derive(Clone, Debug, Default)]
struct Host {
    recorded: [u32; Field::View as usize],
    /// The running nodes by their [`view`] of it.
    seen_as: [u32; view::WORDS.len()],
    /// Its own member table; empty while it is down.
    table: Vec<(Option<MemberStatus>, Option<MemberState>)>,
    is_leader: bool,
    /// The client and the key of each lock.
    locks: Vec<(u32, u32)>,
}

#[derive(Debug)]
pub(super) struct Tape {
    pub(super) truth: Vec<Change>,
    /// By observer. Together they grow with the square of the cluster, so the page gets one at a time.
    pub(super) views: Vec<Vec<Change>>,
    /// The names of the user events.
    pub(super) events: Vec<String>,
    pub(super) history: History,
    pub(super) records: u64,
    hosts: Vec<Host>,
    /// The members that arrive later.
    late: Vec<NodeIndex>,
    /// By a hash of the event.
    event_numbers: BTreeMap<u64, u32>,
    /// The sender of the current input.
    teller: Option<NodeIndex>,
    faults: BTreeSet<u32>,
    have_faults_changed: bool,
}

/// The world owns its observers, and the page reads the tape meanwhile.
#[derive(Clone, Debug)]
pub(super) struct SharedTape(Arc<Mutex<Tape>>);

impl SharedTape {
    pub(super) fn new(pool: &Scenario) -> Self {
        Self(Arc::new(Mutex::new(Tape {
            truth: Vec::new(),
            views: vec![Vec::new(); pool.nodes.len()],
            events: Vec::new(),
            history: History::of(pool, history::LIMIT),
            records: 0,
            hosts: vec![Host::default(); pool.nodes.len()],
            late: pool.arrivals.keys().copied().collect(),
            event_numbers: BTreeMap::new(),
            teller: None,
            faults: BTreeSet::new(),
            have_faults_changed: false,
        })))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Tape> {
        self.0.lock().expect("a panic drops all jobs")
    }
}

impl Observer for SharedTape {
    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        let mut tape = self.lock();
        tape.history.observe(moment, fact, world);
        match *fact {
            Fact::Started { life, .. } => {
                let members = world.scenario.members_len();
                let is_warm = matches!(world.scenario.start, Start::Warm) && moment.at == 0;
                tape.reset_view(moment, members, is_warm && life == 1 && moment.node < members);
            }
            Fact::Ended(_) => tape.reset_view(moment, 0, false),
            Fact::Input(Arrived::Datagram { from, .. }) => tape.teller = Some(from),
            Fact::Input(Arrived::Stream { peer }) => tape.teller = peer,
            Fact::Input(_) => tape.teller = None,
            Fact::Trace(trace) => tape.change_view(moment, trace),
            Fact::Event(Event::User(event)) => tape.deliver(moment, event),
            Fact::FaultBegan(index) => tape.have_faults_changed |= tape.faults.insert(index),
            Fact::FaultEnded(index) => tape.have_faults_changed |= tape.faults.remove(&index),
            Fact::Event(_)
            | Fact::LeaveAsked
            | Fact::Asked { .. }
            | Fact::Done { .. }
            | Fact::Sent { .. }
            | Fact::Dropped { .. } => {}
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the picture shows few of these facts")]
    fn observe_server(&mut self, moment: Moment, fact: &ServerFact, _: WorldView<'_>) {
        let mut tape = self.lock();
        let host = &mut tape.hosts[moment.node as usize];
        let (field, value) = match fact {
            ServerFact::Began { .. } | ServerFact::Follows => (Field::Role, 1),
            ServerFact::Sees(sight) if !host.is_leader => {
                (Field::Role, 1 + u32::from(sight.stands))
            }
            ServerFact::Leads { .. } => (Field::Role, 3),
            ServerFact::Ended => (Field::Role, 0),
            ServerFact::ReachesQuorum(reaches) => (Field::Quorum, u32::from(*reaches)),
            ServerFact::Lock { client, key, step } => {
                host.locks.retain(|lock| *lock != (*client, *key));
                host.locks.extend((*step == LockStep::Acquired).then_some((*client, *key)));
                (Field::Lock, host.locks.last().map_or(0, |(_, key)| key + 1))
            }
            _ => return,
        };
        if let Field::Role = field {
            host.is_leader = matches!(fact, ServerFact::Leads { .. });
        }
        tape.record(moment, field, value);
    }
}

impl Tape {
    /// Records what no fact announces, or what changes too often.
    pub(super) fn sample(&mut self, world: &World<'_>) {
        for (node, presence) in (0..).zip(&world.fabric.presence) {
            let moment = Moment { at: world.now(), node };
            let power = match presence.power {
                Power::Off | Power::Down => 0,
                Power::Up if presence.takes_input() => 1,
                Power::Paused => 2,
                Power::Up => 3,
            };
            let seen_as = self.hosts[node as usize].seen_as;
            self.record(moment, Field::Power, power);
            self.record(moment, Field::Suspected, seen_as[usize::from(view::SUSPECT)]);
            self.record(moment, Field::Failed, seen_as[usize::from(view::FAILED)]);
        }
        if std::mem::take(&mut self.have_faults_changed) {
            self.sample_cuts(world);
        }
    }

    fn sample_cuts(&mut self, world: &World<'_>) {
        let (mut sides, mut last_side, mut cuts) = (vec![0_u32; self.hosts.len()], 0, 0);
        self.faults.retain(|index| {
            let fault = world.fault(*index);
            if let FaultKind::Partition { groups, .. } = &fault.kind {
                for group in groups {
                    let mut renamed = BTreeMap::new();
                    for node in group {
                        let side = &mut sides[*node as usize];
                        last_side += 1;
                        *side = *renamed.entry(*side).or_insert(last_side);
                    }
                }
            } else if !matches!(fault.kind, FaultKind::Ring { .. } | FaultKind::Cut { .. }) {
                return false;
            }
            cuts += 1;
            true
        });
        let at = world.now();
        (0..)
            .zip(sides)
            .for_each(|(node, side)| self.record(Moment { at, node }, Field::Side, side));
        self.record(Moment { at, node: 0 }, Field::Cuts, cuts);
    }

    fn record(&mut self, moment: Moment, field: Field, value: u32) {
        let recorded = &mut self.hosts[moment.node as usize].recorded[field as usize];
        if std::mem::replace(recorded, value) != value {
            self.truth.push(change(moment, field, value));
            self.records += 1;
        }
    }

    fn deliver(&mut self, moment: Moment, event: &UserEvent) {
        let key = xxh3_64_with_seed(
            &event.payload,
            xxh3_64_with_seed(event.name.as_bytes(), event.ltime),
        );
        let number = *self.event_numbers.entry(key).or_insert_with(|| {
            self.events.push(event.name.to_string());
            u32::try_from(self.events.len()).expect("the workload is limited")
        });
        if number as usize == self.events.len() {
            self.record(moment, Field::Teller, self.teller.unwrap_or(moment.node));
            self.record(moment, Field::Event, number);
        }
    }

    fn reset_view(&mut self, moment: Moment, members: u32, knows_all: bool) {
        let row =
            (knows_all.then_some(MemberStatus::Alive), knows_all.then_some(MemberState::Alive));
        let (observer, seen) = (moment.node as usize, View::of(row.0, row.1) as u8);
        let old = std::mem::replace(&mut self.hosts[observer].table, vec![row; members as usize]);
        for (host, (status, state)) in self.hosts.iter_mut().zip(old) {
            host.seen_as[View::of(status, state) as usize] -= 1;
        }
        self.hosts[..members as usize].iter_mut().for_each(|it| it.seen_as[usize::from(seen)] += 1);
        self.views[observer].push(change(moment, Field::ViewOfAll, seen.into()));
        for &node in self.late.iter().filter(|_| knows_all) {
            self.hosts[observer].table[node as usize] = (None, None);
            self.hosts[node as usize].seen_as[usize::from(seen)] -= 1;
            self.hosts[node as usize].seen_as[usize::from(view::NONE)] += 1;
            self.views[observer].push(change(
                Moment { node, ..moment },
                Field::View,
                view::NONE.into(),
            ));
        }
    }

    fn change_view(&mut self, moment: Moment, trace: &Trace) {
        let (Trace::Edge { subject, .. } | Trace::Status { subject, .. }) = *trace else { return };
        let (observer, node) = (moment.node as usize, subject.0);
        let Some((status, state)) = self.hosts[observer].table.get_mut(node as usize) else {
            return;
        };
        let before = View::of(*status, *state) as u8;
        if let Trace::Edge { to, .. } = *trace {
            *state = to;
        } else if let Trace::Status { to, .. } = *trace {
            *status = to;
        }
        let after = View::of(*status, *state) as u8;
        if before != after {
            let seen_as = &mut self.hosts[node as usize].seen_as;
            seen_as[usize::from(before)] -= 1;
            seen_as[usize::from(after)] += 1;
            self.views[observer].push(change(Moment { node, ..moment }, Field::View, after.into()));
            self.records += 1;
        }
    }

    /// The node that has held `subject` failed for longest at this time, or else left or suspect.
    pub(super) fn first_accuser(&self, subject: NodeIndex, at: u64) -> Option<NodeIndex> {
        let verdicts = (0..).zip(&self.views).filter_map(|(observer, changes)| {
            let (since, .., seen) = changes.iter().rfind(|&&(time, node, field, _)| {
                time <= at && (u32::from(node) == subject || field == Field::ViewOfAll as u8)
            })?;
            let ranks = [view::FAILED, view::LEFT, view::LEAVING, view::SUSPECT];
            let rank = ranks.iter().position(|it| u32::from(*it) == *seen)?;
            (observer != subject).then_some((rank, since, observer))
        });
        verdicts.min().map(|(.., observer)| observer)
    }
}

fn change(moment: Moment, field: Field, value: u32) -> Change {
    (micros(moment.at), moment.node.try_into().expect("the hosts are limited"), field as u8, value)
}
