//! Nearest-rank quantiles: each is a value that occurred.

use super::Nanos;

/// The values in ascending order.
pub fn sorted(values: impl IntoIterator<Item = f64>) -> Vec<f64> {
    sorted_vec(values.into_iter().collect())
}

/// This function is not generic, so the sort is compiled once, and is optimized for callers that are not.
fn sorted_vec(mut values: Vec<f64>) -> Vec<f64> {
    values.sort_by(f64::total_cmp);
    values
}

/// The quantile of `total` samples. Those that `sorted` lacks never ended and rank last; `None`: it is one of them.
pub fn quantile_among<T: Copy>(sorted: &[T], total: usize, permille: usize) -> Option<T> {
    let rank = (total as u64 * permille as u64).div_ceil(1_000).max(1);
    sorted.get(usize::try_from(rank - 1).ok()?).copied()
}

/// The quantile of ascending values; `None` if there are none.
pub fn quantile(sorted: &[f64], permille: usize) -> Option<f64> {
    quantile_among(sorted, sorted.len(), permille)
}

/// The delay until `permille` of `audience` was reached; `None`: never. `delays` must be ascending.
pub fn reached(delays: &[Nanos], audience: u32, permille: u32) -> Option<Nanos> {
    quantile_among(delays, audience as usize, permille as usize)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn quantile_is_the_smallest_value_that_covers_the_share(
            mut values in prop::collection::vec(0.0..1e3_f64, 1..60),
            permille in 0_usize..=1_000,
        ) {
            values.sort_by(f64::total_cmp);
            let got = quantile(&values, permille).unwrap();
            let covers = |bound: f64| values.iter().filter(|&&v| v <= bound).count() * 1_000;
            let naive = values.iter().copied().find(|&v| covers(v) >= values.len() * permille).unwrap();
            prop_assert_eq!(got.to_bits(), naive.to_bits());
        }

        #[test]
        fn reached_counts_heads(
            mut delays in prop::collection::vec(0_u64..1_000, 0..60),
            missing in 0_u32..5,
            permille in 1_u32..=1_000,
        ) {
            delays.sort_unstable();
            let audience = u32::try_from(delays.len()).unwrap() + missing;
            let covered = |bound: u64| {
                u64::try_from(delays.iter().filter(|&&d| d <= bound).count()).unwrap() * 1_000
                    >= u64::from(audience) * u64::from(permille)
            };
            prop_assert_eq!(
                reached(&delays, audience, permille),
                delays.iter().copied().find(|&d| covered(d))
            );
        }
    }
}
