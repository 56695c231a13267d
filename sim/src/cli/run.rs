//! `sim run`: scenarios over their seeds, a summary, a report.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use clap::Args;
use serde::Serialize;

use super::{Console, Exit, Sets, config_flags, counted, interrupt, load_all, progress, summary};
use crate::base::folder;
use crate::history::{self, Document, History};
use crate::metrics::SeedResult;
use crate::outcome::{Aftermath, Note, Outcome, Shown, Timing, WriteFigures};
use crate::scenario::config_files::{Account, Configured};
use crate::scenario::{Scenario, parse_seeds};
use crate::{report, runner, world};

const EXAMPLES: &str = "\
Examples:
  sim run 52-nodes
      a built-in scenario; works in any directory
  sim run scenarios/52-nodes.toml
      the seeds named in the file; report in reports/52-nodes/report.html
  sim run scenarios/52-nodes.toml --seeds 100
      seeds 1 to 100
  sim run scenarios/52-nodes.toml --seeds 40..59 --set network.loss=0.25
      twenty other seeds, with a quarter of all datagrams lost
  sim run three-servers --config-dir /etc/consul.d
      with the settings of your own agents; lists the keys that are not simulated
  sim run scenarios/*.toml --no-report
      every scenario of the library, verdicts only
  sim run scenarios/1000-nodes.toml --json | jq '.runs[].expects'
      JSON for scripts

Exit codes:
  0  every expectation was met
  1  an expectation was missed; the output names the command that replays it
  2  invalid input
  3  system error: a report could not be written, or threads could not be started
130  interrupted by Ctrl-C: the report covers the finished seeds";

/// Arguments of `sim run`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RunArgs {
    /// Scenario files, or names that `sim list` shows
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Seeds instead of those in the file: a count (seeds 1 to N) or a range a..b
    #[arg(long, value_name = "N|a..b", value_parser = Seeds::parse)]
    seeds: Option<Seeds>,
    /// Seeds to run in parallel; defaults to all cores. Does not affect the results
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Output directory; reports go to DIR/<scenario>/
    #[arg(long, value_name = "DIR", default_value = "reports")]
    out: PathBuf,
    #[command(flatten)]
    sets: Sets,
    /// Print only the results, as JSON
    #[arg(long)]
    json: bool,
    /// Do not show progress, and print the summary only on failure
    #[arg(long)]
    quiet: bool,
    /// Maximum records in the history for the report and `sim why`; 0 disables it. The history covers the seed
    /// that the verdict is about
    #[arg(long, value_name = "N", default_value_t = history::LIMIT)]
    history: usize,
    /// Write no report
    #[arg(long)]
    no_report: bool,
}

/// Seeds from the command line. A type of its own, because clap reads a `Vec` as a repeated flag.
#[derive(Clone, Debug)]
pub(super) struct Seeds(pub(super) Vec<u64>);

impl Seeds {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        parse_seeds(text).map(Self)
    }
}

/// One run as `--json` prints it.
#[derive(Serialize)]
struct JsonRun<'a> {
    #[serde(flatten)]
    outcome: &'a Outcome,
    #[serde(flatten)]
    aftermath: &'a Aftermath,
    #[serde(flatten)]
    writes: Option<&'a WriteFigures>,
    /// Trace hash of each seed, in the order of `seeds`.
    trace_hashes: Vec<String>,
    /// The command that replays the first missed seed, if there is one.
    replay: Option<String>,
    /// Files of the report.
    report: Vec<PathBuf>,
    /// Seeds that were asked for and not finished, if somebody interrupted the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    unfinished: Option<usize>,
    /// What became of the keys of the configuration files, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    configuration: Option<&'a Account>,
}

pub(super) fn run(args: &RunArgs, console: &mut Console) -> Exit {
    let Some(scenarios) = load_all(&args.files, &args.sets, console) else {
        return Exit::Input;
    };
    if let Some(name) = same_name(&scenarios).filter(|_| !args.no_report) {
        console.error(format!(
            "two of the files are named {name}: their reports would overwrite each other; run them one by one with \
             different --out, or use --no-report"
        ));
        return Exit::Input;
    }
    if !args.no_report && !can_write(&scenarios, args, console) {
        return Exit::Failed;
    }
    let stop = interrupt::listen("reporting the finished seeds");
    let mut exit = Exit::Met;
    let mut documents = Vec::new();
    for (index, configured) in scenarios.iter().enumerate() {
        if stop.load(Ordering::Relaxed) {
            console.error(format!("{}: not run", configured.scenario.file.display()));
            continue;
        }
        if index > 0 && !args.json && !args.quiet {
            console.line("");
        }
        let (one, document) = run_one(configured, args, &stop, console);
        exit = exit.max(one);
        documents.extend(document);
    }
    if args.json {
        console.json(serde_json::json!({ "schema": 1, "runs": documents }));
    }
    exit
}

/// Whether every report can be written, tried before the first seed runs.
fn can_write(scenarios: &[Configured], args: &RunArgs, console: &mut Console) -> bool {
    let mut all = true;
    for Configured { scenario, .. } in scenarios {
        let out = args.out.join(&scenario.name);
        if let Err(error) = folder::check(&out) {
            all = false;
            console.error(format!(
                "{}: the report could not be written to {}, so nothing was run: {error}, or use --no-report",
                scenario.file.display(),
                out.display()
            ));
        }
    }
    all
}

fn run_one(
    configured: &Configured,
    args: &RunArgs,
    stop: &Arc<AtomicBool>,
    console: &mut Console,
) -> (Exit, Option<serde_json::Value>) {
    let Configured { scenario, sets, account } = configured;
    let seeds = args.seeds.as_ref().map_or(scenario.seeds.as_slice(), |seeds| &seeds.0);
    let quiet = args.quiet || args.json;
    let limit = Some(args.history).filter(|limit| *limit > 0 && !args.no_report);
    let how = How { jobs: args.jobs, history: limit, quiet, stop };
    let Simulated { results, outcome, aftermath, mut writes, history } =
        match simulate(scenario, seeds, &how, console) {
            Ok(done) => done,
            Err(error) => {
                console.error(format!("{}: {error}", scenario.file.display()));
                return (Exit::Failed, None);
            }
        };
    if results.is_empty() {
        return (Exit::Met, None);
    }
    let mut exit = if outcome.met { Exit::Met } else { Exit::Missed };
    let mut files = Vec::new();
    if !args.no_report {
        let out = args.out.join(&scenario.name);
        // Whoever interrupts a run does not wait for one more.
        let again = limit.filter(|_| results.len() == seeds.len());
        let history =
            worth_telling(scenario, (&outcome, &results), (history, writes.as_mut()), again);
        let run = report::Run {
            scenario,
            results: &results,
            outcome: &outcome,
            aftermath: Some(&aftermath),
            writes: writes.as_ref(),
            recorded: history.as_ref(),
            configuration: &account.as_ref().map(Account::rows).unwrap_or_default(),
        };
        match report::write_run(run, &out) {
            Ok(written) => files = written,
            Err(error) => {
                console.error(format!(
                    "{}: the report could not be written to {}: {error}",
                    scenario.file.display(),
                    out.display()
                ));
                exit = Exit::Failed;
            }
        }
    }
    if args.json {
        let unfinished = Some(seeds.len() - results.len()).filter(|count| *count > 0);
        let judged = (&outcome, &aftermath, writes.as_ref());
        return (exit, json(judged, &results, (files, unfinished), configured, console));
    }
    if !args.quiet || !outcome.met {
        let judged = (&outcome, &aftermath, writes.as_ref());
        for line in summary::of_run(scenario, judged, &results, sets) {
            console.line(line);
        }
        config_flags::lines(account.as_ref()).for_each(|line| console.line(line));
        if let Some(page) = page(&files) {
            console.line(format!("  report           {}", page.display()));
        }
        console.flush();
    }
    (exit, None)
}

/// How seeds are run.
pub(super) struct How<'a> {
    /// Most side by side; `None`: all cores.
    pub(super) jobs: Option<u16>,
    /// Most records in the history of the first seed; `None`: no history.
    pub(super) history: Option<usize>,
    /// No progress.
    pub(super) quiet: bool,
    /// Ends it early.
    pub(super) stop: &'a Arc<AtomicBool>,
}

/// What came of the seeds that were finished.
pub(super) struct Simulated {
    pub(super) results: Vec<SeedResult>,
    pub(super) outcome: Outcome,
    pub(super) aftermath: Aftermath,
    /// If there are servers.
    pub(super) writes: Option<WriteFigures>,
    /// That of the first seed.
    pub(super) history: Option<Document>,
}

/// Runs the seeds with progress on standard error, and judges those that were finished.
pub(super) fn simulate(
    scenario: &Scenario,
    seeds: &[u64],
    how: &How<'_>,
    console: &mut Console,
) -> Result<Simulated, runner::RunError> {
    let world = (scenario.nodes.len(), runner::world_bytes(scenario));
    let jobs = runner::jobs_here(world, seeds.len(), how.jobs);
    if let Some(limited) = jobs.limited.filter(|_| !how.quiet) {
        console.error(format!("{}: {limited}", scenario.name));
    }
    let started = Instant::now();
    let all = progress::shown(scenario, seeds.len(), how, |progress| {
        runner::play(scenario, seeds, jobs.count, how.history, progress)
    })?;
    let timing = Timing::new(started.elapsed(), scenario.duration, all.len(), jobs.count);
    let (mut results, mut seen, mut written, mut history) =
        (Vec::new(), Vec::new(), Vec::new(), None);
    for (one, writes) in all {
        written.extend(writes);
        results.push(one.result);
        seen.push(one.aftermath);
        history = history.or(one.history);
    }
    let aftermath = Aftermath::of(scenario, seen);
    let mut outcome = Outcome::judge(scenario, &results, timing);
    if results.len() < seeds.len() {
        let text = format!(
            "interrupted: {} of {} are finished",
            results.len(),
            counted(seeds.len(), "seed")
        );
        console.error(format!("{}: {text}", scenario.name));
        outcome.notes.insert(0, Note { text, first_seed: 0, seeds: 0 });
    }
    let writes = WriteFigures::of(written);
    Ok(Simulated { results, outcome, aftermath, writes, history })
}

/// The history of the seed that the verdict is about, which is run again unless it is the first.
/// `limit`: most records of the one that is run again, `None`: none is.
fn worth_telling(
    scenario: &Scenario,
    (outcome, results): (&Outcome, &[SeedResult]),
    (first, writes): (Option<Document>, Option<&mut WriteFigures>),
    limit: Option<usize>,
) -> Option<Document> {
    let Some(limit) = limit else { return first };
    match Shown::of(outcome, results, writes.as_deref()).map(|it| it.seed) {
        Some(seed) if first.as_ref().is_none_or(|it| it.seed != seed) => {
            let history = History::new(scenario, limit);
            let (again, written) = world::play(scenario, seed, Some(history), &mut |_| {});
            if let Some(writes) = writes {
                writes.record(written.and_then(|it| it.history));
            }
            again.history
        }
        Some(_) | None => first,
    }
}

fn json(
    (outcome, aftermath, writes): (&Outcome, &Aftermath, Option<&WriteFigures>),
    results: &[SeedResult],
    (report, unfinished): (Vec<PathBuf>, Option<usize>),
    Configured { sets, account, .. }: &Configured,
    console: &mut Console,
) -> Option<serde_json::Value> {
    let missed = outcome.expects.iter().filter(|expect| !expect.met);
    let first = missed.flat_map(|expect| &expect.misses).next();
    let run = JsonRun {
        outcome,
        aftermath,
        writes,
        trace_hashes: results.iter().map(|it| format!("{:016x}", it.trace_hash)).collect(),
        replay: first.map(|miss| outcome.replay_command(miss.seed, sets)),
        report,
        unfinished,
        configuration: account.as_ref(),
    };
    serde_json::to_value(&run)
        .map_err(|error| console.error(format!("cannot encode the results as JSON: {error}")))
        .ok()
}

/// The page to open, or else the first file.
fn page(files: &[PathBuf]) -> Option<&Path> {
    let html = files.iter().find(|file| file.extension().is_some_and(|it| it == "html"));
    html.or_else(|| files.first()).map(PathBuf::as_path)
}

fn same_name(scenarios: &[Configured]) -> Option<&str> {
    let mut names: Vec<&str> = scenarios.iter().map(|it| it.scenario.name.as_str()).collect();
    names.sort_unstable();
    names.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0])
}
