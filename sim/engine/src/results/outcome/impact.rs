//! The impact on clients over all seeds, and the words for it that the terminal, the report and `sim why` share.

use serde::Serialize;
use serde::ser::SerializeMap as _;
use uwasa_core::collections::Order as _;
use uwasa_sim_base::{PPM, trimmed};
use uwasa_sim_scenario::{Measure, NO_REGION, NodeIndex, Scale, Scenario, named, short};

use super::{Quantiles, latency};
use crate::results::metrics::Writes;
use crate::results::metrics::impact::{HolderStop, LostLock, Reading, SessionCause};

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

impl Reading {
    /// `61.2 s`, `≥ 61.2 s`, `4.2 ms`, `2`, `2 of 5`, `0.3 %` or `no data`.
    pub(crate) fn words(self, measure: Measure) -> String {
        match measure.scale() {
            _ if self.is_missing => "no data".into(),
            Scale::Count => self.value.to_string(),
            Scale::Share if measure == Measure::ClientsAffected => {
                format!("{} of {}", self.value * self.out_of / u64::from(PPM), self.out_of)
            }
            Scale::Share => format!("{} %", trimmed(self.value as f64 / 1e4, 4)),
            Scale::Latency => latency(self.number(measure)),
            Scale::Outage if self.unresolved => format!("≥ {}", length(self.value)),
            Scale::Outage => length(self.value),
        }
    }

    /// The same for a table, which shows no time where there was no outage.
    pub fn cell(self, measure: Measure) -> String {
        if self.is_negligible { "none".into() } else { self.words(measure) }
    }
}

/// A length of time in microseconds, with at least two significant digits from 10 ms on.
pub fn length(micros: u64) -> String {
    let decimals = match micros {
        0 => 0,
        1..100_000 => 3,
        100_000..10_000_000 => 2,
        _ => 1,
    };
    format!("{:.decimals$} s", micros as f64 / 1e6)
}

impl HolderStop {
    /// Why the holder stopped, with the holder as "it".
    pub fn words(&self) -> String {
        match self {
            Self::HostOff => "its host went down".into(),
            Self::NoAgent => "its agent exited".into(),
            Self::NotRenewed => "it could not renew its session for a whole TTL".into(),
            Self::MonitorFailed(error) => {
                format!("its watch on the key failed ({})", short(error, 60))
            }
            Self::Revoked => "it saw that the lock was gone".into(),
            Self::Finished => "it finished, unaware of the loss".into(),
        }
    }
}

impl SessionCause {
    /// Why the session ended.
    pub fn words(&self) -> String {
        match self {
            Self::Destroyed => "its client destroyed it".into(),
            Self::Expired => "its TTL expired".into(),
            Self::NodeGone => "its node was deregistered".into(),
            Self::CheckRemoved(check) => format!("{} was deregistered", named(check)),
            Self::CheckCritical(check) => format!("{} became critical", named(check)),
        }
    }
}

impl LostLock {
    /// Why it was lost: what happened to the holder and to its session, in order of time.
    pub fn why(&self) -> String {
        let stopped = self.stopped.as_ref().map(|(at, stop)| (*at, stop.words()));
        let ended = self.session_ended.as_ref();
        let ended =
            ended.map(|(at, cause)| (*at, format!("its session ended because {}", cause.words())));
        let mut steps: Vec<(u64, String)> = ended.into_iter().chain(stopped).collect();
        steps.order_by_key(|(at, _)| *at);
        if steps.first().is_none_or(|(at, _)| *at > self.at) {
            steps.insert(0, (self.at, "the servers freed the key".into()));
        }
        let step = |(at, text): (u64, String)| match at - self.at {
            0 => text,
            later => format!("{} later {text}", length(later)),
        };
        let mut text = steps.into_iter().map(step).collect::<Vec<_>>().join("; ");
        if self.stopped.is_none() {
            text.push_str("; it still worked when the run ended");
        }
        text
    }

    /// Who lost it when, and who got it next. `host` describes a host.
    pub fn movement(&self, host: impl Fn(u32) -> String) -> String {
        let next = self.next.map_or("nobody acquired it again".to_owned(), |(_, next)| {
            format!("{} acquired it {} later", host(next), length(self.handover))
        });
        format!(
            "{} lost \"{}\" at {}, and {next}",
            host(self.host),
            named(&self.key),
            length(self.at)
        )
    }
}
