//! The requests to other datacenters, over all seeds.

use serde::Serialize;
use uwasa_sim_base::seconds;
use uwasa_sim_engine::results::metrics::{Route, SeedResult};
use uwasa_sim_engine::results::statistic::Quantiles;
use uwasa_sim_engine::results::words::figure;
use uwasa_sim_scenario::{Nanos, RemoteClients, Scenario, named};

/// One group of clients that ask other datacenters. Each figure is over the seeds that have it.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct RouteFigures {
    /// The datacenter of the clients.
    from: String,
    /// The datacenters that they ask.
    to: Vec<String>,
    /// What they ask, in words.
    request: String,
    /// Of all seeds together.
    requests: u64,
    failed: u64,
    slowest_answer_s: Quantiles,
    slowest_failure_s: Quantiles,
    outage_s: Quantiles,
    recovery_s: Quantiles,
    /// The seeds in which an outage had not ended.
    unresolved: usize,
    /// The outages of each seed.
    #[serde(skip)]
    pub periods: Vec<Vec<(Nanos, Nanos)>>,
}

impl RouteFigures {
    /// The labels of [`Self::cells`].
    pub const LABELS: [&str; 5] = [
        "failed requests",
        "slowest answer",
        "slowest failure",
        "longest outage",
        "answered after a heal",
    ];

    /// The groups of one of the `datacenters`.
    pub(crate) fn all(
        datacenters: &[Scenario],
        scenario: &Scenario,
        seeds: &[SeedResult],
    ) -> Vec<Self> {
        let mut all = Vec::new();
        for (index, group) in scenario.servers().iter().flat_map(|it| &it.remote).enumerate() {
            let routes = || seeds.iter().map(|seed| &seed.routes[index]);
            let over = |pick: fn(&Route) -> Option<Nanos>| {
                Quantiles::of(routes().filter_map(pick).map(|time| Some(seconds(time))))
            };
            all.push(Self {
                from: scenario.name.clone(),
                to: group.datacenters.iter().map(|to| datacenters[*to].name.clone()).collect(),
                request: request(group),
                requests: routes().map(|it| it.requests).sum(),
                failed: routes().map(|it| it.failed).sum(),
                slowest_answer_s: over(|it| it.slowest_answer),
                slowest_failure_s: over(|it| it.slowest_failure),
                outage_s: over(|it| (it.failed > 0).then_some(it.outage)),
                recovery_s: Quantiles::of(routes().filter_map(|it| {
                    if it.never_recovered {
                        Some(None)
                    } else {
                        it.recovery.map(|time| Some(seconds(time)))
                    }
                })),
                unresolved: routes().filter(|it| it.is_unresolved).count(),
                periods: routes().map(|it| it.periods.clone()).collect(),
            });
        }
        all
    }

    /// `dc1 → dc2: put "a"`.
    pub fn heading(&self) -> String {
        format!("{} → {}: {}", self.from, self.to.join(", "), self.request)
    }

    /// The share of failed requests, and the worst times of all seeds.
    pub fn cells(&self) -> [String; 5] {
        let worst =
            |it: &Quantiles| if it.seeds == 0 { "–".to_owned() } else { figure(it.max, 2, " s") };
        let share = 100.0 * self.failed as f64 / self.requests.max(1) as f64;
        [
            match (self.requests, self.failed) {
                (0, _) => "no data".to_owned(),
                (_, 0) => "none".to_owned(),
                _ => format!("{share:.1} %"),
            },
            worst(&self.slowest_answer_s),
            worst(&self.slowest_failure_s),
            format!("{}{}", if self.unresolved > 0 { "≥ " } else { "" }, worst(&self.outage_s)),
            worst(&self.recovery_s),
        ]
    }
}

fn request(group: &RemoteClients) -> String {
    let verb = group.verb.label();
    match &group.names[..] {
        [only] => format!("{verb} \"{}\"", named(only)),
        names => format!("{verb}, {} keys", names.len()),
    }
}
