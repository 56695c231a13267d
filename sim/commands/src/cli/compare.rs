//! `sim compare`: two scenarios over the same seeds.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use uwasa_core::collections::CollectTree as _;
use uwasa_sim_base::counted;
use uwasa_sim_engine::results::metric_table::{RECOVERY, Unit};
use uwasa_sim_engine::results::outcome::figure;
use uwasa_sim_engine::run::Run;
use uwasa_sim_scenario::Spec;
use uwasa_sim_scenario::config_files::Configured;

use super::config_flags::{ConfigFlags, announce};
use super::run::Seeds;
use super::simulate::Batch;
use super::{Console, Exit, interrupt};
use crate::program::Program;
use crate::study::compare::{Comparison, PAIRS_WANTED};
use crate::study::sweep::{Collector, RunRow};

const EXAMPLES: &str = "\
Examples:
  sim compare scenarios/52-nodes.toml --set-b config.suspicion_mult=6 --seeds 50
      the same scenario with and without a change
  sim compare before.toml after.toml --seeds 40 --json
      two files, as JSON

Every seed runs on both sides. For the per-seed differences, B minus A, sim prints the mean with a 95 % confidence interval
(bootstrap), the number of seeds in which B is lower and higher, and the p-value of a sign test.

Exit codes:
  0  compared
  2  invalid input
  3  system error
130  interrupted by Ctrl-C: the seeds that finished on both sides are compared";

/// Arguments of `sim compare`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct CompareArgs {
    /// Scenario file of side A
    #[arg(value_name = "A")]
    pub(super) a: PathBuf,
    /// Scenario file of side B; defaults to A
    #[arg(value_name = "B")]
    pub(super) b: Option<PathBuf>,
    /// Seeds instead of those in A: a count (seeds 1 to N) or a range a..b
    #[arg(long, value_name = "N|a..b", value_parser = Seeds::parse)]
    seeds: Option<Seeds>,
    /// Threads; defaults to all cores. Does not affect the results
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Change a value on both sides: network.loss=0.25
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(super) sets: Vec<String>,
    /// Change a value of A only
    #[arg(long = "set-a", value_name = "KEY=VALUE")]
    pub(super) sets_a: Vec<String>,
    /// Change a value of B only
    #[arg(long = "set-b", value_name = "KEY=VALUE")]
    pub(super) sets_b: Vec<String>,
    #[command(flatten)]
    pub(super) config: ConfigFlags,
    /// An agent's configuration file or directory for A only; can be repeated
    #[arg(long, value_name = "PATH")]
    pub(super) config_a: Vec<PathBuf>,
    /// An agent's configuration file or directory for B only; can be repeated
    #[arg(long, value_name = "PATH")]
    pub(super) config_b: Vec<PathBuf>,
    /// Print only the comparison, as JSON
    #[arg(long)]
    json: bool,
    /// Do not show progress
    #[arg(long)]
    quiet: bool,
}

/// The comparison as `--json` prints it.
#[derive(Serialize)]
struct Document<'a> {
    schema: u32,
    a: Side<'a>,
    b: Side<'a>,
    seeds: &'a [u64],
    #[serde(flatten)]
    comparison: &'a Comparison,
}

#[derive(Serialize)]
struct Side<'a> {
    file: &'a PathBuf,
    sets: &'a [String],
    config_hash: String,
}

/// Loads both scenarios, each with the shared configuration files and then its own.
fn load_sides(
    args: &CompareArgs,
    files: [&PathBuf; 2],
    sets: &[Vec<String>; 2],
    program: &Program,
    console: &mut Console,
) -> Option<[Configured; 2]> {
    let shared = args.config.read(program, console)?;
    let [a, b] = [(0, &args.config_a), (1, &args.config_b)].map(|(side, own)| {
        let config = shared.and(own).map_err(|error| console.error(error.to_string())).ok()?;
        announce(config.load(files[side], &sets[side]), console)
    });
    Some([a?, b?])
}

pub(super) fn compare(args: &CompareArgs, program: &Program, console: &mut Console) -> Exit {
    let sets = |own: &[String]| [args.sets.as_slice(), own].concat();
    let sets = [sets(&args.sets_a), sets(&args.sets_b)];
    let files = [&args.a, args.b.as_ref().unwrap_or(&args.a)];
    if args.b.is_none() && sets[0] == sets[1] && args.config_a == args.config_b {
        console.error("both sides are the same: name a second file, or give --set-a or --set-b, or --config-a or --config-b");
        return Exit::Input;
    }
    let Some([a, b]) = load_sides(args, files, &sets, program, console) else { return Exit::Input };
    let (sets, a, b) = ([a.sets, b.sets], a.spec, b.spec);
    let seeds = args.seeds.as_ref().map_or_else(|| a.root().seeds.clone(), |seeds| seeds.0.clone());
    let (seeds, comparison) = match both_sides(args, [&a, &b], seeds, program, console) {
        Ok(done) => done,
        Err(exit) => return exit,
    };
    if let Some(note) = a.root().bytes_note().or(b.root().bytes_note()).filter(|_| !args.quiet) {
        console.error(note);
    }
    if args.json {
        let side = |spec: &Spec| format!("{:016x}", spec.root().config_hash);
        let document = Document {
            schema: 1,
            a: Side { file: files[0], sets: &sets[0], config_hash: side(&a) },
            b: Side { file: files[1], sets: &sets[1], config_hash: side(&b) },
            seeds: &seeds,
            comparison: &comparison,
        };
        match serde_json::to_string(&document) {
            Ok(text) => console.json(text),
            Err(error) => console.error(format!("cannot encode the comparison as JSON: {error}")),
        }
        return Exit::Met;
    }
    for (letter, file, sets) in [("A", files[0], &sets[0]), ("B", files[1], &sets[1])] {
        let sets: String = sets.iter().map(|set| format!(" --set {set}")).collect();
        console.line(format!("{letter}: {}{sets}", file.display()));
    }
    console.line(format!("{}, the same on both sides", counted(seeds.len(), "seed")));
    console.line("");
    table(&comparison).iter().for_each(|line| console.prose(line));
    for (letter, names) in [("A", &comparison.only_a), ("B", &comparison.only_b)] {
        if !names.is_empty() {
            console.prose(format!("only in {letter}: {}", names.join(", ")));
        }
    }
    if seeds.len() < PAIRS_WANTED {
        console.line(format!(
            "fewer than {PAIRS_WANTED} seeds: the confidence intervals are too narrow"
        ));
    }
    Exit::Met
}

/// Runs both sides; returns the seeds that were finished on both, and their comparison.
fn both_sides(
    args: &CompareArgs,
    scenarios: [&Spec; 2],
    seeds: Vec<u64>,
    program: &Program,
    console: &mut Console,
) -> Result<(Vec<u64>, Comparison), Exit> {
    let stop = interrupt::listen("comparing the seeds that finished on both sides");
    let batch = Batch {
        plugin: program.plugin,
        jobs: args.jobs,
        history: None,
        quiet: args.json || args.quiet,
        stop: &stop,
    };
    let mut sides = Vec::new();
    for spec in scenarios {
        sides.push(batch.runs(spec, &seeds, console)?.0);
    }
    let finished =
        |side: &[Run]| side.iter().map(|it| it.root().result.seed).collect_tree::<BTreeSet<u64>>();
    let both = &finished(&sides[0]) & &finished(&sides[1]);
    let seeds: Vec<u64> = seeds.into_iter().filter(|seed| both.contains(seed)).collect();
    if seeds.is_empty() {
        console.error("no seed finished on both sides: there is nothing to compare");
        return Err(Exit::Failed);
    }
    let [a, b]: [Vec<_>; 2] = [0, 1].map(|side| {
        let paired = sides[side].iter().filter(|it| both.contains(&it.root().result.seed));
        paired.map(|run| Collector::paired(&RunRow::of(scenarios[side], run))).collect()
    });
    Ok((seeds, Comparison::of(&a, &b)))
}

fn table(Comparison { metrics, names, .. }: &Comparison) -> Vec<String> {
    let width = metrics.iter().map(|metric| metric.name.len()).max().unwrap_or(0);
    let line = |name: &str, sides: [Option<f64>; 2], decimals: usize, words: &str| {
        let [a, b] = sides.map(|value| figure(value, decimals, ""));
        format!("{name:width$}  {a:>9} -> {b:>9}  {words}")
    };
    let mut lines =
        vec![format!("{:width$}  {:>9} -> {:>9}  B compared with A", "", "median A", "median B")];
    for (metric, name) in metrics.iter().zip(names) {
        let decimals = if metric.unit == Unit::BytesPerSecond.symbol() { 0 } else { 3 };
        let (a, b) = (&metric.a, &metric.b);
        lines.push(line(&metric.name, [a.median, b.median], decimals, &metric.words));
        // For recovery, the tail matters as much as the median.
        if name.key == RECOVERY.key {
            lines.push(line("", [a.p99, b.p99], decimals, "99th percentile"));
            lines.push(line("", [a.max, b.max], decimals, "worst seed"));
        }
    }
    lines
}
