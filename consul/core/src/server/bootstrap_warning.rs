//! Warns operators when a server cannot enter a cluster.

use uwasa_core::time::{Instant, SECOND};

use crate::replica::bootstrap::Bootstrap;

/// The delay before the first warning, and the interval between later ones.
const FIRST_WARNING: u64 = 10 * SECOND;
const REPEAT_INTERVAL: u64 = 600 * SECOND;

/// Why a server without data and without `bootstrap_expect` does nothing.
pub(super) const WAITS_TO_BE_ADDED: &str = "this server has no data, and waits to be added to a cluster. Name a running server in \
    retry_join or `consul join`. To bootstrap a new cluster with this server alone, start it with -bootstrap-expect=1";

/// Says when to warn of a condition that lasts.
#[derive(Default)]
pub(super) struct Reminder {
    /// `None` while the condition does not hold.
    due: Option<Instant>,
}

impl Reminder {
    pub(super) fn is_due(&mut self, holds: bool, now: Instant) -> bool {
        self.due = holds.then(|| self.due.unwrap_or(now.plus_nanos(FIRST_WARNING)));
        let due = self.due.as_mut().filter(|due| **due <= now);
        due.map(|due| *due = now.plus_nanos(REPEAT_INTERVAL)).is_some()
    }
}

#[derive(Default)]
pub(super) struct BootstrapWarning {
    missing: Reminder,
    ungreeted: Reminder,
    few: Reminder,
    count: Option<(usize, usize)>,
}

impl BootstrapWarning {
    /// Returns a warning if one is due. `count`: the servers that have met and their `bootstrap_expect`, if those are too few.
    pub(super) fn check_count(
        &mut self,
        count: Option<(usize, usize)>,
        now: Instant,
    ) -> Option<String> {
        if std::mem::replace(&mut self.count, count) != count {
            // The last warning has another number.
            self.few = Reminder::default();
        }
        self.few.is_due(count.is_some(), now).then_some(())?;
        Some(match count? {
            (_, 0) => WAITS_TO_BE_ADDED.to_owned(),
            (met, expect) => format!(
                "no cluster is bootstrapped: bootstrap_expect is {expect}, and only {met} of the servers with that value have met. \
                 Start the others, and check retry_join and bootstrap_expect on each"
            ),
        })
    }

    /// Returns a warning if one is due. `ungreeted`: the live servers whose server port has not answered.
    pub(super) fn check(
        &mut self,
        bootstrap: &Bootstrap,
        ungreeted: &[&str],
        now: Instant,
    ) -> Option<String> {
        if self.ungreeted.is_due(!ungreeted.is_empty(), now) {
            return Some(format!(
                "no cluster is bootstrapped or joined: the server port of {} does not answer, and a cluster may run there. \
                 Check the firewall and the TLS settings",
                ungreeted.join(", ")
            ));
        }
        let missing = bootstrap.awaited();
        self.missing.is_due(!missing.is_empty(), now).then_some(())?;
        Some(format!(
            "no cluster begins without {}: the servers have promised to begin together. If it never comes back, stop the \
             others, remove the directory server in the data_dir of each, and start them again",
            missing.join(", ")
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crate::entry::Peer;
    use crate::replica::bootstrap::Identity;

    use super::*;

    #[test]
    fn people_hear_of_a_server_that_does_not_come_back() {
        let peer = |name: &str| Peer { name: name.to_owned(), ..Peer::default() };
        let mut bootstrap = Bootstrap::new(Identity::new(1), peer("a"), 2, [0; 32], Instant::ZERO);
        let mut awaited = BootstrapWarning::default();
        assert_eq!(awaited.check(&bootstrap, &[], Instant::ZERO), None, "it has promised nothing");
        bootstrap.timeout(&BTreeMap::from([(2, peer("b"))]), Instant::ZERO);
        let told = [0, 9, 11, 12, 700].map(|seconds| {
            let told = awaited.check(&bootstrap, &[], Instant::from_nanos(seconds * SECOND));
            told.is_some_and(|told| told.starts_with("no cluster begins without b: "))
        });
        assert_eq!(told, [false, false, true, false, true]);
    }
}
