//! Sessions that nobody renews end. Only the leader counts, and what it has counted is not in the log: under a new leader each
//! session gets a full new period.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;
use uwasa_core::duration;
use uwasa_core::time::{Instant, MILLISECOND};

use crate::store::Store;

/// How often sessions are looked at while there are some with a time to live.
const LOOK: u64 = 500 * MILLISECOND;

/// When sessions were renewed last.
#[derive(Default)]
pub(super) struct Renewals {
    renewed: BTreeMap<Uuid, Instant>,
    /// Those that were found silent.
    expired: BTreeSet<Uuid>,
    next: Option<Instant>,
}

/// The time to live of a session, if it has one.
fn ttl(text: &str) -> Option<u64> {
    duration::parse(text).ok().filter(|ttl| *ttl > 0).map(i64::unsigned_abs)
}

impl Renewals {
    /// Somebody has renewed it.
    pub(super) fn renew(&mut self, id: Uuid, now: Instant) {
        self.renewed.insert(id, now);
    }

    pub(super) fn has_expired(&self, id: Uuid) -> bool {
        self.expired.contains(&id)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.next
    }

    /// Nobody counts here any more.
    pub(super) fn end(&mut self) {
        *self = Self::default();
    }

    /// Sessions that have been silent for twice their time.
    pub(super) fn silent(&mut self, store: &Store, now: Instant) -> Vec<Uuid> {
        if self.next.is_some_and(|next| now < next) {
            return Vec::new();
        }
        let (mut living, mut silent) = (BTreeMap::new(), Vec::new());
        for row in store.sessions().all() {
            let Some(ttl) = ttl(&row.session.ttl) else { continue };
            let id = row.session.id;
            let last = self.renewed.get(&id).copied().unwrap_or(now);
            living.insert(id, last);
            if now.nanos_since(last) >= 2 * ttl {
                silent.push(id);
            }
        }
        // One look longer than they live: why they ended is asked afterwards.
        self.expired.retain(|id| self.renewed.contains_key(id));
        self.expired.extend(&silent);
        self.renewed = living;
        self.next = Some(now.plus_nanos(LOOK));
        silent
    }
}
