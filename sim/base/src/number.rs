//! Shares and times as numbers.

/// Nanoseconds of virtual time.
pub type Nanos = u64;

/// One, in millionths.
pub const PPM: u32 = 1_000_000;

/// How many of `total` are needed for a share of `ppm` millionths, rounded up.
pub fn quota(total: u32, ppm: u32) -> u32 {
    let product = u64::from(total) * u64::from(ppm);
    u32::try_from(product.div_ceil(u64::from(PPM))).unwrap_or(u32::MAX)
}

// Nanoseconds of 30 days and counts of seeds are far below 2^53, so nothing is lost.
#[expect(clippy::cast_precision_loss, reason = "below 2^53")]
pub fn seconds(nanos: Nanos) -> f64 {
    nanos as f64 / 1e9
}

#[expect(clippy::cast_precision_loss, reason = "below 2^53")]
pub fn count(items: usize) -> f64 {
    items as f64
}

/// Microseconds as `53.912 s`.
pub fn micros_text(micros: u64) -> String {
    let millis = micros / 1_000;
    format!("{}.{:03} s", millis / 1_000, millis % 1_000)
}

/// The last microsecond that a user means by `at`. [`micros_text`] cuts times, so `0.612 s` lasts until 0.612999 s.
#[must_use]
pub const fn last_micro(at: u64) -> u64 {
    if at.is_multiple_of(1_000) { at.saturating_add(999) } else { at }
}

/// Nanoseconds as `0.612 s`.
#[must_use]
pub fn nanos_text(nanos: Nanos) -> String {
    micros_text(nanos / 1_000)
}

const MILLISECOND: Nanos = 1_000_000;

/// A time that the user has written, without rounding: `2 s`, `0.25 s` or `0.5 ms`.
pub fn limit_text(nanos: Nanos) -> String {
    if nanos.is_multiple_of(MILLISECOND) || nanos >= 1_000 * MILLISECOND {
        format!("{} s", crate::trimmed(seconds(nanos), 9))
    } else {
        format!("{} ms", crate::trimmed(1e3 * seconds(nanos), 6))
    }
}

/// A delay that is compared with `limit`. It is [`nanos_text`], unless whole milliseconds would hide the delay or the limit.
pub fn delay_text(nanos: Nanos, limit: Nanos) -> String {
    if (1..MILLISECOND).contains(&nanos) || !limit.is_multiple_of(MILLISECOND) {
        format!("{} ms", crate::trimmed(1e3 * seconds(nanos), 3))
    } else {
        nanos_text(nanos)
    }
}

/// Seconds with at most three decimals and no trailing zeros.
pub fn short_seconds(nanos: Nanos) -> String {
    crate::trimmed(seconds(nanos), 3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_a_millisecond_are_not_rounded_away() {
        let limits = [500_000, 1_500_000, 250_000_000, 2_000_000_000].map(limit_text);
        assert_eq!(limits, ["0.5 ms", "1.5 ms", "0.25 s", "2 s"]);
        let delays = [(412_300, MILLISECOND), (1_200_000, 1_500_000), (1_200_000, 2 * MILLISECOND)];
        assert_eq!(delays.map(|it| delay_text(it.0, it.1)), ["0.412 ms", "1.2 ms", "0.001 s"]);
    }
}
