//! The joins that a server makes in the WAN pool by itself: with the servers of its own LAN, so that one `join -wan` is
//! enough, and with servers that gossip holds for failed although they answer.

use std::net::SocketAddr;

use uwasa_core::time::SECOND;
use uwasa_core::trace::MemberStatus;

use crate::agent::connections::Connections;
use crate::agent::io::Output;
use crate::agent::shared::Timer;

/// The least time between two joins with one server.
const JOIN_INTERVAL: u64 = 10 * SECOND;

impl Connections<'_> {
    /// Joins the live servers of the LAN that are missing in the WAN pool. One that has left it joins again by itself.
    pub(in crate::agent) fn flood_join(&mut self) {
        if self.shared.wan.members.is_empty() {
            return;
        }
        let alive = self.shared.members.all().filter(|member| member.status == MemberStatus::Alive);
        let servers = alive.filter_map(|member| {
            Some((format!("{}.{}", member.name, self.shared.datacenter), member.wan_addr?))
        });
        let is_missing = |(name, _): &(String, SocketAddr)| {
            self.shared
                .wan
                .members
                .get(name)
                .is_none_or(|member| member.status == MemberStatus::Failed)
        };
        for (name, addr) in servers.filter(is_missing).collect::<Vec<_>>() {
            self.join_wan(&name, addr);
            self.shared.advance_timer(Timer::FloodJoin, JOIN_INTERVAL);
        }
    }

    pub(super) fn join_wan(&mut self, name: &str, addr: SocketAddr) {
        if self.shared.wan.joins.get(name).is_none_or(|next| *next <= self.now) {
            self.shared.wan.joins.insert(name.to_owned(), self.now.plus_nanos(JOIN_INTERVAL));
            self.shared.emit(Output::JoinWan(addr));
        }
    }
}
