//! What a program needs to show its metrics by other conventions than Serf's: quantiles, and other names in the sinks.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::time::Duration;

use uwasa_core::collections::Order as _;

use super::store::Kind;
use super::{Telemetry, help, page};

/// The quantiles are of the latest values, up to this many and this old.
const VALUES_MAX: usize = 1_024;
const SECONDS_MAX: u64 = 60;

type SinkNames = dyn Fn(&str) -> Vec<(String, String)> + Send + Sync;

/// How a program's metrics differ from Serf's.
pub struct Dialect {
    /// Whether samples keep their latest values.
    pub has_quantiles: bool,
    /// The names under which a metric goes to statsd and statsite, each with the text that ends its lines.
    pub sink_names: Box<SinkNames>,
}

/// What a metric has come to since the start.
#[derive(Clone, Debug)]
pub struct Total {
    /// What it is.
    pub kind: Kind,
    /// Its name, without the program's.
    pub name: Box<str>,
    /// What it counts.
    pub help: Cow<'static, str>,
    /// How many values there were.
    pub count: u64,
    /// Their sum, or the last one of a gauge.
    pub value: f64,
    /// The median, and the 90th and 99th percentile; NaN without recent values.
    pub quantiles: [f64; 3],
}

/// The latest values of a sample, each with its second since the start.
#[derive(Clone, Debug, Default)]
pub(super) struct Recent(VecDeque<(u64, f64)>);

impl Recent {
    pub(super) fn add(&mut self, value: f64, uptime: Duration) {
        let is_old = self.0.front().is_some_and(|it| it.0 + SECONDS_MAX <= uptime.as_secs());
        if is_old || self.0.len() == VALUES_MAX {
            self.0.pop_front();
        }
        self.0.push_back((uptime.as_secs(), value));
    }

    fn quantiles(&self, uptime: Duration) -> [f64; 3] {
        let recent = self.0.iter().filter(|it| it.0 + SECONDS_MAX > uptime.as_secs());
        let mut values: Vec<f64> = recent.map(|it| it.1).collect();
        values.order_by(f64::total_cmp);
        [50, 90, 99].map(|it| values.get(values.len() * it / 100).copied().unwrap_or(f64::NAN))
    }
}

impl Telemetry {
    /// To be called before the first value. Only the first call counts.
    pub fn set_dialect(&self, dialect: Dialect) {
        let _ = self.store.dialect.set(dialect);
    }

    /// All metrics, and the part of [`Self::page`] whose names do not begin with the program's.
    #[must_use]
    pub fn totals(&self) -> (Vec<Total>, String) {
        // A copy, so that no request waits for the sorting.
        let all = self.store.lock().series.clone();
        let (rest, uptime) = (page::unprefixed(&self.store, &all), self.store.now().uptime);
        let totals = all.into_iter().map(|it| Total {
            kind: it.kind,
            help: help::of(&it.name),
            name: it.name,
            count: it.count,
            value: if it.kind == Kind::Gauge { it.last } else { it.sum },
            quantiles: it.recent.quantiles(uptime),
        });
        (totals.collect(), rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_of_the_latest_values() {
        let mut recent = Recent::default();
        (0..5_000).for_each(|_| recent.add(1e6, Duration::ZERO));
        (0..100).rev().for_each(|it| recent.add(f64::from(it), Duration::from_secs(30)));
        assert_eq!(recent.0.len(), VALUES_MAX);
        assert_eq!(recent.quantiles(Duration::from_secs(59)), [1e6; 3]);
        assert_eq!(recent.quantiles(Duration::from_secs(60)), [50.0, 90.0, 99.0]);
        assert!(recent.quantiles(Duration::from_secs(90))[0].is_nan());
    }
}
