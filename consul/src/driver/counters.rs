//! Publishes the counters of requests. They are passed on once a second, because recording each value would slow requests.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

use uwasa_consul_core::agent::Meter;

use super::Driver;
use crate::telemetry::sampled::{self, DOMAIN_QUERY, PTR_QUERY, Timer};
use crate::telemetry::tally;

static DNS_FAILURES: AtomicU64 = AtomicU64::new(0);

pub(crate) fn count_dns_query(message: &[u8]) -> Option<Timer> {
    if is_reverse(message) { PTR_QUERY.begin() } else { DOMAIN_QUERY.begin() }
}

/// Whether the name after the header ends in `arpa`. It runs before the cache of answers, so it parses nothing else.
fn is_reverse(message: &[u8]) -> bool {
    let (mut last, mut next) = (12, 12);
    while let Some(length @ 1..) = message.get(next) {
        (last, next) = (next, next + 1 + usize::from(*length));
    }
    message.get(last..next).is_some_and(|it| it.eq_ignore_ascii_case(b"\x04arpa"))
}

pub(crate) fn count_dns_failure() {
    DNS_FAILURES.fetch_add(1, Relaxed);
}

impl Driver {
    /// Limits and counts the reads that are answered without the agent.
    pub(crate) fn meter(&self) -> &Meter {
        &self.0.meter
    }

    fn counters(&self) -> Vec<(&'static str, u64)> {
        let mut all = self.lock().agent.counters();
        all.extend([
            ("dns.queries", DOMAIN_QUERY.total() + PTR_QUERY.total()),
            ("dns.failures", DNS_FAILURES.load(Relaxed)),
        ]);
        all
    }

    /// Passes what was counted since the last call to the recorder.
    pub(crate) fn publish_counters(&self) {
        static PUBLISHED: Mutex<BTreeMap<&str, u64>> = Mutex::new(BTreeMap::new());
        let mut published = PUBLISHED.lock().unwrap_or_else(PoisonError::into_inner);
        sampled::publish();
        tally::publish();
        for (name, total) in self.counters() {
            // Also without a value, so that Prometheus sees it from the start.
            let counter = metrics::counter!(name);
            let before = published.insert(name, total).unwrap_or(0);
            if total > before {
                counter.increment(total - before);
            }
        }
    }

    pub(super) async fn keep_publishing(self) {
        loop {
            tokio::time::sleep(super::IDLE_MAX).await;
            self.publish_counters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_label_makes_a_query_reverse() {
        let names: [&[u8]; 4] = [b"\x03ip6\x04ARPA\0\0\x0c", b"\x04arpa\x06consul\0", b"\xff", b""];
        assert_eq!(
            names.map(|it| is_reverse(&[&[1; 12], it].concat())),
            [true, false, false, false]
        );
        assert!(!is_reverse(&[]));
    }
}
