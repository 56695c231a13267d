//! Connects to the servers that gossip discovers. A server connects to all others. A client connects to one, and to
//! more while none of them responds and has a leader.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::{Instant, MILLISECOND};

use super::choice::{Chooser, REVIEW_INTERVAL};
use super::join::Contact;
use super::known_servers::KnownServers;
use super::links::{ELECTION_GRACE, Link, Open, PROBE_TIMEOUT};
use super::timers::Timer;
use super::{Agent, LinkId, MemberStatus, Output};
use crate::entry::{Peer, ServerId};
use crate::mutant::Mutant;
use crate::replica::{ClusterId, Health};
use crate::rpc::{Hello, Message, RpcRequest};
use crate::server;
use crate::storage::Files;

/// The pause before a failed link is dialled again.
const REDIAL_INTERVAL: u64 = 250 * MILLISECOND;

/// How often a client probes a server that has failed in gossip, and how long it waits for the answer.
const FAILED_TIMEOUT: u64 = 1_000 * MILLISECOND;

pub(super) struct Discovery {
    /// The servers of this datacenter, by name.
    servers: BTreeMap<String, (SocketAddr, Health)>,
    /// Only a client uses it.
    pub(super) chooser: Chooser,
    /// On a server: the servers whose cluster has come from another one, with that one's id.
    successors: BTreeMap<String, ClusterId>,
    /// What the data directory has.
    pub(super) known: KnownServers,
    /// The names in the Raft configuration that have left or become clients. They stay here when gossip prunes them.
    retired: BTreeSet<String>,
    /// A client dials no further server before this time: the last one may be about to respond.
    next: Instant,
}

impl Discovery {
    pub(super) fn new(files: Option<&dyn Files>) -> Self {
        let known = files.map(KnownServers::read).unwrap_or_default();
        Self {
            servers: BTreeMap::new(),
            chooser: Chooser::new(known.clone()),
            successors: BTreeMap::new(),
            known,
            retired: BTreeSet::new(),
            next: Instant::ZERO,
        }
    }

    pub(super) fn is_alive(&self, name: &str) -> bool {
        self.servers.get(name).is_some_and(|(_, health)| *health == Health::Alive)
    }

    /// The live servers that a client may call.
    pub(super) fn usable(&self) -> impl Iterator<Item = (&String, SocketAddr)> {
        self.living().filter(|(name, _)| self.chooser.admits(name))
    }

    /// The servers whose cluster was moved, recovered or copied from this one. Each counts until it leaves gossip, also while it is down.
    pub(super) fn successors_of(&self, cluster: Option<ClusterId>) -> Option<String> {
        let found = self.successors.iter().filter(|(_, from)| Some(**from) == cluster);
        Some(Vec::from_iter(found.map(|(name, _)| &**name)).join(", ")).filter(|it| !it.is_empty())
    }

    fn living(&self) -> impl Iterator<Item = (&String, SocketAddr)> {
        let living = self.servers.iter().filter(|(_, (_, health))| *health == Health::Alive);
        living.map(|(name, (addr, _))| (name, *addr))
    }
}

impl Agent {
    /// Whether this agent is a server, is connected to one, or gossip knows a live one.
    pub(super) fn knows_servers(&self) -> bool {
        self.is_server()
            || self.discovery.living().next().is_some()
            || self.discovery.chooser.doubt().is_some()
            || self.links.all_open().next().is_some()
    }

    /// Whether the failure of this dial is no reason to ask for another certificate.
    #[doc(hidden)]
    #[must_use]
    pub fn is_dispensable(&self, link: LinkId) -> bool {
        self.discovery.chooser.is_dispensable(link)
    }

    /// Whether a server knows its leader and is connected to all voters, or a client is connected to a responsive server.
    #[must_use]
    pub fn is_connected(&self, now: Instant) -> bool {
        if !self.is_server() {
            return self.links.any(now).is_some();
        }
        let status = &self.view.status;
        status.leader.is_some()
            && status.servers.voters().all(|id| id == status.id || self.links.to(id).is_some())
    }

    /// Decides how this agent looks for its seeds. It has lost the cluster if gossip shows no other live server, and a server
    /// has none until it is a member of one.
    #[doc(hidden)]
    #[must_use]
    pub fn contact(&self, now: Instant) -> Contact {
        let is_waiting = self.is_server() && self.view.status.servers.voters().next().is_none();
        let is_useless = |(name, _): (&String, _)| {
            *name == self.settings.context.node
                || !self.is_server() && !self.discovery.chooser.admits(name)
        };
        if self.is_connected(now) && (self.is_server() || self.discovery.living().next().is_some())
        {
            Contact::Full
        } else if is_waiting || self.discovery.living().all(is_useless) {
            Contact::Lost
        } else {
            Contact::Partial
        }
    }

    /// Reviews which cluster a client uses. Returns whether it must change its links.
    fn choose_cluster(&mut self) -> bool {
        if self.is_server() {
            return false;
        }
        let chooser = &mut self.discovery.chooser;
        let review =
            chooser.review(self.members.all(), &mut self.links, &mut self.outputs, self.now);
        let has_stranger = self.links.dialled.values().any(|it| !chooser.admits(&it.name));
        self.consul.has_fetched &= !review.is_changed;
        self.follow_kind();
        if review.needs_sync {
            self.request_sync(true);
        }
        if review.is_open {
            self.timers.advance(Timer::OtherServers, self.now.plus_nanos(REVIEW_INTERVAL));
        }
        review.is_changed || has_stranger
    }

    /// Follows news of the servers that has not come from gossip.
    pub(super) fn review_cluster(&mut self) {
        if self.choose_cluster() {
            self.discover();
        }
    }

    /// Follows a change of the servers in gossip.
    pub(super) fn discover(&mut self) {
        self.choose_cluster();
        let (own, is_server) = (&self.settings.context.node, self.is_server());
        let servers = self.members.all().filter_map(|member| {
            let health = match member.status {
                // The leader removes other servers, never itself.
                _ if member.name == *own => Health::Alive,
                MemberStatus::Alive => Health::Alive,
                MemberStatus::Failed => Health::Failed,
                MemberStatus::Leaving | MemberStatus::Left => Health::Left,
            };
            let addr =
                member.server_addr().filter(|_| member.consul.is_some() == self.consul.are_used)?;
            Some((member.name.clone(), (addr, health)))
        });
        let before = std::mem::replace(&mut self.discovery.servers, servers.collect_tree());
        if self
            .discovery
            .living()
            .any(|(name, addr)| before.get(name) != Some(&(addr, Health::Alive)))
        {
            self.on_new_server();
        }
        let is_wanted = |link: &Link| {
            self.discovery.servers.get(&link.name).is_some_and(|(addr, health)| {
                let may_work = *health == Health::Failed && link.open.is_some();
                let is_admitted = || self.discovery.chooser.admits(&link.name);
                *addr == link.addr
                    && (is_server || (*health == Health::Alive || may_work) && is_admitted())
            })
        };
        let gone = self.links.dialled.iter().filter(|(_, link)| !is_wanted(link));
        for id in gone.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.close_dialled(id);
            self.after_link_loss(id);
        }
        if !is_server {
            return self.probe_failed_servers();
        }
        let Discovery { servers, successors, .. } = &mut self.discovery;
        successors.retain(|name, _| servers.get(name).is_some_and(|it| it.1 != Health::Left));
        let peers = self.view.status.servers.all().map(|(_, peer)| peer);
        self.discovery.retired = peers
            .filter(|peer| self.has_retired(peer))
            .map(|peer| peer.name.clone())
            .collect_tree();
        let retired = self.discovery.retired.iter();
        let mut members: Vec<_> =
            retired.map(|name| server::Member::new(name.clone(), Health::Left)).collect();
        for (name, (addr, health)) in self.discovery.servers.clone() {
            if health != Health::Left && name != self.settings.context.node && !self.has_link(&name)
            {
                self.dial(name.clone(), addr);
            }
            if !self.discovery.retired.contains(&name) {
                members.push(server::Member::new(name, health));
            }
        }
        self.tell_server(server::Input::Members(members));
        self.flood_join();
        self.remember_servers();
        self.review_seeds();
        self.review_leave();
    }

    /// Gossip may be blocked where the server port is not. So a client keeps the link to a failed server while that answers,
    /// unless it is connected to a live one too.
    pub(super) fn probe_failed_servers(&mut self) {
        let is_alive = |link: &Link| self.discovery.is_alive(&link.name);
        let is_led = |link: &Link| link.open.as_ref().is_some_and(|it| it.leaderless.is_none());
        let has_better = self.links.dialled.values().any(|it| is_alive(it) && is_led(it));
        let failed = self.links.dialled.iter().filter(|(_, link)| !is_alive(link));
        for id in failed.map(|(id, _)| *id).collect::<Vec<_>>() {
            let answers =
                |it: &Open| it.probed.is_none_or(|at| self.now.nanos_since(at) < FAILED_TIMEOUT);
            if !has_better && self.links.open(id).is_some_and(answers) {
                self.probe(id);
                self.timers.advance(Timer::FailedServers, self.now.plus_nanos(FAILED_TIMEOUT));
            } else {
                self.close_dialled(id);
                self.after_link_loss(id);
            }
        }
        self.choose_server();
    }

    /// Whether a server of the Raft configuration has left, or runs as a client now.
    fn has_retired(&self, peer: &Peer) -> bool {
        match self.discovery.servers.get(&peer.name) {
            Some((_, Health::Alive)) => false,
            Some((_, Health::Left)) => true,
            None if self.settings.mutant.is(Mutant::PrunedServerStillVotes) => false,
            None if self.discovery.retired.contains(&peer.name) => true,
            _ => self.members.all().any(|member| member.is_client_in_place_of(peer)),
        }
    }

    /// Passes on the greeting of a server that has dialled this one, unless another server has its name or id.
    pub(super) fn meet_caller(&mut self, hello: Hello) {
        if !hello.is_stranger_to(self.hello.cluster)
            && self.links.holders.is_taken(hello.id, hello.place)
        {
            return;
        }
        let is_same = |it: &Open| (it.server, it.place) == (hello.id, hello.place);
        let open = self.links.dialled.values_mut().filter_map(|it| it.open.as_mut());
        open.filter(|it| is_same(it)).for_each(|it| it.waits.clone_from(&hello.waits));
        let mut namesakes = self.links.dialled.values().filter(|link| link.name == hello.name);
        if namesakes.all(|link| link.open.as_ref().is_none_or(is_same)) {
            self.tell_server(server::Input::Hello(hello));
        }
    }

    /// Ends all links in the datacenter when this server's id or cluster changes, because a link is bound to those in its greeting.
    pub(super) fn reconnect(&mut self) {
        self.links.holders = Default::default();
        let links = self.links.dialled.keys().chain(self.links.accepted.keys());
        for link in links.copied().collect::<Vec<_>>() {
            self.outputs.push_back(Output::Close(link));
            self.on_closed(link);
        }
    }

    fn has_link(&self, name: &str) -> bool {
        self.links.named(name).is_some()
    }

    /// Connects a client to one more live server, if no connected one responds and has a leader.
    pub(super) fn choose_server(&mut self) {
        if self.is_server() || self.links.is_settled() {
            return;
        }
        let may_wait = self.links.has_leader(self.now) || self.now < self.discovery.next;
        if self.links.dialled.is_empty() || !may_wait {
            let free: Vec<_> =
                self.discovery.usable().filter(|(name, _)| !self.has_link(name)).collect();
            if !free.is_empty() {
                let (name, addr) = free[self.rng.index(free.len())];
                self.dial(name.clone(), addr);
                self.discovery.next = self.now.plus_nanos(PROBE_TIMEOUT);
                if self.links.dialled.len() > 1 {
                    self.rebalance_later();
                }
            }
        }
        if self.knows_servers() {
            self.choose_server_soon();
        }
    }

    fn choose_server_soon(&mut self) {
        if !self.is_server() {
            self.timers.advance(Timer::ChooseServer, self.now.plus_nanos(PROBE_TIMEOUT));
        }
    }

    /// Ends a link for good.
    pub(super) fn close_dialled(&mut self, link: LinkId) {
        self.outputs.push_back(Output::Close(link));
        self.links.dialled.remove(&link);
        self.timers.clear(Timer::Redial(link));
    }

    pub(super) fn dial(&mut self, name: String, addr: SocketAddr) {
        let id = self.links.new_id();
        self.links.dialled.insert(id, Link { name, addr, open: None });
        self.outputs.push_back(Output::Dial(id, addr));
    }

    pub(super) fn redial(&mut self, link: LinkId) {
        if let Some(Link { name, addr, .. }) = self.links.dialled.remove(&link) {
            self.dial(name, addr);
        }
    }

    pub(super) fn on_connected(&mut self, link: LinkId, sent: &Hello, peer: Hello) {
        let Some(dialled) = self.links.dialled.get_mut(&link) else { return };
        let is_foreign =
            peer.is_foreign(&self.datacenter) && !self.settings.mutant.is(Mutant::TrustsWanAddress);
        if is_foreign || sent.id != self.hello.id {
            // The address has passed to a server of another datacenter, or this server has changed its id.
            self.outputs.push_back(Output::Close(link));
            return self.on_closed(link);
        }
        dialled.open = Some(Open {
            server: peer.id,
            place: peer.place,
            is_stranger: false,
            level: peer.level,
            has_acls: peer.acl.is_some(),
            probed: None,
            leaderless: None,
            pinged: None,
            waits: None,
            is_empty: false,
        });
        if *sent != self.hello {
            self.send(link, Message::Hello(self.hello.clone()));
        }
        self.meet(link, peer);
        self.announce_leaderless();
        self.review_tasks();
    }

    /// Handles a greeting on a dialled link.
    fn meet(&mut self, link: LinkId, hello: Hello) {
        let is_server = self.is_server();
        let Some(Link { name, open: Some(open), .. }) = self.links.dialled.get_mut(&link) else {
            return;
        };
        (open.waits, open.is_stranger) =
            (hello.waits.clone(), hello.is_stranger_to(self.hello.cluster));
        open.is_empty = hello.is_empty || hello.cluster.is_none() && !self.consul.are_used;
        if !is_server {
            self.discovery.chooser.on_greeting(name, &hello);
            self.review_cluster();
            if self.links.open(link).is_some() {
                self.meet_acls(&hello);
                // The server may have lost its entries for this node.
                self.request_sync(true);
            }
            return;
        }
        match self.hello.cluster.filter(|own| hello.succeeds(Some(*own))) {
            Some(own) => self.discovery.successors.insert(name.clone(), own),
            None => self.discovery.successors.remove(name),
        };
        if open.is_stranger
            || self.settings.mutant.is(Mutant::OldServersBootAgain)
            || self.links.holders.admit(name, &hello, &|it| self.discovery.is_alive(it))
        {
            self.tell_server(server::Input::Hello(hello));
        } else {
            self.outputs.push_back(Output::Close(link));
            self.on_closed(link);
        }
    }

    pub(super) fn on_closed(&mut self, link: LinkId) {
        if let Some(dialled) = self.links.dialled.get_mut(&link) {
            let was_open = dialled.open.take().is_some();
            self.set_timer(Timer::Redial(link), REDIAL_INTERVAL);
            self.choose_server();
            if was_open {
                self.after_link_loss(link);
                self.review_cluster();
            }
        } else {
            self.on_caller_gone(link);
        }
    }

    fn after_link_loss(&mut self, link: LinkId) {
        self.announce_leaderless();
        self.fail_calls_on(link);
        self.rebalance_later();
    }

    pub(super) fn on_message(&mut self, link: LinkId, message: Message) {
        let Some(open) = self.links.open_mut(link) else {
            return self.on_inbound(link, message);
        };
        open.probed = None;
        match message {
            Message::Reply(number, response) => self.on_reply(link, number, response),
            Message::Hello(hello) if hello.id == open.server => self.meet(link, hello),
            Message::Hello(_) => {
                self.outputs.push_back(Output::Close(link));
                self.on_closed(link);
            }
            Message::Progress(report) => self.on_progress(link, &report),
            Message::Pong(_) => {
                if let Some(sent) = open.pinged.take() {
                    self.confirmations.on_pong(link, sent, open.leaderless.is_none());
                }
            }
            Message::Invalidate(invalidation) => self.invalidate(&invalidation),
            Message::Leaderless(_) if self.settings.mutant.is(Mutant::ClientOfCutServer) => {}
            Message::Leaderless(is_leaderless) => {
                open.leaderless = is_leaderless.then_some(self.now);
                if let Some(Link { name, .. }) = self.links.dialled.get(&link) {
                    self.discovery.chooser.on_leaderless(name, is_leaderless);
                }
                self.review_cluster();
                if is_leaderless {
                    self.timers.advance(Timer::CutOff, self.now.plus_nanos(ELECTION_GRACE));
                    self.choose_server_soon();
                } else {
                    self.confirm_servers(link);
                    self.verify_all_soon();
                }
            }
            _ => {}
        }
    }

    /// Probes whether a server runs. Concurrent calls share one probe.
    pub(super) fn probe(&mut self, link: LinkId) {
        let Some(open) = self.links.open_mut(link).filter(|open| open.probed.is_none()) else {
            return;
        };
        open.probed = Some(self.now);
        // No task has the call number 0, so the response is discarded: any received byte proves liveness.
        self.send(link, Message::Call(0, Arc::new(RpcRequest::Nodes(Vec::new())), true));
        self.choose_server_soon();
    }

    /// Sends a message if the server is connected. Raft and bootstrap retransmit what is lost.
    pub(super) fn send_to_server(&mut self, server: ServerId, message: Message) {
        if let Some(link) = self.links.to(server) {
            self.send(link, message);
        }
    }
}
