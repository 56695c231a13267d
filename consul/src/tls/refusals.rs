//! Rate-limits the log of refused connections: one line per address and reason, and few in total.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Most lines in a period: anybody who reaches a port can cause one.
const LINES_MAX: usize = 64;
/// After this time the same refusal is logged again.
const PERIOD: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<Logged>);

#[derive(Debug, Default)]
struct Logged {
    since: Option<Instant>,
    lines: BTreeSet<(IpAddr, String)>,
}

impl Refusals {
    /// Records a refusal. Returns how many more lines this period allows, or `None` if it is not to be logged.
    pub(super) fn record(&self, ip: IpAddr, why: &str, now: Instant) -> Option<usize> {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.since.is_none_or(|since| now.duration_since(since) >= PERIOD) {
            *logged = Logged { since: Some(now), ..Logged::default() };
        }
        let is_new = logged.lines.len() < LINES_MAX && logged.lines.insert((ip, why.to_owned()));
        is_new.then(|| LINES_MAX - logged.lines.len())
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn the_log_has_a_line_for_each_address_and_reason_and_few_in_all() {
        let (refusals, now) = (Refusals::default(), Instant::now());
        let record = |number: usize, why, now| {
            let ip = Ipv4Addr::from(u32::try_from(number).unwrap_or(0)).into();
            refusals.record(ip, why, now)
        };
        assert_eq!(record(0, "a", now), Some(LINES_MAX - 1));
        assert_eq!(record(0, "a", now), None);
        assert_eq!(record(0, "b", now), Some(LINES_MAX - 2));
        let logged = (1..1_000).filter(|number| record(*number, "a", now).is_some()).count();
        assert_eq!(logged, LINES_MAX - 2);
        assert_eq!(record(0, "a", now + PERIOD), Some(LINES_MAX - 1));
    }
}
