//! The table of figures: the key, the label and the unit of every number that a run yields.
//!
//! To add a figure, add a row here, and give it its value in the engine's `results/metric_table.rs`. Expectations, sweeps,
//! comparisons, `sim tune`, the CSV files and `summary.json` then have it. Unless it is [`PLACED`], so do the terminal, the page and
//! snapshots, whose list of releases must then name it.

mod name;
mod unit;

pub use name::{ALL_SIDES, ANY, Name, Scope, Subject};
pub use unit::Unit;

use crate::Measure;

/// What a figure is about. A run has one pool, and any number of each other kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    Pool,
    Event,
    Query,
    Departure,
    Moment,
    Zone,
    Failover,
    Route,
    Request,
    Side,
}

/// Lists for people show the figure only where their layout names it.
pub const PLACED: u8 = 1;
/// A larger value is a better one.
pub const MORE: u8 = 2;
/// A real program does not show it.
pub const INSIDE: u8 = 4;
/// The count is a level, so its sum over runs means nothing.
pub const LEVEL: u8 = 8;
/// It follows from the expectations and invariants, so no expectation can bound it.
pub const VERDICT: u8 = 16;

/// One row of the table.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    pub kind: Kind,
    /// The last part of its [`Name`].
    pub key: &'static str,
    /// `{}` stands for its [`Subject`].
    pub label: &'static str,
    pub unit: Unit,
    flags: u8,
}

/// Declares a constant for each row, and the list of all.
macro_rules! table {
    ($($kind:ident { $($name:ident: $key:literal, $unit:ident, $label:literal $(, $flag:ident)*;)* })*) => {
        $($(pub const $name: &Metric =
            &Metric { kind: Kind::$kind, key: $key, label: $label, unit: Unit::$unit, flags: 0 $(| $flag)* };)*)*
        const ROWS: &[&Metric] = &[$($($name,)*)*];
    };
}

// The order is that of the lines in `table.csv`.
table! {
    Pool {
        FALSE_FAILED: "false_failed", Count, "Nodes with a false positive", PLACED;
        FALSE_FAILURES: "false_failures", Count, "False positives (live, reachable nodes declared dead)", PLACED;
        BYTE_RATE: "bytes_per_node_second", BytesPerSecond, "Bytes sent per live node and second", PLACED;
        DATAGRAM_RATE: "datagrams_per_node_second", PerSecond, "Datagrams sent per node and second", PLACED;
        CONVERGED_AT: "converged_at", Seconds, "Time to first convergence", PLACED;
        HELD: "held", Count, "held", PLACED, VERDICT, MORE;
        BROKEN: "invariants_broken", Count, "broken", PLACED, VERDICT;
        BY_HEALTHY: "false_failures_by_healthy", Count, "False positives by healthy observers", PLACED;
        BY_DEGRADED: "false_failures_by_sick", Count, "False positives by degraded observers", PLACED;
        LAST_FAULT: "last_fault", Seconds, "End of the last fault", PLACED;
        RECOVERY: "whole_again", Seconds, "Time to converge after the last fault", PLACED;
        FLAPS: "flaps", Count, "flaps";
        MEMBER_EVENTS: "member_events_per_node", Mean, "member events per node";
        QUERY_ACKS: "query_acks", Percent, "query acks", MORE;
        QUERY_RESPONSES: "query_responses", Percent, "query responses", MORE;
        SPLIT_DETECTED: "split_detected", Seconds, "split detected";
        SPLIT_MERGED: "split_merged", Seconds, "split merged";
        UNDETECTED: "splits_undetected", Count, "undetected splits";
        UNMERGED: "splits_unmerged", Count, "unmerged splits";
        SPLIT_NOTICED: "split_noticed", Percent, "pairs that noticed", MORE;
        OWN_SIDE: "own_side_verdicts", Count, "own-side verdicts";
        LATE_VERDICTS: "late_verdicts", Count, "late verdicts", INSIDE;
        SPLIT_DELIVERED: "split_delivered", Seconds, "split delivered";
        GOSSIP_RATE: "gossip_bytes_per_second", BytesPerSecond, "gossip traffic", INSIDE;
        RAFT_RATE: "raft_bytes_per_second", BytesPerSecond, "Raft traffic", INSIDE;
        RPC_RATE: "rpc_bytes_per_second", BytesPerSecond, "RPC traffic", INSIDE;
        WAN_RATE: "wan_bytes_per_second", BytesPerSecond, "WAN traffic", INSIDE;
        BUSIEST_SERVER: "busiest_server_bytes_per_second", BytesPerSecond, "busiest server", INSIDE;
        SERVER_PEAK: "server_peak_bytes_per_second", BytesPerSecond, "peak of a server", INSIDE;
        CROSS_ZONE_RATE: "cross_zone_bytes_per_second", BytesPerSecond, "bytes between zones", INSIDE;
        DEEPEST_QUEUE: "deepest_queue", Count, "deepest queue", INSIDE, LEVEL;
        FAILED_LISTED: "failed_listed", Count, "failed members listed", INSIDE, LEVEL;
        WRONG_VERDICTS: "wrong_verdicts", Count, "wrong verdicts", PLACED;
        PAUSED_VERDICTS: "paused_verdicts", Count, "Verdicts against paused nodes", PLACED;
        ACCUSED: "declared_failed", Count, "Nodes declared failed while alive", PLACED;
        MEMBERS_MISSING: "members_missing", Mean, "Live members missing from the average list, at worst", PLACED;
        OWN_NOTICE: "own_notice_at", Seconds, "First report of a mass failure", PLACED;
        FORMED_AT: "formed_at", Seconds, "Time until the cluster had formed", PLACED;
        ARRIVALS_LISTED: "arrivals_listed", Seconds, "Time to converge after the last arrival", PLACED;
        ENDED_CONVERGED: "ended_converged", Count, "Converged at the end", PLACED, MORE;
        ENDED_SPLIT: "ended_split", Count, "Still split at the end", PLACED;
        ENDED_WITH_LEADER: "ended_with_leader", Count, "A leader at the end", PLACED, MORE;
        WITHOUT_LEADER: "without_leader", Duration, "Time without a leader", PLACED;
        LEADERS: "leaders", Count, "Terms with a leader", PLACED;
        WRITES: "writes_acknowledged", Count, "Writes acknowledged", PLACED, MORE;
        READS: "reads_answered", Count, "Reads answered", PLACED, MORE;
        UNANSWERED: "requests_unanswered", Count, "Reads and writes that failed or timed out", PLACED;
        EVENTS_LOST: "events_lost", Count, "Events that were lost", PLACED;
        EVENTS_HELD_BACK: "events_held_back", Count, "Events that a cut held back at the end", PLACED;
        EVENTS_TRAVELLING: "events_travelling", Count, "Events still travelling at the end", PLACED;
        SPLIT_BEGAN: "split_began", Seconds, "Start of the first split", PLACED;
        SPLIT_HEALED: "split_healed", Seconds, "End of the last split", PLACED;
        SPLIT_MOSTLY_DETECTED: "split_mostly_detected", Seconds, "Split detected by 99 % of the pairs", PLACED;
        SPLIT_EVENTS: "split_events", Count, "Events sent while a link was cut", PLACED;
        BYTES: "bytes_per_node", Mean, "Bytes sent per live node", PLACED;
        DATAGRAMS: "datagrams", Count, "Datagrams sent", PLACED;
        PROBES_FAILED: "probes_failed", Count, "Probe rounds that failed", PLACED, INSIDE;
        SUSPICIONS: "suspicions", Count, "Suspicions started", PLACED, INSIDE;
        REFUTATIONS: "refutations", Count, "Refutations", PLACED, INSIDE;
        RTT_ERROR: "rtt_error", Percent, "RTT estimation error (median pair, last sample)", PLACED, INSIDE;
        RTT_ERROR_P95: "rtt_error_p95", Percent, "RTT estimation error (95th percentile, last sample)", PLACED, INSIDE;
    }
    Event {
        EVENT_T50: "t50", Seconds, "Time until {} reaches half of the nodes";
        EVENT_T95: "t95", Seconds, "Time until {} reaches 95 % of the nodes";
        EVENT_T99: "t99", Seconds, "Time until {} reaches 99 % of the nodes";
        EVENT_T100: "t100", Seconds, "Time until {} reaches all nodes";
        EVENT_PACKETS: "packets_per_node", Mean, "Datagrams per node while {} spreads";
        EVENT_RECEIVED: "received_t100", Seconds, "Time until all nodes have {}, before their handlers run", INSIDE;
    }
    Query {
        ACKS: "acks", Percent, "Acks of {}", MORE;
        RESPONSES: "responses", Percent, "Responses to {}", MORE;
    }
    Departure {
        FIRST_SUSPICION: "first_suspicion", Seconds, "Time from {} to the first suspicion", INSIDE;
        KNOWN_FIRST: "first", Seconds, "Time until {} is known to the first node";
        KNOWN_T50: "t50", Seconds, "Time until {} is known to half of the nodes";
        KNOWN_T100: "t100", Seconds, "Time until {} is known to all nodes";
    }
    Moment { MEMBERS_SEEN: "members_seen", Count, "Members that the median node sees at {}", MORE, LEVEL; }
    Zone {
        UNRESOLVED: "unresolved", Count, "Figures that are lower bounds or have no sample";
        CLIENTS: "clients", Count, "Clients that write, read, watch or look up", PLACED, LEVEL;
    }
    Failover { FAILOVER: "writes_again", Seconds, "Time from the loss of a leader to the next write"; }
    Route {
        ROUTE_REQUESTS: "requests", Count, "Requests of {}", MORE;
        ROUTE_FAILED: "failed", Count, "Failed requests of {}";
        ROUTE_ANSWER: "slowest_answer", Seconds, "Slowest answer of {}";
        ROUTE_FAILURE: "slowest_failure", Seconds, "Slowest failure of {}";
        ROUTE_OUTAGE: "outage", Duration, "Longest outage of {}";
        ROUTE_RECOVERY: "recovery", Seconds, "Time from a repair to the next answer of {}";
        ROUTE_FAILED_SHARE: "failed_share", Share, "Share of failed requests of {}", PLACED;
    }
    Request {
        REQUESTS: "count", Count, "Number of {} requests", PLACED, MORE;
        REQUESTS_FAILED: "failed", Count, "Failed {} requests", PLACED;
        LATENCY_P50: "p50", Latency, "Latency of {} requests, median", PLACED;
        LATENCY_P90: "p90", Latency, "Latency of {} requests, 90th percentile", PLACED;
        LATENCY_P99: "p99", Latency, "Latency of {} requests, 99th percentile", PLACED;
        LATENCY_MAX: "max", Latency, "Slowest {} request", PLACED;
    }
    Side {
        SIDE_VERDICTS: "own_side_verdicts", Count, "Verdicts against live members within {}", PLACED;
        SIDE_DETECTED: "detected", Seconds, "Time until a split is detected by {}", PLACED;
        SIDE_MOSTLY_DETECTED: "mostly_detected", Seconds, "Time until 99 % of the pairs of {} detect a split", PLACED;
        SIDE_NOTICED: "noticed", Percent, "Pairs of {} that noticed a split", PLACED, MORE;
        SIDE_MERGED: "merged", Seconds, "Time from a repair to the merge of {}", PLACED;
        SIDE_DELIVERED: "delivered", Seconds, "Time until an event of {} reaches all reachable nodes", PLACED;
        SIDE_LATE: "delivered_late", Count, "An event of {} arrived only after the repair", PLACED;
    }
}

/// The rows for what the clients of a zone saw, which [`Measure`] declares. They are in the order of [`Measure::ALL`].
pub const OF_CLIENTS: &[Metric; Measure::ALL.len()] = &{
    let (mut rows, mut at) = ([*UNRESOLVED; Measure::ALL.len()], 0);
    while at < rows.len() {
        let it = Measure::ALL[at];
        let flags = if matches!(it, Measure::FewestInstances) { MORE | LEVEL } else { 0 };
        rows[at] =
            Metric { key: it.key(), label: it.label(), unit: Unit::of(it), flags, ..rows[at] };
        at += 1;
    }
    rows
};

/// The row of [`OF_CLIENTS`] for one measure.
pub fn of_measure(measure: Measure) -> &'static Metric {
    OF_CLIENTS.iter().find(|it| it.key == measure.key()).expect("each measure has a row")
}

/// Every row of the table.
pub fn all() -> impl Iterator<Item = &'static Metric> {
    OF_CLIENTS.iter().chain(ROWS.iter().copied())
}

/// The rows of one kind.
pub fn of_kind(kind: Kind) -> impl Iterator<Item = &'static Metric> {
    all().filter(move |it| it.kind == kind)
}

/// The figures of one list for people: those of its `layout`, then all of the pool that are not [`PLACED`].
pub fn walk(layout: &[&'static Metric]) -> Vec<&'static Metric> {
    layout.iter().copied().chain(of_kind(Kind::Pool).filter(|it| !it.is(PLACED))).collect()
}

impl Metric {
    pub const fn is(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// Its key in JSON, where times end in `_s`.
    pub fn json_key(&self) -> String {
        format!("{}{}", self.key, if self.unit.symbol() == "s" { "_s" } else { "" })
    }
}

impl PartialEq for Metric {
    fn eq(&self, other: &Self) -> bool {
        self.kind == other.kind && self.key == other.key
    }
}

impl Eq for Metric {}
