//! What a sweep stores of one run: a line of JSON. Times are in seconds, and `null` means never.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use uwasa_sim_base::{count, seconds};
use uwasa_sim_engine::check::Standing;
use uwasa_sim_engine::results::Run;
use uwasa_sim_engine::results::metrics::{self, ClusterSize, SeedResult};
use uwasa_sim_engine::results::statistic::Sample;
use uwasa_sim_engine::results::values::{Part, Values};
use uwasa_sim_scenario::figures::{
    BROKEN, BYTE_RATE, CONVERGED_AT, DATAGRAM_RATE, DATAGRAMS, ENDED_WITH_LEADER, FAILOVER,
    FALSE_FAILED, FALSE_FAILURES, HELD, Kind, LAST_FAULT, MEMBERS_SEEN, Metric, Name,
    PROBES_FAILED, RECOVERY, REFUTATIONS, RTT_ERROR, SUSPICIONS, Scope, Subject, VERDICT,
    WITHOUT_LEADER, WRONG_VERDICTS, of_kind,
};
use uwasa_sim_scenario::{Caveat, Scenario, Spec};
use uwasa_sim_summary::figures::named;

use super::convergence::Curve;
use super::entry::Entry;
use super::expectations::Expectation;

/// The metrics that every release has stored.
const REQUIRED: [&Metric; 8] = [
    FALSE_FAILED,
    FALSE_FAILURES,
    BYTE_RATE,
    DATAGRAMS,
    CONVERGED_AT,
    PROBES_FAILED,
    SUSPICIONS,
    REFUTATIONS,
];

/// A line of `results.jsonl`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Line {
    /// The index of the point times the number of seeds, plus the index of the seed.
    pub(crate) unit: usize,
    pub(crate) point: BTreeMap<String, Value>,
    pub(crate) seed: u64,
    #[serde(flatten)]
    pub(crate) run: RunRow,
    /// Rows of releases up to 0.2.0 have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) curves: Vec<Curve>,
}

impl Line {
    /// Whether a datacenter sent an event.
    pub(super) fn has_events(&self) -> bool {
        let mut pools = self.run.datacenters.iter().map(|it| &it.pool);
        match pools.len() {
            0 => !self.run.root.events.is_empty(),
            _ => pools.any(|it| !it.events.is_empty()),
        }
    }
}

/// The figures of a [`Run`].
#[derive(Serialize, Deserialize)]
pub(crate) struct RunRow {
    /// The only datacenter, or the WAN pool with the trace hash, the verdicts and the invariants of the whole run.
    #[serde(flatten)]
    pub(crate) root: PoolRow,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) datacenters: Vec<DatacenterRow>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) routes: Vec<Entry>,
    /// One for each of the root's verdicts. Rows of releases up to 0.1.6 have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) expectations: Vec<Expectation>,
    /// What limits the meaning of the verdicts. `None`: those of the manifest apply, because it has none or the row is of an earlier build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) caveats: Option<Vec<Caveat>>,
    /// Only rows of 0.1.7 have it. It says that all seeds shared the faults which the scenario left to chance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) warning: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct DatacenterRow {
    pub(super) name: String,
    #[serde(flatten)]
    pub(super) pool: PoolRow,
}

/// The figures of a [`SeedResult`]. Rows of older sweeps lack some metrics and the optional fields.
#[derive(Serialize, Deserialize)]
pub(crate) struct PoolRow {
    pub(crate) config_hash: String,
    pub(crate) trace_hash: String,
    pub(crate) nodes: usize,
    pub(crate) duration_s: f64,
    /// Whether every expectation held.
    pub(crate) held: bool,
    pub(crate) verdicts: Vec<Verdict>,
    pub(crate) invariants: Vec<Invariant>,
    events: Vec<Entry>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    queries: Vec<Entry>,
    departures: Vec<Entry>,
    cluster_size: Option<Sizes>,
    /// This and the zones are stored only with servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    writes_again_s: Option<Vec<Option<f64>>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    zones: Option<Vec<Entry>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    requests: Vec<Entry>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    sides: Vec<Entry>,
    /// The figures of the pool, by their keys in JSON.
    #[serde(flatten)]
    figures: BTreeMap<String, Value>,
}

impl RunRow {
    pub(crate) fn of(spec: &Spec, run: Run) -> Self {
        let all = run.figures(spec);
        let pools =
            spec.datacenters.iter().zip(&run.datacenters).zip(&all).filter(|_| spec.wan.is_some());
        let rows = pools.map(|((it, run), (_, values))| DatacenterRow {
            name: it.name.clone(),
            pool: PoolRow::of(it, run, values),
        });
        let root = PoolRow::of(spec.root(), run.root(), &all[all.len() - 1].1);
        let routes = all.iter().flat_map(|it| it.1.parts(Kind::Route)).map(Entry::of).collect();
        Self {
            root,
            datacenters: rows.collect(),
            routes,
            expectations: Expectation::all(spec, run),
            caveats: Some(spec.caveats()).filter(|it| !it.is_empty()),
            warning: None,
        }
    }

    /// Every sample with its name.
    pub(crate) fn samples(&self) -> Vec<(Name, Sample)> {
        let mut root = self.root.values();
        root.0.extend(self.routes.iter().map(|it| it.part(Kind::Route)));
        let scope = if self.datacenters.is_empty() { Scope::Run } else { Scope::Wan };
        let others = self
            .datacenters
            .iter()
            .map(|it| (Scope::Datacenter(it.name.clone()), it.pool.values()));
        named(&Vec::from_iter(others.chain([(scope, root)])))
    }
}

impl PoolRow {
    fn of(pool: &Scenario, run: &SeedResult, values: &Values) -> Self {
        let verdict = |it: &metrics::Verdict| Verdict { held: it.held, at_s: it.at.map(seconds) };
        let entries = |kind| values.parts(kind).map(Entry::of).collect();
        let own = values.parts(Kind::Pool).flat_map(Part::json).filter(|it| !it.0.is(VERDICT));
        let again = values.samples(&Subject::Pool, FAILOVER).map(Sample::value);
        Self {
            config_hash: format!("{:016x}", pool.config_hash),
            trace_hash: format!("{:016x}", run.trace_hash),
            nodes: pool.members().len(),
            duration_s: seconds(pool.duration),
            held: values.count(HELD) > 0,
            verdicts: run.verdicts.iter().map(verdict).collect(),
            invariants: run.invariants.iter().map(invariant).collect(),
            events: entries(Kind::Event),
            queries: entries(Kind::Query),
            departures: entries(Kind::Departure),
            cluster_size: Some(Sizes::of(&run.recovery.cluster_size)),
            writes_again_s: run.writes.as_ref().map(|_| again.collect()),
            zones: run.writes.as_ref().map(|_| entries(Kind::Zone)),
            requests: entries(Kind::Request),
            sides: entries(Kind::Side),
            figures: own.map(|(metric, value)| (metric.json_key(), value)).collect(),
        }
    }

    /// What makes it no row of any release.
    pub(super) fn problem(&self) -> Option<String> {
        of_kind(Kind::Pool).find_map(|it| match self.figures.get(&it.json_key()) {
            None => REQUIRED.contains(&it).then(|| format!("missing field `{}`", it.json_key())),
            Some(value) => Option::<f64>::deserialize(value).err().map(|it| it.to_string()),
        })
    }

    /// A figure of the pool.
    fn sample(&self, metric: &Metric) -> Sample {
        let stored = |it: &Metric| self.figures.get(&it.json_key()).map(Value::as_f64);
        // Releases up to 0.2.0 computed the rate of datagrams from the row, and their tables left out the counters.
        let is_old = stored(WRONG_VERDICTS).is_none();
        let node_seconds = (count(self.nodes) * self.duration_s).max(f64::MIN_POSITIVE);
        match stored(metric) {
            _ if metric == HELD => usize::from(self.held).into(),
            _ if metric == BROKEN => self.broken().into(),
            None if metric == DATAGRAM_RATE => {
                stored(DATAGRAMS).flatten().map(|it| it / node_seconds).into()
            }
            _ if is_old
                && [DATAGRAMS, PROBES_FAILED, SUSPICIONS, REFUTATIONS, LAST_FAULT]
                    .contains(&metric) =>
            {
                Sample::Absent
            }
            _ if metric == RECOVERY && stored(LAST_FAULT).flatten().is_none() => Sample::Absent,
            Some(None) if [LAST_FAULT, RTT_ERROR].contains(&metric) => Sample::Absent,
            Some(value) => Sample::from(value).unended_if(
                metric == WITHOUT_LEADER && stored(ENDED_WITH_LEADER) == Some(Some(0.0)),
            ),
            None => Sample::Absent,
        }
    }

    /// The figures as the run had them.
    fn values(&self) -> Values {
        let lists = [
            (&self.events, Kind::Event),
            (&self.queries, Kind::Query),
            (&self.departures, Kind::Departure),
        ];
        let mut parts = Vec::from_iter(
            lists.iter().flat_map(|(all, kind)| all.iter().map(|it| it.part(*kind))),
        );
        parts.push(Part::new(
            Subject::Pool,
            &Vec::from_iter(of_kind(Kind::Pool).map(|it| (it, self.sample(it)))),
        ));
        for (at, seen) in
            self.cluster_size.iter().flat_map(|it| it.at_s.iter().zip(&it.seen_median))
        {
            parts.push(Part::new(
                Subject::Moment(format!("{at}s")),
                &[(MEMBERS_SEEN, (*seen).into())],
            ));
        }
        parts.extend(self.zones.iter().flatten().map(|it| it.part(Kind::Zone)));
        let again = self.writes_again_s.iter().flatten();
        parts.extend(again.map(|it| Part::new(Subject::Pool, &[(FAILOVER, (*it).into())])));
        parts.extend(self.requests.iter().map(|it| it.part(Kind::Request)));
        parts.extend(self.sides.iter().map(|it| it.part(Kind::Side)));
        Values(parts)
    }

    /// The number of violated invariants.
    pub(crate) fn broken(&self) -> usize {
        self.invariants.iter().filter(|invariant| invariant.standing == "fail").count()
    }
}

/// Samples of the size of the cluster, a list for each figure.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Sizes {
    /// Time of the run.
    pub(super) at_s: Vec<f64>,
    /// Members that live.
    pub(super) living: Vec<u64>,
    /// The fewest that a living member sees, itself included.
    pub(super) seen_least: Vec<u64>,
    /// The number that the median member sees.
    pub(super) seen_median: Vec<u64>,
    /// The most that one sees.
    pub(super) seen_most: Vec<u64>,
}

impl Sizes {
    pub(crate) fn of(samples: &[ClusterSize]) -> Self {
        let column =
            |pick: fn(&ClusterSize) -> u64| -> Vec<u64> { samples.iter().map(pick).collect() };
        Self {
            at_s: samples.iter().map(|it| seconds(it.at)).collect(),
            living: column(|it| it.living),
            seen_least: column(|it| it.seen_least),
            seen_median: column(|it| it.seen_median),
            seen_most: column(|it| it.seen_most),
        }
    }
}

/// Verdict on one expectation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Verdict {
    /// Whether it held.
    pub(super) held: bool,
    /// When the needed share was reached, where there is such a moment.
    pub(super) at_s: Option<f64>,
}

/// Verdict on one invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Invariant {
    /// Its name.
    pub(super) name: String,
    /// `pass`, `fail` or `unknown`.
    pub(super) standing: String,
}

fn invariant(invariant: &uwasa_sim_engine::check::Invariant) -> Invariant {
    let standing = match invariant.standing {
        Standing::Pass => "pass",
        Standing::Fail => "fail",
        Standing::Unknown => "unknown",
    };
    Invariant { name: invariant.name.to_owned(), standing: standing.into() }
}
