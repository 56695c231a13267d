//! Turns the observations of a server's store into its [`Past`]: decides from when on it knows, dates each change by the wall clock, and
//! waits for the agents after a restore.

use std::collections::BTreeMap;

use uwasa_core::time::SECOND;

use super::Health;
use super::past::{Beginning, BoundedPast, Key, Onset, Past, key_of};
use super::transition_log::TransitionLog;
use crate::store::{Condition, Observation, Store};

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

pub(crate) struct Recorder {
    /// The limit of the estimated memory of all changes.
    bytes_max: usize,
    /// `None` until the server has caught up: it cannot date the entries that it replays.
    kept: Option<BoundedPast>,
    /// Why the past will begin when the server has caught up.
    beginning: Beginning,
    /// A term, and how far the wall clock is ahead of the cluster time in it. Cluster time stands still between two leaders.
    clock: Option<(u64, u64)>,
    /// What a restore has changed and no agent has corrected yet: the condition before the restore, and the present one.
    restored: BTreeMap<Key, (Condition, Observation)>,
    log: TransitionLog,
}

impl Recorder {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            kept: None,
            beginning: Beginning::Start,
            clock: None,
            restored: BTreeMap::new(),
            log: TransitionLog::default(),
        }
    }

    pub(crate) fn update(&mut self, update: &Update<'_>) {
        let &Update { before, after, wall, .. } = update;
        if after.at() != before.at() {
            self.set_clock(update);
        }
        match update.observations {
            _ if self.kept.is_none() => {}
            Some(observations) => observations.iter().for_each(|it| self.observe(it, update)),
            None if after.restored_at() > before.restored_at() => self.note_restore(update),
            None => *self = Self { beginning: Beginning::Snapshot, ..Self::new(self.bytes_max) },
        }
        if self.kept.is_none() && update.is_current {
            self.begin(after, wall);
        }
        self.advance(wall, update.leads);
    }

    /// Does what has become due by this time since 1970.
    pub(crate) fn advance(&mut self, wall: u64, leads: bool) {
        let restored_at = self.kept.as_mut().map(|it| &mut it.past.restored_at);
        if restored_at.and_then(|it| it.take_if(|at| wall.abs_diff(*at) >= RESTORE_GRACE)).is_some()
        {
            for (_, mut seen) in std::mem::take(&mut self.restored).into_values() {
                if seen.condition.health != Health::Passing {
                    seen.condition.why =
                        format!("a backup was restored: {}", seen.condition.why).into();
                    seen.grounds.is_restored = true;
                }
                self.record(seen, Onset::Transition, wall, leads);
            }
        }
        self.log.advance(wall);
    }

    /// What the server knows at this time since 1970.
    pub(crate) fn past(&self, wall: u64) -> Past {
        let unknown = || BoundedPast::since(wall, Beginning::Behind).past;
        self.kept.as_ref().map_or_else(unknown, |it| it.past.clone())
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
                kept.shrink_to(self.bytes_max);
            }
        }
        self.kept = Some(kept);
    }

    fn observe(&mut self, seen: &Observation, update: &Update<'_>) {
        if !self.restored.is_empty() && self.hold(seen, None) {
            return;
        }
        let onset = if seen.is_new { Onset::Registration } else { Onset::Transition };
        let at = seen.at.saturating_add(self.clock.map_or(0, |(_, offset)| offset));
        let seen = Observation { at: at.min(update.wall), ..seen.clone() };
        self.record(seen, onset, update.wall, update.leads);
    }

    fn record(&mut self, mut seen: Observation, onset: Onset, wall: u64, leads: bool) {
        let Some(kept) = &mut self.kept else { return };
        let grounds = std::mem::take(&mut seen.grounds);
        if let Some(key) = kept.record(seen, onset).filter(|_| leads) {
            self.log.write(&key, &kept.past.records[&key], &grounds, wall);
        }
        kept.shrink_to(self.bytes_max);
    }

    /// Holds back the differences between the catalog and the backup that has replaced it.
    fn note_restore(&mut self, &Update { before, after, wall, .. }: &Update<'_>) {
        let Some(kept) = &mut self.kept else { return };
        kept.past.restored_at = Some(wall);
        // An instance that has no record, and passes in the backup, has nothing to correct.
        let records = kept.past.records.clone();
        let restored = after.health_of_instances().filter(|(row, health)| {
            *health != Health::Passing
                || !self.restored.is_empty()
                || records.contains_key(&key_of(&row.service.name, &row.node, &row.service.id))
        });
        let mut all = Vec::from_iter(
            restored.flat_map(|(row, _)| after.observe(&row.node, [row].into_iter())),
        );
        for row in before.services().all() {
            let node = before.nodes().get(&row.node).map_or(&row.node, |it| &it.node.name);
            all.extend(after.observe_removed(node, &row.service.id, &row.service.name));
        }
        for seen in all {
            let Observation { service, node, id, .. } = &seen;
            let present =
                || before.observe(node, before.services().get(node, id).into_iter()).next();
            let former = before.observe_removed(node, id, service).or_else(present);
            self.hold(&Observation { at: wall, ..seen }, former.map(|it| it.condition));
        }
    }

    /// Keeps an observation back for as long as its instance differs from how it was before a restore, because an agent may need several
    /// entries to correct it. `former` is that condition, if the restore has only just happened. Returns whether the observation is dealt with.
    fn hold(&mut self, seen: &Observation, former: Option<Condition>) -> bool {
        let key = key_of(&seen.service, &seen.node, &seen.id);
        let held = self.restored.remove(&key).map(|(former, held)| (former, held.at));
        let Some((former, at)) = held.or_else(|| Some((former?, seen.at))) else { return false };
        if !former.is_like(&seen.condition) {
            self.restored.insert(key, (former, Observation { at, ..seen.clone() }));
        }
        true
    }
}
