//! The `sim` command: verbs and exit codes.

mod capsules;
mod ci;
mod compare;
mod config_flags;
pub mod console;
mod findings;
mod flight;
mod history_csv;
mod init;
pub mod interrupt;
pub mod lab;
mod list;
mod memory;
mod merge;
mod needs;
mod paint;
mod picture_flags;
pub mod play;
mod progress;
mod real;
mod rehearse;
mod replay;
mod run;
mod shrink;
pub mod simulate;
mod swarm;
mod sweep;
mod tune;
mod validate;
mod why;
mod wrap;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use uwasa_sim_scenario::config_files::Configured;

use self::config_flags::ConfigFlags;
use self::console::Console;
use crate::program::Program;

/// How a verb ended. Ordered from best to worst; several files give the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exit {
    /// Done, and every expectation met.
    Met = 0,
    /// An expectation was missed.
    Missed = 1,
    /// The input was wrong.
    Input = 2,
    /// The machine would not: a report that could not be written, memory or threads missing.
    Failed = 3,
    /// A real run says nothing, because the machine was too busy or the check of its history gave up. Any other failure takes precedence.
    Inconclusive = 4,
}

/// Deterministic cluster simulator: a scenario and a seed always give the same run.
#[derive(Debug, Parser)]
#[command(name = "sim", bin_name = "sim", version, after_help = AFTER_HELP, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    verb: Verb,
}

const AFTER_HELP: &str = "\
Further commands, each with its own --help: shrink, merge, and the lab's overlay, papers, audit.

To begin, write a scenario with `sim init`, and run it with `sim run cluster.toml`.
For a running cluster, use `sim init --members FILE`, and then `sim rehearse cluster.toml`.

Exit codes:
  0  success
  1  an expectation was missed, an invariant violated, or a snapshot differs
  2  invalid input
  3  system error, such as a full disk or too few threads
  4  a real run is inconclusive, for example because the machine was too busy
130  interrupted by Ctrl-C; finished results are kept";

// The help lists the everyday verbs in this order. `AFTER_HELP` names the hidden ones.
#[derive(Debug, Subcommand)]
enum Verb {
    /// Write a scenario: one to start from, a built-in one, or that of your running cluster
    Init(init::InitArgs),
    /// List the built-in and local scenarios by group, or those in a directory
    List(list::ListArgs),
    /// Run scenarios over their seeds and write a report for each
    Run(run::RunArgs),
    /// Explain one node's view of another, or a change of the Raft leader
    Why(why::WhyArgs),
    /// Play the usual incidents on your cluster, with Uwasa's and with HashiCorp's behaviour
    Rehearse(rehearse::RehearseArgs),
    /// Serve a page on which you watch and disturb a simulated cluster
    Play(play::PlayArgs),
    /// Run two scenarios over the same seeds and report the differences
    Compare(compare::CompareArgs),
    /// Run a scenario at every point of a grid; can be resumed and sharded
    Sweep(sweep::SweepArgs),
    /// Find settings with which a scenario meets its expectations, or that meet targets for detection and traffic
    Tune(tune::TuneArgs),
    /// Check scenario files without running them
    Validate(validate::ValidateArgs),
    /// Rerun one seed, a capsule or the flight recording of an agent
    Replay(replay::ReplayArgs),
    /// Run random scenarios, or your cluster with random faults, until an invariant is violated
    Swarm(swarm::SwarmArgs),
    /// Shrink a capsule to a smaller scenario that violates the same invariant
    #[command(hide = true)]
    Shrink(shrink::ShrinkArgs),
    /// Merge the shards of a sweep
    #[command(hide = true)]
    Merge(merge::MergeArgs),
    /// Plot measurements of real agents over simulated results
    #[command(hide = true)]
    Overlay(lab::OverlayArgs),
    /// Reproduce published experiments and compare the results
    #[command(hide = true)]
    Papers(lab::PapersArgs),
    /// Compare the gossip rules with Serf's, or score why or consul doctor, over random scenarios
    #[command(hide = true)]
    Audit(lab::AuditArgs),
}

/// `--set` and the configuration files, shared by the verbs that read scenarios.
#[derive(Clone, Debug, Args)]
pub struct Sets {
    /// Change a value of the scenario: network.loss=0.25, nodes=100, fault[0].at=20s
    #[arg(long = "set", value_name = "KEY=VALUE")]
    sets: Vec<String>,
    #[command(flatten)]
    config: ConfigFlags,
}

impl Sets {
    fn is_empty(&self) -> bool {
        self.sets.is_empty() && self.config.is_empty()
    }
}

/// The command line of this process.
pub struct Invocation {
    verb: Verb,
    program: &'static Program,
}

impl Invocation {
    /// # Errors
    /// The exit code, after the help, the version or a usage error has been printed.
    pub fn parse(program: &'static Program) -> Result<Self, ExitCode> {
        let version = format!("{} (commit {})", env!("CARGO_PKG_VERSION"), program.commit);
        let matches = Cli::command().long_version(&*version.leak()).try_get_matches();
        match matches.and_then(|it| Cli::from_arg_matches(&it)) {
            Ok(Cli { verb }) => Ok(Self { verb, program }),
            Err(error) => {
                // Help and version are no errors: clap knows the code. A closed pipe changes nothing.
                let code = u8::try_from(error.exit_code()).unwrap_or(2);
                let _closed = error.print();
                Err(ExitCode::from(code))
            }
        }
    }

    /// Runs the command. A program without the servers and the lab must ask [`Self::needs_whole_program`] first.
    pub fn run(self, play: Option<play::Play>, lab: Option<&lab::Lab>) -> ExitCode {
        let lab = || lab.expect("the whole program has the lab");
        let (program, mut console) = (self.program, Console::new());
        if matches!(&self.verb, Verb::Run(args) if !args.real.is_empty()) {
            match program.real.expect("the runner comes with the servers").isolate() {
                Ok(None) => {}
                Ok(Some(status)) => return ExitCode::from(status),
                Err(error) => {
                    console.error(error.to_string());
                    return ExitCode::from(Exit::Failed as u8);
                }
            }
        }
        let exit = match self.verb {
            Verb::Run(args) => run::run(&args, program, &mut console),
            Verb::Rehearse(args) => rehearse::rehearse(&args, program, &mut console),
            Verb::Play(args) => play.expect("the page comes with the servers")(&args, &mut console),
            Verb::Validate(args) => validate::validate(&args, program, &mut console),
            Verb::Init(args) => init::init(&args, program, &mut console),
            Verb::List(args) => list::list(&args, program, &mut console),
            Verb::Replay(args) => replay::replay(&args, program, &mut console),
            Verb::Why(args) => why::why(&args, program, &mut console),
            Verb::Swarm(args) => swarm::swarm(&args, program, lab(), &mut console),
            Verb::Shrink(args) => shrink::shrink(&args, program, &mut console),
            Verb::Overlay(args) => (lab().overlay)(&args, program, &mut console),
            Verb::Sweep(args) => sweep::sweep(&args, program, &mut console),
            Verb::Merge(args) => merge::merge(&args, &mut console),
            Verb::Compare(args) => compare::compare(&args, program, &mut console),
            Verb::Tune(args) => tune::tune(&args, program, &mut console),
            Verb::Audit(args) => (lab().audit)(&args, program, &mut console),
            Verb::Papers(args) => (lab().papers)(&args, program, &mut console),
        };
        let exit = exit.max(console.finish());
        ExitCode::from(interrupt::code().unwrap_or(exit as u8))
    }
}

/// Starts the threads of this process: so many, or one per core.
pub fn start_threads(jobs: Option<u16>) -> Result<(), rayon::ThreadPoolBuildError> {
    let jobs = jobs.map_or(0, usize::from);
    rayon::ThreadPoolBuilder::new().num_threads(jobs).build_global()
}

/// Loads every file and reports all problems of all of them; `None` if there are any.
fn load_all(
    files: &[PathBuf],
    sets: &Sets,
    program: &Program,
    console: &mut Console,
) -> Option<Vec<Configured>> {
    let config = sets.config.read(program, console)?;
    let loaded: Vec<_> = files.iter().map(|file| config.load(file, &sets.sets)).collect();
    for result in &loaded {
        match result {
            Ok(configured) => console.note_retired_keys(&configured.spec),
            Err(errors) => console.errors(&errors.to_string()),
        }
    }
    loaded.into_iter().collect::<Result<Vec<_>, _>>().ok()
}

/// Loads one file. Its problems, or what became of the keys of the configuration files, go to standard error.
pub fn load_one(
    file: &Path,
    sets: &Sets,
    program: &Program,
    console: &mut Console,
) -> Option<Configured> {
    let loaded = sets.config.read(program, console)?.load(file, &sets.sets);
    config_flags::announce(loaded, console)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_worst_exit_wins() {
        assert_eq!(Exit::Met.max(Exit::Missed).max(Exit::Input), Exit::Input);
    }
}
