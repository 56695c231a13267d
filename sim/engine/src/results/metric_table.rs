//! The table of metrics: the numbers that one run yields for each gossip pool.
//!
//! To add a metric, add an entry to the table and to the scenario's `FIGURES`.
//! It then appears in the terminal, `report.html`, `summary.json`, `--json`,
//! `sim sweep` and `sim compare`, because each of them calls [`walk`]. If no run has its data yet, measure it in a field of
//! the oracle's `Scalars`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use uwasa_core::collections::CollectTree as _;
use uwasa_sim_base::{count, seconds};
use uwasa_sim_scenario::{Measure, Nanos, Scale, Scenario};

use super::cut_events::cut_events;
use super::metrics::{QuerySpread, Replies, SeedResult, Split};
use super::query_names::Share;
use super::statistic::{Sample, Statistic};
use crate::observer::Protocol;

/// Declares a constant for each entry, and the list of all.
macro_rules! metrics {
    ($($name:ident = $metric:expr;)*) => {
        $(pub const $name: &Metric = &$metric;)*
        const ALL: &[&Metric] = &[$($name),*];
    };
}

metrics! {
    CONVERGED_AT = metric("converged_at", "Time to first convergence", Unit::Seconds,
        |_, run| run.converged_at.map(seconds)).placed();
    LAST_FAULT = metric("last_fault", "End of the last fault", Unit::Seconds,
        last_fault).placed();
    RECOVERY = metric("whole_again", "Time to converge after the last fault", Unit::Seconds,
        |_, run| run.recovery.whole_again.map(seconds)).only_with(LAST_FAULT).placed();
    FALSE_FAILURES = metric("false_failures", "False positives (live, reachable nodes declared dead)", Unit::Count,
        |_, run| Some(count(run.false_failures.len()))).placed();
    BY_HEALTHY = metric("false_failures_by_healthy", "False positives by healthy observers", Unit::Count,
        |_, run| Some(count(run.recovery.false_failures_told_by(false)))).placed();
    BY_DEGRADED = metric("false_failures_by_sick", "False positives by degraded observers", Unit::Count,
        |_, run| Some(count(run.recovery.false_failures_told_by(true)))).placed();
    FALSE_FAILED = metric("false_failed", "Nodes with a false positive", Unit::Count,
        falsely_failed_nodes).placed();
    BYTE_RATE = metric("bytes_per_node_second", "Bytes sent per live node and second", Unit::BytesPerSecond,
        bytes_per_node_second).placed();
    BYTES = metric("bytes_per_node", "Bytes sent per live node", Unit::Mean,
        |_, run| Some(run.bytes_per_node.iter().sum())).placed();
    RTT_ERROR = metric("rtt_error", "RTT estimation error (median pair, last sample)", Unit::Percent,
        |_, run| Some(100.0 * run.coordinates.last()?.own.p50)).placed();
    DATAGRAMS = metric("datagrams", "Datagrams sent", Unit::Count,
        |_, run| Some(run.totals.datagrams_sent as f64)).placed();
    PROBES_FAILED = metric("probes_failed", "Probe rounds that failed", Unit::Count,
        |_, run| Some(run.totals.probes_failed as f64)).placed();
    SUSPICIONS = metric("suspicions", "Suspicions started", Unit::Count,
        |_, run| Some(run.totals.suspicions as f64)).placed();
    REFUTATIONS = metric("refutations", "Refutations", Unit::Count,
        |_, run| Some(run.totals.refutations as f64)).placed();
    FLAPS = metric("flaps", "flaps", Unit::Count, |_, run| Some(run.membership.flaps as f64));
    MEMBER_EVENTS = metric("member_events_per_node", "member events per node", Unit::Mean,
        |pool, run| Some(run.membership.member_events as f64 / count(pool.members().len())));
    QUERY_ACKS = metric("query_acks", "query acks", Unit::Percent,
        |_, run| replied(run, |it| it.acks.as_ref())).optional();
    QUERY_RESPONSES = metric("query_responses", "query responses", Unit::Percent,
        |_, run| replied(run, |it| it.responses.as_ref())).optional();
    SPLIT_BEGAN = metric("split_began", "Start of the first split", Unit::Seconds,
        |_, run| splits(run).first().map(|it| seconds(it.at))).optional().placed();
    SPLIT_DETECTED = metric("split_detected", "split detected", Unit::Seconds,
        |_, run| slowest_detection(run, |it| it.progress.detected)).optional().only_with(SPLIT_BEGAN);
    SPLIT_MOSTLY_DETECTED = metric("split_mostly_detected", "Split detected by 99 % of the pairs", Unit::Seconds,
        |_, run| slowest_detection(run, |it| it.mostly_detected)).optional().only_with(SPLIT_BEGAN).placed();
    SPLIT_HEALED = metric("split_healed", "End of the last split", Unit::Seconds,
        |pool, run| healed(pool, splits(run)).last()?.healed.map(seconds)).optional().placed();
    SPLIT_MERGED = metric("split_merged", "split merged", Unit::Seconds,
        slowest_merge).optional().only_with(SPLIT_HEALED);
    UNDETECTED = metric("splits_undetected", "undetected splits", Unit::Count,
        |_, run| missing(splits(run), |it| it.progress.detected)).optional();
    UNMERGED = metric("splits_unmerged", "unmerged splits", Unit::Count,
        |pool, run| missing(&healed(pool, splits(run)), |it| it.progress.merged)).optional();
    SPLIT_NOTICED = metric("split_noticed", "pairs that noticed", Unit::Percent,
        |_, run| splits(run).iter().filter_map(|it| it.progress.noticed_percent()).reduce(f64::min)).optional();
    OWN_SIDE = metric("own_side_verdicts", "own-side verdicts", Unit::Count,
        |_, run| splits(run).first().map(|_| count(splits(run).iter().map(|it| it.progress.dropped).sum()))).optional();
    LATE_VERDICTS = metric("late_verdicts", "late verdicts", Unit::Count,
        |_, run| run.membership.splits.as_ref().map(|_| run.membership.late_verdicts as f64)).optional();
    SPLIT_EVENTS = metric("split_events", "Events sent while a link was cut", Unit::Count,
        |_, run| Some(count(cut_events(run).len())).filter(|it| *it > 0.0)).optional().placed();
    SPLIT_DELIVERED = metric("split_delivered", "split delivered", Unit::Seconds,
        slowest_delivery).optional().only_with(SPLIT_EVENTS);
    GOSSIP_RATE = metric("gossip_bytes_per_second", "gossip traffic", Unit::BytesPerSecond,
        |pool, run| Some(rate(pool, run.traffic.as_ref()?.bytes(Protocol::Gossip)))).optional();
    RAFT_RATE = metric("raft_bytes_per_second", "Raft traffic", Unit::BytesPerSecond,
        |pool, run| Some(rate(pool, run.traffic.as_ref()?.bytes(Protocol::Raft)))).optional();
    RPC_RATE = metric("rpc_bytes_per_second", "RPC traffic", Unit::BytesPerSecond,
        |pool, run| Some(rate(pool, run.traffic.as_ref()?.bytes(Protocol::Rpc)))).optional();
    WAN_RATE = metric("wan_bytes_per_second", "WAN traffic", Unit::BytesPerSecond,
        |pool, run| Some(rate(pool, run.traffic.as_ref()?.wan?))).optional();
    BUSIEST_SERVER = metric("busiest_server_bytes_per_second", "busiest server", Unit::BytesPerSecond,
        |pool, run| Some(rate(pool, run.traffic.as_ref()?.busiest_server()?))).optional();
    SERVER_PEAK = metric("server_peak_bytes_per_second", "peak of a server", Unit::BytesPerSecond,
        |_, run| Some(run.traffic.as_ref()?.server_peak() as f64)).optional();
}

fn last_fault(pool: &Scenario, run: &SeedResult) -> Option<f64> {
    if pool.draws_per_seed() { run.scalars.last_fault } else { pool.last_fault() }.map(seconds)
}

fn rate(pool: &Scenario, bytes: u64) -> f64 {
    bytes as f64 / seconds(pool.duration)
}

/// The replies to all queries, in percent of those that the matching live nodes owe.
fn replied(run: &SeedResult, kind: fn(&QuerySpread) -> Option<&Replies>) -> Option<f64> {
    Share::of(&mut run.queries.iter().filter_map(kind)).percent()
}

fn splits(run: &SeedResult) -> &[Split] {
    run.membership.splits.as_ref().map_or(&[], |it| &it.splits)
}

/// Whether its network was repaired before the run ended.
pub fn is_repaired(split: &Split, pool: &Scenario) -> bool {
    split.has_sides && split.healed.is_some_and(|at| at < pool.duration)
}

fn healed(pool: &Scenario, splits: &[Split]) -> Vec<Split> {
    splits.iter().filter(|it| is_repaired(it, pool)).cloned().collect()
}

fn missing(splits: &[Split], time: fn(&Split) -> Option<Nanos>) -> Option<f64> {
    splits.first().map(|_| count(splits.iter().filter(|it| time(it).is_none()).count()))
}

/// `None` also if a split that was not detected is still open, or has lasted longer than that.
fn slowest_detection(run: &SeedResult, time: fn(&Split) -> Option<Nanos>) -> Option<f64> {
    let slowest = splits(run).iter().filter_map(time).max()?;
    let mut missed = splits(run).iter().filter(|it| time(it).is_none());
    missed.all(|it| it.healed.is_some_and(|at| at - it.at <= slowest)).then(|| seconds(slowest))
}

/// `None` also if sides have stayed apart to the end, or for longer than that until the next split.
fn slowest_merge(pool: &Scenario, run: &SeedResult) -> Option<f64> {
    let slowest = splits(run).iter().filter_map(|it| it.progress.merged).max()?;
    let nexts = splits(run).iter().skip(1).map(|it| it.at).chain([Nanos::MAX]);
    let mut missed = splits(run)
        .iter()
        .zip(nexts)
        .filter(|(it, _)| is_repaired(it, pool) && it.progress.merged.is_none());
    missed
        .all(|(it, next)| it.healed.is_some_and(|at| next - at <= slowest))
        .then(|| seconds(slowest))
}

/// `None` also if an event has missed a node to which it had a path.
fn slowest_delivery(_: &Scenario, run: &SeedResult) -> Option<f64> {
    let times = cut_events(run).into_iter().map(|it| it.time);
    times.reduce(|one, other| Some(one?.max(other?)))?.map(seconds)
}

fn falsely_failed_nodes(_: &Scenario, run: &SeedResult) -> Option<f64> {
    let nodes: BTreeSet<_> = run.false_failures.iter().map(|it| &it.subject).collect_tree();
    Some(count(nodes.len()))
}

fn bytes_per_node_second(pool: &Scenario, run: &SeedResult) -> Option<f64> {
    let buckets = &run.bytes_per_node;
    let time = count(buckets.len()) * seconds(pool.series_bucket);
    (time > 0.0).then(|| buckets.iter().sum::<f64>() / time)
}

/// The metrics of one output: those of its `layout`, then all that are not `placed`.
pub fn walk(layout: &[&'static Metric]) -> Vec<&'static Metric> {
    layout.iter().chain(ALL.iter().filter(|it| !it.is_placed)).copied().collect()
}

/// `None`: it never happened.
type Read = fn(&Scenario, &SeedResult) -> Option<f64>;

pub struct Metric {
    /// Its name in `table.csv` and `sim compare`. JSON adds `_s` to that of a time.
    pub key: &'static str,
    pub label: &'static str,
    pub unit: Unit,
    read: Read,
    only_with: Option<&'static Self>,
    is_placed: bool,
    is_optional: bool,
}

const fn metric(key: &'static str, label: &'static str, unit: Unit, read: Read) -> Metric {
    Metric { key, label, unit, read, only_with: None, is_placed: false, is_optional: false }
}

impl Metric {
    /// Shows it only where a layout names it. The released formats differ in their choice and order of metrics.
    const fn placed(self) -> Self {
        Self { is_placed: true, ..self }
    }

    /// Leaves it out of runs in which it has no value, unless the metric of [`Self::only_with`] has one.
    const fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    /// Leaves it out of the statistics of runs in which `other` has no value.
    const fn only_with(self, other: &'static Self) -> Self {
        Self { only_with: Some(other), ..self }
    }

    pub fn named(key: &str) -> &'static Self {
        ALL.iter().find(|it| it.key == key).expect("the parser knows the same keys")
    }

    pub fn over(&self, runs: &[Values]) -> Statistic {
        Statistic::of(&mut runs.iter().map(|it| it.sample(self)))
    }

    pub fn json_key(&self) -> String {
        format!("{}{}", self.key, if self.unit.symbol() == "s" { "_s" } else { "" })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// A whole number.
    Count,
    /// The mean of a count.
    Mean,
    Percent,
    /// The time until something happens.
    Seconds,
    /// The time that something lasts, in seconds.
    Duration,
    /// The time that a request takes, in seconds.
    Latency,
    /// From 0 to 1.
    Share,
    PerSecond,
    BytesPerSecond,
}

impl Unit {
    pub const fn of(measure: Measure) -> Self {
        match measure.scale() {
            Scale::Outage => Self::Duration,
            Scale::Latency => Self::Latency,
            Scale::Count => Self::Count,
            Scale::Share => Self::Share,
        }
    }

    /// What follows a number.
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Count | Self::Mean | Self::Share => "",
            Self::Percent => " %",
            Self::Seconds | Self::Duration | Self::Latency => " s",
            Self::PerSecond => "/s",
            Self::BytesPerSecond => " B/s",
        }
    }

    pub fn symbol(self) -> &'static str {
        self.suffix().trim_start()
    }

    pub const fn decimals(self) -> usize {
        match self {
            Self::Count | Self::BytesPerSecond => 0,
            Self::Percent => 1,
            Self::Latency | Self::Share => 4,
            Self::Mean | Self::Seconds | Self::Duration | Self::PerSecond => 2,
        }
    }
}

/// The values of some metrics in one run. In JSON they are an object with the keys in this order.
pub struct Values(pub Vec<(&'static Metric, Option<f64>)>);

impl Values {
    /// Reads every metric.
    pub fn of(pool: &Scenario, run: &SeedResult) -> Self {
        let all = ALL.iter().map(|it| (*it, (it.read)(pool, run)));
        let is_due = |it: &Metric| it.only_with.is_some_and(|it| (it.read)(pool, run).is_some());
        Self(all.filter(|(it, value)| value.is_some() || !it.is_optional || is_due(it)).collect())
    }

    /// Those of `metrics`, in their order.
    pub fn select(&self, metrics: &[&'static Metric]) -> Self {
        Self(metrics.iter().filter_map(|it| Some((*it, self.find(it)?))).collect())
    }

    /// A metric that was not stored is absent.
    pub fn sample(&self, metric: &Metric) -> Sample {
        let applies =
            metric.is_optional || metric.only_with.is_none_or(|it| self.get(it).is_some());
        self.find(metric).filter(|_| applies).map_or(Sample::Absent, Sample::from)
    }

    pub fn get(&self, metric: &Metric) -> Option<f64> {
        self.find(metric).flatten()
    }

    /// The value of a [`Unit::Count`].
    #[expect(clippy::cast_possible_truncation, reason = "a whole number below 2^53")]
    pub fn count(&self, metric: &Metric) -> usize {
        self.get(metric).unwrap_or(0.0) as usize
    }

    fn find(&self, metric: &Metric) -> Option<Option<f64>> {
        self.0.iter().find(|(it, _)| it.key == metric.key).map(|(_, value)| *value)
    }
}

impl Serialize for Values {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|&(metric, value)| {
            let is_count = metric.unit == Unit::Count && value.is_some();
            (
                metric.json_key(),
                if is_count { self.count(metric).into() } else { Value::from(value) },
            )
        }))
    }
}

impl<'de> Deserialize<'de> for Values {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let object = BTreeMap::<String, Value>::deserialize(deserializer)?;
        let stored = ALL.iter().filter_map(|it| {
            Some(Option::deserialize(object.get(&it.json_key())?).map(|value| (*it, value)))
        });
        stored.collect::<Result<_, _>>().map(Self).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expectation_can_name_every_metric() {
        use uwasa_sim_scenario::{FIGURES, Notation};
        let notation = |it: &Metric| match it.unit.symbol() {
            "s" => Notation::Time,
            "%" => Notation::Share,
            "B/s" => Notation::Rate,
            _ => Notation::Number,
        };
        assert_eq!(Vec::from_iter(ALL.iter().map(|it| (it.key, notation(it)))), FIGURES);
    }

    #[test]
    fn keys_are_unique() {
        assert_eq!(ALL.iter().map(|it| it.key).collect::<BTreeSet<_>>().len(), ALL.len());
    }
}
