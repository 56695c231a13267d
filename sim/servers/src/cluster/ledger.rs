//! The committed history of the cluster, as the first server that applies each entry shows it. It reports what changes in
//! the catalog, in watched keys and in locks.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_consul_core::entry::{Change, Entry, KeyChange, Membership, ServerId};
use uwasa_consul_core::http::target::clean;
use uwasa_consul_core::replica::{ClusterId, Replica};
use uwasa_consul_core::rpc::Hello;
use uwasa_consul_core::store::Store;
use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_sim_engine::fact::{CommittedEntry, Health, ServerFact, Version, WriteId};
use uwasa_sim_scenario::{LookupKind, NodeIndex, Scenario, Servers, Watched};
use xxhash_rust::xxh3::{Xxh3, xxh3_64, xxh3_64_with_seed};

use super::Facts;
use super::holders::Holders;
use super::rows::Rows;
use super::service::{health, worst};

pub(super) const SERF_HEALTH: &str = "serfHealth";
/// The indexes of this many services are followed although no client watches them.
const SERVICES_WATCHED: u32 = 8;
/// After each so many entries, samples of the state get rarer.
const SAMPLES_FADE: u64 = 256;

/// What the catalog has of one host.
#[derive(Default)]
struct Listing {
    name: String,
    serf_health: Option<Health>,
    instances: Vec<(u32, Option<Health>)>,
    rows: Rows,
    /// How many new entries concern it.
    writes: u32,
}

#[derive(Default)]
pub(super) struct Ledger {
    hosts: BTreeMap<String, NodeIndex>,
    services: BTreeMap<String, u32>,
    /// The keys of the plan, as the state store has them.
    keys: Vec<String>,
    servers: BTreeMap<ServerId, NodeIndex>,
    /// The clusters in order of their bootstrap. The ledger follows the last.
    clusters: Vec<ClusterId>,
    /// The entry of `clusters` for each cluster id. A move changes the id, and a rollback the history.
    histories: BTreeMap<ClusterId, ClusterId>,
    /// The servers whose host is not that of their name.
    moved: BTreeSet<ServerId>,
    /// The last entry that any of its servers has applied.
    index: u64,
    /// The hash of each entry and the value that it writes, by index; it spares other servers the decoding.
    entries: Vec<(u64, Option<u64>)>,
    /// The modify index of each committed value whose writer has not asked for it.
    values: BTreeMap<u64, u64>,
    /// The state at `index`.
    pub(super) committed: std::sync::Arc<Store>,
    /// The cluster id of the server that has applied it first.
    pub(super) cluster_id: Option<ClusterId>,
    restored_at: Option<u64>,
    /// How far modify indexes are ahead of log indexes.
    offset: u64,
    membership: Membership,
    pub(super) has_new_voters: bool,
    listings: Vec<Listing>,
    /// The hosts that new entries concern; `None`: perhaps all.
    touched: Option<BTreeSet<NodeIndex>>,
    watched: BTreeMap<Watched, Option<Version>>,
    pub(super) holders: Holders,
    /// About how many rows the state has.
    pub(super) rows: u64,
    /// For `share_answers`: the last version of each service that a watcher has decoded, and its passing instances.
    pub(super) decoded: BTreeMap<u32, (Version, usize)>,
    /// The last value that a client has drawn.
    last_value: u64,
    /// The position of the datacenter, if there are several.
    datacenter: Option<usize>,
    pub(super) tokens: super::acl::Tokens,
    /// The id of the CA in `committed`.
    pub(super) ca: Option<u128>,
}

/// The content of a key, for [`Version`].
pub(super) fn key_content(value: Option<&[u8]>) -> u64 {
    value.map_or(0, |value| xxh3_64(value) | 1)
}

/// The content of the keys with a prefix, by their modify indexes, for [`Version`].
pub(super) fn prefix_content(indexes: impl Iterator<Item = u64>) -> u64 {
    indexes.fold(0, |hash, index| xxh3_64_with_seed(&index.to_le_bytes(), hash) | 1)
}

/// The content of a service, for [`Version`].
pub(super) fn service_content(mut instances: Vec<(NodeIndex, Health)>) -> u64 {
    instances.order();
    let mut hash = Xxh3::new();
    for (host, health) in &instances {
        hash.update(&host.to_le_bytes());
        hash.update(&[*health as u8]);
    }
    if instances.is_empty() { 0 } else { hash.digest() | 1 }
}

/// The worst status of an instance and its node; `None`: it is not registered.
fn listed(store: &Store, node: &str, service: &str) -> Option<Health> {
    store.services().get(node, service)?;
    let checks =
        store.checks().of_service(node, "").chain(store.checks().of_service(node, service));
    Some(worst(checks.map(|row| row.check.status.as_str())))
}

/// Whether a blocking query on `health/state` would miss the last change of a node, or of an instance there.
fn check_list_lags(store: &Store, node: &str) -> bool {
    let (checks, index) = (store.checks(), store.checks().index());
    let applies = |id: &str| [id, ""].iter().any(|id| checks.of_service(node, id).next().is_some());
    store.services().of_node(node).any(|it| it.modify_index > index && applies(&it.service.id))
        || store.nodes().get(node).is_some_and(|it| it.modify_index > index)
            && checks.of_node(node).next().is_some()
}

/// The API redirects paths with empty or dot segments, so a key such as `/a` is stored under an escaped name.
pub(super) fn stored_key(key: &str) -> String {
    let path = format!("/{key}");
    if clean(path.as_bytes()) == path.as_bytes() {
        return key.to_owned();
    }
    key.replace('%', "%25").replace('/', "%2F").replace('.', "%2E")
}

impl Ledger {
    pub(super) fn new(scenario: &Scenario, plan: &Servers) -> Self {
        let keys = plan.keys.iter().map(|key| stored_key(key)).collect();
        let datacenter = plan.federation.as_ref().map(|it| it.index);
        let mut ledger = Self { keys, datacenter, ..Self::default() };
        for (host, spec) in (0..).zip(scenario.members()) {
            ledger.hosts.insert(spec.name.to_lowercase(), host);
            ledger.listings.push(Listing { name: spec.name.clone(), ..Listing::default() });
        }
        for (service, it) in (0..).zip(&plan.services) {
            ledger.services.insert(it.name.clone(), service);
            it.on
                .iter()
                .for_each(|host| ledger.listings[*host as usize].instances.push((service, None)));
            ledger.rows += 2 * it.on.len() as u64;
        }
        ledger.rows += 2 * ledger.listings.len() as u64;
        ledger.rows += plan.loads.numbered_keys as u64 + plan.loads.state_bytes / 8_192;
        let watches = plan.lookups.iter().filter(|it| matches!(it.kind, LookupKind::Watch { .. }));
        ledger.watched =
            watches.flat_map(|it| &it.targets).map(|target| (*target, None)).collect_tree();
        let services = (0..SERVICES_WATCHED).take(plan.services.len());
        ledger.watched.extend(services.map(|it| (Watched::Service(it), None)));
        ledger.holders = Holders::new(plan);
        ledger
    }

    pub(super) fn key(&self, key: u32) -> &str {
        &self.keys[key as usize]
    }

    pub(super) fn service(&self, name: &str) -> Option<u32> {
        self.services.get(name).copied()
    }

    pub(super) fn host_named(&self, name: &str) -> Option<NodeIndex> {
        self.hosts.get(name).or_else(|| self.hosts.get(&name.to_lowercase())).copied()
    }

    pub(super) fn host_of(&self, server: ServerId) -> Option<NodeIndex> {
        let named = || self.host_named(&self.membership.get(server)?.name);
        self.servers.get(&server).copied().or_else(named)
    }

    pub(super) fn voters(&self) -> Vec<ServerId> {
        self.membership.voters().collect()
    }

    /// A value that no other write has.
    pub(super) fn new_value(&mut self) -> u64 {
        self.new_value_for(self.datacenter.unwrap_or(0))
    }

    /// The same for a write to this datacenter.
    pub(super) fn new_value_for(&mut self, to: usize) -> u64 {
        self.last_value += 1;
        self.datacenter.map_or(self.last_value, |from| WriteId::new(self.last_value, from, to).0)
    }

    /// The modify index of an acknowledged write, which its response does not tell; 0: no server has committed it.
    pub(super) fn take_index_of(&mut self, value: u64) -> u64 {
        self.values.remove(&value).unwrap_or(0)
    }

    /// The history that the servers of a cluster write. `continues`: if the id is new, it is the current one.
    pub(super) fn history_of(&mut self, cluster: ClusterId, continues: bool) -> ClusterId {
        let current = self.clusters.last().copied().filter(|_| continues);
        *self.histories.entry(cluster).or_insert(current.unwrap_or(cluster))
    }

    pub(super) fn knows(&self, cluster: ClusterId) -> bool {
        self.histories.contains_key(&cluster)
    }

    /// All servers were rolled back, so they begin another history.
    pub(super) fn rewind(&mut self) {
        self.histories.values_mut().for_each(|it| *it = it.wrapping_add(1));
    }

    pub(super) fn move_servers(&mut self, from: NodeIndex, to: NodeIndex) {
        for (id, host) in self.servers.iter_mut().filter(|it| *it.1 == from) {
            self.moved.insert(*id);
            *host = to;
        }
    }

    /// Whether the Raft configuration has this server, and not the copy that has got its id.
    pub(super) fn lists(&self, server: &Hello) -> bool {
        server.cluster == self.cluster_id
            && self.membership.get(server.id).is_some()
            && !self.moved.contains(&server.id)
    }

    pub(super) fn has_met(&self, server: ServerId) -> bool {
        self.servers.contains_key(&server)
    }

    /// A server with this id begins in a cluster. Returns whether that is new.
    pub(super) fn meet(&mut self, host: NodeIndex, server: ServerId, cluster: ClusterId) -> bool {
        self.servers.insert(server, host);
        let is_new = !self.clusters.contains(&cluster);
        if is_new {
            self.clusters.push(cluster);
            (self.index, self.offset, self.restored_at) = (0, 0, None);
            self.entries.clear();
            self.membership = Membership::default();
            self.forget_state();
        }
        is_new
    }

    /// The whole state was replaced, so all of it is looked at again.
    fn forget_state(&mut self) {
        self.touched = None;
        self.decoded.clear();
        self.watched.values_mut().for_each(|version| *version = None);
    }

    pub(super) fn is_current(&self, cluster: ClusterId) -> bool {
        self.clusters.last() == Some(&cluster)
    }

    /// Whether a server at this index has applied something new.
    pub(super) fn is_behind(&self, cluster: ClusterId, index: u64) -> bool {
        self.index < index && self.is_current(cluster)
    }

    pub(super) const fn index(&self) -> u64 {
        self.index
    }

    /// Whether servers report their state at this index. Samples get rarer with the size of the state and of the log, so
    /// that they stay a small part of a run.
    pub(super) fn is_sampled(&self, index: u64) -> bool {
        let stride = (self.rows * (1 + index / SAMPLES_FADE)).div_ceil(2);
        index.is_multiple_of(stride.next_power_of_two())
    }

    /// An entry that a server has applied; `None`: it came within a snapshot.
    pub(super) fn agree(
        &mut self,
        replica: &Replica,
        index: u64,
        is_first: bool,
    ) -> Option<CommittedEntry> {
        let Some((term, content)) = replica.entry(index) else {
            self.touched = self.touched.take().filter(|_| !is_first);
            return None;
        };
        let (hash, place) = (xxh3_64(&content), usize::try_from(index).ok()?);
        if let Some(&(_, value)) = self.entries.get(place).filter(|(known, _)| *known == hash) {
            return Some(CommittedEntry { index, term, hash, value });
        }
        let value = Entry::decode(&content).ok().and_then(|entry| self.note(&entry.change));
        if let Some(value) = value {
            // A restore in the same batch moves only the indexes after it.
            let store = replica.store();
            let offset = store.modify_index() - store.index();
            let is_after = store.restored_at().is_none_or(|at| index + offset > at);
            self.values.insert(value, index + if is_after { offset } else { self.offset });
        }
        if self.entries.len() <= place {
            self.entries.resize(place + 1, (0, None));
        }
        self.entries[place] = (hash, value);
        Some(CommittedEntry { index, term, hash, value })
    }

    /// Notes which host a change concerns. Returns the value of a client that it writes.
    fn note(&mut self, change: &Change) -> Option<u64> {
        if let Change::Key { change: KeyChange::Set { flags, .. }, .. } = change {
            self.tokens.note_write(*flags);
        }
        let node = match change {
            Change::Key {
                change: KeyChange::Set { value, .. } | KeyChange::SetIf { value, .. },
                ..
            } => {
                return super::value::decode(value);
            }
            Change::Register(registration) => &registration.node.name,
            Change::Deregister(gone) => &gone.node,
            Change::Transaction(_) | Change::Restore(_) => {
                self.touched = None;
                return None;
            }
            Change::Key { .. }
            | Change::CreateSession(_)
            | Change::DestroySession(_)
            | Change::Coordinates(_)
            | Change::PutQuery(_)
            | Change::DeleteQuery(_) => return None,
        };
        let host = self.host_named(node)?;
        self.listings[host as usize].writes += 1;
        self.touched.as_mut()?.insert(host);
        None
    }

    /// Reports what the entries have changed that this server is the first to apply.
    pub(super) fn apply(
        &mut self,
        server: NodeIndex,
        replica: &Replica,
        plan: &Servers,
        facts: &mut Facts,
    ) {
        let store = replica.store();
        (self.index, self.offset) = (store.index(), store.modify_index() - store.index());
        if std::mem::replace(&mut self.restored_at, store.restored_at()) != store.restored_at() {
            facts.emit(server, ServerFact::Restored { index: store.modify_index() });
            self.listings.iter_mut().for_each(|it| it.writes += 1);
            self.forget_state();
        }
        if self.membership != *replica.servers() {
            self.membership = replica.servers().clone();
            self.has_new_voters = true;
            let hosts = |votes: bool| {
                let peers = self.membership.all().filter(|(_, peer)| peer.votes == votes);
                let mut hosts: Vec<_> = peers
                    .filter_map(|(id, it)| {
                        if self.moved.contains(&id) {
                            self.host_of(id)
                        } else {
                            self.host_named(&it.name)
                        }
                    })
                    .collect();
                hosts.order();
                hosts
            };
            facts.emit(
                server,
                ServerFact::Membership { voters: hosts(true), learners: hosts(false) },
            );
        }
        let reported = facts.list.len();
        // A registration under a new name also removes the former one.
        let touched = self.touched.replace(BTreeSet::new()).filter(|_| self.moved.is_empty());
        for host in touched.unwrap_or_else(|| (0..).take(self.listings.len()).collect_tree()) {
            self.apply_host(server, host, store, plan, facts);
        }
        self.apply_watched(server, store, facts.list.len() > reported, plan, facts);
    }

    fn apply_host(
        &mut self,
        server: NodeIndex,
        host: NodeIndex,
        store: &Store,
        plan: &Servers,
        facts: &mut Facts,
    ) {
        let Listing { name, serf_health, instances, rows, writes } =
            &mut self.listings[host as usize];
        let now = store.checks().get(name, SERF_HEALTH).map(|row| health(&row.check.status));
        if std::mem::replace(serf_health, now) != now {
            facts.emit(server, ServerFact::SerfHealth { host, health: now });
        }
        let services = store.services().of_node(name).map(|row| &row.service);
        rows.update(
            services,
            store.checks().of_node(name).map(|row| &row.check),
            |item, health| {
                facts.emit(server, ServerFact::Stored { host, item, health });
            },
        );
        if check_list_lags(store, name) {
            facts.emit(server, ServerFact::CheckListLags { host });
        }
        let is_rewritten = std::mem::take(writes) > 1;
        for (service, before) in instances {
            if is_rewritten {
                facts.emit(server, ServerFact::Rewritten { service: *service, host });
            }
            let health = listed(store, name, &plan.services[*service as usize].name);
            if std::mem::replace(before, health) != health {
                facts.emit(server, ServerFact::Listed { service: *service, host, health });
            }
        }
    }

    fn apply_watched(
        &mut self,
        server: NodeIndex,
        store: &Store,
        has_new_listings: bool,
        plan: &Servers,
        facts: &mut Facts,
    ) {
        for (target, before) in &mut self.watched {
            let version = match *target {
                Watched::Key(key) => {
                    let key = self.keys[key as usize].as_bytes();
                    let content = key_content(store.keys().get(key).map(|row| &row.value[..]));
                    Version::new(store.keys().index_of(key).max(1), content)
                }
                Watched::Prefix(key) => {
                    let prefix = self.keys[key as usize].as_bytes();
                    let content =
                        prefix_content(store.keys().all(prefix).map(|(_, row)| row.modify_index));
                    Version::new(store.keys().index_of_all(prefix).max(1), content)
                }
                Watched::Service(service) => {
                    let it = &plan.services[service as usize];
                    let index = store.services().index_of(&it.name).max(1);
                    if !has_new_listings && before.is_some_and(|before| before.index == index) {
                        continue;
                    }
                    let instances = it.on.iter().filter_map(|host| {
                        let all = &self.listings[*host as usize].instances;
                        let place = all.binary_search_by_key(&service, |it| it.0).ok()?;
                        Some((*host, all[place].1?))
                    });
                    Version::new(index, service_content(instances.collect()))
                }
            };
            // A server that has loaded a snapshot knows only an upper bound for the index of a service or an absent key.
            let is_exact = matches!(target, Watched::Key(_)) && version.content != 0;
            match before.replace(version) {
                Some(before) if before == version => {}
                Some(before) if before.content == version.content && !is_exact => {
                    facts.emit(server, ServerFact::Reindexed { target: *target, version });
                }
                _ => facts.emit(server, ServerFact::Changed { target: *target, version }),
            }
        }
    }
}
