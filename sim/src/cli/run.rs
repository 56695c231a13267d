//! `sim run`: scenarios over their seeds, a summary, a report.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::Args;
use serde::Serialize;
use uwasa_core::collections::Order as _;

use super::federation::Federation;
use super::simulate::{How, Simulated, simulate};
use super::{Console, Exit, Sets, config_flags, interrupt, load_all, summary};
use crate::base::folder;
use crate::report;
use crate::results::history;
use crate::results::outcome::{Aftermath, Outcome, RouteFigures, WriteFigures};
use crate::scenario::config_files::{Account, Configured};
use crate::scenario::parse_seeds;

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
    /// Each of several datacenters; then the other figures are those of their WAN pool.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    datacenters: Vec<Self>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    routes: &'a [RouteFigures],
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
    let finished = if scenario.datacenters().is_empty() {
        simulate(scenario, seeds, &how, console)
            .and_then(|it| {
                if args.no_report { Ok(it) } else { it.compare_with_serf(scenario, &how, console) }
            })
            .map(|it| Finished::One(Box::new(it)))
    } else {
        Federation::simulate(scenario, seeds, &how, console)
            .map(|it| Finished::Several(Box::new(it)))
    };
    let mut finished = match finished {
        Ok(finished) if finished.whole().results.is_empty() => return (Exit::Met, None),
        Ok(finished) => finished,
        Err(error) => {
            console.error(format!("{}: {error}", scenario.file.display()));
            return (Exit::Failed, None);
        }
    };
    let (met, unfinished) =
        (finished.whole().outcome.met, seeds.len() - finished.whole().results.len());
    let mut exit = if met { Exit::Met } else { Exit::Missed };
    let mut files = Vec::new();
    if !args.no_report {
        let out = args.out.join(&scenario.name);
        // Whoever interrupts a run does not wait for one more.
        match finished.write_report(configured, limit.filter(|_| unfinished == 0), &out) {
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
        let (unfinished, configuration) = (Some(unfinished).filter(|it| *it > 0), account.as_ref());
        let run = JsonRun { report: files, unfinished, configuration, ..finished.json(sets) };
        let complain = |error| console.error(format!("cannot encode the results as JSON: {error}"));
        return (exit, serde_json::to_value(&run).map_err(complain).ok());
    }
    if !args.quiet || !met {
        let lines = match &finished {
            Finished::One(it) => summary::of_run(scenario, it.judged(), &it.results, sets),
            Finished::Several(it) => it.lines(sets),
        };
        lines
            .into_iter()
            .chain(config_flags::lines(account.as_ref()))
            .for_each(|line| console.line(line));
        if let Some(page) = page(&files) {
            console.line(format!("  report           {}", page.display()));
        }
        console.flush();
    }
    (exit, None)
}

/// A run with one datacenter or none, or with several.
enum Finished<'a> {
    One(Box<Simulated>),
    Several(Box<Federation<'a>>),
}

impl Finished<'_> {
    fn whole(&self) -> &Simulated {
        match self {
            Self::One(it) => it,
            Self::Several(it) => &it.whole,
        }
    }

    /// `again`: most records of a seed that is run again for its history; `None`: none is.
    fn write_report(
        &mut self,
        configured: &Configured,
        again: Option<usize>,
        out: &Path,
    ) -> Result<Vec<PathBuf>, report::ReportError> {
        let configuration = configured.account.as_ref().map(Account::rows).unwrap_or_default();
        match self {
            Self::One(it) => {
                again
                    .into_iter()
                    .for_each(|limit| it.record_shown_seed(&configured.scenario, limit));
                report::write_run(it.run(&configured.scenario, &configuration), out)
            }
            Self::Several(it) => {
                again.into_iter().for_each(|limit| it.record_shown_seeds(limit));
                it.write_report(&configuration, out)
            }
        }
    }

    fn json(&self, sets: &[String]) -> JsonRun<'_> {
        let whole = JsonRun::of(self.whole(), sets);
        let Self::Several(it) = self else { return whole };
        let datacenters: Vec<_> =
            it.datacenters.iter().map(|(_, it)| JsonRun::of(it, sets)).collect();
        let replay = datacenters.iter().find_map(|it| it.replay.clone());
        JsonRun { replay, datacenters, routes: &it.routes, ..whole }
    }
}

impl<'a> JsonRun<'a> {
    fn of(
        Simulated { results, outcome, aftermath, writes, .. }: &'a Simulated,
        sets: &[String],
    ) -> Self {
        let missed = outcome.expects.iter().filter(|expect| !expect.met);
        let first = missed.flat_map(|expect| &expect.misses).next();
        Self {
            outcome,
            aftermath,
            writes: writes.as_ref(),
            trace_hashes: results.iter().map(|it| format!("{:016x}", it.trace_hash)).collect(),
            replay: first.map(|miss| outcome.replay_command(miss.seed, sets)),
            report: Vec::new(),
            unfinished: None,
            configuration: None,
            datacenters: Vec::new(),
            routes: &[],
        }
    }
}

/// The page to open, or else the first file.
fn page(files: &[PathBuf]) -> Option<&Path> {
    let html = files.iter().find(|file| file.extension().is_some_and(|it| it == "html"));
    html.or_else(|| files.first()).map(PathBuf::as_path)
}

fn same_name(scenarios: &[Configured]) -> Option<&str> {
    let mut names: Vec<&str> = scenarios.iter().map(|it| it.scenario.name.as_str()).collect();
    names.order();
    names.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0])
}
