//! The schedule of `legacy_rules`: a back-off to one attempt per member and minute.

use super::{MERGE_RETURNS, move_push_pull};
use crate::layer::SwimCx;
use crate::pool::{NodeId, ring_position};
use crate::serf::{Life, Serf};
use crate::swim::Swim;
use crate::time::{Instant, duration_nanos, next_tick};
use crate::timers::TimerKind;
use crate::trace::MemberStatus;

/// Attempts after a change. Their pauses double, up to `reconnect_interval`; the later pause is twice that.
const EARLY_ATTEMPTS: u32 = 4;
/// Members that make the early attempts for each failure or return.
const EARLY_SEEKERS: usize = 64;
/// Up to so many live members share the targets by rank. In a larger cluster random choices cover them.
const RANKED_MAX: usize = 64;
/// If there are not enough members for both, every so many periods go to the reaped instead of the failed.
const FORMER_EVERY: u64 = 4;

impl Serf {
    /// A member has failed, or an absent one has returned: the back-off starts anew.
    pub(super) fn restart_back_off(
        &mut self,
        failed: Option<NodeId>,
        interval: u64,
        cx: &mut SwimCx<'_>,
    ) {
        let heal = self.heal.get_or_insert_default();
        heal.changes = if heal.early == 0 { 1 } else { heal.changes + 1 };
        heal.returns =
            usize::from(failed.is_none()) + if heal.early == 0 { 0 } else { heal.returns };
        if failed.is_none() && heal.returns == MERGE_RETURNS {
            move_push_pull(interval / 2, interval / 4, cx);
        }
        heal.last_failed = failed.or(heal.last_failed);
        heal.changed = cx.now;
        if core::mem::replace(&mut heal.early, EARLY_ATTEMPTS) < EARLY_ATTEMPTS {
            let next = cx.now.plus_nanos(cx.rng.stagger(early_pause(interval, EARLY_ATTEMPTS)));
            if !cx.timers.is_due(TimerKind::Reconnect, next) {
                cx.timers.set(TimerKind::Reconnect, next);
            }
        }
    }

    /// The timer of the next attempt.
    pub(super) fn on_back_off_timer(&mut self, swim: &Swim, cx: &mut SwimCx<'_>) {
        let Some(heal) = &mut self.heal else { return };
        let is_over = heal.former.is_empty() && self.departed.failed_len() == 0;
        let is_merging = heal.early > 0 && heal.returns >= MERGE_RETURNS;
        if (is_over && !is_merging) || self.life != Life::Alive {
            self.heal = None;
            return;
        }
        let interval = duration_nanos(cx.config.reconnect_interval);
        let is_early = heal.early > 0;
        heal.early = heal.early.saturating_sub(1);
        let next = match heal.early {
            0 => next_tick(cx.now, 2 * interval, self.reconnect_phase.wrapping_mul(2)),
            left => cx.now.plus_nanos(early_pause(interval, left)),
        };
        // The peer of the first push/pull may have missed the same member.
        if is_merging && heal.early == 1 {
            heal.returns = 0;
            move_push_pull(interval / 8, interval / 4, cx);
        }
        let (is_steady, fired) = (heal.early == 0, core::mem::replace(&mut heal.fired, cx.now));
        let turns = self.turns(cx.now, swim, cx).filter(|_| is_steady);
        let next_turn = turns.into_iter().flatten().map(|(_, at)| at).min();
        cx.timers.set(TimerKind::Reconnect, next_turn.unwrap_or(next));
        if !is_over {
            self.attempt(is_early, fired, swim, cx);
        }
    }

    /// Makes the attempts that have become due since the timer `fired`.
    fn attempt(&self, is_early: bool, fired: Instant, swim: &Swim, cx: &mut SwimCx<'_>) {
        let targets = match self.turns(fired, swim, cx) {
            _ if is_early => [self.early_target(swim, cx), None],
            Some(turns) => turns.map(|(peer, at)| (at <= cx.now).then_some(peer)),
            None => [self.target(swim, cx), None],
        };
        for node in targets.into_iter().flatten() {
            self.seek(node, swim, cx);
        }
    }

    fn early_target(&self, swim: &Swim, cx: &mut SwimCx<'_>) -> Option<NodeId> {
        let heal = self.heal.as_ref()?;
        if cx.rng.index(swim.alive_len().max(1)) >= heal.changes.saturating_mul(EARLY_SEEKERS) {
            return None;
        }
        let last = heal.last_failed.filter(|node| self.absent_at(*node, swim, cx).is_some());
        if last.is_some() && heal.early % 2 == 1 {
            return last;
        }
        let index = cx.rng.index(self.absent_len());
        self.absent().nth(index)
    }

    /// Shares the absent members among the live ones, so that each is tried once per period if there are enough of those.
    fn target(&self, swim: &Swim, cx: &mut SwimCx<'_>) -> Option<NodeId> {
        let (heal, failed, alive) =
            (self.heal.as_ref()?, self.departed.failed_len(), swim.alive_len());
        let all = failed + heal.former.len();
        // The rest keeps the cluster below one attempt per member and period, the early attempts included.
        let seekers = all.min((3 * alive + 2) / 4);
        let position = |id: NodeId| ring_position(cx.pool.name(id));
        let (rank, period) = if alive > RANKED_MAX {
            (cx.rng.index(alive), u64::from(cx.rng.next_u32()))
        } else {
            let is_before = |id| position(id) < position(swim.me());
            let live = swim.records().filter(|(_, record)| record.status == MemberStatus::Alive);
            let period = 2 * duration_nanos(cx.config.reconnect_interval);
            (
                live.filter(|(id, _)| is_before(*id)).count(),
                cx.now.nanos_since(heal.changed) / period,
            )
        };
        if rank >= seekers {
            return None;
        }
        // A recent failure is more likely to be a partition than a member that was reaped long ago.
        let (skipped, among, seekers, rank) = match seekers.checked_sub(failed) {
            Some(0) | None if all > failed && period % FORMER_EVERY == FORMER_EVERY - 1 => {
                (failed, all - failed, seekers, rank)
            }
            Some(spare) if rank >= failed => (failed, all - failed, spare, rank - failed),
            _ => (0, failed, seekers.min(failed), rank),
        };
        let mut targets: Vec<NodeId> = self.absent().skip(skipped).take(among).collect();
        targets.sort_by_cached_key(|id| position(*id));
        let index = (period * seekers as u64 + rank as u64) % among as u64;
        targets.get(usize::try_from(index).ok()?).copied()
    }
}

/// The pause before an early attempt, when `left` of them are left.
fn early_pause(interval: u64, left: u32) -> u64 {
    (interval >> left.saturating_sub(1)).max(1)
}
