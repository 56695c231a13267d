//! `sim compare`: two scenarios over the same seeds.

mod rows;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};
use uwasa_core::collections::CollectTree as _;
use uwasa_sim_base::folder;
use uwasa_sim_engine::run::Run;
use uwasa_sim_report::{ReportError, Rerun};
use uwasa_sim_scenario::config_files::Configured;
use uwasa_sim_scenario::{Command, Source, Spec, one_line};
use uwasa_sim_summary::Ending;

use super::config_flags::{ConfigFlags, announce};
use super::run::Seeds;
use super::simulate::Batch;
use super::{Console, Exit, findings, interrupt};
use crate::program::Program;
use crate::study::compare::{self, Compared, Comparison};
use crate::study::sweep::page::PAGE;
use crate::study::sweep::{Goal, RunRow};

const EXAMPLES: &str = "\
Examples:
  sim compare scenarios/52-nodes.toml --set-b config.suspicion_mult=6 --seeds 50
      the same scenario with and without a change
  sim compare before.toml after.toml --seeds 40 --json
      two files, as JSON

Every seed runs on both sides. sim says on which side the expectations hold, and which figures differ most. For the per-seed \
differences, B minus A, it prints the mean with a 95 % confidence interval (bootstrap), the number of seeds in which B is lower \
or higher, and the p-value of a sign test. report.html has the charts.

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
    /// Directory for report.html; defaults to reports/compare-NAME, with the name of scenario A
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Do not write a report
    #[arg(long, conflicts_with = "out")]
    no_report: bool,
    /// Do not show progress
    #[arg(long)]
    quiet: bool,
    /// On a terminal, show all figures and not only the largest differences. Piped output always has them
    #[arg(long)]
    verbose: bool,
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
    expectations: Vec<Value>,
}

#[derive(Serialize)]
struct Side<'a> {
    file: &'a PathBuf,
    sets: &'a [String],
    config_hash: String,
    ended: &'a Ending,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    caveats: Vec<uwasa_sim_scenario::Caveat>,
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
    let (a, b) = (a.spec, b.spec);
    let sources = [a.root().source(), b.root().source()];
    let sets = sources.map(Source::shown_sets);
    let seeds = args.seeds.as_ref().map_or_else(|| a.root().seeds.clone(), |seeds| seeds.0.clone());
    if let Some(Err(error)) = args.out.as_deref().map(folder::check) {
        console.error(error.to_string());
        return Exit::Failed;
    }
    // The changes that both sides share would hide the one in which they differ.
    let shared = sets[0].iter().zip(sets[1].iter()).take_while(|(a, b)| a == b).count();
    let names =
        [0, 1].map(|side| format!("{}{}", files[side].display(), as_flags(&sets[side][shared..])));
    let compared = match both_sides(args, [&a, &b], names, seeds, program, console) {
        Ok(done) => done.sharing(as_flags(&sets[0][..shared])),
        Err(exit) => return exit,
    };
    if let Some(note) = a.root().bytes_note().or(b.root().bytes_note()).filter(|_| !args.quiet) {
        console.error(note);
    }
    let usual = || Path::new("reports").join(format!("compare-{}", a.root().name));
    let out = (!args.no_report).then(|| args.out.clone().unwrap_or_else(usual));
    let written = out.map(|out| write(&compared, sources, &out)).transpose();
    if args.json {
        let side = |at: usize, spec: &Spec| Side {
            file: files[at],
            sets: &sets[at],
            config_hash: format!("{:016x}", spec.root().config_hash),
            ended: &compared.sides[at].goals.1,
            caveats: spec.caveats(),
        };
        print_json(&compared, [side(0, &a), side(1, &b)], console);
    } else {
        let page = written.as_ref().ok().and_then(Option::as_deref);
        let pointer = findings::pointer(page, args.verbose);
        console.rows(rows::rows(&compared).into_iter().chain(pointer), args.verbose);
    }
    let Err(error) = written else { return Exit::Met };
    console.error(error.to_string());
    // A comparison has always worked in a directory that cannot be written, so only a report that was asked for must succeed.
    if args.out.is_some() { Exit::Failed } else { Exit::Met }
}

/// The changes as on a command line, each after a space.
fn as_flags(sets: &[String]) -> String {
    String::from_iter(sets.iter().map(|set| format!(" --set {}", one_line(set))))
}

/// Writes the page, and returns its path.
fn write(
    compared: &Compared,
    sources: [Source<'_>; 2],
    out: &Path,
) -> Result<PathBuf, ReportError> {
    let rerun = Rerun::new(sources, &compared.seeds, |[a, b]| {
        let files = Command::new("compare", a.file).file(b.file);
        files.sets("--set-a", a).sets("--set-b", b).seeds(&compared.seeds)
    });
    folder::exchange(
        out,
        &[(PAGE.into(), compare::page(compared, &rerun)?.into_bytes())],
        &|_| false,
    )?;
    Ok(out.join(PAGE))
}

fn print_json(compared: &Compared, [a, b]: [Side<'_>; 2], console: &mut Console) {
    let expectation = |pair: [Option<&Goal>; 2]| {
        let [a, b] = pair.map(|it| it.map(Goal::json));
        json!({ "a": a, "b": b })
    };
    let expectations = compared.expectations().into_iter().map(expectation).collect();
    let Compared { seeds, comparison, .. } = compared;
    match serde_json::to_string(&Document { schema: 1, a, b, seeds, comparison, expectations }) {
        Ok(text) => console.json(text),
        Err(error) => console.error(format!("cannot encode the comparison as JSON: {error}")),
    }
}

/// Runs both sides, and compares the seeds that were finished on both.
fn both_sides(
    args: &CompareArgs,
    scenarios: [&Spec; 2],
    names: [String; 2],
    seeds: Vec<u64>,
    program: &Program,
    console: &mut Console,
) -> Result<Compared, Exit> {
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
        |side: &[Run]| side.iter().map(|it| it.root().seed).collect_tree::<BTreeSet<u64>>();
    let both = &finished(&sides[0]) & &finished(&sides[1]);
    let seeds: Vec<u64> = seeds.into_iter().filter(|seed| both.contains(seed)).collect();
    if seeds.is_empty() {
        console.error("no seed finished on both sides: there is nothing to compare");
        return Err(Exit::Failed);
    }
    let [a, b] = names;
    let mut compared = [compare::Side::new(a, scenarios[0]), compare::Side::new(b, scenarios[1])];
    for ((side, runs), spec) in compared.iter_mut().zip(sides).zip(scenarios) {
        let paired = runs.into_iter().filter(|it| both.contains(&it.root().seed));
        paired.for_each(|run| side.add(&RunRow::of(spec, run)));
    }
    Ok(Compared::new(compared, seeds))
}
