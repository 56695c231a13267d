//! Federation. A server keeps a link to every server of the other datacenters in the WAN pool, and sends requests for a
//! datacenter over one that responds.
//!
//! Gossip only says who is there. Who is reachable is judged by heartbeats on the links: WAN gossip takes most of a minute
//! to notice a cut, and as long to notice its end.

mod failover;
mod flood;
mod link;
mod route;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use super::timers::Timer;
use super::{Agent, CallError, LinkId, MemberStatus, Output};
use crate::mutant::Mutant;
use crate::rpc::{Hello, LEVEL, Message};
pub(super) use failover::{Search, prepared};
use link::{HEARTBEAT, Health, WanLink};

/// The pause before a link is dialled again: after a failed dial, and after the end of an open link.
const REDIAL_INTERVAL: u64 = SECOND;
const RECONNECT_DELAY: u64 = 250 * MILLISECOND;
/// The protocol level from which a server checks the datacenter of its callers.
const FEDERATION_LEVEL: u32 = 3;

/// A server in the WAN pool.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WanMember {
    name: String,
    datacenter: String,
    gossip: SocketAddr,
    server_port: u16,
    status: MemberStatus,
}

impl WanMember {
    /// `name` and `gossip` are its name and address in the WAN pool. Its server port is at the same IP address.
    #[must_use]
    pub fn new(
        name: &str,
        datacenter: &str,
        gossip: SocketAddr,
        server_port: u16,
        status: MemberStatus,
    ) -> Self {
        Self {
            name: name.to_owned(),
            datacenter: datacenter.to_owned(),
            gossip,
            server_port,
            status,
        }
    }

    fn server_addr(&self) -> SocketAddr {
        SocketAddr::new(self.gossip.ip(), self.server_port)
    }
}

/// What a server knows of a datacenter.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Datacenter {
    /// Its name.
    pub name: String,
    /// One of its servers is alive in the WAN pool.
    pub gossips: bool,
}

#[derive(Default)]
pub(super) struct Wan {
    /// By name; this server is one of them. Empty on a client, and on a server that is not in the pool.
    members: BTreeMap<String, Arc<WanMember>>,
    links: BTreeMap<LinkId, WanLink>,
    /// When each member may be joined again.
    joins: BTreeMap<String, Instant>,
    /// The datacenters whose loss was logged.
    unreachable: BTreeSet<String>,
}

impl Wan {
    pub(super) fn has_link(&self, link: LinkId) -> bool {
        self.links.contains_key(&link)
    }

    fn links_to<'a>(&'a self, datacenter: &'a str) -> impl Iterator<Item = (LinkId, &'a WanLink)> {
        let links = self.links.iter().filter(move |(_, link)| link.member.datacenter == datacenter);
        links.map(|(id, link)| (*id, link))
    }

    /// Whether another datacenter has a server that has not left.
    fn knows(&self, datacenter: &str) -> bool {
        self.links_to(datacenter).next().is_some()
    }

    /// The other datacenters, by the median round-trip time of their servers and then by name.
    fn by_distance(&self) -> Vec<&str> {
        let mut times: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for link in self.links.values() {
            times.entry(&link.member.datacenter).or_default().extend(link.round_trip());
        }
        let median = |(name, mut times): (_, Vec<u64>)| {
            times.order();
            // In whole milliseconds, so that noise does not reorder datacenters that are equally near.
            (times.get(times.len() / 2).map_or(u64::MAX, |time| time / MILLISECOND), name)
        };
        let sorted: BTreeSet<(u64, &str)> = times.into_iter().map(median).collect_tree();
        sorted.into_iter().map(|(_, name)| name).collect()
    }

    pub(super) fn heard(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.heard();
        }
    }
}

impl Agent {
    /// The own datacenter, then the others by distance. A client knows only its own.
    #[must_use]
    pub fn datacenters(&self) -> Vec<Datacenter> {
        let other = |name: &str| Datacenter {
            name: name.to_owned(),
            gossips: self
                .wan
                .links_to(name)
                .any(|(_, link)| link.member.status == MemberStatus::Alive),
        };
        let own = Datacenter { name: self.datacenter.to_string(), gossips: true };
        [own].into_iter().chain(self.wan.by_distance().into_iter().map(other)).collect()
    }

    /// Whether a server of another datacenter is alive in the WAN pool.
    #[must_use]
    pub fn is_federated(&self) -> bool {
        self.wan.links.values().any(|link| link.member.status == MemberStatus::Alive)
    }

    /// The datacenter of the server that a link dials.
    #[must_use]
    pub fn peer_datacenter(&self, link: LinkId) -> &str {
        self.wan.links.get(&link).map_or(&self.datacenter, |link| &link.member.datacenter)
    }

    /// The greeting for a link that this agent dials. In another datacenter a server is only a client.
    #[must_use]
    pub fn hello_for(&self, link: LinkId) -> Hello {
        let hello = self.hello.clone();
        if self.wan.has_link(link) {
            Hello { id: 0, cluster: None, expect: 0, ..hello }
        } else {
            hello
        }
    }

    pub(super) fn on_wan_members(&mut self, members: Vec<WanMember>) {
        let was_idle = self.wan.links.is_empty();
        self.wan.members =
            members.into_iter().map(|it| (it.name.clone(), Arc::new(it))).collect_tree();
        let Wan { members, links, joins, .. } = &mut self.wan;
        joins.retain(|name, _| members.contains_key(name));
        let is_wanted = |member: &WanMember| {
            member.status != MemberStatus::Left && *member.datacenter != *self.datacenter
        };
        let mut unlinked = members.clone();
        unlinked.retain(|_, member| is_wanted(member));
        let mut gone = Vec::new();
        for (id, link) in links {
            let is_same = |member: &&Arc<WanMember>| {
                (&member.datacenter, member.server_addr())
                    == (&link.member.datacenter, link.member.server_addr())
            };
            match unlinked.get(&link.member.name).filter(is_same).cloned() {
                Some(member) => {
                    unlinked.remove(&member.name);
                    link.member = member;
                }
                None => gone.push(*id),
            }
        }
        for member in unlinked.into_values() {
            let link = WanLink::new(member, self.rng.below(u64::MAX), self.now);
            self.dial_wan(link);
        }
        for id in gone {
            self.wan.links.remove(&id);
            self.timers.clear(Timer::Redial(id));
            self.outputs.push_back(Output::Close(id));
            self.fail_calls_on(id);
        }
        if was_idle && !self.wan.links.is_empty() {
            self.set_timer(Timer::Heartbeat, HEARTBEAT);
        }
        self.flood_join();
    }

    fn dial_wan(&mut self, link: WanLink) {
        let id = self.links.new_id();
        self.outputs.push_back(Output::Dial(id, link.member.server_addr()));
        self.wan.links.insert(id, link);
    }

    pub(super) fn redial_wan(&mut self, id: LinkId) {
        if let Some(link) = self.wan.links.remove(&id) {
            self.dial_wan(link);
        }
    }

    pub(super) fn on_wan_connected(&mut self, id: LinkId, peer: &Hello) {
        let Some(link) = self.wan.links.get_mut(&id) else { return };
        let member = Arc::clone(&link.member);
        let is_wanted = peer.level >= FEDERATION_LEVEL && peer.datacenter == member.datacenter;
        if !is_wanted && !self.settings.mutant.is(Mutant::TrustsWanAddress) {
            if !std::mem::replace(&mut link.was_refused, true) {
                log_refusal(&member, peer);
            }
            self.outputs.push_back(Output::Close(id));
            return self.on_wan_closed(id);
        }
        link.level = peer.level;
        if link.open() {
            // The server may have restarted without knowing the pool.
            self.join_wan(&member.name, member.gossip);
        }
        self.send(id, Message::Ping(self.now.as_nanos()));
        self.meet_remote_acls(id, peer);
        self.review_tasks();
    }

    pub(super) fn on_wan_closed(&mut self, id: LinkId) {
        let Some(link) = self.wan.links.get_mut(&id) else { return };
        let was_open = link.close();
        self.set_timer(Timer::Redial(id), if was_open { RECONNECT_DELAY } else { REDIAL_INTERVAL });
        if was_open {
            self.fail_calls_on(id);
        }
    }

    pub(super) fn on_wan_message(&mut self, id: LinkId, message: Message) {
        let Some(link) = self.wan.links.get_mut(&id) else { return };
        link.heard();
        match message {
            Message::Reply(number, response) => self.on_reply(id, number, response),
            Message::Invalidate(invalidation) => self.on_remote_invalidation(id, &invalidation),
            Message::Progress(report) => self.on_progress(id, &report),
            Message::Pong(sent) if sent > 0 => {
                self.confirmations.on_pong(
                    id,
                    Instant::from_nanos(sent),
                    link.leaderless.is_none(),
                );
                link.measure(self.now.as_nanos().saturating_sub(sent))
            }
            Message::Leaderless(is_leaderless) => {
                link.leaderless = is_leaderless.then_some(self.now)
            }
            _ => {}
        }
    }

    /// Pings all servers, and takes the calls away from those that are silent or cut off from their leader.
    pub(super) fn heartbeat(&mut self) {
        let links: Vec<_> = self
            .wan
            .links
            .iter_mut()
            .map(|(id, link)| (*id, link.tick(), Arc::clone(&link.member)))
            .collect();
        for (id, health, member) in &links {
            match health {
                Health::Closed => continue,
                Health::Dead => {
                    // TCP's backoff would stall the link long after a cut has healed.
                    self.outputs.push_back(Output::Close(*id));
                    self.on_wan_closed(*id);
                    continue;
                }
                Health::FallsSilent => self.abandon_calls_on(*id, CallError::Silent),
                Health::Responsive if member.status == MemberStatus::Failed => {
                    self.join_wan(&member.name, member.gossip);
                }
                Health::Responsive | Health::Slow => {}
            }
            self.send(*id, Message::Ping(self.now.as_nanos()));
            self.leave_leaderless_server(*id);
        }
        self.log_reachability();
        if !links.is_empty() {
            self.set_timer(Timer::Heartbeat, HEARTBEAT);
        }
    }

    fn log_reachability(&mut self) {
        let Wan { links, unreachable, .. } = &mut self.wan;
        let mut known: BTreeMap<&str, bool> = BTreeMap::new();
        for link in links.values() {
            *known.entry(&link.member.datacenter).or_default() |=
                link.is_usable() || link.is_expected(self.now);
        }
        unreachable.retain(|name| known.contains_key(&**name));
        for (name, is_reachable) in known {
            if is_reachable && unreachable.remove(name) {
                tracing::info!(target: "agent", "datacenter {name} is reachable again");
            } else if !is_reachable && !unreachable.contains(name) {
                unreachable.insert(name.to_owned());
                tracing::warn!(target: "agent", "datacenter {name} is unreachable: none of its servers answers on the server port");
            }
        }
    }
}

fn log_refusal(member: &WanMember, peer: &Hello) {
    let (name, addr) = (&member.name, member.server_addr());
    if peer.level < FEDERATION_LEVEL {
        tracing::warn!(target: "agent", "server {name} at {addr} speaks protocol level {}, not {LEVEL}, and gets no requests: upgrade it", peer.level);
    } else {
        tracing::warn!(target: "agent", "the server at {addr} belongs to datacenter {:?}, and gets no requests for {name}", peer.datacenter);
    }
}
