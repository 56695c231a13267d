//! Warns operators when bootstrap is stuck on a missing server that the others have promised to bootstrap with.

use uwasa_core::time::{Instant, SECOND};

use crate::replica::bootstrap::Bootstrap;

/// The delay before the first warning, and the interval between later ones.
const FIRST_WARNING: u64 = 30 * SECOND;
const REPEAT_INTERVAL: u64 = 600 * SECOND;

#[derive(Default)]
pub(super) struct BootstrapWarning {
    /// When the next warning is due; `None` while no server is missing.
    due: Option<Instant>,
}

impl BootstrapWarning {
    /// Returns a warning if a server is missing and a warning is due.
    pub(super) fn check(&mut self, bootstrap: &Bootstrap, now: Instant) -> Option<String> {
        let missing = bootstrap.awaited();
        if missing.is_empty() {
            self.due = None;
            return None;
        }
        let due = *self.due.get_or_insert(now.plus_nanos(FIRST_WARNING));
        if now < due {
            return None;
        }
        self.due = Some(now.plus_nanos(REPEAT_INTERVAL));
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
        assert_eq!(awaited.check(&bootstrap, Instant::ZERO), None, "it has promised nothing");
        bootstrap.timeout(&BTreeMap::from([(2, peer("b"))]), Instant::ZERO);
        let told = [0, 29, 31, 32, 700].map(|seconds| {
            let told = awaited.check(&bootstrap, Instant::from_nanos(seconds * SECOND));
            told.is_some_and(|told| told.starts_with("no cluster begins without b: "))
        });
        assert_eq!(told, [false, false, true, false, true]);
    }
}
