//! What a sweep will do: every point checked before anything runs, and the manifest that tells one sweep from another.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use uwasa_sim_engine::run::memory::{Footprint, least_bytes};
use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::runner::Weight;
use uwasa_sim_engine::run::{Options, run};
use uwasa_sim_report::Rerun;
use uwasa_sim_scenario::{
    Command, ExpectKind, Message, Nanos, ScenarioErrors, Source, Spec, one_line,
};
use xxhash_rust::xxh3::Xxh3;

use super::grid::{Grid, Point, Shard};
use crate::program::Program;

/// Most units of one sweep.
const UNITS_MAX: usize = 1_000_000;
/// Different problems after which the points that are left are not looked at.
const REFUSED_MAX: usize = 50;
/// Version of the files that a sweep writes.
pub(super) const SCHEMA: u32 = 1;

/// A small cluster with a crash, an event and a leave. Programs that give it the same trace hash behave the same, as far
/// as a short run can tell.
const CANARY: &str = r#"
title = "Canary"
nodes = 6
duration = "12s"
network = { latency = { low = "1ms", high = "5ms" }, loss = 0.05 }
work = [{ at = "1s", event = "canary" }, { at = "2s", leave = ["host2"] }]
fault = [{ at = "3s", crash = ["host3"] }]
"#;

/// The same with sampled bytes.
const LARGE_CANARY: &str = r#"
title = "Large canary"
nodes = 200
duration = "1s"
work = [{ at = "500ms", set_tags = { canary = "1" }, nodes = ["host2"] }]
"#;

/// The same for Raft and the catalog: three servers take writes and lose their leader.
const SERVER_CANARY: &str = r#"
title = "Canary with servers"
nodes = 6
servers = 3
duration = "12s"
network = { latency = { low = "1ms", high = "5ms" }, loss = 0.05 }
work = [{ at = "0s", put = ["a"], clients = 1, every = "500ms" }]
fault = [{ at = "5s", crash = "leader" }]
"#;

/// What a sweep was asked to do.
#[derive(Clone, Debug)]
pub struct Order {
    /// The scenario file.
    pub file: PathBuf,
    /// Changes that apply to every point, `key=value`.
    pub sets: Vec<String>,
    /// The grid.
    pub grid: Grid,
    /// The seeds; `None`: those in the file.
    pub seeds: Option<Vec<u64>>,
    /// Which part of it.
    pub shard: Shard,
}

impl Order {
    /// Tables and pictures show the values of the grid. If one of them is a gossip key, the whole sweep runs on stand-ins.
    fn hide_keys_of_grid(&mut self, text: &str) {
        let axes = self.grid.0.iter();
        let of_grid =
            axes.flat_map(|axis| axis.values.iter().map(|it| format!("{}={it}", axis.key)));
        let all = Vec::from_iter(self.sets.iter().cloned().chain(of_grid));
        let source = Source { text, file: &self.file, sets: &all };
        if !(Source { sets: &all[self.sets.len()..], ..source }).has_key_in_sets() {
            return;
        }
        self.sets = source.sets_with_stand_ins();
        for value in self.grid.0.iter_mut().flat_map(|it| &mut it.values).rev() {
            let set = self.sets.pop().unwrap_or_default();
            *value = set.split_once('=').unwrap_or_default().1.into();
        }
    }

    /// How to repeat the whole sweep. Its directory is one that no other sweep is likely to hold.
    fn rerun(&self, text: &str, manifest: &Manifest) -> Rerun {
        let Manifest { scenario, scenario_hash, seeds, .. } = manifest;
        Rerun::new([Source { text, file: &self.file, sets: &self.sets }], seeds, |[source]| {
            let command = self.grid.0.iter().fold(Command::of("sweep", source), |command, axis| {
                let sets = axis.values.iter().map(|it| one_line(&format!("value={it}")));
                let values = Vec::from_iter(sets.map(|it| it.replacen("value=", "", 1)));
                command.flag("--grid", format!("{}={}", axis.key, values.join(",")))
            });
            command.seeds(seeds).flag("--out", format!("sweeps/{scenario}-{scenario_hash:.8}"))
        })
    }
}

/// A checked sweep.
#[derive(Clone, Debug)]
pub struct Plan {
    pub source: PlanSource,
    /// What is written beside the results.
    pub manifest: Manifest,
    /// Bytes and nodes of the largest world.
    pub largest: (u64, usize),
    /// The virtual time of each point, and the estimated bytes of its world.
    sizes: Vec<(Nanos, u64)>,
}

/// What the runs of a plan are made of.
#[derive(Clone, Debug)]
pub struct PlanSource {
    order: Order,
    text: String,
    /// What the largest world is sure to need.
    pub(crate) least_bytes: u64,
    pub(crate) bytes_note: Option<&'static str>,
    pub(crate) retired_keys_note: Option<String>,
    pub(super) plugin: Option<&'static dyn Plugin>,
}

/// Says which sweep a folder holds. Two folders hold parts of one sweep exactly if [`Self::differences`] finds none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Version of the files.
    pub schema: u32,
    /// Version of the program.
    pub version: String,
    /// Trace hash of a fixed small run: programs that behave differently differ here.
    pub behaviour: String,
    /// Name of the scenario.
    pub scenario: String,
    /// Hash of the resolved scenario and its expectations at every point.
    pub scenario_hash: String,
    /// The grid.
    pub grid: Grid,
    /// The seeds.
    pub seeds: Vec<u64>,
    /// Which part of the sweep.
    pub shard: Shard,
    /// Units of all parts together.
    pub units: usize,
    /// For the page, which `sim merge` writes without the scenario. The sweeps of releases up to 0.1.7 lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rerun: Option<Rerun>,
    /// Whose agent is simulated. The sweeps of releases up to 0.2.0 lack it, and also the caveats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// The largest of each topic, over all points.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caveats: Vec<uwasa_sim_scenario::Caveat>,
}

impl Manifest {
    /// Indexes of the units of this part.
    pub fn own_units(&self) -> impl Iterator<Item = usize> {
        let shard = self.shard;
        (0..self.units).filter(move |unit| shard.holds(*unit))
    }

    /// Point and seed of a unit; `None` for an index that the sweep does not have.
    #[must_use]
    pub fn unit(&self, unit: usize) -> Option<(Point, u64)> {
        let seed = self.seeds.get(unit.checked_rem(self.seeds.len())?)?;
        (unit < self.units).then(|| (self.grid.point(unit / self.seeds.len()), *seed))
    }

    /// A unit in words: `nodes=64 network.loss=0.1, seed 3`.
    #[must_use]
    pub fn unit_in_words(&self, unit: usize) -> String {
        match self.unit(unit) {
            Some((point, seed)) => format!("{point}, seed {seed}"),
            None => format!("unit {unit}"),
        }
    }

    /// In what `other` is another sweep, one sentence each. The shard does not count, nor does the version: `behaviour`
    /// tells whether two programs run alike.
    #[must_use]
    pub fn differences(&self, other: &Self) -> Vec<String> {
        let mut found = Vec::new();
        let mut compare = |what: &str, here: String, there: String| {
            if here != there {
                found.push(format!("{what}: {here} there, {there} here"));
            }
        };
        compare("file format", self.schema.to_string(), other.schema.to_string());
        compare("behaviour of sim (trace hash)", self.behaviour.clone(), other.behaviour.clone());
        compare("scenario", self.scenario.clone(), other.scenario.clone());
        compare("grid", grid_in_words(&self.grid), grid_in_words(&other.grid));
        compare("seeds", seeds_in_words(&self.seeds), seeds_in_words(&other.seeds));
        if self.grid == other.grid {
            compare("scenario hash", self.scenario_hash.clone(), other.scenario_hash.clone());
        }
        found
    }
}

impl Plan {
    /// Checks every point.
    ///
    /// # Errors
    /// Every problem of the order and of every point, ready to print.
    pub fn new(program: &Program, mut order: Order) -> Result<Self, Vec<String>> {
        let mut problems = Vec::new();
        if let Some(key) = order.grid.key_twice() {
            problems.push(format!("--grid {key}: given twice: give all values to one --grid"));
        }
        let points = order.grid.len();
        let mut units = limited(points, order.seeds.as_ref().map_or(1, Vec::len), &mut problems);
        let text = program
            .library
            .read(&order.file)
            .map_err(|errors| [problems.clone(), errors.messages].concat())?;
        order.hide_keys_of_grid(&text);
        let mut checked = Checked::default();
        for index in 0..points {
            if !problems.is_empty() {
                return Err(problems);
            }
            let point = order.grid.point(index);
            match parse_point(&text, &order, &point) {
                Ok(spec) => checked.take(&spec),
                Err(errors) => checked.refuse(&point, errors),
            }
            // The first point knows the seeds of the file: a sweep that is too large need not wait for the others.
            if index == 0 && order.seeds.is_none() {
                units = limited(points, checked.seeds.len().max(1), &mut problems);
            }
            if checked.refused.len() >= REFUSED_MAX && index + 1 < points {
                problems.extend(checked.problems(&order.grid));
                problems.push(format!(
                    "there may be more errors: {} points were not checked",
                    points - index - 1
                ));
            }
        }
        problems.extend(checked.problems(&order.grid));
        if !problems.is_empty() {
            return Err(problems);
        }
        let seeds = order.seeds.clone().unwrap_or_else(|| checked.seeds.clone());
        let mut manifest = Manifest {
            schema: SCHEMA,
            version: env!("CARGO_PKG_VERSION").into(),
            behaviour: behaviour(program.plugin.filter(|_| checked.has_servers)),
            scenario: order.file.file_stem().unwrap_or_default().to_string_lossy().into_owned(),
            scenario_hash: format!("{:016x}", checked.hasher.digest()),
            grid: order.grid.clone(),
            seeds,
            shard: order.shard,
            units,
            rerun: None,
            agent: checked.agent.take(),
            caveats: std::mem::take(&mut checked.caveats),
        };
        manifest.rerun = Some(order.rerun(&text, &manifest));
        let Checked { largest, sizes, .. } = checked;
        Ok(Self {
            source: PlanSource {
                least_bytes: checked.least_bytes,
                bytes_note: checked.bytes_note,
                retired_keys_note: checked.retired_keys_note,
                order,
                text,
                plugin: program.plugin,
            },
            manifest,
            largest,
            sizes,
        })
    }

    fn size(&self, unit: usize) -> (Nanos, u64) {
        let point = unit.checked_div(self.manifest.seeds.len()).unwrap_or(0);
        self.sizes.get(point).copied().unwrap_or_default()
    }

    /// CPU time grows as memory does: linearly with the nodes of a quiet cluster, and with their square in a disturbed one.
    pub(super) fn weight(&self, unit: usize) -> Weight {
        Weight::new(self.size(unit).1, self.largest.0)
    }

    /// The weighted virtual time of a unit.
    #[must_use]
    pub fn cost(&self, unit: usize) -> Nanos {
        self.weight(unit).times(self.size(unit).0)
    }
}

impl PlanSource {
    /// The scenario of a point.
    ///
    /// # Errors
    /// None for a point of this plan, which was checked.
    pub fn spec(&self, point: &Point) -> Result<Spec, ScenarioErrors> {
        parse_point(&self.text, &self.order, point).map_err(|all| ScenarioErrors {
            file: self.order.file.clone(),
            messages: all.into_iter().map(|it| it.text).collect(),
        })
    }
}

/// How many runs that makes; more than a sweep can have are a problem.
fn limited(points: usize, seeds: usize, problems: &mut Vec<String>) -> usize {
    let units = points.saturating_mul(seeds);
    if units > UNITS_MAX {
        let many = |count: usize, noun: &str| {
            format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
        };
        problems.push(format!(
            "--grid and --seeds: {} with {} are {units} runs, and the limit is {UNITS_MAX}: use fewer values or seeds, \
             or split the sweep",
            many(points, "point"),
            many(seeds, "seed")
        ));
    }
    units
}

fn parse_point(text: &str, order: &Order, point: &Point) -> Result<Spec, Vec<Message>> {
    let sets: Vec<String> = order.sets.iter().cloned().chain(point.sets()).collect();
    let of_grid = |at, set: &str| (at >= order.sets.len()).then(|| format!("--grid {set}"));
    Spec::read(Source { text, file: &order.file, sets: &sets }).map_err(|it| it.messages(&of_grid))
}

/// What the points have in common, and what is wrong with them.
#[derive(Default)]
struct Checked {
    hasher: Xxh3,
    has_servers: bool,
    seeds: Vec<u64>,
    /// Bytes and nodes of the largest world.
    largest: (u64, usize),
    least_bytes: u64,
    bytes_note: Option<&'static str>,
    retired_keys_note: Option<String>,
    agent: Option<String>,
    caveats: Vec<uwasa_sim_scenario::Caveat>,
    sizes: Vec<(Nanos, u64)>,
    /// Each message once, in order, with the first point that has it and how many have it.
    refused: Vec<(Message, Point, usize)>,
    known: BTreeMap<String, usize>,
}

impl Checked {
    fn take(&mut self, spec: &Spec) {
        let scenario = spec.root();
        self.hasher.update(&scenario.config_hash.to_le_bytes());
        // Stored sweeps have fingerprints of these texts, and can be resumed only while they stay the same.
        for (pool, it) in
            spec.pools().flat_map(|pool| pool.expects.iter().map(move |it| (pool, it)))
        {
            let mut text = match it.figure() {
                Some(bound) => {
                    format!("{} {:?}", bound.name, (bound.at_least, bound.at_most, it.seeds_ppm))
                }
                None => format!("{:?} {}", it.kind, it.seeds_ppm),
            };
            if it.of_reachable {
                text += " of reachable";
            }
            if matches!(&it.kind, ExpectKind::EventCoverage { event, .. } if pool.coalesces(event))
            {
                text += " until handlers";
            }
            self.hasher.update((text + "\n").as_bytes());
        }
        for servers in spec.pools().filter_map(|it| it.servers()) {
            self.has_servers = true;
            for it in &servers.expects {
                self.hasher.update(format!("again {} {}\n", it.within, it.seeds_ppm).as_bytes());
            }
            for it in &servers.traffic_bounds {
                self.hasher.update(
                    format!("traffic {:?}\n", (it.at_most, it.after, it.seeds_ppm)).as_bytes(),
                );
            }
            for it in &servers.objectives {
                let bounds = (&it.zone, &it.subject, it.at_least, it.at_most, it.seeds_ppm);
                self.hasher.update(format!("{} {bounds:?}\n", it.measure.key()).as_bytes());
            }
        }
        // An axis may change the rules, so only the program is named.
        self.agent = Some(spec.root().program().into());
        uwasa_sim_scenario::Caveat::merge(&mut self.caveats, spec.caveats());
        self.bytes_note = self.bytes_note.or(spec.root().bytes_note());
        self.retired_keys_note = self.retired_keys_note.take().or_else(|| spec.retired_keys_note());
        self.least_bytes = self.least_bytes.max(least_bytes(spec));
        let Footprint { bytes, nodes } = Footprint::of(spec);
        self.largest = self.largest.max((bytes, nodes));
        self.sizes.push((scenario.duration, bytes));
        if self.seeds.is_empty() {
            self.seeds.clone_from(&scenario.seeds);
        }
    }

    fn refuse(&mut self, point: &Point, messages: Vec<Message>) {
        for message in messages {
            let at = *self.known.entry(message.text.clone()).or_insert(self.refused.len());
            match self.refused.get_mut(at) {
                Some((_, _, points)) => *points += 1,
                None => self.refused.push((message, point.clone(), 1)),
            }
        }
    }

    fn problems(&self, grid: &Grid) -> Vec<String> {
        let words =
            |(Message { text: message, is_renamed }, first, count): &(Message, Point, usize)| {
                match count {
                    // A message about a `--grid` value names the point itself.
                    _ if *is_renamed || *count == grid.len() => message.clone(),
                    1 => format!("{message} (at {first})"),
                    2 => format!("{message} (at {first} and 1 other point)"),
                    more => format!("{message} (at {first} and {} other points)", more - 1),
                }
            };
        self.refused.iter().map(words).collect()
    }
}

/// Raise it when a figure of the same run changes, which no trace hash shows.
const FIGURES: u64 = 2;
/// The same for a sweep with servers, which also has the figures of their clients.
const SERVER_FIGURES: u64 = 3;

/// The combined trace hash of the canaries. A sweep without servers can be resumed by a program whose servers differ.
fn behaviour(plugin: Option<&dyn Plugin>) -> String {
    let mut hash = if plugin.is_some() { SERVER_FIGURES } else { FIGURES };
    for canary in [CANARY, LARGE_CANARY].into_iter().chain(plugin.map(|_| SERVER_CANARY)) {
        match Spec::parse(canary, Path::new("canary.toml"), &[]) {
            Ok(spec) => {
                hash ^= run(&spec, 1, &Options { plugin, ..Options::default() }).root().trace_hash
            }
            Err(errors) => return errors.to_string(),
        }
    }
    format!("{hash:016x}")
}

fn grid_in_words(grid: &Grid) -> String {
    if grid.0.is_empty() {
        return "none".into();
    }
    let axis = |axis: &super::grid::Axis| format!("{}={}", axis.key, axis.values.join(","));
    grid.0.iter().map(axis).collect::<Vec<String>>().join(" ")
}

/// `1..20`, `3, 7, 10..12`.
fn seeds_in_words(seeds: &[u64]) -> String {
    let mut runs: Vec<(u64, u64)> = Vec::new();
    for &seed in seeds {
        match runs.last_mut() {
            Some((_, last)) if last.checked_add(1) == Some(seed) => *last = seed,
            _ => runs.push((seed, seed)),
        }
    }
    let words = |&(low, high): &(u64, u64)| {
        if low == high { low.to_string() } else { format!("{low}..{high}") }
    };
    runs.iter().map(words).collect::<Vec<String>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::PROGRAM;

    #[test]
    fn a_sweep_with_servers_has_servers_in_its_canary() {
        let [gossip, servers] = [CANARY, SERVER_CANARY].map(|text| {
            let mut checked = Checked::default();
            checked.take(&Spec::parse(text, Path::new("a.toml"), &[]).expect("a scenario"));
            behaviour(PROGRAM.plugin.filter(|_| checked.has_servers))
        });
        assert_ne!(gossip, servers);
        assert_eq!((gossip, servers), (behaviour(None), behaviour(PROGRAM.plugin)));
    }

    #[test]
    fn seeds_are_told_as_ranges() {
        assert_eq!(seeds_in_words(&[3, 7, 8, 9, 1]), "3, 7..9, 1");
    }
}
