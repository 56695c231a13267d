//! A target for the rate of false positives. An expectation judges each seed alone, but a low rate shows only in the sum of many.

use uwasa_sim_base::count;

/// One minus the confidence of a limit, one-sided.
const DOUBT: f64 = 0.05;
const SPANS: [(&str, f64); 6] = [
    ("second", 1.0),
    ("minute", 60.0),
    ("hour", 3_600.0),
    ("day", 86_400.0),
    ("week", 604_800.0),
    ("year", 31_557_600.0),
];

/// Nodes with a false positive, per node and span of time: `1/node-week`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rate {
    number: f64,
    /// The name of the span, and its seconds.
    span: (&'static str, f64),
}

impl std::str::FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong =
            || format!("\"{text}\" is not a rate: write one such as 1/node-week or 0.1/node-day");
        let (number, span) = text.split_once("/node-").ok_or_else(wrong)?;
        let (number, span): (f64, _) = (number.trim().parse().map_err(|_| wrong())?, span.trim());
        let span = SPANS.into_iter().find(|(name, _)| *name == span).ok_or_else(|| {
            let names = SPANS.map(|(name, _)| name).join(", ");
            format!("\"{text}\" has the unknown period \"{span}\": write one of {names}")
        })?;
        if !number.is_finite() || number <= 0.0 {
            return Err(format!(
                "\"{text}\" cannot be proven by any number of runs: write a rate above 0"
            ));
        }
        Ok(Self { number, span })
    }
}

impl Rate {
    pub(super) fn per_node_second(self) -> f64 {
        self.number / self.span.1
    }
}

/// A rate that runs of one size have to prove.
#[derive(Clone, Copy)]
pub(crate) struct Proof {
    pub(super) rate: Rate,
    /// The nodes of a run times its seconds.
    pub(super) node_seconds: f64,
}

impl Proof {
    /// The target in words.
    pub(super) fn words(self) -> String {
        format!("at most {}/node-{} false positives", self.rate.number, self.rate.span.0)
    }

    /// The mean number of false positives that the rate allows in one run.
    pub(super) fn per_run(self) -> f64 {
        self.rate.per_node_second() * self.node_seconds
    }

    /// The fewest runs that can prove the rate, which they do if none has a false positive.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it saturates")]
    pub(super) fn runs_needed(self) -> usize {
        libm::ceil(poisson_upper(0) / self.per_run()) as u32 as usize
    }

    /// Whether so many false positives in so many runs prove the rate with 95 % confidence.
    pub(super) fn holds(self, seen: usize, runs: usize) -> bool {
        poisson_upper(seen) <= self.per_run() * count(runs)
    }

    /// What the runs have shown, in the unit of the target.
    pub(super) fn evidence(self, seen: usize, runs: usize) -> String {
        let (span, seconds) = self.rate.span;
        let spans = count(runs) * self.node_seconds / seconds;
        let decimals = if spans < 0.1 { 5 } else { 2 };
        format!(
            "{seen} in {spans:.decimals$} node-{span}s; with 95 % confidence at most {:.2} per node-{span}",
            poisson_upper(seen) / spans
        )
    }
}

/// With 95 % confidence, the expected number behind `seen` events of a Poisson process is at most this. For none it is 3.0, which is
/// the rule of three.
fn poisson_upper(seen: usize) -> f64 {
    // The terms are computed as logarithms, because exp(-mean) alone is zero for a large mean.
    let at_most_seen = |mean: f64| -> f64 {
        let term = |k: f64| libm::exp(k * libm::log(mean) - mean - libm::lgamma(k + 1.0));
        (0..=seen).map(count).map(term).sum()
    };
    let (mut low, mut high) = (count(seen), 2.0 * count(seen) + 5.0);
    for _ in 0..60 {
        let middle = f64::midpoint(low, high);
        if at_most_seen(middle) > DOUBT { low = middle } else { high = middle }
    }
    high
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_those_of_the_tables() {
        for (seen, limit) in [(0, 2.996), (1, 4.744), (2, 6.296), (10, 16.962)] {
            assert!((poisson_upper(seen) - limit).abs() < 0.001, "{seen}: {}", poisson_upper(seen));
        }
        assert!((poisson_upper(1_000) - 1_053.6).abs() < 0.1);
    }

    #[test]
    fn runs_without_a_false_positive_prove_a_rate_only_if_they_are_enough() {
        let proof = Proof { rate: "1/node-week".parse().unwrap(), node_seconds: 60_000.0 };
        assert_eq!(proof.runs_needed(), 31);
        assert!(proof.holds(0, 31) && !proof.holds(0, 30) && !proof.holds(1, 31));
    }
}
