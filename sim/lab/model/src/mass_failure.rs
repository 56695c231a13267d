//! What a node tells applications about a mass failure: docs/protocol.md, "Mass failure".

use std::collections::BTreeSet;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::pool::NodeId;
use uwasa_core::time::duration_nanos;
use uwasa_core::trace::MemberStatus::Failed;
use uwasa_sim_scenario::Nanos;

use super::Verdict;
use super::healing::Healing;
use super::step::Step;
use super::table::{Row, Table};

/// In probe intervals.
const WINDOW: u64 = 30;
const WINDOW_PER_MEMBER: u64 = 10;
const UNANSWERED_MIN: u32 = 3;

#[derive(Default)]
pub(super) struct MassFailure {
    /// Probes that have failed since the last ack or nack.
    pub(super) unanswered: u32,
    episode: Option<Episode>,
    /// What a failure in this step begins, if a tick of the same step has ended `episode`.
    next: Option<Episode>,
}

/// The node reviews it at ticks that it does not show, so its end is known only within a tick.
struct Episode {
    /// The absent members that do not belong to it.
    older: BTreeSet<NodeId>,
    /// Since when its cause has held, and since when none of its members has been missing.
    caused_since: Option<Nanos>,
    complete_since: Option<Nanos>,
    /// The earliest and the latest time at which the node last saw the cause.
    seen: [Nanos; 2],
}

fn failed(table: &Table) -> impl Iterator<Item = &Row> {
    table.iter().filter(|it| it.status == Some(Failed))
}

fn live_peers(table: &Table) -> usize {
    table.count(Row::is_live).saturating_sub(1)
}

impl MassFailure {
    pub(super) fn on_failure(&mut self, table: &Table, healing: &Healing, step: &Step<'_>) {
        let (interval, live) = (duration_nanos(step.config.probe_interval), live_peers(table));
        let is_cut_off = self.unanswered >= UNANSWERED_MIN && live > 0;
        let window = WINDOW + if is_cut_off { 0 } else { WINDOW_PER_MEMBER * live as u64 };
        let is_recent = |it: &&Row| step.now - it.gone_at <= interval.saturating_mul(window);
        if self.next.is_none()
            && interval > 0
            && (is_cut_off || failed(table).filter(is_recent).count() > live.max(1))
        {
            let older = failed(table).filter(|it| !is_recent(it)).map(|it| it.profile.node);
            let (older, seen) = (older.chain(healing.reaped()).collect_tree(), [step.now; 2]);
            let place = if self.episode.is_none() { &mut self.episode } else { &mut self.next };
            *place = Some(Episode { older, caused_since: None, complete_since: None, seen });
        }
    }

    /// `late_at`: when a timer last fired late.
    pub(super) fn check(
        &mut self,
        (table, healing): (&Table, &Healing),
        late_at: Nanos,
        step: &Step<'_>,
    ) -> Verdict {
        let (found, now, config) = (step.node.mass_failure(step.pool), step.now, step.config);
        let next = self.next.take();
        let Some(it) = &mut self.episode else {
            ensure!(found.is_none(), "reports a mass failure without a cause");
            return Ok(());
        };
        let interval = duration_nanos(config.probe_interval);
        let scale =
            if config.lifeguard.scaled_period { config.awareness_max_multiplier } else { 1 };
        let has_ticked = |since: Nanos| now > since.max(late_at) + interval * u64::from(scale);
        if it.caused_since.is_some_and(has_ticked) {
            it.seen[0] = now - interval * u64::from(scale);
        }
        let absent = failed(table).map(|it| it.profile.node).chain(healing.reaped());
        let (mut lost, live): (BTreeSet<_>, _) = (absent.collect_tree(), live_peers(table));
        it.older.retain(|id| lost.remove(id));
        let is_caused = live == 0
            || self.unanswered >= UNANSWERED_MIN
            || failed(table).filter(|row| lost.contains(&row.profile.node)).count() > live;
        if is_caused || it.caused_since.is_some() {
            it.seen[1] = now;
        }
        it.caused_since = is_caused.then(|| it.caused_since.unwrap_or(now));
        let was_complete = it.complete_since.is_some();
        it.complete_since = lost.is_empty().then(|| it.complete_since.unwrap_or(now));
        let [earliest_end, latest_end] = it.seen.map(|at| at + WINDOW * interval);
        let may_have_ended = was_complete || lost.is_empty() || now >= earliest_end;
        let Some(found) = found else {
            self.episode = None;
            ensure!(
                may_have_ended,
                "reports no mass failure, with {} members lost and {live} live",
                lost.len()
            );
            return Ok(());
        };
        let found: BTreeSet<_> = found.map(|it| it.0).collect_tree();
        if found != lost && may_have_ended && next.is_some() {
            self.episode = next;
            return self.check((table, healing), late_at, step);
        }
        ensure!(
            !has_ticked(latest_end) && !it.complete_since.is_some_and(has_ticked),
            "still reports a mass failure that has ended"
        );
        let wrong = found.symmetric_difference(&lost).next().map(|it| step.name(*it));
        ensure!(wrong.is_none(), "errs about {} in a mass failure", wrong.unwrap_or_default());
        Ok(())
    }
}
