//! Tokens that this agent has looked up elsewhere: a client at its servers, a secondary datacenter at the primary.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::Order as _;
use uwasa_core::time::Instant;

use crate::acl::{Identity, Secret, Subject};
use crate::replica::ClusterId;
use crate::rpc::Invalidation;

/// Most cached tokens.
const ENTRIES_MAX: usize = 4_096;

/// The digest of a secret.
pub(in crate::agent) type Key = [u8; 32];

struct Entry {
    secret: Secret,
    identity: Identity,
    /// Rules have changed since the lookup, so the identity may hold revoked rights. Not even an outage lets it count.
    is_suspended: bool,
    fresh_until: Instant,
}

#[derive(Default)]
pub(super) struct Cache {
    entries: BTreeMap<Key, Entry>,
    /// Counts invalidations. An answer that was under way during one may predate it.
    pub(super) generation: u64,
    /// The entries to look up again in the background, so that they are current when an outage begins.
    unverified: BTreeSet<Key>,
    /// The cluster that answers lookups, and the index of the latest change that it has reported.
    source: Option<ClusterId>,
    pub(super) index: u64,
}

impl Cache {
    /// The cached identity, and whether it may be used without a lookup.
    pub(super) fn get(&self, key: &Key, now: Instant) -> Option<(&Identity, bool)> {
        let entry = self.entries.get(key).filter(|entry| !entry.is_suspended)?;
        Some((&entry.identity, now < entry.fresh_until))
    }

    pub(super) fn insert(&mut self, secret: Secret, identity: Identity, fresh_until: Instant) {
        let key = secret.digest();
        if self.entries.len() >= ENTRIES_MAX && !self.entries.contains_key(&key) {
            // A quarter at once, so that the scan is rare.
            let mut ages: Vec<_> =
                self.entries.iter().map(|(key, it)| (it.fresh_until, *key)).collect();
            ages.order();
            ages.iter().take(ENTRIES_MAX / 4).for_each(|(_, key)| self.remove(key));
        }
        self.unverified.remove(&key);
        self.entries.insert(key, Entry { secret, identity, is_suspended: false, fresh_until });
    }

    /// Takes an answer that may predate an invalidation. It is still newer than the entry.
    pub(super) fn update(&mut self, key: &Key, identity: &Identity) {
        if let Some(entry) = self.entries.get_mut(key) {
            entry.identity.clone_from(identity);
        }
    }

    pub(super) fn extend(&mut self, key: &Key, fresh_until: Instant) {
        if let Some(entry) = self.entries.get_mut(key) {
            entry.fresh_until = fresh_until;
        }
    }

    pub(super) fn remove(&mut self, key: &Key) {
        self.entries.remove(key);
        self.unverified.remove(key);
    }

    pub(super) fn unverified(&self) -> impl Iterator<Item = &Secret> {
        self.unverified.iter().filter_map(|key| self.entries.get(key)).map(|entry| &entry.secret)
    }

    /// The indexes of a rebuilt cluster start over.
    pub(super) fn set_source(&mut self, cluster: Option<ClusterId>) {
        if cluster.is_some() && cluster != self.source {
            (self.source, self.index) = (cluster, 0);
        }
    }

    /// Invalidations may have been missed. All tokens need a lookup, but are kept for an outage.
    pub(super) fn expire(&mut self) {
        self.unverified.extend(self.entries.keys());
        self.end_ttls();
    }

    /// The same without lookups in the background.
    pub(super) fn end_ttls(&mut self) {
        self.generation += 1;
        self.entries.values_mut().for_each(|entry| entry.fresh_until = Instant::ZERO);
    }

    /// Drops the tokens that are named. If it is total, the others are suspended until their next lookup.
    pub(super) fn invalidate(&mut self, invalidation: &Invalidation) {
        self.generation += 1;
        self.index = self.index.max(invalidation.index);
        self.entries.retain(|key, entry| {
            let accessors = &invalidation.accessors;
            let is_named =
                matches!(entry.identity.subject, Subject::Token(it) if accessors.contains(&it));
            if is_named {
                self.unverified.remove(key);
            } else if invalidation.is_total {
                entry.is_suspended = true;
                self.unverified.insert(*key);
            }
            !is_named
        });
    }
}
