//! How many members there are over time, and how many the living ones see.

use uwasa_sim_scenario::Nanos;

use super::Matrix;
use super::measurements::ClusterSize;

/// Steps that a run is divided into.
const STEPS: u64 = 30;

/// The size of the cluster at the start, after each step, and so at the end.
#[derive(Debug)]
pub(super) struct Sizes {
    taken: Vec<ClusterSize>,
    duration: Nanos,
    /// When the next sample is due.
    due: Nanos,
}

impl Sizes {
    /// No sample yet of a run this long.
    pub(super) const fn new(duration: Nanos) -> Self {
        Self { taken: Vec::new(), duration, due: 0 }
    }

    /// The views change at `now`, and were as in `matrix` until then: takes the samples that are due before.
    pub(super) fn sample_before(&mut self, now: Nanos, matrix: &Matrix) {
        while self.due < now {
            let at = self.due;
            let mut seen = matrix.sizes_seen();
            seen.sort_unstable();
            let at_rank = |rank: usize| seen.get(rank).copied().unwrap_or(0);
            self.taken.push(ClusterSize {
                at,
                living: matrix.live_count(),
                seen_least: at_rank(0),
                seen_median: at_rank(seen.len() / 2),
                seen_most: at_rank(seen.len().saturating_sub(1)),
            });
            let step = self.taken.len() as u64;
            let next = self.duration.saturating_mul(step) / STEPS;
            self.due = if step > STEPS { Nanos::MAX } else { next };
        }
    }

    /// All samples of a run that ended with `matrix`.
    pub(super) fn finish(mut self, matrix: &Matrix) -> Vec<ClusterSize> {
        self.sample_before(self.duration.saturating_add(1), matrix);
        self.taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_tell_what_was_true_at_their_moment() {
        let mut matrix = Matrix::new(4);
        let mut sizes = Sizes::new(300);
        matrix.fill();
        sizes.sample_before(95, &matrix);
        matrix.set_live(3, false);
        matrix.set(0, 3, false);
        sizes.sample_before(200, &matrix);
        matrix.set(1, 3, false);
        matrix.set(2, 3, false);
        let taken = sizes.finish(&matrix);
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
