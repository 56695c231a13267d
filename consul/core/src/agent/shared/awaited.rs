//! Who must wait for the data of HashiCorp's Consul, when no data directory shows that a cluster replaces its servers.
//!
//! A cluster that holds nothing yet refuses everybody if its own gossip lists a server of Consul. But gossip passes on no member that
//! has failed, so new servers may never see one. A client therefore names in its greeting the servers of Consul that its gossip still
//! lists. An empty cluster refuses such clients, and no other caller. Both waits end with the restore, or when an operator prunes the
//! names. The servers pass all names to each other in their greetings.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::CollectTree as _;

use super::known_servers::Cluster;
use super::servers::{is_server_node, is_unused};
use super::{CHECK, Shared};
use crate::agent::io::{ClusterError, LinkId, Output};
use crate::entry::Node;
use crate::rpc::Hello;
use crate::storage::Files;
use crate::store::Store;

/// It lies beside the Raft log, so that it is deleted with the cluster to which it applies.
const FILE: &str = "server/consul-servers.json";
/// Any client may send names, and each greeting of a server repeats them.
const NAMES_MAX: usize = 64;
const NAME_BYTES_MAX: usize = 255;

/// The servers of Consul that a client's gossip lists.
pub(in crate::agent) fn former_servers(peer: &Hello) -> Option<Box<[String]>> {
    let names = peer.named_consul_servers.iter().take(NAMES_MAX).cloned();
    peer.lists_consul_servers.then(|| names.collect())
}

#[derive(Default)]
pub(in crate::agent) struct Awaited {
    /// Whether each server of Consul is released, by name. On a server a release is final, so greetings may arrive in any order.
    pub(in crate::agent) released: BTreeMap<String, bool>,
    /// What the data directory has.
    saved: BTreeMap<String, bool>,
    /// The names that clients have sent while the cluster was empty. They stay, or the first write of another caller would show
    /// those clients an empty catalog.
    pub(in crate::agent) named: BTreeSet<String>,
    /// The cluster has held something since this server's start.
    is_established: bool,
    /// The names for whose data this server waits now.
    pub(in crate::agent) names: Vec<String>,
}

impl Awaited {
    /// A missing or damaged file is no error: the clients and the other servers repeat its content.
    pub(super) fn read(files: &dyn Files) -> Self {
        let saved: BTreeMap<String, bool> =
            serde_json::from_slice(&files.read(FILE).unwrap_or_default()).unwrap_or_default();
        Self { released: saved.clone(), saved, ..Self::default() }
    }

    fn add(&mut self, name: &str, is_released: bool) {
        if let Some(known) = self.released.get_mut(name) {
            *known |= is_released;
        } else if self.released.len() < NAMES_MAX && name.len() <= NAME_BYTES_MAX {
            self.released.insert(name.to_owned(), is_released);
        }
    }

    /// Whether an operator has chosen to go on without Consul's data.
    fn has_release(&self) -> bool {
        self.released.values().any(|it| *it)
    }
}

/// Whether the catalog has this node only because the leader has met it in gossip. Its own agent would add the address `wan`.
fn is_only_met(store: &Store, node: &Node) -> bool {
    store.checks().get(&node.name, CHECK).is_some() && !node.tagged_addresses.contains_key("wan")
}

impl Shared {
    /// The servers of Consul that gossip lists, alive or not.
    fn listed_consul_servers(&self) -> Vec<String> {
        self.members.all().filter(|it| it.consul.is_some()).map(|it| it.name.clone()).collect()
    }

    /// Whether this is a server that has no data of its own, and may be meant to get Consul's.
    fn may_await(&self) -> bool {
        self.is_server() && !self.settings.begins_empty && is_unused(&self.view.store)
    }

    /// Whether the cluster has no data, no service, no ACL policy and no client that has registered itself.
    fn holds_nothing(&self) -> bool {
        let store = &*self.view.store;
        let is_server = |node: &str| {
            is_server_node(store, node)
                || self.view.status.servers.all().any(|(_, peer)| peer.name == node)
        };
        is_unused(store)
            && !store.acls().has_own_policies()
            && store.services().all().all(|row| row.service.id == "consul")
            && store
                .nodes()
                .all()
                .all(|it| is_server(&it.node.name) || is_only_met(store, &it.node))
    }

    /// On a client: brings the names for its next greetings up to date.
    pub(in crate::agent) fn name_consul_servers(&mut self) {
        let uses_uwasa = self.discovery.chooser.memory.own.and_then(Cluster::id).is_some();
        let listed = if uses_uwasa { Vec::new() } else { self.listed_consul_servers() };
        self.hello.lists_consul_servers = !listed.is_empty();
        self.hello.named_consul_servers = listed.into_iter().collect_tree();
        self.hello.consul_servers.clone_from(&self.awaited.released);
    }

    /// On a server: takes the names in the greeting of a client or of another server.
    pub(in crate::agent) fn learn_consul_servers(&mut self, peer: &Hello) {
        if peer.is_foreign(&self.datacenter)
            || peer.is_stranger_to(self.hello.cluster)
            || self.view.store.restored_at().is_some()
        {
            return;
        }
        for (name, is_released) in &peer.consul_servers {
            if *is_released || peer.id != 0 && self.may_await() {
                self.awaited.add(name, *is_released);
            }
        }
        // Another server may have met the client while the cluster was empty. A client of 0.2.0 also names the servers that it only
        // remembers.
        if peer.id == 0 && !(peer.lists_consul_servers && self.may_await()) {
            return;
        }
        for name in peer.named_consul_servers.iter().filter(|it| it.len() <= NAME_BYTES_MAX) {
            if self.awaited.named.len() < NAMES_MAX {
                self.awaited.named.insert(name.clone());
            }
        }
    }

    /// The refusal for the client on this link, if its gossip lists servers of Consul whose data it would miss here.
    pub(in crate::agent) fn refusal_of_client(&mut self, link: LinkId) -> Option<ClusterError> {
        let former = &mut self.links.accepted.get_mut(&link)?.former_servers;
        former.take_if(|names| {
            !names.iter().any(|name| self.awaited.named.contains(name))
                || self.awaited.has_release()
                || self.view.store.restored_at().is_some()
        });
        former.as_deref().map(|names| ClusterError::ComesFromConsul(names.join(", ")))
    }

    /// An operator has pruned the member of this name. Returns whether it is a server of Consul that was not released yet.
    pub(in crate::agent) fn release_consul_server(&mut self, name: &str) -> bool {
        let is_listed = self.members.get(name).is_some_and(|it| it.consul.is_some());
        let is_unrestored = self.is_server() && self.view.store.restored_at().is_none();
        let is_awaited = self.hello.awaits_data_of(name)
            || is_listed && is_unrestored && !self.awaited.released.contains_key(name);
        if is_awaited {
            self.awaited.add(name, true);
        }
        is_awaited
    }

    /// On a server: decides for whose data it waits, and saves what it has learned.
    pub(in crate::agent) fn review_awaited(&mut self) {
        self.awaited.is_established = self.awaited.is_established || !self.holds_nothing();
        let mut listed = BTreeSet::new();
        if !self.may_await() {
            self.awaited.released.values_mut().for_each(|it| *it = true);
        } else if !self.awaited.is_established {
            listed.extend(self.listed_consul_servers());
        }
        // The state of a server that joins an established cluster looks new for a while, so only the leader makes the wait last.
        if self.is_leader() {
            listed.iter().for_each(|name| self.awaited.add(name, false));
        }
        let Awaited { released, saved, names, .. } = &mut self.awaited;
        listed.retain(|name| !released.contains_key(name));
        let known = released.iter().filter(|it| !*it.1).map(|it| it.0.clone());
        let had_none = std::mem::replace(names, known.chain(listed).collect()).is_empty();
        if released != saved {
            saved.clone_from(released);
            self.outputs.push_back(Output::Save(FILE, serde_json::json!(released).to_string()));
        }
        if had_none && !self.awaited.names.is_empty() && !self.settings.awaits_restore {
            tracing::warn!(target: "agent", "{}; see docs/consul/migration.md", self.restore_error());
        }
    }

    /// Whether this server refuses requests for data while it has none.
    pub(in crate::agent) fn expects_restore(&self) -> bool {
        self.settings.awaits_restore || !self.awaited.names.is_empty()
    }

    /// The refusal of a server that [expects a restore](Self::expects_restore).
    pub(in crate::agent) fn restore_error(&self) -> ClusterError {
        if self.settings.awaits_restore {
            ClusterError::AwaitsRestore
        } else {
            ClusterError::AwaitsDataOf(self.awaited.names.join(", "))
        }
    }
}
