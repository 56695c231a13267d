//! The impact on clients over all seeds.

use serde::Serialize;
use serde::ser::SerializeMap as _;
use uwasa_core::collections::Order as _;
use uwasa_sim_engine::results::metrics::Writes;
use uwasa_sim_engine::results::metrics::impact::Reading;
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_scenario::{Measure, NO_REGION, NodeIndex, Scenario, named};

/// What the clients in one zone experienced, over seeds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ZoneFigures {
    /// The name of the region.
    pub name: String,
    /// Each measure that the zone has clients for, with the readings of all seeds in ascending order.
    pub readings: Vec<(Measure, Vec<Reading>)>,
}

impl ZoneFigures {
    /// The zones that have clients, in the order of the scenario.
    pub(super) fn all(seeds: &[Writes]) -> Vec<Self> {
        let zones = seeds.first().into_iter().flat_map(|seed| &seed.impact.zones);
        let over_seeds = |measure: Measure, zone: &str| {
            let read = |seed: &Writes| seed.impact.reading(measure, Some(zone), None);
            let mut readings: Vec<Reading> = seeds.iter().map(read).collect();
            readings.order_by_key(|it| (it.value, it.unresolved));
            (measure, readings)
        };
        zones
            .filter(|zone| !zone.measures.is_empty())
            .map(|zone| Self {
                name: zone.name.clone(),
                readings: zone.measures.iter().map(|it| over_seeds(*it, &zone.name)).collect(),
            })
            .collect()
    }

    /// The median and the worst reading; `None`: the zone has no client for this measure.
    pub fn median_and_worst(&self, measure: Measure) -> Option<[Reading; 2]> {
        let (_, all) = self.readings.iter().find(|(known, _)| *known == measure)?;
        let mut all = all.clone();
        all.order_by_key(|it| it.severity(measure));
        Some([*all.get(all.len().checked_sub(1)? / 2)?, *all.last()?])
    }

    /// `zone a`, or `worst client` in a scenario without regions.
    pub fn heading(&self) -> String {
        if self.name == NO_REGION {
            "worst client".into()
        } else {
            format!("zone {}", named(&self.name))
        }
    }
}

/// `host7 (zone a)`, or `host7` in a scenario without regions.
pub fn host_in_zone(scenario: &Scenario, host: NodeIndex) -> String {
    let (name, regions) = (scenario.node_label(host), &scenario.network.regions);
    match scenario.nodes.get(host as usize).filter(|_| regions.len() > 1) {
        Some(node) => format!("{name} (zone {})", named(&regions[usize::from(node.region)])),
        None => name,
    }
}

impl Serialize for ZoneFigures {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Figure {
            #[serde(flatten)]
            quantiles: Quantiles,
            unresolved: usize,
        }
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("name", &self.name)?;
        for (measure, readings) in &self.readings {
            let quantiles = Quantiles::of(readings.iter().map(|it| it.sample(*measure)));
            let unresolved = readings.iter().filter(|it| it.unresolved).count();
            map.serialize_entry(&measure.json_key(), &Figure { quantiles, unresolved })?;
        }
        map.end()
    }
}

/// How to read the times in a table of zones.
pub const LONGEST: &str = "Each time is the longest uninterrupted period for one client";

impl ZoneFigures {
    /// The headlines that at least one of the zones has.
    pub fn headlines(zones: &[Self]) -> Vec<Measure> {
        let has = |it: &Measure| zones.iter().any(|zone| zone.median_and_worst(*it).is_some());
        Measure::headlines().filter(has).collect()
    }
}
