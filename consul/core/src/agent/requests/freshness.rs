//! When a published state may answer a read. Drivers ask this too, to answer the usual read without the agent.

use std::time::Duration;

use uwasa_core::time::{Instant, MILLISECOND};

use crate::api::{Consistency, QueryMeta, Read};
use crate::rpc::Staleness;
use crate::server::View;

/// The age of a state that has not been current since the start, in milliseconds: a year. Only a `max_stale` that stands
/// for no limit admits it, such as Consul's default of ten years.
const UNKNOWN_AGE: u64 = 365 * 24 * 3_600 * 1_000;

impl View {
    /// Whether this is a server with replicated state. A new server's store is empty, and answers from it would drain load
    /// balancers.
    #[must_use]
    pub fn has_state(&self) -> bool {
        self.store.index() > 0
    }

    /// The values of `X-Consul-KnownLeader` and `X-Consul-LastContact`.
    #[must_use]
    pub fn query_meta(&self, now: Instant) -> QueryMeta {
        if self.status.leads {
            return QueryMeta::LEADER;
        }
        let current = self.raft.current_at.unwrap_or(Instant::ZERO);
        let last_contact = now.nanos_since(current) / MILLISECOND;
        QueryMeta { has_leader: self.status.leader.is_some(), last_contact }
    }

    /// [`Self::query_meta`], to compare with `max_stale`.
    pub(super) fn bound(&self, now: Instant) -> QueryMeta {
        let meta = self.query_meta(now);
        if self.status.leads || self.raft.current_at.is_some() {
            meta
        } else {
            QueryMeta { last_contact: UNKNOWN_AGE, ..meta }
        }
    }

    /// The number of servers whose state differed in the last state check.
    #[must_use]
    pub fn diverged_servers(&self) -> usize {
        self.status.servers.all().filter(|(id, _)| self.verdict.diverged.contains(id)).count()
    }

    /// Whether a DNS query may be answered from this state without asking for the leader.
    #[must_use]
    pub fn admits(&self, staleness: Staleness, now: impl FnOnce() -> Instant) -> bool {
        self.has_state() && !self.status.is_behind && self.is_within(staleness, now)
    }

    pub(super) fn is_within(&self, staleness: Staleness, now: impl FnOnce() -> Instant) -> bool {
        match staleness {
            Staleness::Any => true,
            Staleness::AtMost(limit) => {
                Duration::from_millis(self.bound(now()).last_contact) <= limit
            }
            Staleness::Leader => false,
        }
    }

    /// Whether a read of this mode needs no ReadIndex round. Only a sole voter's lease is free of clock assumptions.
    pub(super) fn needs_no_barrier(&self, consistency: Consistency, now: Instant) -> bool {
        match consistency {
            Consistency::Stale => true,
            Consistency::Leader => self.lease_expiry.is_some_and(|until| now < until),
            Consistency::Consistent => self.lease_expiry == Some(Instant::MAX),
        }
    }

    /// The metadata of the reply, if this state answers a read at once.
    #[must_use]
    pub fn answers_at_once(&self, read: &Read, now: Instant) -> Option<QueryMeta> {
        let is_here = self.status.leads
            || read
                .placement()
                .admits(self.has_state() && !self.status.is_behind, || self.bound(now));
        (read.index == 0 && is_here && self.needs_no_barrier(read.consistency, now))
            .then(|| self.query_meta(now))
    }
}
