//! What each host has run in one run, and the facts by which a difference to another run is judged.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use uwasa_core::command::Command;
use uwasa_core::event::Event;
use uwasa_core::pool::NodeId;
use uwasa_core::time::MILLISECOND;
use uwasa_core::trace::{EventPath, MemberStatus, Trace};
use uwasa_sim_base::{Nanos, NodeIndex};
use uwasa_sim_engine::fact::{Arrived, Fact, Moment, WorldView};
use uwasa_sim_engine::observer::Observer;

/// A host, and the number of the process with which it began as a new member: its first, or one after a leave or without a snapshot.
pub(super) type MemberId = (NodeIndex, u32);

/// Another push/pull that brings events at most this long before the end of a host's join has raced with that join.
const RACE: Nanos = 200 * MILLISECOND;

/// When a member first ran an event.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub(super) at: Nanos,
    /// A join without replay was under way.
    pub(super) is_joining: bool,
}

#[derive(Default, Debug)]
pub(super) struct Member {
    /// By payload.
    pub(super) ran: BTreeMap<Bytes, Run>,
    /// It has exchanged states with another member.
    has_met: bool,
    /// When the process started that first met another member.
    pub(super) started: Nanos,
    /// What it had run when that process asked for a replay.
    pub(super) before_replay: Option<Vec<Bytes>>,
    /// When it asked for each replay.
    pub(super) replays: Vec<Nanos>,
    has_restarted: bool,
    /// The event clock after its last join without replay, and that of the last such join of an earlier process.
    joined_at: u64,
    pub(super) skipped_before_restart: u64,
    /// The join that is under way has reached a member of its own cluster.
    joins_own_cluster: bool,
    /// For each join of its own cluster without replay: the event clock after it, and the members of that cluster.
    pub(super) rejoins: Vec<(u64, BTreeSet<MemberId>)>,
}

#[derive(Debug)]
pub(super) struct Sent {
    pub(super) name: Box<str>,
    pub(super) from: NodeIndex,
    pub(super) ltime: u64,
    /// For a sender that was alone, it is the time at which the sender has entered a cluster.
    pub(super) at: Nanos,
    /// Those that were in any cluster then, each with whether it was the sender's or the sender had none.
    pub(super) members: BTreeMap<MemberId, bool>,
    /// The sender's cluster then. For a sender that was alone, it is the first cluster that it has entered.
    pub(super) cluster: BTreeSet<MemberId>,
    /// It is coalescable, and its sender was alone.
    pub(super) is_queued: bool,
}

/// The sets that a chain of push/pulls has connected.
#[derive(Debug)]
pub(super) struct Sets<T>(BTreeMap<T, T>);

impl<T> Default for Sets<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Ord + Copy> Sets<T> {
    fn root(&self, of: T) -> T {
        std::iter::successors(Some(of), |it| self.0.get(it).copied()).last().unwrap_or(of)
    }

    pub(super) fn are_one(&self, one: T, other: T) -> bool {
        self.root(one) == self.root(other)
    }

    fn unite(&mut self, one: T, other: T) {
        let (one, other) = (self.root(one), self.root(other));
        self.0.extend((one != other).then_some((one, other)));
    }
}

#[derive(Default, Debug)]
pub(super) struct Record {
    pub(super) members: BTreeMap<MemberId, Member>,
    /// By payload.
    pub(super) sent: BTreeMap<Bytes, Sent>,
    /// The hosts that have been one cluster at any time.
    pub(super) hosts: Sets<NodeIndex>,
    /// At the end: each host with those that it lists as alive.
    pub(super) views: BTreeSet<(NodeIndex, NodeIndex)>,
    /// The events that no process has any more, and since when.
    pub(super) forgotten: BTreeMap<Bytes, Nanos>,
    /// A push/pull has brought a host events just before its join could skip them. Under both rules, that is chance.
    pub(super) has_race: bool,
    /// When a push/pull last brought each host an event, and when one did that was not its own join.
    brought_at: BTreeMap<NodeIndex, Nanos>,
    offered_at: BTreeMap<NodeIndex, Nanos>,
    holders: BTreeSet<(NodeIndex, Bytes)>,
    clusters: Sets<MemberId>,
    current: BTreeMap<NodeIndex, MemberId>,
    has_left: BTreeSet<NodeIndex>,
    /// The joins without replay that are under way.
    joins: BTreeSet<(NodeIndex, u64)>,
    /// The other end of the stream whose input is being handled.
    peer: Option<NodeIndex>,
}

impl Record {
    fn member(&mut self, host: NodeIndex) -> &mut Member {
        self.members.entry(self.current[&host]).or_default()
    }

    fn on_start(&mut self, Moment { at, node: host }: Moment, life: u32, has_snapshot: bool) {
        self.joins.retain(|it| it.0 != host);
        if self.has_left.remove(&host) || !has_snapshot {
            self.current.insert(host, (host, life));
            self.member(host).started = at;
        } else {
            let it = self.member(host);
            (it.has_restarted, it.skipped_before_restart) = (true, it.joined_at);
            // The snapshot of a host that has met nobody continues no membership.
            if !it.has_met {
                it.started = at;
            }
        }
    }

    fn on_end(&mut self, Moment { at, node }: Moment) {
        let (own, others) =
            std::mem::take(&mut self.holders).into_iter().partition(|it| it.0 == node);
        self.holders = others;
        let is_last = |it: &(_, Bytes)| self.holders.iter().all(|other| other.1 != it.1);
        self.forgotten.extend(BTreeSet::into_iter(own).filter(is_last).map(|it| (it.1, at)));
    }

    fn on_exchange(&mut self, Moment { at, node }: Moment, peer: NodeIndex, initiator: bool) {
        let (own, its) = (self.current[&node], self.current[&peer]);
        let is_joining = initiator && self.joins.iter().any(|it| it.0 == node);
        let joins_own_cluster = is_joining && self.clusters.are_one(own, its);
        let it = self.member(node);
        it.joins_own_cluster |= joins_own_cluster;
        if !std::mem::replace(&mut it.has_met, true) {
            it.before_replay = None;
            it.has_restarted = false;
        }
        let united = &self.cluster_of(own) | &self.cluster_of(its);
        let hosts = self.current.values().filter(|it| self.cluster_of(**it).len() > 1);
        let hosts = Vec::from_iter(hosts.map(|it| (*it, united.contains(it))));
        self.clusters.unite(own, its);
        self.hosts.unite(node, peer);
        // What a lone host has sent waits in its queue, and is sent to the members of the first cluster that it enters.
        for it in self.sent.values_mut() {
            if it.cluster.len() == 1 && it.cluster.is_subset(&united) {
                it.cluster.clone_from(&united);
                it.at = at;
                it.members.extend(hosts.iter().copied());
            }
        }
    }

    fn cluster_of(&self, member: MemberId) -> BTreeSet<MemberId> {
        self.members.keys().copied().filter(|it| self.clusters.are_one(member, *it)).collect()
    }

    fn members_beside(&self, sender: NodeIndex) -> BTreeMap<MemberId, bool> {
        let own = self.current[&sender];
        let is_alone = !self.members[&own].has_met;
        let present = self.current.values().filter(|it| !self.has_left.contains(&it.0));
        let members = present.filter(|it| self.members[it].has_met);
        members.map(|it| (*it, is_alone || self.clusters.are_one(own, *it))).collect()
    }
}

impl Observer for &mut Record {
    #[expect(clippy::wildcard_enum_match_arm, reason = "other facts do not concern events")]
    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        let Moment { at, node } = moment;
        match *fact {
            Fact::Started { life, restored } => self.on_start(moment, life, restored.is_some()),
            Fact::Ended(_) => self.on_end(moment),
            Fact::LeaveAsked if !world.scenario.config.rejoin_after_leave => {
                self.has_left.insert(node);
            }
            Fact::Input(Arrived::Stream { peer }) => self.peer = peer,
            Fact::Trace(Trace::EventAccepted { path: EventPath::PushPull, .. }) => {
                self.brought_at.insert(node, at);
            }
            Fact::Trace(&Trace::PushPullEnded { merged: true, initiator, join }) => {
                if !(join && initiator) && self.brought_at.get(&node) == Some(&at) {
                    self.offered_at.insert(node, at);
                }
                if let Some(peer) = self.peer.filter(|it| *it != node) {
                    self.on_exchange(moment, peer, initiator);
                }
            }
            Fact::Asked { command: Command::Join { replay_events: true, .. }, .. } => {
                let it = self.member(node);
                it.replays.push(at);
                if !it.has_restarted {
                    it.before_replay.get_or_insert_with(|| it.ran.keys().cloned().collect());
                }
            }
            Fact::Asked { op, command: Command::Join { .. } } => _ = self.joins.insert((node, op)),
            Fact::Done { op, .. } if self.joins.contains(&(node, op)) => {
                self.joins.remove(&(node, op));
                let brought_at = self.offered_at.get(&node);
                self.has_race |= brought_at.is_some_and(|it| at - it <= RACE);
                let state = world.nodes[node as usize].as_ref();
                let cluster = self.cluster_of(self.current[&node]);
                let it = self.member(node);
                it.joined_at = state.map_or(0, |it| it.info().event_time);
                if std::mem::take(&mut it.joins_own_cluster) {
                    it.rejoins.push((it.joined_at, cluster));
                }
            }
            Fact::Asked { command: Command::UserEvent { name, payload, coalesce }, .. } => {
                let state = world.nodes[node as usize].as_ref();
                let (ltime, members) =
                    (state.map_or(0, |it| it.info().event_time), self.members_beside(node));
                let cluster = self.cluster_of(self.current[&node]);
                let is_queued = *coalesce && cluster.len() == 1;
                let sent =
                    Sent { name: name.clone(), from: node, ltime, at, members, cluster, is_queued };
                self.sent.insert(payload.clone(), sent);
            }
            Fact::Event(Event::User(event)) => {
                let is_joining = self.joins.iter().any(|it| it.0 == node);
                self.member(node)
                    .ran
                    .entry(event.payload.clone())
                    .or_insert(Run { at, is_joining });
                self.holders.insert((node, event.payload.clone()));
                self.forgotten.remove(&event.payload);
            }
            _ => {}
        }
    }

    fn observe_end(&mut self, world: WorldView<'_>) {
        let hosts = 0..world.scenario.members_len();
        for (host, node) in hosts.clone().zip(world.nodes) {
            let status = |other| node.as_ref()?.member_status(NodeId(other));
            let alive = hosts.clone().filter(|it| status(*it) == Some(MemberStatus::Alive));
            self.views.extend(alive.map(|other| (host, other)));
        }
    }
}
