//! The links that this agent has dialled. They carry its Raft messages and RPCs, and the responses.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use super::LinkId;
use crate::entry::ServerId;

/// A server is probed after this long without a response, and counts as silent after as long again.
pub(super) const PROBE_TIMEOUT: u64 = 250 * MILLISECOND;
/// How long a client stays with a server that has no leader, before it tries others.
pub(super) const ELECTION_GRACE: u64 = SECOND;

/// A link to the server of this name, in any state.
pub(super) struct Link {
    pub(super) name: String,
    pub(super) addr: SocketAddr,
    /// `None` during the dial, and during the pause before the next one.
    pub(super) open: Option<Open>,
}

/// An open link.
pub(super) struct Open {
    pub(super) server: ServerId,
    pub(super) place: Option<u64>,
    /// It belongs to another cluster, so its id means nothing here.
    pub(super) is_stranger: bool,
    /// The protocol level of the server.
    pub(super) level: u32,
    /// It has ACLs on.
    pub(super) has_acls: bool,
    /// When the server was probed, if it has sent nothing since. TCP cannot tell whether it runs: the kernel of a frozen
    /// process keeps acknowledging data.
    pub(super) probed: Option<Instant>,
    /// Since when the server has reported that it reaches no leader.
    pub(super) leaderless: Option<Instant>,
    /// When a ping was sent that it has not answered yet.
    pub(super) pinged: Option<Instant>,
    /// Why the server takes no part in Raft, as it says.
    pub(super) waits: Option<String>,
    /// The server has no state yet, so it answers no stale read.
    pub(super) is_empty: bool,
}

impl Open {
    fn is_silent(&self, now: Instant) -> bool {
        self.probed.is_some_and(|at| now.nanos_since(at) >= PROBE_TIMEOUT)
    }

    /// Lower is better. An empty server that has a leader forwards every request to it.
    const fn rank(&self) -> u8 {
        match self.leaderless {
            None => 0,
            Some(_) if !self.is_empty => 1,
            Some(_) => 2,
        }
    }

    /// Whether the server has been without a leader for longer than an election takes.
    fn is_leaderless(&self, now: Instant) -> bool {
        self.leaderless.is_some_and(|since| now.nanos_since(since) >= ELECTION_GRACE)
    }
}

/// The other end of an accepted link.
pub(super) struct Caller {
    pub(super) name: String,
    /// It uses this server. A client that waits, or uses another cluster, only listens to the greetings.
    pub(super) has_called: bool,
    /// 0 for a client.
    pub(super) server: ServerId,
    pub(super) place: Option<u64>,
    /// It asks another server when this one has no leader.
    pub(super) can_fail_over: bool,
    /// It is told when tokens change.
    pub(super) caches_tokens: bool,
    /// For a server of another datacenter: when it was last sent a sign of life.
    pub(super) foreign: Option<Instant>,
    pub(super) meter: super::Meter,
    /// Its followed subscriptions that were answered since its last ping.
    pub(super) answered: Vec<u64>,
}

#[derive(Default)]
pub(super) struct Links {
    pub(super) dialled: BTreeMap<LinkId, Link>,
    pub(super) accepted: BTreeMap<LinkId, Caller>,
    pub(super) holders: super::holders::Holders,
    /// What the clients were told last.
    pub(super) is_leaderless: bool,
    /// On a client: the link that rebalancing has chosen.
    pub(super) preferred: Option<LinkId>,
    last: LinkId,
}

impl Links {
    pub(super) fn new_id(&mut self) -> LinkId {
        self.last += 1;
        self.last
    }

    pub(super) fn all_open(&self) -> impl Iterator<Item = (LinkId, &Open)> {
        self.dialled.iter().filter_map(|(id, link)| Some((*id, link.open.as_ref()?)))
    }

    pub(super) fn open(&self, link: LinkId) -> Option<&Open> {
        self.dialled.get(&link)?.open.as_ref()
    }

    pub(super) fn open_mut(&mut self, link: LinkId) -> Option<&mut Open> {
        self.dialled.get_mut(&link)?.open.as_mut()
    }

    /// The link to the server of this name, in any state.
    pub(super) fn named(&self, name: &str) -> Option<LinkId> {
        self.dialled.iter().find(|(_, link)| link.name == name).map(|(id, _)| *id)
    }

    /// The number of links from client agents.
    pub(super) fn clients(&self) -> usize {
        self.accepted.values().filter(|it| it.server == 0 && it.foreign.is_none()).count()
    }

    /// The newest open link to the holder of a server id.
    pub(super) fn to(&self, server: ServerId) -> Option<LinkId> {
        let holds = |it: &Open| !it.is_stranger && !self.holders.is_taken(server, it.place);
        self.all_open()
            .filter(|(_, open)| open.server == server && holds(open))
            .last()
            .map(|(id, _)| id)
    }

    pub(super) fn heard(&mut self, link: LinkId) {
        if let Some(open) = self.open_mut(link) {
            open.probed = None;
        }
    }

    pub(super) fn is_silent(&self, link: LinkId, now: Instant) -> bool {
        self.open(link).is_some_and(|open| open.is_silent(now))
    }

    /// A responsive server, preferably one that has a leader, or else one that has data.
    pub(super) fn any(&self, now: Instant) -> Option<LinkId> {
        let heard = self.all_open().filter(|(_, open)| !open.is_silent(now));
        heard.min_by_key(|(id, open)| (open.rank(), self.preferred != Some(*id))).map(|(id, _)| id)
    }

    /// Whether a responsive server has a leader, or has only just lost it.
    pub(super) fn has_leader(&self, now: Instant) -> bool {
        self.all_open().any(|(_, open)| !open.is_silent(now) && !open.is_leaderless(now))
    }

    /// Whether [`Self::has_leader`] holds until something new is heard or asked.
    pub(super) fn is_settled(&self) -> bool {
        self.all_open().any(|(_, open)| open.probed.is_none() && open.leaderless.is_none())
    }

    /// Whether a server has no leader, while another one has, or while it is empty and another one has data.
    pub(super) fn is_cut_off(&self, link: LinkId, now: Instant) -> bool {
        let own = self.open(link).filter(|open| open.is_leaderless(now));
        own.is_some_and(|own| {
            self.all_open().any(|(_, open)| !open.is_silent(now) && open.rank() < own.rank())
        })
    }
}
