//! Cluster bootstrap: `bootstrap_expect` servers durably promise each other to form one cluster.
//!
//! A server promises one plan at a time. It bootstraps once every server in the plan has promised, and abandons the
//! plan when one of them rejects it. So no server bootstraps two clusters, and only one cluster forms as long as fewer
//! than twice `bootstrap_expect` servers take part. A server that finds a running cluster waits for its leader to add
//! it.
//!
//! A plan consists of a random cluster ID and the first voters. Every Raft frame carries that ID, so two clusters do not mix even if their
//! gossip pools do.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use uwasa_core::collections::Order as _;
use uwasa_core::rng::Rng;
use uwasa_core::time::{Instant, SECOND};

use super::ClusterId;
use crate::entry::{Membership, Peer, ServerId};

/// Least time between two rounds of promise messages.
const RETRY_INTERVAL: u64 = SECOND / 2;
/// How many abandoned plans are remembered, so that delayed messages about them have no effect.
const GIVEN_UP: usize = 64;

/// A proposed initial cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Plan {
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// The initial voters.
    pub servers: Membership,
}

/// The bootstrap state that a server persists.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Identity {
    /// The Raft server id.
    pub id: ServerId,
    /// The cluster that the server belongs to.
    pub cluster: Option<ClusterId>,
    promise: Option<Plan>,
    given_up: VecDeque<ClusterId>,
    /// Where the server ran when it got this id, or when other voters last worked with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<Owner>,
    /// What 0.1.4 has in place of `successions`: each former cluster with its last index.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) predecessors: Vec<(ClusterId, u64)>,
    /// The changes of its cluster id, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) successions: Vec<Succession>,
}

/// A cluster has gone on under a new id.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Succession {
    pub(crate) from: ClusterId,
    /// A server that has committed more than this index does not follow.
    pub(crate) last: u64,
    /// The server ids that are taken, each with the only [place](Owner::place) that may bring it along.
    pub(crate) heirs: BTreeMap<ServerId, Option<u64>>,
}

/// What tells a server from a copy of its data directory.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) name: String,
    pub(crate) node_id: String,
    pub(crate) address: String,
    /// The file system's id of the directory.
    pub(crate) directory: u64,
}

impl Owner {
    /// A hash that tells two processes with one server id apart.
    pub(crate) fn place(&self) -> u64 {
        let mut bytes = Vec::new();
        crate::entry::encode(self, &mut bytes);
        xxhash_rust::xxh3::xxh3_64(&bytes)
    }
}

impl Identity {
    /// The identity of a new server.
    #[must_use]
    pub fn new(id: ServerId) -> Self {
        Self { id, ..Self::default() }
    }

    /// The plan that the server has promised, if any.
    #[must_use]
    pub fn promised(&self) -> Option<&Plan> {
        self.promise.as_ref()
    }
}

/// A message between servers that have no cluster yet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum BootstrapMessage {
    /// The sender has promised this plan, and asks the recipient to do so too.
    Promise(Plan),
    /// The sender has promised the plan with this cluster id.
    Yes(ClusterId),
    /// The sender will never promise the plan with this cluster id.
    Never(ClusterId),
}

/// The bootstrap state machine of one server.
pub struct Bootstrap {
    identity: Identity,
    peer: Peer,
    expect: usize,
    rng: Rng,
    /// The servers known to have promised the same plan.
    agree: BTreeSet<ServerId>,
    next: Instant,
}

/// What the caller must do, in field order: a changed identity is synced before any message is sent.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Step {
    /// The identity has changed and must be persisted.
    pub is_changed: bool,
    /// Messages with their recipients.
    pub words: Vec<(ServerId, BootstrapMessage)>,
    /// Every server has promised this plan, so the cluster starts.
    pub begins: Option<Plan>,
}

impl Bootstrap {
    /// Starts bootstrapping a cluster of `expect` servers.
    #[must_use]
    pub fn new(
        identity: Identity,
        peer: Peer,
        expect: usize,
        seed: [u8; 32],
        now: Instant,
    ) -> Self {
        let (rng, agree) = (Rng::from_seed(seed), BTreeSet::new());
        Self { identity, peer, expect, rng, agree, next: now }
    }

    /// Records that the server belongs to this cluster.
    pub fn join(&mut self, cluster: ClusterId) {
        self.identity.cluster = Some(cluster);
    }

    /// The state to persist.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// When [`Self::timeout`] is due next.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        self.next
    }

    /// Proposes a plan or repeats its promise, if the deadline has passed. `others`: the known servers without a
    /// cluster.
    pub fn timeout(&mut self, others: &BTreeMap<ServerId, Peer>, now: Instant) -> Step {
        let mut step = Step::default();
        if now < self.next {
            return step;
        }
        // Jitter keeps two proposers from colliding again and again.
        self.next = now.plus_nanos(RETRY_INTERVAL + self.rng.below(RETRY_INTERVAL));
        if self.identity.promise.is_none() && others.len() + 1 >= self.expect {
            let own = (self.identity.id, self.peer.clone());
            let others = others.iter().map(|(id, peer)| (*id, peer.clone()));
            let mut all: Vec<(ServerId, Peer)> = others.chain([own]).collect();
            all.order_by_key(|(id, _)| *id);
            all.truncate(self.expect);
            if all.iter().any(|(id, _)| *id == self.identity.id) {
                let plan =
                    Plan { cluster: self.rng.next_u64().max(1), servers: Membership::voting(all) };
                self.promise(plan);
                step.is_changed = true;
            }
        }
        self.ask(&mut step);
        step
    }

    /// Lets the deadline pass without a step.
    pub(crate) fn postpone(&mut self, now: Instant) {
        if self.next <= now {
            self.next = now.plus_nanos(RETRY_INTERVAL / 5);
        }
    }

    /// The node names of the servers in the plan that have not confirmed it yet.
    #[must_use]
    pub fn awaited(&self) -> Vec<&str> {
        let plan = self.identity.promise.iter();
        let all = plan.flat_map(|plan| plan.servers.all());
        all.filter(|(id, _)| !self.agree.contains(id)).map(|(_, peer)| &*peer.name).collect()
    }

    fn promise(&mut self, plan: Plan) {
        self.agree = BTreeSet::from([self.identity.id]);
        self.identity.promise = Some(plan);
    }

    /// Sends the promise to the servers that have not confirmed it, and starts the cluster if there are none.
    fn ask(&self, step: &mut Step) {
        let Some(plan) = &self.identity.promise else { return };
        let missing = plan.servers.voters().filter(|id| !self.agree.contains(id));
        step.words.extend(missing.map(|id| (id, BootstrapMessage::Promise(plan.clone()))));
        if plan.servers.voters().all(|id| self.agree.contains(&id)) {
            step.begins = Some(plan.clone());
        }
    }

    /// Handles a peer's message.
    pub fn receive(&mut self, from: ServerId, message: BootstrapMessage) -> Step {
        let mut step = Step::default();
        let own = self.identity.promise.as_ref().map(|plan| plan.cluster);
        match message {
            BootstrapMessage::Promise(plan) => {
                let names = |id| plan.servers.get(id).is_some();
                let is_free = own.is_none() && !self.identity.given_up.contains(&plan.cluster);
                let (cluster, fits) = (plan.cluster, names(self.identity.id) && names(from));
                if is_free && fits {
                    self.promise(plan);
                    step.is_changed = true;
                } else if own != Some(cluster) && !self.identity.given_up.contains(&cluster) {
                    self.give_up(cluster);
                    step.is_changed = true;
                }
                if self.identity.promise.as_ref().is_some_and(|plan| plan.cluster == cluster) {
                    self.agree.insert(from);
                    step.words.push((from, BootstrapMessage::Yes(cluster)));
                    self.ask(&mut step);
                } else {
                    step.words.push((from, BootstrapMessage::Never(cluster)));
                }
            }
            BootstrapMessage::Yes(cluster) if own == Some(cluster) => {
                self.agree.insert(from);
                self.ask(&mut step);
                step.words.clear();
            }
            BootstrapMessage::Never(cluster) if own == Some(cluster) => {
                self.give_up(cluster);
                self.identity.promise = None;
                step.is_changed = true;
            }
            BootstrapMessage::Yes(_) | BootstrapMessage::Never(_) => {}
        }
        step
    }

    /// The promised plan, if it has this cluster id. A peer that runs the cluster proves that every server has
    /// promised.
    #[must_use]
    pub fn begun(&self, cluster: ClusterId) -> Option<Plan> {
        self.identity.promise.clone().filter(|plan| plan.cluster == cluster)
    }

    fn give_up(&mut self, cluster: ClusterId) {
        self.identity.given_up.push_back(cluster);
        if self.identity.given_up.len() > GIVEN_UP {
            self.identity.given_up.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs servers with partial views, reordered and lost messages, and restarts. Returns the clusters that formed.
    fn found(seed: u64, servers: u64, sees: usize) -> Vec<ClusterId> {
        let mut rng = Rng::from_seed_stream([7; 32], seed);
        let new = |identity: Identity, rng: &mut Rng, now| {
            let mut seed = [0; 32];
            rng.fill(&mut seed);
            Bootstrap::new(identity, Peer::default(), 3, seed, now)
        };
        let mut now = Instant::ZERO;
        let mut all: Vec<Bootstrap> =
            (1..=servers).map(|id| new(Identity::new(id), &mut rng, now)).collect();
        let mut views: Vec<BTreeMap<ServerId, Peer>> = Vec::new();
        for id in 1..=servers {
            let mut others: Vec<ServerId> = (1..=servers).filter(|other| *other != id).collect();
            rng.shuffle(&mut others);
            views.push(others.into_iter().take(sees).map(|id| (id, Peer::default())).collect());
        }
        let mut begun: BTreeMap<ServerId, Plan> = BTreeMap::new();
        let mut words: Vec<(ServerId, ServerId, BootstrapMessage)> = Vec::new();
        for _ in 0..4_000 {
            now = now.plus_nanos(SECOND / 50);
            let at = rng.index(all.len());
            let id = at as u64 + 1;
            let step = if !words.is_empty() && rng.chance(700_000) {
                let (from, to, message) = words.swap_remove(rng.index(words.len()));
                let server = &mut all[usize::try_from(to - 1).unwrap()];
                match begun.get(&to) {
                    None => (to, server.receive(from, message)),
                    // A bootstrapped server accepts only its own cluster id.
                    Some(plan) => {
                        let BootstrapMessage::Promise(asked) = message else { continue };
                        let same = asked.cluster == plan.cluster;
                        let answer =
                            if same { BootstrapMessage::Yes } else { BootstrapMessage::Never };
                        words.push((to, from, answer(asked.cluster)));
                        continue;
                    }
                }
            } else if rng.chance(20_000) {
                let identity = all[at].identity().clone();
                all[at] = new(identity, &mut rng, now);
                continue;
            } else if begun.contains_key(&id) {
                continue;
            } else {
                (id, all[at].timeout(&views[at], now))
            };
            let (from, step) = step;
            words.extend(step.words.into_iter().map(|(to, message)| (from, to, message)));
            if words.len() > 100 {
                words.swap_remove(rng.index(words.len()));
            }
            if let Some(plan) = step.begins {
                begun.insert(from, plan);
            }
        }
        let mut clusters: Vec<ClusterId> = begun.values().map(|plan| plan.cluster).collect();
        clusters.sort_unstable();
        clusters.dedup();
        clusters
    }

    #[test]
    fn at_most_one_cluster_bootstraps() {
        for seed in 0..1_000 {
            let servers = 3 + seed % 3;
            let clusters = found(seed, servers, 2 + usize::try_from(seed % 2).unwrap());
            assert!(clusters.len() <= 1, "seed {seed}: {clusters:?}");
            if servers == 3 {
                assert_eq!(clusters.len(), 1, "seed {seed}: nothing began");
            }
        }
    }
}
