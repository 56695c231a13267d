//! The two sizes of a simulation test: a case for `cargo test`, and the full size for `cargo campaigns`.

use std::ops::RangeInclusive;
use std::panic::Location;
use std::path::Path;

/// Whether tests run at full size.
pub fn is_on() -> bool {
    ["UWASA_CAMPAIGN", "UWASA_HEAVY"]
        .iter()
        .any(|it| std::env::var_os(it).is_some_and(|it| it == "1"))
}

/// `case` in `cargo test`, and `full` in a campaign.
pub fn size<T>(case: T, full: T) -> T {
    if is_on() { full } else { case }
}

/// Shows that a search of `seeds` finds `subject`, by running only the pinned seed. Returns what `hit` has found.
///
/// Fails if that seed misses. A campaign then runs the search, and names the seed to pin.
#[track_caller]
pub fn pinned<T>(
    subject: &str,
    seed: u64,
    seeds: RangeInclusive<u64>,
    hit: impl Fn(u64) -> Option<T>,
) -> T {
    assert!(seeds.contains(&seed), "{subject}: pin a seed in {seeds:?}, not {seed}");
    if let Some(found) = hit(seed) {
        return found;
    }
    let remedy = if is_on() {
        next_seed(seeds, |seed| hit(seed).is_some())
    } else {
        // The thread may be Rayon's, which does not have the test's name.
        let module = Path::new(Location::caller().file()).file_stem().unwrap_or_default();
        format!("`cargo campaigns {}::` finds the next", module.display())
    };
    panic!("{subject}: the pinned seed {seed} no longer shows it; {remedy}")
}

fn next_seed(seeds: RangeInclusive<u64>, hits: impl Fn(u64) -> bool) -> String {
    match seeds.clone().find(|seed| hits(*seed)) {
        Some(seed) => format!("pin seed {seed}"),
        None => format!("nor does any seed in {seeds:?}, so look at the checker and the scenario"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "bug: the pinned seed 2 no longer shows it")]
    fn a_stale_seed_fails_although_another_would_hit() {
        pinned("bug", 2, 1..=9, |seed| (seed == 3).then_some(()));
    }

    #[test]
    #[should_panic(expected = "pin a seed in 1..=9, not 10")]
    fn a_seed_beyond_the_search_fails_although_it_hits() {
        pinned("bug", 10, 1..=9, Some);
    }

    #[test]
    fn the_search_names_the_first_seed_that_hits() {
        assert_eq!(next_seed(1..=9, |seed| seed > 2), "pin seed 3");
        assert!(next_seed(1..=2, |seed| seed > 2).starts_with("nor does any seed in 1..=2"));
    }
}
