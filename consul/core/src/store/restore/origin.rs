//! Where the restored backups came from. Clients take a cluster for the successor of its origin.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::store::{Snapshot, Store};

/// How many different origins a state remembers. All but one of them would have to be ignored before the limit matters.
const ORIGINS_MAX: usize = 8;
/// The greeting of a server carries these ids, so a backup must not make it large.
const SERVERS_MAX: usize = 32;
const NODE_ID_BYTES_MAX: usize = 64;

/// The cluster of which a backup was made.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// Empty if the backup does not say.
    pub(crate) datacenter: String,
    /// `None` for HashiCorp's Consul, which has no cluster id, and for a backup of 0.1.6 or earlier, which does not name it.
    pub(crate) cluster: Option<u64>,
    /// The node ids of Consul's servers, which stand in for that.
    pub(crate) consul_servers: BTreeSet<String>,
    /// The node ids of Uwasa's servers, if they have to stand in for it.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) servers: BTreeSet<String>,
    /// The modify index of the restore; 0 until that takes effect. It is above all indexes in the
    /// backup. So if two clusters have restored each other's backups, the later restore has the higher index.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) restored_at: u64,
}

fn is_zero(index: &u64) -> bool {
    *index == 0
}

fn has_room(ids: &BTreeSet<String>, node_id: &str) -> bool {
    (1..=NODE_ID_BYTES_MAX).contains(&node_id.len()) && ids.len() < SERVERS_MAX
}

/// Finds the servers that the catalog in a backup of Uwasa lists.
#[derive(Default, Debug)]
pub struct ListedServers {
    /// The ids of all nodes, by their names in lower case. A backup has its nodes before its services.
    node_ids: BTreeMap<String, String>,
    servers: BTreeSet<String>,
}

impl ListedServers {
    /// Takes the next chunk of the backup.
    pub fn read(&mut self, chunk: &Snapshot) {
        let nodes = chunk.nodes.iter().map(|it| (it.node.name.to_lowercase(), it.node.id.clone()));
        self.node_ids.extend(nodes);
        for row in chunk.services.iter().filter(|it| it.service.id == "consul") {
            let id = self.node_ids.get(&row.node.to_lowercase());
            self.servers.extend(id.filter(|it| has_room(&self.servers, it)).cloned());
        }
    }

    /// The origin of a backup that does not name its cluster; `None` if it lists no server either.
    #[must_use]
    pub fn origin(&self) -> Option<Origin> {
        let servers = self.servers.clone();
        (!servers.is_empty()).then(|| Origin { servers, ..Origin::default() })
    }
}

impl Origin {
    /// A cluster of Uwasa.
    #[must_use]
    pub fn new(datacenter: &str, cluster: u64) -> Self {
        Self { datacenter: datacenter.to_owned(), cluster: Some(cluster), ..Self::default() }
    }

    /// The datacenter of the backup; `None` if the backup does not say.
    #[must_use]
    pub fn datacenter(&self) -> Option<&str> {
        Some(self.datacenter.as_str()).filter(|name| !name.is_empty())
    }

    /// Adds a server that the catalog in a backup of Consul lists.
    pub(super) fn add_consul_server(&mut self, datacenter: String, node_id: String) {
        if has_room(&self.consul_servers, &node_id) {
            self.datacenter = datacenter;
            self.consul_servers.insert(node_id);
        }
    }

    /// The chunk that records this origin in a restore. It has no rows, so servers of earlier releases restore the same state.
    #[must_use]
    pub fn into_chunk(self) -> Snapshot {
        Snapshot { origins: vec![self], ..Snapshot::none_of(&Store::default()) }
    }
}

/// Appends the origins of a later restore.
pub(in crate::store) fn append(origins: &mut Vec<Origin>, later: Vec<Origin>) {
    for origin in later {
        origins.retain(|it| Origin { restored_at: origin.restored_at, ..it.clone() } != origin);
        origins.push(origin);
    }
    origins.drain(..origins.len().saturating_sub(ORIGINS_MAX));
}

impl Store {
    /// Gives the index of the last restore to the origins without one: that of this restore, and those that 0.1.7 has stored.
    pub(in crate::store) fn date_origins(&mut self) {
        let index = self.restored_at().unwrap_or(0);
        let undated = self.restores.origins.iter_mut().filter(|it| it.restored_at == 0);
        undated.for_each(|it| it.restored_at = index);
    }

    /// The datacenter of the backup that was restored last, if that backup names it.
    pub(crate) fn restored_datacenter(&self) -> Option<&str> {
        let last = self.restores.origins.last()?;
        if Some(last.restored_at) == self.restored_at() { last.datacenter() } else { None }
    }

    /// The origin of the latest restore that came from another cluster of this datacenter. The state does not know its own
    /// cluster or datacenter, so it records every origin, and the caller says which to skip.
    pub(crate) fn origin(&self, datacenter: &str, is_own: impl Fn(u64) -> bool) -> Option<&Origin> {
        self.restores.origins.iter().rev().find(|it| {
            (it.datacenter.is_empty() || it.datacenter.eq_ignore_ascii_case(datacenter))
                && !it.cluster.is_some_and(&is_own)
        })
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use uuid::Uuid;
    use uwasa_core::rng::Rng;
    use uwasa_core::time::Instant;

    use super::*;
    use crate::entry::Peer;
    use crate::mutant::Planted;
    use crate::replica::{Input, Output, Replica, Settings};
    use crate::storage::{self, Compaction, DIR, Files as _, MemoryFiles};
    use crate::store::Chunks;
    use crate::store::restore::{Backup, Step, read_backup};

    /// Restores an empty backup into cluster 1 of `dc1`, and returns the origin that its servers then announce.
    fn restore(store: &mut Store, origin: Option<Origin>) -> Option<u64> {
        let id = Uuid::from_u64_pair(0, store.index());
        let chunk = origin.map_or_else(|| Snapshot::of(&Store::default()), Origin::into_chunk);
        for step in
            [Step::Begin(id), Step::Chunk(id, 0, chunk.encode().into()), Step::Commit(id, 1)]
        {
            assert!(store.restore(store.index() + 1, 0, step, Planted::default()).is_ok());
        }
        store.origin("dc1", |it| it == 1)?.cluster
    }

    #[test]
    fn only_the_latest_restore_from_another_cluster_of_the_datacenter_counts() {
        let mut store = Store::default();
        assert_eq!(restore(&mut store, Some(Origin::new("dc1", 1))), None);
        assert_eq!(restore(&mut store, Some(Origin::new("dc1", 2))), Some(2));
        assert_eq!(restore(&mut store, Some(Origin::new("DC1", 3))), Some(3));
        for _ in 0..2 * ORIGINS_MAX {
            for ignored in [Some(Origin::new("dc1", 1)), Some(Origin::new("dc2", 4)), None] {
                assert_eq!(restore(&mut store, ignored), Some(3));
            }
        }
        assert_eq!(restore(&mut store, Some(Origin::new("dc1", 2))), Some(2));
    }

    #[test]
    fn a_backup_without_an_origin_does_not_get_the_datacenter_of_an_earlier_one() {
        let mut store = Store::default();
        restore(&mut store, Some(Origin::new("dc2", 4)));
        assert_eq!(store.restored_datacenter(), Some("dc2"));
        restore(&mut store, None);
        assert_eq!(store.restored_datacenter(), None);
    }

    #[test]
    fn an_origin_keeps_the_index_of_its_own_restore_in_a_stored_snapshot() {
        let mut store = Store::default();
        for cluster in [2, 3, 2, 1] {
            restore(&mut store, Some(Origin::new("dc1", cluster)));
        }
        let stored = Snapshot::decode(include_bytes!("../../../tests/data/dated-origins.snapshot"));
        for store in [store, stored.unwrap().store(12)] {
            let origins = store.restores.origins.iter().map(|it| (it.cluster, it.restored_at));
            assert_eq!(Vec::from_iter(origins), [(Some(3), 6), (Some(2), 9), (Some(1), 12)]);
        }
    }

    /// Earlier releases drop the origin, and refuse a backup with a table that they do not know.
    #[test]
    fn an_origin_reaches_snapshots_but_neither_the_state_hash_nor_a_backup() {
        let (mut with, mut without) = (Store::default(), Store::default());
        restore(&mut with, Some(Origin::new("dc1", 2)));
        restore(&mut without, None);
        assert_eq!(with.state_hash(), without.state_hash());
        let origins =
            |chunks: Vec<Snapshot>| chunks.iter().map(|it| it.origins.len()).sum::<usize>();
        assert_eq!(origins(Chunks::new(with.clone()).collect()), 1);
        assert_eq!(Snapshot::of(&with).store(3).restores.origins, with.restores.origins);
        let mut bytes = Vec::new();
        assert!(Backup::of(&with).write(&mut bytes).is_ok());
        assert!(read_backup(&bytes[..], &mut |chunk| chunk.origins.is_empty()).is_ok());
    }

    /// The data directory of a server of 0.1.7. It restored a backup without a cluster id, one of Consul, and one with a cluster
    /// id. It then took a snapshot, restored the first backup again, and wrote the key `after-restore`.
    fn stored_directory() -> MemoryFiles {
        macro_rules! stored {
            ($name:literal) => {
                (
                    $name,
                    &include_bytes!(concat!("../../../../tests/data/origins/srv-1/server/", $name))
                        [..],
                )
            };
        }
        let files = MemoryFiles::new();
        files.create_dir(DIR).unwrap();
        for (name, bytes) in [
            stored!("identity"),
            stored!("image-00000000000000000159"),
            stored!("log-00000000000000000156"),
            stored!("synced"),
        ] {
            files.replace(&format!("{DIR}/{name}"), bytes).unwrap();
        }
        files
    }

    /// The state of a single server once it has applied its whole WAL.
    fn replayed(files: &MemoryFiles) -> Store {
        let (peer, rng) = (Peer::default(), &mut Rng::from_seed([1; 32]));
        let (_, past, identity) =
            storage::open(files.shared(), &peer, Compaction::default(), Planted::default(), rng)
                .unwrap();
        let (me, cluster, election) =
            (identity.id, identity.cluster.unwrap(), Duration::from_secs(1));
        let settings = Settings { me, peer, cluster, election, voters_min: 1, kept: 0 };
        let mut replica = Replica::open(settings, past, [0; 32], Instant::ZERO).unwrap();
        while let Some(token) = replica.take_outputs().iter().find_map(|output| match output {
            Output::Store { token, .. } => *token,
            _ => None,
        }) {
            replica.handle(Input::Stored(token), Instant::ZERO);
        }
        replica.store().clone()
    }

    #[test]
    fn each_kind_of_origin_is_read_from_a_stored_snapshot_and_its_wal() {
        let servers = ["00000000-0000-4000-8000-0000000000aa".to_owned()].into();
        let unnamed = Origin { servers, ..Origin::default() };
        let mut consul = Origin::default();
        consul.add_consul_server("dc1".into(), "c63becc3-a768-42ec-0a23-c4de9a729cbd".into());
        let named = Origin::new("dc1", 0xe90b_fe89_ecaf_7ab6);

        let files = stored_directory();
        let image = files.read("server/image-00000000000000000159").unwrap();
        // The file begins with a CRC-32.
        let snapshot = Snapshot::decode(&image[4..]).unwrap();
        assert_eq!(snapshot.origins, [unnamed.clone(), consul.clone(), named.clone()]);

        // The restore in the WAL makes the first origin the latest.
        let store = replayed(&files);
        let (before, last) = (snapshot.store(159).restored_at(), store.restored_at());
        let dated = |origin, at: Option<u64>| Origin { restored_at: at.unwrap(), ..origin };
        let origins = [dated(consul, before), dated(named, before), dated(unnamed, last)];
        assert_eq!(store.restores.origins, origins);
        let keys: Vec<_> = store.keys().all(b"").map(|(key, _)| key.clone()).collect();
        assert_eq!(keys, ["after-restart", "after-restore", "after-snapshot", "binary", "lock"]);
    }
}
