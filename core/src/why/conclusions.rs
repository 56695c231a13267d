//! What a node has concluded from its inputs, in the form in which a flight recording stores it.

use core::net::SocketAddr;
use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::View;
use super::evidence::{Entry, Evidence, Source, Undecryptable, view};
use super::link::Outage;
use super::observer::Observer;
use crate::base::time::{Instant, duration_nanos};
use crate::io::Outbox;
use crate::node::Node;
use crate::pool::{NodeId, Pool};

/// The most entries in one frame, so that even a mass failure gives frames that are small against the ring.
const ENTRIES_MAX: usize = 256;

/// The body of a frame of format 3. It depends on no other frame.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Dated {
    /// The same in all frames of one process. Each process starts its clock at zero.
    pub(crate) run: u64,
    /// The Unix time at which that clock showed zero, as the wall clock stood during this frame.
    pub(crate) origin_unix_nanos: u64,
    pub(crate) conclusions: Conclusions,
}

/// The conclusions of one frame of a recording.
///
/// **Every later build must decode this.** The order of the fields and the names of the variants, here and in every type that it
/// holds, are the format. A new field goes at the end, with a default. No variant may be removed.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Conclusions {
    /// The time of the node's last input.
    pub(super) now: Instant,
    pub(super) observer: NodeId,
    pub(super) probe_interval: u64,
    /// Every member whose id this frame uses. In format 2, a checkpoint lists all members, and other frames those that have changed.
    pub(super) members: Vec<Member>,
    pub(super) entries: Vec<(NodeId, Entry)>,
    pub(super) is_link_lossy: bool,
    pub(super) silent: Vec<NodeId>,
    /// The outages that have ended since the previous frame, and the one that lasts. Format 2 has all that the node remembers.
    /// `None`: no news.
    pub(super) outages: Option<VecDeque<Outage>>,
    /// The senders whose count has changed. Format 2 has all that the node remembers. `None`: no news.
    pub(super) undecryptable: Option<Undecryptable>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Member {
    /// Valid in this frame, and in format 2 until the next checkpoint.
    pub(super) id: NodeId,
    pub(super) name: Box<str>,
    /// A reaped member has no address.
    pub(super) addr: Option<SocketAddr>,
    pub(super) view: View,
}

/// Observes a node, and hands out each conclusion once.
#[derive(Debug)]
pub(crate) struct Witness {
    /// It holds only the entries and outages that were not handed out yet.
    evidence: Evidence,
    /// What the earlier frames have said.
    outage: Option<Outage>,
    undecryptable: Undecryptable,
    silent: Vec<NodeId>,
}

impl Witness {
    #[inline]
    pub(crate) fn new() -> Self {
        let (outage, undecryptable, silent) = Default::default();
        Self { evidence: Evidence::unbounded(), outage, undecryptable, silent }
    }

    /// As [`Evidence::resume`].
    #[inline]
    pub(crate) fn resume(&mut self, node: &Node, pool: &Pool) {
        self.evidence.resume(node, pool);
    }

    /// As [`Evidence::observe_with`].
    pub(crate) fn observe(&mut self, node: &Node, pool: &Pool, source: Source, out: &Outbox) {
        self.evidence.observe_with(node, pool, source, out);
    }

    /// Whether there are new entries about members. Undecryptable datagrams alone do not count, because any host can send them.
    pub(crate) fn has_evidence(&self) -> bool {
        !self.evidence.members.is_empty()
    }

    /// The frames for the conclusions since the last call; none if nothing has changed.
    #[inline]
    pub(crate) fn take(&mut self, node: &Node, pool: &Pool) -> Vec<Conclusions> {
        let mut entries = self.take_entries(node, pool).into_iter();
        let outages = self.evidence.link.take_outages();
        let mut undecryptable = self.evidence.undecryptable.clone();
        undecryptable.retain(|sender| !self.undecryptable.contains(sender));
        let silent = Vec::from_iter(node.silent_on_streams());
        let is_unchanged = entries.len() == 0
            && outages.iter().eq(&self.outage)
            && undecryptable.is_empty()
            && silent == self.silent;
        if is_unchanged {
            return Vec::new();
        }
        self.outage = self.evidence.link.outages.back().cloned();
        self.undecryptable.clone_from(&self.evidence.undecryptable);
        self.silent = silent;
        let mut next_frame = || {
            let entries = Vec::from_iter(entries.by_ref().take(ENTRIES_MAX));
            let named = entries.iter().flat_map(|(subject, entry)| {
                [Some(*subject), entry.what.accuser(), entry.sender].into_iter().flatten()
            });
            let roster = self.roster(named, node, pool);
            Conclusions { entries, ..roster }
        };
        let first = Conclusions {
            outages: Some(outages),
            undecryptable: Some(undecryptable),
            ..next_frame()
        };
        let others = core::iter::repeat_with(next_frame).take_while(|it| !it.entries.is_empty());
        core::iter::once(first).chain(others).collect()
    }

    /// Takes the entries out, and names their senders: by the time that somebody reads them, an address may be another member's.
    #[inline]
    fn take_entries(&mut self, node: &Node, pool: &Pool) -> Vec<(NodeId, Entry)> {
        let (pending, mut observer) = (core::mem::take(&mut self.evidence.members), None);
        let mut entries = Vec::new();
        for (subject, observed) in pending {
            for mut entry in observed {
                if let Source::Datagram(addr) | Source::Stream(addr) = entry.source {
                    let of_node = || Observer::of(node, pool, &self.evidence, subject);
                    entry.sender = observer.get_or_insert_with(of_node).member_at(addr);
                }
                entries.push((subject, entry));
            }
        }
        entries
    }

    /// A frame without evidence that lists these members.
    #[inline]
    pub(crate) fn roster(
        &self,
        members: impl IntoIterator<Item = NodeId>,
        node: &Node,
        pool: &Pool,
    ) -> Conclusions {
        let silent = Vec::from_iter(node.silent_on_streams());
        let mut ids = BTreeSet::from([node.id()]);
        ids.extend(members.into_iter().chain(silent.iter().copied()));
        let describe = |id| {
            let addr = node.member(id, pool).map(|member| member.profile.socket_addr());
            Some(Member { id, name: pool.known_name(id)?.into(), addr, view: view(node, id) })
        };
        Conclusions {
            now: node.now(),
            observer: node.id(),
            probe_interval: duration_nanos(node.config().probe_interval),
            members: ids.into_iter().filter_map(describe).collect(),
            entries: Vec::new(),
            is_link_lossy: self.evidence.link.is_lossy(node.id()),
            silent,
            outages: None,
            undecryptable: None,
        }
    }
}
