//! What clients experience, by zone: waits for writes, lost locks and wrong answers about services.

mod locks;
mod lookups;
mod outages;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use self::locks::Locks;
use self::lookups::Lookups;
use self::outages::{Collector, Symptom, Track};
use super::failover::Outages;
use crate::engine::fact::{Call, CallKind, CallResult, HostState, Moment, ServerFact};
use crate::results::metrics::Writes;
use crate::results::metrics::impact::{Impact, Zone};
use crate::scenario::{Measure, Nanos, NodeIndex, Scenario, Servers};

/// A write that succeeds at once but takes this long is an outage too.
const SLOW_WRITE: Nanos = 1_000_000_000;

/// Whether TCP connections between two hosts work.
pub(crate) type Reaches<'a> = &'a dyn Fn(NodeIndex, NodeIndex) -> bool;

/// Measures the clients of one run.
#[derive(Debug)]
pub(crate) struct Availability {
    leaders: Outages,
    zones: Vec<Zone>,
    collector: Collector,
    /// By host and client.
    writers: BTreeMap<(NodeIndex, u32), Track>,
    /// For each host, since when its clients run without interruption; `None`: it is off or paused.
    running_since: Vec<Option<Nanos>>,
    lookups: Lookups,
    locks: Locks,
}

impl Availability {
    pub(crate) fn new(scenario: &Scenario, plan: &Servers) -> Self {
        let zone_of: Vec<u16> = scenario.nodes.iter().map(|node| node.region).collect();
        let zone = |name: &String| Zone { name: name.clone(), ..Zone::default() };
        let mut zones: Vec<Zone> = scenario.network.regions.iter().map(zone).collect();
        for probe in plan.probes() {
            for host in probe.hosts {
                let measures = &mut zones[usize::from(zone_of[*host as usize])].measures;
                if let Err(index) = measures.binary_search(&probe.measure) {
                    measures.insert(index, probe.measure);
                }
            }
        }
        let faults = scenario.faults.iter().map(|fault| fault.at);
        let first_fault = faults.chain(plan.actions.iter().map(|action| action.at)).min();
        Self {
            leaders: Outages::default(),
            zones,
            running_since: vec![None; zone_of.len()],
            lookups: Lookups::new(plan, zone_of.len()),
            locks: Locks::new(plan, zone_of.clone()),
            collector: Collector::new(zone_of, first_fault),
            writers: BTreeMap::new(),
        }
    }

    pub(crate) fn observe(&mut self, moment: Moment, fact: &ServerFact, reaches: Reaches<'_>) {
        self.leaders.observe(moment, fact);
        self.locks.observe(moment, fact);
        self.lookups.observe(moment, fact);
        if let ServerFact::Host(state) = fact {
            self.on_host(moment, *state);
        }
        let Some(&Some(since)) = self.running_since.get(moment.node as usize) else { return };
        if let ServerFact::Call(call @ Call { kind: CallKind::Write, .. }) = fact {
            self.on_write(moment, call, call.began.max(since));
        }
        if let ServerFact::Lookup(lookup) = fact {
            let began = lookup.began.max(since);
            self.lookups.judge(moment, lookup, began, reaches, &mut self.collector);
        }
    }

    /// A client whose own host is off or paused asks nothing, so that time is no outage.
    fn on_host(&mut self, Moment { at, node }: Moment, state: HostState) {
        let Some(since) = self.running_since.get_mut(node as usize) else { return };
        if !matches!(state, HostState::Off | HostState::Paused) {
            since.get_or_insert(at);
        } else if since.take().is_some() {
            for (_, track) in self.writers.range_mut((node, 0)..=(node, u32::MAX)) {
                self.collector.interrupt(track);
            }
            self.lookups.interrupt(node, &mut self.collector);
        }
    }

    fn on_write(&mut self, Moment { at, node }: Moment, call: &Call, began: Nanos) {
        let new = || Track::new(Measure::WritesUnavailable, None, node, call.client);
        let track = self.writers.entry((node, call.client)).or_insert_with(new);
        let error = failure(&call.result);
        if error.is_some() || at - began >= SLOW_WRITE || track.is_open() {
            track.suffer(began, at, Symptom { instance: None, error });
        } else if track.is_proven() {
            let zone = &mut self.zones[usize::from(self.collector.zone_of(node))];
            zone.slowest_write = zone.slowest_write.max((at - began) / 1_000);
        }
        if call.result == CallResult::Ok {
            self.collector.recover(track, at);
        }
    }

    /// The run has ended at `now`.
    pub(crate) fn finish(mut self, now: Nanos) -> Writes {
        self.writers.into_values().for_each(|track| self.collector.abandon(track));
        let services = self.lookups.finish(&mut self.collector);
        let outages = self.collector.finish(&services);
        let mut writes = self.leaders.finish();
        writes.impact = Impact { zones: self.zones, outages, locks_lost: self.locks.finish(now) };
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
