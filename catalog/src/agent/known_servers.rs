//! What an agent remembers of its servers across restarts, because gossip forgets it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde_json::{Value, json};
use uwasa_core::collections::CollectTree as _;

use super::{Agent, Output};
use crate::replica::ClusterId;
use crate::storage::Files;

/// The file's name in the data directory.
pub(super) const FILE: &str = "known-servers.json";

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(super) struct KnownServers {
    /// On a client: the cluster that has its data.
    pub(super) cluster: Option<ClusterId>,
    /// On a client: Consul's servers have its data.
    pub(super) is_consul: bool,
    /// On a client: the clusters that have run beside it.
    pub(super) rivals: BTreeSet<ClusterId>,
    /// On a server: the last address of each other server in the Raft configuration, by name.
    pub(super) addresses: BTreeMap<String, SocketAddr>,
}

impl KnownServers {
    /// A missing or damaged file is no error: the agent learns its content again.
    pub(super) fn read(files: &dyn Files) -> Self {
        Self::decode(&files.read(FILE).unwrap_or_default())
    }

    fn decode(bytes: &[u8]) -> Self {
        let value: Value = serde_json::from_slice(bytes).unwrap_or_default();
        let addresses = value["addresses"].as_object().into_iter().flatten();
        let addresses =
            addresses.filter_map(|(name, addr)| Some((name.clone(), addr.as_str()?.parse().ok()?)));
        let rivals = value["rivals"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_u64)
            .collect_tree();
        Self {
            rivals,
            is_consul: value["consul"] == true,
            cluster: value["cluster"].as_u64(),
            addresses: addresses.collect_tree(),
        }
    }

    fn encode(&self) -> String {
        let mut value =
            json!({"addresses": self.addresses, "cluster": self.cluster, "rivals": self.rivals});
        if self.is_consul {
            value["consul"] = true.into();
        }
        value.to_string()
    }
}

impl Agent {
    /// Saves the pin and the addresses, if they have changed.
    pub(super) fn remember_servers(&mut self) {
        let status = &self.view.status;
        if self.is_server() && status.id == 0 {
            return;
        }
        let others = status.servers.all().filter(|(id, _)| *id != status.id);
        let addresses = others
            .filter_map(|(_, peer)| Some((peer.name.clone(), self.last_address(&peer.name)?)));
        let cluster =
            self.discovery.pin.cluster.filter(|_| self.discovery.pin.is_firm && !self.is_server());
        let known = KnownServers {
            cluster,
            is_consul: self.discovery.is_bound_to_consul,
            rivals: self.discovery.pin.rivals.clone(),
            addresses: addresses.collect_tree(),
        };
        if known != self.discovery.known {
            self.outputs.push_back(Output::Save(FILE, known.encode()));
            self.discovery.known = known;
        }
    }

    /// Where the server of this name listens, or did last.
    pub(super) fn last_address(&self, name: &str) -> Option<SocketAddr> {
        let current = self.members.get(name).and_then(|member| member.server_addr());
        current.or_else(|| self.discovery.known.addresses.get(name).copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_format_opens_and_a_damaged_file_is_empty() {
        let file =
            r#"{"addresses":{"a":"192.0.2.1:8300"},"cluster":18446744073709551615,"rivals":[7]}"#;
        assert_eq!(KnownServers::decode(file.as_bytes()).encode(), file);
        assert_eq!(KnownServers::decode(&file.as_bytes()[..20]), KnownServers::default());
    }

    #[test]
    fn a_client_remembers_that_it_has_worked_under_consul() {
        let known =
            KnownServers::decode(br#"{"addresses":{},"cluster":null,"consul":true,"rivals":[]}"#);
        assert!(KnownServers::decode(known.encode().as_bytes()).is_consul);
    }
}
