//! The decisions of the snapshot agent, without I/O: when a backup is due, and which files are pruned.
//!
//! Times and intervals are in nanoseconds. The ID of a backup is the Unix time at which it was requested.

use uwasa_core::collections::Order as _;
use uwasa_core::time::SECOND;

const ID_DIGITS: usize = 19;
const FIRST_RETRY_DELAY: u64 = 10 * SECOND;
const RETRY_DELAY_MAX: u64 = 300 * SECOND;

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

/// What the current interval still needs.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Due {
    Save,
    /// This backup is saved, but its copy has failed or was interrupted.
    Copy(u64),
    /// This backup is complete.
    Nothing(u64),
}

/// What a directory holds.
pub(super) struct Inventory {
    pub(super) saved: Vec<u64>,
    /// The last backup that was copied. Its file is gone if the copy command moves it.
    pub(super) copied: Option<u64>,
}

impl Inventory {
    /// The answer depends only on the directory, so neither restarts nor a failing copy add backups that push out older ones.
    pub(super) fn due(&self, now: u64, interval: u64, needs_copy: bool) -> Due {
        let is_current = |id: &u64| is_same_interval(*id, now, interval);
        let saved = self.saved.iter().copied().filter(is_current).max();
        match (self.copied.filter(is_current), saved) {
            (Some(id), _) if needs_copy => Due::Nothing(id),
            (_, Some(id)) if needs_copy => Due::Copy(id),
            (_, Some(id)) => Due::Nothing(id),
            (_, None) => Due::Save,
        }
    }

    /// The backups to delete once `newest` is verified. Backups with a later ID, from a time when the clock was ahead, are
    /// neither deleted nor counted: otherwise they would push out every new one.
    pub(super) fn expired(self, newest: u64, retain: usize) -> Vec<u64> {
        let Some(kept) = retain.checked_sub(1) else { return Vec::new() };
        let mut older: Vec<u64> = self.saved.into_iter().filter(|id| *id < newest).collect();
        older.order();
        older.truncate(older.len().saturating_sub(kept));
        older
    }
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

    fn holding(saved: &[u64], copied: Option<u64>) -> Inventory {
        Inventory { saved: saved.to_vec(), copied }
    }

    #[test]
    fn forty_restarts_within_one_interval_add_one_backup() {
        let mut inventory = holding(&[MIDNIGHT - 1], None);
        for now in (0..40).map(|restart| MIDNIGHT + restart * HOUR / 2) {
            if inventory.due(now, DAY, false) == Due::Save {
                inventory.saved.push(now);
            }
        }
        assert_eq!(inventory.saved, [MIDNIGHT - 1, MIDNIGHT]);
        assert_eq!(inventory.due(MIDNIGHT + DAY - 1, DAY, false), Due::Nothing(MIDNIGHT));
        assert_eq!(inventory.due(MIDNIGHT + DAY, DAY, false), Due::Save);
        assert_eq!(rest_of_interval(MIDNIGHT - HOUR, DAY), HOUR);
    }

    #[test]
    fn a_failed_copy_is_repeated_without_a_new_backup() {
        let due = |saved: &[u64], copied| holding(saved, copied).due(MIDNIGHT + HOUR, DAY, true);
        assert_eq!(due(&[MIDNIGHT], Some(MIDNIGHT - DAY)), Due::Copy(MIDNIGHT));
        assert_eq!(due(&[MIDNIGHT], Some(MIDNIGHT)), Due::Nothing(MIDNIGHT));
        assert_eq!(due(&[], Some(MIDNIGHT)), Due::Nothing(MIDNIGHT), "the command moves files");
        assert_eq!(due(&[MIDNIGHT - DAY], None), Due::Save);
    }

    #[test]
    fn backups_from_the_future_neither_delay_nor_push_out_new_ones() {
        let future = [MIDNIGHT + 400 * DAY, MIDNIGHT + 401 * DAY];
        assert_eq!(holding(&future, Some(future[1])).due(MIDNIGHT, DAY, true), Due::Save);
        let saved = [future[0], 2, MIDNIGHT, 1, future[1], 3];
        assert_eq!(holding(&saved, None).expired(MIDNIGHT, 2), [1, 2]);
    }

    #[test]
    fn pruning_keeps_the_newest_backups_and_zero_keeps_all() {
        let expired = |retain| holding(&[3, 1, 4, 2], None).expired(4, retain);
        assert_eq!([0, 1, 3, 4, 5].map(expired), [vec![], vec![1, 2, 3], vec![1], vec![], vec![]]);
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
