//! What a sweep and a comparison keep of the clients of one run.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uwasa_sim_base::seconds;
use uwasa_sim_engine::results::Run;
use uwasa_sim_engine::results::metrics::Writes;
use uwasa_sim_scenario::{Measure, Spec};
use uwasa_sim_summary::outcome::RouteFigures;

/// The figures of a run with servers. Rows of older sweeps lack them.
#[derive(Serialize, Deserialize)]
pub(crate) struct ClientRow {
    /// After each loss of a leader, the time until any client wrote again.
    pub(super) writes_again_s: Vec<Option<f64>>,
    pub(super) zones: Vec<Zone>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Zone {
    pub(super) name: String,
    /// The keys of the figures that are only lower bounds.
    pub(super) unresolved: Vec<String>,
    /// `None`: the run has no sample of it.
    #[serde(flatten)]
    pub(super) figures: BTreeMap<String, Option<f64>>,
}

impl ClientRow {
    pub(crate) fn of(writes: &Writes) -> Self {
        let mut zones = Vec::new();
        for zone in writes.impact.zones.iter().filter(|zone| !zone.measures.is_empty()) {
            let (mut figures, mut unresolved) = (BTreeMap::new(), Vec::new());
            for measure in &zone.measures {
                let reading = writes.impact.reading(*measure, Some(&zone.name), None);
                figures.insert(measure.json_key(), reading.sample(*measure));
                unresolved.extend(reading.unresolved.then(|| measure.json_key()));
            }
            zones.push(Zone { name: zone.name.clone(), unresolved, figures });
        }
        Self { writes_again_s: writes.again.iter().map(|it| it.map(seconds)).collect(), zones }
    }
}

impl ClientRow {
    /// Whether each kind of client had a result in some zone; `None`: there are no clients.
    pub(super) fn is_answered(&self) -> Option<bool> {
        // These figures have no sample unless a request of their kind has succeeded.
        const WITNESSES: [Measure; 6] = [
            Measure::WriteLatency,
            Measure::ReadLatency,
            Measure::DnsLatency,
            Measure::HttpLatency,
            Measure::WatchesUnavailable,
            Measure::LocksLost,
        ];
        let of_kind = |measure| {
            let samples = self.zones.iter().filter_map(|zone| zone.sample(measure));
            samples.map(|it| it.is_some()).max()
        };
        WITNESSES.into_iter().filter_map(of_kind).min()
    }
}

impl Zone {
    /// `None`: the zone has no clients for this measure. `Some(None)`: the run has no sample of it.
    pub(super) fn sample(&self, measure: Measure) -> Option<Option<f64>> {
        let key = measure.json_key();
        // Earlier releases stored a missing sample as an unresolved zero.
        Some(self.figures.get(&key)?.filter(|it| *it > 0.0 || !self.unresolved.contains(&key)))
    }
}

/// One group of clients that send requests to other datacenters.
#[derive(Serialize, Deserialize)]
pub(super) struct RouteRow {
    /// `eu.us.put` or `eu.us+asia.dns_failover`; `eu.us.put_2` for a second group of the same kind.
    pub(super) name: String,
    pub(super) requests: u64,
    pub(super) failed: u64,
    pub(super) slowest_answer_s: Option<f64>,
    /// This and the following times are zero if no request failed, so that every seed has a value to compare.
    pub(super) slowest_failure_s: f64,
    pub(super) outage_s: f64,
    /// The outage had not ended, so its length is a lower bound.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) unresolved: bool,
    pub(super) recovery_s: Option<f64>,
}

impl RouteRow {
    pub(super) fn all(spec: &Spec, run: &Run) -> Vec<Self> {
        let (mut rows, mut seen) = (Vec::new(), BTreeMap::new());
        for (from, routes) in spec.datacenters.iter().zip(&run.routes) {
            for (group, route) in from.servers().iter().flat_map(|it| &it.remote).zip(routes) {
                let to = group.datacenters.iter().map(|to| spec.datacenters[*to].name.as_str());
                let verb = RouteFigures::verb(group).to_lowercase().replace(' ', "_");
                let name = format!("{}.{}.{verb}", from.name, Vec::from_iter(to).join("+"));
                let nth = *seen.entry(name.clone()).and_modify(|it| *it += 1).or_insert(1);
                rows.push(Self {
                    name: if nth == 1 { name } else { format!("{name}_{nth}") },
                    requests: route.requests,
                    failed: route.failed,
                    slowest_answer_s: route.slowest_answer.map(seconds),
                    slowest_failure_s: route.slowest_failure.map_or(0.0, seconds),
                    outage_s: seconds(route.outage),
                    unresolved: route.is_unresolved,
                    recovery_s: route
                        .recovery
                        .or((route.failed == 0).then_some(0))
                        .filter(|_| !route.never_recovered)
                        .map(seconds),
                });
            }
        }
        rows
    }
}
