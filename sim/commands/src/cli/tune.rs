//! `sim tune`: its arguments, and the search for settings that meet targets. `scenario` has the search for a scenario.

mod scenario;

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clap::Args;
use uwasa_sim_base::{counted, folder, grouped, shell_word};
use uwasa_sim_engine::results::outcome::figure;
use uwasa_sim_engine::run::memory::{Footprint, bytes_of};
use uwasa_sim_engine::run::runner::Progress;
use uwasa_sim_scenario::{Nanos, Spec};

use self::scenario::ScenarioArgs;
use super::run::Seeds;
use super::{Console, Exit, findings, interrupt, progress};
use crate::program::Program;
use crate::study::tune::{
    Ask, Pauses, Searched, Standing, TuneError, Tuned, Want, Wish, agent_words, default_detection,
    latency, loss, scenario, search_and_warn, write_with,
};

const USAGE: &str = "sim tune [OPTIONS] <SCENARIO>
       sim tune [OPTIONS] --nodes <N> --want <TARGET>";

const EXAMPLES: &str = "\
Examples:
  sim tune flaky-pod.toml
      the fewest changes of the agents' settings with which the scenario meets its expectations
  sim tune leader-dies.toml --vary raft_multiplier,rpc_hold_timeout --vary 'service[0].check.interval=2s,5s'
      the same, changing only these settings
  sim tune --nodes 1000 --loss 0.1 --want detect=5s --want false-failures=1/node-week --want bytes=20kB/s
      settings that meet all three, and a scenario that confirms them:
  sim run reports/tune/tuned.toml
  sim tune --nodes 100 --loss 0.03 --want detect=2x --want false-failures=1/node-day
      can crashes be detected twice as fast at 3 % loss, without false positives?
  sim tune --nodes 200 --pauses share=0.02,on=300ms,p99=2s,off=10s --want detect=10s --want t95=1s
      with 2 % of the nodes pausing repeatedly

With a scenario, the result is confirmed on seeds that the search did not use, and written to agent.json for serf or consul.
If no settings pass, sim names the expectations that conflict and the nearest candidates.

Targets, without a scenario:
  detect=5s                     every node detects 95 % of crashes within this time
  detect=2x                     the same, this many times as fast as with the profile `lan`, which is measured first
  false-failures=1/node-week    false positives per node-second, -minute, -hour, -day, -week or -year
  bytes=20kB/s                  mean bytes sent per node
  t50= t95= t99= t100=1s        an event reaches this share of the nodes within this time

A target is met if the runs confirm it with 95 % confidence. It is unproven if they do not contradict it but are too few.

Exit codes:
  0  every expectation or target is met
  1  one is missed or unproven with the best settings found
  2  invalid input
  3  system error
130  interrupted by Ctrl-C: the best settings so far are printed and written";

/// Arguments of `sim tune`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, override_usage = USAGE)]
pub(super) struct TuneArgs {
    #[command(flatten)]
    pub(super) scenario: ScenarioArgs,
    /// Number of nodes, without a scenario
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(3..=100_000))]
    #[arg(required_unless_present = "file", conflicts_with = "file")]
    nodes: Option<u32>,
    /// Share of lost datagrams, 0 to below 1; TCP segments are lost at the same rate, and retransmitted
    #[arg(long, value_name = "SHARE", default_value = "0", value_parser = loss, conflicts_with = "file")]
    loss: f64,
    /// One-way delay: median and 99th percentile
    #[arg(long, value_name = "MEDIAN,P99", default_value = "500us,3ms", value_parser = latency)]
    #[arg(conflicts_with = "file")]
    latency: (Nanos, Nanos),
    /// Process pauses: share of the nodes, median and 99th percentile of a pause, and time between pauses
    #[arg(long, value_name = "share=,on=,p99=,off=", conflicts_with = "file")]
    pauses: Option<Pauses>,
    /// A target, without a scenario; see below
    #[arg(
        long = "want",
        value_name = "TARGET",
        required_unless_present = "file",
        conflicts_with = "file"
    )]
    wants: Vec<Wish>,
    /// Maximum number of runs; defaults to 800 with a scenario, and to 240 without
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    budget: Option<u32>,
    /// Seeds for the search; the confirmation uses others
    #[arg(long, value_name = "N|a..b", default_value = "10001..10200", value_parser = Seeds::parse)]
    seeds: Seeds,
    /// Parallel runs; defaults to all cores. Does not affect the results
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Output directory for the report, scenario, agent configuration, chart and JSON
    #[arg(long, value_name = "DIR", default_value = "reports/tune")]
    out: PathBuf,
    /// Do not show progress
    #[arg(long)]
    quiet: bool,
}

/// The most runs of a search for targets, unless `--budget` is given.
const BUDGET: u32 = 240;
/// Peers that a node probes in a long search run.
const PEERS: usize = 400;
/// The shortest target, in seconds.
const MILLISECOND: f64 = 0.001;
/// Rows of the table of settings.
const ROWS: usize = 12;

fn asked(args: &TuneArgs, nodes: u32) -> Ask {
    let plain = |wish: &Wish| match wish {
        Wish::Want(want) => Some(want.clone()),
        Wish::Faster(_) => None,
    };
    Ask {
        nodes,
        loss: args.loss,
        latency: args.latency,
        pauses: args.pauses,
        wants: args.wants.iter().filter_map(plain).collect(),
        seeds: args.seeds.0.clone(),
        budget: usize::try_from(args.budget.unwrap_or(BUDGET)).unwrap_or(usize::MAX),
    }
}

pub(super) fn tune(args: &TuneArgs, program: &Program, console: &mut Console) -> Exit {
    match (&args.scenario.file, args.nodes) {
        (Some(file), _) => scenario::tune(file, args, program, console).unwrap_or_else(|exit| exit),
        (None, Some(nodes)) if args.scenario.sets.is_empty() => {
            for_targets(asked(args, nodes), args, console)
        }
        (None, _) => {
            console.error("--set, --config-file and --config-dir change a scenario: name one, as in sim tune my.toml");
            Exit::Input
        }
    }
}

fn for_targets(ask: Ask, args: &TuneArgs, console: &mut Console) -> Exit {
    if let Err(error) = folder::check(&args.out) {
        console.error(error.to_string());
        return Exit::Failed;
    }
    let nodes = usize::try_from(ask.nodes).unwrap_or(usize::MAX);
    let world = Footprint { nodes, bytes: bytes_of(nodes, false, PEERS.min(nodes)) };
    let jobs = world.jobs(ask.budget, args.jobs);
    let stop = interrupt::listen("reporting the best settings so far");
    if let Some(limited) = jobs.limited.filter(|_| !args.quiet) {
        console.error(limited);
    }
    // How many runs it takes is known at the end only; the bar shows how many there were.
    let todo =
        progress::Work { name: "tune".into(), noun: "runs at most", runs: ask.budget, total: 0 };
    let work = |progress: &Progress| find(ask, &args.wants, jobs.count, progress);
    let (ask, lines, (tuned, warning)) = match progress::shown_work(todo, args.quiet, &stop, work) {
        Ok(Found { tuned: None, lines, .. }) => {
            lines.iter().for_each(|line| console.error(line));
            return Exit::Missed;
        }
        Ok(Found { tuned: Some((tuned, _)), .. }) if tuned.runs == 0 => {
            console.error("interrupted: no run finished, so there are no results");
            return Exit::Failed;
        }
        Ok(Found { ask, lines, tuned: Some(tuned) }) => (ask, lines, tuned),
        Err(error) => return failed(&error, console),
    };
    let mut remarks = lines.clone();
    if stop.load(Ordering::Relaxed) {
        let runs = counted(tuned.runs, "run");
        console
            .error(format!("interrupted: the search is incomplete; these results are from {runs}"));
        remarks.push("The search was interrupted.".into());
    }
    lines.iter().for_each(|line| console.line(line));
    let exit = tell(&ask, &tuned, warning.as_deref(), console);
    match write_with(&ask, &tuned, &tuned.whole_again_s, &remarks, warning.as_slice(), &args.out) {
        Ok(files) => {
            files.iter().for_each(|file| console.line(format!("wrote {}", file.display())));
            let scenario = shell_word(&args.out.join("tuned.toml").display().to_string());
            console.line(format!("confirm on fresh seeds: sim run {scenario} --no-report"));
            exit
        }
        Err(error) => {
            console.error(error.to_string());
            exit.max(Exit::Failed)
        }
    }
}

/// Prints what is wrong, and says which exit code it means.
fn failed(error: &TuneError, console: &mut Console) -> Exit {
    console.error(error.to_string());
    match error {
        TuneError::Scenario(_) => Exit::Input,
        TuneError::Run(_) | TuneError::Threads(_) => Exit::Failed,
    }
}

/// What came of a search.
struct Found {
    /// What was asked for, wishes against the default as times.
    ask: Ask,
    /// How fast the default is, if a wish is measured against it.
    lines: Vec<String>,
    /// The result with its warning. `None`: the default is so slow that there is nothing to measure against.
    tuned: Option<(Searched, Option<String>)>,
}

/// Searches; if a target is measured against the default settings, these run first.
fn find(
    mut ask: Ask,
    wishes: &[Wish],
    jobs: usize,
    progress: &Progress,
) -> Result<Found, TuneError> {
    let mut lines = Vec::new();
    let factors = wishes.iter().filter_map(|wish| match wish {
        Wish::Faster(times) => Some(*times),
        Wish::Want(_) => None,
    });
    if let Some(times) = factors.max_by(f64::total_cmp) {
        let (default, runs) = default_detection(&ask, jobs, progress)?;
        if runs == 0 {
            // Interrupted.
            return Ok(Found { tuned: Some(search_and_warn(&ask, jobs, progress)?), ask, lines });
        }
        let Some(default) = default else {
            lines.push(
                "with the profile `lan`, every node detects fewer than 95 % of crashes in time: specify a time instead, \
                 such as detect=10s"
                    .into(),
            );
            return Ok(Found { ask, lines, tuned: None });
        };
        let wanted = Duration::from_secs_f64((default / times).max(MILLISECOND));
        let wanted = wanted.as_millis() * 1_000_000;
        ask.wants.insert(0, Want::Detect(Nanos::try_from(wanted).unwrap_or(Nanos::MAX)));
        ask.budget = ask.budget.saturating_sub(runs).max(1);
        lines.push(format!(
            "With the profile `lan`, every node detects 95 % of crashes within {default:.2} s ({}); {times} times as \
             fast is {:.2} s.",
            counted(runs, "run"),
            default / times
        ));
    }
    let tuned = search_and_warn(&ask, jobs, progress)?;
    Ok(Found { ask, lines, tuned: Some(tuned) })
}

fn tell(ask: &Ask, tuned: &Searched, warning: Option<&str>, console: &mut Console) -> Exit {
    let Some(best) = tuned.tried.first() else { return Exit::Missed };
    console.line(format!(
        "{} nodes, {} % loss: {:.0} settings screened by formula, {} simulated in {}",
        grouped(ask.nodes.into()),
        ask.loss_percent(),
        tuned.looked_at,
        tuned.tried.iter().filter(|it| it.trial.runs > 0).count(),
        counted(tuned.runs, "run")
    ));
    console.line("");
    let answers = best.trial.answers(ask);
    let worst = answers.iter().map(|answer| answer.standing).max().unwrap_or(Standing::Met);
    console.line(format!("{}:", worst.verdict()));
    console.line(format!("  {}", best.setting.toml()));
    for answer in &answers {
        console.line(format!("  {:8}  {}", answer.standing.word(), answer.wish));
        console.line(format!("            {}", answer.measured));
    }
    if let Some(whole) = tuned.whole_again_s.first().filter(|it| it.seeds > 0) {
        let time = |value: Option<f64>| figure(value, 2, " s");
        console.line(format!(
            "  converged after the last crash: median {}, p99 {}, worst {}",
            time(whole.median),
            time(whole.p99),
            time(whole.max)
        ));
    }
    if worst == Standing::Unproven && tuned.runs >= ask.budget {
        console.line("  The run budget is spent: raise --budget for more confidence.");
    }
    if ask.pauses.is_some() {
        console.line("  Declaring a paused node failed does not count as a false positive.");
    }
    console.rows(warning.map(findings::warning), false);
    console.line("");
    agent_words(tuned).iter().for_each(|line| console.line(line));
    console.line("");
    let text = tuned.tried.first().map(|it| scenario(ask, &it.setting, "1")).unwrap_or_default();
    if Spec::parse(&text, "tuned.toml".as_ref(), &[])
        .is_ok_and(|it| it.root().bytes_note().is_some())
    {
        console.line("B/s are estimated from a sample.");
    }
    front(tuned, console);
    if worst == Standing::Met { Exit::Met } else { Exit::Missed }
}

/// The settings that nothing beats.
fn front(tuned: &Tuned, console: &mut Console) {
    let rows = tuned.front();
    if rows.is_empty() {
        console.line("No tested settings let every node detect 95 % of crashes, so there is no Pareto front.");
        console.line("");
        return;
    }
    console.line("Pareto front (no tested settings are better in detection, bytes and false positives at once):");
    console
        .line("  detect p95       B/s  false/node-week  runs  probe  susp  gossip  relays  retr  timeout  health  push/pull");
    for it in rows.iter().take(ROWS) {
        let setting = &it.setting;
        console.line(format!(
            "  {:>10} {:>9.0} {:>16.2} {:>5} {:>4}ms {:>2}x{:<2} {:>1}/{}ms {:>7} {:>5} {:>6}ms {:>7} {:>8}ms",
            figure(it.trial.detect_p95(), 2, " s"),
            it.trial.bytes_mean(),
            it.trial.false_failures_per_node_week(),
            it.trial.runs,
            setting.probe_interval_ms,
            setting.suspicion_mult,
            setting.suspicion_max_timeout_mult,
            setting.gossip_nodes,
            setting.gossip_interval_ms,
            setting.indirect_checks,
            setting.retransmit_mult,
            setting.probe_timeout_ms,
            setting.awareness_max_multiplier,
            setting.push_pull_interval_ms
        ));
    }
    if rows.len() > ROWS {
        console.line(format!("  and {} more in tune.json", rows.len() - ROWS));
    }
    console.line("");
}
