//! The servers of the other datacenters, and the links to them.

mod link;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_core::time::{Instant, MILLISECOND};
use uwasa_core::trace::MemberStatus;

pub(in crate::agent) use link::{HEARTBEAT, Health, WanLink};

use super::Shared;
use crate::agent::io::{Datacenter, LinkId, WanMember};
use crate::api;
use crate::rpc::RpcRequest;

#[derive(Default)]
pub(in crate::agent) struct Wan {
    /// By name; this server is one of them. Empty on a client, and on a server that is not in the pool.
    pub(in crate::agent) members: BTreeMap<String, Arc<WanMember>>,
    pub(in crate::agent) links: BTreeMap<LinkId, WanLink>,
    /// When each member may be joined again.
    pub(in crate::agent) joins: BTreeMap<String, Instant>,
    /// The datacenters whose loss was logged.
    pub(in crate::agent) unreachable: BTreeSet<String>,
}

impl Wan {
    pub(in crate::agent) fn has_link(&self, link: LinkId) -> bool {
        self.links.contains_key(&link)
    }

    pub(in crate::agent) fn links_to<'a>(
        &'a self,
        datacenter: &'a str,
    ) -> impl Iterator<Item = (LinkId, &'a WanLink)> {
        let links = self.links.iter().filter(move |(_, link)| link.member.datacenter == datacenter);
        links.map(|(id, link)| (*id, link))
    }

    /// Whether another datacenter has a server that has not left.
    fn knows(&self, datacenter: &str) -> bool {
        self.links_to(datacenter).next().is_some()
    }

    /// The other datacenters, by the median round-trip time of their servers and then by name.
    pub(in crate::agent) fn by_distance(&self) -> Vec<&str> {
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

    pub(in crate::agent) fn heard(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.heard();
        }
    }
}

impl Shared {
    /// The own datacenter, then the others by distance. A client knows only its own.
    pub(in crate::agent) fn datacenters(&self) -> Vec<Datacenter> {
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

    /// The datacenter of the server that a link dials.
    pub(in crate::agent) fn peer_datacenter(&self, link: LinkId) -> &str {
        self.wan.links.get(&link).map_or(&self.datacenter, |link| &link.member.datacenter)
    }

    /// Whether this server must pass a request on to another datacenter. In DNS an unknown one is a name that does not exist.
    pub(in crate::agent) fn is_for_elsewhere(&self, request: &RpcRequest) -> bool {
        let wanted = request.datacenter();
        self.is_server()
            && !api::is_local(wanted, &self.datacenter)
            && (!matches!(request, RpcRequest::Dns(_)) || self.wan.knows(wanted))
    }
}
