//! What clients experience, by zone: outages, latency, lost locks and wrong answers about services.

mod instances;
mod leadership;
mod locks;
mod lookups;
mod outages;
mod overlaps;
#[cfg(test)]
mod tests;
mod watches;

use std::collections::BTreeMap;

use uwasa_sim_scenario::{Connection, Measure, Nanos, NodeIndex, Scenario, Servers};

use self::instances::Instances;
use self::leadership::Leadership;
use self::locks::Locks;
use self::lookups::Lookups;
use self::outages::{Collector, Request, Symptom, Track};
use self::watches::Watches;
use super::failover::Outages;
use crate::fact::{Call, CallKind, CallResult, HostState, Moment, ServerFact};
use crate::results::metrics::Writes;
use crate::results::metrics::impact::{Impact, Zone};

/// A request that succeeds at once but takes this long is an outage too.
const SLOW: Nanos = 1_000_000_000;

/// The time for a cut link to break and for a dial to time out.
const REROUTE: Nanos = 10_000_000_000;

/// The longest that an agent holds a request while it looks for a leader.
const fn held_max(plan: &Servers) -> Nanos {
    plan.agent.rpc_hold_timeout.saturating_add(REROUTE)
}

/// Whether TCP connections between two hosts work.
pub(crate) type Reaches<'a> = &'a dyn Fn(NodeIndex, NodeIndex) -> bool;

/// Measures the clients of one run.
#[derive(Debug)]
pub(crate) struct Availability {
    leaders: Outages,
    leadership: Leadership,
    connections: Vec<Connection>,
    collector: Collector,
    /// The clients that write or read, by host and client.
    key_users: BTreeMap<(NodeIndex, u32), Track>,
    /// For each host, since when its clients run without interruption; `None`: it is off or paused.
    running_since: Vec<Option<Nanos>>,
    watches: Watches,
    instances: Instances,
    lookups: Lookups,
    locks: Locks,
    overlaps: overlaps::Overlaps,
}

impl Availability {
    pub(crate) fn new(scenario: &Scenario, plan: &Servers) -> Self {
        let zone_of: Vec<u16> = scenario.nodes.iter().map(|node| node.region).collect();
        let zone = |name: &String| Zone { name: name.clone(), ..Zone::default() };
        let mut zones: Vec<Zone> = scenario.network.regions.iter().map(zone).collect();
        for probe in plan.probes() {
            for host in probe.hosts {
                let Zone { measures, clients, .. } =
                    &mut zones[usize::from(zone_of[*host as usize])];
                *clients += u64::from(probe.measure == Measure::ClientsAffected);
                if let Err(index) = measures.binary_search(&probe.measure) {
                    measures.insert(index, probe.measure);
                }
            }
        }
        let faults = scenario.faults.iter().map(|fault| fault.at);
        let first_fault = faults.chain(plan.actions.iter().map(|action| action.at)).min();
        Self {
            leaders: Outages::new(plan.election),
            leadership: Leadership::default(),
            connections: plan.connections(),
            watches: Watches::new(plan, zone_of.len()),
            instances: Instances::new(plan),
            running_since: vec![None; zone_of.len()],
            lookups: Lookups::new(plan, zone_of.len()),
            locks: Locks::new(plan, zone_of.clone()),
            overlaps: overlaps::Overlaps::new(scenario, plan),
            collector: Collector::new(
                zones,
                zone_of,
                first_fault,
                held_max(plan),
                scenario.duration,
            ),
            key_users: BTreeMap::new(),
        }
    }

    pub(crate) fn observe(&mut self, moment: Moment, fact: &ServerFact, reaches: Reaches<'_>) {
        self.leaders.observe(moment, fact);
        self.leadership.observe(moment, fact, self.collector.first_fault);
        self.locks.observe(moment, fact);
        self.overlaps.observe(moment, fact);
        self.lookups.observe(moment, fact);
        self.watches.observe(moment, fact);
        self.instances.observe(moment, fact, self.collector.first_fault);
        if let ServerFact::Host(state) = fact {
            self.on_host(moment, *state);
        }
        let Some(&Some(since)) = self.running_since.get(moment.node as usize) else { return };
        self.watches.judge(moment, fact, since, &mut self.collector);
        if let ServerFact::Call(call) = fact {
            self.on_call(moment, call, call.began.max(since));
        }
        if let ServerFact::Lookup(lookup) = fact {
            let (client, began) = (self.client_of(lookup.client), lookup.began.max(since));
            self.lookups.judge(moment, lookup, client, began, reaches, &mut self.collector);
        }
    }

    /// A client whose own host is off or paused asks nothing, so that time is no outage.
    fn on_host(&mut self, Moment { at, node }: Moment, state: HostState) {
        let Some(since) = self.running_since.get_mut(node as usize) else { return };
        if !matches!(state, HostState::Off | HostState::Paused) {
            since.get_or_insert(at);
        } else if since.take().is_some() {
            for (_, track) in self.key_users.range_mut((node, 0)..=(node, u32::MAX)) {
                self.collector.interrupt(track);
            }
            self.lookups.interrupt(node, &mut self.collector);
            self.watches.interrupt(node, &mut self.collector);
        }
    }

    /// The connections of an open loop count as one client.
    fn client_of(&self, connection: u32) -> u32 {
        self.connections.get(connection as usize).map_or(connection, |it| it.client)
    }

    fn on_call(&mut self, Moment { at, node }: Moment, call: &Call, began: Nanos) {
        let (client, is_write) = (self.client_of(call.client), call.kind == CallKind::Write);
        let (outage, latency) = if is_write {
            (Measure::WritesUnavailable, Measure::WriteLatency)
        } else {
            (Measure::ReadsUnavailable, Measure::ReadLatency)
        };
        let track = self
            .key_users
            .entry((node, client))
            .or_insert_with(|| Track::new(outage, None, node, client));
        if self.collector.is_left_over(track, began) {
            return;
        }
        let error = failure(&call.result);
        if call.result != CallResult::Interrupted {
            let request = Request { began, took: Some(at - began), has_failed: error.is_some() };
            self.collector.count(track, latency, request);
        }
        if error.is_some() || at - began >= SLOW || track.is_open() {
            track.suffer(began, at, Symptom { instance: None, error });
        } else if is_write && track.is_proven() {
            let zone = self.collector.zone_of(node);
            zone.slowest_write = zone.slowest_write.max((at - began) / 1_000);
        }
        if call.result == CallResult::Ok {
            self.collector.recover(track, at);
        }
    }

    /// The run has ended at `now`.
    pub(crate) fn finish(mut self, now: Nanos) -> Writes {
        self.key_users.into_values().for_each(|track| self.collector.abandon(track));
        let services = self.lookups.finish(&mut self.collector);
        self.watches.finish(&mut self.collector);
        self.instances.finish(&services, &mut self.collector);
        let mut writes = self.leaders.finish();
        (writes.without_leader, writes.has_leader) = self.leadership.finish(now);
        writes.latencies = std::mem::take(&mut self.collector.latencies);
        let (mut zones, outages) = self.collector.finish(&services);
        // A zone whose clients only waited for a lock has lost none. If nobody ever held one, that says nothing.
        for zone in zones.iter_mut().filter(|_| !self.locks.was_acquired) {
            let of_locks = [Measure::LocksLost, Measure::LockHandover];
            zone.unsampled.extend(of_locks.into_iter().filter(|it| zone.measures.contains(it)));
        }
        writes.impact = Impact {
            zones,
            outages,
            locks_lost: self.locks.finish(now),
            overlaps: self.overlaps.finish(now),
        };
        writes
    }
}

/// The error that a client saw. A request that was interrupted has neither failed nor succeeded.
fn failure(result: &CallResult) -> Option<&str> {
    match result {
        CallResult::Ok | CallResult::Interrupted => None,
        CallResult::Timeout => Some("timeout"),
        CallResult::Error(text) => Some(text),
        CallResult::NoAgent => Some("no agent runs on the host"),
    }
}
