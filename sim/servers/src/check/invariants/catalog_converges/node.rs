//! The services and checks of one node at its agent and in the catalog, and by when they must agree.

use std::collections::BTreeMap;

use uwasa_consul_core::local::Item;
use uwasa_core::time::{MILLISECOND, SECOND};
use uwasa_sim_engine::fact::Health;
use uwasa_sim_scenario::Nanos;

use super::FULL_SYNC;

/// With `rpc_hold_timeout`, the time to get over a fault: a broken link, a dial, and the pause before a retry.
pub(super) const RECOVERY: Nanos = 20 * SECOND;
/// The rows that an agent compares may lack a write of this age. It compares them again within twice that time.
const VERIFY_DELAY: Nanos = 3 * SECOND;
/// Many rows take several batches.
const PER_ROW: Nanos = 10 * MILLISECOND;

#[derive(Debug, Default)]
pub(super) struct Row {
    pub(super) held: Option<Health>,
    pub(super) stored: Option<Health>,
    /// When each side last changed.
    pub(super) held_at: Nanos,
    pub(super) stored_at: Option<Nanos>,
    held_before: Option<Health>,
    /// When the catalog lost it, if the agent has held it ever since and the catalog still lacks it.
    lost_at: Option<Nanos>,
}

#[derive(Debug, Default)]
pub(super) struct Node {
    pub(super) rows: BTreeMap<Item, Row>,
    /// The rows that differ, and since when.
    differing: BTreeMap<Item, Nanos>,
    /// When the catalog last changed without the agent's knowledge, unless they have agreed since.
    pub(super) drifted: Option<Nanos>,
    /// Whether the scenario has written to the catalog about this node.
    pub(super) was_edited: bool,
    /// The first change since the last fault that has reached the catalog: when it was made, and when it arrived.
    proof: Option<(Nanos, Nanos)>,
    /// When a request last waited for the catalog in vain, or the node was not in it.
    pub(super) stalled_at: Nanos,
    started_at: Nanos,
}

impl Node {
    /// From when on the agent must have got over the faults before `led`.
    pub(super) fn recovered(&self, led: Nanos, hold: Nanos) -> Nanos {
        let led = led.max(self.stalled_at);
        let proven = self.proof.filter(|(made, _)| *made >= led).map_or(Nanos::MAX, |(_, at)| at);
        proven.min(led + RECOVERY + hold)
    }

    pub(super) fn hold(&mut self, at: Nanos, item: &Item, health: Option<Health>) {
        let row = self.rows.entry(item.clone()).or_default();
        (row.held_before, row.held, row.held_at) = (row.held, health, at);
        row.lost_at.take_if(|_| health.is_none());
        if row.stored == health {
            self.differing.remove(item);
        } else {
            self.differing.entry(item.clone()).or_insert(at);
            if health.is_none() && at == self.started_at {
                self.drifted = Some(at);
            }
        }
    }

    /// Returns whether the row agrees now. `led`: since when the host has been served.
    pub(super) fn store(
        &mut self,
        at: Nanos,
        item: &Item,
        health: Option<Health>,
        led: Option<Nanos>,
    ) -> bool {
        let row = self.rows.entry(item.clone()).or_default();
        (row.stored, row.stored_at) = (health, Some(at));
        row.lost_at = (health.is_none() && row.held.is_some()).then_some(at);
        let led = led.map_or(Nanos::MAX, |led| led.max(self.stalled_at));
        let is_proven = self.proof.is_some_and(|(made, _)| made >= led);
        if row.held == health {
            let made = self.differing.remove(item).filter(|since| *since >= led && !is_proven);
            self.proof = made.map(|made| (made, at)).or(self.proof);
            return true;
        }
        // Unless the agent waits for this write, it is another's, or one that a fault has delayed.
        let is_awaited = is_proven
            && !self.was_edited
            && health == row.held_before
            && at < row.held_at + VERIFY_DELAY;
        if !is_awaited {
            self.drifted = Some(at);
        }
        self.differing.insert(item.clone(), at);
        false
    }

    /// A new process does not know what the last one had yet to remove, nor what was in a data directory that is lost.
    pub(super) fn restart(&mut self, at: Nanos) {
        self.started_at = at;
        if self.differing.keys().any(|item| self.rows[item].held.is_none()) {
            self.drifted = Some(at);
        }
    }

    /// Whether the agent has had to restore this row from its start on. A later loss may meet a write that is under way.
    pub(super) fn owes(&self, item: &Item) -> bool {
        let lost_at = self.rows.get(item).and_then(|row| row.lost_at);
        !self.was_edited && lost_at.is_some_and(|at| at <= self.started_at)
    }

    /// Whether the catalog has changed a row since the agent's start.
    pub(super) fn was_written(&self) -> bool {
        self.rows.values().any(|row| row.stored_at.is_some_and(|at| at > self.started_at))
    }

    pub(super) fn agrees(&self) -> bool {
        self.differing.is_empty()
    }

    /// Whether a row differs that the agent may write.
    pub(super) fn differs(&self, is_blocked: impl Fn(&Item, &Row) -> bool) -> bool {
        self.differing.keys().any(|item| !is_blocked(item, &self.rows[item]))
    }

    /// Takes a row whose sync could begin at `start` and had to by `latest`, and returns since when it has differed.
    pub(super) fn take_overdue(
        &mut self,
        start: Nanos,
        latest: Nanos,
        is_blocked: impl Fn(&Item, &Row) -> bool,
    ) -> Option<(Item, Nanos)> {
        let is_overdue = |(item, since): &(&Item, &Nanos)| {
            let is_rewritten =
                self.rows[*item].stored_at.is_some_and(|at| at + VERIFY_DELAY >= **since);
            let own = start.max(**since) + if is_rewritten { 2 * VERIFY_DELAY } else { 0 };
            let full = self.drifted.map_or(0, |at| at.max(start) + FULL_SYNC + VERIFY_DELAY);
            own.max(full) + PER_ROW * (self.rows.len() as u64) < latest
                && !is_blocked(item, &self.rows[*item])
        };
        let item = self.differing.iter().find(is_overdue)?.0.clone();
        self.differing.remove_entry(&item)
    }
}
