//! `sim run`: scenarios over their seeds, a summary, a report.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::Args;
use serde_json::{Value, json, to_value};
use uwasa_core::collections::Order as _;
use uwasa_sim_base::folder;
use uwasa_sim_engine::results::{Run, history};
use uwasa_sim_engine::run;
use uwasa_sim_engine::run::real::RealScenario;
use uwasa_sim_report as report;
use uwasa_sim_report::client_tables::Route;
use uwasa_sim_report::junit::{Suite, Verdict};
use uwasa_sim_report::terminal::{Row, Text, Tone, labelled};
use uwasa_sim_report::{snapshot, terminal};
use uwasa_sim_scenario::config_files::{Account, Configured};
use uwasa_sim_scenario::{Spec, parse_seeds};
use uwasa_sim_summary::{PoolSummary, Summary};

use super::ci::{JunitFlag, Snapshot, SnapshotFlags};
use super::real::{self, RealBatch};
use super::simulate::Batch;
use super::{Console, Exit, Sets, capsules, config_flags, history_csv, interrupt, load_all};
use crate::program::Program;
use crate::study::sweep::seeds_csv;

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
  sim run 52-nodes --seeds 7..7 --history-csv
      all that happened in seed 7, for grep and pandas, in reports/52-nodes/history.csv
  sim run cluster.toml --snapshot cluster.snap --junit junit.xml
      in CI: fails if a verdict or a headline figure changes; --bless accepts the change
  sim run zone-cut --real /usr/bin/serf
      once on real processes, beside the simulated seeds; report in reports/zone-cut-real/

Exit codes:
  0  every expectation was met
  1  an expectation or invariant failed, and the output names the command that replays it;
     or the snapshot differs
  2  invalid input
  3  system error: a report could not be written, or memory or threads are lacking
  4  with --real: the run is inconclusive, for example because the machine was too busy
130  interrupted by Ctrl-C: the report covers the finished seeds";

/// Arguments of `sim run`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RunArgs {
    /// Scenario files, or names that `sim list` shows
    #[arg(required = true, value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,
    /// Seeds instead of those in the file: a count (seeds 1 to N) or a range a..b
    #[arg(long, value_name = "N|a..b", value_parser = Seeds::parse)]
    seeds: Option<Seeds>,
    /// Seeds that run at once; defaults to one per core. Does not affect the results
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Output directory; reports go to DIR/<scenario>/
    #[arg(long, value_name = "DIR", default_value = "reports")]
    out: PathBuf,
    #[command(flatten)]
    pub(super) sets: Sets,
    /// Print only the results, as JSON
    #[arg(long)]
    json: bool,
    /// Do not show progress, and print the summary only on failure
    #[arg(long)]
    quiet: bool,
    /// On a terminal, show all figures and the list of invariants, and not only the answer. Piped output always has them
    #[arg(long)]
    verbose: bool,
    /// Maximum records in the history for the report and `sim why`; 0 disables it. The history covers the seed
    /// that the verdict is about
    #[arg(long, value_name = "N", default_value_t = history::LIMIT)]
    history: usize,
    /// Also write that history as one flat table, DIR/<scenario>/history.csv. `--seeds 7..7` chooses the seed
    #[arg(long, conflicts_with_all = ["no_report", "real"])]
    history_csv: bool,
    /// Write no report, and no capsule of a violated invariant
    #[arg(long)]
    no_report: bool,
    /// Run this serf or consul program on each host, in real time; needs Linux. Repeat it to mix programs. One seed runs
    /// unless --seeds asks for more, and the report goes to DIR/<scenario>-real/
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["no_report", "history", "snapshot"])]
    pub(super) real: Vec<PathBuf>,
    /// Also check the invariant `protocol`: a second implementation of gossip runs beside the nodes. It tests Uwasa, not your
    /// settings, and makes a small cluster about three times slower
    #[arg(long, conflicts_with = "real")]
    pub(super) model: bool,
    #[command(flatten)]
    snapshot: SnapshotFlags,
    #[command(flatten)]
    junit: JunitFlag,
}

impl RunArgs {
    /// Checks the flags and prepares their files, before anything runs. Returns the snapshot to compare with.
    fn begin(&self, console: &mut Console) -> Result<Option<Snapshot<'_>>, Exit> {
        self.junit.begin(console)?;
        if self.history_csv && self.history == 0 {
            console.error(
                "--history-csv needs a history, and --history 0 records none: leave one out",
            );
            return Err(Exit::Input);
        }
        self.snapshot.read(console)
    }

    fn directory_of(&self, scenario: &str) -> PathBuf {
        self.out.join(if self.real.is_empty() {
            scenario.into()
        } else {
            format!("{scenario}-real")
        })
    }

    fn seeds_of<'a>(&'a self, spec: &'a Spec) -> &'a [u64] {
        let own = &spec.root().seeds[..];
        let own = if self.real.is_empty() { own } else { &own[..1] };
        self.seeds.as_ref().map_or(own, |seeds| &seeds.0)
    }
}

/// Seeds from the command line. A type of its own, because clap reads a `Vec` as a repeated flag.
#[derive(Clone, Debug)]
pub struct Seeds(pub Vec<u64>);

impl Seeds {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        parse_seeds(text).map(Self)
    }
}

/// What the scenarios add to the outputs that they share.
#[derive(Default)]
struct Collected {
    documents: Vec<Value>,
    suites: Vec<Suite>,
    /// One for each scenario whose seeds have all finished.
    snapshots: Vec<String>,
    verdict: terminal::Verdict,
    snapshot_differs: bool,
    is_inconclusive: bool,
}

pub(super) fn run(args: &RunArgs, program: &Program, console: &mut Console) -> Exit {
    let snapshot = match args.begin(console) {
        Ok(snapshot) => snapshot,
        Err(exit) => return exit,
    };
    let Some(scenarios) = load_all(&args.files, &args.sets, program, console) else {
        return Exit::Input;
    };
    // Real agents read their keys from files in the directory of the report.
    let for_run = |it: Configured| if args.real.is_empty() { Ok(it) } else { it.with_stand_ins() };
    let scenarios = scenarios.into_iter().map(for_run).collect::<Result<Vec<_>, _>>();
    let Ok(scenarios) = scenarios.map_err(|it| console.errors(&it.to_string())) else {
        return Exit::Input;
    };
    if let Some(name) = same_name(&scenarios).filter(|_| !args.no_report) {
        console.error(format!(
            "two of the files are named {name}: their reports would overwrite each other; run them one by one with \
             different --out, or use --no-report"
        ));
        return Exit::Input;
    }
    // A real run is process 1 of its namespace, which discards signals until it has a handler.
    let stop = interrupt::listen("reporting the finished seeds");
    let runner = program.real.filter(|_| !args.real.is_empty());
    let real =
        runner.map_or(Some(Vec::new()), |it| real::prepare(it, &scenarios, &args.real, console));
    let Some(real) = real else { return Exit::Input };
    if !args.no_report && !can_write(&scenarios, args, console) {
        return Exit::Failed;
    }
    let mut exit = Exit::Met;
    let mut all = Collected::default();
    for (index, configured) in scenarios.iter().enumerate() {
        if stop.load(Ordering::Relaxed) {
            console.error(format!("{}: not run", configured.spec.root().file.display()));
            continue;
        }
        if index > 0 && !args.json && !args.quiet {
            console.line("");
        }
        let one = (configured, real.get(index).map(|it| &**it));
        exit = exit.max(run_one(one, args, &stop, &mut all, program, console));
    }
    let mut document = json!({ "schema": 1, "runs": all.documents });
    if stop.load(Ordering::Relaxed) {
        all.suites.push(Suite::single("sim", "run", Verdict::INTERRUPTED));
    }
    match snapshot {
        Some(kept) if all.snapshots.len() < scenarios.len() => {
            console.error(format!(
                "snapshot {} is left alone: not every seed has finished",
                kept.file.display()
            ));
        }
        Some(kept) => exit = exit.max(compare(&kept, args, &mut all, &mut document, console)),
        None => {}
    }
    if args.json {
        console.json(document);
    }
    let exit = args.junit.write(&all.suites, console).err().unwrap_or(exit);
    if !args.json && !args.quiet {
        let is_complete = all.snapshots.len() == scenarios.len() && exit != Exit::Failed;
        let verdict = all.verdict.line(is_complete, all.snapshot_differs);
        console.rows([Row::new(scenarios.len() > 1, ""), Row::main(verdict)], args.verbose);
    }
    if exit == Exit::Met && all.is_inconclusive { Exit::Inconclusive } else { exit }
}

/// Compares with the snapshot or rewrites it, and says so in each output.
fn compare(
    kept: &Snapshot<'_>,
    args: &RunArgs,
    all: &mut Collected,
    document: &mut Value,
    console: &mut Console,
) -> Exit {
    let compared = kept.settle(&all.snapshots.join("\n"), console);
    all.suites.push(compared.suite());
    document["snapshot"] =
        json!({ "met": compared.exit == Exit::Met, "difference": compared.difference });
    if !compared.settings.is_empty() {
        document["snapshot"]["settings"] = json!(compared.settings);
    }
    if !compared.notes.is_empty() {
        document["snapshot"]["notes"] = json!(compared.notes);
    }
    all.snapshot_differs = compared.exit == Exit::Missed;
    if !args.json && (!args.quiet || compared.exit != Exit::Met) {
        console.line("");
        console.prose(&compared.message);
        compared.settings.iter().chain(&compared.difference).for_each(|line| console.line(line));
        for line in &compared.notes {
            console.prose(format!("note: newer than the file, and not compared: {line}"));
        }
    }
    compared.exit
}

/// Whether every report can be written, tried before the first seed runs.
fn can_write(scenarios: &[Configured], args: &RunArgs, console: &mut Console) -> bool {
    let mut all = true;
    for scenario in scenarios.iter().map(|it| it.spec.root()) {
        let out = args.directory_of(&scenario.name);
        if let Err(error) = folder::check(&out) {
            all = false;
            console.error(format!(
                "{}: the report could not be written to {}, so nothing was run: {error}{}",
                scenario.file.display(),
                out.display(),
                if args.real.is_empty() { ", or use --no-report" } else { "" }
            ));
        }
    }
    all
}

fn run_one(
    (configured, real): (&Configured, Option<&dyn RealScenario>),
    args: &RunArgs,
    stop: &Arc<AtomicBool>,
    all: &mut Collected,
    program: &Program,
    console: &mut Console,
) -> Exit {
    let Configured { spec, account, .. } = configured;
    let scenario = spec.root();
    let seeds = args.seeds_of(spec);
    let summary = match simulate(spec, real, args, stop, program, console) {
        Ok(summary) if summary.root().results.is_empty() => return Exit::Met,
        Ok(summary) => summary,
        Err(exit) => {
            let verdict = Verdict::Error("stopped: see the log");
            all.suites.push(Suite::single(&scenario.name, "run", verdict));
            return exit;
        }
    };
    let (met, unfinished) =
        (summary.root().outcome.met, seeds.len() - summary.root().results.len());
    all.verdict.add(&summary);
    all.suites.push(Suite::of_run(&summary));
    all.snapshots
        .extend((unfinished == 0).then(|| snapshot::file(&summary, &configured.settings())));
    all.is_inconclusive |= summary.root().is_inconclusive();
    let mut exit = if met || summary.root().is_inconclusive() { Exit::Met } else { Exit::Missed };
    let (mut files, mut capsules) = (Vec::new(), Vec::new());
    if !args.no_report {
        let out = args.directory_of(&scenario.name);
        let saved = save(configured, &summary, args, program, console);
        // No capsule can replay a real run.
        let (outcome, plugin) = (&summary.root().outcome, program.plugin_for(args.model));
        let write = || capsules::write(configured, outcome, plugin, program.commit, &out);
        let kept = if real.is_some() { Ok(Vec::new()) } else { write() };
        [files, capsules] = [saved, kept].map(|written| {
            written.unwrap_or_else(|error| {
                console.error(format!("{}: {error}", scenario.file.display()));
                exit = Exit::Failed;
                Vec::new()
            })
        });
    }
    if args.json {
        let run = document(&summary).and_then(|mut run| {
            run["report"] = to_value(files)?;
            if !capsules.is_empty() {
                run["capsules"] = to_value(capsules)?;
            }
            if unfinished > 0 {
                run["unfinished"] = json!(unfinished);
            }
            if account.is_some() {
                run["configuration"] = to_value(account)?;
            }
            Ok(run)
        });
        let complain = |error| console.error(format!("cannot encode the results as JSON: {error}"));
        all.documents.extend(run.map_err(complain));
    } else if !args.quiet || !met || summary.root().is_inconclusive() {
        let mut rows = terminal::of_run(&summary, console.width().unwrap_or(usize::MAX));
        rows.extend(config_flags::lines(account.as_ref()).map(Row::main));
        rows.extend(pointers(&capsules, &files, args.verbose));
        console.rows(rows, args.verbose);
        console.flush();
    }
    exit
}

/// Where the reader finds more: the files, and the flag for the other rows.
fn pointers(capsules: &[PathBuf], files: &[PathBuf], verbose: bool) -> Vec<Row> {
    let file = |label, path: &Path| labelled(label, path.display().to_string());
    let hint = if verbose { "" } else { " (--verbose shows all figures)" };
    let mut rows = Vec::from_iter(capsules.iter().map(|it| Row::main(file("capsule", it))));
    let table = files.iter().find(|it| it.ends_with(report::history_csv::FILE));
    rows.extend(table.map(|it| Row::main(file("history", it))));
    match page(files).map(|it| file("report", it)) {
        Some(line) => {
            rows.push(Row::main(line.clone()).on_screen(Text::from(line).and(Tone::Faint, hint)))
        }
        None if verbose => {}
        None => rows.push(Row::main(Text::toned(Tone::Faint, format!(" {hint}"))).screen_only()),
    }
    rows
}

/// Runs the seeds, and what only the report needs: Serf's rules, and the history of the seed that the verdict is about.
fn simulate<'s>(
    spec: &'s Spec,
    real: Option<&dyn RealScenario>,
    args: &RunArgs,
    stop: &Arc<AtomicBool>,
    program: &Program,
    console: &mut Console,
) -> Result<Summary<'s>, Exit> {
    let history = Some(args.history).filter(|limit| *limit > 0 && !args.no_report);
    let batch = Batch {
        plugin: program.plugin_for(args.model),
        jobs: args.jobs,
        history,
        quiet: args.quiet || args.json,
        stop,
    };
    let seeds = args.seeds_of(spec);
    if let Some(scenario) = real {
        let (out, batch) =
            (&args.directory_of(&spec.root().name), Batch { history: None, ..batch });
        return RealBatch { scenario, programs: &args.real, out, batch }
            .summary(spec, seeds, console);
    }
    let mut summary = batch.summary(spec, seeds, console)?;
    if args.no_report || summary.root().results.len() < seeds.len() {
        return Ok(summary);
    }
    if let Some(serf) = spec.with_serf_rules() {
        let mut serf = Batch { history: None, ..batch }.summary(&serf, seeds, console)?;
        summary.root_mut().compare_with_serf(serf.datacenters.swap_remove(0));
    }
    if history.is_some() {
        summary.record_shown_seeds(|seed| record(spec, seed, args, program));
    }
    Ok(summary)
}

/// Runs one seed again, with a history.
fn record(spec: &Spec, seed: u64, args: &RunArgs, program: &Program) -> Run {
    let (plugin, history) = (program.plugin_for(args.model), Some(args.history));
    run::run(spec, seed, &run::Options { plugin, history, ..run::Options::default() })
}

/// One run as `--json` prints it. With several datacenters, the figures at the top are those of their WAN pool.
fn document(summary: &Summary<'_>) -> serde_json::Result<Value> {
    let of_pool = |pool: &PoolSummary<'_>, missed: Option<u64>| -> serde_json::Result<Value> {
        let mut run = to_value(&pool.outcome)?;
        if let Value::Object(figures) = json!(report::over_seeds(pool)) {
            figures.into_iter().for_each(|(key, value)| run[key] = value);
        }
        for index in 0..pool.serf_expects.len() {
            run["expects"][index]["under_serf"] = to_value(report::under_serf(pool, index))?;
        }
        run["trace_hashes"] =
            pool.results.iter().map(|it| format!("{:016x}", it.trace_hash)).collect();
        run["replay"] = json!(missed.map(|seed| pool.replay_command(seed)));
        (run["ended"], run["report"]) = (json!(pool.ending()), json!([]));
        if let Some(real) = &pool.real {
            (run["real"], run["trace_hashes"]) = (to_value(real)?, json!([]));
        }
        Ok(run)
    };
    let Summary { datacenters, wan, .. } = summary;
    let routes = Vec::from_iter(Route::all(summary).iter().map(Route::json));
    let mut run = of_pool(summary.root(), datacenters.iter().find_map(PoolSummary::first_miss))?;
    if wan.is_some() {
        run["ended"] = json!(summary.ending());
        run["datacenters"] =
            datacenters.iter().map(|it| of_pool(it, it.first_miss())).collect::<Result<_, _>>()?;
    }
    if !routes.is_empty() {
        run["routes"] = json!(routes);
    }
    Ok(run)
}

/// The page to open, or else the first file.
fn page(files: &[PathBuf]) -> Option<&Path> {
    let html = files.iter().find(|file| file.extension().is_some_and(|it| it == "html"));
    html.or_else(|| files.first()).map(PathBuf::as_path)
}

fn same_name(scenarios: &[Configured]) -> Option<&str> {
    let mut names: Vec<&str> = scenarios.iter().map(|it| it.spec.root().name.as_str()).collect();
    names.order();
    names.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0])
}

/// Writes the report, and returns its files.
fn save(
    configured: &Configured,
    summary: &Summary<'_>,
    args: &RunArgs,
    program: &Program,
    console: &mut Console,
) -> Result<Vec<PathBuf>, String> {
    let out = &args.directory_of(&configured.spec.root().name);
    let configuration = configured.account.as_ref().map(Account::rows).unwrap_or_default();
    let mut files = report::save(summary, &configuration, out).map_err(|error| {
        format!("the report could not be written to {}: {error}", out.display())
    })?;
    let seeds = [(report::SEEDS.into(), seeds_csv(summary).into_bytes())];
    files.extend(folder::exchange(out, &seeds, &|_| false).map_err(|error| error.to_string())?);
    files.extend(capsules::write_rerun(configured, summary, out)?);
    if args.history_csv {
        let record = |seed| record(&configured.spec, seed, args, program);
        files.extend(history_csv::write(summary, &record, out, console)?);
    }
    Ok(files)
}
