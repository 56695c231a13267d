//! Axes: where a value lies, which numbers are written, and how.

use uwasa_sim_base::{count, thousands};

/// Decades up to which a logarithmic axis has room for 2 and 5 between powers of ten.
const DECADES_WITH_STEPS: f64 = 4.0;
/// Given values whose largest is at least this many times their smallest get a logarithmic axis.
const LOGARITHMIC_SPAN: f64 = 10.0;
/// The share of an axis that lies before the first given value, and after the last.
const MARGIN: f64 = 0.05;
/// The least space between two numbers that stand side by side, in pixels.
const GAP: f64 = 6.0;

/// A linear axis from `origin`, or a logarithmic one from `start`.
#[derive(Clone, Debug, Default)]
pub struct Axis {
    /// Quantity and unit.
    pub(super) label: String,
    /// Where a linear axis starts.
    origin: f64,
    /// Where a logarithmic axis starts; 0: linear.
    start: f64,
    /// Whether something below the start of a logarithmic axis is drawn at its start.
    below: bool,
    /// Where it ends.
    pub(super) end: f64,
    /// Written behind every number: ` %`.
    suffix: &'static str,
    /// Largest number written; ticks beyond are left out (0: no limit).
    last_tick: f64,
    /// In place of round numbers: ascending values, each with its text.
    names: Vec<(f64, String)>,
}

impl Axis {
    /// An axis in percent, with a little air above 100.
    pub fn percent(label: &str) -> Self {
        Self {
            label: label.to_owned(),
            end: 104.0,
            suffix: " %",
            last_tick: 100.0,
            ..Self::default()
        }
    }

    /// An axis from 0 to `end`.
    pub(super) fn to(label: &str, end: f64) -> Self {
        Self { label: label.to_owned(), end, ..Self::default() }
    }

    /// An axis from 0 to a round number that is at least `end`.
    pub fn fitting(label: &str, end: f64) -> Self {
        Self::to(label, round_up(end))
    }

    /// An axis of named values, which lie at 0.5, 1.5 and so on.
    pub fn named(label: &str, names: &[String]) -> Self {
        let placed = names.iter().enumerate().map(|(at, it)| (count(at) + 0.5, it.clone()));
        Self { names: placed.collect(), ..Self::to(label, count(names.len())) }
    }

    /// An axis that has its ticks at these values. They ascend, and are at least two.
    pub fn through(label: &str, names: Vec<(f64, String)>) -> Self {
        let (least, most) = (names[0].0, names[names.len() - 1].0);
        if least > 0.0 && most / least >= LOGARITHMIC_SPAN {
            let margin = libm::pow(most / least, MARGIN);
            let label = format!("{label} (log scale)");
            return Self {
                names,
                ..Self::logarithmic(&label, least / margin, most * margin, false)
            };
        }
        let margin = MARGIN * (most - least);
        Self { names, origin: least - margin, ..Self::to(label, most + margin) }
    }

    /// A logarithmic axis; both ends must be positive. `below`: what is less than `start`, zero too, is drawn there.
    pub fn logarithmic(label: &str, start: f64, end: f64, below: bool) -> Self {
        Self { label: label.to_owned(), start, end, below, ..Self::default() }
    }

    /// The quantity and its unit, for the header of a table.
    pub(super) fn heading(&self) -> String {
        let label =
            self.label.trim_end_matches(" (log scale)").trim_end_matches(" (logarithmic axis)");
        match (label, self.suffix.trim()) {
            ("", _) => "value".into(),
            (label, "") => label.into(),
            (label, unit) => format!("{label} ({unit})"),
        }
    }

    /// How far along the axis `value` lies, 0 to 1; what is outside lies at the nearer end.
    pub(super) fn place(&self, value: f64) -> f64 {
        let share = if self.start > 0.0 {
            libm::log10(value.max(self.start) / self.start) / self.decades()
        } else {
            (value - self.origin) / (self.end - self.origin)
        };
        share.clamp(0.0, 1.0)
    }

    /// `steps + 1` values that are evenly spaced on the axis.
    pub(super) fn grid(&self, steps: u32) -> impl Iterator<Item = f64> {
        let is_linear = self.start <= 0.0;
        let places = super::stats::grid(if is_linear { self.end } else { self.decades() }, steps);
        places.map(move |it| if is_linear { it } else { self.start * libm::pow(10.0, it) })
    }

    fn decades(&self) -> f64 {
        libm::log10(self.end / self.start)
    }

    /// The numbers that are written.
    pub(super) fn ticks(&self, about: u32) -> Vec<f64> {
        if !self.names.is_empty() {
            // A value that is too near to the one before it has no room for its text.
            let mut ticks = Vec::from_iter(self.names.iter().map(|it| it.0));
            let room = (1.0 - 1e-9) / f64::from(about);
            ticks.dedup_by(|next, kept| self.place(*next) - self.place(*kept) < room);
            return ticks;
        }
        if self.start > 0.0 {
            return self.powers();
        }
        let step = nice_step(self.end / f64::from(about));
        let last = if self.last_tick > 0.0 { self.last_tick } else { self.end };
        (0..=50_u32)
            .map(|count| f64::from(count) * step)
            .take_while(|&at| at <= last * (1.0 + 1e-9))
            .collect()
    }

    /// About `most` ticks, or fewer if their numbers would touch on a horizontal axis of this `length`. `width` measures a text.
    pub(super) fn ticks_within(
        &self,
        most: u32,
        length: f64,
        width: &dyn Fn(&str) -> f64,
    ) -> Vec<f64> {
        let fits = |ticks: &Vec<f64>| {
            ticks.array_windows().all(|&[one, next]| {
                let [left, right] = [one, next].map(|it| width(&self.number(it, ticks)));
                f64::midpoint(left, right) + GAP <= length * (self.place(next) - self.place(one))
            })
        };
        // Given values keep their ticks, because their texts are shortened to fit.
        let mut fewer =
            (2..=most).rev().filter(|_| self.names.is_empty()).map(|about| self.ticks(about));
        fewer.find(fits).unwrap_or_else(|| self.ticks(most))
    }

    fn powers(&self) -> Vec<f64> {
        let factors: &[f64] =
            if self.decades() <= DECADES_WITH_STEPS { &[1.0, 2.0, 5.0] } else { &[1.0] };
        let first = libm::floor(libm::log10(self.start));
        (0..12_u32)
            .map(|power| libm::pow(10.0, first + f64::from(power)))
            .flat_map(|power| factors.iter().map(move |factor| factor * power))
            .filter(|&at| at >= self.start * (1.0 - 1e-9))
            .take_while(|&at| at <= self.end * (1.0 + 1e-9))
            .collect()
    }

    /// One of `ticks` as text.
    pub(super) fn number(&self, value: f64, ticks: &[f64]) -> String {
        if let Some((_, name)) = self.names.iter().find(|it| value <= it.0) {
            return name.clone();
        }
        let step = if self.start > 0.0 { value } else { ticks.get(1).copied().unwrap_or(1.0) };
        let decimals = (0..6_usize)
            .find(|&digits| {
                let scaled = step * libm::pow(10.0, count(digits));
                (scaled - libm::round(scaled)).abs() < 1e-6
            })
            .unwrap_or(6);
        let least = self.below && value <= self.start * (1.0 + 1e-9);
        let prefix = if least { "≤ " } else { "" };
        format!("{prefix}{}{}", thousands(value, decimals), self.suffix)
    }
}

/// The smallest of 1, 2, 5 times a power of ten that is at least `least`.
pub(super) fn nice_step(least: f64) -> f64 {
    if !(least.is_finite() && least > 0.0) {
        return 1.0;
    }
    let power = libm::pow(10.0, libm::floor(libm::log10(least)));
    [1.0, 2.0, 5.0, 10.0]
        .into_iter()
        .map(|factor| factor * power)
        .find(|&step| step >= least * (1.0 - 1e-9))
        .unwrap_or(10.0 * power)
}

/// The end of an axis that goes at least to `end`: a multiple of about a tenth of its own size.
pub(super) fn round_up(end: f64) -> f64 {
    let step = nice_step(end / 11.0);
    step * libm::ceil(end / step - 1e-9)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_round_numbers() {
        let ticks = |end: f64| {
            let axis = Axis::to("", end);
            let ticks = axis.ticks(11);
            ticks.iter().map(|&tick| axis.number(tick, &ticks)).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(ticks(2.2), "0.0 0.2 0.4 0.6 0.8 1.0 1.2 1.4 1.6 1.8 2.0 2.2");
        assert_eq!(ticks(1.0), "0.0 0.1 0.2 0.3 0.4 0.5 0.6 0.7 0.8 0.9 1.0");
        assert_eq!(ticks(60.0), "0 10 20 30 40 50 60");
        assert_eq!(ticks(16_000.0), "0 2,000 4,000 6,000 8,000 10,000 12,000 14,000 16,000");
        assert_eq!(ticks(0.0), "0");
        assert_eq!(thousands(-1_234_567.891, 1), "-1,234,567.9");
        assert_eq!(Axis::percent("").ticks(6), [0.0, 20.0, 40.0, 60.0, 80.0, 100.0]);
    }

    #[test]
    fn long_numbers_get_fewer_ticks_so_that_they_do_not_overlap() {
        let ticks = |end| Axis::to("", end).ticks_within(11, 700.0, &|it| 12.0 * count(it.len()));
        assert_eq!([ticks(1.0).len(), ticks(0.001).len()], [11, 6]);
    }

    #[test]
    fn given_values_lie_at_their_sizes_and_crowded_ones_lose_their_text() {
        let through = |values: &[f64]| {
            Axis::through("", values.iter().map(|it| (*it, it.to_string())).collect())
        };
        assert_eq!(through(&[0.0, 0.01, 0.25, 0.5]).ticks(11), [0.0, 0.25, 0.5]);
        assert!((through(&[10.0, 100.0, 1_000.0]).place(100.0) - 0.5).abs() < 1e-9);
        assert!((through(&[100.0, 101.0, 102.0]).place(101.0) - 0.5).abs() < 1e-9);
    }

    #[test]
    fn logarithmic_axes_write_powers() {
        let ticks = |start: f64, end: f64| {
            let axis = Axis::logarithmic("", start, end, start < 2.0);
            let ticks = axis.ticks(6);
            ticks.iter().map(|&tick| axis.number(tick, &ticks)).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(ticks(10.0, 2_000.0), "10 20 50 100 200 500 1,000 2,000");
        assert_eq!(ticks(1.0, 200_000.0), "≤ 1 10 100 1,000 10,000 100,000");
        let axis = Axis::logarithmic("", 10.0, 1_000.0, false);
        assert_eq!(
            [0.0, 10.0, 100.0, 1e3, 1e6].map(|at| axis.place(at)),
            [0.0, 0.0, 0.5, 1.0, 1.0]
        );
        assert_eq!([-1.0, 5.0, 20.0].map(|at| Axis::to("", 10.0).place(at)), [0.0, 0.5, 1.0]);
    }
}
