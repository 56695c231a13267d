//! What an explanation needs to know about the observing node. It comes from a running node, or from a flight recording.

use core::net::SocketAddr;
use std::collections::{BTreeMap, BTreeSet};

use super::View;
use super::evidence::{Evidence, view};
use crate::base::time::{Instant, duration_nanos};
use crate::node::Node;
use crate::pool::{NodeId, Pool};

#[derive(Debug)]
pub(super) struct Observer {
    pub(super) id: NodeId,
    pub(super) now: Instant,
    pub(super) probe_interval: u64,
    /// Its latest probes show packet loss.
    pub(super) is_link_lossy: bool,
    /// The members whose hosts have accepted a connection on which the ack is overdue.
    pub(super) silent: Vec<NodeId>,
    /// A reaped member has no address.
    pub(super) members: BTreeMap<NodeId, (Option<SocketAddr>, View)>,
    by_address: BTreeSet<(SocketAddr, NodeId)>,
}

impl Observer {
    #[inline]
    pub(super) fn new(id: NodeId) -> Self {
        Self {
            id,
            now: Instant::ZERO,
            probe_interval: 0,
            is_link_lossy: false,
            silent: Vec::new(),
            members: BTreeMap::new(),
            by_address: BTreeSet::new(),
        }
    }

    /// A running node that is asked about `subject`, which it may have reaped.
    #[inline]
    pub(super) fn of(node: &Node, pool: &Pool, evidence: &Evidence, subject: NodeId) -> Self {
        let mut observer = Self {
            now: node.now(),
            probe_interval: duration_nanos(node.config().probe_interval),
            is_link_lossy: evidence.link.is_lossy(node.id()),
            silent: node.silent_on_streams().collect(),
            ..Self::new(node.id())
        };
        observer.set(subject, None, view(node, subject));
        for member in node.members(pool) {
            observer.set(member.id, Some(member.profile.socket_addr()), view(node, member.id));
        }
        observer
    }

    #[inline]
    pub(super) fn set(&mut self, id: NodeId, addr: Option<SocketAddr>, view: View) {
        if let Some((Some(former), _)) = self.members.insert(id, (addr, view)) {
            self.by_address.remove(&(former, id));
        }
        self.by_address.extend(addr.map(|addr| (addr, id)));
    }

    #[inline]
    pub(super) fn forget_members(&mut self) {
        // A member stays known by its name, so that its incidents can still be explained.
        self.members.values_mut().for_each(|member| *member = (None, View::Unknown));
        self.by_address.clear();
    }

    #[inline]
    pub(super) fn member(&self, id: NodeId) -> (Option<SocketAddr>, View) {
        self.members.get(&id).copied().unwrap_or((None, View::Unknown))
    }

    /// The member at an address. A stream that a member has opened comes from any port, so a host's only member also counts.
    #[inline]
    pub(super) fn member_at(&self, addr: SocketAddr) -> Option<NodeId> {
        let from = |port| {
            let all = self.by_address.range((SocketAddr::new(addr.ip(), port), NodeId(0))..);
            all.take_while(move |it| it.0.ip() == addr.ip())
        };
        let exact = from(addr.port()).next().filter(|it| it.0.port() == addr.port());
        let only = from(0).next().filter(|_| from(0).nth(1).is_none());
        exact.or(only).map(|it| it.1)
    }

    #[inline]
    pub(super) fn name_at(&self, addr: SocketAddr, pool: &Pool) -> String {
        self.member_at(addr).map_or_else(|| addr.to_string(), |id| pool.name(id).to_owned())
    }
}
