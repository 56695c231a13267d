//! The numeric loops of scenarios and studies, whose own crates are not optimized.

use std::sync::{Arc, LazyLock};

use uwasa_core::rng::Rng;

use crate::{Nanos, count};

/// Entries of a quantile table.
const TABLE_LEN: u32 = 4_096;
/// The 99th percentile of the standard normal distribution.
const Z99: f64 = 2.326_347_874_040_841;

/// Midpoint quantiles of the log-normal distribution through both values. Built with `libm` only, so every machine
/// gets the same table.
#[expect(clippy::cast_precision_loss, reason = "30 days in nanoseconds are below 2^53")]
#[expect(clippy::cast_possible_truncation, reason = "whole and at most `max`")]
#[expect(clippy::cast_sign_loss, reason = "exponentials are positive")]
pub fn log_normal_table(median: Nanos, p99: Nanos, max: Nanos) -> Arc<[Nanos]> {
    // The bisections take longer than a short run.
    static NORMAL: LazyLock<Vec<f64>> = LazyLock::new(|| {
        let probability = |index| (f64::from(index) + 0.5) / f64::from(TABLE_LEN);
        (0..TABLE_LEN).map(probability).map(normal_quantile).collect()
    });
    let sigma = libm::log(p99 as f64 / median as f64) / Z99;
    NORMAL
        .iter()
        .map(|z| libm::round(median as f64 * libm::exp(sigma * z)).min(max as f64) as Nanos)
        .collect()
}

/// Inverse of the standard normal distribution, by bisection: slow, exact to the last bits, and needs no table of
/// coefficients.
pub fn normal_quantile(probability: f64) -> f64 {
    let below = |z: f64| 0.5 * libm::erfc(-z / core::f64::consts::SQRT_2);
    let (mut low, mut high) = (-8.0, 8.0);
    for _ in 0..60 {
        let middle = 0.5 * (low + high);
        if below(middle) < probability {
            low = middle;
        } else {
            high = middle;
        }
    }
    0.5 * (low + high)
}

/// The means of so many samples of `values` with replacement, in ascending order.
pub fn bootstrap_means(values: &[f64], resamples: usize, rng: &mut Rng) -> Vec<f64> {
    let len = values.len();
    let mean = |_| (0..len).map(|_| values[rng.index(len)]).sum::<f64>() / count(len);
    let mut means: Vec<f64> = (0..resamples).map(mean).collect();
    means.sort_by(f64::total_cmp);
    means
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_normal_quantile_inverts_known_values() {
        assert!((normal_quantile(0.99) - Z99).abs() < 1e-12);
        assert!(normal_quantile(0.5).abs() < 1e-12);
    }
}
