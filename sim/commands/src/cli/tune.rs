//! `sim tune`: checks the question, runs the search, and prints the answer.

mod rerun;
mod rows;

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use clap::Args;
use uwasa_sim_base::folder;
use uwasa_sim_engine::run::memory::least_bytes;
use uwasa_sim_engine::run::runner::Progress;
use uwasa_sim_scenario::Nanos;
use uwasa_sim_scenario::config_files::Configured;

use super::config_flags::announce;
use super::run::Seeds;
use super::{Console, Exit, Sets, interrupt, memory, progress};
use crate::program::Program;
use crate::study::tune::{
    AGENT, Agent, Configuration, Pauses, Question, SCENARIO, Space, Standing, Subject, Targets,
    TuneError, Tuning, Vary, Want, Written, foreign, latency, loss, search, write,
};

const USAGE: &str = "sim tune [OPTIONS] <SCENARIO>
       sim tune [OPTIONS] --nodes <N> --want <TARGET>";

const EXAMPLES: &str = "\
Examples:
  sim tune flaky-pod.toml
      the fewest changes of the agents' settings with which the scenario meets its expectations
  sim tune leader-dies.toml --vary rpc_hold_timeout --vary 'service[0].check.interval=2s,5s'
      the same, changing only these settings
  sim tune --nodes 1000 --loss 0.1 --want detect=5s --want false-failures=1/node-week
      writes a scenario with these two expectations, and searches for settings that meet them
  sim run reports/tune/tuned.toml
      runs that scenario with the settings that were found
  sim tune --nodes 100 --loss 0.03 --want detect=2x --want false-failures=1/node-day
      can crashes be detected twice as fast at 3 % loss, without false positives?
  sim tune --nodes 200 --pauses share=0.02,on=300ms,p99=2s,off=10s --want detect=10s --want t95=1s
      with 2 % of the nodes pausing repeatedly

The result is confirmed on seeds that the search did not use, and written to agent.json for serf or consul. It holds for the \
simulated number of hosts. The output says what it costs: how long a host may be silent, and when a crash is known. \
If no settings pass, sim names the expectations that conflict and the nearest candidates.

Targets, without a scenario:
  detect=5s                     every node detects 95 % of crashes within this time
  detect=2x                     the same, this many times as fast as with the profile `lan`
  false-failures=1/node-week    false positives per node-second, -minute, -hour, -day, -week
                                or -year
  bytes=20kB/s                  mean bytes sent per node
  t50= t95= t99= t100=1s        95 % of events reach this share of the nodes within this time

A rate of false positives must be proven with 95 % confidence, which can take more seeds than --confirm asks for.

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
    typed: rerun::Typed,
    /// Scenario file, whose expectations are the goals
    #[arg(value_name = "SCENARIO")]
    pub(super) file: Option<PathBuf>,
    /// Change only these settings: suspicion_mult,probe_interval. Any key of --set can be given with its values:
    /// probe_interval=2s,5s. Can be repeated
    #[arg(long, value_name = "NAME,…|KEY=VALUE,…")]
    pub(super) vary: Vec<Vary>,
    /// The agent whose settings are searched and written; defaults to consul with servers or with its files, and else to serf
    #[arg(long, value_name = "serf|consul")]
    agent: Option<Agent>,
    /// Number of fresh seeds that must confirm the result
    #[arg(long, value_name = "N", default_value_t = 100)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    confirm: u16,
    #[command(flatten)]
    pub(super) sets: Sets,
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
    wants: Vec<Want>,
    /// Maximum number of runs
    #[arg(long, value_name = "N", default_value_t = 800, value_parser = clap::value_parser!(u32).range(1..))]
    budget: u32,
    /// Seeds for the search; the confirmation uses others
    #[arg(long, value_name = "N|a..b", default_value = "10001..10200", value_parser = Seeds::parse)]
    seeds: Seeds,
    /// Parallel runs; defaults to all cores. Does not affect the results
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Output directory for the report, scenario, agent configuration and JSON
    #[arg(long, value_name = "DIR", default_value = "reports/tune")]
    out: PathBuf,
    /// Do not show progress
    #[arg(long)]
    quiet: bool,
    /// On a terminal, also show the expectations that were never at stake, and the agent's file. Piped output always has them
    #[arg(long)]
    verbose: bool,
}

pub(super) fn tune(args: &TuneArgs, program: &Program, console: &mut Console) -> Exit {
    match ask(args, program, console) {
        Some((question, remarks)) => {
            answer(&question, remarks, args, console).unwrap_or_else(|exit| exit)
        }
        None => Exit::Input,
    }
}

fn answer(
    question: &Question,
    mut remarks: Vec<String>,
    args: &TuneArgs,
    console: &mut Console,
) -> Result<Exit, Exit> {
    let unwritable = |error: &dyn std::fmt::Display, console: &mut Console| {
        console.error(error.to_string());
        Exit::Failed
    };
    folder::check(&args.out).map_err(|error| unwritable(&error, console))?;
    let (spec, footprint) = (&question.subject.spec, question.space.footprint);
    let _watch = memory::admit(footprint, least_bytes(spec), console)?;
    let jobs = footprint.jobs(question.budget, args.jobs);
    jobs.limited.filter(|_| !args.quiet).into_iter().for_each(|it| console.error(it));
    let (name, runs) = (spec.root().name.clone(), question.budget);
    let total = spec.root().duration.saturating_mul(runs as u64);
    let todo = progress::Work { name, noun: progress::BUDGETED, runs, total };
    let stop = interrupt::listen("reporting the best settings so far");
    let work = |progress: &Progress| search(question, jobs.count, progress);
    let found = progress::shown_work(todo, args.quiet, &stop, work);
    let found = found.map_err(|error| {
        console.error(error.to_string());
        match error {
            TuneError::Scenario(_) => Exit::Input,
            TuneError::Run(_) | TuneError::Threads(_) => Exit::Failed,
        }
    })?;
    if found.runs == 0 {
        console.error("interrupted: no run finished, so there are no results");
        return Err(Exit::Failed);
    }
    remarks.extend(stop.load(Ordering::Relaxed).then(|| "The search was interrupted.".into()));
    remarks.extend(spec.root().bytes_note().map(|_| "Bytes are estimated from a sample.".into()));
    let tuning = Tuning { question, found, remarks, caveats: spec.caveats() };
    let written = write(&tuning, &args.typed.rerun(question), &args.out);
    let out = written.is_ok().then_some(args.out.as_path());
    console.rows(rows::rows(&tuning, out, args.verbose), args.verbose);
    written.map_err(|error| unwritable(&error, console))?;
    Ok(if tuning.standing() == Standing::Met { Exit::Met } else { Exit::Missed })
}

/// The scenario that the targets of the command line stand for. `None`: its problems have been printed.
fn of_targets(args: &TuneArgs, console: &mut Console) -> Option<Written> {
    if !args.sets.is_empty() {
        console.error("--set, --config-file and --config-dir change a scenario: name one, as in sim tune my.toml");
        return None;
    }
    let &TuneArgs { loss, latency, pauses, .. } = args;
    let targets = Targets { nodes: args.nodes?, loss, latency, pauses, wants: args.wants.clone() };
    let written = targets.write(args.confirm.into());
    written.map_err(|errors| console.errors(&TuneError::Scenario(errors).to_string())).ok()
}

/// The question, and remarks on how it came about. `None`: its problems have been printed.
fn ask(
    args: &TuneArgs,
    program: &Program,
    console: &mut Console,
) -> Option<(Question, Vec<String>)> {
    let (mut inputs, mut of_files) = (Vec::new(), None);
    let Written { subject, proof, confirmations, remarks } = if let Some(file) = &args.file {
        let files = args.sets.config.read(program, console)?;
        let text = program.library.read(file).map_err(|it| console.errors(&it.to_string())).ok()?;
        let Configured { spec, sets, account, .. } =
            announce(files.parse(&text, file, &args.sets.sets), console)?;
        inputs.extend(files.sources.iter().map(|it| it.path.clone()).chain([file.clone()]));
        of_files = account.and_then(|it| it.agent.parse().ok());
        let subject = Subject { text, file: file.clone(), sets, spec };
        Written { subject, proof: None, confirmations: args.confirm.into(), remarks: Vec::new() }
    } else {
        of_targets(args, console)?
    };
    let implied = of_files.or(subject.spec.has_servers().then_some(Agent::Consul));
    let agent = implied.or(args.agent).unwrap_or(Agent::Serf);
    let mut problems = Vec::new();
    if let Some(asked) = args.agent.filter(|it| *it != agent) {
        let reason = if of_files.is_some() { "configuration files are" } else { "servers are" };
        let (asked, agent) = (asked.name(), agent.name());
        problems
            .push(format!("--agent {asked}: the {reason} those of {agent}: leave the flag out"));
    }
    if subject.spec.expectations() == 0 {
        problems.push(format!(
            "{}: has no expectations, so there is nothing to tune for: add an [[expect]] block, such as figure = {{ name \
             = \"flaps\", at_most = 0 }}",
            subject.file.display()
        ));
    }
    let mut endangered = Vec::from_iter(inputs.into_iter().filter(|it| is_output(it, &args.out)));
    if endangered.is_empty() {
        endangered = foreign(&args.out);
    }
    problems.extend(endangered.iter().map(|it| {
        format!("{}: the search would replace this file: give another --out", it.display())
    }));
    let space = Space::new(&subject, agent, &args.vary).map_err(|all| problems.extend(all)).ok();
    problems.iter().for_each(|it| console.error(it));
    let mut configuration = Configuration::of(&subject, agent);
    if of_files.is_some() {
        configuration.keep_only(&args.sets.sets);
    }
    let question = Question {
        space: space.filter(|_| problems.is_empty())?,
        subject,
        configuration,
        plugin: program.plugin,
        seeds: args.seeds.0.clone(),
        confirmations,
        budget: usize::try_from(args.budget).unwrap_or(usize::MAX),
        is_of_targets: args.file.is_none(),
        proof,
    };
    Some((question, remarks))
}

/// Whether the search writes or removes this file.
fn is_output(input: &Path, out: &Path) -> bool {
    let Ok(input) = input.canonicalize() else { return false };
    [SCENARIO, AGENT].iter().any(|name| out.join(name).canonicalize().is_ok_and(|it| it == input))
}
