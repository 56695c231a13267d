//! Reports what changes at a server: its role, its log and its state store. Nothing here affects the run.

use std::borrow::Cow;

use uwasa_consul_core::raft::LogId;
use uwasa_consul_core::replica::{ClusterId, Replica};
use uwasa_consul_core::store::Store;
use uwasa_core::collections::Order as _;
use uwasa_sim_engine::fact::guard::StateFact;
use uwasa_sim_engine::fact::{Registered, ServerFact, Sight, WriteId};
use uwasa_sim_scenario::{NodeIndex, Trigger};

use super::service::health;
use super::{Cluster, Context, Facts};

/// How many of the entries that a server applies when it starts are reported.
const RECOVERED_CHECKED: u64 = 256;

/// What a server's process has reported last.
#[derive(Default)]
pub(super) struct Reported {
    /// `None` until it has a replica.
    cluster: Option<ClusterId>,
    leads: bool,
    sight: Sight,
    written: LogId,
    reached: u64,
    restored_at: Option<u64>,
    /// The index at which it has started after a rollback of all servers.
    rewound_at: Option<u64>,
    has_stray_key: bool,
    suspects: Vec<NodeIndex>,
}

impl Reported {
    fn note_waiting(&mut self, host: NodeIndex, index: u64, facts: &mut Facts) {
        if self.cluster.is_none() && std::mem::replace(&mut self.reached, index) != index {
            facts.emit(host, ServerFact::WaitsWithState { index });
        }
    }

    fn note_written(&mut self, host: NodeIndex, last: LogId, facts: &mut Facts) {
        if std::mem::replace(&mut self.written, last) != last {
            facts.emit(host, ServerFact::Written { index: last.index, term: last.term });
        }
    }

    fn note_restore(&mut self, host: NodeIndex, store: &Store, facts: &mut Facts) {
        if std::mem::replace(&mut self.restored_at, store.restored_at()) != store.restored_at() {
            facts.emit(host, ServerFact::RestoreArrived);
        }
    }
}

/// The key of `diverge` is left out, so that all other rows of a diverged server are still compared.
pub(super) fn digest(store: &Store) -> u64 {
    let mut store = Cow::Borrowed(store);
    if store.has_stray_key() {
        store.to_mut().set_stray_key(false);
    }
    store.digest()
}

fn state_hash(store: &Store) -> ServerFact {
    ServerFact::StateHash { index: store.index(), hash: digest(store) }
}

/// Whether a recovered state has an older version of a key than the last committed one, which no restore explains.
fn is_outdated(recovered: &Store, committed: &Store) -> bool {
    recovered.restored_at() == committed.restored_at()
        && committed.keys().all(b"").any(|(key, row)| {
            recovered.keys().get(key).is_some_and(|it| it.modify_index < row.modify_index)
        })
}

impl Cluster {
    /// Reports the news of a server. Returns whether it is the first to apply something.
    pub(super) fn observe(&mut self, host: NodeIndex, context: &Context<'_>) -> bool {
        if self.review_stray(host) {
            return false;
        }
        let Some(server) = self.hosts[host as usize].agent().and_then(|it| it.server()) else {
            return false;
        };
        if let Err(assertion) = server.check_invariants(context.local(host)) {
            self.facts.emit(host, ServerFact::AssertionFailed(assertion));
        }
        let before = self.facts.list.len();
        let is_first = self.observe_origin(host) && self.observe_replica(host);
        for position in before..self.facts.list.len() {
            let fact = &self.facts.list[position].1;
            if let ServerFact::Leads { term } = *fact {
                self.observe_leases(host, term, context);
                self.trigger(host, Trigger::NewLeader);
            } else if matches!(fact, ServerFact::Membership { .. }) {
                self.trigger(host, Trigger::MembershipChange);
            }
        }
        if is_first {
            // A token that has become valid is reported before the rows that it has written in the same batch.
            let rows = self.facts.list.split_off(self.first_row(before));
            let revocations = self.observe_own_tokens(host);
            self.facts.list.extend(rows);
            revocations.into_iter().for_each(|it| self.facts.emit(host, it));
            self.observe_ca(host);
        }
        self.observe_state_check(host);
        self.retire_originals(host);
        is_first
    }

    /// The position of the first fact about a row of the catalog, from `start` on.
    fn first_row(&self, start: usize) -> usize {
        let mut facts = self.facts.list[start..].iter();
        let position = facts.position(|it| matches!(it.1, ServerFact::Stored { .. }));
        position.map_or(self.facts.list.len(), |it| start + it)
    }

    /// Reports whether a server has diverged, and which servers it takes for diverged.
    fn observe_state_check(&mut self, host: NodeIndex) {
        let Some(process) = &mut self.hosts[host as usize].process else { return };
        let (agent, reported) = (&process.agent, &mut process.reported);
        let Some(replica) = agent.server().and_then(|it| it.replica()) else { return };
        let has_key = replica.store().has_stray_key();
        if std::mem::replace(&mut reported.has_stray_key, has_key) != has_key {
            self.facts.emit(host, ServerFact::State(StateFact::HasStrayKey(has_key)));
        }
        let suspects = agent.view().diverged().filter_map(|id| self.ledger.host_of(id));
        let suspects = Vec::from_iter(suspects);
        if reported.suspects != suspects {
            reported.suspects.clone_from(&suspects);
            self.facts.emit(host, ServerFact::State(StateFact::Suspects(suspects)));
        }
    }

    /// Reports the leaders of earlier terms that would still answer a read by themselves.
    fn observe_leases(&mut self, leader: NodeIndex, term: u64, context: &Context<'_>) {
        let cluster = self.hosts[leader as usize].agent().and_then(|it| it.hello().cluster);
        for (host, it) in (0..self.plan.hosts()).zip(&self.hosts) {
            if let Some(view) =
                it.server().filter(|it| it.hello().cluster == cluster).map(|it| it.view())
                && view.status.term < term
                && view.lease_expiry.is_some_and(|expiry| context.local(host) < expiry)
            {
                self.facts.emit(host, ServerFact::LeaseOutlivesTerm);
            }
        }
    }

    /// Reports what a moved or rolled-back server starts from. Returns whether its state must be part of its history by now.
    fn observe_origin(&mut self, host: NodeIndex) -> bool {
        let it = &mut self.hosts[host as usize];
        let process = it.process.as_mut().filter(|it| it.reported.cluster.is_none());
        let Some(process) = process else { return true };
        let (hello, replica) =
            (process.agent.hello(), process.agent.server().and_then(|it| it.replica()));
        let Some((replica, cluster)) = replica.zip(hello.cluster) else { return true };
        let votes = replica.servers().voters().any(|id| id == hello.id);
        if it.disk.has_moved && !votes && !self.ledger.has_met(hello.id) {
            self.facts.emit(host, ServerFact::NewRaftId);
        }
        if !it.disk.is_rewound {
            return true;
        }
        let (applied, LogId { index, term }) = (replica.store().index(), replica.last());
        let began = *process.reported.rewound_at.get_or_insert_with(|| {
            let history = self.ledger.history_of(cluster, false);
            self.ledger.meet(host, hello.id, history);
            self.facts.emit(host, ServerFact::InCluster(history));
            self.facts.emit(host, ServerFact::Rewound);
            self.facts.emit(host, ServerFact::WaitsWithState { index: applied });
            self.facts.emit(host, ServerFact::Synced { index, term });
            applied
        });
        let follows = applied != began
            && replica.leader().is_some()
            && replica.entry(applied).is_none_or(|(its, _)| its == term);
        it.disk.is_rewound = !follows && !replica.is_leader();
        !it.disk.is_rewound
    }

    fn observe_replica(&mut self, host: NodeIndex) -> bool {
        let it = &mut self.hosts[host as usize];
        let Some(process) = &mut it.process else { return false };
        let (agent, reported, facts) = (&process.agent, &mut process.reported, &mut self.facts);
        let Some((replica, cluster)) =
            agent.server().and_then(|it| it.replica()).zip(agent.hello().cluster)
        else {
            reported.note_waiting(host, agent.view().store.index(), facts);
            return false;
        };
        let (store, index) = (replica.store(), replica.store().index());
        if it.disk.has_moved && !self.ledger.knows(cluster) {
            facts.emit(host, ServerFact::NewClusterId);
        }
        let (cluster, mut applied) =
            (self.ledger.history_of(cluster, it.disk.has_moved), reported.reached);
        if reported.cluster.replace(cluster) != Some(cluster) {
            // A recovery adds one entry to the log, and replaces it by a snapshot. A bootstrap begins at index 1.
            let snapshot = agent.view().last_snapshot.index;
            if self.ledger.meet(host, agent.hello().id, cluster) && snapshot > 1 {
                let is_outdated = is_outdated(store, &self.ledger.committed);
                facts.emit(host, ServerFact::Recovered { index: snapshot - 1, is_outdated });
            }
            facts.emit(host, ServerFact::InCluster(cluster));
            facts.emit(host, ServerFact::Began { index, whole: it.disk.take_whole() });
            let LogId { index: last, term } = replica.last();
            facts.emit(host, ServerFact::Synced { index: last, term });
            facts.emit(host, state_hash(store));
            (reported.reached, reported.restored_at) = (index, store.restored_at());
            // What recovery has applied must be what the others have committed.
            applied = index.saturating_sub(RECOVERED_CHECKED);
        }
        let (leads, term) = (replica.is_leader(), replica.last().term);
        if std::mem::replace(&mut reported.leads, leads) != leads {
            facts.emit(host, if leads { ServerFact::Leads { term } } else { ServerFact::Follows });
            self.roles.note_leader(host, leads);
        }
        let is_first = self.ledger.is_behind(cluster, index);
        // A single server applies entries while it starts, before anybody can watch.
        let from = if is_first { applied.min(self.ledger.index()) } else { applied };
        for entry in from + 1..=index {
            if let Some(agreed) = self.ledger.agree(replica, entry, is_first) {
                facts.emit(host, ServerFact::Agreed(agreed));
                if let Some((gateway, value)) = self.gateway.as_mut().zip(agreed.value) {
                    gateway.applied.push(((cluster, agreed.index), WriteId(value)));
                }
            }
        }
        if std::mem::replace(&mut reported.reached, index) != index {
            facts.emit(host, ServerFact::Reached { index });
            reported.note_restore(host, store, facts);
            if self.ledger.is_sampled(index) {
                facts.emit(host, state_hash(store));
            }
        }
        if is_first {
            self.ledger.tokens.note_batch(agent, &self.ledger.committed);
            self.ledger.cluster_id = agent.hello().cluster;
            self.ledger.committed.clone_from(&agent.view().store);
            self.ledger.apply(host, replica, &self.plan, facts);
        }
        reported.note_written(host, replica.last_log_id(), facts);
        let leader = replica.leader().and_then(|id| self.ledger.host_of(id));
        let sight = Sight::new(term, leader, replica.is_candidate());
        if std::mem::replace(&mut reported.sight, sight) != sight {
            facts.emit(host, ServerFact::Sees(sight));
        }
        is_first
    }

    /// Reports the locks that have changed hands in what this server was the first to apply.
    pub(super) fn observe_holders(&mut self, host: NodeIndex) {
        if let Some(agent) = self.hosts[host as usize].server() {
            self.ledger.holders.apply(host, &agent.view().store, &mut self.facts);
        }
    }

    /// Reports the final state of every server and agent.
    pub(super) fn observe_end(&mut self) {
        let replicas = (0..).zip(&self.hosts).filter_map(|(host, it)| {
            let agent = it.server()?;
            Some((host, it.process.as_ref()?.reported.cluster?, agent.server()?.replica()?))
        });
        let replicas: Vec<(NodeIndex, ClusterId, &Replica)> = replicas.collect();
        for (host, _, replica) in &replicas {
            self.facts.emit(*host, state_hash(replica.store()));
        }
        let current = replicas.iter().filter(|(_, cluster, _)| self.ledger.is_current(*cluster));
        let latest = current.map(|(.., replica)| replica.store()).max_by_key(|store| store.index());
        for (host, it) in (0..).zip(&self.hosts) {
            let Some(agent) = it.agent() else { continue };
            let (own, name) = (agent.local(), it.context.node.as_str());
            let local = registered(own.services(), own.checks());
            let catalog = latest.filter(|store| store.nodes().get(name).is_some()).map(|store| {
                let services = store.services().of_node(name).map(|row| &row.service);
                registered(services, store.checks().of_node(name).map(|row| &row.check))
            });
            self.facts.emit(host, ServerFact::Final { local, catalog });
        }
        for (host, it) in (0..).zip(&self.hosts) {
            super::history::inspect(host, it, &self.plan, &self.ledger, &mut self.facts);
        }
    }
}

fn registered<'a>(
    services: impl Iterator<Item = &'a uwasa_consul_core::entry::Service>,
    checks: impl Iterator<Item = &'a uwasa_consul_core::entry::Check>,
) -> Registered {
    let services = services.map(|service| service.id.clone()).filter(|id| id != "consul");
    let checks = checks.filter(|check| check.id != super::ledger::SERF_HEALTH);
    let mut all = Registered::new(
        services.collect(),
        checks.map(|check| (check.id.clone(), health(&check.status))).collect(),
    );
    all.services.order();
    all.checks.order();
    all
}
