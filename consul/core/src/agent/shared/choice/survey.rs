//! What a client has heard of each live server, and the [`Scene`] that follows from it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::{Instant, SECOND};
use uwasa_core::trace::MemberStatus;

use super::rules::{Scene, Sighting};
use crate::agent::io::{LinkId, Member};
use crate::agent::shared::known_servers::{Cluster, KnownServers};
use crate::agent::shared::links::Links;
use crate::replica::ClusterId;
use crate::rpc::Hello;

/// How long a cluster has to show a leader, and a server to greet. An election of Consul's takes up to that.
pub(super) const LEADER_TIMEOUT: u64 = 10 * SECOND;

/// A server that is alive in gossip, or still answers this client.
pub(super) struct Server {
    pub(super) addr: SocketAddr,
    is_consul: bool,
    node_id: String,
    /// Its last greeting, which outlasts the link.
    greeting: Option<Hello>,
    /// It has said on an open link that it reaches a leader.
    pub(super) has_leader: bool,
    /// A link that only listens to the server's greetings, and carries no call.
    pub(super) observer: Option<LinkId>,
    /// No such link is dialled before this time.
    pub(super) next_dial: Instant,
}

impl Server {
    /// `None` before its greeting, and while it belongs to no cluster.
    pub(super) fn cluster(&self) -> Option<Cluster> {
        if self.is_consul {
            return Some(Cluster::Consul);
        }
        self.greeting.as_ref()?.cluster.map(Cluster::Uwasa)
    }

    pub(super) const fn is_ungreeted(&self) -> bool {
        !self.is_consul && self.greeting.is_none()
    }

    /// Whether a client that has chosen this cluster, or none yet, may call it.
    pub(super) fn suits(&self, chosen: Option<Cluster>) -> bool {
        self.cluster().zip(chosen).is_none_or(|(its, chosen)| its == chosen)
            && self.is_consul == (chosen == Some(Cluster::Consul))
    }
}

#[derive(Default)]
pub(super) struct Survey {
    pub(super) servers: BTreeMap<String, Server>,
    /// The node ids of all servers of Consul that gossip lists, alive or not.
    pub(super) consul_servers: BTreeSet<String>,
    /// Since when each cluster has shown no leader.
    leaderless: BTreeMap<Cluster, Instant>,
    unheard_since: Option<Instant>,
}

impl Survey {
    /// Follows gossip and the links. Returns the observers of the servers that are gone.
    pub(super) fn update<'a>(
        &mut self,
        members: impl Iterator<Item = &'a Member>,
        links: &Links,
    ) -> Vec<LinkId> {
        let (mut before, mut gone) = (std::mem::take(&mut self.servers), Vec::new());
        self.consul_servers.clear();
        for (member, addr) in members.filter_map(|it| Some((it, it.server_addr()?))) {
            let is_open = links.named(&member.name).is_some_and(|it| links.open(it).is_some());
            self.consul_servers.extend(member.consul.map(|_| member.node_id.clone()));
            match member.status {
                MemberStatus::Alive => {}
                MemberStatus::Failed if is_open => {}
                MemberStatus::Failed | MemberStatus::Leaving | MemberStatus::Left => continue,
            }
            let is_consul = member.consul.is_some();
            let mut server = match before.remove(&member.name) {
                Some(it) if (it.addr, it.is_consul) == (addr, is_consul) => it,
                replaced => {
                    gone.extend(replaced.and_then(|it| it.observer));
                    let (greeting, observer, next_dial) = (None, None, Instant::ZERO);
                    let (node_id, has_leader) = (String::new(), false);
                    Server { addr, is_consul, node_id, greeting, has_leader, observer, next_dial }
                }
            };
            server.node_id.clone_from(&member.node_id);
            server.has_leader &= is_open || server.observer.is_some();
            self.servers.insert(member.name.clone(), server);
        }
        gone.extend(before.into_values().filter_map(|it| it.observer));
        gone
    }

    pub(super) fn greet(&mut self, name: &str, hello: &Hello) {
        if let Some(server) = self.servers.get_mut(name) {
            server.greeting = Some(hello.clone());
        }
    }

    /// The clusters that the servers have met beside their own, each with the name of one of its servers.
    pub(super) fn reported(&self) -> impl Iterator<Item = (ClusterId, &String)> {
        let greetings = self.servers.values().filter_map(|it| it.greeting.as_ref());
        greetings.flat_map(|it| &it.other_clusters).map(|(id, name)| (*id, name))
    }

    /// The servers that are certain to belong to this cluster. One that waits after a move may be the start of a copy.
    pub(super) fn members_of(&self, cluster: Cluster) -> impl Iterator<Item = (&String, &Server)> {
        self.servers.iter().filter(move |(_, it)| {
            it.cluster() == Some(cluster)
                && it.greeting.as_ref().is_some_and(|it| it.stored_id.is_none())
        })
    }

    /// The servers that may be of a cluster that the client has to weigh, and has not heard itself.
    pub(super) fn unheard(&self, memory: &KnownServers) -> BTreeSet<&String> {
        let is_seen = |cluster| self.servers.values().any(|it| it.cluster() == Some(cluster));
        let is_news = |cluster| memory.is_new(cluster) && !is_seen(cluster);
        let reported = self.reported().filter(|(id, _)| is_news(Cluster::Uwasa(*id)));
        // Consul's servers report no other cluster, but gossip tells the two kinds apart.
        let may_use_consul = memory.own.is_none_or(|it| it == Cluster::Consul);
        let is_mixed = may_use_consul && is_seen(Cluster::Consul);
        let ungreeted = self.servers.iter().filter(|(_, it)| is_mixed && it.is_ungreeted());
        reported.map(|(_, name)| name).chain(ungreeted.map(|(name, _)| name)).collect_tree()
    }

    pub(super) fn scene(&mut self, memory: &KnownServers, now: Instant) -> Scene {
        let mut clusters = self.sightings(memory);
        let before = std::mem::take(&mut self.leaderless);
        for sighting in &mut clusters {
            let leads = |it: &Server| it.has_leader && it.cluster() == Some(sighting.cluster);
            if !self.servers.values().any(leads) {
                let since = before.get(&sighting.cluster).copied().unwrap_or(now);
                self.leaderless.insert(sighting.cluster, since);
                sighting.is_down = now.nanos_since(since) >= LEADER_TIMEOUT;
            }
        }
        let mut unheard = Vec::from_iter(self.unheard(memory).into_iter().cloned());
        self.unheard_since = (!unheard.is_empty()).then(|| self.unheard_since.unwrap_or(now));
        if self.unheard_since.is_some_and(|since| now.nanos_since(since) >= LEADER_TIMEOUT) {
            unheard.clear();
        }
        Scene { clusters, unheard, is_steady: false }
    }

    fn sightings(&self, memory: &KnownServers) -> Vec<Sighting> {
        // Until a server has greeted, it may be one of the client's own.
        let own = memory.own.filter(|it| *it != Cluster::Consul);
        let direct = self.servers.iter().filter_map(|(name, it)| {
            Some((it.cluster().or(own.filter(|_| it.is_ungreeted()))?, name, Some(it)))
        });
        // The own cluster also runs if only the servers of another one reach it.
        let reported = self.reported().map(|(id, name)| (Cluster::Uwasa(id), name, None));
        let mut found = BTreeMap::new();
        for (cluster, name, server) in direct.chain(reported.filter(|it| Some(it.0) == own)) {
            let sighting = found.entry(cluster).or_insert_with(|| Sighting {
                cluster,
                servers: Vec::new(),
                is_down: false,
                former_ids: BTreeSet::new(),
                predecessors: BTreeSet::new(),
                restored_at: 0,
                consul_servers: BTreeSet::new(),
                node_ids: BTreeSet::new(),
                origin_servers: BTreeSet::new(),
                awaits_restore: false,
                is_in_place: !memory.addresses.is_empty()
                    && memory.addresses.iter().all(|(name, addr)| {
                        let server = self.servers.get(name);
                        server.is_some_and(|it| (it.addr, it.cluster()) == (*addr, Some(cluster)))
                    }),
            });
            if !sighting.servers.contains(name) {
                sighting.servers.push(name.clone());
            }
            let Some(server) = server else { continue };
            sighting.consul_servers.extend(server.is_consul.then(|| server.node_id.clone()));
            let Some(hello) = &server.greeting else { continue };
            sighting.former_ids.extend(hello.successions.iter().map(|it| it.from));
            sighting.predecessors.extend(&sighting.former_ids);
            sighting.awaits_restore |= hello.awaits_restore;
            sighting.node_ids.insert(server.node_id.clone());
            if let Some(origin) = &hello.origin {
                // A backup that lists this very server is one of its own cluster.
                if !origin.servers.contains(&server.node_id) {
                    sighting.origin_servers.extend(origin.servers.iter().cloned());
                }
                sighting.predecessors.extend(origin.cluster);
                sighting.restored_at = sighting.restored_at.max(origin.restored_at);
                sighting.consul_servers.extend(origin.consul_servers.iter().cloned());
            }
        }
        found.into_values().collect()
    }
}
