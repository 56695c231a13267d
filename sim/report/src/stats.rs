//! The arithmetic of charts: percentile bands over seeds, and downsampling of curves.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{Nanos, count, quantile, seconds};

/// What a band over seeds shows at one place.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Fan {
    /// 5th percentile.
    pub low: f64,
    /// Median.
    pub mid: f64,
    /// 95th percentile.
    pub high: f64,
}

/// The fan of some numbers, in any order; `None` if there are none.
pub fn fan(values: &mut [f64]) -> Option<Fan> {
    values.order_by(f64::total_cmp);
    Some(Fan {
        low: quantile(values, 50)?,
        mid: quantile(values, 500)?,
        high: quantile(values, 950)?,
    })
}

/// At each of `times`, the fan of `value` over `runs`.
pub(crate) fn fans<T>(
    times: impl IntoIterator<Item = f64>,
    runs: &[T],
    value: impl Fn(&T, f64) -> f64,
) -> Vec<(f64, Fan)> {
    let at = |t| Some((t, fan(&mut Vec::from_iter(runs.iter().map(|run| value(run, t))))?));
    times.into_iter().filter_map(at).collect()
}

/// The percentage of `audience` that was reached after `t` seconds. `delays` must be ascending.
pub(crate) fn coverage(delays: &[Nanos], audience: u32, t: f64) -> f64 {
    let reached = delays.partition_point(|&delay| seconds(delay) <= t);
    (100.0 * count(reached) / f64::from(audience.max(1))).min(100.0)
}

/// `steps + 1` evenly spaced numbers from 0 to `end`.
pub fn grid(end: f64, steps: u32) -> impl Iterator<Item = f64> {
    (0..=steps).map(move |step| end * f64::from(step) / f64::from(steps))
}

/// The staircase of a cumulative distribution in percent of `total`, thinned to at most about `2 * limit` corners.
///
/// `sorted` holds the values that occurred; if there are fewer than `total`, the rest never did and the staircase
/// ends below 100 %. It starts at (0, 0) and its last step is drawn out to `end`.
pub fn staircase(sorted: &[f64], total: usize, end: f64, limit: usize) -> Vec<(f64, f64)> {
    let mut corners = vec![(0.0, 0.0)];
    let percent = |part: usize| 100.0 * count(part) / count(total.max(1));
    let stride = sorted.len().div_ceil(limit.max(1)).max(1);
    let mut height = 0.0;
    for (index, &value) in sorted.iter().enumerate() {
        let done = index + 1;
        if value > end || (done % stride != 0 && done != sorted.len()) {
            continue;
        }
        corners.push((value, height));
        height = percent(done);
        corners.push((value, height));
    }
    corners.push((end, height));
    corners
}

/// Groups neighbours into at most `limit` means; the second number is how many went into each but the last.
pub(crate) fn condense(values: &[f64], limit: usize) -> (Vec<f64>, usize) {
    let group = values.len().div_ceil(limit.max(1)).max(1);
    let means =
        values.chunks(group).map(|chunk| chunk.iter().sum::<f64>() / count(chunk.len())).collect();
    (means, group)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn staircase_rises_and_stays_small(
            mut values in prop::collection::vec(0.0..10.0_f64, 0..3_000),
            never in 0_usize..10,
        ) {
            values.order_by(f64::total_cmp);
            let total = values.len() + never;
            let stairs = staircase(&values, total, 8.0, 400);
            prop_assert!(stairs.len() <= 804);
            for pair in stairs.windows(2) {
                prop_assert!(pair[0].0 <= pair[1].0 && pair[0].1 <= pair[1].1);
            }
            prop_assert!(stairs.iter().all(|&(x, y)| x <= 8.0 && y <= 100.0));
        }
    }

    #[test]
    fn fans_and_empty_input() {
        assert_eq!(fan(&mut []), None);
        assert_eq!(quantile(&[], 500), None);
        assert_eq!(uwasa_sim_base::reached(&[], 0, 500), None);
        let mut values: Vec<f64> = (1..=100).rev().map(f64::from).collect();
        assert_eq!(fan(&mut values), Some(Fan { low: 5.0, mid: 50.0, high: 95.0 }));
        assert_eq!(condense(&[1.0, 3.0, 5.0], 2), (vec![2.0, 5.0], 2));
        assert_eq!(grid(2.0, 2).collect::<Vec<_>>(), [0.0, 1.0, 2.0]);
    }
}
