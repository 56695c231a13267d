//! How many requests of one kind failed, and how long they took.

use serde::{Deserialize, Serialize};
use uwasa_sim_base::PPM;
use uwasa_sim_scenario::Measure;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Requests {
    pub count: u64,
    pub failed: u64,
    /// Microseconds, rounded up to three digits, in ascending order; with how often each occurred.
    latencies: Vec<(u64, u64)>,
}

impl Requests {
    /// `micros` is `None` for a blocking query that waited for no change.
    pub(crate) fn add(&mut self, micros: Option<u64>, has_failed: bool) {
        self.count += 1;
        self.failed += u64::from(has_failed);
        if let Some(micros) = micros {
            let step = 10_u64.pow(micros.max(100).ilog10() - 2);
            self.insert(micros.next_multiple_of(step), 1);
        }
    }

    fn insert(&mut self, micros: u64, times: u64) {
        match self.latencies.binary_search_by_key(&micros, |it| it.0) {
            Ok(index) => self.latencies[index].1 += times,
            Err(index) => self.latencies.insert(index, (micros, times)),
        }
    }

    pub fn merged<'a>(parts: impl Iterator<Item = &'a Self>) -> Self {
        let mut all = Self::default();
        for part in parts {
            all.count += part.count;
            all.failed += part.failed;
            part.latencies.iter().for_each(|(micros, times)| all.insert(*micros, *times));
        }
        all
    }

    /// A quantile of the latency under this measure. `None`: no request succeeded, and the time until an error is no latency.
    pub fn latency(&self, measure: Measure, ppm: u32) -> Option<u64> {
        // An update that has failed at first has a time only if it was delivered in the end.
        self.quantile(ppm).filter(|_| self.failed < self.count || measure == Measure::WatchLatency)
    }

    /// The nearest-rank quantile in microseconds; `None`: there is no sample.
    fn quantile(&self, ppm: u32) -> Option<u64> {
        let total: u64 = self.latencies.iter().map(|it| it.1).sum();
        let mut left = (total * u64::from(ppm)).div_ceil(PPM.into());
        self.latencies.iter().find_map(|(micros, times)| {
            left = left.saturating_sub(*times);
            (left == 0).then_some(*micros)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_rounded_up_to_three_digits() {
        let mut one = Requests::default();
        assert_eq!(one.quantile(500_000), None);
        (0..100).for_each(|it| one.add(Some(it * 1_001), it == 7));
        one.add(None, true);
        let both = Requests::merged([&one, &one].into_iter());
        assert_eq!((both.count, both.failed), (202, 4));
        assert_eq!([0, 500_000, PPM].map(|it| both.quantile(it)), [0, 49_100, 99_100].map(Some));
    }
}
