//! The figures: what each means, which direction is better, and what the first program has to reach.

use serde::{Serialize, Serializer};

/// A figure may be worse by this share and still count as no worse: what two runs of one program differ by.
const NOISE: f64 = 0.05;

/// What the first program (A) has to reach against the second (B). Medians are compared.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Goal {
    /// A is at most this share of B.
    Share(f64),
    /// A is at least this multiple of B.
    Times(f64),
    /// A is at most this, whatever B is.
    AtMost(f64),
    /// Lower is better; A at most B, within [`NOISE`].
    NotAbove,
    /// Higher is better; A at least B, within [`NOISE`].
    NotBelow,
    /// Shown without judgement.
    None,
}

impl Goal {
    /// The goal as a formula, for `results.json`.
    fn formula(self) -> String {
        match self {
            Self::Share(share) => format!("A ≤ {share} × B"),
            Self::Times(times) => format!("A ≥ {times} × B"),
            Self::AtMost(most) => format!("A ≤ {most}"),
            Self::NotAbove => "A ≤ B".to_owned(),
            Self::NotBelow => "A ≥ B".to_owned(),
            Self::None => "–".to_owned(),
        }
    }

    /// Whether the medians `a` and `b` reach it; `None` if there is nothing to reach.
    pub(crate) fn met(self, a: f64, b: f64) -> Option<bool> {
        match self {
            Self::Share(share) => Some(a <= share * b),
            Self::Times(times) => Some(a >= times * b),
            Self::AtMost(most) => Some(a <= most),
            Self::NotAbove => Some(a <= b * (1.0 + NOISE)),
            Self::NotBelow => Some(a >= b * (1.0 - NOISE)),
            Self::None => None,
        }
    }
}

/// One line of the table.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Figure {
    /// Name in `results.json`, `SECTION.FIGURE`.
    pub(crate) key: &'static str,
    /// Name in the table.
    pub(crate) name: &'static str,
    /// Unit in the table.
    pub(crate) unit: &'static str,
    /// Decimals in the table.
    #[serde(skip)]
    pub(crate) decimals: usize,
    /// What has to be reached.
    #[serde(serialize_with = "words")]
    pub(crate) goal: Goal,
    /// What one value is.
    pub(crate) meaning: &'static str,
}

fn words<S: Serializer>(goal: &Goal, out: S) -> Result<S::Ok, S::Error> {
    out.serialize_str(&goal.formula())
}

macro_rules! figures {
    ($($key:literal $name:literal $unit:literal $decimals:literal $goal:expr, $meaning:literal;)*) => {
        &[$(Figure {
            key: $key, name: $name, unit: $unit, decimals: $decimals, goal: $goal,
            meaning: $meaning,
        }),*]
    };
}

/// All figures in the order of the table.
pub(crate) const FIGURES: &[Figure] = figures! {
    "start.answer" "start to first RPC answer" "ms" 1 Goal::NotAbove,
        "from starting the process to its answer to `handshake` and `stats`; connecting is tried every 0.1 ms; \
         an agent alone; median of the starts of a round";
    "start.members" "`members` on the command line" "ms" 1 Goal::NotAbove,
        "from starting `PROGRAM members` to its end, against an agent of the same program that is alone; median";
    "form.complete" "all join one seed: list complete" "s" 2 Goal::NotAbove,
        "N agents run alone, N−1 join the first by RPC at the same moment; until every agent counts N alive members in \
         `stats` (looked at every 25 ms); 60 if that was not reached; median of the clusters of a round, as are the next two";
    "form.missing5" "stragglers after 5 s" "agents" 0 Goal::NotAbove, "agents whose list lacks a member 5 s after the join";
    "form.missing60" "stragglers after 60 s" "agents" 0 Goal::NotAbove, "the same after 60 s";
    "idle.anonymous" "anonymous memory per agent" "MiB" 2 Goal::Share(0.25),
        "`Anonymous` of `/proc/PID/smaps_rollup` after the quiet time, no RPC connection open; median of the agents";
    "idle.resident" "resident memory per agent" "MiB" 2 Goal::None, "`Rss` of the same file, pages of the program file included; median of the agents";
    "idle.threads" "threads per agent" "" 0 Goal::AtMost(1.0), "threads of `/proc/PID/stat`; median of the agents";
    "idle.cpu" "CPU time per agent and minute" "s" 4 Goal::Share(0.5),
        "user and system time of all agents over the idle window, divided by agents and minutes";
    "rpc.members" "`members` requests on one connection" "per s" 0 Goal::Times(2.0),
        "answers of N members; one request at a time: the next is sent when the answer is complete";
    "rpc.members_cpu" "CPU time per `members` request" "µs" 1 Goal::None, "of the agent that answers, gossip included";
    "rpc.stats" "`stats` requests on one connection" "per s" 0 Goal::Times(2.0), "as for `members`";
    "rpc.stats_cpu" "CPU time per `stats` request" "µs" 1 Goal::None, "of the agent that answers, gossip included";
    "spread.half" "event at 50 % of the agents" "ms" 0 Goal::NotAbove,
        "from sending the request for an event (64 bytes, not coalesced) to its record on the streams of half of the \
         agents, the sender included; 10,000 if not reached; median of the events of a round";
    "spread.most" "event at 95 %" "ms" 0 Goal::NotAbove, "the same for 95 % of the agents";
    "spread.all" "event at all agents" "ms" 0 Goal::NotAbove, "the same for all agents";
    "spread.coverage" "events delivered" "%" 2 Goal::NotBelow, "records that came within 10 s, of those that should come";
    "spread.datagrams" "datagrams per agent and event" "" 2 Goal::Share(1.05),
        "UDP datagrams that the machine has sent, probes included, divided by agents and events; one event every 1.437 s";
    "flood.accepted" "events accepted on one connection" "per s" 0 Goal::None,
        "events (64 bytes, not coalesced) sent one request at a time to one agent, divided by the time until the last was \
         answered; an agent with back-pressure accepts only what gossip can carry";
    "flood.burst" "these events delivered" "%" 2 Goal::NotBelow,
        "different events on the streams of all agents, of events × agents; until nothing has come for 3 s";
    "flood.delivered" "flood delivered" "%" 2 Goal::NotBelow,
        "a quarter as many events once more, one every 40 milliseconds: \
         different events on the streams of all agents, of events × agents; until nothing has come for 3 s; omitted for a \
         program that accepts them at less than half that rate";
    "flood.cpu" "CPU time per delivered event" "µs" 1 Goal::Share(0.5),
        "while events come as fast as they are accepted: user and system time of all agents from the first event until \
         nothing has come for 3 s, divided by the deliveries";
    "restart.by30" "restarted: complete after 30 s" "agents" 0 Goal::NotBelow,
        "after some events, which bring the snapshots to the disk, all agents are killed (SIGKILL) and started at once with the same command line and snapshot files, without a join; \
         agents that count N alive members 30 s after the first start";
    "restart.by60" "restarted: complete after 60 s" "agents" 0 Goal::NotBelow, "the same after 60 s";
    "restart.known" "restarted: members known at the end" "%" 1 Goal::NotBelow,
        "alive members that the agents count when all are complete or 60 s have passed, of N × N: one straggler leaves \
         nobody complete, islands leave this low";
    "restart.complete" "restarted: all complete" "s" 2 Goal::NotAbove, "until every agent counts N; 60 if that was not reached";
    "loss.failed_half" "kill -9 seen by 50 %" "s" 2 Goal::NotAbove,
        "from SIGKILL to the `member-failed` record on the streams of half of the other agents (coalesced, as Serf does: \
         1 s); 60 if not reached; median of the victims of a round";
    "loss.failed_all" "kill -9 seen by all" "s" 2 Goal::NotAbove, "the same for all other agents";
    "loss.left_half" "leave seen by 50 %" "s" 2 Goal::NotAbove,
        "from sending RPC `leave` to the `member-leave` record on the streams of half of the other agents (coalesced: 1 s)";
    "loss.left_all" "leave seen by all" "s" 2 Goal::NotAbove, "the same for all other agents";
    "loss.coverage" "failures and departures seen" "%" 2 Goal::NotBelow, "records that came within 60 s, of those that should come";
    "catalog.start" "start to first answer" "ms" 1 Goal::Share(0.5),
        "from starting a server without data to its first answer to `/v1/agent/self`; median of the starts of a round";
    "catalog.first_write" "start to first write" "ms" 1 Goal::None, "the same to the first key that was written";
    "catalog.resident" "resident memory" "MiB" 1 Goal::Share(0.25), "`Rss` of `/proc/PID/smaps_rollup` after the quiet time, pages of the program file included";
    "catalog.put" "KV writes, one client" "per s" 0 Goal::NotBelow,
        "values of 100 bytes on one connection, each acknowledged (on disk and synced) before the next is sent";
    "catalog.put64" "KV writes, 64 clients" "per s" 0 Goal::Times(3.0), "the same on 64 connections, each with a key of its own";
    "catalog.get" "KV reads, 8 clients" "per s" 0 Goal::Times(3.0), "`GET` of one key of 100 bytes, on 8 connections that stay open";
    "catalog.get_cpu" "CPU time per read" "µs" 1 Goal::None, "of the server";
    "catalog.get64_cpu" "CPU time per read, 64 clients" "µs" 1 Goal::None, "the same on 64 connections";
    "catalog.names" "DNS answers, 8 clients" "per s" 0 Goal::Times(5.0), "over UDP, for the addresses of a service with three instances";
    "catalog.names_cpu" "CPU time per DNS answer" "µs" 1 Goal::None, "of the server";
    "catalog.full_resident" "resident memory, loaded" "MiB" 1 Goal::None, "with all keys, and all services with a check each, after the quiet time";
    "catalog.keys" "all keys after a change" "ms" 1 Goal::NotAbove, "from a change of one key to the complete answer of a blocking query for all keys";
    "catalog.checks" "all checks after a change" "ms" 1 Goal::NotAbove, "the same for a check and a query for all checks";
    "catalog.waiting_memory" "memory per blocking query" "KiB" 1 Goal::NotAbove, "growth of the resident memory per blocking query; each watches its own key on its own connection";
    "catalog.waiting_cpu" "CPU time while they block" "s per min" 2 Goal::NotAbove, "of the server, over the idle window";
    "catalog.woken" "change to woken query" "ms" 2 Goal::AtMost(50.0), "from sending a write to the response of the one query that watches its key, while the others block; median of 20";
    "catalog.restart" "restart, loaded" "ms" 1 Goal::NotAbove, "killed (SIGKILL) and started again: until a stale read returns a key that was stored before";
    "servers.put" "three servers: writes, one client" "per s" 0 Goal::Times(2.0),
        "values of 100 bytes through a follower, each committed by a quorum before the next is sent";
    "servers.put8" "three servers: writes, 8 clients" "per s" 0 Goal::Times(2.0), "the same on 8 connections, each with a key of its own";
    "servers.put64" "three servers: writes, 64 clients" "per s" 0 Goal::Times(2.0), "the same on 64 connections";
    "servers.get" "three servers: default reads" "per s" 0 Goal::Times(3.5), "8 clients read one key of 100 bytes through a follower, in the default mode";
    "servers.consistent" "three servers: `consistent` reads" "per s" 0 Goal::Times(2.0), "the same with `?consistent`";
    "servers.stale" "three servers: `stale` reads" "per s" 0 Goal::Times(2.0), "the same with `?stale`";
    "servers.anonymous" "three servers: anonymous memory" "MiB" 1 Goal::Share(0.25), "`Anonymous` of `/proc/PID/smaps_rollup`, the median of the three after all this";
    "fanout.direct_cpu" "fan-out at the server: its CPU time" "ms" 1 Goal::Share(0.1),
        "for one change of a check. The service has a fifth as many instances as there are services above, and one stale blocking \
         query for every ten instances";
    "fanout.direct" "fan-out at the server: last answer" "ms" 0 Goal::NotAbove, "from sending the change until all answers are read";
    "fanout.filter_cpu" "fan-out with `?filter`: server CPU time" "ms" 1 Goal::Share(0.05), "the same with a filter that passes a tenth";
    "fanout.filter" "fan-out with `?filter`: last answer" "ms" 0 Goal::NotAbove, "as above";
    "fanout.agents_cpu" "fan-out through agents: server CPU time" "ms" 1 Goal::Share(0.005), "the unfiltered queries, spread over 4 client agents";
    "fanout.agents" "fan-out through agents: last answer" "ms" 0 Goal::NotAbove, "as above";
    "fanout.cached_cpu" "fan-out with `?cached`: server CPU time" "ms" 1 Goal::Share(0.1), "the same through the agents' caches";
    "fanout.cached" "fan-out with `?cached`: last answer" "ms" 0 Goal::NotAbove, "as above";
    "secure.put" "with TLS and ACLs: writes, one client" "per s" 0 Goal::NotBelow,
        "three servers and a client agent with mutual TLS on port 8300, gossip encryption and `default_policy = \"deny\"`. Values of 100 \
         bytes go to the client's HTTP port, with a token that has one policy";
    "secure.put_cpu" "with TLS and ACLs: CPU time per write" "µs" 0 Goal::Share(0.4), "of all four agents together, with that one client";
    "secure.put64" "with TLS and ACLs: writes, 64 clients" "per s" 0 Goal::Times(2.0), "the same on 64 connections";
    "secure.get1" "with TLS and ACLs: reads, one client" "per s" 0 Goal::Times(2.5), "of one key through the client agent, in the default mode";
    "secure.get" "with TLS and ACLs: default reads" "per s" 0 Goal::Times(2.0), "the same from 8 clients";
    "secure.stale" "with TLS and ACLs: `stale` reads" "per s" 0 Goal::Times(2.0), "the same with `?stale`";
    "secure.watch_memory" "watches over HTTP/2: memory for each" "KiB" 1 Goal::Share(0.5),
        "growth of the anonymous memory of all four agents. A fifth as many services as above have one stale blocking query each at the \
         client's HTTPS port, on as few connections as the agent's limit of streams allows";
    "secure.watch_cpu" "watches over HTTP/2: CPU time per change" "µs" 0 Goal::Share(0.5),
        "of all four agents together, for the write, the answer and the next query; a tenth of the services change, one at a time";
    "secure.anonymous" "with TLS and ACLs: anonymous memory" "MiB" 1 Goal::None, "of all four agents together, after all this";
};

/// Median and extremes of the rounds.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Summary {
    /// Middle value; of an even number the mean of the two in the middle.
    pub(crate) median: f64,
    /// Smallest.
    pub(crate) min: f64,
    /// Largest.
    pub(crate) max: f64,
}

impl Summary {
    /// `None` without values.
    pub(crate) fn of(values: &[f64]) -> Option<Self> {
        let mut sorted = values.to_vec();
        sorted.sort_by(f64::total_cmp);
        let (min, max) = (*sorted.first()?, *sorted.last()?);
        Some(Self { median: median(&sorted)?, min, max })
    }
}

/// Median of values in any order; `None` without values.
pub(crate) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let upper = *sorted.get(sorted.len() / 2)?;
    let lower = *sorted.get(sorted.len().saturating_sub(1) / 2)?;
    Some(f64::midpoint(lower, upper))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn medians_of_odd_and_even_counts() {
        assert_eq!(median(&[3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&[4.0, 1.0, 2.0, 3.0]), Some(2.5));
        assert_eq!(median(&[]), None);
    }

    #[test]
    fn goals_judge_at_their_edges() {
        assert_eq!(Goal::Share(0.25).met(1.0, 4.0), Some(true));
        assert_eq!(Goal::Share(0.25).met(1.1, 4.0), Some(false));
        assert_eq!(Goal::Times(2.0).met(7.9, 4.0), Some(false));
        assert_eq!(Goal::NotAbove.met(0.0, 0.0), Some(true));
        assert_eq!(Goal::NotAbove.met(1.0, 0.0), Some(false));
        assert_eq!(Goal::NotBelow.met(51.0, 52.0), Some(true));
        assert_eq!(Goal::NotBelow.met(40.0, 52.0), Some(false));
        assert_eq!(Goal::None.met(1.0, 1.0), None);
    }

    #[test]
    fn keys_are_unique() {
        let keys: BTreeSet<_> = FIGURES.iter().map(|figure| figure.key).collect();
        assert_eq!(keys.len(), FIGURES.len());
    }
}
