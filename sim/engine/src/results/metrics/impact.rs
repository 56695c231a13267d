//! What the clients in each zone experienced in one run. Times are in microseconds, as in the history that stores it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uwasa_sim_base::PPM;
use uwasa_sim_scenario::{Measure, NodeIndex, Objective, P99, Scale};

use super::Requests;
use crate::results::statistic::Sample;

/// An outage of fewer microseconds is shown as none, and its client does not count as affected.
const NEGLIGIBLE: u64 = 100_000;

/// The impact of a run's faults on its clients.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Impact {
    /// One entry per region of the scenario.
    pub zones: Vec<Zone>,
    /// In order of their start.
    pub outages: Vec<Outage>,
    /// In order of time.
    pub locks_lost: Vec<LostLock>,
    /// In order of their start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub overlaps: Vec<Overlap>,
}

/// A region, as its clients saw the run.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Zone {
    /// The name of the region.
    pub name: String,
    /// What it has clients for.
    pub measures: Vec<Measure>,
    /// The longest wait of a writer, also if it was too short to be an [`Outage`].
    pub slowest_write: u64,
    /// Its clients that write, read, watch or look up.
    pub(crate) clients: u64,
    /// Those that had an outage.
    pub(crate) affected: u64,
    /// By the measure of their latency.
    pub requests: BTreeMap<Measure, Requests>,
    /// By service, the fewest passing instances that a watcher saw.
    pub(crate) fewest_instances: BTreeMap<String, u64>,
    /// The measures of outages and locks for which its clients never had a result, such as wrong answers without any answer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unsampled: Vec<Measure>,
}

/// A period in which clients in a zone could not write, read or watch, or got wrong answers about a service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Outage {
    /// Its position in [`Impact::zones`].
    pub zone: u16,
    /// What was wrong.
    pub measure: Measure,
    /// The service; empty for writes, reads and watches.
    pub service: String,
    /// When the first client was affected.
    pub from: u64,
    /// When the last one recovered.
    pub until: u64,
    /// A client had not recovered when it stopped or the run ended, so the times are lower bounds.
    pub unresolved: bool,
    /// How many clients were affected.
    pub clients: u32,
    /// The longest time for one of them.
    pub longest: u64,
    /// The host of that client.
    pub host: NodeIndex,
    /// The host of the first instance that it was wrongly given or not given.
    pub instance: Option<NodeIndex>,
    /// The same in its last wrong answer: the instance that kept the outage going.
    pub last_instance: Option<NodeIndex>,
    /// The first error that it got; empty if there was none.
    pub error: String,
    /// If the wrong answers were about several instances, the period of each, in order of their start. Histories of 0.2.0 and
    /// earlier have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub instances: Vec<InstanceOutage>,
}

/// The part of an [`Outage`] in which the answers to one client were wrong about one instance.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct InstanceOutage {
    /// The host of the instance.
    pub instance: NodeIndex,
    /// The host of the client that was wrong about the instance for longest.
    pub host: NodeIndex,
    pub from: u64,
    pub until: u64,
    /// The answers were still wrong when the client stopped or the run ended.
    pub unresolved: bool,
}

/// A lock that was taken from its holder, or that the holder had to give up.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LostLock {
    /// The key.
    pub key: String,
    /// The holder's host.
    pub host: NodeIndex,
    /// The position of that host's region in [`Impact::zones`].
    pub zone: u16,
    /// When it had acquired the lock.
    pub acquired: u64,
    /// When it lost it: the holder stopped working, or the servers freed the key.
    pub at: u64,
    /// When and why the holder stopped working; `None`: it still worked at the end of the run.
    pub stopped: Option<(u64, HolderStop)>,
    /// When and why the leader ended its session.
    pub session_ended: Option<(u64, SessionCause)>,
    /// The lock delay of that session.
    pub lock_delay: u64,
    /// When the lock was next acquired, and on which host.
    pub next: Option<(u64, NodeIndex)>,
    /// How long it took until then, or until the end of the run.
    pub handover: u64,
}

/// A period in which the same clients worked under a lock that admits fewer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Overlap {
    pub key: String,
    pub limit: usize,
    /// In the order in which they acquired it.
    pub hosts: Vec<NodeIndex>,
    pub from: u64,
    pub until: u64,
    /// `None`: the manual rules it out.
    pub cause: Option<crate::check::holders::Cause>,
}

/// Why a holder stopped working.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HolderStop {
    /// Its host lost power.
    HostOff,
    /// Its agent exited.
    NoAgent,
    /// It could not renew the session for a whole TTL.
    NotRenewed,
    /// Its blocking query on the key failed repeatedly, last with this error.
    MonitorFailed(String),
    /// It learned that the key was no longer its own.
    Revoked,
    /// It finished its work without learning that.
    Finished,
}

/// Why the leader ended a session.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionCause {
    /// Its client destroyed it.
    Destroyed,
    /// Its TTL expired.
    Expired,
    /// Its node was deregistered.
    NodeGone,
    /// This check was deregistered.
    CheckRemoved(String),
    /// This check became critical.
    CheckCritical(String),
}

/// The value of a [`Measure`] in one run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Reading {
    /// Microseconds, a count, or the millionths of a share.
    pub value: u64,
    /// The outage had not ended, so `value` is a lower bound. It is also set if there is no sample.
    pub unresolved: bool,
    /// Nothing was measured, so `value` means nothing.
    pub(crate) is_missing: bool,
    /// Of a share, the size of the whole.
    pub(crate) out_of: u64,
    /// Nothing happened that clients would call an outage.
    pub(crate) is_negligible: bool,
}

impl Impact {
    /// The value of `measure` for the clients in `zone` and for one lock key or service. `None` stands for all of them.
    #[must_use]
    pub fn reading(&self, measure: Measure, zone: Option<&str>, subject: Option<&str>) -> Reading {
        let is_zone = |it: &Zone| zone.is_none_or(|name| name == it.name);
        let counts = |index: u16, name: &str| {
            self.zones.get(usize::from(index)).is_some_and(is_zone)
                && subject.is_none_or(|it| it == name)
        };
        let worst = |all: Reading, (value, unresolved): (u64, bool)| Reading {
            value: all.value.max(value),
            unresolved: all.unresolved || unresolved,
            ..all
        };
        let locks = self.locks_lost.iter().filter(|it| counts(it.zone, &it.key));
        let mut floor = Reading::default();
        let mut asked =
            self.zones_named(zone).filter(|it| it.measures.contains(&measure)).peekable();
        if asked.peek().is_some() && asked.all(|it| it.unsampled.contains(&measure)) {
            return Reading::MISSING;
        }
        if measure == Measure::LocksLost {
            return Reading { value: locks.count() as u64, ..floor };
        }
        if measure == Measure::LockHandover {
            return locks.map(|it| (it.handover, it.next.is_none())).fold(floor, worst);
        }
        let zones = self.zones_named(zone);
        if measure.scale() == Scale::Latency {
            return self.latency(measure, zone, P99);
        }
        if measure == Measure::ClientsAffected {
            return Reading::share(zones.map(|it| (it.affected, it.clients)));
        }
        if measure == Measure::RequestsFailed {
            return Reading::share(
                zones.flat_map(|it| it.requests.values()).map(|it| (it.failed, it.count)),
            );
        }
        if measure == Measure::FewestInstances {
            let all = zones.flat_map(|it| &it.fewest_instances);
            let seen = all.filter(|(name, _)| subject.is_none_or(|it| it == *name));
            return seen
                .map(|(_, fewest)| *fewest)
                .min()
                .map_or(Reading::MISSING, |value| Reading { value, ..floor });
        }
        if measure == Measure::WritesUnavailable {
            floor.value = zones.map(|it| it.slowest_write).max().unwrap_or(0);
        }
        let outages = self.outages.iter().filter(|it| it.measure == measure);
        let outages = outages.filter(|it| counts(it.zone, &it.service));
        floor.is_negligible = outages.clone().all(Outage::is_negligible);
        outages.map(|it| (it.longest, it.unresolved)).fold(floor, worst)
    }

    /// The value that an objective bounds.
    pub fn reading_for(&self, objective: &Objective) -> Reading {
        let Objective { measure, zone, subject, quantile_ppm, .. } = objective;
        if measure.scale() == Scale::Latency {
            return self.latency(*measure, zone.as_deref(), *quantile_ppm);
        }
        self.reading(*measure, zone.as_deref(), subject.as_deref())
    }

    fn latency(&self, measure: Measure, zone: Option<&str>, ppm: u32) -> Reading {
        let requests = self.zones_named(zone).filter_map(|it| it.requests.get(&measure));
        let value = Requests::merged(requests).latency(measure, ppm);
        value.map_or(Reading::MISSING, |value| Reading { value, ..Reading::default() })
    }

    /// Whether no client had an outage or lost a lock.
    #[must_use]
    pub fn is_unharmed(&self) -> bool {
        self.outages.iter().all(Outage::is_negligible)
            && self.locks_lost.is_empty()
            && self.overlaps.is_empty()
    }

    fn zones_named(&self, name: Option<&str>) -> impl Iterator<Item = &Zone> {
        self.zones.iter().filter(move |it| name.is_none_or(|name| name == it.name))
    }

    /// The name of a zone; empty for a position outside [`Impact::zones`].
    #[must_use]
    pub fn zone_name(&self, zone: u16) -> &str {
        self.zones.get(usize::from(zone)).map_or("", |it| &it.name)
    }
}

impl Outage {
    pub const fn is_negligible(&self) -> bool {
        self.longest < NEGLIGIBLE && !self.unresolved
    }

    /// An outage for each entry of [`Self::instances`].
    pub fn by_instance(&self) -> impl Iterator<Item = Self> {
        self.instances.iter().map(|&InstanceOutage { instance, host, from, until, unresolved }| {
            Self {
                service: self.service.clone(),
                from,
                until,
                unresolved,
                longest: until - from,
                host,
                instance: Some(instance),
                last_instance: Some(instance),
                error: String::new(),
                instances: Vec::new(),
                ..*self
            }
        })
    }
}

impl Reading {
    const MISSING: Self =
        Self { value: 0, unresolved: true, is_missing: true, out_of: 0, is_negligible: false };

    /// The share of some parts in their wholes. It is rounded up, so that one failure is never none.
    fn share(pairs: impl Iterator<Item = (u64, u64)>) -> Self {
        let (part, out_of) = pairs.fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
        if out_of == 0 {
            return Self::MISSING;
        }
        Self { value: (part * u64::from(PPM)).div_ceil(out_of), out_of, ..Self::default() }
    }

    /// In seconds, as a count, or from 0 to 1. A run in which nothing was measured must rank as the worst, and not as zero.
    pub fn sample(self, measure: Measure) -> Sample {
        let number = self.value as f64 / if measure.is_count() { 1.0 } else { 1e6 };
        Sample::from((!self.is_missing).then_some(number)).unended_if(self.unresolved)
    }
}
