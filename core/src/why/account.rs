//! The evidence of a flight recording, put together from its conclusions. It needs no node.

use core::net::SocketAddr;
use std::collections::BTreeMap;

use super::conclusions::Conclusions;
use super::evidence::{Entry, Evidence, What};
use super::observer::Observer;
use super::{Explanation, Observation, View};
use crate::pool::{NodeId, Pool};
use crate::time::Instant;

/// All that a recorded node has observed. Its ids are its own, because a node reuses the ids of reaped members.
#[derive(Debug)]
pub struct Account {
    evidence: Evidence,
    observer: Observer,
    names: Pool,
    /// The account's id for each id that the node has used since its last checkpoint.
    ids: BTreeMap<NodeId, NodeId>,
    /// The time of the first checkpoint.
    start: Option<Instant>,
}

impl Account {
    pub(crate) fn new() -> Self {
        Self {
            evidence: Evidence::unbounded(),
            observer: Observer::new(NodeId(0)),
            names: Pool::new(1),
            ids: BTreeMap::new(),
            start: None,
        }
    }

    /// The recorded node.
    #[must_use]
    pub fn observer(&self) -> NodeId {
        self.observer.id
    }

    /// The name behind an id of this account.
    #[must_use]
    pub fn name(&self, id: NodeId) -> &str {
        self.names.name(id)
    }

    /// The time of the first checkpoint.
    #[must_use]
    pub fn start(&self) -> Instant {
        self.start.unwrap_or_default()
    }

    /// The time of the last input.
    #[must_use]
    pub fn end(&self) -> Instant {
        self.observer.now
    }

    /// As [`Evidence::explain`], at the end of the recording.
    #[must_use]
    pub fn explain(&self, name: &str, clock: &dyn Fn(Instant) -> String) -> Option<Explanation> {
        Some(self.evidence.explain_for(&self.observer, &self.names, self.names.find(name)?, clock))
    }

    /// All evidence, oldest first.
    #[must_use]
    pub fn observations(&self, clock: &dyn Fn(Instant) -> String) -> Vec<Observation> {
        self.evidence.observations(&self.observer, &self.names, clock)
    }

    /// Adds the conclusions of the next frame. Returns `None` if they do not name their observer.
    pub(crate) fn add(&mut self, frame: Conclusions, is_checkpoint: bool) -> Option<()> {
        let Self { evidence, observer, names, ids, .. } = self;
        let start = *self.start.get_or_insert(frame.now);
        if is_checkpoint {
            ids.clear();
            observer.forget_members();
        }
        for member in &frame.members {
            let id = names.intern(&member.name);
            ids.insert(member.id, id);
            observer.set(id, member.addr, member.view);
        }
        let own = |id: NodeId| ids.get(&id).copied();
        observer.id = own(frame.observer)?;
        (observer.now, observer.probe_interval) = (frame.now, frame.probe_interval);
        observer.is_link_lossy = frame.is_link_lossy;
        observer.silent = frame.silent.into_iter().filter_map(own).collect();
        for (id, mut entry) in frame.entries {
            entry.what.map_accuser(&own);
            own(id).into_iter().for_each(|id| evidence.push(id, entry));
        }
        // The node also remembers trouble from before the oldest frame, whose observations are overwritten.
        if let Some(outages) = frame.outages {
            evidence.link.outages = outages;
            evidence.link.outages.retain(|it| it.until >= start);
        }
        if let Some(undecryptable) = frame.undecryptable {
            evidence.undecryptable = undecryptable;
            evidence.undecryptable.retain(|it| it.2 >= start);
        }
        if is_checkpoint {
            self.note_views(What::Held);
        }
        Some(())
    }

    /// The inputs from `from` to `until` cannot be replayed, so the node's views are unknown until its next checkpoint.
    pub(crate) fn interrupt(&mut self, from: Instant, until: Instant) {
        let observer = &mut self.observer;
        observer.members.values_mut().for_each(|member| member.1 = View::Unknown);
        observer.unreplayed.push((from, until));
        observer.now = from;
        self.note_views(What::Unreplayed);
        self.observer.now = until;
    }

    /// The other members, and the node's view of each.
    pub(crate) fn members(&self) -> impl Iterator<Item = (NodeId, View)> {
        let members = self.observer.members.iter().filter(|it| *it.0 != self.observer.id);
        members.filter_map(|(id, (addr, view))| addr.map(|_| (*id, *view)))
    }

    /// The id of a member that a listed message names. Its address helps to name the senders of later messages.
    pub(crate) fn mention(&mut self, name: &str, addr: Option<SocketAddr>) -> NodeId {
        let id = self.names.intern(name);
        let (known, view) = self.observer.member(id);
        self.observer.set(id, addr.or(known), view);
        id
    }

    pub(crate) fn member_at(&self, addr: SocketAddr) -> Option<NodeId> {
        self.observer.member_at(addr)
    }

    /// The name of the member at an address, or else the address.
    pub(crate) fn name_at(&self, addr: SocketAddr) -> String {
        self.observer.name_at(addr, &self.names)
    }

    /// Notes each view that the evidence does not lead to.
    fn note_views(&mut self, what: What) {
        for (id, view) in self.members().collect::<Vec<_>>() {
            let last = self.evidence.members.get(&id).and_then(|entries| entries.back());
            if last.is_none_or(|entry| entry.view != view) {
                self.evidence.push(id, Entry::new(self.observer.now, what, view));
            }
        }
    }
}
