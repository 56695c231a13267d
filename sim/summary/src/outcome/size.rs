//! The size of the cluster over time, over all seeds.

use serde::Serialize;
use uwasa_core::collections::Order as _;
use uwasa_sim_base::seconds;
use uwasa_sim_engine::results::metrics::{ClusterSize, SeedResult};

/// How many members there are at one moment, and how many the living ones see, themselves included.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct SizeFigures {
    /// Time of the run.
    pub at_s: f64,
    /// Members that live: the median seed.
    pub living: u64,
    /// The fewest that a living member sees in any seed.
    pub seen_least: u64,
    /// As many does the median member see in the median seed.
    pub seen_median: u64,
    /// The most that a living member sees in any seed.
    pub seen_most: u64,
}

impl SizeFigures {
    /// Takes the samples of all seeds together; they are of the same moments.
    pub fn all(seeds: &[SeedResult]) -> Vec<Self> {
        let Some(first) = seeds.first() else { return Vec::new() };
        let at = |(index, sample): (usize, &ClusterSize)| {
            let column = |pick: fn(&ClusterSize) -> u64| {
                let mut values: Vec<u64> = seeds
                    .iter()
                    .filter_map(|it| it.recovery.cluster_size.get(index))
                    .map(pick)
                    .collect();
                values.order();
                values
            };
            let middle = |values: Vec<u64>| values.get(values.len() / 2).copied().unwrap_or(0);
            Self {
                at_s: seconds(sample.at),
                living: middle(column(|it| it.living)),
                seen_least: column(|it| it.seen_least).first().copied().unwrap_or(0),
                seen_median: middle(column(|it| it.seen_median)),
                seen_most: column(|it| it.seen_most).last().copied().unwrap_or(0),
            }
        };
        first.recovery.cluster_size.iter().enumerate().map(at).collect()
    }
}

/// The median size of a member list as a sentence: `52, 26 from 48 s, 52 from 112 s`. `None`: nothing was measured, or the
/// changes are too many to read.
#[must_use]
pub fn size_in_words(sizes: &[SizeFigures]) -> Option<String> {
    /// Most changes that are listed.
    const CHANGES: usize = 6;
    let mut last = sizes.first()?.seen_median;
    let mut parts = vec![last.to_string()];
    for size in sizes {
        if size.seen_median != last {
            last = size.seen_median;
            parts.push(format!("{last} from {:.0} s", size.at_s));
        }
    }
    if parts.len() > CHANGES {
        let least = sizes.iter().min_by_key(|it| it.seen_median)?;
        let most = sizes.iter().max_by_key(|it| it.seen_median)?;
        parts.truncate(1);
        for (word, size) in [("fewest", least), ("most", most)] {
            if size.seen_median != sizes[0].seen_median {
                parts.push(format!("{word} {} at {:.0} s", size.seen_median, size.at_s));
            }
        }
        parts.push(format!("{last} at the end"));
    }
    Some(parts.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(seen: &[u64]) -> Vec<SizeFigures> {
        let mut at_s = -10.0;
        let mut one = |seen_median| {
            at_s += 10.0;
            SizeFigures { at_s, living: 9, seen_least: 1, seen_median, seen_most: 9 }
        };
        seen.iter().map(|seen| one(*seen)).collect()
    }

    #[test]
    fn the_size_over_time_is_told_by_its_changes() {
        let words = |seen: &[u64]| size_in_words(&sizes(seen));
        assert_eq!(words(&[9, 9, 4, 4, 9]).as_deref(), Some("9, 4 from 20 s, 9 from 40 s"));
        assert_eq!(words(&[9, 9]).as_deref(), Some("9"));
        assert_eq!(words(&[]), None);
        let restless = words(&[9, 8, 9, 7, 9, 8, 9, 8, 9]);
        assert_eq!(restless.as_deref(), Some("9, fewest 7 at 30 s, 9 at the end"));
        let churn = words(&[5, 6, 7, 8, 7, 6, 5]);
        assert_eq!(churn.as_deref(), Some("5, most 8 at 30 s, 5 at the end"));
    }
}
