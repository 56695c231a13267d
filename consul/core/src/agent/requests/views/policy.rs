//! How old an answer a caller accepts.

use std::time::Duration;

use uwasa_core::time::{SECOND, duration_nanos};

use crate::api::{Operation, Request};
use crate::http::is_discovery;

/// The ages, in nanoseconds, below which a view may answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CachePolicy {
    /// Without asking a server, if the caller has named one.
    max_age: Option<u64>,
    /// When the servers fail.
    pub(in crate::agent) max_stale: u64,
}

impl CachePolicy {
    /// `None` unless it is a read of the catalog, of health or of a prepared query, with `?cached`.
    #[must_use]
    pub fn of_http(request: &Request, cache_control: &str) -> Option<Self> {
        let Operation::Read(read) = &request.operation else { return None };
        (read.cached && is_discovery(read)).then_some(())?;
        let (mut max_age, mut on_error) = (None::<u64>, 0);
        for directive in cache_control.to_ascii_lowercase().split(',').map(str::trim) {
            let nanos = |seconds: &str| seconds.parse().map(|it: u64| it.saturating_mul(SECOND));
            match directive.split_once('=').map(|(name, seconds)| (name, nanos(seconds))) {
                Some(("max-age", Ok(age))) => max_age = Some(max_age.unwrap_or(age).min(age)),
                Some(("stale-if-error", Ok(age))) => on_error = age,
                _ if matches!(directive, "must-revalidate" | "no-cache") => max_age = Some(0),
                _ => {}
            }
        }
        let limit = read.max_stale.map_or(u64::MAX, duration_nanos);
        Some(Self { max_age, max_stale: max_age.unwrap_or(u64::MAX).max(on_error).min(limit) })
    }

    /// `dns_config.cache_max_age`, where zero is no limit, and `dns_config.max_stale`.
    #[must_use]
    pub fn of_dns(max_age: Duration, max_stale: Option<Duration>) -> Self {
        Self {
            max_age: (!max_age.is_zero()).then(|| duration_nanos(max_age)),
            max_stale: max_stale.map_or(u64::MAX, duration_nanos),
        }
    }

    /// Whether a view that is followed answers without a fetch.
    pub(in crate::agent) fn accepts(self, age: u64) -> bool {
        age < self.max_stale && self.max_age.is_none_or(|limit| age < limit)
    }
}
