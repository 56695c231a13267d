//! The failures and the latency of each kind of request.

use serde::Serialize;
use uwasa_sim_base::{PPM, grouped};
use uwasa_sim_engine::results::metrics::{Requests, Writes};
use uwasa_sim_engine::results::words::latency;
use uwasa_sim_scenario::{Measure, P99};

/// One kind of request, over all zones.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct RequestFigures {
    pub measure: Measure,
    count: u64,
    failed: u64,
    p50_s: Option<f64>,
    p90_s: Option<f64>,
    p99_s: Option<f64>,
    max_s: Option<f64>,
}

impl RequestFigures {
    /// The labels of [`Self::cells`].
    pub const LABELS: [&str; 6] = ["count", "failed", "p50", "p90", "p99", "slowest"];

    /// The kinds that occur in these runs, with the requests of all runs together.
    pub fn all(seeds: &[Writes]) -> Vec<Self> {
        let of = |&measure: &Measure| {
            let zones = seeds.iter().flat_map(|seed| &seed.impact.zones);
            let all = Requests::merged(zones.filter_map(|zone| zone.requests.get(&measure)));
            let [p50_s, p90_s, p99_s, max_s] =
                [500_000, 900_000, P99, PPM].map(|it| Some(all.latency(measure, it)? as f64 / 1e6));
            let Requests { count, failed, .. } = all;
            (count > 0).then_some(Self { measure, count, failed, p50_s, p90_s, p99_s, max_s })
        };
        Measure::ALL.iter().filter_map(of).collect()
    }

    pub fn cells(&self) -> [String; 6] {
        let [p50, p90, p99, max] = [self.p50_s, self.p90_s, self.p99_s, self.max_s]
            .map(|it| it.map_or("–".into(), latency));
        [grouped(self.count), grouped(self.failed), p50, p90, p99, max]
    }
}
