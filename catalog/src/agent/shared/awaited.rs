//! The servers of HashiCorp's Consul whose data a new cluster waits for, when no data directory shows that it replaces them.
//!
//! Gossip alone does not tell a new server of them, because it passes on no member that has failed. So a client that has last worked
//! with Consul's servers names them in its greeting, and the servers pass the names to each other in theirs. The wait ends with
//! the restore, or when an operator has pruned every name.

use std::collections::BTreeMap;

use uwasa_core::collections::CollectTree as _;

use super::Shared;
use super::known_servers::Cluster;
use super::servers::{is_server_node, is_unused};
use crate::agent::io::{ClusterError, Output};
use crate::rpc::Hello;
use crate::storage::Files;

/// It lies beside the Raft log, so that it is deleted with the cluster to which it applies.
const FILE: &str = "server/consul-servers.json";
/// Any client may send names, and each greeting of a server repeats them.
const NAMES_MAX: usize = 64;
const NAME_BYTES_MAX: usize = 255;

#[derive(Default)]
pub(in crate::agent) struct Awaited {
    /// Whether each server of Consul is released, by name. On a server a release is final, so greetings may arrive in any order.
    pub(in crate::agent) released: BTreeMap<String, bool>,
    /// What the data directory has.
    saved: BTreeMap<String, bool>,
    /// The names for whose data this server waits now.
    pub(in crate::agent) names: Vec<String>,
}

impl Awaited {
    /// A missing or damaged file is no error: the clients and the other servers repeat its content.
    pub(super) fn read(files: &dyn Files) -> Self {
        let saved: BTreeMap<String, bool> =
            serde_json::from_slice(&files.read(FILE).unwrap_or_default()).unwrap_or_default();
        Self { released: saved.clone(), saved, names: Vec::new() }
    }

    fn add(&mut self, name: &str, is_released: bool) {
        if let Some(known) = self.released.get_mut(name) {
            *known |= is_released;
        } else if self.released.len() < NAMES_MAX && name.len() <= NAME_BYTES_MAX {
            self.released.insert(name.to_owned(), is_released);
        }
    }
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

    /// Whether the catalog has no client and no service yet. A cluster that has either may be an established one, which a stray
    /// server of Consul must not stop. Only the greeting of a client from Consul's servers makes such a cluster wait.
    fn is_newly_founded(&self) -> bool {
        let store = &*self.view.store;
        let is_server = |node: &str| {
            is_server_node(store, node)
                || self.view.status.servers.all().any(|(_, peer)| peer.name == node)
        };
        store.nodes().all().all(|row| is_server(&row.node.name))
            && store.services().all().all(|row| row.service.id == "consul")
    }

    /// On a client: brings the names for its next greetings up to date.
    pub(in crate::agent) fn name_consul_servers(&mut self) {
        let memory = &self.discovery.chooser.memory;
        self.hello.consul_servers = if memory.own == Some(Cluster::Consul) {
            let names = memory.addresses.keys().cloned().chain(self.listed_consul_servers());
            let awaited = names.map(|name| (name, false));
            let pruned = self.awaited.released.clone();
            awaited.filter(|it| !pruned.contains_key(&it.0)).chain(pruned.clone()).collect_tree()
        } else {
            BTreeMap::new()
        };
    }

    /// On a server: takes the names in the greeting of a client or of another server.
    pub(in crate::agent) fn learn_consul_servers(&mut self, peer: &Hello) {
        if !peer.is_foreign(&self.datacenter)
            && !peer.is_stranger_to(self.hello.cluster)
            && self.may_await()
        {
            for (name, is_released) in &peer.consul_servers {
                self.awaited.add(name, *is_released);
            }
        }
    }

    /// An operator has pruned the member of this name. Returns whether it is a server of Consul that was not released yet.
    pub(in crate::agent) fn release_consul_server(&mut self, name: &str) -> bool {
        let is_listed = self.members.get(name).is_some_and(|it| it.consul.is_some());
        let is_awaited = match self.hello.consul_servers.get(name) {
            Some(is_released) => !is_released,
            None => is_listed && self.may_await(),
        };
        if is_awaited {
            self.awaited.add(name, true);
        }
        is_awaited
    }

    /// On a server: decides for whose data it waits, and saves what it has learned.
    pub(in crate::agent) fn review_awaited(&mut self) {
        let mut listed = Vec::new();
        if !self.may_await() {
            self.awaited.released.values_mut().for_each(|it| *it = true);
        } else if self.is_newly_founded() {
            listed = self.listed_consul_servers();
        }
        // The state of a server that joins an established cluster looks new for a while, so only the leader makes the wait last.
        if self.is_leader() {
            listed.iter().for_each(|name| self.awaited.add(name, false));
        }
        let Awaited { released, saved, names } = &mut self.awaited;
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
