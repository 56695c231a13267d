//! The first gossip rounds of a new broadcast: without waiting for the tick, and to the neighbors in the ring.
//!
//! docs/protocol.md, "Eager gossip". Random targets alone miss N · e^-L members per broadcast. If every member also tells its
//! successor in one shared order, nobody is missed unless a packet is lost or a member is down.
//!
//! With `eager_gossip`, the round of a new message takes the place of a later tick, and at most two rounds come in a row. A node that has
//! just answered a join waits for its tick, because a Go member would take old events for new ones until it has read that answer. Beside
//! Serf's agents every round waits for its tick ([`Swim::gossips_eagerly`]).
//!
//! With `ring_gossip`, the neighbors of the three rounds are the next live member, then the previous one, and then the second next. That
//! rule does not apply with `gossip_nodes = 1`, or if a round reaches all members anyway.

use crate::base::time::{Instant, duration_nanos};
use crate::base::timers::TimerKind;
use crate::layer::SwimCx;
use crate::pool::NodeId;
use crate::swim::Swim;
use crate::trace::MemberState;

/// Gossip rounds in a row. Each takes the place of a later tick, so that a storm is sent at Serf's rate and in full packets. A
/// third one would spend the whole transmit limit of a small cluster within milliseconds.
const EAGER_BURST: u64 = 2;
/// One neighbor per round, in this order.
const NEIGHBORS: [Neighbor; 3] = [Neighbor::Next, Neighbor::Previous, Neighbor::SecondNext];

#[derive(Clone, Copy)]
enum Neighbor {
    Next,
    Previous,
    SecondNext,
}

/// What the newest broadcast is still owed.
#[derive(Debug, Default)]
pub(super) struct Spread {
    /// Broadcasts that were ever queued, at the end of the last input.
    pushed: u64,
    /// When the rounds so far are paid for, at one per gossip interval.
    paid_at: Instant,
    /// Rounds that still include a neighbor.
    rounds: u8,
    /// Index of the next neighbor.
    turn: u8,
    /// The current input starts no eager round.
    is_held: bool,
    /// When the next batch of broadcasts ripens.
    late_at: Option<Instant>,
    /// The gossip timer waits for that.
    is_asleep: bool,
    /// A batch has ripened since the last round.
    is_late: bool,
}

impl Swim {
    /// Ends an input after which something is queued. `pushed_above`: the broadcasts that the Serf layer has ever queued.
    pub(crate) fn spread_new_broadcasts(&mut self, pushed_above: u64, cx: &mut SwimCx<'_>) {
        let pushed = self.queue.pushed() + pushed_above;
        let is_held = core::mem::take(&mut self.spread.is_held);
        if core::mem::replace(&mut self.spread.pushed, pushed) == pushed {
            return;
        }
        self.spread.rounds = 3;
        let credit = duration_nanos(cx.config.gossip_interval).saturating_mul(EAGER_BURST - 1);
        let is_affordable = self.spread.paid_at <= cx.now.plus_nanos(credit);
        if !is_affordable {
            return;
        }
        self.spread.turn = 0;
        if !is_held && self.has_peers() && self.gossips_eagerly(cx.config) {
            self.gossip_at_once(cx);
        }
    }

    /// A member has just joined through this node, and may not have read the reply yet. Until then, a Go member takes any
    /// event that gossip brings for a new one.
    pub(crate) fn hold_eager_round(&mut self) {
        self.spread.is_held = self.has_broadcasts();
    }

    pub(crate) fn has_late_round(&self) -> bool {
        self.spread.late_at.is_some()
    }

    pub(crate) fn set_late_round(&mut self, at: Instant) {
        self.spread.late_at = Some(at);
    }

    /// Whether the late round has become due.
    pub(crate) fn take_late_round(&mut self, now: Instant) -> bool {
        let is_due = self.spread.late_at.take_if(|at| *at <= now).is_some();
        self.spread.is_late |= is_due;
        is_due
    }

    /// Sets the gossip timer to the late round, or clears it again so that it can be armed for the next tick.
    pub(crate) fn sleep_until_late_round(&mut self, is_idle: bool, cx: &mut SwimCx<'_>) {
        let wake = self.spread.late_at.filter(|_| is_idle);
        let was_asleep = core::mem::replace(&mut self.spread.is_asleep, wake.is_some());
        match wake {
            Some(at) => cx.timers.set(TimerKind::Gossip, at.max(self.spread.paid_at)),
            None if was_asleep && !cx.timers.is_due(TimerKind::Gossip, cx.now) => {
                cx.timers.clear(TimerKind::Gossip);
            }
            None => {}
        }
    }

    /// Accounts for a gossip round.
    pub(super) fn pay_round(&mut self, cx: &SwimCx<'_>) {
        if self.gossips_eagerly(cx.config) {
            let interval = duration_nanos(cx.config.gossip_interval);
            let limit = cx.now.plus_nanos(interval.saturating_mul(EAGER_BURST));
            self.spread.paid_at = self.spread.paid_at.max(cx.now).plus_nanos(interval).min(limit);
        }
    }

    /// The time of the next tick, if the rounds so far are not yet paid for.
    pub(super) fn paid_at(&self, now: Instant) -> Option<Instant> {
        Some(self.spread.paid_at).filter(|at| *at > now)
    }

    /// The neighbor that this gossip round includes, if any.
    pub(super) fn next_neighbor(&mut self, cx: &SwimCx<'_>) -> Option<NodeId> {
        // With a fanout of 1 the first rounds would only walk along the ring, and a round that reaches everybody misses nobody.
        let fanout = cx.config.gossip_nodes as usize;
        let is_late = core::mem::take(&mut self.spread.is_late);
        // The recently dead take places in a round too.
        let is_small = self.table.len() <= fanout + 1;
        if !cx.config.rules().ring_gossip || fanout < 2 || is_small && !is_late {
            return None;
        }
        // Every member gets a late transmission only if all choose the same neighbor for it.
        let neighbor = if is_late && (is_small || usize::from(self.spread.rounds) < NEIGHBORS.len())
        {
            Neighbor::SecondNext
        } else {
            self.spread.rounds = self.spread.rounds.checked_sub(1)?;
            let neighbor = NEIGHBORS[usize::from(self.spread.turn) % NEIGHBORS.len()];
            self.spread.turn = (self.spread.turn + 1) % 3;
            neighbor
        };
        let is_alive =
            |id: &NodeId| self.table.get(*id).is_some_and(|it| it.state == MemberState::Alive);
        let mut ring = cx.pool.ring_after(self.me).filter(is_alive);
        match neighbor {
            Neighbor::Next => ring.next(),
            Neighbor::Previous => ring.next_back(),
            Neighbor::SecondNext => ring.nth(1),
        }
    }
}
