//! The links that this agent has dialled. They carry its Raft messages and RPCs, and the responses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use super::holders::Holders;
use crate::agent::io::LinkId;
use crate::agent::meter::Meter;
use crate::doctor::Report;
use crate::entry::ServerId;

/// A server is probed after this long without a response, and counts as silent after as long again.
pub(in crate::agent) const PROBE_TIMEOUT: u64 = 250 * MILLISECOND;
/// How long a client stays with a server that has no leader, before it tries others.
pub(in crate::agent) const ELECTION_GRACE: u64 = SECOND;

/// A link to the server of this name, in any state.
pub(in crate::agent) struct Link {
    pub(in crate::agent) name: String,
    pub(in crate::agent) addr: SocketAddr,
    /// `None` during the dial, and during the pause before the next one.
    pub(in crate::agent) open: Option<Open>,
}

/// An open link.
pub(in crate::agent) struct Open {
    pub(in crate::agent) server: ServerId,
    pub(in crate::agent) place: Option<u64>,
    /// It belongs to another cluster, so its id means nothing here.
    pub(in crate::agent) is_stranger: bool,
    /// It has ACLs on.
    pub(in crate::agent) has_acls: bool,
    /// When the server was probed, if it has sent nothing since. TCP cannot tell whether it runs: the kernel of a frozen
    /// process keeps acknowledging data.
    pub(in crate::agent) probed: Option<Instant>,
    /// Since when the server has reported that it reaches no leader.
    pub(in crate::agent) leaderless: Option<Instant>,
    /// When a ping was sent that it has not answered yet.
    pub(in crate::agent) pinged: Option<Instant>,
    /// Why the server takes no part in Raft, as it says.
    pub(in crate::agent) waits: Option<String>,
    /// The server has no state yet, so it answers no stale read.
    pub(in crate::agent) is_empty: bool,
    /// On a server: the other server's last report, and when it arrived.
    pub(in crate::agent) report: Option<(Instant, Arc<Report>)>,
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
pub(in crate::agent) struct Caller {
    pub(in crate::agent) name: String,
    /// It uses this server. A client that waits, or uses another cluster, only listens to the greetings.
    pub(in crate::agent) has_called: bool,
    /// 0 for a client, and for a server of another datacenter. Those callers cache tokens, and ask another server when this one has
    /// no leader.
    pub(in crate::agent) server: ServerId,
    pub(in crate::agent) place: Option<u64>,
    /// For a server of another datacenter: when it was last sent a sign of life.
    pub(in crate::agent) foreign: Option<Instant>,
    pub(in crate::agent) meter: Meter,
    /// Its followed subscriptions that were answered since its last ping.
    pub(in crate::agent) answered: Vec<u64>,
    /// The servers of Consul that a client's gossip lists, until this server has agreed to serve that client.
    pub(in crate::agent) former_servers: Option<Box<[String]>>,
}

#[derive(Default)]
pub(in crate::agent) struct Links {
    pub(in crate::agent) dialled: BTreeMap<LinkId, Link>,
    pub(in crate::agent) accepted: BTreeMap<LinkId, Caller>,
    pub(in crate::agent) holders: Holders,
    /// What the clients were told last.
    pub(in crate::agent) is_leaderless: bool,
    /// On a client: the link that rebalancing has chosen.
    pub(in crate::agent) preferred: Option<LinkId>,
    /// Rebalancing closes no link before this time, because a backup may still be read over it.
    pub(in crate::agent) downloads_until: Instant,
    last: LinkId,
}

impl Links {
    pub(in crate::agent) fn new_id(&mut self) -> LinkId {
        self.last += 1;
        self.last
    }

    pub(in crate::agent) fn all_open(&self) -> impl Iterator<Item = (LinkId, &Open)> {
        self.dialled.iter().filter_map(|(id, link)| Some((*id, link.open.as_ref()?)))
    }

    pub(in crate::agent) fn open(&self, link: LinkId) -> Option<&Open> {
        self.dialled.get(&link)?.open.as_ref()
    }

    pub(in crate::agent) fn open_mut(&mut self, link: LinkId) -> Option<&mut Open> {
        self.dialled.get_mut(&link)?.open.as_mut()
    }

    /// The link to the server of this name, in any state.
    pub(in crate::agent) fn named(&self, name: &str) -> Option<LinkId> {
        self.dialled.iter().find(|(_, link)| link.name == name).map(|(id, _)| *id)
    }

    /// The number of links from client agents.
    pub(in crate::agent) fn clients(&self) -> usize {
        self.accepted.values().filter(|it| it.server == 0 && it.foreign.is_none()).count()
    }

    /// The names of the clients that use this server.
    pub(in crate::agent) fn client_names(&self) -> BTreeSet<String> {
        let callers = self.accepted.values();
        let clients = callers.filter(|it| it.has_called && it.server == 0 && it.foreign.is_none());
        clients.map(|it| it.name.clone()).collect()
    }

    /// The newest open link to the holder of a server id.
    pub(in crate::agent) fn to(&self, server: ServerId) -> Option<LinkId> {
        let holds = |it: &Open| !it.is_stranger && !self.holders.is_taken(server, it.place);
        self.all_open()
            .filter(|(_, open)| open.server == server && holds(open))
            .last()
            .map(|(id, _)| id)
    }

    pub(in crate::agent) fn heard(&mut self, link: LinkId) {
        if let Some(open) = self.open_mut(link) {
            open.probed = None;
        }
    }

    pub(in crate::agent) fn is_silent(&self, link: LinkId, now: Instant) -> bool {
        self.open(link).is_some_and(|open| open.is_silent(now))
    }

    /// A responsive server, preferably one that has a leader, or else one that has data.
    pub(in crate::agent) fn any(&self, now: Instant) -> Option<LinkId> {
        let heard = self.all_open().filter(|(_, open)| !open.is_silent(now));
        heard.min_by_key(|(id, open)| (open.rank(), self.preferred != Some(*id))).map(|(id, _)| id)
    }

    /// Whether a responsive server has a leader, or has only just lost it.
    pub(in crate::agent) fn has_leader(&self, now: Instant) -> bool {
        self.all_open().any(|(_, open)| !open.is_silent(now) && !open.is_leaderless(now))
    }

    /// Whether [`Self::has_leader`] holds until something new is heard or asked.
    pub(in crate::agent) fn is_settled(&self) -> bool {
        self.all_open().any(|(_, open)| open.probed.is_none() && open.leaderless.is_none())
    }

    /// Whether a server has no leader, while another one has, or while it is empty and another one has data.
    pub(in crate::agent) fn is_cut_off(&self, link: LinkId, now: Instant) -> bool {
        let own = self.open(link).filter(|open| open.is_leaderless(now));
        own.is_some_and(|own| {
            self.all_open().any(|(_, open)| !open.is_silent(now) && open.rank() < own.rank())
        })
    }
}
