//! Two scenarios over the same seeds: paired differences with intervals, and what they mean in words.
//!
//! Seed `s` of one side is paired with seed `s` of the other. The effect is the mean of the paired differences; its
//! interval comes from a bootstrap with a fixed generator, so the same runs always give the same digits. A sign test
//! asks only in how many seeds which side was lower.

mod page;
mod sides;

use std::cmp::Ordering;

use serde::Serialize;
use uwasa_core::rng::Rng;
use uwasa_sim_base::count;
use uwasa_sim_base::statistics::bootstrap_means;
use uwasa_sim_engine::results::metric_table::{Kind, Unit};
use uwasa_sim_engine::results::statistic::{Quantiles, Sample};

use crate::study::sweep::{Collector, Name, Series};

pub(crate) use page::page;
pub(crate) use sides::{Compared, LETTERS, Side};

/// Resamples of the bootstrap.
const RESAMPLES: usize = 4_000;
/// Ends of the interval, in thousandths of the sorted resamples.
const LOW: usize = 25;
const HIGH: usize = 975;
/// Fewer pairs than this make a bootstrap interval too narrow.
pub const PAIRS_WANTED: usize = 10;

/// One figure on both sides.
#[derive(Clone, Debug, Serialize)]
pub struct Metric {
    /// Its name: `crash.first`.
    pub name: String,
    /// Its unit: `s`, `B/s`, or nothing for counts.
    pub unit: &'static str,
    /// Quantiles over the seeds of A.
    pub a: Quantiles,
    /// Quantiles over the seeds of B.
    pub b: Quantiles,
    /// Mean paired difference, B minus A; `None`: no seed has the figure on both sides.
    pub effect: Option<Effect>,
    /// Seeds in which B is lower; a figure that is there is lower than one that never came.
    pub b_lower: usize,
    /// Seeds in which both are the same.
    pub equal: usize,
    /// Seeds in which B is higher.
    pub b_higher: usize,
    /// Two-sided sign test: how likely so uneven a count is if neither side tends to be lower.
    pub p: f64,
    /// The same as a sentence.
    pub words: String,
}

impl Metric {
    /// Whether the sides differ by more than chance, or in how often the figure is missing.
    fn differs(&self) -> bool {
        self.a.never != self.b.never
            || self.effect.is_some_and(|it| !(it.low..=it.high).contains(&0.0))
    }
}

/// A mean paired difference with its 95 % interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Effect {
    /// Pairs it is the mean of.
    pub pairs: usize,
    /// B minus A.
    pub mean: f64,
    /// Lower end; equal to the mean with a single pair.
    pub low: f64,
    /// Upper end.
    pub high: f64,
    /// The mean in standard deviations of the differences (Cohen's d for pairs); `None` if they do not differ.
    pub standardised: Option<f64>,
}

/// The result of a comparison.
#[derive(Serialize)]
pub struct Comparison {
    pub metrics: Vec<Metric>,
    /// The names of the figures that only one side has.
    pub only_a: Vec<String>,
    pub only_b: Vec<String>,
    /// The name of each of `metrics`.
    #[serde(skip)]
    pub(crate) names: Vec<Name>,
}

impl Comparison {
    /// `a` and `b` have the series of each run, for the same seeds in the same order.
    pub fn of(a: &[Vec<Series>], b: &[Vec<Series>]) -> Self {
        let (mut metrics, mut names, mut only_a) = (Vec::new(), Vec::new(), Vec::new());
        let mut only_b = per_seed(b);
        for Series { name, .. } in per_seed(a) {
            // A seed that lacks a figure on one side, such as one without the loss of a leader, makes no pair.
            let find = |run: &[Series]| run.iter().find(|it| it.name == name).map(of_seed);
            let pairs = a.iter().zip(b).filter_map(|(a, b)| Some((find(a)?, find(b)?)));
            let sides = <[Vec<Sample>; 2]>::from(pairs.unzip::<_, _, Vec<_>, Vec<_>>());
            if sides[0].is_empty() {
                only_a.push(name.to_string());
                continue;
            }
            only_b.retain(|it| it.name != name);
            let [in_a, in_b] =
                sides.each_ref().map(|all| Vec::from_iter(all.iter().map(|it| it.value())));
            let mut metric =
                metric(metrics.len() as u64, &name.to_string(), name.metric.unit, &in_a, &in_b);
            doubt_lower_bounds(
                &mut metric,
                sides.map(|all| all.iter().any(|it| matches!(it, Sample::AtLeast(_)))),
            );
            metrics.push(metric);
            names.push(name);
        }
        Self {
            metrics,
            only_a,
            only_b: only_b.iter().map(|it| it.name.to_string()).collect(),
            names,
        }
    }
}

/// The mean of the samples of one run, or "never" if one of them never happened.
fn of_seed(it: &Series) -> Sample {
    let known: Option<Vec<f64>> = it.samples.iter().copied().collect();
    Sample::from(known.as_deref().map(mean)).unended_if(it.is_lower_bound)
}

/// One sample of each figure for each seed that has it. The member count over time is no single figure.
fn per_seed(runs: &[Vec<Series>]) -> Vec<Series> {
    let mut all = Collector::default();
    for it in runs.iter().flatten().filter(|it| it.name.metric.kind != Kind::Moment) {
        all.add(it.name.clone(), of_seed(it));
    }
    all.series
}

fn metric(stream: u64, name: &str, unit: Unit, a: &[Option<f64>], b: &[Option<f64>]) -> Metric {
    let pairs = || a.iter().copied().zip(b.iter().copied());
    let differences: Vec<f64> = pairs().filter_map(|(a, b)| Some(b? - a?)).collect();
    let rank = |value: Option<f64>| value.unwrap_or(f64::INFINITY);
    let [b_lower, equal, b_higher] = [Ordering::Less, Ordering::Equal, Ordering::Greater]
        .map(|order| pairs().filter(|(a, b)| rank(*b).total_cmp(&rank(*a)) == order).count());
    let effect = effect(stream, &differences);
    let p = sign_test(b_lower, b_higher);
    let mut metric = Metric {
        name: name.to_owned(),
        unit: unit.symbol(),
        a: Quantiles::of(a.iter().copied()),
        b: Quantiles::of(b.iter().copied()),
        effect,
        b_lower,
        equal,
        b_higher,
        p,
        words: String::new(),
    };
    metric.words = words(&metric, unit);
    metric
}

/// An outage that did not end is longer than its figure. If its side looks like the better one, or as good, that is withdrawn.
fn doubt_lower_bounds(metric: &mut Metric, [in_a, in_b]: [bool; 2]) {
    let Some(Effect { mean, .. }) = metric.effect else { return };
    let sides = match (in_a, in_b) {
        (true, true) if mean != 0.0 => "on either side",
        (true, false) if mean >= 0.0 => "in A",
        (false, true) if mean <= 0.0 => "in B",
        _ => return,
    };
    metric.words = format!("not comparable: an outage did not end {sides}");
}

/// Mean difference and its interval; `None` without a pair.
#[must_use]
pub fn effect(stream: u64, differences: &[f64]) -> Option<Effect> {
    if differences.is_empty() {
        return None;
    }
    let center = mean(differences);
    let pairs = differences.len();
    let mut rng = Rng::from_seed_stream(*b"paired differences of two sides.", stream);
    let means = bootstrap_means(differences, RESAMPLES, &mut rng);
    let squares: f64 = differences.iter().map(|it| (it - center) * (it - center)).sum();
    let deviation = if pairs > 1 { libm::sqrt(squares / count(pairs - 1)) } else { 0.0 };
    Some(Effect {
        pairs,
        mean: center,
        low: means[RESAMPLES * LOW / 1_000],
        high: means[RESAMPLES * HIGH / 1_000],
        standardised: (deviation > 0.0).then(|| center / deviation),
    })
}

/// Two-sided exact sign test over the seeds that differ.
#[must_use]
pub fn sign_test(lower: usize, higher: usize) -> f64 {
    let n = count(lower + higher);
    let ln_choose =
        |k: f64| libm::lgamma(n + 1.0) - libm::lgamma(k + 1.0) - libm::lgamma(n - k + 1.0);
    let tail: f64 = (0..=lower.min(higher))
        .map(|k| libm::exp(ln_choose(count(k)) - n * std::f64::consts::LN_2))
        .sum();
    (2.0 * tail).min(1.0)
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / count(values.len().max(1))
}

/// The sentence of a metric: what B does otherwise, by how much, how sure that is.
fn words(metric: &Metric, kind: Unit) -> String {
    let pairs = metric.b_lower + metric.equal + metric.b_higher;
    if pairs == metric.a.never && pairs == metric.b.never {
        return "never on either side".into();
    }
    if metric.equal == pairs {
        return "equal in every seed".into();
    }
    let Some(effect) = metric.effect else {
        return match (metric.a.never == pairs, metric.b.never == pairs) {
            (true, _) => "never in A".into(),
            (_, true) => "never in B".into(),
            _ => "no seed has a value on both sides".into(),
        };
    };
    // The mean leaves out the worst seeds of a side, so it must not call that side the better one.
    if metric.a.never != metric.b.never {
        let (a, b) = (metric.a.never, metric.b.never);
        return format!(
            "never in {a} of {pairs} seeds of A and in {b} of B, {}",
            probability(metric.p)
        );
    }
    let decimals = decimals(effect.mean.abs().max(effect.low.abs()).max(effect.high.abs()));
    let unit = kind.suffix();
    let p = probability(metric.p);
    let (low, high) = (effect.low, effect.high);
    if (low..=high).contains(&0.0) {
        return format!(
            "no difference shown: {:+.decimals$}{unit} [{low:+.decimals$}, {high:+.decimals$}], {p}",
            effect.mean
        );
    }
    let lower = effect.mean < 0.0;
    let (near, far) = if lower { (-high, -low) } else { (low, high) };
    let direction = match (kind, lower) {
        (Unit::Duration, true) => "shorter",
        (Unit::Duration, false) => "longer",
        (Unit::Seconds | Unit::Latency, true) => "faster",
        (Unit::Seconds | Unit::Latency, false) => "slower",
        (_, true) => "less",
        (_, false) => "more",
    };
    let seeds = if lower { metric.b_lower } else { metric.b_higher };
    let size = effect.mean.abs();
    format!(
        "B {size:.decimals$}{unit} {direction} [{near:.decimals$}, {far:.decimals$}], in {seeds} of {pairs} seeds, {p}"
    )
}

fn probability(p: f64) -> String {
    if p < 0.001 { "p < 0.001".into() } else { format!("p = {p:.3}") }
}

/// Decimals that show three digits of a number of this size.
fn decimals(size: f64) -> usize {
    match size {
        size if size >= 100.0 => 0,
        size if size >= 10.0 => 1,
        size if size >= 1.0 => 2,
        // Three decimals would show a difference that is certain as zero.
        size if size > 0.0 && size < 0.001 => 6,
        _ => 3,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_covers_a_known_shift_and_not_zero() {
        // Differences around -1.8 with a spread that is known: the standard error is 0.1 / sqrt(40).
        let mut rng = Rng::from_seed([7; 32]);
        let differences: Vec<f64> = (0..40).map(|_| -1.8 + 0.346 * rng.centered()).collect();
        let effect = effect(0, &differences).unwrap();
        assert!(effect.low < -1.8 && -1.8 < effect.high, "{effect:?}");
        let width = effect.high - effect.low;
        assert!((0.045..0.085).contains(&width), "about 2 * 1.96 * 0.1 / sqrt(40): {width}");
        assert!(effect.standardised.unwrap() < -10.0);
    }

    /// The coverage of intervals over many synthetic data sets without any shift.
    #[test]
    fn nineteen_of_twenty_intervals_cover_the_truth() {
        let mut rng = Rng::from_seed([3; 32]);
        let sets = 200;
        let covers = |rng: &mut Rng| {
            let differences: Vec<f64> = (0..30).map(|_| rng.centered() + rng.centered()).collect();
            let effect = effect(1, &differences).unwrap();
            effect.low <= 0.0 && 0.0 <= effect.high
        };
        let covered = (0..sets).filter(|_| covers(&mut rng)).count();
        assert!((178..=198).contains(&covered), "{covered} of {sets}");
    }

    #[test]
    fn intervals_are_the_same_every_time() {
        let differences = [0.1, -0.2, 0.4, 0.0, 0.3];
        assert_eq!(effect(5, &differences), effect(5, &differences));
        assert_eq!(effect(0, &[]), None);
        let single = effect(0, &[2.0]).unwrap();
        assert_eq!((single.low, single.high, single.standardised), (2.0, 2.0, None));
    }

    #[test]
    fn the_sign_test_is_the_binomial_one() {
        assert!((sign_test(0, 5) - 0.0625).abs() < 1e-12);
        assert!((sign_test(10, 10) - 1.0).abs() < 1e-12);
        assert!((sign_test(2, 8) - 0.109_375).abs() < 1e-9);
        assert!((sign_test(0, 0) - 1.0).abs() < 1e-12);
        assert!(sign_test(0, 1_000) < 1e-100);
    }

    #[test]
    fn a_side_that_answers_in_few_seeds_is_not_the_faster_one() {
        let mostly_dead = [Some(0.1), None, None, None];
        let compared = metric(0, "x", Unit::Latency, &[Some(0.5); 4], &mostly_dead);
        assert_eq!(compared.words, "never in 0 of 4 seeds of A and in 3 of B, p = 0.625");
    }

    #[test]
    fn an_outage_that_did_not_end_is_not_the_shorter_one() {
        let said = |is_open| {
            let mut compared = metric(0, "x", Unit::Duration, &[Some(30.0)], &[Some(5.0)]);
            doubt_lower_bounds(&mut compared, is_open);
            compared.words
        };
        assert_eq!(said([false, true]), "not comparable: an outage did not end in B");
        assert!(said([true, false]).starts_with("B 25.0 s shorter"));
    }

    #[test]
    fn a_difference_below_a_millisecond_is_not_rounded_to_zero() {
        let compared = metric(0, "x", Unit::Latency, &[Some(0.001); 3], &[Some(0.0012); 3]);
        assert!(compared.words.starts_with("B 0.000200 s slower"), "{}", compared.words);
    }

    #[test]
    fn sentences_say_who_is_better_by_how_much() {
        let column = |values: &[f64]| values.iter().copied().map(Some).collect::<Vec<_>>();
        let compared = |unit, a: &[_], b: &[_]| metric(0, "x", unit, a, b);
        let faster = compared(Unit::Seconds, &column(&[10.0; 12]), &column(&[8.2; 12]));
        assert_eq!(faster.words, "B 1.80 s faster [1.80, 1.80], in 12 of 12 seeds, p < 0.001");
        let more = compared(Unit::BytesPerSecond, &column(&[100.0; 12]), &column(&[350.0; 12]));
        assert_eq!(more.words, "B 250 B/s more [250, 250], in 12 of 12 seeds, p < 0.001");
        let same = compared(Unit::Count, &column(&[0.0; 3]), &column(&[0.0; 3]));
        assert_eq!(same.words, "equal in every seed");
        let never = compared(Unit::Seconds, &[Some(1.0), Some(1.0)], &[None, Some(1.0)]);
        assert_eq!((never.b_higher, never.equal), (1, 1), "never is later than any time");
        let gone = compared(Unit::Seconds, &column(&[4.0; 2]), &[None, None]);
        assert_eq!(gone.words, "never in B");
        let nothing = compared(Unit::Seconds, &[None, None], &[None, None]);
        assert_eq!(nothing.words, "never on either side");
        let unclear = compared(Unit::Seconds, &column(&[1.0, 2.0]), &column(&[2.0, 1.0]));
        assert!(
            unclear.words.starts_with("no difference shown: +0.00 s [-1.00, +1.00]"),
            "{}",
            unclear.words
        );
    }
}
