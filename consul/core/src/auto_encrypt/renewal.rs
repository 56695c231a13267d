//! When a client asks for a certificate, and which server. The driver only reports what has happened.
//!
//! A request is due when one of these holds:
//! - The client has no certificate.
//! - 50 to 70 % of the certificate's lifetime have passed, by the monotonic clock or by the date.
//! - The date has been set back to before the certificate's start.
//! - The servers sign with another CA.
//! - A server was reached, but the connection failed.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use uwasa_core::time::{Instant, SECOND, duration_nanos};

/// The pause after a request doubles up to this, and has up to half as much jitter.
const BACKOFF_MAX: u64 = 4 * SECOND;
/// After so long without a request, the backoff starts over.
const QUIET: u64 = 60 * SECOND;
/// A join or a request takes a moment, which is not worth a warning.
const GRACE: u64 = 5 * SECOND;
const WARNING_INTERVAL: u64 = 600 * SECOND;
/// While the dates of client and server disagree, the pause between certificates doubles within these bounds.
const SKEW_PAUSE_MIN: u64 = 10 * SECOND;
const SKEW_PAUSE_MAX: u64 = 3_600 * SECOND;

/// Both clocks of a host. Only the date advances while the host sleeps, and only the date can be set.
#[derive(Clone, Copy, Debug)]
pub struct Clocks {
    /// The monotonic clock.
    pub now: Instant,
    /// The time since 1970.
    pub date: Duration,
}

/// The certificate that a client holds.
#[derive(Debug)]
struct Held {
    /// The id of its CA.
    root: String,
    /// Its expiry by either clock.
    expiry: Instant,
    expiry_date: Duration,
    /// The dates on which it needs no renewal.
    fresh: Range<Duration>,
    /// The date is ignored until then, because it did not fit the certificate even when that was new.
    ignores_date_until: Instant,
}

/// A client's schedule. It starts at [`Instant::ZERO`] without a certificate.
#[derive(Debug)]
pub struct Renewal {
    held: Option<Held>,
    due: Instant,
    /// A server that may need another certificate than the one held: it may have another CA.
    refused_by: Option<SocketAddr>,
    next_request: Instant,
    backoff: u64,
    /// 0 if the last certificate has fitted this host's date.
    skew_pause: u64,
    warns_of_skew: bool,
    is_connected: bool,
    /// Why the last request has failed.
    failure: Option<String>,
    /// A request has failed since the client was last connected to a server.
    is_locked_out: bool,
    next_warning: Instant,
}

impl Default for Renewal {
    fn default() -> Self {
        Self {
            held: None,
            due: Instant::ZERO,
            refused_by: None,
            next_request: Instant::ZERO,
            backoff: 0,
            skew_pause: 0,
            warns_of_skew: false,
            is_connected: false,
            failure: None,
            is_locked_out: false,
            next_warning: Instant::ZERO.plus_nanos(GRACE),
        }
    }
}

impl Renewal {
    /// The client is about to dial this server.
    pub fn on_dial(&mut self, server: SocketAddr) {
        if self.held.is_none() {
            self.refused_by = Some(server);
        }
    }

    /// A dial has failed. A server that refuses a certificate may only hang up, so any that was reached is asked for a new one.
    pub fn on_failed_dial(&mut self, server: SocketAddr, was_reached: bool) {
        if was_reached {
            self.refused_by = Some(server);
        }
    }

    /// The servers sign with this CA.
    pub fn on_root(&mut self, root: &str, now: Instant) {
        if self.held.as_ref().is_some_and(|held| held.root != root) {
            self.due = self.due.min(now);
        }
    }

    /// The server to ask now. `current` is the one that the client is connected to.
    pub fn poll(
        &mut self,
        current: Option<SocketAddr>,
        clocks: Clocks,
        random: u64,
    ) -> Option<SocketAddr> {
        let now = clocks.now;
        self.is_connected = current.is_some();
        self.is_locked_out &= !self.is_connected;
        self.follow_date(clocks);
        (now >= self.next_request).then_some(())?;
        let server = self.refused_by.take().or(current.filter(|_| now >= self.due))?;
        // Also after a success: a server may refuse connections for another reason.
        let is_retry = now.nanos_since(self.next_request) < QUIET;
        self.backoff =
            if is_retry { (2 * self.backoff).clamp(SECOND, BACKOFF_MAX) } else { SECOND };
        self.next_request = now.plus_nanos(self.backoff + random % (self.backoff / 2));
        Some(server)
    }

    /// Peers judge a certificate by the date, which jumps when a host wakes up or its clock is set.
    fn follow_date(&mut self, Clocks { now, date }: Clocks) {
        let Some(held) = &mut self.held else { return };
        if now < held.ignores_date_until || held.fresh.contains(&date) {
            return;
        }
        let left = duration_nanos(held.expiry_date.saturating_sub(date));
        held.expiry = held.expiry.min(now.plus_nanos(left));
        if now < self.due {
            self.due = now;
            self.next_warning = self.next_warning.min(now.plus_nanos(GRACE));
        }
    }

    /// The CA `root` has issued a certificate for these dates. The next one is due after 50 to 70 % of its lifetime, which leaves
    /// 21 of 72 hours for an outage.
    pub fn on_issued(&mut self, root: String, valid: Range<Duration>, clocks: Clocks, random: u64) {
        let now = clocks.now;
        let lifetime = duration_nanos(valid.end.saturating_sub(valid.start)).min(u64::MAX / 4);
        let share = lifetime / 2 + random % (lifetime / 5 + 1);
        if self.held.as_ref().is_none_or(|held| held.root != root) {
            (self.backoff, self.next_request) = (0, now.plus_nanos(SECOND));
        }
        let fresh = valid.start..valid.start + Duration::from_nanos(share);
        // The wrong clock may be the server's, and be set soon. So the client asks again, but ever more rarely.
        let is_skewed = !fresh.contains(&clocks.date);
        self.warns_of_skew = is_skewed && self.skew_pause == 0;
        self.skew_pause =
            if is_skewed { (2 * self.skew_pause).clamp(SKEW_PAUSE_MIN, SKEW_PAUSE_MAX) } else { 0 };
        self.held = Some(Held {
            root,
            expiry: now.plus_nanos(lifetime),
            expiry_date: valid.end,
            fresh,
            ignores_date_until: now.plus_nanos(self.skew_pause),
        });
        self.due = now.plus_nanos(share);
        (self.refused_by, self.failure, self.is_locked_out) = (None, None, false);
        self.next_warning = self.due;
    }

    /// A request has failed.
    pub fn on_failed(&mut self, why: String, now: Instant) {
        self.is_locked_out = !self.is_connected;
        if self.failure.as_ref() != Some(&why) {
            (self.failure, self.next_warning) = (Some(why), now);
        }
    }

    /// Whether the client should dial with its `cert_file`, if it has one: the servers may have switched `auto_encrypt` off.
    #[must_use]
    pub const fn prefers_file(&self) -> bool {
        self.is_locked_out
    }

    /// Why a client that is connected to no server gets no certificate.
    #[must_use]
    pub fn obstacle(&self) -> Option<&str> {
        self.failure.as_deref().filter(|_| self.is_locked_out)
    }

    /// What the client waits for: at once for a new reason, and every ten minutes while a certificate is due.
    pub fn warning(&mut self, now: Instant) -> Option<String> {
        if std::mem::take(&mut self.warns_of_skew) {
            let text = "the dates of the new certificate do not fit this host's clock: set the clock here or on the server";
            return Some(text.to_owned());
        }
        (now >= self.next_warning).then_some(())?;
        self.next_warning = now.plus_nanos(WARNING_INTERVAL).max(self.due);
        let state = match self.held.as_ref().map(|held| held.expiry) {
            None => "waiting for a certificate".to_owned(),
            Some(expiry) if expiry <= now => "the certificate has expired".to_owned(),
            Some(expiry) => {
                let hours = expiry.nanos_since(now).div_ceil(3_600 * SECOND);
                format!("cannot renew the certificate, which expires within {hours} h")
            }
        };
        let why = self
            .failure
            .as_deref()
            .unwrap_or("no server can be reached: check retry_join and port 8300");
        Some(format!("{state}: {why}"))
    }
}
