//! Numbers and shell arguments as text.

/// `1 seed`, `10,000 nodes`.
pub fn counted(count: usize, noun: &str) -> String {
    format!("{} {noun}{}", grouped(count as u64), if count == 1 { "" } else { "s" })
}

/// `1,234,567`.
pub fn grouped(number: u64) -> String {
    with_commas(number.to_string())
}

/// `-1,234.5`.
pub fn thousands(value: f64, decimals: usize) -> String {
    with_commas(format!("{value:.decimals$}"))
}

/// `1,200x real time`, `0.43x real time`.
pub fn real_time(factor: f64) -> String {
    format!("{}x real time", thousands(factor, if factor < 1.0 { 2 } else { 0 }))
}

fn with_commas(mut number: String) -> String {
    let digits = usize::from(number.starts_with('-'))..number.find('.').unwrap_or(number.len());
    digits.skip(1).rev().skip(2).step_by(3).for_each(|at| number.insert(at, ','));
    number
}

/// A number without trailing zeros.
pub fn trimmed(value: f64, decimals: usize) -> String {
    let text = format!("{value:.decimals$}");
    if text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    } else {
        text
    }
}

/// Millionths as a percentage.
pub fn percent(ppm: u32) -> String {
    format!("{} %", f64::from(ppm) / 10_000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_run_is_not_rounded_to_zero() {
        assert_eq!([0.426, 1_200.4].map(real_time), ["0.43x real time", "1,200x real time"]);
    }

    #[test]
    fn numbers_are_readable() {
        assert_eq!(grouped(0), "0");
        assert_eq!(grouped(999), "999");
        assert_eq!(grouped(1_234_567), "1,234,567");
        assert_eq!(counted(1, "seed"), "1 seed");
        assert_eq!(counted(1_000, "seed"), "1,000 seeds");
    }
}
