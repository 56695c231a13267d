//! The released rows of a sweep, and the methods of this crate's types that take or return them.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use uwasa_sim_base::{count, seconds};
use uwasa_sim_engine::results::metric_table::{self as table, Values};
use uwasa_sim_engine::results::metrics::{self, SeedResult};
use uwasa_sim_scenario::Scenario;

use crate::study::sweep::*;
use crate::study::tune::Trial;

pub type Samples = Vec<(String, Vec<Option<f64>>)>;

pub type Lines = BTreeMap<usize, String>;

#[derive(Clone, Debug)]
pub struct Finished {
    pub table: String,
    pub rows: Vec<Row>,
}

impl Store {
    pub fn open(dir: &Path, manifest: Manifest) -> Result<(Self, Lines), SweepError> {
        let (store, places) = Self::resume(dir, manifest)?;
        Ok((store, lines(&places)?))
    }

    pub fn finish(self, lines: &Lines) -> Result<Finished, SweepError> {
        let mut rows = Vec::new();
        let lines = lines.iter().map(|(unit, line)| Ok((*unit, line.clone())));
        let Completed { table, .. } =
            self.complete(lines, &Drawing::default(), |Line { unit, point, seed, run }| {
                rows.push(Row { unit, point, seed, figures: Figures::from_row(run.root) });
            })?;
        Ok(Finished { table, rows })
    }
}

pub fn read(dir: &Path) -> Result<(Manifest, Lines), SweepError> {
    let (manifest, places) = find(dir)?;
    Ok((manifest, lines(&places)?))
}

fn lines(places: &Places) -> Result<Lines, SweepError> {
    places.lines()?.collect()
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    pub unit: usize,
    pub point: BTreeMap<String, Value>,
    pub seed: u64,
    #[serde(flatten)]
    pub figures: Figures,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Figures {
    pub config_hash: String,
    pub trace_hash: String,
    pub nodes: usize,
    pub duration_s: f64,
    pub held: bool,
    pub verdicts: Vec<Verdict>,
    pub invariants: Vec<Invariant>,
    pub events: Vec<Event>,
    pub departures: Vec<Gone>,
    pub false_failed: usize,
    pub false_failures: usize,
    pub bytes_per_node_second: Option<f64>,
    pub datagrams: u64,
    pub converged_at_s: Option<f64>,
    pub probes_failed: u64,
    pub suspicions: u64,
    pub refutations: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Aftermath {
    pub false_failures_by_healthy: usize,
    pub false_failures_by_sick: usize,
    pub last_fault_s: Option<f64>,
    pub whole_again_s: Option<f64>,
    pub cluster_size: Sizes,
}

impl Figures {
    #[must_use]
    pub fn of(scenario: &Scenario, result: &SeedResult) -> Self {
        Self::from_row(PoolRow::of(&scenario.to_datacenter(), &result.clone().into()))
    }

    #[must_use]
    pub fn datagrams_per_node_second(&self) -> f64 {
        self.to_row().datagrams_per_node_second()
    }

    #[must_use]
    pub fn broken(&self) -> usize {
        self.to_row().broken()
    }

    #[must_use]
    pub fn samples(&self) -> Samples {
        let mut all = Collector::default();
        all.gossip(&self.to_row());
        all.series.into_iter().map(|it| (it.name.to_string(), it.samples)).collect()
    }

    fn from_row(row: PoolRow) -> Self {
        Self {
            config_hash: row.config_hash,
            trace_hash: row.trace_hash,
            nodes: row.nodes,
            duration_s: row.duration_s,
            held: row.held,
            verdicts: row.verdicts,
            invariants: row.invariants,
            events: row.events,
            departures: row.departures,
            false_failed: row.values.count(table::FALSE_FAILED),
            false_failures: row.values.count(table::FALSE_FAILURES),
            bytes_per_node_second: row.values.get(table::BYTE_RATE),
            converged_at_s: row.values.get(table::CONVERGED_AT),
            datagrams: row.values.count(table::DATAGRAMS) as u64,
            probes_failed: row.values.count(table::PROBES_FAILED) as u64,
            suspicions: row.values.count(table::SUSPICIONS) as u64,
            refutations: row.values.count(table::REFUTATIONS) as u64,
        }
    }

    fn to_row(&self) -> PoolRow {
        let (it, json) = (self.clone(), serde_json::json!(self));
        PoolRow {
            config_hash: it.config_hash,
            trace_hash: it.trace_hash,
            nodes: it.nodes,
            duration_s: it.duration_s,
            held: it.held,
            verdicts: it.verdicts,
            invariants: it.invariants,
            events: it.events,
            queries: Vec::new(),
            departures: it.departures,
            values: Values(REQUIRED.map(|it| (it, json[it.json_key()].as_f64())).into()),
            cluster_size: None,
            clients: None,
        }
    }
}

impl Aftermath {
    #[must_use]
    pub fn of(scenario: &Scenario, seed: &metrics::Aftermath) -> Self {
        Self {
            false_failures_by_healthy: seed.false_failures_told_by(false),
            false_failures_by_sick: seed.false_failures_told_by(true),
            last_fault_s: scenario.last_fault().map(seconds),
            whole_again_s: seed.whole_again.map(seconds),
            cluster_size: Sizes::of(&seed.cluster_size),
        }
    }

    #[must_use]
    pub fn samples(&self) -> Samples {
        let healthy = (table::BY_HEALTHY, Some(count(self.false_failures_by_healthy)));
        let degraded = (table::BY_DEGRADED, Some(count(self.false_failures_by_sick)));
        let recovery = self.last_fault_s.map(|_| (table::RECOVERY, self.whole_again_s));
        let all = [healthy, degraded].into_iter().chain(recovery);
        all.map(|(metric, sample)| (metric.key.into(), vec![sample])).collect()
    }
}

impl Trial {
    pub fn add(&mut self, figures: &Figures) {
        self.add_run(&figures.to_row());
    }
}
