//! The result of a comparison of the servers' states.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::CollectTree as _;

use crate::entry::{Membership, ServerId};

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(crate) struct Verdict {
    /// The log index of the states; 0 before the first comparison.
    pub(crate) index: u64,
    /// The hash of each server that has answered. Only the leader has them.
    pub(crate) hashes: BTreeMap<ServerId, u64>,
    /// The servers whose state is not the most common one. A server stays here until it matches others again.
    pub(crate) diverged: BTreeSet<ServerId>,
}

impl Verdict {
    /// The verdict that follows this one. If no state is the most common, all count as diverged.
    pub(crate) fn next(
        &self,
        index: u64,
        hashes: BTreeMap<ServerId, u64>,
        servers: &Membership,
    ) -> Self {
        let support = |hash: &u64| {
            let holders = || hashes.iter().filter(|(_, its)| *its == hash);
            (holders().count(), holders().any(|(id, _)| !self.diverged.contains(id)))
        };
        let is_comparable = hashes.len() > 1 || servers.all().count() == 1;
        let differs = |id: &ServerId| match hashes.get(id).filter(|_| is_comparable) {
            Some(own) => {
                hashes.values().any(|other| other != own && support(other) >= support(own))
            }
            None => self.diverged.contains(id),
        };
        let diverged = servers.all().map(|(id, _)| id).filter(differs).collect_tree();
        Self { index, hashes, diverged }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::Peer;

    #[test]
    fn the_minority_differs_until_it_matches_again() {
        let servers = Membership::voting((1..=3).map(|id| (id, Peer::default())));
        let mut verdict = Verdict::default();
        // The hash 0 stands for no answer.
        for (hashes, diverged) in [
            ([7, 7, 0], &[][..]),
            ([8, 7, 7], &[1]),
            ([0, 7, 7], &[1]),
            ([8, 0, 0], &[1]),
            ([8, 7, 0], &[1]),
            ([7, 7, 7], &[]),
            ([7, 8, 0], &[1, 2]),
        ] {
            let answers = (1..).zip(hashes).filter(|(_, hash)| *hash != 0);
            verdict = verdict.next(1, answers.collect(), &servers);
            assert!(verdict.diverged.iter().eq(diverged), "{hashes:?}: {verdict:?}");
        }
    }
}
