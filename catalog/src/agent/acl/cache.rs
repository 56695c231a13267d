//! Tokens that this agent has looked up elsewhere: a client at its servers, a secondary datacenter at the primary.

use std::collections::BTreeMap;

use uwasa_core::time::Instant;

use crate::acl::{Identity, Subject};
use crate::rpc::Invalidation;

/// Most cached tokens.
const ENTRIES_MAX: usize = 4_096;

/// The digest of a secret.
pub(in crate::agent) type Key = [u8; 32];

struct Entry {
    identity: Identity,
    fresh_until: Instant,
}

#[derive(Default)]
pub(super) struct Cache {
    entries: BTreeMap<Key, Entry>,
    /// Counts invalidations. An answer that was under way during one may predate it.
    pub(super) generation: u64,
}

impl Cache {
    /// The cached identity, and whether it may be used without a lookup.
    pub(super) fn get(&self, key: &Key, now: Instant) -> Option<(&Identity, bool)> {
        self.entries.get(key).map(|entry| (&entry.identity, now < entry.fresh_until))
    }

    pub(super) fn insert(&mut self, key: Key, identity: Identity, fresh_until: Instant) {
        if self.entries.len() >= ENTRIES_MAX && !self.entries.contains_key(&key) {
            // A quarter at once, so that the scan is rare.
            let mut ages: Vec<_> =
                self.entries.iter().map(|(key, it)| (it.fresh_until, *key)).collect();
            ages.sort_unstable();
            ages.iter().take(ENTRIES_MAX / 4).for_each(|(_, key)| self.remove(key));
        }
        self.entries.insert(key, Entry { identity, fresh_until });
    }

    pub(super) fn remove(&mut self, key: &Key) {
        self.entries.remove(key);
    }

    /// Drops the tokens that are named. The others need a lookup if it is total, but are kept for an outage.
    pub(super) fn invalidate(&mut self, invalidation: &Invalidation) {
        self.generation += 1;
        self.entries.retain(|_, entry| {
            if invalidation.is_total {
                entry.fresh_until = Instant::ZERO;
            }
            !matches!(entry.identity.subject, Subject::Token(it) if invalidation.accessors.contains(&it))
        });
    }
}
