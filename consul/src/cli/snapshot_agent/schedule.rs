//! The decisions of the snapshot agent, without I/O: when a backup is due, and which files are pruned.
//!
//! Times and intervals are in nanoseconds. The ID of a backup is the Unix time at which it was requested.

use uwasa_core::collections::Order as _;
use uwasa_core::time::SECOND;

const ID_DIGITS: usize = 19;
const FIRST_RETRY_DELAY: u64 = 10 * SECOND;
const RETRY_DELAY_MAX: u64 = 300 * SECOND;
/// How long a backup may take before the check stops passing.
const GRACE_PERIOD: u64 = 300 * SECOND;

pub(super) fn file_name(id: u64) -> String {
    format!("consul-{id:0ID_DIGITS$}.snap")
}

/// The ID in a name that [`file_name`] has made. An operator's own `consul-20270104.snap` has none, so it is never pruned.
pub(super) fn id_of(name: &str) -> Option<u64> {
    let id = name.strip_prefix("consul-")?.strip_suffix(".snap")?.parse().ok()?;
    (file_name(id) == name).then_some(id)
}

/// Intervals count from the Unix epoch, so one that divides 24 hours begins at each midnight UTC.
pub(super) const fn is_same_interval(one: u64, other: u64, interval: u64) -> bool {
    one / interval == other / interval
}

/// The time until the next interval begins.
pub(super) const fn rest_of_interval(now: u64, interval: u64) -> u64 {
    interval - now % interval
}

/// The time by which the backup that follows `id` should be complete.
pub(super) const fn next_due(id: u64, interval: u64) -> u64 {
    id.saturating_add(rest_of_interval(id, interval)).saturating_add(GRACE_PERIOD)
}

/// The backups to delete once `newest` is verified: those that are older than the `retain` newest intact ones. `is_intact`
/// reads a whole file, so it is asked only about backups that stay, and only while its answer can expire another one.
///
/// Backups with a later ID, from a time when the clock was ahead, are neither deleted nor counted: otherwise they would push
/// out every new one.
pub(super) fn expired(
    mut saved: Vec<u64>,
    newest: u64,
    retain: usize,
    mut is_intact: impl FnMut(u64) -> bool,
) -> Vec<u64> {
    let Some(mut wanted) = retain.checked_sub(1) else { return Vec::new() };
    saved.retain(|id| *id < newest);
    saved.order();
    while wanted > 0 {
        if saved.len() <= wanted {
            return Vec::new();
        }
        wanted -= usize::from(saved.pop().is_some_and(&mut is_intact));
    }
    saved
}

/// The pause after so many failures in a row. It doubles, because each attempt may load the leader and the network.
pub(super) fn retry_delay(failures: u32, interval: u64) -> u64 {
    let factor = 2_u64.saturating_pow(failures.saturating_sub(1));
    FIRST_RETRY_DELAY.saturating_mul(factor).min(RETRY_DELAY_MAX).min(interval)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600 * SECOND;
    const DAY: u64 = 24 * HOUR;
    /// 2027-01-05T00:00:00Z.
    const MIDNIGHT: u64 = 1_799_107_200 * SECOND;

    #[test]
    fn a_daily_interval_begins_at_midnight() {
        let times = [MIDNIGHT - 1, MIDNIGHT + DAY - 1, MIDNIGHT + DAY];
        assert_eq!(times.map(|now| is_same_interval(MIDNIGHT, now, DAY)), [false, true, false]);
        assert_eq!(rest_of_interval(MIDNIGHT - HOUR, DAY), HOUR);
    }

    #[test]
    fn backups_from_the_future_do_not_push_out_new_ones() {
        let saved = vec![MIDNIGHT + 400 * DAY, 2, 1, MIDNIGHT + 401 * DAY, 3];
        assert_eq!(expired(saved, MIDNIGHT, 2, |_| true), [1, 2]);
    }

    #[test]
    fn pruning_keeps_the_newest_backups_and_zero_keeps_all() {
        let pruned = [0, 1, 3, 4, 5].map(|retain| expired(vec![3, 1, 2], 4, retain, |_| true));
        assert_eq!(pruned, [vec![], vec![1, 2, 3], vec![1], vec![], vec![]]);
    }

    #[test]
    fn damaged_backups_do_not_count_and_expire_with_the_intact_ones() {
        let pruned =
            |damaged: &[u64]| expired(vec![1, 2, 3, 4, 5], 6, 3, |id| !damaged.contains(&id));
        assert_eq!(pruned(&[1, 2]), [1, 2, 3]);
        assert_eq!(pruned(&[4]), [1, 2]);
        assert!(pruned(&[3, 4, 5]).is_empty());
        assert!(pruned(&[1, 2, 3, 4, 5]).is_empty());
    }

    #[test]
    fn only_the_agents_own_names_have_an_id() {
        assert_eq!(id_of("consul-1799107200000000000.snap"), Some(MIDNIGHT));
        for name in [
            "consul-20270104.snap",
            "consul-1799107200.snap",
            "consul-+799107200000000000.snap",
            "consul-1799107200000000000.snap.gpg",
            "old-consul-1799107200000000000.snap",
            "consul-.snap",
        ] {
            assert_eq!(id_of(name), None, "{name}");
        }
    }

    #[test]
    fn retries_slow_down_but_never_skip_an_interval() {
        let delays = [1, 2, 5, 6, u32::MAX].map(|failures| retry_delay(failures, DAY) / SECOND);
        assert_eq!(delays, [10, 20, 160, 300, 300]);
        assert_eq!(retry_delay(1, SECOND), SECOND);
    }
}
