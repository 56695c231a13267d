//! The figures of rows as named series of samples: the input of a sweep's tables and of `sim compare`.

use std::fmt;

use uwasa_sim_base::count;
use uwasa_sim_engine::results::metric_table::{
    BY_DEGRADED, BY_HEALTHY, BYTE_RATE, CONVERGED_AT, FALSE_FAILED, FALSE_FAILURES, Metric,
    QUERY_ACKS, QUERY_RESPONSES, RECOVERY, SPLIT_NOTICED, Unit, walk,
};
use uwasa_sim_engine::results::statistic::Sample;
use uwasa_sim_scenario::Measure;

use super::clients::RouteRow;
use super::row::{Event, PoolRow, RunRow};

pub(super) const HELD: &str = "held";
pub(super) const BROKEN: &str = "invariants_broken";
pub(super) const FAILOVER: &str = "writes_again";
pub(super) const MEMBERS_SEEN: &str = "members_seen";
const REQUESTS: &str = "requests";
const ACKS: &str = "acks";
const RESPONSES: &str = "responses";
pub(super) const DATAGRAM_RATE: &str = "datagrams_per_node_second";
/// The number of a zone's figures that are only lower bounds.
pub(super) const UNRESOLVED: &str = "unresolved";

/// The metrics of a pool, in the three places where they stand among its other figures.
pub(super) fn pool_metrics() -> [Vec<&'static Metric>; 3] {
    [
        vec![FALSE_FAILED, FALSE_FAILURES, BYTE_RATE],
        vec![CONVERGED_AT],
        walk(&[BY_HEALTHY, BY_DEGRADED, RECOVERY]),
    ]
}

/// All figures that a pool can have whose name has one part.
pub(super) fn pool_keys() -> Vec<&'static str> {
    let metrics = pool_metrics().into_iter().flatten().map(|it| it.key);
    [HELD, BROKEN, FAILOVER, DATAGRAM_RATE].into_iter().chain(metrics).collect()
}

/// Whether a larger value of the figure with this key is a better one.
pub(super) fn is_more_better(key: &str) -> bool {
    let shares = [QUERY_ACKS.key, QUERY_RESPONSES.key, ACKS, RESPONSES, SPLIT_NOTICED.key];
    shares.contains(&key)
        || [HELD, REQUESTS, Measure::FewestInstances.key()].contains(&key)
        || key.starts_with(MEMBERS_SEEN)
}

/// The part of a run that a figure belongs to.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum Scope {
    /// The whole run, or its only datacenter.
    #[default]
    Run,
    Datacenter(String),
    Wan,
}

/// What a figure is about.
#[derive(Clone, PartialEq, Eq)]
pub enum Subject {
    Pool,
    Event(String),
    Query(String),
    Crash,
    Leave,
    Zone(String),
    Route(String),
}

/// The name of a figure: `crash.t100`, `datacenter.eu.zone.a.dns_dead`.
#[derive(Clone, PartialEq, Eq)]
pub struct Name {
    pub scope: Scope,
    pub subject: Subject,
    pub key: String,
}

impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { scope, subject, key } = self;
        match scope {
            Scope::Run => {}
            Scope::Datacenter(name) => write!(out, "datacenter.{name}.")?,
            Scope::Wan => write!(out, "wan.")?,
        }
        match subject {
            Subject::Pool => write!(out, "{key}"),
            Subject::Event(name) => write!(out, "event.{name}.{key}"),
            Subject::Query(name) => write!(out, "query.{name}.{key}"),
            Subject::Crash => write!(out, "crash.{key}"),
            Subject::Leave => write!(out, "leave.{key}"),
            Subject::Zone(name) => write!(out, "zone.{name}.{key}"),
            Subject::Route(name) => write!(out, "route.{name}.{key}"),
        }
    }
}

/// The samples of one figure; `None`: it never happened.
pub struct Series {
    pub name: Name,
    pub unit: Unit,
    pub samples: Vec<Option<f64>>,
    /// Whether a sample is the length of an outage that had not ended when the run did.
    pub is_lower_bound: bool,
}

/// Collects series in the order in which their names first occur.
#[derive(Default)]
pub(crate) struct Collector {
    pub(crate) series: Vec<Series>,
    scope: Scope,
}

impl Collector {
    /// The figures that every seed has, so that a comparison can pair them.
    pub(crate) fn paired(row: &RunRow) -> Vec<Series> {
        let mut all = Self::default();
        all.add_paired(row);
        all.series
    }

    /// Adds the figures of [`Self::paired`].
    pub(crate) fn add_paired(&mut self, row: &RunRow) {
        self.visit(row, |all, pool| {
            all.zones(pool);
            all.gossip(pool);
        });
    }

    /// Adds every figure of a run.
    pub(super) fn add_run(&mut self, row: &RunRow) {
        self.visit(row, |all, pool| {
            all.gossip(pool);
            for (at, seen) in
                pool.cluster_size.iter().flat_map(|it| it.at_s.iter().zip(&it.seen_median))
            {
                all.add(
                    &Subject::Pool,
                    &format!("{MEMBERS_SEEN}.{at}s"),
                    Unit::Count,
                    *seen as f64,
                );
            }
            all.zones(pool);
            for time in pool.clients.iter().flat_map(|it| &it.writes_again_s) {
                all.add(&Subject::Pool, FAILOVER, Unit::Seconds, *time);
            }
        });
    }

    fn visit(&mut self, row: &RunRow, add_pool: fn(&mut Self, &PoolRow)) {
        self.scope = Scope::Run;
        if !row.datacenters.is_empty() {
            self.verdict(&row.root);
            row.routes.iter().for_each(|it| self.route(it));
            for it in &row.datacenters {
                self.scope = Scope::Datacenter(it.name.clone());
                add_pool(self, &it.pool);
            }
            self.scope = Scope::Wan;
        }
        add_pool(self, &row.root);
    }

    fn add(
        &mut self,
        subject: &Subject,
        key: &str,
        unit: Unit,
        sample: impl Into<Option<f64>>,
    ) -> &mut Series {
        let name = Name { scope: self.scope.clone(), subject: subject.clone(), key: key.into() };
        let at = self.series.iter().position(|it| it.name == name).unwrap_or_else(|| {
            self.series.push(Series { name, unit, samples: Vec::new(), is_lower_bound: false });
            self.series.len() - 1
        });
        self.series[at].samples.push(sample.into());
        &mut self.series[at]
    }

    pub(crate) fn gossip(&mut self, row: &PoolRow) {
        for Event { name, t50, t95, t99, t100, packets_per_node } in &row.events {
            let subject = &Subject::Event(name.clone());
            for (key, time) in [("t50", t50), ("t95", t95), ("t99", t99), ("t100", t100)] {
                self.add(subject, key, Unit::Seconds, *time);
            }
            self.add(subject, "packets_per_node", Unit::Mean, *packets_per_node);
        }
        for it in &row.queries {
            for (key, share) in [(ACKS, it.acks), (RESPONSES, it.responses)] {
                if share.is_some() {
                    self.add(&Subject::Query(it.name.clone()), key, Unit::Percent, share);
                }
            }
        }
        for it in &row.departures {
            let subject = if it.kind == "crash" { Subject::Crash } else { Subject::Leave };
            if subject == Subject::Crash {
                self.add(&subject, "first_suspicion", Unit::Seconds, it.first_suspicion);
            }
            for (key, time) in [("first", it.first), ("t50", it.t50), ("t100", it.t100)] {
                self.add(&subject, key, Unit::Seconds, time);
            }
        }
        let [first, second, rest] = pool_metrics();
        self.metrics(row, &first);
        let rate = row.datagrams_per_node_second();
        self.add(&Subject::Pool, DATAGRAM_RATE, Unit::PerSecond, rate);
        self.metrics(row, &second);
        // The row of the WAN pool carries the verdict of the whole run.
        if self.scope != Scope::Wan {
            self.verdict(row);
        }
        self.metrics(row, &rest);
    }

    fn metrics(&mut self, row: &PoolRow, metrics: &[&Metric]) {
        for it in metrics.iter().filter(|it| row.values.sample(it) != Sample::Absent) {
            self.add(&Subject::Pool, it.key, it.unit, row.values.get(it));
        }
    }

    fn verdict(&mut self, row: &PoolRow) {
        self.add(&Subject::Pool, HELD, Unit::Count, f64::from(row.held));
        self.add(&Subject::Pool, BROKEN, Unit::Count, count(row.broken()));
    }

    fn zones(&mut self, row: &PoolRow) {
        for zone in row.clients.iter().flat_map(|it| &it.zones) {
            let subject = &Subject::Zone(zone.name.clone());
            for measure in Measure::ALL {
                let Some(value) = zone.sample(*measure) else { continue };
                let is_open = value.is_some() && zone.unresolved.contains(&measure.json_key());
                self.add(subject, measure.key(), Unit::of(*measure), value).is_lower_bound |=
                    is_open;
            }
            self.add(subject, UNRESOLVED, Unit::Count, count(zone.unresolved.len()));
        }
    }

    fn route(&mut self, route: &RouteRow) {
        let subject = &Subject::Route(route.name.clone());
        self.add(subject, REQUESTS, Unit::Count, route.requests as f64);
        // Clients that could never send a request have no failures and no outage, but they were not served either.
        let known = |value: Option<f64>| value.filter(|_| route.requests > 0);
        self.add(subject, "failed", Unit::Count, known(Some(route.failed as f64)));
        self.add(subject, "slowest_answer", Unit::Seconds, route.slowest_answer_s);
        self.add(subject, "slowest_failure", Unit::Seconds, known(Some(route.slowest_failure_s)));
        self.add(subject, "outage", Unit::Duration, known(Some(route.outage_s))).is_lower_bound |=
            route.unresolved;
        self.add(subject, "recovery", Unit::Seconds, known(route.recovery_s));
    }
}
