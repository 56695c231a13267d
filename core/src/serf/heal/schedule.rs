//! When a node dials absent members, and which.
//!
//! Serf dials once per `reconnect_interval`, and the kernel sends that SYN at least four times. Here each SYN is an attempt of its
//! own, and they are evenly spaced, so the same packets find a repaired link sooner.
//!
//! A node has four ticks per `reconnect_interval`, each with Serf's probability, and takes the targets in turn. Reaped members get every
//! fourth tick, or every second if none is failed. An attempt gives up connecting before the kernel would repeat its SYN. Two kinds of
//! attempts do not wait for a tick:
//!
//! - About 64 members also try a member within a second of its failure, which tells `why` how it fails.
//! - A ping from a failed or reaped member starts an attempt at once.

use crate::base::time::{duration_nanos, next_tick};
use crate::base::timers::TimerKind;
use crate::layer::SwimCx;
use crate::pool::{NodeId, ring_position};
use crate::serf::{Life, Serf};
use crate::swim::Swim;

const TICKS_PER_INTERVAL: u64 = 4;
/// About so many members dial a member once as soon as it has failed. That gives `why` its evidence.
const FIRST_SEEKERS: usize = 64;

impl Serf {
    /// A member has failed, or an absent one has returned.
    pub(super) fn plan_attempts(
        &mut self,
        failed: Option<NodeId>,
        interval: u64,
        cx: &mut SwimCx<'_>,
    ) {
        let (heal, period) = (self.heal.get_or_insert_default(), period(interval));
        heal.last_failed = failed.or(heal.last_failed);
        let is_rested = heal.ticks == 0 || cx.now.nanos_since(heal.fired) >= period;
        let next = if failed.is_some() && is_rested {
            cx.now.plus_nanos(1 + cx.rng.stagger(period / 8))
        } else {
            next_tick(cx.now, period, self.reconnect_phase)
        };
        if !cx.timers.is_due(TimerKind::Reconnect, next) {
            cx.timers.set(TimerKind::Reconnect, next);
        }
    }

    pub(super) fn on_attempt_timer(&mut self, swim: &Swim, cx: &mut SwimCx<'_>) {
        let (interval, is_over) =
            (duration_nanos(cx.config.reconnect_interval), self.absent_len() == 0);
        let Some(heal) = &mut self.heal else { return };
        if is_over {
            self.heal = None;
            return;
        }
        // A node that leaves dials nobody, but it still tells its reaped members from strangers.
        if self.life != Life::Alive {
            return;
        }
        heal.ticks += 1;
        heal.fired = cx.now;
        let fresh = heal.last_failed.take();
        cx.timers
            .set(TimerKind::Reconnect, next_tick(cx.now, period(interval), self.reconnect_phase));
        let (alive, fresh) =
            (swim.alive_len().max(1), fresh.filter(|it| self.absent_at(*it, swim, cx).is_some()));
        let target = fresh.filter(|_| cx.rng.index(alive) < FIRST_SEEKERS);
        if let Some(node) = target.or_else(|| self.next_target(alive, swim, cx)) {
            self.seek(node, swim, cx);
        }
    }

    /// As in Serf, a node dials with the probability absent / alive. It takes the absent members in turn.
    fn next_target(&mut self, alive: usize, swim: &Swim, cx: &mut SwimCx<'_>) -> Option<NodeId> {
        let (heal, failed) = (self.heal.as_mut()?, self.departed.failed_len());
        // A recent failure is more likely to be a partition than a member that was reaped long ago.
        let is_for_reaped =
            !heal.former.is_empty() && heal.ticks.is_multiple_of(if failed == 0 { 2 } else { 4 });
        let (skipped, count) =
            if is_for_reaped { (failed, heal.former.len()) } else { (0, failed) };
        if count == 0 || cx.rng.index(alive) >= count {
            return None;
        }
        let cursor = &mut heal.cursors[usize::from(is_for_reaped)];
        *cursor += 1;
        // Members start at different places.
        let place = (*cursor + u64::from(ring_position(cx.pool.name(swim.me())))) % count as u64;
        self.absent().nth(skipped + usize::try_from(place).ok()?)
    }
}

fn period(interval: u64) -> u64 {
    (interval / TICKS_PER_INTERVAL).max(1)
}
