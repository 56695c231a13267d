//! The cells of the tables of zones, requests and routes, which the terminal, the pages and JSON share.

use serde_json::{Value, json};
use uwasa_sim_base::grouped;
use uwasa_sim_engine::results::statistic::Sample;
use uwasa_sim_engine::results::values::Part;
use uwasa_sim_engine::results::words::{figure, latency, of_clients};
use uwasa_sim_scenario::figures::{
    CLIENTS, Kind, LATENCY_MAX, LATENCY_P50, LATENCY_P90, LATENCY_P99, REQUESTS, REQUESTS_FAILED,
    ROUTE_ANSWER, ROUTE_FAILED, ROUTE_FAILED_SHARE, ROUTE_FAILURE, ROUTE_OUTAGE, ROUTE_RECOVERY,
    ROUTE_REQUESTS, of_measure,
};
use uwasa_sim_scenario::{Measure, NO_REGION, named};
use uwasa_sim_summary::figures::NO_DATA;
use uwasa_sim_summary::{Occurrence, PoolSummary, Summary};

/// `zone a`, or `worst client` in a scenario without regions.
pub(crate) fn zone_heading(zone: &Occurrence<'_>) -> String {
    if zone.name == NO_REGION {
        "worst client".into()
    } else {
        format!("zone {}", named(zone.name))
    }
}

/// The rows of a table of these zones.
pub(crate) fn headlines(zones: &[Occurrence<'_>]) -> Vec<Measure> {
    Measure::headlines().filter(|it| zones.iter().any(|zone| zone.has(of_measure(*it)))).collect()
}

/// A figure of a zone in one seed. It shows no time where there was no outage.
pub(crate) fn zone_cell(zone: &Part, measure: Measure) -> String {
    let (metric, clients) = (of_measure(measure), zone.sample(CLIENTS).value().unwrap_or(0.0));
    if zone.negligible.contains(&metric) {
        return "none".into();
    }
    of_clients(measure, zone.sample(metric), clients)
}

/// Whether a figure of a zone in one seed is above zero, and not negligible.
pub(crate) fn is_noticed(zone: &Part, measure: Measure) -> bool {
    let metric = of_measure(measure);
    zone.sample(metric).value() > Some(0.0) && !zone.negligible.contains(&metric)
}

/// The labels of [`request_cells`].
pub(crate) const REQUEST_LABELS: [&str; 6] = ["count", "failed", "p50", "p90", "p99", "slowest"];

/// The latency under which a kind of request is measured.
pub(crate) fn request_measure(name: &str) -> Measure {
    *Measure::ALL.iter().find(|it| it.request() == Some(name)).expect("a kind of request")
}

/// The counts of all seeds together, and the times of the worst seed.
pub(crate) fn request_cells(kind: &Occurrence<'_>) -> [String; 6] {
    let [p50, p90, p99, max] = [LATENCY_P50, LATENCY_P90, LATENCY_P99, LATENCY_MAX]
        .map(|it| kind.over(it).max.map_or("–".into(), latency));
    [grouped(kind.total(REQUESTS)), grouped(kind.total(REQUESTS_FAILED)), p50, p90, p99, max]
}

/// One group of clients that ask other datacenters.
pub struct Route<'a> {
    pub(crate) pool: &'a PoolSummary<'a>,
    to: Vec<&'a str>,
    /// What they ask, in words.
    request: String,
    pub(crate) figures: Occurrence<'a>,
}

impl<'a> Route<'a> {
    /// The labels of [`Self::cells`].
    pub(crate) const LABELS: [&'static str; 5] = [
        "failed requests",
        "slowest answer",
        "slowest failure",
        "longest outage",
        "answered after a heal",
    ];

    pub fn all(summary: &'a Summary<'a>) -> Vec<Self> {
        let mut all = Vec::new();
        for pool in &summary.datacenters {
            let groups = pool.scenario.servers().into_iter().flat_map(|it| &it.remote);
            for (group, figures) in groups.zip(pool.occurrences(Kind::Route)) {
                let request = match &group.names[..] {
                    [only] => format!("{} \"{}\"", group.verb.label(), named(only)),
                    names => format!("{}, {} keys", group.verb.label(), names.len()),
                };
                let to = group.datacenters.iter().map(|to| &*summary.spec.datacenters[*to].name);
                all.push(Self { pool, to: to.collect(), request, figures });
            }
        }
        all
    }

    /// `dc1 → dc2: put "a"`.
    pub(crate) fn heading(&self) -> String {
        format!("{} → {}: {}", self.pool.scenario.name, self.to.join(", "), self.request)
    }

    /// The worst value of each figure. A time is zero if no request failed, or if no client had to wait for a repair.
    pub(crate) fn cells(&self) -> [String; 5] {
        let failed = match self.figures.over(ROUTE_FAILED_SHARE).max {
            None => return Self::LABELS.map(|_| NO_DATA.into()),
            Some(0.0) => "none".into(),
            Some(share) => format!("{:.1} %", 100.0 * share),
        };
        let worst = |metric| match self.figures.over(metric).max {
            Some(0.0) => "–".into(),
            time => figure(time, 2, " s"),
        };
        let outage = if self.unended() > 0 { "≥ " } else { "" }.to_owned() + &worst(ROUTE_OUTAGE);
        [failed, worst(ROUTE_ANSWER), worst(ROUTE_FAILURE), outage, worst(ROUTE_RECOVERY)]
    }

    /// The number of seeds in which an outage had not ended.
    fn unended(&self) -> usize {
        self.figures.samples(ROUTE_OUTAGE).filter(|it| matches!(it, Sample::AtLeast(_))).count()
    }

    /// The counts of all seeds together, and the quantiles of the other figures.
    pub fn json(&self) -> Value {
        let mut all = json!({
            "from": self.pool.scenario.name,
            "to": self.to,
            "request": self.request,
            "requests": self.figures.total(ROUTE_REQUESTS),
            "failed": self.figures.total(ROUTE_FAILED),
            "unresolved": self.unended(),
        });
        for it in [ROUTE_FAILED_SHARE, ROUTE_ANSWER, ROUTE_FAILURE, ROUTE_OUTAGE, ROUTE_RECOVERY] {
            all[it.json_key()] = json!(self.figures.over(it));
        }
        all
    }
}
