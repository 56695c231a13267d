//! Decides from `meta.json` which older backups a new one replaces. Only those may be pruned.

use std::collections::BTreeSet;

use serde_json::Value;
use uuid::Uuid;

/// Why a new backup is no replacement for an older file, which therefore is neither pruned nor counted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Exemption {
    /// The file may be another user's backup, or one that is being copied here.
    Unreadable,
    /// Nothing tells the cluster of such a backup from an empty one that has replaced it.
    Unidentified,
    OtherCluster,
    /// The new backup comes from a server that lags, or from a cluster that was rolled back or emptied.
    NewerState,
}

impl Exemption {
    pub(super) const fn text(self) -> &'static str {
        match self {
            Self::Unreadable => "Snapshots whose cluster ID cannot be read are never pruned",
            Self::Unidentified => {
                "Snapshots that name neither a cluster ID nor the node IDs of their servers are never pruned"
            }
            Self::OtherCluster => "Snapshots of another cluster are never pruned",
            Self::NewerState => {
                "Snapshots with a higher index or term than the new one are not pruned"
            }
        }
    }
}

/// How a backup names its cluster.
#[derive(PartialEq, Eq)]
enum Identity {
    /// The datacenter and the cluster ID of Uwasa's servers.
    Cluster(String, String),
    /// The node IDs in the Raft configuration of Consul's servers, which have no cluster ID.
    Servers(BTreeSet<Uuid>),
}

impl Identity {
    fn of(meta: &Value) -> Option<Self> {
        if let Some((datacenter, id)) = meta["Datacenter"].as_str().zip(meta["ClusterID"].as_str())
        {
            return Some(Self::Cluster(datacenter.to_owned(), id.to_owned()));
        }
        // Under Raft protocol 2 the ID of a server is its address, which an empty replacement would have too.
        let servers = meta["Configuration"]["Servers"].as_array()?.iter();
        let ids: BTreeSet<_> = servers.filter_map(|it| it["ID"].as_str()?.parse().ok()).collect();
        (!ids.is_empty()).then_some(Self::Servers(ids))
    }
}

/// The cluster of a new backup, as far as the backups that were compared with it show it.
pub(super) struct Lineage<'a> {
    newest: &'a Value,
    identity: Option<Identity>,
}

impl<'a> Lineage<'a> {
    pub(super) fn new(newest: &'a Value) -> Self {
        Self { newest, identity: Identity::of(newest) }
    }

    pub(super) const fn is_identified(&self) -> bool {
        self.identity.is_some()
    }

    /// Compares an older file with the new backup. Pass the files from the newest to the oldest.
    ///
    /// A backup of Consul is of this cluster if at least half of its servers appear in the cluster's later backups. So a cluster
    /// whose servers are replaced one by one stays the same, whereas one that has lost its quorum and was rebuilt does not.
    pub(super) fn exemption(&mut self, old: Option<&Value>) -> Option<Exemption> {
        let Some(old) = old else { return Some(Exemption::Unreadable) };
        match (Identity::of(old), &mut self.identity) {
            (None, _) => return Some(Exemption::Unidentified),
            (Some(Identity::Servers(ids)), Some(Identity::Servers(known)))
                if 2 * ids.intersection(known).count() >= ids.len() =>
            {
                known.extend(ids);
            }
            (identity, own) if identity == *own => {}
            _ => return Some(Exemption::OtherCluster),
        }
        let is_higher = |field: &str| old[field].as_u64() > self.newest[field].as_u64();
        (is_higher("Index") || is_higher("Term")).then_some(Exemption::NewerState)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Exemption::{NewerState, OtherCluster, Unidentified};
    use super::*;

    /// The `meta.json` of Consul's servers, each of which is a letter.
    fn consul(servers: &str, term: u64, index: u64) -> Value {
        let server = |letter: u8| json!({"ID": Uuid::from_u128(letter.into())});
        let servers = Vec::from_iter(servers.bytes().map(server));
        json!({"Term": term, "Index": index, "Configuration": {"Servers": servers}})
    }

    fn exemption(new: &Value, old: &Value) -> Option<Exemption> {
        Lineage::new(new).exemption(Some(old))
    }

    #[test]
    fn an_empty_replacement_of_consuls_servers_prunes_nothing() {
        let old = consul("abc", 5, 100);
        for (new, expected) in [
            (consul("abc", 5, 100), None),
            (consul("xyz", 9, 900), Some(OtherCluster)),
            (consul("ayz", 9, 900), Some(OtherCluster)),
            (consul("abc", 9, 20), Some(NewerState)),
            (consul("abc", 2, 900), Some(NewerState)),
        ] {
            assert_eq!(exemption(&new, &old), expected, "{new}");
        }
    }

    #[test]
    fn consuls_servers_stay_one_cluster_while_they_are_replaced_one_by_one() {
        let newest = consul("def", 9, 900);
        let mut lineage = Lineage::new(&newest);
        let older = ["cde", "xyz", "bcd", "abc", "a"];
        let found = older.map(|servers| lineage.exemption(Some(&consul(servers, 5, 100))));
        assert_eq!(found, [None, Some(OtherCluster), None, None, None]);
    }

    #[test]
    fn backups_from_both_sides_of_a_move_never_prune_each_other() {
        let uwasa = json!({"Term": 1, "Index": 100, "Datacenter": "dc1", "ClusterID": "07"});
        assert_eq!(exemption(&uwasa, &consul("abc", 1, 50)), Some(OtherCluster));
        assert_eq!(exemption(&consul("abc", 1, 500), &uwasa), Some(OtherCluster));
    }

    #[test]
    fn addresses_do_not_identify_a_cluster() {
        let by_address = json!({"Configuration": {"Servers": [{"ID": "192.0.2.1:8300"}]}});
        for meta in [by_address, json!({"Index": 1})] {
            assert_eq!(exemption(&meta, &meta), Some(Unidentified));
        }
    }
}
