//! `sim sweep`: a scenario at every point of a grid.

mod rows;

use std::path::PathBuf;

use clap::Args;
use uwasa_sim_base::counted;
use uwasa_sim_engine::run::memory::Footprint;
use uwasa_sim_engine::run::runner::Progress;
use uwasa_sim_report::terminal::{Row, Text, Tone};

use super::picture_flags::PictureFlags;
use super::run::Seeds;
use super::{Console, Exit, Sets, interrupt, load_one, memory, progress};
use crate::program::Program;
use crate::study::sweep::{Axis, Grid, Order, Plan, Shard, Sweep, SweepError};

pub(super) use rows::rows;

const EXAMPLES: &str = "\
Examples:
  sim sweep 52-nodes --grid nodes=16,64,256 --grid network.loss=0,0.1,0.25 --out sweeps/loss
      nine points with the seeds of the file; rerun the command to resume after an interruption
  sim sweep 52-nodes --grid config.gossip_nodes=2,3,4 --seeds 100 --shard 3/8 --out sweeps/part3
      the third of eight shards; `sim merge` merges them
  sim sweep split-map --grid 'fault[0].for=10s,20s,60s' --map split_merged --out sweeps/splits
      also a heat map of one figure; on a finished sweep it only draws

A unit is one point with one seed; unit u belongs to shard i/n if u % n = i - 1. Files in DIR:
  report.html    where the expectations stop holding, with the charts of their figures and of
                 those that vary most
  sweep.json     the manifest; a different sweep cannot use the directory
  results.jsonl  one line of JSON per unit, in order
  table.csv      quantiles of every figure at every point
  table.md       the main figures
  held.svg       the share of seeds that met the expectations: lines for one axis, a heat map for
                 more; also as PNG
  times.svg      for one axis, the main times; also as PNG
  lines-FIGURE.svg
                 for two axes of which one is numeric, a main time or a --map figure against that
                 axis, with a line for each value of the other; also as PNG
  map-FIGURE.svg for each --map, the worst seed at every point; also as PNG. The maps are printed
                 instead of the table

Exit codes:
  0  done; expectations may have been missed: the table counts them
  2  invalid input, or DIR holds another sweep
  3  system error: a file could not be written, or memory or threads are lacking
130  interrupted by Ctrl-C: the same command resumes the sweep";

/// Arguments of `sim sweep`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct SweepArgs {
    /// Scenario file
    #[arg(value_name = "FILE")]
    pub(super) file: PathBuf,
    /// An axis of the grid: network.loss=0,0.1,0.25. Commas inside quotes and brackets belong to the value
    #[arg(long, value_name = "KEY=VALUE,…")]
    pub(super) grid: Vec<Axis>,
    /// Seeds instead of those in the file: a count (seeds 1 to N) or a range a..b
    #[arg(long, value_name = "N|a..b", value_parser = Seeds::parse)]
    seeds: Option<Seeds>,
    /// Units to run in parallel; defaults to all cores. Does not affect the results
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Run only shard i of n
    #[arg(long, value_name = "I/N", default_value = "1/1")]
    shard: Shard,
    /// Output directory; created if missing
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    #[command(flatten)]
    pictures: PictureFlags,
    #[command(flatten)]
    pub(super) sets: Sets,
    /// Do not show progress or the table
    #[arg(long)]
    quiet: bool,
    /// On a terminal, show all tables and not only the answer. Piped output always has them
    #[arg(long)]
    verbose: bool,
}

pub(super) fn sweep(args: &SweepArgs, program: &Program, console: &mut Console) -> Exit {
    let sets = if args.sets.config.is_empty() {
        args.sets.sets.clone()
    } else {
        let Some(configured) = load_one(&args.file, &args.sets, program, console) else {
            return Exit::Input;
        };
        configured.sets
    };
    let order = Order {
        file: args.file.clone(),
        sets,
        grid: Grid(args.grid.clone()),
        seeds: args.seeds.clone().map(|seeds| seeds.0),
        shard: args.shard,
    };
    let plan = match Plan::new(program, order) {
        Ok(plan) => plan,
        Err(problems) => return failed(&SweepError::Input(problems), console),
    };
    let problems = args.pictures.drawing().problems(&plan.manifest);
    if !problems.is_empty() {
        return failed(&SweepError::Input(problems), console);
    }
    if args.grid.is_empty() && !args.quiet {
        console.error(
            "no --grid: the scenario runs unchanged, as one point; add an axis such as --grid network.loss=0,0.1,0.25",
        );
    }
    if let Some(note) = &plan.source.retired_keys_note {
        console.error(note);
    }
    if let Some(note) = plan.source.bytes_note.filter(|_| !args.quiet) {
        console.error(format!("in large worlds, {note}"));
    }
    let (bytes, nodes) = plan.largest;
    let _watch = match memory::admit(Footprint { bytes, nodes }, plan.source.least_bytes, console) {
        Ok(watch) => watch,
        Err(exit) => return exit,
    };
    match run(&plan, args, console) {
        Ok(()) => Exit::Met,
        Err(error) => failed(&error, console),
    }
}

fn run(plan: &Plan, args: &SweepArgs, console: &mut Console) -> Result<(), SweepError> {
    let sweep = Sweep::open(plan.clone(), &args.out)?.with(args.pictures.drawing());
    let pending = sweep.pending();
    let (bytes, nodes) = plan.largest;
    let jobs = Footprint { bytes, nodes }.jobs(pending.len(), args.jobs);
    if let Some(limited) = jobs.limited.filter(|_| !args.quiet) {
        console.error(format!("{}: {limited}", plan.manifest.scenario));
    }
    let total = pending.iter().fold(0_u64, |sum, unit| sum.saturating_add(plan.cost(*unit)));
    let view = progress::Work {
        name: plan.manifest.scenario.clone(),
        noun: "units",
        runs: pending.len(),
        total,
    };
    let stop = interrupt::listen("finished units are kept");
    let work = |progress: &Progress| sweep.complete(jobs.count, progress);
    let (done, completed) = progress::shown_work(view, args.quiet, &stop, work)?;
    if args.quiet {
        return Ok(());
    }
    let again = match done.resumed {
        0 => String::new(),
        resumed => format!(", {} of them from an earlier run", counted(resumed, "unit")),
    };
    let whole = if args.shard == Shard::WHOLE {
        String::new()
    } else {
        format!(" of shard {}", args.shard)
    };
    let (units, points) = (counted(done.units, "unit"), counted(plan.manifest.grid.len(), "point"));
    let agent = plan.manifest.agent.as_ref().map(|it| format!(", on {it}")).unwrap_or_default();
    let head = Text::toned(Tone::Strong, &plan.manifest.scenario)
        .and(Tone::Plain, format!(": {units}{whole} at {points}{again}{agent}"));
    let mut all = vec![Row::main(head), Row::blank()];
    all.extend(rows(&completed, &plan.manifest, &args.out, console.width(), args.verbose));
    if done.broken > 0 {
        let text = format!("invariants were violated in {}", counted(done.broken, "unit"));
        all.push(Row::main(Text::toned(Tone::Bad, text)));
    }
    console.rows(all, args.verbose);
    Ok(())
}

/// Prints what is wrong and says which exit code it means.
pub(super) fn failed(error: &SweepError, console: &mut Console) -> Exit {
    console.errors(&error.to_string());
    match error {
        SweepError::Input(_) => Exit::Input,
        SweepError::Disk { .. } | SweepError::Runs(_) | SweepError::Threads(_) => Exit::Failed,
    }
}
