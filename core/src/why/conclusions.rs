//! What a node has concluded from its inputs, in the form in which a flight recording stores it.

use core::net::SocketAddr;
use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::View;
use super::evidence::{Entry, Evidence, Source, Undecryptable, view};
use super::link::Outage;
use crate::io::{Outbox, Stored};
use crate::node::Node;
use crate::pool::{NodeId, Pool};
use crate::time::{Instant, duration_nanos};
use crate::trace::Trace;

/// About the encoded size of a member, or of an observation.
const ITEM_BYTES: usize = 80;

/// The conclusions of one frame of a recording.
///
/// **Every later build must decode this.** The order of the fields and the names of the variants, here and in every type that it
/// holds, are the format. A new field goes at the end, with a default. No variant may be removed.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Conclusions {
    /// The time of the checkpoint, or of the frame's last input.
    pub(crate) now: Instant,
    pub(super) observer: NodeId,
    pub(super) probe_interval: u64,
    /// A checkpoint lists all members. Other frames list those that have changed.
    pub(super) members: Vec<Member>,
    pub(super) entries: Vec<(NodeId, Entry)>,
    pub(super) is_link_lossy: bool,
    pub(super) silent: Vec<NodeId>,
    /// These two are `None` if they have not changed since the previous frame.
    pub(super) outages: Option<VecDeque<Outage>>,
    pub(super) undecryptable: Option<Undecryptable>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Member {
    /// Valid until the next checkpoint.
    pub(super) id: NodeId,
    pub(super) name: Box<str>,
    /// A reaped member has no address.
    pub(super) addr: Option<SocketAddr>,
    pub(super) view: View,
}

/// Observes a node from a checkpoint on, and hands out each conclusion once.
#[derive(Debug)]
pub(crate) struct Witness {
    /// It holds only the observations that were not handed out yet.
    evidence: Evidence,
    changed: BTreeMap<NodeId, Member>,
    now: Instant,
    observer: NodeId,
    probe_interval: u64,
    silent: Vec<NodeId>,
    /// What the earlier frames since the checkpoint have said.
    outages: Option<VecDeque<Outage>>,
    undecryptable: Option<Undecryptable>,
}

impl Witness {
    pub(crate) fn new() -> Self {
        Self {
            evidence: Evidence::unbounded(),
            changed: BTreeMap::new(),
            now: Instant::ZERO,
            observer: NodeId(0),
            probe_interval: 0,
            silent: Vec::new(),
            outages: None,
            undecryptable: None,
        }
    }

    /// The conclusions of a checkpoint, which depend on no earlier frame.
    pub(crate) fn checkpoint(&mut self, node: &Node, pool: &Pool) -> Conclusions {
        self.evidence.resume(node, pool);
        (self.outages, self.undecryptable) = (None, None);
        self.observer = node.id();
        self.probe_interval = duration_nanos(node.config().probe_interval);
        self.changed.clear();
        // The names of reaped members are included, because later observations may refer to them.
        pool.ring_after(node.id()).chain([node.id()]).for_each(|id| self.restate(id, node, pool));
        self.advance(node);
        self.take()
    }

    /// As [`Evidence::observe_with`].
    pub(crate) fn observe(&mut self, node: &Node, pool: &Pool, source: Source, out: &Outbox) {
        use Trace::{Edge, Record, Status};
        self.evidence.observe_with(node, pool, source, out);
        for effect in out.effects() {
            if let Stored::Trace(
                Edge { subject, .. } | Status { subject, .. } | Record { subject, .. },
            ) = *effect
            {
                self.restate(subject, node, pool);
            }
        }
        self.advance(node);
    }

    /// Takes in a call that is no input. None of those changes another member.
    pub(crate) fn observe_call(&mut self, node: &Node, out: &Outbox) {
        self.evidence.observe(node, Source::Own, out);
        self.advance(node);
    }

    /// An estimate of the encoded size of what [`Witness::take`] would return.
    pub(crate) fn pending_bytes(&self) -> usize {
        (self.changed.len() + self.evidence.members.len()) * ITEM_BYTES
    }

    /// The conclusions since the last call.
    pub(crate) fn take(&mut self) -> Conclusions {
        fn if_changed<T: Clone + PartialEq>(said: &mut Option<T>, now: &T) -> Option<T> {
            (said.as_ref() != Some(now)).then(|| said.insert(now.clone()).clone())
        }
        let mut entries = Vec::new();
        for (id, observed) in core::mem::take(&mut self.evidence.members) {
            entries.extend(observed.into_iter().map(|entry| (id, entry)));
        }
        Conclusions {
            now: self.now,
            observer: self.observer,
            probe_interval: self.probe_interval,
            members: core::mem::take(&mut self.changed).into_values().collect(),
            entries,
            is_link_lossy: self.evidence.link.is_lossy(self.observer),
            silent: self.silent.clone(),
            outages: if_changed(&mut self.outages, &self.evidence.link.outages),
            undecryptable: if_changed(&mut self.undecryptable, &self.evidence.undecryptable),
        }
    }

    fn restate(&mut self, id: NodeId, node: &Node, pool: &Pool) {
        let addr = node.member(id, pool).map(|member| member.profile.socket_addr());
        let member = Member { id, name: pool.name(id).into(), addr, view: view(node, id) };
        self.changed.insert(id, member);
    }

    fn advance(&mut self, node: &Node) {
        self.now = node.now();
        self.silent.clear();
        self.silent.extend(node.silent_on_streams());
    }
}
