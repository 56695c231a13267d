//! Compares each answer about a service with the true state of its instances.

use std::collections::BTreeMap;

use uwasa_core::collections::CollectTree as _;
use uwasa_sim_scenario::{LookupKind, Measure, Nanos, NodeIndex, Servers};

use super::outages::{Collector, Request, Symptom, Track};
use super::{Reaches, failure};
use crate::fact::{CallResult, Health, HostState, Lookup, Moment, ServerFact};

#[derive(Clone, Copy, Debug)]
struct Instance {
    /// The truth.
    health: Health,
    /// The catalog had it, and has it no more.
    deregistered: bool,
}

#[derive(Debug)]
pub(super) struct Lookups {
    names: Vec<String>,
    /// For each service, by host.
    instances: Vec<BTreeMap<NodeIndex, Instance>>,
    /// For each host, whether it runs without an agent.
    agentless: Vec<bool>,
    /// By host, client and service, in the order of [`Measure::of_lookups`].
    tracks: BTreeMap<(NodeIndex, u32, u32), [Track; 4]>,
}

impl Lookups {
    pub(super) fn new(plan: &Servers, hosts: usize) -> Self {
        let new =
            |host: &NodeIndex| (*host, Instance { health: Health::Critical, deregistered: false });
        Self {
            names: plan.services.iter().map(|it| it.name.clone()).collect(),
            instances: plan
                .services
                .iter()
                .map(|it| it.on.iter().map(new).collect_tree())
                .collect(),
            agentless: vec![false; hosts],
            tracks: BTreeMap::new(),
        }
    }

    /// Follows the ground truth.
    pub(super) fn observe(&mut self, Moment { node, .. }: Moment, fact: &ServerFact) {
        if let ServerFact::Instance { service, health } = fact
            && let Some(instance) = self.instances[*service as usize].get_mut(&node)
        {
            instance.health = *health;
        } else if let ServerFact::Listed { service, host, health } = fact
            && let Some(instance) = self.instances[*service as usize].get_mut(host)
        {
            instance.deregistered = health.is_none();
        } else if let ServerFact::Host(state) = fact {
            self.agentless[node as usize] = *state == HostState::Down;
        }
    }

    /// A lookup of `client` that was under way since `began` is over.
    pub(super) fn judge(
        &mut self,
        Moment { at, node }: Moment,
        lookup: &Lookup,
        client: u32,
        began: Nanos,
        reaches: Reaches<'_>,
        collector: &mut Collector,
    ) {
        if lookup.result == CallResult::Interrupted {
            return;
        }
        let error = failure(&lookup.result);
        let flaws = error.is_none().then(|| self.flaws(lookup, &|host| reaches(node, host)));
        let new = |measure| Track::new(measure, Some(lookup.service), node, client);
        let [content @ .., failed] = self
            .tracks
            .entry((node, client, lookup.service))
            .or_insert_with(|| Measure::of_lookups(lookup.kind == LookupKind::Dns).map(new));
        if collector.is_left_over(failed, began) {
            return;
        }
        if !lookup.cached {
            let request = Request { began, took: Some(at - began), has_failed: error.is_some() };
            collector.count(
                failed,
                Measure::lookup_latency(lookup.kind == LookupKind::Dns),
                request,
            );
        }
        let Some(flaws) = flaws else {
            content.iter_mut().for_each(|track| track.lose_sight(began));
            failed.suffer(began, at, Symptom { instance: None, error });
            return;
        };
        collector.recover(failed, at);
        for (track, instances) in content.iter_mut().zip(flaws) {
            if instances.is_empty() {
                collector.recover(track, at);
            } else {
                track.get_wrong_answer(at, &instances);
            }
        }
    }

    /// The dead and the unreachable instances in an answer, and those that it withholds.
    fn flaws(&self, lookup: &Lookup, reaches: &dyn Fn(NodeIndex) -> bool) -> [Vec<NodeIndex>; 3] {
        let [mut dead, mut unreachable, mut withheld] = [const { Vec::new() }; 3];
        for (&host, instance) in &self.instances[lookup.service as usize] {
            // An agent that left has withdrawn its instances on purpose.
            let has_left = instance.deregistered && self.agentless[host as usize];
            let flaw = match (lookup.instances.binary_search(&host).is_ok(), instance.health) {
                (true, Health::Critical) => &mut dead,
                (true, _) if !reaches(host) => &mut unreachable,
                (false, Health::Passing) if !has_left && reaches(host) => &mut withheld,
                _ => continue,
            };
            flaw.push(host);
        }
        [dead, unreachable, withheld]
    }

    /// The clients on `host` stop.
    pub(super) fn interrupt(&mut self, host: NodeIndex, collector: &mut Collector) {
        let on_host = self.tracks.range_mut((host, 0, 0)..=(host, u32::MAX, u32::MAX));
        on_host.flat_map(|(_, tracks)| tracks).for_each(|track| collector.interrupt(track));
    }

    /// The run is over. Returns the names of the services.
    pub(super) fn finish(self, collector: &mut Collector) -> Vec<String> {
        self.tracks.into_values().flatten().for_each(|track| collector.abandon(track));
        self.names
    }
}
