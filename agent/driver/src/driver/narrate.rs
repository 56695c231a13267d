//! The node's traces as log records and metrics, in Serf's words.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use metrics::{Counter, Histogram, counter, gauge, histogram};
use tracing::Level;
use uwasa_core::event::MemberEventKind;
use uwasa_core::node::Node;
use uwasa_core::pool::{NodeId, Pool, ProfileId};
use uwasa_core::stats::{DropReason, Stats};
use uwasa_core::trace::{
    Accusation, Cause, KeyQuery, MemberState, MemberStatus, ProbeOutcome, QueueKind, Trace,
};

use super::peer_errors::PeerErrors;
use crate::event::AgentEvent;
use uwasa_platform_runtime::errors::os_text;

/// The least time between two warnings that newcomers are refused.
const FULL_INTERVAL: Duration = Duration::from_secs(60);
/// Members with a suspicion under way whose confirmations are remembered.
const SUSPECTS: usize = 4_096;

/// Counters that every packet touches.
#[derive(Debug)]
pub(super) struct Counters {
    pub(super) udp_sent: Counter,
    pub(super) udp_received: Counter,
    pub(super) datagrams: Counter,
    pub(super) tcp_accept: Counter,
    pub(super) tcp_connect: Counter,
    pub(super) tcp_sent: Counter,
    pub(super) serf_sent: Histogram,
    pub(super) serf_received: Histogram,
}

/// Tells what the node does.
#[derive(Debug)]
pub(super) struct Narrator {
    pub(super) counters: Counters,
    me: NodeId,
    pub(super) own: SocketAddr,
    resolves_conflicts: bool,
    /// Confirmations of the suspicions under way, and how many make them short.
    suspects: BTreeMap<NodeId, (u32, u32)>,
    health: u32,
    probing_since: Instant,
    /// A member that just went from failed to left: somebody forced it out.
    forced: Option<NodeId>,
    /// Names behind the addresses that the snapshot remembers.
    remembered: BTreeMap<SocketAddr, String>,
    pub(super) peer_errors: PeerErrors,
    /// The next datagram is a ping of the own probe.
    pinging: bool,
    /// The last input sends pings of a search. A node without a route would log an error for each.
    pub(super) is_searching: bool,
    /// What was counted of the node's drops, in the order of [`DropReason::ALL`], and the sum.
    counted: [u64; DropReason::COUNT],
    counted_total: u64,
    /// When it was last told that newcomers are refused.
    full_told: Option<Instant>,
}

impl Narrator {
    pub(super) fn new(
        node: &Node,
        own: SocketAddr,
        resolves_conflicts: bool,
        remembered: BTreeMap<SocketAddr, String>,
    ) -> Self {
        Self {
            counters: Counters {
                udp_sent: counter!("memberlist.udp.sent"),
                udp_received: counter!("memberlist.udp.received"),
                datagrams: counter!("uwasa.datagrams"),
                tcp_accept: counter!("memberlist.tcp.accept"),
                tcp_connect: counter!("memberlist.tcp.connect"),
                tcp_sent: counter!("memberlist.tcp.sent"),
                serf_sent: histogram!("serf.msgs.sent"),
                serf_received: histogram!("serf.msgs.received"),
            },
            me: node.id(),
            own,
            resolves_conflicts,
            suspects: BTreeMap::new(),
            health: 0,
            probing_since: Instant::now(),
            forced: None,
            remembered,
            peer_errors: PeerErrors::new(),
            pinging: false,
            is_searching: false,
            counted: [0; DropReason::COUNT],
            counted_total: 0,
            full_told: None,
        }
    }

    /// A datagram that the system took.
    pub(super) fn sent(&mut self, bytes: usize) {
        self.pinging = false;
        self.counters.udp_sent.increment(bytes as u64);
    }

    /// A datagram that the system did not take. True if it was the ping of the own probe, and had nowhere to go.
    pub(super) fn send_failed(&mut self, to: SocketAddr, error: &io::Error) -> bool {
        counter!("memberlist.udp.dropped").increment(1);
        let ping = std::mem::take(&mut self.pinging);
        if error.kind() == io::ErrorKind::WouldBlock || self.is_searching && !ping {
            return false;
        }
        if !self.peer_errors.may_log(Level::ERROR) {
            return ping;
        }
        let why = format!("write udp {}->{to}: sendto: {}", self.own, os_text(error));
        if ping {
            tracing::error!(target: "memberlist", address = %to, "Failed to send ping: {why}");
        } else {
            tracing::error!(
                target: "memberlist",
                address = %to,
                "Failed to send gossip to {to}: {why}"
            );
        }
        ping
    }

    /// Counts by reason what the node has dropped of the last input, and says so unless that was `told`. `from` sent it.
    pub(super) fn count_drops(&mut self, from: Option<SocketAddr>, told: bool, stats: &Stats) {
        let total = stats.dropped_total();
        if total == self.counted_total {
            return;
        }
        self.counted_total = total;
        for (counted, (reason, name)) in self.counted.iter_mut().zip(DropReason::ALL) {
            let dropped = stats.dropped(reason);
            if dropped == *counted {
                continue;
            }
            counter!(format!("uwasa.dropped.{name}")).increment(dropped - *counted);
            *counted = dropped;
            if reason == DropReason::Coordinate {
                counter!("serf.coordinate.rejected").increment(1);
            }
            if reason == DropReason::MembersFull {
                if self.full_told.is_none_or(|at| at.elapsed() >= FULL_INTERVAL) {
                    self.full_told = Some(Instant::now());
                    tracing::error!(
                        target: "agent",
                        "The limit of members, or of names of former members, is reached: new nodes are ignored. \
                         Raise members_max, or wait until former members are reaped"
                    );
                }
            } else if let (false, Some(from)) = (told, from) {
                self.peer_errors.dropped(reason, name, from);
            }
        }
    }

    /// Tells one trace.
    pub(super) fn tell(&mut self, trace: &Trace, pool: &Pool) {
        match *trace {
            Trace::Member { kind, subject, profile } => self.member(kind, subject, profile, pool),
            Trace::Status { subject, from, to, .. } => {
                let forced = from == Some(MemberStatus::Failed) && to == Some(MemberStatus::Left);
                self.forced = (forced || to.is_none()).then_some(subject);
            }
            Trace::Edge { subject, to, cause, .. } => self.edge(subject, to, cause, pool),
            Trace::Suspicion { subject, confirmations, confirmations_max, .. } => {
                if self.suspects.len() < SUSPECTS || self.suspects.contains_key(&subject) {
                    self.suspects.insert(subject, (confirmations, confirmations_max));
                }
            }
            Trace::ProbeEnded { target, outcome, .. } => self.probe_ended(target, outcome, pool),
            Trace::Refuted { accusation, from, .. } => refuted(accusation, from, pool),
            Trace::Health { score } => self.doubt(score),
            Trace::Conflict { subject, mine, theirs } => self.conflict(subject, theirs, mine, pool),
            Trace::ConflictVote { responses, matching, stays } => {
                vote(responses, matching, stays);
            }
            Trace::RejoinStarted { to } => {
                self.rejoin("Attempting re-join to previously known node", to);
            }
            Trace::RejoinEnded { to, joined: true } => {
                self.rejoin("Re-joined to previously known node", to);
            }
            // Serf is silent when there was nobody to join.
            Trace::RejoinFailed if self.remembered.is_empty() => {}
            Trace::RejoinFailed => {
                tracing::warn!(target: "serf", "Failed to re-join any previously known node");
            }
            Trace::Reconnecting { subject, to } => {
                let name = pool.name(subject);
                tracing::info!(
                    target: "serf",
                    member = name,
                    address = %to,
                    "attempting reconnect to {name} {to}"
                );
            }
            Trace::KeyQuery { query, refused } => key_query(query, refused),
            Trace::QueueDeep { queue, depth } => queue_deep(queue, depth),
            Trace::Flapped { .. } => counter!("serf.member.flap").increment(1),
            Trace::QueryReplied { ack, duplicate, .. } => replied(ack, duplicate),
            Trace::QueryAccepted { .. } => counter!("serf.queries").increment(1),
            Trace::EventAccepted { .. } => counter!("serf.events").increment(1),
            Trace::ProbeStarted { .. } => self.probe_started(),
            Trace::ProbeIndirect { target, .. } => {
                let name = pool.name(target);
                tracing::debug!(
                    target: "memberlist",
                    member = name,
                    "Failed ping: {name} (timeout reached)"
                );
            }
            Trace::PushPullEnded { .. }
            | Trace::IntentAccepted { .. }
            | Trace::IntentRefuted { .. }
            | Trace::QueryAnswered { .. }
            | Trace::QueryEnded { .. }
            | Trace::Relayed
            | Trace::KeyringChanged { .. }
            | Trace::Record { .. }
            | Trace::Accused { .. }
            | Trace::RejoinEnded { joined: false, .. } => {}
        }
    }

    /// An attempt to join a member that the snapshot remembers.
    fn rejoin(&self, what: &str, to: SocketAddr) {
        let name = self.remembered.get(&to).map_or("", String::as_str);
        tracing::info!(target: "serf", member = name, address = %to, "{what}: {name}: {to}");
    }

    /// The node doubts itself, or does so no longer.
    fn doubt(&mut self, score: u32) {
        self.health = score;
        gauge!("memberlist.health.score").set(f64::from(score));
    }

    fn probe_started(&mut self) {
        (self.pinging, self.probing_since) = (true, Instant::now());
        // A node that doubts itself probes more slowly.
        if self.health > 0 {
            counter!("memberlist.degraded.probe").increment(1);
        }
    }

    fn probe_ended(&self, target: NodeId, outcome: ProbeOutcome, pool: &Pool) {
        histogram!("memberlist.probeNode").record(milliseconds(self.probing_since.elapsed()));
        tell_outcome(target, outcome, pool);
    }

    fn member(&mut self, kind: MemberEventKind, subject: NodeId, profile: ProfileId, pool: &Pool) {
        let (name, at) = (pool.name(subject), pool.profile(profile).socket_addr());
        let ip = pool.profile(profile).addr.ip();
        let forced = if self.forced.take() == Some(subject) { " (forced)" } else { "" };
        match kind {
            MemberEventKind::Join => {
                counter!("serf.member.join").increment(1);
                tracing::info!(
                    target: "serf",
                    member = name,
                    address = %at,
                    "EventMemberJoin: {name} {ip}"
                );
            }
            MemberEventKind::Leave => {
                counter!("serf.member.left").increment(1);
                tracing::info!(
                    target: "serf",
                    member = name,
                    address = %at,
                    "EventMemberLeave{forced}: {name} {ip}"
                );
            }
            MemberEventKind::Failed => {
                counter!("serf.member.failed").increment(1);
                tracing::info!(
                    target: "serf",
                    member = name,
                    address = %at,
                    "EventMemberFailed: {name} {ip}"
                );
            }
            MemberEventKind::Update => {
                counter!("serf.member.update").increment(1);
                tracing::info!(
                    target: "serf",
                    member = name,
                    address = %at,
                    "EventMemberUpdate: {name}"
                );
            }
            MemberEventKind::Reap if forced.is_empty() => {
                tracing::info!(
                    target: "serf",
                    member = name,
                    address = %at,
                    "EventMemberReap: {name}"
                );
            }
            MemberEventKind::Reap => {
                tracing::info!(
                    target: "serf",
                    member = name,
                    address = %at,
                    "EventMemberReap (forced): {name} {ip}"
                );
            }
        }
    }

    fn edge(&mut self, subject: NodeId, to: Option<MemberState>, cause: Cause, pool: &Pool) {
        match to {
            Some(MemberState::Alive) => counter!("memberlist.msg.alive").increment(1),
            Some(MemberState::Suspect) => counter!("memberlist.msg.suspect").increment(1),
            Some(MemberState::Dead | MemberState::Left) => {
                counter!("memberlist.msg.dead").increment(1);
            }
            None => {}
        }
        if to == Some(MemberState::Suspect) {
            return;
        }
        let (confirmations, most) = self.suspects.remove(&subject).unwrap_or_default();
        if to == Some(MemberState::Dead) && cause == Cause::SuspicionTimer {
            if confirmations < most {
                counter!("memberlist.degraded.timeout").increment(1);
            }
            let name = pool.name(subject);
            tracing::info!(
                target: "memberlist",
                member = name,
                "Marking {name} as failed, suspect timeout reached ({confirmations} peer confirmations)"
            );
        }
    }

    fn conflict(&self, subject: NodeId, theirs: SocketAddr, mine: SocketAddr, pool: &Pool) {
        let name = pool.name(subject);
        tracing::error!(
            target: "memberlist",
            member = name,
            address = %theirs,
            "Conflicting address for {name}. Mine: {mine} Theirs: {theirs} Old state: 0"
        );
        if subject == self.me {
            tracing::error!(
                target: "serf",
                member = name,
                address = %theirs,
                "Node name conflicts with another node at {theirs}. Names must be unique! \
                 (Resolution enabled: {})",
                self.resolves_conflicts
            );
        } else {
            tracing::warn!(
                target: "serf",
                member = name,
                address = %theirs,
                "Name conflict for '{name}' both {mine} and {theirs} are claiming"
            );
        }
    }
}

/// A duration as Serf's timers count it.
pub(super) fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}

/// Counts a delivered event under its name.
pub(super) fn count(event: &AgentEvent) {
    match event {
        AgentEvent::Members { .. } => {}
        AgentEvent::User { name, .. } => counter!(format!("serf.events.{name}")).increment(1),
        AgentEvent::Query { name, .. } => counter!(format!("serf.queries.{name}")).increment(1),
    }
}

fn tell_outcome(target: NodeId, outcome: ProbeOutcome, pool: &Pool) {
    let name = pool.name(target);
    match outcome {
        ProbeOutcome::Direct { .. } | ProbeOutcome::Late => {}
        ProbeOutcome::Stream => {
            tracing::warn!(
                target: "memberlist",
                member = name,
                "Was able to connect to {name} but other probes failed, network may be misconfigured"
            );
        }
        ProbeOutcome::Failed { .. } => {
            tracing::info!(
                target: "memberlist", member = name, "Suspect {name} has failed, no acks received"
            );
        }
    }
}

fn refuted(accusation: Accusation, from: Option<NodeId>, pool: &Pool) {
    let from = from.map_or("", |id| pool.name(id));
    match accusation {
        // A note has told what was claimed.
        Accusation::Alive => {}
        Accusation::Suspect => {
            tracing::warn!(
                target: "memberlist",
                member = from,
                "Refuting a suspect message (from: {from})"
            );
        }
        Accusation::Dead => {
            tracing::warn!(
                target: "memberlist",
                member = from,
                "Refuting a dead message (from: {from})"
            );
        }
    }
}

fn vote(responses: u32, matching: u32, stays: bool) {
    if stays && matching <= responses / 2 {
        tracing::info!(
            target: "serf",
            "no majority in name conflict resolution [{matching} / {responses}], but no better claim of the other \
             node either: staying"
        );
    } else if stays {
        tracing::info!(
            target: "serf", "majority in name conflict resolution [{matching} / {responses}]"
        );
    } else {
        tracing::warn!(
            target: "serf", "minority in name conflict resolution, quitting [{matching} / {responses}]"
        );
        tracing::warn!(target: "serf", "Shutdown without a Leave");
    }
}

fn key_query(query: KeyQuery, refused: Option<&str>) {
    let (what, doing) = match query {
        KeyQuery::Install => ("install-key", "install key"),
        KeyQuery::Use => ("use-key", "change primary key"),
        KeyQuery::Remove => ("remove-key", "remove key"),
        KeyQuery::List => ("list-keys", "list keys"),
    };
    tracing::info!(target: "serf", "Received {what} query");
    if let Some(reason) = refused {
        tracing::error!(target: "serf", "Failed to {doing}: {reason}");
    }
}

fn queue_deep(queue: QueueKind, depth: u32) {
    let name = match queue {
        QueueKind::Intent => "Intent",
        QueueKind::Query => "Query",
        QueueKind::Event => "Event",
    };
    tracing::warn!(target: "serf", "{name} queue depth: {depth}");
}

fn replied(ack: bool, duplicate: bool) {
    match (ack, duplicate) {
        (true, false) => counter!("serf.query_acks").increment(1),
        (true, true) => counter!("serf.query_duplicate_acks").increment(1),
        (false, false) => counter!("serf.query_responses").increment(1),
        (false, true) => counter!("serf.query_duplicate_responses").increment(1),
    }
}
