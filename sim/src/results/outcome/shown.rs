//! The seed that a report records in detail: the one that its verdict is about.

use super::{Outcome, WriteFigures};
use crate::results::metrics::SeedResult;

/// A seed, and why it was chosen.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Shown {
    pub(crate) seed: u64,
    pub(crate) why: &'static str,
}

impl Shown {
    /// Follows the order in which the report's verdict names failures: invariants, then expectations. A miss that
    /// `seeds_share` tolerates does not decide the verdict, so it comes after both. `None`: there are no results.
    pub(crate) fn of(
        outcome: &Outcome,
        results: &[SeedResult],
        writes: Option<&WriteFigures>,
    ) -> Option<Self> {
        let shown = |why| move |seed| Self { seed, why };
        let violating = outcome.invariants.iter().find_map(|it| Some(it.first.as_ref()?.seed));
        let unmet = outcome.expects.iter().filter(|it| !it.met);
        let missing = unmet.flat_map(|it| &it.misses).map(|miss| miss.seed).next();
        let tolerated = results.iter().find(|it| it.verdicts.iter().any(|verdict| !verdict.held));
        let worst = || Some(results.get(writes?.worst_seed()?)?.seed);
        violating
            .map(shown("the first that violates it"))
            .or_else(|| missing.map(shown("the first that misses it")))
            .or_else(|| tolerated.map(|it| it.seed).map(shown("the first with a tolerated miss")))
            .or_else(|| worst().map(shown("the worst for clients")))
            .or_else(|| results.first().map(|it| it.seed).map(shown("the first")))
    }
}
