//! The joins that a server makes in the WAN pool by itself: with the servers of its own LAN, so that one `join -wan` is
//! enough, and with servers that gossip holds for failed although they answer.

use std::net::SocketAddr;

use uwasa_core::time::SECOND;

use crate::agent::timers::Timer;
use crate::agent::{Agent, MemberStatus, Output};

/// The least time between two joins with one server.
const JOIN_INTERVAL: u64 = 10 * SECOND;

impl Agent {
    /// Joins the live servers of the LAN that are missing in the WAN pool. One that has left it joins again by itself.
    pub(in crate::agent) fn flood_join(&mut self) {
        if self.wan.members.is_empty() {
            return;
        }
        let alive = self.members.all().filter(|member| member.status == MemberStatus::Alive);
        let servers = alive.filter_map(|member| {
            Some((format!("{}.{}", member.name, self.datacenter), member.wan_addr?))
        });
        let is_missing = |(name, _): &(String, SocketAddr)| {
            self.wan.members.get(name).is_none_or(|member| member.status == MemberStatus::Failed)
        };
        for (name, addr) in servers.filter(is_missing).collect::<Vec<_>>() {
            self.join_wan(&name, addr);
            self.timers.advance(Timer::FloodJoin, self.now.plus_nanos(JOIN_INTERVAL));
        }
    }

    pub(super) fn join_wan(&mut self, name: &str, addr: SocketAddr) {
        if self.wan.joins.get(name).is_none_or(|next| *next <= self.now) {
            self.wan.joins.insert(name.to_owned(), self.now.plus_nanos(JOIN_INTERVAL));
            self.outputs.push_back(Output::JoinWan(addr));
        }
    }
}
