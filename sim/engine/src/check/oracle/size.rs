//! How many members there are over time, and how many the living ones see.

use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::Matrix;
use super::measurements::ClusterSize;

/// Steps that a run is divided into.
const STEPS: u64 = 30;

/// The size of the cluster at the start, after each step, and so at the end.
#[derive(Debug, Default)]
pub(super) struct Sizes {
    taken: Vec<ClusterSize>,
    duration: Nanos,
    /// When the next sample is due.
    due: Nanos,
    lists: Lists,
    /// Since the last sample: the shortest list, and the lowest median.
    lowest: (u64, u64),
    /// When that median was reached, and the present one.
    lowest_at: Nanos,
    median_at: Nanos,
    /// The same for each sample.
    since: Vec<Nanos>,
}

/// The lengths of the live nodes' lists, kept so that their median costs little after each change.
#[derive(Debug, Default)]
struct Lists {
    /// By node; 0: it is not live.
    lengths: Vec<usize>,
    /// By length: how many nodes have it.
    counts: Vec<usize>,
    live: usize,
    /// The last median, and the nodes with a shorter list.
    median: usize,
    below: usize,
}

impl Lists {
    fn set(&mut self, node: NodeIndex, length: usize) {
        let old = std::mem::replace(&mut self.lengths[node as usize], length);
        if old > 0 {
            self.counts[old] -= 1;
            (self.live, self.below) = (self.live - 1, self.below - usize::from(old < self.median));
        }
        if length > 0 {
            self.counts[length] += 1;
            (self.live, self.below) =
                (self.live + 1, self.below + usize::from(length < self.median));
        }
    }

    fn median(&mut self) -> Option<u64> {
        let rank = self.live.checked_sub(1).map(|_| self.live / 2)?;
        while self.below > rank {
            self.median -= 1;
            self.below -= self.counts[self.median];
        }
        while self.below + self.counts[self.median] <= rank {
            self.below += self.counts[self.median];
            self.median += 1;
        }
        Some(self.median as u64)
    }
}

impl Sizes {
    /// No sample yet of a run this long.
    pub(super) fn new(duration: Nanos, nodes: usize) -> Self {
        let lists =
            Lists { lengths: vec![0; nodes], counts: vec![0; nodes + 1], ..Lists::default() };
        Self { duration, lists, lowest: (u64::MAX, u64::MAX), ..Self::default() }
    }

    /// A node begins or ceases to be live.
    pub(super) fn on_life(&mut self, node: NodeIndex, matrix: &Matrix) {
        let length = if matrix.live().contains(node) { matrix.size_seen(node) } else { 0 };
        self.lists.set(node, usize::try_from(length).expect("a number of nodes"));
        self.lowest.0 = self.lowest.0.min(if length > 0 { length } else { u64::MAX });
    }

    /// The list of a live node gains or loses a member.
    pub(super) fn on_change(&mut self, node: NodeIndex, has_gained: bool) {
        let length = self.lists.lengths[node as usize];
        let length = if has_gained { length + 1 } else { length - 1 };
        self.lists.set(node, length);
        self.lowest.0 = self.lowest.0.min(length as u64);
    }

    /// The changes so far form a consistent state.
    pub(super) fn settle(&mut self, now: Nanos) {
        let (before, median) = (self.lists.median as u64, self.lists.median().unwrap_or(u64::MAX));
        if median != before {
            self.median_at = now;
        }
        if median < self.lowest.1 {
            (self.lowest.1, self.lowest_at) = (median, self.median_at);
        }
    }

    /// The views change at `now`, and were as in `matrix` until then: takes the samples that are due before.
    pub(super) fn sample_before(&mut self, now: Nanos, matrix: &Matrix) {
        while self.due < now {
            let at = self.due;
            let mut seen = matrix.sizes_seen();
            seen.sort_unstable();
            let at_rank = |rank: usize| seen.get(rank).copied().unwrap_or(0);
            let (least, dip) = std::mem::replace(&mut self.lowest, (u64::MAX, u64::MAX));
            let (is_last, mut median) = (at == self.duration, at_rank(seen.len() / 2));
            let index = self.since.len();
            self.since.push(self.median_at);
            match self.taken.last_mut().filter(|it| dip < median.min(it.seen_median)) {
                // The last sample tells how the run ends.
                Some(before) if is_last => {
                    (before.seen_median, self.since[index - 1]) = (dip, self.lowest_at)
                }
                Some(_) => (median, self.since[index]) = (dip, self.lowest_at),
                None => {}
            }
            self.taken.push(ClusterSize {
                at,
                living: matrix.live_count(),
                seen_least: at_rank(0).min(least),
                seen_median: median,
                seen_most: at_rank(seen.len().saturating_sub(1)),
            });
            let step = self.taken.len() as u64;
            let next = self.duration.saturating_mul(step) / STEPS;
            self.due = if step > STEPS { Nanos::MAX } else { next };
        }
    }

    /// All samples of a run that ended with `matrix`, and when the median of each was reached.
    pub(super) fn finish(mut self, matrix: &Matrix) -> (Vec<ClusterSize>, Vec<Nanos>) {
        self.sample_before(self.duration.saturating_add(1), matrix);
        (self.taken, self.since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_tell_what_was_true_at_their_moment() {
        let mut matrix = Matrix::new(4);
        let mut sizes = Sizes::new(300, 4);
        matrix.fill();
        sizes.sample_before(95, &matrix);
        matrix.set_live(3, false);
        matrix.set(0, 3, false);
        sizes.sample_before(200, &matrix);
        matrix.set(1, 3, false);
        matrix.set(2, 3, false);
        let (taken, _) = sizes.finish(&matrix);
        assert_eq!(taken.len(), 31);
        let all = |index: usize| {
            let it = &taken[index];
            (it.at, it.living, it.seen_least, it.seen_median, it.seen_most)
        };
        assert_eq!(all(0), (0, 4, 4, 4, 4));
        assert_eq!(all(9), (90, 4, 4, 4, 4));
        assert_eq!(all(10), (100, 3, 3, 4, 4), "two still count the one that is gone");
        assert_eq!(all(20), (200, 3, 3, 3, 3), "what happens at that moment is in");
        assert_eq!(all(30), (300, 3, 3, 3, 3));
    }
}
