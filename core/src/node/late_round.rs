//! The late gossip round, which carries the last transmissions of each broadcast.
//!
//! docs/protocol.md, "Eager gossip". Eager gossip reaches all members at once, so their retransmissions would all end at the same
//! time too, and a short blackout could swallow every one of them.
//!
//! Therefore the last quarter of the transmit limit, at most one round, waits for the late round. One of its targets is the second next
//! member of the ring. With d = ⌈log₁₀(n + 1)⌉, it comes 1 to 1.5 times (2 d + 1) gossip intervals after the message. On a LAN that is
//! 0.6 to 0.9 s for up to 9 members, and 1 to 1.5 s for up to 99.
//!
//! One late round is pending at a time, so a message can wait for the next one. A leave, forced leave or change of tags whose command
//! waits for the transmit limit is not held back at its origin.
//!
//! Beside Serf's agents there are neither eager rounds nor a late one ([`Swim::gossips_eagerly`](crate::swim::Swim::gossips_eagerly)).
//! From ten members on the late round would come just after their handlers of a coalesced event, so an agent that its handler has
//! restarted would run the event again.

use super::{Node, Turn};
use crate::base::math::retransmit_limit;
use crate::base::time::duration_nanos;
use crate::config::Config;
use crate::serf::outgoing::{KINDS, Outgoing};
use crate::trace::QueueKind;

/// At most this fraction of the transmit limit is late.
const LATE_DIVISOR: u32 = 4;

impl Node {
    /// How many of `limit` transmissions are late ones.
    pub(super) fn late_transmissions(&self, limit: u32) -> u32 {
        if self.swim.gossips_eagerly(&self.config) {
            last_transmissions(limit, &self.config)
        } else {
            0
        }
    }

    /// A member has joined, perhaps after a restart. Unless it knows which queries are old, it would take their last transmissions, and
    /// their repeats under loss, for new queries.
    pub(super) fn drop_late_queries(&mut self) {
        if self.config.rules().skip_old_queries && self.serf.outgoing.len(QueueKind::Query) > 0 {
            let limit = Outgoing::transmit_limit(&self.swim, &self.config);
            let late = last_transmissions(limit, &self.config);
            if late > 0 {
                self.serf.outgoing.drop_queries_sent(limit - late);
            }
        }
    }

    /// Releases the batch whose time has come.
    pub(super) fn ripen_broadcasts(&mut self) {
        if self.swim.take_late_round(self.now) {
            self.swim.facts_mut().ripen_batch();
            self.serf.outgoing.queues_mut().for_each(|queue| queue.ripen_batch());
        }
    }

    /// Ends an input after which something is queued: plans the late round, and sleeps until then if nothing else can be sent.
    pub(super) fn plan_late_round(&mut self, turn: &mut Turn<'_>) {
        if !has_eager_rounds(&self.config) {
            return;
        }
        self.ripen_broadcasts();
        if !self.swim.gossips_eagerly(&self.config) {
            // The node may have fallen asleep before it learned of an agent of Serf.
            let (swim, mut cx) = self.swim(turn);
            return swim.sleep_until_late_round(false, &mut cx);
        }
        if !self.swim.has_late_round() {
            let facts = self.swim.facts_mut().close_batch();
            if self.serf.outgoing.queues_mut().fold(facts, |any, queue| queue.close_batch() | any) {
                // Serf's last transmissions come after about two intervals per decimal digit of the cluster size.
                let intervals = 2 * u64::from(retransmit_limit(1, self.swim.alive_len())) + 1;
                let delay = duration_nanos(self.config.gossip_interval) * intervals;
                let at = self.now.plus_nanos(delay + self.rng.stagger(delay / 2));
                self.swim.set_late_round(at);
            }
        }
        let early = |limit| u32::max(limit - self.late_transmissions(limit), 1);
        let (swim, outgoing) = (&self.swim, &self.serf.outgoing);
        let can_send = |kind| {
            outgoing
                .has_sendable(kind, early(outgoing.limit_of(kind, self.now, swim, &self.config)))
        };
        let has_sendable = swim.facts().has_sendable(early(swim.transmit_limit(&self.config)))
            || !outgoing.is_empty() && KINDS.into_iter().any(can_send);
        let (swim, mut cx) = self.swim(turn);
        swim.sleep_until_late_round(!has_sendable, &mut cx);
    }
}

fn has_eager_rounds(config: &Config) -> bool {
    config.rules().eager_gossip && config.gossip_nodes > 0 && !config.gossip_interval.is_zero()
}

/// How many of `limit` transmissions would be late ones if all members allowed a late round.
fn last_transmissions(limit: u32, config: &Config) -> u32 {
    if has_eager_rounds(config) { config.gossip_nodes.min(limit / LATE_DIVISOR) } else { 0 }
}
