//! When a session with a TTL is renewed, and when its client must give it up.

use uwasa_core::time::Instant;

use super::{RETRY_INTERVAL, Reply, Request};

/// A session, as its client knows it.
#[derive(Clone, Debug)]
pub struct Session {
    pub(super) id: String,
    pub(super) ttl: u64,
    /// When the request was sent that created or last renewed it. The servers count from a later moment.
    renewed: Instant,
    /// When the last renewal was sent.
    sent: Instant,
    /// When the next one is due; never while one is in flight.
    next: Instant,
}

impl Session {
    /// The session that a request created which was `sent` then. `ttl` is in nanoseconds.
    #[must_use]
    pub const fn new(id: String, ttl: u64, sent: Instant) -> Self {
        Self { id, ttl, renewed: sent, sent, next: sent.plus_nanos(ttl.div_ceil(2)) }
    }

    /// From when on it may have expired.
    #[must_use]
    pub const fn expiry(&self) -> Instant {
        self.renewed.plus_nanos(self.ttl)
    }

    /// The next renewal or the expiry, whichever is first.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        self.next.min(self.expiry())
    }

    /// The renewal to send, if one is due and the session has not expired.
    pub fn renew(&mut self, now: Instant) -> Option<Request> {
        (self.next..self.expiry()).contains(&now).then(|| {
            (self.sent, self.next) = (now, Instant::MAX);
            Request::renew(&self.id)
        })
    }

    /// Takes the reply to a renewal; `None` if it failed. Returns whether the session may still exist.
    pub fn on_renewal(&mut self, reply: Option<Reply>, now: Instant) -> bool {
        match reply.map(|reply| reply.body) {
            Some(Some(_)) => {
                (self.renewed, self.next) = (self.sent, self.sent.plus_nanos(self.ttl.div_ceil(2)));
            }
            Some(None) => return false,
            None => self.next = now.plus_nanos(RETRY_INTERVAL),
        }
        true
    }
}
