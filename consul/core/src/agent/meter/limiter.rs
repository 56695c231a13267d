//! Rate limits, by the generic cell rate algorithm: a token bucket that keeps one timestamp.

use uwasa_core::time::{Instant, SECOND};

use super::endpoint::{Class, Endpoint};

/// How a refusal begins. Consul's clients look for these words.
pub(super) const EXCEEDED: &str = "rate limit exceeded";
const WARNING_INTERVAL: u64 = 10 * SECOND;

/// The rate limits of an agent. Rates are in requests per 1,000 s, and `None` is no limit.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct RateLimits {
    /// On a server: `limits.request_limits.read_rate`.
    pub read: Option<u64>,
    /// On a server: `limits.request_limits.write_rate`.
    pub write: Option<u64>,
    /// A server only counts and logs the excess.
    pub is_permissive: bool,
    /// On a client: `limits.rpc_rate`.
    pub client: Option<u64>,
    /// On a client: `limits.rpc_max_burst`.
    pub client_burst: u64,
}

struct Bucket {
    key: &'static str,
    rate: u64,
    burst: u64,
    /// When it will be full again.
    full_at: Instant,
    next_warning: Instant,
}

impl Bucket {
    fn new(key: &'static str, rate: u64, burst: u64) -> Self {
        Self { key, rate, burst: burst.max(1), full_at: Instant::ZERO, next_warning: Instant::ZERO }
    }

    /// `full_at` after one more request; `None` if that exceeds the limit. One with priority may borrow a second burst, which
    /// the others then wait for.
    fn after_request(&self, has_priority: bool, now: Instant) -> Option<Instant> {
        let interval = (1_000 * SECOND).checked_div(self.rate)?;
        let full_at = self.full_at.max(now).plus_nanos(interval);
        (full_at.nanos_since(now)
            <= interval.saturating_mul(self.burst).saturating_mul(1 + u64::from(has_priority)))
        .then_some(full_at)
    }
}

#[derive(Default)]
pub(in crate::agent) struct Limiter {
    /// A server's for reads and for writes. A client uses the first for both.
    buckets: [Option<Bucket>; 2],
    is_server: bool,
    pub(super) is_permissive: bool,
    node: String,
    /// Threads read the clock before they get here, so their times may be out of order.
    latest: Instant,
}

impl Limiter {
    pub(in crate::agent) fn new(limits: RateLimits, is_server: bool, node: &str) -> Self {
        let of_server =
            |key, rate: Option<u64>| rate.map(|rate| Bucket::new(key, rate, rate.div_ceil(1_000)));
        let buckets = if is_server {
            [
                of_server("limits.request_limits.read_rate", limits.read),
                of_server("limits.request_limits.write_rate", limits.write),
            ]
        } else {
            [
                limits.client.map(|rate| Bucket::new("limits.rpc_rate", rate, limits.client_burst)),
                None,
            ]
        };
        let is_permissive = is_server && limits.is_permissive;
        Self { buckets, is_server, is_permissive, node: node.to_owned(), latest: Instant::ZERO }
    }

    pub(super) fn has_limits(&self) -> bool {
        self.buckets.iter().any(Option::is_some)
    }

    pub(super) fn refuses_reads(&self, now: Instant) -> bool {
        !self.is_permissive
            && self.buckets[0]
                .as_ref()
                .is_some_and(|it| it.after_request(false, now.max(self.latest)).is_none())
    }

    /// Charges a request that is not exempt. If it exceeds the limit, this returns the text of its refusal.
    pub(super) fn charge(
        &mut self,
        endpoint: Endpoint,
        has_priority: bool,
        caller: &str,
        now: Instant,
    ) -> Option<String> {
        self.latest = self.latest.max(now);
        let bucket = self.buckets[usize::from(self.is_server && endpoint.class() == Class::Write)]
            .as_mut()?;
        if let Some(full_at) = bucket.after_request(has_priority, self.latest) {
            bucket.full_at = full_at;
            return None;
        }
        let (key, rate) = (bucket.key, bucket.rate as f64 / 1_000.0);
        if now >= bucket.next_warning {
            bucket.next_warning = now.plus_nanos(WARNING_INTERVAL);
            let verdict = if self.is_permissive { "allowed" } else { "refused" };
            tracing::warn!(target: "agent", "{EXCEEDED}: requests above {key} = {rate} are {verdict}, such as {} from {caller:?}; see `consul top`", endpoint.name());
        }
        Some(format!(
            "{EXCEEDED}: {key} of {} allows {rate} requests per second; try again later, or raise it",
            self.node
        ))
    }
}
