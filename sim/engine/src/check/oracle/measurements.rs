//! What the oracle has measured at the end of a run. Plain data.

use std::collections::BTreeMap;

use serde::Serialize;
use uwasa_core::collections::Order as _;
use uwasa_sim_base::NodeSet;
use uwasa_sim_scenario::{Nanos, NodeIndex};

/// The recovery after the last fault, and the cluster size over time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Aftermath {
    /// How long after the last fault (`Scenario::last_fault`) the cluster was whole again: every living member sees exactly
    /// the living members as alive, and it stays so. `None`: never, or there is no such fault.
    pub whole_again: Option<Nanos>,
    /// How many members there were and were seen, from the start to the end in even steps.
    pub cluster_size: Vec<ClusterSize>,
    /// For each entry of `SeedResult::false_failures`, whether its observer was degraded at that time: see
    /// `FaultKind::sick`.
    pub told_by_sick: Vec<bool>,
}

impl Aftermath {
    /// The number of false positives at degraded observers, or at healthy ones.
    #[must_use]
    pub fn false_failures_told_by(&self, sick: bool) -> usize {
        self.told_by_sick.iter().filter(|told| **told == sick).count()
    }
}

/// What a run measured about the views that members have of each other.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    /// For each event, its spread among the nodes that its sender could reach; `None`: those were all.
    pub reachable: Vec<Option<Replies>>,
    /// For each event, its sender; `None`: that is no member.
    pub senders: Vec<Option<NodeIndex>>,
    /// For each event, whether only a cut kept it from the nodes that lacked it at the end. Empty without cuts.
    pub held_back: Vec<bool>,
    /// For each event, when it last reached a node; `None`: no live node has it, or is about to send it.
    pub last_progress: Vec<Option<Nanos>>,
    /// Verdicts against a live member that was reachable again, after a last ping or ack that a cut had dropped. They are no
    /// false positives.
    pub late_verdicts: u64,
    /// For each member, the verdicts against it while it was paused or blocked, but not cut off. They are no false positives.
    pub paused_verdicts: BTreeMap<NodeIndex, u64>,
    /// Each member that was declared failed while it was live, with the number of nodes that did so.
    pub accused: Vec<(NodeIndex, u32)>,
    /// How often a live member was declared failed and came back.
    pub flaps: u64,
    /// The changes of members that all nodes have reported to their applications.
    pub member_events: u64,
    /// For each entry of [`Aftermath::cluster_size`], when its median was reached.
    pub seen_since: Vec<Nanos>,
    /// `None` without partitions and cuts.
    pub splits: Option<SplitHistory>,
}

/// Which groups of nodes saw each other over time, and which could.
#[derive(Clone, Debug, Default)]
pub struct SplitHistory {
    /// For each group, the share of its pairs within the group and the share of those with the other groups, over time.
    pub rows: Vec<[Vec<SplitPoint>; 2]>,
    pub splits: Vec<Split>,
    /// The sides change from fault to fault, so one row covers the sides of the latest.
    pub is_shuffled: bool,
    /// The times at which some link was cut and at which all were back, in turn.
    pub cuts: Vec<Nanos>,
}

impl SplitHistory {
    /// When the links that are cut at this time are all back.
    pub fn repair_after(&self, time: Nanos) -> Option<Nanos> {
        self.cuts.get(self.cuts.partition_point(|it| *it <= time)).copied()
    }

    pub fn is_cut_at(&self, time: Nanos) -> bool {
        self.cuts.partition_point(|it| *it <= time) % 2 == 1
    }
}

/// Shares of ordered pairs of nodes, from one moment on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SplitPoint {
    pub at: Nanos,
    /// Of the live pairs: the first lists the second as alive.
    pub seen: f64,
    /// Datagrams pass in both directions.
    pub linked: f64,
}

/// A time in which the network consists of parts with no path between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Split {
    pub at: Nanos,
    pub healed: Option<Nanos>,
    /// The members of each part at the start, the largest first.
    pub sizes: Vec<u32>,
    /// Of all parts together.
    pub progress: Progress,
    /// The parts that it had last; empty if they are more than four.
    pub sides: Vec<Side>,
    /// False if it has ended because only one part had live nodes left, so that nothing merges.
    pub has_sides: bool,
    /// From the start until at most 1 % of the pairs across the parts are listed as alive. Gossip misses a few, which then wait
    /// for push/pull.
    pub mostly_detected: Option<Nanos>,
}

impl Split {
    /// Its sides, the smallest first. That order says which sides of different splits are the same side.
    pub fn ranked_sides(&self) -> Vec<&Side> {
        let mut sides = Vec::from_iter(&self.sides);
        sides.order_by_key(|it| (it.hosts.len(), it.first));
        sides
    }
}

/// One part of a [`Split`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Side {
    pub hosts: NodeSet,
    /// The lowest of them.
    pub first: NodeIndex,
    pub progress: Progress,
}

/// How the nodes of one side, or of all sides, have dealt with a split.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The false positives within a part, until the merge.
    pub dropped: usize,
    /// From the start until no live node lists one of another part as alive.
    pub detected: Option<Nanos>,
    /// At the repair or the end of the run: the pairs across the parts that were no longer listed as alive, and all such pairs.
    /// `None`: there never was a pair.
    pub noticed: Option<[u64; 2]>,
    /// From the healing until every live node lists all live ones of the other parts as alive, and that is stable.
    pub merged: Option<Nanos>,
}

impl Progress {
    /// [`Self::noticed`] in percent. It is rounded down to a tenth, so that only all pairs make 100 %.
    pub fn noticed_percent(&self) -> Option<f64> {
        self.noticed.map(|[noticed, pairs]| (1_000 * noticed / pairs) as f64 / 10.0)
    }
}

/// How one user event spread.
#[derive(Clone, Debug, Serialize)]
pub struct EventSpread {
    /// Name.
    pub name: String,
    /// Name of the sender.
    pub from: String,
    /// When it was sent.
    pub sent_at: Nanos,
    /// The nodes that were live when it was sent, its sender included; less those that stopped before
    /// they had it.
    pub audience: u32,
    /// Delay after sending of each delivery in the audience, ascending; the sender's own included. For a coalesced event, this
    /// is when the node ran its handlers for the event, or for a newer one that replaced it.
    pub delays: Vec<Nanos>,
    /// Deliveries that came by push/pull.
    pub by_push_pull: u32,
    /// Datagrams sent by all nodes between sending and the last gossip delivery, per live node.
    pub packets_per_node: f64,
    /// `None`: nodes deliver it as soon as they have it.
    pub coalescing: Option<Coalescing>,
}

/// What the nodes' coalescers did to one event.
#[derive(Clone, Debug, Serialize)]
pub struct Coalescing {
    /// The delay after which each node had the event, ascending. `None`: real agents do not show that.
    pub received: Option<Vec<Nanos>>,
    /// How many nodes ran a newer event of its name in its place.
    pub replaced: usize,
}

/// How one query was acked and answered.
#[derive(Clone, Debug, Serialize)]
pub struct QuerySpread {
    /// Name.
    pub name: String,
    /// Name of the node that asked.
    pub from: String,
    /// When it was sent.
    pub sent_at: Nanos,
    /// How long the asking node waited; `None`: the run ended first.
    pub ended_after: Option<Nanos>,
    /// Whether the asking node refused to send it.
    pub refused: bool,
    /// Acks; `None`: none were asked for.
    pub acks: Option<Replies>,
    /// Answers; `None`: applications do not answer this query.
    pub responses: Option<Replies>,
    /// Acks and answers that came again.
    pub duplicates: u32,
}

/// Acks or answers that came back.
#[derive(Clone, Debug, Serialize)]
pub struct Replies {
    /// Live nodes that matched when the query was sent; less those that stopped before they had replied.
    pub audience: u32,
    /// Delay after sending of each first reply, ascending.
    pub delays: Vec<Nanos>,
}

/// How far estimated round-trip times are off at one moment.
///
/// The true time is what a datagram and its answer take on average, jitter and reordering included, without loss and
/// without waiting behind other datagrams of the same host. Pairs whose nodes do not both live, or cannot reach each
/// other, are left out.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct CoordinateSample {
    /// Time of the run.
    pub at: Nanos,
    /// Estimated from the coordinates that both nodes have at this moment.
    pub own: CoordinateErrors,
    /// Estimated by one of the two, from the coordinate that the other had when it was last probed; of pairs that have
    /// met. `None`: none has.
    pub cached: Option<CoordinateErrors>,
}

/// Relative errors, |estimate - true| / true, over pairs of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct CoordinateErrors {
    /// Pairs.
    pub pairs: u32,
    /// Median.
    pub p50: f64,
    /// 95th percentile.
    pub p95: f64,
}

/// How one crash or leave was noticed.
#[derive(Clone, Debug, Serialize)]
pub struct Departure {
    /// The node.
    pub node: String,
    /// `crash` or `leave`.
    pub kind: &'static str,
    /// The virtual time.
    pub at: Nanos,
    /// Live observers at that moment that knew the node; less those that stopped before they had noticed.
    pub observers: u32,
    /// Delay until each observer marked it failed (left), ascending; those that never did are missing.
    pub delays: Vec<Nanos>,
    /// Delay until the first observer suspected it (`crash` only).
    pub first_suspicion: Option<Nanos>,
}

/// One point of the convergence curve.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct ConvergencePoint {
    /// Time of the run.
    pub at: Nanos,
    /// Share of pairs, 0 to 1; 1 if fewer than two nodes live, so that there is no pair.
    pub share: f64,
    /// Nodes that live.
    pub live: u64,
}

impl ConvergencePoint {
    /// How many running members the average list lacks.
    pub fn unlisted(&self) -> f64 {
        (1.0 - self.share) * self.live.saturating_sub(1) as f64
    }
}

/// A node declared dead although up and reachable.
#[derive(Clone, Debug, Serialize)]
pub struct FalseFailure {
    /// The virtual time.
    pub at: Nanos,
    /// Who said so.
    pub observer: String,
    /// About whom.
    pub subject: String,
}

/// How many members there are at one moment, and how many the living ones see, themselves included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct ClusterSize {
    /// Time of the run.
    pub at: Nanos,
    /// Members that live.
    pub living: u64,
    /// The fewest that a living member has seen since the last sample.
    pub seen_least: u64,
    /// What the median one sees, or has seen in a dip between this sample and the last.
    pub seen_median: u64,
    /// The one that sees the most.
    pub seen_most: u64,
}
