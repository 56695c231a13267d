//! Timers of one node: a table for the fixed ones, an ordered set for the keyed ones.

mod keyed;
mod suspicions;

use serde::{Deserialize, Serialize};

use crate::base::ids::{NodeId, OpId, QueryId, StreamId};
use crate::base::time::{Instant, next_tick};

/// Which timer asks for the next wake-up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum TimerKind {
    /// The running probe's direct wait or its window ends.
    ProbeWindow,
    /// The next probe is due.
    ProbeTick,
    /// The next gossip is due.
    Gossip,
    /// The next full state exchange is due.
    PushPull,
    /// The next reap of expired member records is due.
    Reap,
    /// The next attempt to reach a failed member is due.
    Reconnect,
    /// The next attempt to rejoin the members in the snapshot is due.
    Rejoin,
    /// The next check of the queue depths is due.
    QueueCheck,
    /// Collected member events are due.
    Coalesce,
    /// Collected user events are due.
    UserCoalesce,
    /// The member clock is to be recorded in the snapshot.
    SnapshotClock,
    /// The next step of a leave is due: its broadcast timed out, or its propagation delay is over. A node that is not leaving
    /// uses this timer for name conflicts.
    Leave,
    /// A command's broadcast times out, or a join tries its next seed without waiting for the earlier ones.
    Broadcast(OpId),
    /// A member that was forced to leave is erased, or its leave intent is sent again.
    Prune(NodeId),
    /// A local query ends.
    QueryEnd(QueryId),
    /// A delivered query can no longer be answered.
    QueryExpiry(QueryId),
    /// A suspicion expires. With the node's own id, the next step of its search for reachable members is due.
    Suspicion(NodeId),
    /// A relayed probe was not answered in time; the number is the relay's own.
    Relay(u32),
    /// A stream's deadline.
    Stream(StreamId),
}

const FIXED: [TimerKind; 12] = [
    TimerKind::ProbeWindow,
    TimerKind::ProbeTick,
    TimerKind::Gossip,
    TimerKind::PushPull,
    TimerKind::Reap,
    TimerKind::Reconnect,
    TimerKind::Rejoin,
    TimerKind::QueueCheck,
    TimerKind::Coalesce,
    TimerKind::UserCoalesce,
    TimerKind::SnapshotClock,
    TimerKind::Leave,
];

/// All timers of one node.
#[derive(Debug)]
pub(crate) struct Timers {
    fixed: [Instant; FIXED.len()],
    /// A bit for each fixed timer that is set: mostly two or three are.
    set: u16,
    /// Sends block: whichever loop sends next gets stuck in it.
    sends_block: bool,
    /// A bit for each fixed timer whose loop is stuck.
    stuck: u16,
    keyed: keyed::Keyed,
    /// The first of them, at hand: it is asked for after every input.
    first: Option<(Instant, TimerKind)>,
    /// Where the ticks of housekeeping lie, from [`Instant::ZERO`] on.
    phase: u64,
}

impl Default for Timers {
    fn default() -> Self {
        Self {
            fixed: [Instant::MAX; FIXED.len()],
            set: 0,
            sends_block: false,
            stuck: 0,
            keyed: keyed::Keyed::default(),
            first: None,
            phase: 0,
        }
    }
}

impl Timers {
    /// The earliest timer; equal times go by the order of [`TimerKind`].
    pub(crate) fn next(&self) -> Option<(Instant, TimerKind)> {
        let mut best = self.first;
        let mut left = self.set & !self.stuck;
        while left != 0 {
            let slot = left.trailing_zeros() as usize;
            left &= left - 1;
            let timer = (self.fixed[slot], FIXED[slot]);
            if best.is_none_or(|earliest| timer < earliest) {
                best = Some(timer);
            }
        }
        best
    }

    /// Moves the ticks of housekeeping: the process has not begun with the clock.
    pub(crate) fn set_phase(&mut self, phase: u64) {
        self.phase = phase;
    }

    /// Sets a fixed timer of housekeeping to its next tick, unless it is set or its interval is 0.
    pub(crate) fn arm_tick(&mut self, kind: TimerKind, interval: u64, now: Instant) {
        if interval > 0 && !self.is_set(kind) {
            self.set(kind, next_tick(now, interval, self.phase));
        }
    }

    /// When a fixed timer is due.
    #[cfg(test)]
    pub(crate) fn next_of(&self, kind: TimerKind) -> Option<(Instant, TimerKind)> {
        self.is_set(kind).then(|| (self.fixed[Self::slot(kind)], kind))
    }

    /// How many keyed timers are set.
    #[cfg(test)]
    pub(crate) fn keyed_len(&self) -> usize {
        let mut rest = self.keyed.clone();
        core::iter::from_fn(|| rest.first().map(|(at, kind)| rest.remove(at, kind))).count()
    }

    /// Sets a fixed timer, replacing its earlier setting.
    pub(crate) fn set(&mut self, kind: TimerKind, at: Instant) {
        let slot = Self::slot(kind);
        self.fixed[slot] = at;
        self.set |= 1 << slot;
    }

    /// Switches a fixed timer off.
    pub(crate) fn clear(&mut self, kind: TimerKind) {
        self.set &= !(1 << Self::slot(kind));
    }

    /// Whether a fixed timer is set.
    pub(crate) fn is_set(&self, kind: TimerKind) -> bool {
        self.set & (1 << Self::slot(kind)) != 0
    }

    /// Whether a fixed timer is set to `now` or earlier.
    pub(crate) fn is_due(&self, kind: TimerKind, now: Instant) -> bool {
        self.is_set(kind) && self.fixed[Self::slot(kind)] <= now
    }

    /// Adds a keyed timer. The owner remembers `at`, it is needed to cancel.
    pub(crate) fn add(&mut self, at: Instant, kind: TimerKind) {
        self.keyed.insert(at, kind);
        if self.first.is_none_or(|first| (at, kind) < first) {
            self.first = Some((at, kind));
        }
    }

    /// Removes a keyed timer; no effect if it already fired, or for a fixed one.
    pub(crate) fn cancel(&mut self, at: Instant, kind: TimerKind) {
        // Every fixed timer that fires comes here, and need not touch the set.
        if self.first.is_none_or(|first| (at, kind) < first) {
            return;
        }
        self.keyed.remove(at, kind);
        if self.first == Some((at, kind)) {
            self.first = self.keyed.first();
        }
    }

    /// Whether sends block from now on. When they do no longer, stuck loops go on at once: first the probe, which has
    /// been judged by the clock meanwhile, then the tick of gossip that was missed.
    pub(crate) fn set_sends_block(&mut self, on: bool, now: Instant) {
        self.sends_block = on;
        if !on {
            self.stuck = 0;
            let gossip = &mut self.fixed[Self::slot(TimerKind::Gossip)];
            *gossip = (*gossip).max(now);
        }
    }

    /// The loop of this timer has sent something.
    pub(crate) fn sent(&mut self, kind: TimerKind) {
        if self.sends_block {
            self.stuck |= match kind {
                // One loop begins a probe, asks others and judges.
                TimerKind::ProbeTick | TimerKind::ProbeWindow => {
                    1 << Self::slot(TimerKind::ProbeTick) | 1 << Self::slot(TimerKind::ProbeWindow)
                }
                TimerKind::Gossip | TimerKind::PushPull => 1 << Self::slot(kind),
                TimerKind::Reap
                | TimerKind::Reconnect
                | TimerKind::Rejoin
                | TimerKind::QueueCheck
                | TimerKind::Coalesce
                | TimerKind::UserCoalesce
                | TimerKind::SnapshotClock
                | TimerKind::Leave
                | TimerKind::Broadcast(_)
                | TimerKind::Prune(_)
                | TimerKind::QueryEnd(_)
                | TimerKind::QueryExpiry(_)
                | TimerKind::Suspicion(_)
                | TimerKind::Relay(_)
                | TimerKind::Stream(_) => 0,
            };
        }
    }

    fn slot(kind: TimerKind) -> usize {
        match kind {
            TimerKind::ProbeWindow => 0,
            TimerKind::ProbeTick => 1,
            TimerKind::Gossip => 2,
            TimerKind::PushPull => 3,
            TimerKind::Reap => 4,
            TimerKind::Reconnect => 5,
            TimerKind::Rejoin => 6,
            TimerKind::QueueCheck => 7,
            TimerKind::Coalesce => 8,
            TimerKind::UserCoalesce => 9,
            TimerKind::SnapshotClock => 10,
            TimerKind::Leave => 11,
            TimerKind::Broadcast(_)
            | TimerKind::Prune(_)
            | TimerKind::QueryEnd(_)
            | TimerKind::QueryExpiry(_)
            | TimerKind::Suspicion(_)
            | TimerKind::Relay(_)
            | TimerKind::Stream(_) => unreachable!("keyed timers have no slot in the table"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(nanos: u64) -> Instant {
        Instant::from_nanos(nanos)
    }

    #[test]
    fn the_earliest_timer_is_next_whatever_its_kind() {
        let mut timers = Timers::default();
        assert_eq!(timers.next(), None);
        timers.set(TimerKind::Gossip, at(9));
        timers.add(at(5), TimerKind::Suspicion(NodeId(1)));
        assert_eq!(timers.next(), Some((at(5), TimerKind::Suspicion(NodeId(1)))));
        timers.cancel(at(5), TimerKind::Suspicion(NodeId(1)));
        assert_eq!(timers.next(), Some((at(9), TimerKind::Gossip)));
        timers.clear(TimerKind::Gossip);
        assert_eq!(timers.next(), None);
    }

    #[test]
    fn a_loop_that_is_stuck_in_a_send_misses_its_ticks_and_goes_on_later() {
        let mut timers = Timers::default();
        timers.set(TimerKind::ProbeTick, at(5));
        timers.set(TimerKind::ProbeWindow, at(7));
        timers.set(TimerKind::Gossip, at(6));
        timers.add(at(9), TimerKind::Suspicion(NodeId(1)));
        timers.sent(TimerKind::Gossip);
        assert_eq!(timers.next(), Some((at(5), TimerKind::ProbeTick)), "sends do not block");
        timers.set_sends_block(true, at(1));
        timers.sent(TimerKind::ProbeTick);
        timers.sent(TimerKind::Gossip);
        assert_eq!(timers.next(), Some((at(9), TimerKind::Suspicion(NodeId(1)))));
        timers.set_sends_block(false, at(20));
        assert_eq!(timers.next(), Some((at(5), TimerKind::ProbeTick)));
        timers.clear(TimerKind::ProbeTick);
        assert_eq!(timers.next(), Some((at(7), TimerKind::ProbeWindow)));
        timers.clear(TimerKind::ProbeWindow);
        timers.cancel(at(9), TimerKind::Suspicion(NodeId(1)));
        assert_eq!(timers.next(), Some((at(20), TimerKind::Gossip)), "now, and once");
    }

    #[test]
    fn a_probe_window_ends_before_the_next_probe_starts() {
        let mut timers = Timers::default();
        timers.set(TimerKind::ProbeTick, at(5));
        timers.set(TimerKind::ProbeWindow, at(5));
        assert_eq!(timers.next(), Some((at(5), TimerKind::ProbeWindow)));
    }
}
