//! The broadcast queues of the Serf layer: intents, queries and user events.
//!
//! Entries are complete messages and all different: nothing supersedes anything. docs/protocol.md, "Broadcast queue".
//!
//! With `ordered_events`, queries and user events leave oldest first (`queue/oldest_first.rs`). A queue of more than 256 messages is
//! overloaded, and falls back to the usual order, so that a new message does not wait for the backlog. Queries have a timeout, so with
//! `bypass_backlog` their queue is also overloaded above eight packets. With that rule, a message may also fill the rest of a packet out
//! of turn. More than three packets of messages must wait before it, and those of its round must be twice its size.

use core::cmp::Reverse;

use bytes::Bytes;
use smallvec::SmallVec;

use super::order::rank;
use crate::base::math::retransmit_limit;
use crate::base::time::{Instant, duration_nanos};
use crate::base::timers::TimerKind;
use crate::config::Config;
use crate::layer::SwimCx;
use crate::queue::{BroadcastQueue, Shares, Take, Taken, Ticket};
use crate::stats::{bump, bump_by};
use crate::swim::Swim;
use crate::trace::{QueueKind, Trace};

pub(crate) const KINDS: [QueueKind; 3] = [QueueKind::Intent, QueueKind::Query, QueueKind::Event];

/// Longest queue that is sent oldest first. A longer one is overloaded: there a new message must not wait for the backlog.
const ORDERED_MAX: usize = 256;
/// Most packets of queries that are sent oldest first. In a small cluster they take half of the default query timeout.
const ORDERED_QUERY_PACKETS_MAX: usize = 8;
/// Behind so many packets of large messages, a short one is taken to be from another client.
const BACKLOG_PACKETS: usize = 3;
/// Longest queue of queries or events whose transmit limit is raised under loss. A flood would only take longer.
const REPEATED_MAX: usize = 8;

/// What waits to be gossiped.
#[derive(Clone, Debug)]
pub(crate) struct Outgoing {
    /// Whether nothing waits: asked for every packet.
    empty: bool,
    /// Messages that were ever queued.
    pushed: u64,
    pub(crate) shares: Shares,
    /// Until then, the node counts as having queued a burst of user events or queries.
    pub(super) burst_until: Instant,
    /// Boxed: mostly empty, and what a node touches for every packet is better kept together.
    queues: Box<[BroadcastQueue<Bytes>; 3]>,
}

impl Default for Outgoing {
    fn default() -> Self {
        Self {
            empty: true,
            pushed: 0,
            shares: Shares::default(),
            burst_until: Instant::ZERO,
            queues: Default::default(),
        }
    }
}

impl Outgoing {
    /// Whether nothing waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.empty
    }

    /// The queues, unless they are empty.
    pub(crate) fn queues_in_use(&self) -> Option<&[BroadcastQueue<Bytes>; 3]> {
        (!self.empty).then_some(&self.queues)
    }

    pub(crate) fn queues_mut(&mut self) -> impl Iterator<Item = &mut BroadcastQueue<Bytes>> {
        self.queues.iter_mut()
    }

    pub(super) fn events_mut(&mut self) -> &mut BroadcastQueue<Bytes> {
        &mut self.queues[QueueKind::Event as usize]
    }

    /// Drops the queries that were transmitted at least this often.
    pub(crate) fn drop_queries_sent(&mut self, transmits: u32) {
        self.queues[QueueKind::Query as usize].drop_sent(transmits);
        self.note_empty();
    }

    /// Drops a message if it is still queued.
    pub(super) fn remove(&mut self, kind: QueueKind, ticket: Ticket) {
        self.queues[kind as usize].remove(ticket, queued_len);
        self.note_empty();
    }

    /// Messages that wait in one queue.
    pub(crate) fn len(&self, kind: QueueKind) -> usize {
        self.queues[kind as usize].len()
    }

    /// How many messages were ever queued.
    pub(crate) fn pushed(&self) -> u64 {
        self.pushed
    }

    /// Queues a message, Serf type byte included. No ticket: it fits no packet.
    pub(crate) fn push(
        &mut self,
        kind: QueueKind,
        message: Bytes,
        swim: &Swim,
        cx: &mut SwimCx<'_>,
    ) -> Option<Ticket> {
        let bytes = queued_len(&message);
        if !fits_packet(message.len(), cx.config) {
            // It would never fit a packet and only take the place of others.
            bump(&mut cx.stats.broadcasts_pruned);
            return None;
        }
        let queue = &mut self.queues[kind as usize];
        // The limit holds at all times, not only every queue_check_interval. Room is made before: what is new stays.
        let dropped = queue.prune(cx.config.queue_limit(swim.records_len()).saturating_sub(1));
        let ticket = queue.push(None, bytes, message);
        bump_by(&mut cx.stats.broadcasts_pruned, dropped);
        (self.empty, self.pushed) = (false, self.pushed + 1);
        swim.arm_gossip(cx);
        arm_check(cx);
        Some(ticket)
    }

    /// Hands out the messages of one queue that fit. `round`: see [`Outgoing::round`].
    pub(crate) fn take(
        &mut self,
        kind: QueueKind,
        take: Take,
        round: Option<u32>,
        config: &Config,
        emit: impl FnMut(&Bytes),
    ) -> Taken {
        let queue = &mut self.queues[kind as usize];
        let taken = match round.filter(|_| kind != QueueKind::Intent) {
            Some(round) => {
                let round = (!is_overloaded(queue, kind, config)).then_some(round);
                take_in_order(queue, take, round, config, emit)
            }
            None => queue.take(take, emit, |_finished| ()),
        };
        self.note_empty();
        taken
    }

    /// Transmissions after which a message is finished: `n` counts all members Serf knows, in every status.
    pub(crate) fn transmit_limit(swim: &Swim, config: &Config) -> u32 {
        retransmit_limit(config.retransmit_mult, swim.records_len())
    }

    /// That limit for one queue. Random targets miss more members under loss, so queries and events are then sent twice as often.
    pub(crate) fn limit_of(
        &self,
        kind: QueueKind,
        now: Instant,
        swim: &Swim,
        config: &Config,
    ) -> u32 {
        let repeats = kind != QueueKind::Intent
            && swim.sees_loss(now, self.has_burst(now))
            && self.len(kind) <= REPEATED_MAX
            && swim.gossips_eagerly(config);
        Self::transmit_limit(swim, config).saturating_mul(1 + u32::from(repeats))
    }

    pub(crate) fn has_burst(&self, now: Instant) -> bool {
        now < self.burst_until
    }

    /// Whether a queue can send anything, if only the first `early` transmissions are free.
    pub(crate) fn has_sendable(&self, kind: QueueKind, early: u32) -> bool {
        self.queues[kind as usize].has_sendable(early)
    }

    /// Successive packets that carry the same events and queries; `None` if their order is not kept. If one gossip tick
    /// reaches all members, all get the same. Otherwise members pass messages on, and different ones spread sooner.
    pub(crate) fn round(swim: &Swim, config: &Config) -> Option<u32> {
        let peers = u32::try_from(swim.alive_len().saturating_sub(1)).unwrap_or(u32::MAX);
        config.rules().ordered_events.then_some(if peers <= config.gossip_nodes {
            peers
        } else {
            1
        })
    }

    /// Has [`Outgoing::next_released`] tell when an intent is not queued any more.
    pub(crate) fn watch_intent(&mut self, ticket: Ticket) {
        let intents = &mut self.queues[QueueKind::Intent as usize];
        intents.watch(ticket);
        intents.ripen_all();
    }

    /// The most messages that one of the queues has held.
    pub(crate) fn deepest(&self) -> usize {
        self.queues.iter().map(BroadcastQueue::deepest).max().unwrap_or(0)
    }

    /// Stops watching an intent.
    pub(crate) fn unwatch_intent(&mut self, ticket: Ticket) {
        self.queues[QueueKind::Intent as usize].unwatch(ticket);
    }

    /// A watched intent that is transmitted to its limit or was dropped.
    pub(crate) fn next_released(&mut self) -> Option<Ticket> {
        self.queues[QueueKind::Intent as usize].next_released()
    }

    /// The periodic look at the depths.
    pub(crate) fn on_check(&mut self, swim: &Swim, cx: &mut SwimCx<'_>) {
        cx.timers.clear(TimerKind::QueueCheck);
        let limit = cx.config.queue_limit(swim.records_len());
        for (queue, kind) in self.queues.iter_mut().zip(KINDS) {
            if queue.len() >= cx.config.queue_depth_warning {
                let depth = u32::try_from(queue.len()).unwrap_or(u32::MAX);
                cx.trace(Trace::QueueDeep { queue: kind, depth });
            }
            // The limit may have shrunk with the cluster.
            let dropped = queue.prune(limit);
            bump_by(&mut cx.stats.broadcasts_pruned, dropped);
        }
        self.note_empty();
        if !self.empty {
            arm_check(cx);
        }
    }

    fn note_empty(&mut self) {
        self.empty = self.queues.iter().all(BroadcastQueue::is_empty);
    }
}

/// Whether a message of this length fits an empty packet, with its length and the byte that says "user message".
pub(super) fn fits_packet(len: usize, config: &Config) -> bool {
    len + 3 <= config.gossip_room()
}

/// The length of a message with the byte in front of it, which says "user message".
fn queued_len(message: &Bytes) -> usize {
    message.len() + 1
}

fn is_overloaded(queue: &BroadcastQueue<Bytes>, kind: QueueKind, config: &Config) -> bool {
    let bytes_max = ORDERED_QUERY_PACKETS_MAX * config.packet_bytes_max;
    queue.len() > ORDERED_MAX
        || kind == QueueKind::Query
            && config.rules().bypass_backlog
            && queue.items().map(Bytes::len).sum::<usize>() > bytes_max
}

/// Chooses user events or queries for a packet, with a `round` the oldest, and hands them out newest first.
fn take_in_order(
    queue: &mut BroadcastQueue<Bytes>,
    take: Take,
    round: Option<u32>,
    config: &Config,
    emit: impl FnMut(&Bytes),
) -> Taken {
    let mut chosen: SmallVec<[Bytes; 4]> = SmallVec::new();
    let choose = |message: &Bytes| chosen.push(message.clone());
    let taken = if let Some(round) = round {
        let bypasses = config.rules().bypass_backlog;
        let backlog = if bypasses { BACKLOG_PACKETS * config.packet_bytes_max } else { usize::MAX };
        queue.take_oldest(take, round, backlog, choose)
    } else {
        queue.take(take, choose, |_finished| ())
    };
    chosen.sort_by_cached_key(|message| Reverse(rank(message)));
    chosen.iter().for_each(emit);
    taken
}

/// The look at the depths is armed only while something waits.
fn arm_check(cx: &mut SwimCx<'_>) {
    let interval = duration_nanos(cx.config.queue_check_interval);
    cx.timers.arm_tick(TimerKind::QueueCheck, interval, cx.now);
}
