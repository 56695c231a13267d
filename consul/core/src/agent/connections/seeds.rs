//! Holds a server's bootstrap back until its join list has shown that no cluster runs there.
//!
//! A gossip join also fails beside live servers, as with a wrong key. So the seeds are asked on the server port too.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use super::Connections;
use crate::agent::io::{LinkId, Output};
use crate::rpc::Hello;
use crate::server;

#[derive(Default)]
pub(super) struct Seeds {
    /// The open probes, each with the name of its server once that has announced a cluster.
    probes: BTreeMap<LinkId, (SocketAddr, Option<String>)>,
    is_tried: bool,
}

impl Seeds {
    pub(super) fn has_link(&self, link: LinkId) -> bool {
        self.probes.contains_key(&link)
    }
}

impl Connections<'_> {
    pub(in crate::agent) fn probe_seeds(&mut self, seeds: &[IpAddr]) {
        for ip in seeds {
            let (link, addr) = (
                self.shared.links.new_id(),
                SocketAddr::new(*ip, self.shared.settings.server_port),
            );
            self.seeds.probes.insert(link, (addr, None));
            self.shared.emit(Output::Dial(link, addr));
        }
    }

    pub(in crate::agent) fn on_seeds_tried(&mut self) {
        self.seeds.is_tried = true;
        self.review_seeds();
        for (addr, name) in self.seeds.probes.values() {
            name.iter().for_each(|name| warn(name, *addr));
        }
    }

    pub(in crate::agent) fn on_seed_connected(&mut self, link: LinkId, peer: Hello) {
        if peer.cluster.is_none()
            || peer.id == self.shared.hello.id
            || peer.is_foreign(&self.shared.datacenter)
        {
            self.seeds.probes.remove(&link);
            self.shared.emit(Output::Close(link));
        } else if let Some((addr, name)) = self.seeds.probes.get_mut(&link) {
            if self.seeds.is_tried && !self.shared.discovery.is_alive(&peer.name) {
                warn(&peer.name, *addr);
            }
            *name = Some(peer.name);
        }
        self.review_seeds();
    }

    /// A server that has announced a cluster keeps counting, whatever becomes of the link.
    pub(in crate::agent) fn on_seed_closed(&mut self, link: LinkId) {
        self.seeds.probes.retain(|id, (_, name)| *id != link || name.is_some());
        self.review_seeds();
    }

    /// Ends the probes of servers that gossip shows, since the server waits for those by itself.
    pub(super) fn review_seeds(&mut self) {
        self.seeds.probes.retain(|link, (_, name)| {
            let is_member = name.as_ref().is_some_and(|name| self.shared.discovery.is_alive(name));
            self.shared.outputs.extend(is_member.then_some(Output::Close(*link)));
            !is_member
        });
        if self.seeds.probes.is_empty() && std::mem::take(&mut self.seeds.is_tried) {
            self.shared.tell_server(server::Input::SeedsTried);
        }
    }
}

fn warn(name: &str, addr: SocketAddr) {
    tracing::warn!(
        target: "agent",
        "no cluster is bootstrapped: server {name} at {addr}, from the join list, runs one. Gossip does not reach it: check the gossip key and the firewall"
    );
}
