//! Federation. A server keeps a link to every server of the other datacenters in the WAN pool, and sends requests for a
//! datacenter over one that responds.
//!
//! Gossip only says who is there. Who is reachable is judged by heartbeats on the links: WAN gossip takes most of a minute
//! to notice a cut, and as long to notice its end.
//!
//! A request crosses the WAN once, both ends check its datacenter, and only idempotent requests are retried. A prepared query that fails
//! over travels with its definition. Events and keyring operations need the gossip pools, so the driver runs them (`consul/src/agent/relay.rs`).

mod flood;

use std::collections::BTreeMap;
use std::sync::Arc;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::{Instant, MILLISECOND, SECOND};
use uwasa_core::trace::MemberStatus;

use super::Connections;
use crate::agent::io::{CallError, LinkId, Output, WanMember};
use crate::agent::shared::{HEARTBEAT, Health, Timer, Wan, WanLink};
use crate::mutant::Mutant;
use crate::rpc::{Hello, Message};

/// The pause before a link is dialled again: after a failed dial, and after the end of an open link.
const REDIAL_INTERVAL: u64 = SECOND;
const RECONNECT_DELAY: u64 = 250 * MILLISECOND;

impl Connections<'_> {
    pub(in crate::agent) fn on_wan_members(&mut self, members: Vec<WanMember>) {
        let was_idle = self.shared.wan.links.is_empty();
        self.shared.wan.members =
            members.into_iter().map(|it| (it.name.clone(), Arc::new(it))).collect_tree();
        let Wan { members, links, joins, .. } = &mut self.shared.wan;
        joins.retain(|name, _| members.contains_key(name));
        let is_wanted = |member: &WanMember| {
            member.status != MemberStatus::Left && *member.datacenter != *self.shared.datacenter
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
            let link = WanLink::new(member, self.shared.rng.below(u64::MAX), self.now);
            self.dial_wan(link);
        }
        for id in gone {
            self.shared.wan.links.remove(&id);
            self.shared.timers.clear(Timer::Redial(id));
            self.shared.emit(Output::Close(id));
            self.requests().fail_calls_on(id);
        }
        if was_idle && !self.shared.wan.links.is_empty() {
            self.shared.set_timer(Timer::Heartbeat, HEARTBEAT);
        }
        self.flood_join();
    }

    fn dial_wan(&mut self, link: WanLink) {
        let id = self.shared.links.new_id();
        self.shared.emit(Output::Dial(id, link.member.server_addr()));
        self.shared.wan.links.insert(id, link);
    }

    pub(in crate::agent) fn redial_wan(&mut self, id: LinkId) {
        if let Some(link) = self.shared.wan.links.remove(&id) {
            self.dial_wan(link);
        }
    }

    pub(in crate::agent) fn on_wan_connected(&mut self, id: LinkId, peer: &Hello) {
        let Some(link) = self.shared.wan.links.get_mut(&id) else { return };
        let member = Arc::clone(&link.member);
        let is_wanted = peer.datacenter == member.datacenter;
        if !is_wanted && !self.shared.settings.mutant.is(Mutant::TrustsWanAddress) {
            if !std::mem::replace(&mut link.was_refused, true) {
                log_refusal(&member, peer);
            }
            self.shared.emit(Output::Close(id));
            return self.on_wan_closed(id);
        }
        if link.open() {
            // The server may have restarted without knowing the pool.
            self.join_wan(&member.name, member.gossip);
        }
        self.shared.send(id, Message::Ping(self.now.as_nanos()));
        self.acl_duties().meet_remote_acls(id, peer);
        self.requests().review_tasks();
    }

    pub(in crate::agent) fn on_wan_closed(&mut self, id: LinkId) {
        let Some(link) = self.shared.wan.links.get_mut(&id) else { return };
        let was_open = link.close();
        self.shared
            .set_timer(Timer::Redial(id), if was_open { RECONNECT_DELAY } else { REDIAL_INTERVAL });
        if was_open {
            self.requests().fail_calls_on(id);
        }
    }

    pub(in crate::agent) fn on_wan_message(&mut self, id: LinkId, message: Message) {
        let Some(link) = self.shared.wan.links.get_mut(&id) else { return };
        link.heard();
        match message {
            Message::Reply(number, response) => self.requests().on_reply(id, number, response),
            Message::Invalidate(invalidation) => {
                self.acl_duties().on_remote_invalidation(id, &invalidation)
            }
            Message::Progress(report) => self.requests().on_progress(id, &report),
            Message::Pong(sent) if sent > 0 => {
                self.requests.confirmations.on_pong(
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
    pub(in crate::agent) fn heartbeat(&mut self) {
        let links = self.shared.wan.links.iter_mut();
        let links: Vec<_> =
            links.map(|(id, link)| (*id, link.tick(), Arc::clone(&link.member))).collect();
        for (id, health, member) in &links {
            match health {
                Health::Closed => continue,
                Health::Dead => {
                    // TCP's backoff would stall the link long after a cut has healed.
                    self.shared.emit(Output::Close(*id));
                    self.on_wan_closed(*id);
                    continue;
                }
                Health::FallsSilent => self.requests().abandon_calls_on(*id, CallError::Silent),
                Health::Responsive if member.status == MemberStatus::Failed => {
                    self.join_wan(&member.name, member.gossip);
                }
                Health::Responsive | Health::Slow => {}
            }
            self.shared.send(*id, Message::Ping(self.now.as_nanos()));
            self.requests().leave_leaderless_server(*id);
        }
        self.log_reachability();
        if !links.is_empty() {
            self.shared.set_timer(Timer::Heartbeat, HEARTBEAT);
        }
    }

    fn log_reachability(&mut self) {
        let Wan { links, unreachable, .. } = &mut self.shared.wan;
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
    tracing::warn!(target: "agent", "the server at {addr} belongs to datacenter {:?}, and gets no requests for {name}", peer.datacenter);
}
