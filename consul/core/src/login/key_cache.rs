//! The keys of one issuer on the leader: how long they count, and when they are fetched again.

use std::collections::BTreeSet;

use uwasa_core::time::{Instant, SECOND};

use crate::jwt::{KeySet, KeySource};

/// Logins a second on the leader, whether they succeed or not.
pub(super) const RATE_MAX: u32 = 1_000;
/// Older keys are fetched again before a login, so a key that the issuer withdraws ends within this time.
const FRESH: u64 = 300 * SECOND;
/// While the issuer is down, keys count up to this age.
const AGE_MAX: u64 = 3_600 * SECOND;
/// After a failed fetch, logins use the older keys for so long without waiting for another one.
const OUTAGE: u64 = 30 * SECOND;
/// The least time between the starts of two fetches, because anybody can cause one with a forged JWT.
const FETCH_INTERVAL: u64 = SECOND;
/// A fetch that the driver has not reported by then is given up.
const FETCH_TIMEOUT: u64 = 30 * SECOND;

/// Tells the reports of jobs apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct Ticket(pub(super) u64);

#[derive(Default)]
pub(super) struct CachedKeys {
    pub(super) set: KeySet,
    /// That of the fetch which last changed the keys. A verdict on a signature holds only for these.
    pub(super) version: Ticket,
    /// When the last successful fetch began.
    fetched: Option<Instant>,
    /// When the last fetch that has ended began.
    attempted: Option<Instant>,
    /// Why that fetch failed.
    pub(super) error: Option<String>,
    running: Option<(Ticket, Instant)>,
    /// The requests that wait for a fetch.
    waiting: BTreeSet<u64>,
}

/// What a request does that needs keys which are newer than itself.
pub(super) enum Refresh {
    /// A fetch has begun after the request, and has ended.
    Done,
    Wait(Instant),
    Start,
}

impl CachedKeys {
    /// Whether a login may use these keys without a fetch.
    pub(super) fn are_current(&self, source: &KeySource, now: Instant) -> bool {
        let is_within =
            |at: Option<Instant>, limit| at.is_some_and(|it| now.nanos_since(it) < limit);
        if matches!(source, KeySource::Pem(_)) {
            return self.fetched.is_some();
        }
        let is_in_outage = self.error.is_some() && is_within(self.attempted, OUTAGE);
        is_within(self.fetched, if is_in_outage { AGE_MAX } else { FRESH })
    }

    /// Whether no login could use these keys any more.
    pub(super) fn are_obsolete(&self, now: Instant) -> bool {
        let last = self.running.map(|(_, began)| began).or(self.attempted);
        last.is_none_or(|it| now.nanos_since(it) >= AGE_MAX)
    }

    /// `ticket` is for the fetch, if this starts one.
    pub(super) fn refresh(
        &mut self,
        (request, began): (u64, Instant),
        ticket: Ticket,
        now: Instant,
    ) -> Refresh {
        if self.attempted.is_some_and(|it| it >= began) {
            return Refresh::Done;
        }
        let due = match (self.running, self.attempted) {
            (Some((_, at)), _) => at.plus_nanos(FETCH_TIMEOUT),
            (None, Some(at)) => at.plus_nanos(FETCH_INTERVAL),
            (None, None) => now,
        };
        self.waiting.insert(request);
        if now < due {
            return Refresh::Wait(due);
        }
        self.running = Some((ticket, now));
        Refresh::Start
    }

    pub(super) fn awaits(&self, ticket: Ticket) -> bool {
        self.running.is_some_and(|(running, _)| running == ticket)
    }

    /// Takes the result of the running fetch, and returns the requests that have waited for it.
    pub(super) fn finish(&mut self, result: Result<KeySet, String>) -> Vec<u64> {
        let Some((ticket, began)) = self.running.take() else { return Vec::new() };
        self.attempted = Some(began);
        match result {
            Ok(set) => {
                if set != self.set {
                    (self.set, self.version) = (set, ticket);
                }
                (self.fetched, self.error) = (Some(began), None);
            }
            Err(error) => self.error = Some(error),
        }
        std::mem::take(&mut self.waiting).into_iter().collect()
    }
}
