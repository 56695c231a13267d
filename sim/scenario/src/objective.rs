//! Service level objectives: `[[expect]]` blocks that bound what the clients in a zone experience.

pub(super) mod words;

use serde::{Deserialize, Serialize};

use super::field::{Field, Table};
use super::problem::{Problems, closest, one_of};
use super::units::PPM;
use crate::{LookupKind, Nanos, NodeIndex, Servers, Verb, Watched};

/// The keys of these blocks, in the order of the variants of [`Measure`].
pub(super) const KEYS: [&str; 21] = [
    "writes_unavailable",
    "locks_lost",
    "lock_handover",
    "dns_dead",
    "dns_unreachable",
    "dns_withheld",
    "dns_failed",
    "http_dead",
    "http_unreachable",
    "http_withheld",
    "http_failed",
    "reads_unavailable",
    "watches_unavailable",
    "fewest_instances",
    "clients_affected",
    "requests_failed",
    "write_latency",
    "read_latency",
    "watch_latency",
    "dns_latency",
    "http_latency",
];

/// The quantile of a latency, in millionths, unless an objective names another.
pub const P99: u32 = 990_000;

/// What the value of a [`Measure`] is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scale {
    /// How long something lasted.
    Outage,
    /// A quantile of the times of requests.
    Latency,
    Count,
    /// Millionths.
    Share,
}

/// A figure that is measured for the clients of each zone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    /// The longest time from the start of a write until a write of the same client was acknowledged.
    WritesUnavailable,
    /// How often a holder lost a lock that it had not released.
    LocksLost,
    /// The longest time from the loss of a lock until it was acquired again.
    LockHandover,
    /// The longest time in which one client's DNS answers contained an instance that was down.
    DnsDead,
    /// The same for a healthy instance that the client could not reach.
    DnsUnreachable,
    /// The longest time in which they lacked a healthy instance that the client could reach.
    DnsWithheld,
    /// The longest time in which one client's DNS lookups failed or timed out.
    DnsFailed,
    /// As [`Measure::DnsDead`], for lookups over HTTP.
    HttpDead,
    /// As [`Measure::DnsUnreachable`], for lookups over HTTP.
    HttpUnreachable,
    /// As [`Measure::DnsWithheld`], for lookups over HTTP.
    HttpWithheld,
    /// As [`Measure::DnsFailed`], for lookups over HTTP.
    HttpFailed,
    /// As [`Measure::WritesUnavailable`], for reads of keys.
    ReadsUnavailable,
    /// The longest time in which one client's blocking queries failed, or did not deliver a committed change.
    WatchesUnavailable,
    /// The fewest passing instances that a watcher of a service saw.
    FewestInstances,
    /// The share of clients that had an outage or wrong answers.
    ClientsAffected,
    /// The share of requests that failed or timed out.
    RequestsFailed,
    /// The 99th percentile of the time that a write took, whatever its result.
    WriteLatency,
    /// The same for reads of keys.
    ReadLatency,
    /// The same for the time from a commit until a watcher had it.
    WatchLatency,
    /// The same for DNS lookups.
    DnsLatency,
    /// The same for lookups over HTTP.
    HttpLatency,
}

impl Measure {
    /// All measures, in the order in which they are shown.
    pub const ALL: &'static [Self] = &[
        Self::WritesUnavailable,
        Self::ReadsUnavailable,
        Self::WatchesUnavailable,
        Self::LocksLost,
        Self::LockHandover,
        Self::DnsDead,
        Self::DnsUnreachable,
        Self::DnsWithheld,
        Self::DnsFailed,
        Self::HttpDead,
        Self::HttpUnreachable,
        Self::HttpWithheld,
        Self::HttpFailed,
        Self::FewestInstances,
        Self::ClientsAffected,
        Self::RequestsFailed,
        Self::WriteLatency,
        Self::ReadLatency,
        Self::WatchLatency,
        Self::DnsLatency,
        Self::HttpLatency,
    ];

    /// The measures of lookups over DNS or over HTTP: dead, unreachable, withheld, failed.
    pub const fn of_lookups(dns: bool) -> [Self; 4] {
        if dns {
            [Self::DnsDead, Self::DnsUnreachable, Self::DnsWithheld, Self::DnsFailed]
        } else {
            [Self::HttpDead, Self::HttpUnreachable, Self::HttpWithheld, Self::HttpFailed]
        }
    }

    /// Its key in scenarios and sweeps.
    #[must_use]
    pub const fn key(self) -> &'static str {
        KEYS[self as usize]
    }

    /// Whether it is a number of occurrences, and not a time.
    #[must_use]
    pub const fn is_count(self) -> bool {
        matches!(self, Self::LocksLost | Self::FewestInstances)
    }

    pub const fn scale(self) -> Scale {
        if self.is_count() {
            Scale::Count
        } else if matches!(self, Self::ClientsAffected | Self::RequestsFailed) {
            Scale::Share
        } else if matches!(
            self,
            Self::WriteLatency
                | Self::ReadLatency
                | Self::WatchLatency
                | Self::DnsLatency
                | Self::HttpLatency
        ) {
            Scale::Latency
        } else {
            Scale::Outage
        }
    }

    pub const fn is_time(self) -> bool {
        matches!(self.scale(), Scale::Outage | Scale::Latency)
    }

    /// The latency of lookups over DNS or over HTTP.
    pub const fn lookup_latency(dns: bool) -> Self {
        if dns { Self::DnsLatency } else { Self::HttpLatency }
    }

    pub(crate) const fn is_of_locks(self) -> bool {
        matches!(self, Self::LocksLost | Self::LockHandover)
    }

    /// The key that narrows an objective to one lock or service.
    pub(crate) const fn subject_key(self) -> Option<&'static str> {
        if matches!(
            self,
            Self::WritesUnavailable | Self::ReadsUnavailable | Self::WatchesUnavailable
        ) || matches!(self.scale(), Scale::Latency | Scale::Share)
        {
            None
        } else if self.is_of_locks() {
            Some("key")
        } else {
            Some("service")
        }
    }

    /// The clients that it needs, and a `[[work]]` key that creates them.
    fn needs(self) -> (&'static str, &'static str) {
        if matches!(self, Self::WritesUnavailable | Self::WriteLatency) {
            ("writes", "put = \"a\"")
        } else if matches!(self, Self::ReadsUnavailable | Self::ReadLatency) {
            ("reads", "read = \"a\"")
        } else if matches!(self, Self::WatchesUnavailable | Self::WatchLatency) {
            ("watches", "watch = \"a\"")
        } else if self == Self::FewestInstances {
            ("watches a service", "watch_service = \"web\"")
        } else if self.scale() == Scale::Share {
            ("writes, reads, watches or looks up", "put = \"a\"")
        } else if self.is_of_locks() {
            ("takes a lock", "lock = \"leader\"")
        } else if self == Self::DnsLatency || Self::of_lookups(true).contains(&self) {
            ("looks up a service over DNS", "dns = \"web\"")
        } else {
            ("looks up a service over HTTP", "health = \"web\"")
        }
    }
}

/// Bounds on a [`Measure`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Objective {
    /// Line in the scenario file.
    pub line: usize,
    /// The reason in words, printed with a miss; may be empty.
    pub reason: String,
    /// Smallest share of seeds, in millionths, that must meet it.
    pub seeds_ppm: u32,
    /// What is bounded.
    pub measure: Measure,
    /// Whose clients count; `None`: all clients.
    pub zone: Option<String>,
    /// The lock key or the service; `None`: all of them.
    pub subject: Option<String>,
    /// The lower bound: nanoseconds, a count, or the millionths of a share.
    pub at_least: Option<Nanos>,
    /// The upper bound, in the same unit.
    pub at_most: Option<Nanos>,
    /// Of a latency, in millionths.
    pub quantile_ppm: u32,
}

/// A group of clients that provides a measure.
pub struct Probe<'a> {
    pub measure: Measure,
    /// Their keys or services.
    subjects: Vec<&'a str>,
    pub hosts: &'a [NodeIndex],
}

impl Servers {
    /// What the clients of the scenario measure.
    pub fn probes(&self) -> Vec<Probe<'_>> {
        let mut probes = Vec::new();
        let shares = [Measure::ClientsAffected, Measure::RequestsFailed];
        for (index, group) in self.clients.iter().enumerate() {
            let measures: &[Measure] = match group.verb {
                Verb::Put | Verb::Swap => &[Measure::WritesUnavailable, Measure::WriteLatency],
                Verb::Lock { .. } => &[Measure::LocksLost, Measure::LockHandover],
                Verb::Read { .. } => &[Measure::ReadsUnavailable, Measure::ReadLatency],
            };
            let keys = || group.keys.iter().map(|key| self.keys[*key as usize].as_str()).collect();
            let hosts = self.loads.of_clients(index).clients(&group.on);
            let probe = |&measure| Probe { measure, subjects: keys(), hosts };
            let shares = shares.iter().filter(|_| !matches!(group.verb, Verb::Lock { .. }));
            probes.extend(measures.iter().chain(shares).map(probe));
        }
        let name = |target: &Watched| match target {
            Watched::Service(service) => Some(self.services[*service as usize].name.as_str()),
            Watched::Key(_) | Watched::Prefix(_) => None,
        };
        let has_instances = |target: &Watched| matches!(target, Watched::Service(it) if !self.services[*it as usize].on.is_empty());
        for (index, group) in self.lookups.iter().enumerate() {
            let is_dns = group.kind == LookupKind::Dns;
            let [content @ .., failed] = Measure::of_lookups(is_dns);
            let (always, content) = if matches!(group.kind, LookupKind::Watch { .. }) {
                (
                    [Measure::WatchesUnavailable, Measure::WatchLatency],
                    &[Measure::FewestInstances][..],
                )
            } else {
                ([failed, Measure::lookup_latency(is_dns)], &content[..])
            };
            let content = content.iter().filter(|_| group.targets.iter().any(has_instances));
            let services = || group.targets.iter().filter_map(name).collect();
            let hosts = self.loads.of_lookups(index).clients(&group.on);
            let probe = |&measure| Probe { measure, subjects: services(), hosts };
            probes.extend(always.iter().chain(content).chain(&shares).map(probe));
        }
        probes
    }
}

/// What objectives are checked against.
pub(super) struct Scope<'a> {
    /// Each zone with its hosts.
    pub(super) zones: &'a [(String, Vec<NodeIndex>)],
    pub(super) probes: &'a [Probe<'a>],
    /// Whether all `[[work]]` blocks could be read. If not, a missing client may be among the unreadable.
    pub(super) complete: bool,
}

/// Reads an `[[expect]]` block that has one of [`KEYS`].
pub(super) fn read(
    mut table: Table<'_>,
    scope: &Scope<'_>,
    problems: &mut Problems<'_>,
) -> Option<Objective> {
    let line = table.place().line();
    let reason = table.field("reason").and_then(|field| field.string("a sentence", problems));
    let seeds_ppm = match table.field("seeds_share") {
        Some(field) => field.expected_share(problems),
        None => Some(PPM),
    };
    let found = table.exactly_one(&KEYS, problems);
    table.finish(&[], problems);
    let (key, field) = found?;
    let measure = *Measure::ALL.iter().find(|measure| measure.key() == key)?;
    let example = match measure.scale() {
        Scale::Count => "at_most = 0",
        Scale::Share => "at_most = 0.25",
        Scale::Outage | Scale::Latency => "at_most = \"5s\"",
    };
    let mut inner = field.table(&format!("a table such as {{ {example} }}"), problems)?;
    let zone = inner.field("zone");
    let subject = measure.subject_key().and_then(|key| inner.field(key));
    let quantile = (measure.scale() == Scale::Latency).then(|| inner.field("quantile")).flatten();
    let quantile_ppm = quantile.map_or(Some(P99), |field| field.share(problems));
    let bounds = [inner.field("at_least"), inner.field("at_most")];
    inner.finish(&[("within", "write `at_most`"), ("region", "write `zone`")], problems);
    if bounds.iter().all(Option::is_none) {
        field.refuse(format!("has no bound: add {example}, `at_least`, or both"), problems);
        return None;
    }
    let [at_least, at_most] = read_bounds(measure, bounds, problems)?;
    let zone = match zone {
        Some(field) => Some(read_zone(&field, scope, problems)?),
        None => None,
    };
    let subject = match subject {
        Some(field) => Some(field.string("a name", problems)?),
        None => None,
    };
    if scope.complete {
        check_clients(&field, measure, subject, zone, scope, problems);
    }
    Some(Objective {
        line,
        reason: reason.unwrap_or_default().into(),
        seeds_ppm: seeds_ppm?,
        measure,
        zone: zone.map(|(name, _)| name.clone()),
        subject: subject.map(str::to_owned),
        at_least,
        at_most,
        quantile_ppm: quantile_ppm?,
    })
}

fn read_bounds(
    measure: Measure,
    fields: [Option<Field<'_>>; 2],
    problems: &mut Problems<'_>,
) -> Option<[Option<u64>; 2]> {
    let [low, high] = fields.each_ref().map(|field| match field {
        None => Some(None),
        Some(field) if measure.is_count() => field.integer(0, 1_000_000, problems).map(Some),
        Some(field) if measure.scale() == Scale::Share => {
            field.share(problems).map(|it| Some(it.into()))
        }
        Some(field) => field.duration(problems).map(Some),
    });
    let (low, high) = (low?, high?);
    let Some(field) = &fields[0] else { return Some([low, high]) };
    if high.is_some() && low > high {
        field.refuse("is above `at_most`, so no run can meet both: swap them", problems);
        return None;
    }
    if low == Some(0) && high.is_none() {
        field.refuse("holds in every run: raise it, or write `at_most`", problems);
        return None;
    }
    Some([low, high])
}

fn read_zone<'a>(
    field: &Field<'_>,
    scope: &Scope<'a>,
    problems: &mut Problems<'_>,
) -> Option<&'a (String, Vec<NodeIndex>)> {
    let name = field.string("the name of a region", problems)?;
    let found = scope.zones.iter().find(|(known, _)| known == name);
    if found.is_none() {
        let names: Vec<String> = scope.zones.iter().map(|(it, _)| format!("\"{it}\"")).collect();
        let advice = match names.len() {
            0 | 1 => "add `regions` to the scenario, or leave `zone` out".to_owned(),
            _ => format!("write {}", one_of(&names)),
        };
        field.refuse(format!("there is no region \"{name}\": {advice}"), problems);
    }
    found
}

/// Refuses an objective that no client measures: it would hold whatever happens.
fn check_clients(
    field: &Field<'_>,
    measure: Measure,
    subject: Option<&str>,
    zone: Option<&(String, Vec<NodeIndex>)>,
    scope: &Scope<'_>,
    problems: &mut Problems<'_>,
) {
    let probes = || scope.probes.iter().filter(move |probe| probe.measure == measure);
    let (does, example) = measure.needs();
    let is_subject = |probe: &&Probe<'_>| subject.is_none_or(|name| probe.subjects.contains(&name));
    if probes().next().is_none() {
        let text = format!("needs a client that {does}: add a [[work]] block with {example}");
        field.refuse(text, problems);
    } else if let Some(name) = subject.filter(|_| !probes().any(|probe| is_subject(&probe))) {
        let advice = closest(name, probes().flat_map(|probe| probe.subjects.iter().copied()))
            .map_or("add a [[work]] block for it".into(), |it| format!("did you mean \"{it}\"?"));
        field.refuse(format!("no client {does} named \"{name}\": {advice}"), problems);
    } else if let Some((name, hosts)) = zone
        && !probes().filter(is_subject).flat_map(|it| it.hosts).any(|host| hosts.contains(host))
    {
        let advice = format!("add a [[work]] block with from = \"{name}\"");
        field.refuse(format!("needs a client in \"{name}\" that {does}: {advice}"), problems);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_measure_has_the_key_that_it_is_stored_under() {
        assert_eq!(Measure::ALL.len(), KEYS.len());
        for measure in Measure::ALL {
            assert_eq!(serde_json::json!(measure), measure.key());
        }
    }
}
