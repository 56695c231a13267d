//! `sim swarm`: random scenarios until one breaks an invariant.

mod words;

use std::io::Write;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;
use uwasa_sim_base::{folder, grouped, nanos_text};
use uwasa_sim_engine::run::memory::{Footprint, least_bytes};
use uwasa_sim_report::junit::{Suite, Verdict};
use uwasa_sim_scenario::{Nanos, parse_duration};
use uwasa_sim_search::capsule::Capsule;
use uwasa_sim_search::swarm::campaign::{Broken, Campaign, Limit, Outcome};
use uwasa_sim_search::swarm::target::Target;
use uwasa_sim_search::swarm::trial::Failure;
use uwasa_sim_search::swarm::{Bounds, Tally};

use super::capsules::file_name;
use super::ci::JunitFlag;
use super::lab::{Generator, Lab};
use super::memory::{Watch, admit};
use super::progress::time_left;
use super::{Console, Exit, Sets, interrupt, load_one, shrink};
use crate::program::Program;

const COUNT: u64 = 200;
const LINE_PERIOD: Duration = Duration::from_secs(5);
/// Nodes that a random scenario can have.
const NODES_MIN: u32 = 3;
const NODES_MAX: u32 = 64;

const EXAMPLES: &str = "\
Examples:
  sim swarm
      200 scenarios, seeds 1 to 200
  sim swarm --count 2000 --seed 10001
      seeds 10001 to 12000
  sim swarm --for 10m --keep-going
      ten minutes, with a capsule for every violation
  sim swarm --nodes 3..5
      small clusters only
  sim swarm --servers --count 50000
      short scenarios that all have servers, with disk faults, membership changes and restores
  sim swarm --datacenters --count 1000
      several datacenters whose WAN links are cut and healed
  sim swarm cluster.toml --config-dir /etc/consul.d
      your own hosts, settings, services and clients, with random faults instead of the file's

Exit codes:
  0  every invariant held
  1  an invariant was violated; the output names the capsule and the command that replays it
  2  invalid input
  3  system error: a capsule could not be written, or threads could not be started
130  interrupted by Ctrl-C: capsules are written for the violations so far";

/// Arguments of `sim swarm`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct SwarmArgs {
    /// Keep the cluster of this scenario, and draw only its faults: a file, or a name that `sim list` shows
    #[arg(value_name = "SCENARIO", conflicts_with_all = ["nodes", "servers", "datacenters"])]
    scenario: Option<PathBuf>,
    /// Number of scenarios; 200 unless --for is given
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// How long to run, in wall time, such as 10m
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration, conflicts_with = "count")]
    time: Option<Nanos>,
    /// The first seed
    #[arg(long, value_name = "S", default_value_t = 1)]
    seed: u64,
    /// Smallest and largest cluster, 3 to 64
    #[arg(long, value_name = "A..B", value_parser = nodes, default_value = "3..16")]
    nodes: RangeInclusive<u32>,
    /// Generate only scenarios about servers: small clusters, short runs, and the faults and operations of consul
    #[arg(long)]
    servers: bool,
    /// Generate scenarios with several such datacenters, WAN faults, and clients that ask across the WAN
    #[arg(long, conflicts_with = "servers")]
    datacenters: bool,
    /// Scenarios to run in parallel; defaults to all cores. Does not affect the results
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Output directory for capsules
    #[arg(long, value_name = "DIR", default_value = "reports/swarm")]
    out: PathBuf,
    /// Print only the results, as JSON
    #[arg(long)]
    json: bool,
    /// Enable this mutant (a planted bug)
    #[cfg(feature = "mutants")]
    #[arg(long, value_name = "NAME", conflicts_with = "scenario")]
    mutant: Option<String>,
    /// Also print the verdicts of each invariant, when its checker was off, and what the scenarios contained
    #[arg(long, short, conflicts_with = "json")]
    verbose: bool,
    /// Do not shrink capsules
    #[arg(long)]
    no_shrink: bool,
    /// Continue after a failure
    #[arg(long)]
    keep_going: bool,
    #[command(flatten)]
    sets: Sets,
    #[command(flatten)]
    junit: JunitFlag,
}

/// Reads `3..16`.
fn nodes(text: &str) -> Result<RangeInclusive<u32>, String> {
    let rule = || {
        format!(
            "\"{text}\" is not a range of sizes from {NODES_MIN} to {NODES_MAX}: use a range such as 3..16"
        )
    };
    let (low, high) = text.split_once("..").ok_or_else(rule)?;
    let number = |text: &str| text.trim().parse::<u32>().map_err(|_| rule());
    let (low, high) = (number(low)?, number(high)?);
    if low > high || low < NODES_MIN || high > NODES_MAX {
        return Err(rule());
    }
    Ok(low..=high)
}

/// One failure as `--json` prints it.
#[derive(Serialize)]
struct JsonFailure {
    seed: u64,
    #[serde(flatten)]
    failure: Failure,
    capsule: PathBuf,
    shrunk: Option<PathBuf>,
    replay: String,
}

/// The user's cluster, if the command names one.
fn target(
    args: &SwarmArgs,
    program: &Program,
    console: &mut Console,
) -> Result<Option<Target>, Exit> {
    let Some(file) = &args.scenario else {
        if args.sets.is_empty() {
            return Ok(None);
        }
        console.error("--set, --config-file and --config-dir change a scenario: name one, as in sim swarm three-servers");
        return Err(Exit::Input);
    };
    let configured = load_one(file, &args.sets, program, console).ok_or(Exit::Input)?;
    Target::new(&configured).map(Some).map_err(|errors| {
        console.errors(&errors.to_string());
        console.error("the swarm leaves out the scenario's faults, and hosts with `claims` or `takes`: remove what needs them");
        Exit::Input
    })
}

/// Reads the input, tries the outputs and starts the threads.
fn prepare(
    args: &SwarmArgs,
    program: &Program,
    console: &mut Console,
) -> Result<(Option<Target>, Watch), Exit> {
    args.junit.begin(console)?;
    let target = target(args, program, console)?;
    let mut jobs = args.jobs;
    let needs = target.as_ref().map(|it| (Footprint::of(it.spec()), least_bytes(it.spec())));
    let (size, least) = needs.unwrap_or((Footprint { bytes: 0, nodes: 1 }, 0));
    let watch = admit(size, least, console)?;
    if target.is_some() {
        let fitting = size.jobs(usize::MAX, jobs);
        fitting.limited.iter().for_each(|text| console.error(text));
        jobs = u16::try_from(fitting.count).ok();
    }
    if let Err(error) = super::start_threads(jobs) {
        console.error(format!("the worker threads could not be started: {error}"));
        return Err(Exit::Failed);
    }
    if let Err(error) = folder::check(&args.out) {
        console.error(error.to_string());
        return Err(Exit::Failed);
    }
    Ok((target, watch))
}

pub(super) fn swarm(args: &SwarmArgs, program: &Program, lab: &Lab, console: &mut Console) -> Exit {
    prepare(args, program, console)
        .map_or_else(|exit| exit, |(target, _watch)| search(args, target, program, lab, console))
}

fn search(
    args: &SwarmArgs,
    target: Option<Target>,
    program: &Program,
    lab: &Lab,
    console: &mut Console,
) -> Exit {
    let stop = interrupt::listen("keeping the violations found so far");
    let started = Instant::now();
    let limit = match args.time {
        Some(nanos) => Limit::Until(started + Duration::from_nanos(nanos)),
        None => Limit::Count(args.count.unwrap_or(COUNT)),
    };
    let campaign =
        Campaign { seed: args.seed, limit, keep_going: args.keep_going, bounds: bounds(args) };
    let mut told = Told { quiet: args.json, started, last: started };
    let scenario = |seed| match &target {
        Some(target) => target.generate(seed),
        None => generator(args, lab)(seed, &campaign.bounds),
    };
    let done = campaign
        .run_each(program.with_model, &scenario, &stop, &mut |outcome| told.hear(outcome, limit));
    let (outcome, excuses) = match done {
        Ok((outcome, excuses)) => (outcome, excuses.shares()),
        Err(errors) => {
            console.errors(&errors.to_string());
            console.error("the generator produced an invalid scenario");
            return Exit::Input;
        }
    };
    told.end();
    if stop.load(Ordering::Relaxed) && !args.json {
        let scenarios = grouped(outcome.tally.scenarios);
        let of = args.count.map_or_else(String::new, |count| format!(" of {}", grouped(count)));
        console.error(format!("interrupted: {scenarios}{of} scenarios are finished"));
    }
    if !args.json {
        let rate = (started.elapsed(), per_minute(&outcome.tally, started.elapsed()));
        words::summary(&outcome, &excuses, rate, args.verbose)
            .into_iter()
            .for_each(|it| console.line(it));
        console.flush();
    }
    let mut exit = if outcome.broken.is_empty() { Exit::Met } else { Exit::Missed };
    let mut failures = Vec::new();
    for broken in &outcome.broken {
        match keep(args, broken, &failures, &stop, program, console) {
            Ok(failure) => failures.push(failure),
            Err(error) => {
                console.error(error);
                exit = Exit::Failed;
            }
        }
    }
    if args.json {
        let per_minute = per_minute(&outcome.tally, started.elapsed());
        console.json(serde_json::json!({
            "schema": 1, "seed": args.seed, "scenarios_per_minute": per_minute, "tally": outcome.tally,
            "checkers_off": excuses, "failures": failures,
        }));
    }
    let name = target.map_or("swarm".into(), |it| format!("swarm {}", it.spec().root().name));
    let mut suite = suite(name, &outcome, &failures, started.elapsed());
    suite.cases.extend(stop.load(Ordering::Relaxed).then(|| ("run".into(), Verdict::INTERRUPTED)));
    args.junit.write(&[suite], console).err().unwrap_or(exit)
}

const fn generator(args: &SwarmArgs, lab: &Lab) -> Generator {
    match (args.datacenters, args.servers) {
        (true, _) => lab.generate_federation,
        (_, true) => lab.generate_cluster,
        _ => lab.generate_any,
    }
}

#[cfg(feature = "mutants")]
fn bounds(args: &SwarmArgs) -> Bounds {
    Bounds { nodes: args.nodes.clone(), mutant: args.mutant.clone() }
}

#[cfg(not(feature = "mutants"))]
fn bounds(args: &SwarmArgs) -> Bounds {
    Bounds { nodes: args.nodes.clone(), mutant: None }
}

/// Writes the capsule of a failure, and a smaller one of the first failure of each invariant.
fn keep(
    args: &SwarmArgs,
    broken: &Broken,
    before: &[JsonFailure],
    stop: &AtomicBool,
    program: &Program,
    console: &mut Console,
) -> Result<JsonFailure, String> {
    let Some(failure) = broken.trial.failures.first().cloned() else {
        return Err(format!("seed {} is listed without a failure", broken.generated.seed));
    };
    let seed = broken.generated.seed;
    let text = broken.generated.document.render();
    let capsule = Capsule::new(&text, seed, broken.trial.hash(), &failure, program.commit);
    let name = file_name(&failure.invariant, seed);
    let file = args.out.join(format!("{name}.capsule.toml"));
    shrink::write(&file, &capsule)?;
    let known = before.iter().any(|it| it.failure.invariant == failure.invariant);
    let is_shown = !args.json && (!known || args.verbose);
    if is_shown {
        console.line("");
        console
            .line(format!("FAIL  seed {seed} violates `{}` at {}", failure.invariant, capsule.at));
        console.line(format!("      {}", failure.text));
        console.line(format!("      capsule: {}", file.display()));
        console.flush();
    }
    let mut small = None;
    if !known && !args.no_shrink && !stop.load(Ordering::Relaxed) {
        let path = args.out.join(format!("{name}.small.toml"));
        let smaller = shrink::smaller(&capsule, None, args.json, stop, program, console)?;
        shrink::write(&path, &smaller)?;
        small = Some(path);
    }
    let replay = Capsule::replay_command(small.as_deref().unwrap_or(&file));
    if is_shown {
        console.line(format!("      replay:  {replay}"));
        console.flush();
    }
    Ok(JsonFailure { seed, failure, capsule: file, shrunk: small, replay })
}

/// A case for each invariant.
fn suite(name: String, outcome: &Outcome, kept: &[JsonFailure], elapsed: Duration) -> Suite {
    let cases = outcome.tally.invariants.iter().map(|(name, verdicts)| {
        let violations = outcome.broken.iter().filter_map(|it| {
            let (seed, failure) = (it.generated.seed, it.trial.failure(name)?);
            let replay = kept.iter().find(|it| it.seed == seed).map_or("", |it| &it.replay);
            Some(format!("seed {seed} at {}: {}\n{replay}\n", nanos_text(failure.at), failure.text))
        });
        let verdict = match (verdicts.fail, verdicts.pass) {
            (0, 0) => Verdict::NOT_EXERCISED,
            (0, _) => Verdict::Passed,
            (fail, _) => {
                let all = outcome.tally.scenarios;
                Verdict::Failed(format!(
                    "{}violated in {fail} of {all} scenarios",
                    violations.collect::<String>()
                ))
            }
        };
        (format!("invariant {name}"), verdict)
    });
    Suite { name, seconds: elapsed.as_secs_f64(), properties: Vec::new(), cases: cases.collect() }
}

fn per_minute(tally: &Tally, elapsed: Duration) -> u64 {
    let millis = elapsed.as_millis().max(1);
    u64::try_from(u128::from(tally.scenarios) * 60_000 / millis).unwrap_or(u64::MAX)
}

/// Progress: one line that is written over on a terminal, now and then a line when piped.
struct Told {
    quiet: bool,
    started: Instant,
    last: Instant,
}

impl Told {
    fn hear(&mut self, outcome: &Outcome, limit: Limit) {
        let now = Instant::now();
        let terminal = uwasa_platform::terminal::stderr_is_screen();
        if self.quiet || (!terminal && now.duration_since(self.last) < LINE_PERIOD) {
            return;
        }
        self.last = now;
        let elapsed = now.duration_since(self.started);
        let (of, share) = match limit {
            Limit::Count(count) => {
                (format!(" of {}", grouped(count)), outcome.tally.scenarios as f64 / count as f64)
            }
            Limit::Until(end) => {
                (String::new(), elapsed.div_duration_f64(end.duration_since(self.started)))
            }
        };
        let text = format!(
            "{}{of} scenarios, {} per minute, {} failed{}",
            grouped(outcome.tally.scenarios),
            grouped(per_minute(&outcome.tally, elapsed)),
            outcome.broken.len(),
            time_left(share, elapsed)
        );
        let (before, after) = if terminal { ("\r\x1b[2K", "") } else { ("", "\n") };
        let mut out = std::io::stderr().lock();
        // A closed standard error is no reason to stop.
        let _closed = write!(out, "{before}{text}{after}").and_then(|()| out.flush());
    }

    fn end(&self) {
        if !self.quiet && uwasa_platform::terminal::stderr_is_screen() {
            let _closed = write!(std::io::stderr().lock(), "\r\x1b[2K");
        }
    }
}
