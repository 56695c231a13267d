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
    /// Consul's servers have lost their data since, but not their node IDs.
    Emptied,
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
            Self::Emptied => {
                "Snapshots from before the cluster lost its data, and the first one after that, are never pruned"
            }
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

/// Whether a backup names its cluster. Otherwise no later one replaces it.
pub(super) fn is_identified(meta: &Value) -> bool {
    Identity::of(meta).is_some()
}

/// The exemption of each older file, if it has one. `older` has the newest first, and `None` for a file that cannot be read.
pub(super) fn exemptions(newest: &Value, older: &[Option<Value>]) -> Vec<Option<Exemption>> {
    let mut own = Identity::of(newest);
    let mut found = Vec::from_iter(older.iter().map(|old| of_cluster(old.as_ref(), &mut own)));
    let of_own = older.iter().enumerate().filter(|(at, _)| found[*at].is_none());
    let of_own = Vec::from_iter(of_own.filter_map(|(at, old)| Some((at, old.as_ref()?))));

    let index = |meta: &Value| meta["Index"].as_u64().unwrap_or(0);
    let later = [newest].into_iter().chain(of_own.iter().map(|(_, meta)| *meta));
    // A server that lags is not that far behind. The first backup after the fall stays too, or the next run would see no fall.
    let fall = later.zip(&of_own).position(|(later, (_, old))| index(later) < index(old) / 2);
    let emptied = fall.filter(|_| matches!(own, Some(Identity::Servers(_))));
    for (position, (at, old)) in of_own.into_iter().enumerate() {
        let is_higher = |field: &str| old[field].as_u64() > newest[field].as_u64();
        if emptied.is_some_and(|fall| position + 1 >= fall) {
            found[at] = Some(Exemption::Emptied);
        } else if is_higher("Index") || is_higher("Term") {
            found[at] = Some(Exemption::NewerState);
        }
    }
    found
}

/// The exemption of a file that is not of the cluster `own`.
///
/// A backup of Consul is of that cluster if at least half of its servers appear in the cluster's later backups, and then adds its
/// servers to `own`. So a cluster whose servers are replaced one by one stays the same, whereas one that was rebuilt does not.
fn of_cluster(old: Option<&Value>, own: &mut Option<Identity>) -> Option<Exemption> {
    let Some(old) = old else { return Some(Exemption::Unreadable) };
    match (Identity::of(old), own) {
        (None, _) => Some(Exemption::Unidentified),
        (Some(Identity::Servers(ids)), Some(Identity::Servers(known)))
            if 2 * ids.intersection(known).count() >= ids.len() =>
        {
            known.extend(ids);
            None
        }
        (identity, own) => (identity != *own).then_some(Exemption::OtherCluster),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Exemption::{Emptied, NewerState, OtherCluster, Unidentified};
    use super::*;

    /// The `meta.json` of Consul's servers, each of which is a letter.
    fn consul(servers: &str, term: u64, index: u64) -> Value {
        let server = |letter: u8| json!({"ID": Uuid::from_u128(letter.into())});
        let servers = Vec::from_iter(servers.bytes().map(server));
        json!({"Term": term, "Index": index, "Configuration": {"Servers": servers}})
    }

    fn exemption(new: &Value, old: &Value) -> Option<Exemption> {
        exemptions(new, &[Some(old.clone())])[0]
    }

    #[test]
    fn an_empty_replacement_of_consuls_servers_prunes_nothing() {
        let old = consul("abc", 5, 100);
        for (new, expected) in [
            (consul("abc", 5, 100), None),
            (consul("xyz", 9, 900), Some(OtherCluster)),
            (consul("ayz", 9, 900), Some(OtherCluster)),
            (consul("abc", 9, 20), Some(Emptied)),
            (consul("abc", 9, 90), Some(NewerState)),
            (consul("abc", 2, 900), Some(NewerState)),
        ] {
            assert_eq!(exemption(&new, &old), expected, "{new}");
        }
    }

    #[test]
    fn consuls_servers_stay_one_cluster_while_they_are_replaced_one_by_one() {
        let older = ["cde", "xyz", "bcd", "abc", "a"].map(|it| Some(consul(it, 5, 100)));
        let found = exemptions(&consul("def", 9, 900), &older);
        assert_eq!(found, [None, Some(OtherCluster), None, None, None]);
    }

    #[test]
    fn emptied_servers_that_keep_their_node_ids_prune_no_earlier_backup_when_they_catch_up() {
        let older = [50, 33, 7, 38, 28].map(|index| Some(consul("a", 2, index)));
        let found = exemptions(&consul("a", 2, 70), &older);
        assert_eq!(found, [None, None, Some(Emptied), Some(Emptied), Some(Emptied)]);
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
