//! Session TTLs. Only the leader tracks them and renewals are not replicated, so a new leader gives every session a
//! full TTL.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;
use uwasa_core::duration;
use uwasa_core::time::{Instant, MILLISECOND};

use crate::store::Store;

/// How often the leader scans for expired sessions.
const SCAN_INTERVAL: u64 = 500 * MILLISECOND;

/// The last renewal of each session that has a TTL.
#[derive(Default)]
pub(super) struct SessionTimers {
    renewed: BTreeMap<Uuid, Instant>,
    /// The sessions whose TTL has expired.
    expired: BTreeSet<Uuid>,
    /// The log index of the last destruction that was proposed for one of them.
    pub(super) last_destruction: u64,
    next: Option<Instant>,
}

/// Parses a TTL to nanoseconds; `None` if the session has none.
fn ttl(text: &str) -> Option<u64> {
    duration::parse(text).ok().filter(|ttl| *ttl > 0).map(i64::unsigned_abs)
}

impl SessionTimers {
    /// Restarts a session's TTL.
    pub(super) fn renew(&mut self, id: Uuid, now: Instant) {
        self.renewed.insert(id, now);
    }

    pub(super) fn has_expired(&self, id: Uuid) -> bool {
        self.expired.contains(&id)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.next
    }

    /// Restarts the TTLs after a restore, except of the sessions whose destruction may still follow it in the log.
    pub(super) fn restart(&mut self, restored: u64) {
        if self.last_destruction < restored {
            self.expired.clear();
        }
        self.renewed.retain(|id, _| self.expired.contains(id));
        self.next = None;
    }

    /// Drops all timers, when the role changes.
    pub(super) fn end(&mut self) {
        *self = Self::default();
    }

    /// The sessions not renewed for twice their TTL, which is Consul's grace period. Empty until the next scan is due.
    pub(super) fn overdue(&mut self, store: &Store, now: Instant) -> Vec<Uuid> {
        if self.next.is_some_and(|next| now < next) {
            return Vec::new();
        }
        let (mut living, mut overdue) = (BTreeMap::new(), Vec::new());
        for row in store.sessions().all() {
            let Some(ttl) = ttl(&row.session.ttl) else { continue };
            let id = row.session.id;
            let last = self.renewed.get(&id).copied().unwrap_or(now);
            living.insert(id, last);
            if now.nanos_since(last) >= 2 * ttl {
                overdue.push(id);
            }
        }
        // Remember an expired session for one scan after it is destroyed, because `has_expired` is asked afterwards.
        self.expired.retain(|id| self.renewed.contains_key(id));
        self.expired.extend(&overdue);
        self.renewed = living;
        self.next = Some(now.plus_nanos(SCAN_INTERVAL));
        overdue
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_does_not_revive_a_session_whose_destruction_follows_it() {
        for (restored, stays_expired) in [(8, true), (10, false)] {
            let expired = BTreeSet::from([Uuid::nil()]);
            let mut timers =
                SessionTimers { expired, last_destruction: 9, ..SessionTimers::default() };
            timers.restart(restored);
            assert_eq!(timers.has_expired(Uuid::nil()), stays_expired);
        }
    }
}
