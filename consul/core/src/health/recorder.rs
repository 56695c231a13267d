//! Turns the observations of a server's store into its [`Past`]: decides from when on it knows, dates each change by the wall clock, and
//! waits for the agents after a restore.

use std::collections::BTreeMap;

use uwasa_core::time::SECOND;

use super::Health;
use super::past::{BYTES_MAX, Beginning, BoundedPast, Key, Onset, Past, key_of};
use super::transition_log::TransitionLog;
use crate::store::{Observation, Store};

/// After a restore, the agents have this long to bring the catalog up to date. Until then it shows the health at the time of the
/// backup, which says nothing about the instances.
pub(super) const RESTORE_GRACE: u64 = 30 * SECOND;

/// A state that a server has published.
pub(crate) struct Update<'a> {
    pub(crate) before: &'a Store,
    pub(crate) after: &'a Store,
    /// What has happened between the two states; `None` if the tables were replaced.
    pub(crate) observations: Option<&'a [Observation]>,
    /// The time since 1970 in nanoseconds.
    pub(crate) wall: u64,
    pub(crate) term: u64,
    pub(crate) leads: bool,
    /// The server has applied what the leader of this term had committed a moment ago.
    pub(crate) is_current: bool,
    /// That held before this update too, so its entries are new.
    pub(crate) was_current: bool,
}

#[derive(Default)]
pub(crate) struct Recorder {
    /// `None` until the server has caught up: it cannot date the entries that it replays.
    kept: Option<BoundedPast>,
    /// Why the past will begin when the server has caught up.
    beginning: Beginning,
    /// A term, and how far the wall clock is ahead of the cluster time in it. Cluster time stands still between two leaders.
    clock: Option<(u64, u64)>,
    /// What a restore has changed and no agent has corrected yet.
    restored: BTreeMap<Key, Observation>,
    restored_at: u64,
    log: TransitionLog,
}

impl Recorder {
    pub(crate) fn update(&mut self, update: &Update<'_>) {
        let &Update { before, after, wall, .. } = update;
        if after.at() != before.at() {
            self.set_clock(update);
        }
        match update.observations {
            _ if self.kept.is_none() => {}
            Some(observations) => observations.iter().for_each(|it| self.observe(it, update)),
            None if after.restored_at() > before.restored_at() => self.note_restore(update),
            None => *self = Self { beginning: Beginning::Snapshot, ..Self::default() },
        }
        if self.kept.is_none() && update.is_current {
            self.begin(after, wall);
        }
        self.advance(wall, update.leads);
    }

    /// Does what has become due by this time since 1970.
    pub(crate) fn advance(&mut self, wall: u64, leads: bool) {
        if !self.restored.is_empty() && wall.abs_diff(self.restored_at) >= RESTORE_GRACE {
            for seen in std::mem::take(&mut self.restored).into_values() {
                self.record(seen, Onset::Transition, wall, leads);
            }
        }
        self.log.advance(wall);
    }

    /// `None`: the server has not caught up yet.
    pub(crate) fn past(&self) -> Option<&Past> {
        self.kept.as_ref().map(|it| &it.past)
    }

    fn set_clock(&mut self, update: &Update<'_>) {
        let measured = update.wall.saturating_sub(update.after.at());
        let offset = match self.clock {
            // A server that catches up applies old entries, so its earlier measurement is the better one.
            Some((term, known)) if term == update.term && !update.was_current => {
                known.min(measured)
            }
            _ => measured,
        };
        self.clock = Some((update.term, offset));
    }

    fn begin(&mut self, store: &Store, wall: u64) {
        let mut kept = BoundedPast::since(wall, self.beginning);
        for (row, _) in store.health_of_instances().filter(|it| it.1 != Health::Passing) {
            for seen in store.observe(&row.node, [row].into_iter()) {
                kept.record(Observation { at: wall, ..seen }, Onset::Earlier);
                kept.shrink_to(BYTES_MAX);
            }
        }
        self.kept = Some(kept);
    }

    fn observe(&mut self, seen: &Observation, update: &Update<'_>) {
        let is_correction = !self.restored.is_empty()
            && self.restored.remove(&key_of(&seen.service, &seen.node, &seen.id)).is_some();
        let onset =
            if seen.is_new && !is_correction { Onset::Registration } else { Onset::Transition };
        let at = seen.at.saturating_add(self.clock.map_or(0, |(_, offset)| offset));
        let seen = Observation { at: at.min(update.wall), ..seen.clone() };
        self.record(seen, onset, update.wall, update.leads);
    }

    fn record(&mut self, seen: Observation, onset: Onset, wall: u64, leads: bool) {
        let Some(kept) = &mut self.kept else { return };
        if let Some(key) = kept.record(seen, onset).filter(|_| leads) {
            self.log.write(&key, &kept.past.records[&key], wall);
        }
        kept.shrink_to(BYTES_MAX);
    }

    /// Holds back the differences between the catalog and the backup that has replaced it.
    fn note_restore(&mut self, &Update { before, after, wall, .. }: &Update<'_>) {
        let mut differences = Vec::new();
        for row in before.services().all() {
            let node = before.nodes().get(&row.node).map_or(&row.node, |it| &it.node.name);
            differences.extend(after.observe_removed(node, &row.service.id, &row.service.name));
        }
        for (row, health) in after.health_of_instances() {
            // Only a record says that an instance has not always been passing.
            let key = key_of(&row.service.name, &row.node, &row.service.id);
            let is_known = self.past().is_some_and(|it| it.records.contains_key(&key));
            if health != Health::Passing || is_known || self.restored.contains_key(&key) {
                differences.extend(after.observe(&row.node, [row].into_iter()));
            }
        }
        self.restored_at = wall;
        for mut seen in differences {
            if seen.condition.health != Health::Passing {
                seen.condition.why =
                    format!("a backup was restored: {}", seen.condition.why).into();
            }
            let key = key_of(&seen.service, &seen.node, &seen.id);
            self.restored.insert(key, Observation { at: wall, ..seen });
        }
    }
}
