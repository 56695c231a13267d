//! The periods in which more clients work under a lock than it admits.

use std::collections::BTreeMap;

use uwasa_core::collections::Order as _;
use uwasa_sim_scenario::{FaultKind, Nanos, NodeIndex, Scenario, Servers};

use crate::check::holders::{Circumstances, Holders};
use crate::fact::{Moment, ServerFact};
use crate::results::metrics::impact::Overlap;

/// The faults that explain an overlap. Runs without checkers have them too.
#[derive(Debug, Default)]
struct Faults {
    now: Nanos,
    /// From when to when the clock of a server is wrong.
    clocks: Vec<(Nanos, Nanos)>,
    /// The cluster of each running server, and the one that was seen last.
    clusters: BTreeMap<NodeIndex, u64>,
    cluster: Option<u64>,
    replaced_at: Option<Nanos>,
}

impl Faults {
    fn is_split(&self) -> bool {
        self.clusters.values().any(|it| Some(*it) != self.cluster)
    }

    fn observe(&mut self, Moment { at, node }: Moment, fact: &ServerFact) {
        self.now = at;
        let mut is_replaced = matches!(fact, ServerFact::Restored { .. });
        if let ServerFact::InCluster(cluster) = *fact {
            self.clusters.insert(node, cluster);
            is_replaced = self.cluster.replace(cluster).is_some_and(|it| it != cluster);
        } else if matches!(fact, ServerFact::Ended) {
            is_replaced = self.is_split();
            self.clusters.remove(&node);
            self.cluster = self.clusters.values().next().copied().or(self.cluster);
        }
        if is_replaced {
            self.replaced_at = Some(at);
        }
    }
}

impl Circumstances for Faults {
    fn is_replaced(&self, began: Nanos) -> bool {
        self.is_split() || self.replaced_at.is_some_and(|at| at >= began)
    }

    fn has_wrong_clock(&self, since: Nanos) -> bool {
        self.clocks.iter().any(|(from, until)| *from <= self.now && since <= *until)
    }
}

#[derive(Debug)]
pub(super) struct Overlaps {
    keys: Vec<String>,
    holders: Holders,
    faults: Faults,
    /// By lock, the position in `all` of the overlap that goes on.
    open: BTreeMap<u32, usize>,
    all: Vec<Overlap>,
}

impl Overlaps {
    pub(super) fn new(scenario: &Scenario, plan: &Servers) -> Self {
        let clocks = (0..).zip(&scenario.faults).filter_map(|(index, fault)| {
            let FaultKind::Clock { nodes, drift_ppm, .. } = &fault.kind else { return None };
            let until = if *drift_ppm == 0 { fault.at } else { fault.until.unwrap_or(Nanos::MAX) };
            let is_of_server =
                plan.role_fault(index).is_some() || nodes.iter().any(|it| *it < plan.hosts());
            is_of_server.then_some((fault.at, until))
        });
        let faults = Faults { clocks: clocks.collect(), ..Faults::default() };
        Self {
            keys: plan.keys.clone(),
            holders: Holders::new(plan),
            faults,
            open: BTreeMap::new(),
            all: Vec::new(),
        }
    }

    pub(super) fn observe(&mut self, moment: Moment, fact: &ServerFact) {
        let Self { holders, faults, all, .. } = self;
        faults.observe(moment, fact);
        let Some(lock) = holders.observe(moment, fact) else { return };
        let (at, limit) = (moment.at, holders.limit(lock));
        if let Some(index) = self.open.remove(&lock) {
            all[index].until = at / 1_000;
        }
        let mut workers: Vec<_> = holders.workers(lock).collect();
        if workers.len() <= limit {
            return;
        }
        workers.order_by_key(|it| it.since);
        let cause = workers.iter().find_map(|it| holders.cause(lock, it, at, faults));
        self.open.insert(lock, all.len());
        all.push(Overlap {
            key: self.keys[lock as usize].clone(),
            limit,
            hosts: workers.iter().map(|it| it.host).collect(),
            from: at / 1_000,
            until: at / 1_000,
            cause: cause.filter(|_| !holders.is_broken(lock, at, faults)),
        });
    }

    pub(super) fn finish(mut self, now: Nanos) -> Vec<Overlap> {
        self.open.values().for_each(|index| self.all[*index].until = now / 1_000);
        self.all
    }
}
