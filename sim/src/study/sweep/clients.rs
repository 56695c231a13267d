//! What a sweep and a comparison keep of the clients of one run.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::{count, seconds};
use crate::results::metrics::Writes;
use crate::scenario::Measure;

/// The figures of a run with servers. Rows of older sweeps lack them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ClientFigures {
    /// After each loss of a leader, the time until any client wrote again.
    writes_again_s: Vec<Option<f64>>,
    zones: Vec<Zone>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Zone {
    name: String,
    /// The keys of the figures that are only lower bounds.
    unresolved: Vec<String>,
    #[serde(flatten)]
    figures: BTreeMap<String, f64>,
}

impl ClientFigures {
    pub(crate) fn of(writes: &Writes) -> Self {
        let mut zones = Vec::new();
        for zone in writes.impact.zones.iter().filter(|zone| !zone.measures.is_empty()) {
            let (mut figures, mut unresolved) = (BTreeMap::new(), Vec::new());
            for measure in &zone.measures {
                let reading = writes.impact.reading(*measure, Some(&zone.name), None);
                figures.insert(measure.json_key(), reading.number(*measure));
                unresolved.extend(reading.unresolved.then(|| measure.json_key()));
            }
            zones.push(Zone { name: zone.name.clone(), unresolved, figures });
        }
        Self { writes_again_s: writes.again.iter().map(|it| it.map(seconds)).collect(), zones }
    }

    /// The figures of the zones by name, such as `zone.a.dns_dead`.
    pub(crate) fn samples(&self) -> Vec<(String, Vec<Option<f64>>)> {
        let mut samples = Vec::new();
        for Zone { name, unresolved, figures } in &self.zones {
            let measures = Measure::ALL
                .iter()
                .filter_map(|it| Some((it.key(), *figures.get(&it.json_key())?)));
            for (key, value) in measures.chain([(UNRESOLVED, count(unresolved.len()))]) {
                samples.push((format!("zone.{name}.{key}"), vec![Some(value)]));
            }
        }
        samples
    }

    /// The same, and the failover time of each lost leader. A comparison leaves that out: seeds without a loss have no pair.
    pub(super) fn all_samples(&self) -> Vec<(String, Vec<Option<f64>>)> {
        let mut samples = self.samples();
        if !self.writes_again_s.is_empty() {
            samples.push(("writes_again".into(), self.writes_again_s.clone()));
        }
        samples
    }
}

/// The sample that counts a zone's figures that are only lower bounds.
pub(super) const UNRESOLVED: &str = "unresolved";
