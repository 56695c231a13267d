//! Connects to the servers that gossip discovers. A server connects to all others. A client connects to one, and to
//! more while none of them responds and has a leader.

use std::net::SocketAddr;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::MILLISECOND;
use uwasa_core::trace::MemberStatus;

use super::Connections;
use crate::agent::io::{Input, LinkId, Output};
use crate::agent::shared::{
    Claim, Discovery, ELECTION_GRACE, Link, Open, PROBE_TIMEOUT, REVIEW_INTERVAL, Timer,
};
use crate::entry::{Peer, ServerId};
use crate::mutant::Mutant;
use crate::replica::Health;
use crate::rpc::{Hello, Message};
use crate::server;

/// The pause before a failed link is dialled again.
const REDIAL_INTERVAL: u64 = 250 * MILLISECOND;

/// How often a client probes a server that has failed in gossip, and how long it waits for the answer.
const FAILED_TIMEOUT: u64 = 1_000 * MILLISECOND;

impl Connections<'_> {
    /// Reviews which cluster a client uses. Returns whether it must change its links.
    fn choose_cluster(&mut self) -> bool {
        if self.shared.is_server() {
            return false;
        }
        let chooser = &mut self.shared.discovery.chooser;
        let review = chooser.review(
            self.shared.members.all(),
            &mut self.shared.links,
            &mut self.shared.outputs,
            self.now,
        );
        let has_stranger = self.shared.links.dialled.values().any(|it| !chooser.admits(&it.name));
        self.shared.consul.has_fetched &= !review.is_changed;
        let listed_consul = self.shared.hello.lists_consul_servers;
        self.shared.name_consul_servers();
        self.follow_kind();
        if listed_consul && !self.shared.hello.lists_consul_servers && !self.shared.consul.are_used
        {
            // A server reads only the first greeting on a client's link, and would go on refusing this client.
            self.reconnect();
        }
        if review.needs_sync {
            self.local_sync().request_sync(true);
        }
        if review.is_open {
            self.shared.advance_timer(Timer::OtherServers, REVIEW_INTERVAL);
        }
        review.is_changed || has_stranger
    }

    /// Follows news of the servers that has not come from gossip.
    pub(in crate::agent) fn review_cluster(&mut self) {
        if self.choose_cluster() {
            self.discover();
        }
    }

    /// Handles an input on a link with which a client only listens to a server's greetings.
    pub(in crate::agent) fn on_observer(&mut self, input: &Input) {
        self.shared.discovery.chooser.on_observer(input, &self.shared.datacenter);
        self.review_cluster();
    }

    /// Follows a change of the servers in gossip.
    pub(in crate::agent) fn discover(&mut self) {
        self.choose_cluster();
        let (own, is_server) = (&self.shared.settings.context.node, self.shared.is_server());
        let servers = self.shared.members.all().filter_map(|member| {
            let health = match member.status {
                // The leader removes other servers, never itself.
                _ if member.name == *own => Health::Alive,
                MemberStatus::Alive => Health::Alive,
                MemberStatus::Failed => Health::Failed,
                MemberStatus::Leaving | MemberStatus::Left => Health::Left,
            };
            let addr = member
                .server_addr()
                .filter(|_| member.consul.is_some() == self.shared.consul.are_used)?;
            Some((member.name.clone(), (addr, health)))
        });
        let before = std::mem::replace(&mut self.shared.discovery.servers, servers.collect_tree());
        let is_new = |(name, addr)| before.get(name) != Some(&(addr, Health::Alive));
        if self.shared.discovery.living().any(is_new) {
            self.on_new_server();
        }
        let is_wanted = |link: &Link| {
            self.shared.discovery.servers.get(&link.name).is_some_and(|(addr, health)| {
                let may_work = *health == Health::Failed && link.open.is_some();
                let is_admitted = || self.shared.discovery.chooser.admits(&link.name);
                *addr == link.addr
                    && (is_server || (*health == Health::Alive || may_work) && is_admitted())
            })
        };
        let gone = self.shared.links.dialled.iter().filter(|(_, link)| !is_wanted(link));
        for id in gone.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.close_dialled(id);
            self.after_link_loss(id);
        }
        if !is_server {
            return self.probe_failed_servers();
        }
        let Discovery { servers, successors, .. } = &mut self.shared.discovery;
        successors.retain(|name, _| servers.get(name).is_some_and(|it| it.1 != Health::Left));
        let peers = self.shared.view.status.servers.all().map(|(_, peer)| peer);
        self.shared.discovery.retired = peers
            .filter(|peer| self.has_retired(peer))
            .map(|peer| peer.name.clone())
            .collect_tree();
        let retired = self.shared.discovery.retired.iter();
        let mut members: Vec<_> =
            retired.map(|name| server::Member::new(name.clone(), Health::Left)).collect();
        for (name, (addr, health)) in self.shared.discovery.servers.clone() {
            if health != Health::Left
                && name != self.shared.settings.context.node
                && !self.has_link(&name)
            {
                self.dial(name.clone(), addr);
            }
            if !self.shared.discovery.retired.contains(&name) {
                members.push(server::Member::new(name, health));
            }
        }
        self.shared.tell_server(server::Input::Members(members));
        self.flood_join();
        self.shared.remember_servers();
        self.review_seeds();
        self.membership().review_leave();
    }

    /// Gossip may be blocked where the server port is not. So a client keeps the link to a failed server while that answers,
    /// unless it is connected to a live one too.
    pub(in crate::agent) fn probe_failed_servers(&mut self) {
        let is_alive = |link: &Link| self.shared.discovery.is_alive(&link.name);
        let is_led = |link: &Link| link.open.as_ref().is_some_and(|it| it.leaderless.is_none());
        let has_better = self.shared.links.dialled.values().any(|it| is_alive(it) && is_led(it));
        let failed = self.shared.links.dialled.iter().filter(|(_, link)| !is_alive(link));
        for id in failed.map(|(id, _)| *id).collect::<Vec<_>>() {
            let answers =
                |it: &Open| it.probed.is_none_or(|at| self.now.nanos_since(at) < FAILED_TIMEOUT);
            if !has_better && self.shared.links.open(id).is_some_and(answers) {
                self.shared.probe(id);
                self.shared.advance_timer(Timer::FailedServers, FAILED_TIMEOUT);
            } else {
                self.close_dialled(id);
                self.after_link_loss(id);
            }
        }
        self.choose_server();
    }

    /// Whether a server of the Raft configuration has left, or runs as a client now.
    fn has_retired(&self, peer: &Peer) -> bool {
        match self.shared.discovery.servers.get(&peer.name) {
            Some((_, Health::Alive)) => false,
            Some((_, Health::Left)) => true,
            None if self.shared.settings.mutant.is(Mutant::PrunedServerStillVotes) => false,
            None if self.shared.discovery.retired.contains(&peer.name) => true,
            _ => self.shared.members.all().any(|member| member.is_client_in_place_of(peer)),
        }
    }

    /// Passes on the greeting of a server that has dialled this one, unless another server has its name or id.
    pub(super) fn meet_caller(&mut self, hello: Hello) {
        if !hello.is_stranger_to(self.shared.hello.cluster)
            && self.shared.links.holders.is_taken(hello.id, hello.place)
        {
            return;
        }
        let is_same = |it: &Open| (it.server, it.place) == (hello.id, hello.place);
        let open = self.shared.links.dialled.values_mut().filter_map(|it| it.open.as_mut());
        open.filter(|it| is_same(it)).for_each(|it| it.waits.clone_from(&hello.waits));
        let mut namesakes =
            self.shared.links.dialled.values().filter(|link| link.name == hello.name);
        if namesakes.all(|link| link.open.as_ref().is_none_or(is_same)) {
            self.shared.tell_server(server::Input::Hello(hello));
        }
    }

    /// Ends all links in the datacenter when this server's id or cluster changes, because a link is bound to those in its greeting.
    pub(super) fn reconnect(&mut self) {
        self.shared.links.holders = Default::default();
        let links = self.shared.links.dialled.keys().chain(self.shared.links.accepted.keys());
        for link in links.copied().collect::<Vec<_>>() {
            self.shared.emit(Output::Close(link));
            self.on_closed(link);
        }
    }

    fn has_link(&self, name: &str) -> bool {
        self.shared.links.named(name).is_some()
    }

    /// Connects a client to one more live server, if no connected one responds and has a leader.
    pub(in crate::agent) fn choose_server(&mut self) {
        if self.shared.is_server() || self.shared.links.is_settled() {
            return;
        }
        let may_wait =
            self.shared.links.has_leader(self.now) || self.now < self.shared.discovery.next;
        if self.shared.links.dialled.is_empty() || !may_wait {
            let free: Vec<_> =
                self.shared.discovery.usable().filter(|(name, _)| !self.has_link(name)).collect();
            if !free.is_empty() {
                let (name, addr) = free[self.shared.rng.index(free.len())];
                self.dial(name.clone(), addr);
                self.shared.discovery.next = self.now.plus_nanos(PROBE_TIMEOUT);
                if self.shared.links.dialled.len() > 1 {
                    self.rebalance_later();
                }
            }
        }
        if self.shared.knows_servers() {
            self.shared.choose_server_soon();
        }
    }

    /// Ends a link for good.
    pub(super) fn close_dialled(&mut self, link: LinkId) {
        self.shared.emit(Output::Close(link));
        self.shared.links.dialled.remove(&link);
        self.shared.timers.clear(Timer::Redial(link));
    }

    pub(super) fn dial(&mut self, name: String, addr: SocketAddr) {
        let id = self.shared.links.new_id();
        self.shared.links.dialled.insert(id, Link { name, addr, open: None });
        self.shared.emit(Output::Dial(id, addr));
    }

    pub(in crate::agent) fn redial(&mut self, link: LinkId) {
        if let Some(Link { name, addr, .. }) = self.shared.links.dialled.remove(&link) {
            self.dial(name, addr);
        }
    }

    pub(in crate::agent) fn on_connected(&mut self, link: LinkId, sent: &Hello, peer: Hello) {
        let Some(dialled) = self.shared.links.dialled.get_mut(&link) else { return };
        let is_foreign = peer.is_foreign(&self.shared.datacenter)
            && !self.shared.settings.mutant.is(Mutant::TrustsWanAddress);
        if is_foreign || sent.id != self.shared.hello.id {
            // The address has passed to a server of another datacenter, or this server has changed its id.
            self.shared.emit(Output::Close(link));
            return self.on_closed(link);
        }
        dialled.open = Some(Open {
            server: peer.id,
            place: peer.place,
            is_stranger: false,
            has_acls: peer.acl.is_some(),
            probed: None,
            leaderless: None,
            pinged: None,
            waits: None,
            is_empty: false,
            report: None,
        });
        if *sent != self.shared.hello {
            self.shared.send(link, Message::Hello(self.shared.hello.clone()));
        }
        self.meet(link, peer);
        self.announce_leaderless();
        self.shared.share_report();
        self.requests().review_tasks();
    }

    /// Handles a greeting on a dialled link.
    fn meet(&mut self, link: LinkId, hello: Hello) {
        let is_server = self.shared.is_server();
        let Some(Link { name, open: Some(open), .. }) = self.shared.links.dialled.get_mut(&link)
        else {
            return;
        };
        (open.waits, open.is_stranger) =
            (hello.waits.clone(), hello.is_stranger_to(self.shared.hello.cluster));
        open.is_empty = hello.is_empty || hello.cluster.is_none() && !self.shared.consul.are_used;
        if !is_server {
            self.shared.discovery.chooser.on_greeting(name, &hello);
            self.review_cluster();
            if self.shared.links.open(link).is_some() {
                self.requests().meet_acls(&hello);
                // The server may have lost its entries for this node. After a restore, it greets again for this purpose.
                self.local_sync().request_sync(true);
            }
            return;
        }
        match self.shared.hello.cluster.filter(|own| hello.succeeds(Some(*own))) {
            Some(own) => self.shared.discovery.successors.insert(name.clone(), own),
            None => self.shared.discovery.successors.remove(name),
        };
        let is_alive = |name: &str| self.shared.discovery.is_alive(name);
        if open.is_stranger
            || self.shared.settings.mutant.is(Mutant::OldServersBootAgain)
            || self.shared.links.holders.admit(name, &hello, &is_alive)
        {
            self.shared.tell_server(server::Input::Hello(hello));
        } else {
            self.shared.emit(Output::Close(link));
            self.on_closed(link);
        }
    }

    pub(in crate::agent) fn on_closed(&mut self, link: LinkId) {
        if let Some(dialled) = self.shared.links.dialled.get_mut(&link) {
            let was_open = dialled.open.take().is_some();
            self.shared.set_timer(Timer::Redial(link), REDIAL_INTERVAL);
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
        self.shared.share_report();
        self.requests().fail_calls_on(link);
        self.rebalance_later();
    }

    pub(in crate::agent) fn on_message(&mut self, link: LinkId, message: Message) {
        let Some(open) = self.shared.links.open_mut(link) else {
            return self.on_inbound(link, message);
        };
        open.probed = None;
        match message {
            Message::Reply(number, response) => self.requests().on_reply(link, number, response),
            Message::Hello(hello) if hello.id == open.server => self.meet(link, hello),
            Message::Hello(_) => {
                self.shared.emit(Output::Close(link));
                self.on_closed(link);
            }
            Message::Progress(report) => self.requests().on_progress(link, &report),
            Message::Report(report) => open.report = Some((self.now, report)),
            Message::Pong(_) => {
                if let Some(sent) = open.pinged.take() {
                    self.requests.confirmations.on_pong(link, sent, open.leaderless.is_none());
                }
            }
            Message::Invalidate(invalidation) => self.requests().invalidate(&invalidation),
            Message::Leaderless(_) if self.shared.settings.mutant.is(Mutant::ClientOfCutServer) => {
            }
            Message::Leaderless(is_leaderless) => {
                open.leaderless = is_leaderless.then_some(self.now);
                if let Some(Link { name, .. }) = self.shared.links.dialled.get(&link) {
                    self.shared.discovery.chooser.on_leaderless(name, is_leaderless);
                }
                self.review_cluster();
                if is_leaderless {
                    self.shared.advance_timer(Timer::CutOff, ELECTION_GRACE);
                    self.shared.choose_server_soon();
                } else {
                    self.shared.confirm_servers(link);
                    self.local_sync().verify_all_soon();
                }
            }
            _ => {}
        }
    }

    /// Sends a message if the server is connected. Raft and bootstrap retransmit what is lost.
    pub(in crate::agent) fn send_to_server(&mut self, server: ServerId, message: Message) {
        if let Some(link) = self.shared.links.to(server) {
            self.shared.send(link, message);
        }
    }

    pub(in crate::agent) fn on_claim(&mut self, payload: &[u8]) {
        let Some(claim) = Claim::decode(payload) else {
            tracing::warn!(target: "agent", "the event of consul operator claim-clients cannot be read: it is ignored");
            return;
        };
        let before = self.shared.discovery.chooser.memory.own;
        if self.shared.discovery.chooser.on_claim(claim, self.now) {
            self.shared.remember_choice(before);
            self.review_cluster();
        }
    }
}
