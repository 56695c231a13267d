//! Since when a node has known its members. A join learns from that how long the node and its seed have been in one cluster.
//!
//! docs/protocol.md, "Missed events". Two clusters list each other as soon as their first hosts have met. The other hosts join a
//! moment later, and must still skip the history of the cluster that they join.
//!
//! The node and a seed have been in one cluster since both have known one of their common members. The seed tells that in `Known`. A
//! member that is not in that map counts as known for ever, or, if the map is full, for as long as its oldest entry. The node counts its
//! own members likewise, but none from before its first push/pull.

use std::collections::{BTreeMap, VecDeque};

use crate::base::collections::CollectTree as _;
use crate::base::time::{Moment, SECOND};
use crate::pool::{NodeId, Pool};
use crate::wire::serf::State;

/// A member counts as recent for this long, in which push/pulls spread the history anyway.
const RECENT: u64 = 600 * SECOND;
const RECENT_MAX: usize = 256;

/// When a node has learned of its members.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// The members that the node has learned of lately, but after its first merge. The oldest comes first.
    recent: VecDeque<(NodeId, Moment)>,
    /// The node has known all other members since then.
    pub others: Moment,
}

impl Known {
    /// The node has learned of a member.
    pub fn add(&mut self, member: NodeId, now: Moment) {
        self.expire(now);
        if self.recent.len() == RECENT_MAX {
            self.others = self.recent.pop_front().map_or(self.others, |it| it.1);
        }
        self.recent.push_back((member, now));
    }

    pub(in crate::serf) fn expire(&mut self, now: Moment) {
        match self.recent.iter().position(|it| now.nanos_since(it.1) < RECENT) {
            Some(expired) => drop(self.recent.drain(..expired)),
            None => self.recent = VecDeque::new(),
        }
    }

    /// The node has reaped a member, whose ID may now go to another name.
    pub fn forget(&mut self, member: NodeId) {
        self.recent.retain(|it| it.0 != member);
    }

    /// The recent members, each with the milliseconds for which the node has known it.
    #[must_use]
    pub fn ages<'p>(&self, pool: &'p Pool, now: Moment) -> Vec<(&'p str, u64)> {
        self.recent_at(now).map(|(member, at)| (pool.name(member), now.age_of(at))).collect()
    }

    fn recent_at(&self, now: Moment) -> impl Iterator<Item = (NodeId, Moment)> {
        self.recent.iter().copied().filter(move |it| now.nanos_since(it.1) < RECENT)
    }

    /// The earliest time at which both this node and the sender of `state` knew one of the `common` members.
    pub fn shared_since<'n>(
        &self,
        common: impl Iterator<Item = &'n str>,
        state: &State<'_>,
        pool: &Pool,
        now: Moment,
    ) -> Option<Moment> {
        let own: BTreeMap<_, _> =
            self.recent_at(now).map(|(member, at)| (pool.name(member), at)).collect_tree();
        let peer: BTreeMap<_, _> = state
            .known()
            .take(RECENT_MAX)
            .map(|(name, age)| (name, now.before(age)))
            .collect_tree();
        // A full list may have lost members that are hardly older than its oldest.
        let unlisted = peer.values().min().filter(|_| peer.len() == RECENT_MAX);
        let since = |name| {
            let peer = peer.get(name).or(unlisted).copied().unwrap_or(Moment::LONG_AGO);
            own.get(name).copied().unwrap_or(self.others).max(peer)
        };
        common.map(since).min()
    }
}
