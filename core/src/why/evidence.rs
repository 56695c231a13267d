//! What a node has seen of the members that gave it trouble, within bounds.

use core::net::SocketAddr;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::View;
use super::link::Link;
use crate::base::time::{Instant, duration_nanos};
use crate::io::{Outbox, Stored};
use crate::node::Node;
use crate::note::{Note, StreamPing};
use crate::pool::{NodeId, Pool};
use crate::trace::{Accusation, Cause, MemberState, MemberStatus, ProbeOutcome, Trace};

/// Most members with evidence.
const MEMBERS_MAX: usize = 256;
/// Most entries for one member.
pub(super) const ENTRIES_MAX: usize = 48;
/// Most unanswered pings whose late ack is recognized, and most addresses whose undecryptable datagrams are counted.
const PENDING_MAX: usize = 64;

/// Where an input came from.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Source {
    /// A timer or a command.
    Own,
    /// A datagram from this address.
    Datagram(SocketAddr),
    /// A stream with this address.
    Stream(SocketAddr),
}

/// By sender: how many datagrams no key decrypted, and when the last one came.
pub(super) type Undecryptable = VecDeque<(SocketAddr, u64, Instant)>;

/// Flight recordings store this and [`Entry`]: `conclusions.rs` says how they may change.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum What {
    /// The view in a checkpoint of a recording of format 2.
    Held,
    /// The view in a roster of a recording.
    Seen,
    /// Another process has continued the recording.
    Restarted,
    Edge {
        to: Option<MemberState>,
        incarnation: u32,
        cause: Cause,
    },
    /// The timer of a suspicion was set or moved.
    Timer {
        count: (u32, u32),
        deadline: Instant,
    },
    Status(Option<MemberStatus>),
    Refuted {
        accusation: Accusation,
        accuser: Option<NodeId>,
        incarnation: u32,
    },
    /// A probe that was not acked directly and in time.
    Probe(ProbeOutcome),
    Verifying,
    Deferred {
        accuser: Option<NodeId>,
    },
    /// An ack came so many nanoseconds after its ping; `is_late`: after a whole probe interval.
    Acked {
        after: u64,
        is_late: bool,
    },
    StreamPinged(StreamPing),
    /// The ping of a probe could not be sent.
    Unsent,
    /// A datagram came from a member that is suspected or failed.
    Heard,
    /// The observer handled its timers so many nanoseconds late.
    Stalled(u64),
}

impl What {
    pub(super) const fn accuser(self) -> Option<NodeId> {
        if let Self::Refuted { accuser, .. }
        | Self::Deferred { accuser }
        | Self::Edge { cause: Cause::Gossip { from: accuser }, .. } = self
        {
            return accuser;
        }
        None
    }

    /// Replaces the id of the accuser, if there is one.
    pub(super) fn map_accuser(&mut self, map: &dyn Fn(NodeId) -> Option<NodeId>) {
        if let Self::Refuted { accuser, .. }
        | Self::Deferred { accuser }
        | Self::Edge { cause: Cause::Gossip { from: accuser }, .. } = self
        {
            *accuser = accuser.and_then(map);
        }
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) at: Instant,
    pub(super) source: Source,
    pub(super) what: What,
    /// The view of the member after the input.
    pub(super) view: View,
    /// How often it has happened again, and when last.
    pub(super) repeats: u32,
    pub(super) last: Instant,
    /// The observer's probes of other members showed packet loss at that time.
    pub(super) is_link_lossy: bool,
    /// The member that had the address of `source`. Only recordings of format 3 note it.
    #[serde(default)]
    pub(super) sender: Option<NodeId>,
}

impl Entry {
    pub(super) const fn new(at: Instant, what: What, view: View) -> Self {
        Self {
            at,
            source: Source::Own,
            what,
            view,
            repeats: 0,
            last: at,
            is_link_lossy: false,
            sender: None,
        }
    }
}

/// The evidence behind one node's verdicts: the last 48 observations each of up to 256 members. A cluster without trouble
/// leaves none.
#[derive(Debug, Default)]
pub struct Evidence {
    /// A flight recording bounds the evidence, so nothing is displaced here.
    is_unbounded: bool,
    pub(super) members: BTreeMap<NodeId, VecDeque<Entry>>,
    /// Pings without an ack: sequence number, member, time.
    unanswered: VecDeque<(u32, NodeId, Instant)>,
    pub(super) undecryptable: Undecryptable,
    pub(super) link: Link,
    /// The members with evidence that are suspected or failed, by address.
    accused: BTreeMap<SocketAddr, NodeId>,
    probe_started: Instant,
    last_stall: Option<Instant>,
    /// The node's deadline after the last input.
    deadline: Option<Instant>,
}

impl Evidence {
    /// No evidence yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// For a flight recording, which its file bounds.
    pub(super) fn unbounded() -> Self {
        Self { is_unbounded: true, ..Self::default() }
    }

    /// Drops what it has about ids that may now be those of other members.
    #[inline]
    pub(crate) fn retain(&mut self, is_same: &dyn Fn(NodeId) -> bool) {
        self.members.retain(|id, _| is_same(*id));
        self.unanswered.retain(|it| is_same(it.1));
        self.accused.retain(|_, id| is_same(*id));
        for entry in self.members.values_mut().flatten() {
            entry.what.map_accuser(&|id| is_same(id).then_some(id));
        }
    }

    /// Starts to observe a node that has run unobserved, or has forgotten names.
    #[inline]
    pub(super) fn resume(&mut self, node: &Node, pool: &Pool) {
        self.retain(&|id| pool.known_name(id).is_some());
        self.deadline = node.deadline().map(|(at, _)| at);
        self.accused.clear();
        for member in node.members(pool).filter(|member| is_accused(node, member.id)) {
            self.accused.insert(member.profile.socket_addr(), member.id);
        }
    }

    /// Takes in the input that `node` has just handled, before `out` is drained. That needs `Options::trace` and
    /// [`Outbox::listen`].
    pub fn observe(&mut self, node: &Node, source: Source, out: &Outbox) {
        let due = core::mem::replace(&mut self.deadline, node.deadline().map(|(at, _)| at));
        let late = due.map_or(0, |due| node.now().nanos_since(due));
        if late > duration_nanos(node.config().probe_timeout) {
            self.last_stall = Some(node.now());
            self.add(node, node.id(), Source::Own, What::Stalled(late));
        }
        // A recording has rosters for newcomers. A failed member that returns is none, even if SWIM has forgotten it.
        let mut newcomers = BTreeSet::new();
        for effect in out.effects().filter(|_| self.is_unbounded) {
            if let Stored::Trace(Trace::Status { subject, from: None, .. }) = *effect {
                newcomers.insert(subject);
            }
        }
        for effect in out.effects() {
            if let Stored::Trace(trace) = effect
                && let Some((member, what)) = self.of_trace(trace, node, &newcomers)
            {
                self.add(node, member, source, what);
            }
        }
        for note in out.notes() {
            if let Some((member, what)) = self.of_note(note, source, node) {
                self.add(node, member, source, what);
            }
        }
    }

    /// Like [`Evidence::observe`], and also notes datagrams from members that are suspected or failed. They tell a firewall or
    /// packet loss from a dead process.
    pub fn observe_with(&mut self, node: &Node, pool: &Pool, source: Source, out: &Outbox) {
        self.observe(node, source, out);
        for effect in out.effects() {
            if let Stored::Trace(Trace::Edge { subject, .. }) = *effect
                && is_accused(node, subject)
                && let Some(member) = node.member(subject, pool)
            {
                if !self.is_unbounded && self.accused.len() >= 2 * MEMBERS_MAX {
                    self.accused.retain(|_, id| self.members.contains_key(id));
                }
                self.accused.insert(member.profile.socket_addr(), subject);
            }
        }
        if let Source::Datagram(from) = source
            && let Some(&member) = self.accused.get(&from)
        {
            if is_accused(node, member) {
                self.add(node, member, source, What::Heard);
            } else {
                self.accused.remove(&from);
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "most traces say nothing about a verdict")]
    fn of_trace(
        &mut self,
        trace: &Trace,
        node: &Node,
        newcomers: &BTreeSet<NodeId>,
    ) -> Option<(NodeId, What)> {
        Some(match *trace {
            // A failed member keeps its status. For a pruned one, this edge ends the incident.
            Trace::Edge { subject, cause: Cause::Reap, .. }
                if view(node, subject) != View::Unknown =>
            {
                return None;
            }
            Trace::Edge { subject, from: None, .. }
                if newcomers.contains(&subject)
                    || !self.is_unbounded && !self.members.contains_key(&subject) =>
            {
                return None;
            }
            // A member that often changes its tags must not displace incidents from the recording.
            Trace::Edge {
                from: Some(MemberState::Alive), to: Some(MemberState::Alive), ..
            } if self.is_unbounded => {
                return None;
            }
            Trace::Edge { subject, to, incarnation, cause, .. } => {
                (subject, What::Edge { to, incarnation, cause })
            }
            Trace::Suspicion { subject, confirmations, confirmations_max, deadline } => {
                (subject, What::Timer { count: (confirmations, confirmations_max), deadline })
            }
            // The other changes of the status follow from an edge.
            Trace::Status { subject, from, to, .. } => {
                use MemberStatus::{Alive, Failed, Leaving, Left};
                let is_own_step = matches!(
                    (from, to),
                    (_, Some(Leaving) | None)
                        | (Some(Leaving), Some(Alive))
                        | (Some(Failed), Some(Left))
                        | (None, Some(Failed))
                );
                is_own_step.then_some((subject, What::Status(to)))?
            }
            Trace::Refuted { accusation, from: accuser, incarnation, .. } => {
                (node.id(), What::Refuted { accusation, accuser, incarnation })
            }
            Trace::ProbeStarted { .. } => {
                self.probe_started = node.now();
                return None;
            }
            Trace::ProbeEnded { target, seq_no, outcome } => {
                self.link.probed(target, outcome, self.probe_started, node.now());
                match outcome {
                    ProbeOutcome::Direct { .. } => return None,
                    ProbeOutcome::Failed { .. } => {
                        push_bounded(&mut self.unanswered, (seq_no, target, self.probe_started));
                    }
                    ProbeOutcome::Late | ProbeOutcome::Stream => {}
                }
                (target, What::Probe(outcome))
            }
            _ => return None,
        })
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "most notes say nothing about a verdict")]
    fn of_note(&mut self, note: &Note, source: Source, node: &Node) -> Option<(NodeId, What)> {
        let now = node.now();
        if let Note::Nacked
        | Note::Acked { .. }
        | Note::StreamPinged { outcome: StreamPing::Acked, .. } = note
        {
            self.link.answered(now);
        }
        Some(match *note {
            Note::ProbeUnsent { node } => {
                self.link.unanswered(node, self.probe_started);
                (node, What::Unsent)
            }
            Note::Verifying { node, seq_no } => {
                push_bounded(&mut self.unanswered, (seq_no, node, now));
                (node, What::Verifying)
            }
            Note::DeathDeferred { node, from } => (node, What::Deferred { accuser: from }),
            Note::Acked { seq_no } => {
                let place = self.unanswered.iter().position(|ping| ping.0 == seq_no)?;
                let (_, member, sent) = self.unanswered.remove(place)?;
                // An ack that has waited for this node says nothing about its sender.
                let is_late = now > sent + node.config().probe_interval
                    && self.last_stall.is_none_or(|at| at < sent);
                (member, What::Acked { after: now.nanos_since(sent), is_late })
            }
            // The outcome of the probe tells that.
            Note::StreamPinged { node: member, outcome: StreamPing::Acked }
                if !matches!(view(node, member), View::Failed | View::Unknown) =>
            {
                return None;
            }
            Note::StreamPinged { node, outcome } => (node, What::StreamPinged(outcome)),
            Note::Undecryptable => {
                let Source::Datagram(from) = source else { return None };
                match self.undecryptable.iter_mut().find(|sender| sender.0 == from) {
                    Some(sender) => *sender = (from, sender.1 + 1, now),
                    None => push_bounded(&mut self.undecryptable, (from, 1, now)),
                }
                return None;
            }
            _ => return None,
        })
    }

    fn add(&mut self, node: &Node, member: NodeId, source: Source, what: What) {
        if !self.is_unbounded
            && self.members.len() >= MEMBERS_MAX
            && !self.members.contains_key(&member)
        {
            // Members with a verdict outlast those that only lost a packet.
            let worth = |entries: &VecDeque<Entry>| {
                (entries.iter().any(|it| it.view.is_against()), entries.back().map(|it| it.last))
            };
            let others = self.members.iter().filter(|(id, _)| **id != node.id());
            if let Some((&least, _)) = others.min_by_key(|(_, entries)| worth(entries)) {
                self.members.remove(&least);
            }
        }
        let entry = Entry::new(node.now(), what, view(node, member));
        self.push(member, Entry { source, is_link_lossy: self.link.is_lossy(member), ..entry });
    }

    /// Appends an entry, or counts it as a repetition of a recent one.
    pub(super) fn push(&mut self, member: NodeId, new: Entry) {
        let entries = self.members.entry(member).or_default();
        // Attempts to reach an absent member go on for days, and must not displace the verdict.
        let repeats = |what: &What| {
            matches!(what, What::StreamPinged(_) | What::Probe(_) | What::Unsent | What::Heard)
                // Gossip brings the same `dead` message many times.
                || matches!(what, What::Deferred { .. })
        };
        let mut recent =
            entries.iter_mut().rev().take_while(|it| repeats(&it.what) && it.view == new.view);
        if let Some(same) = recent.find(|entry| entry.what == new.what) {
            same.repeats = same.repeats.saturating_add(new.repeats).saturating_add(1);
            same.last = new.last;
            return;
        }
        if !self.is_unbounded && entries.len() == ENTRIES_MAX {
            entries.pop_front();
        }
        entries.push_back(new);
    }
}

pub(super) fn view(node: &Node, member: NodeId) -> View {
    View::of(node.member_status(member), node.member_state(member))
}

fn is_accused(node: &Node, member: NodeId) -> bool {
    matches!(view(node, member), View::Suspect | View::Failed)
}

fn push_bounded<T>(list: &mut VecDeque<T>, item: T) {
    if list.len() == PENDING_MAX {
        list.pop_front();
    }
    list.push_back(item);
}
