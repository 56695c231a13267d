//! Compares two agent programs as whole processes.

mod agent;
mod chart;
mod cluster;
mod failure;
mod figures;
mod http;
mod own;
mod pace;
#[cfg_attr(not(target_os = "linux"), path = "process_unsupported.rs")]
mod process;
mod progress;
mod report;
mod rpc;
mod sections;
mod server;
mod watch;
mod watches;

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use clap::{Parser, ValueEnum};

use crate::cluster::Place;
use crate::failure::Failure;
use crate::own::Own;
use crate::pace::Pace;
use crate::progress::Progress;
use crate::report::{Machine, Outcome, Program, Side, Trouble};
use crate::sections::{Bench, Section, Values};

/// Compares two agent programs as whole processes, in turns and in one run.
#[derive(Debug, Parser)]
#[command(name = "compare", version, after_help = EXIT_CODES)]
struct Cli {
    /// The program to measure
    a: PathBuf,
    /// The program it is compared with
    b: PathBuf,
    /// Names of the two programs in the report [default: Uwasa, and Consul or Serf]
    #[arg(long, num_args = 2, value_names = ["A", "B"], value_parser = name)]
    names: Vec<String>,
    /// Agents of a cluster
    #[arg(long, default_value_t = 52, value_parser = clap::value_parser!(u8).range(3..=250))]
    agents: u8,
    /// Times each program is measured
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
    /// Events of the flood
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(4..=100_000))]
    flood: Option<u32>,
    /// Only see that everything runs: one round, 5 agents, less than a minute
    #[arg(long, conflicts_with_all = ["agents", "rounds"])]
    quick: bool,
    /// Measure this section only; may be repeated
    #[arg(long, value_name = "SECTION")]
    only: Vec<Section>,
    /// Directory for report.md, ratios.svg and results.json
    #[arg(long, value_name = "DIR", default_value = OUT)]
    out: PathBuf,
}

/// Where the report goes.
const OUT: &str = "reports/compare";

const EXIT_CODES: &str = "\
Exit codes:
  0    measured
  2    the command line is wrong
  3    a section could not be measured, or the machine failed
  130  interrupted";

/// A name that needs no escaping in Markdown, SVG or a shell.
fn name(text: &str) -> Result<String, &'static str> {
    let is_plain =
        !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "-.".contains(c));
    is_plain.then(|| text.to_owned()).ok_or("use letters, digits, `-` and `.`")
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    match run(&cli) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(3),
        Err(failure) => {
            // A closed standard error changes nothing.
            let _closed = writeln!(std::io::stderr().lock(), "compare: {failure}");
            ExitCode::from(3)
        }
    }
}

/// Whether every section was measured.
fn run(cli: &Cli) -> Result<bool, Failure> {
    // Fails before any agent starts if processes cannot be measured here.
    process::threads(std::process::id())?;
    let mut programs = [program(&cli.a)?, program(&cli.b)?];
    let defaults = ["Uwasa", if programs[1].has_catalog() { "Consul" } else { "Serf" }];
    for (at, program) in programs.iter_mut().enumerate() {
        program.name = cli.names.get(at).map_or(defaults[at], String::as_str).to_owned();
    }
    let pace = match (cli.quick, programs[0].has_catalog()) {
        (true, _) => Pace::quick(),
        (false, true) => Pace::servers(cli.rounds.into()),
        (false, false) => Pace::full(cli.agents.into(), cli.rounds.into()),
    };
    let pace = Pace { flood: cli.flood.unwrap_or(pace.flood), ..pace };
    let home = tempfile::Builder::new()
        .prefix("compare-")
        .tempdir()
        .map_err(Failure::system("a directory for the agents"))?;
    let own = Own::default();
    own.end_all_on_interrupt(home.path())?;

    let mut outcome = Outcome {
        command: command(cli, programs[0].has_catalog()),
        programs,
        machine: machine(),
        load: Vec::new(),
        pace,
        values: BTreeMap::new(),
        troubles: Vec::new(),
    };
    let sections = sections(&cli.only, &outcome.programs[0]);
    let progress = Progress::new(pace.rounds * 2 * sections.len());
    let (a, b) = ((Side::A, &cli.a), (Side::B, &cli.b));
    for round in 0..pace.rounds {
        outcome.load.push(process::load());
        for (side, path) in if round % 2 == 0 { [a, b] } else { [b, a] } {
            let place = place(side, path, home.path(), round, &own)?;
            let mut bench = Bench::new(place, pace);
            let mut values = Values::default();
            for section in &sections {
                progress.step(&format!("round {}, {side:?}, {}", round + 1, section.name()));
                if let Err(failure) = section.measure(&mut bench, &mut values) {
                    let what = failure.to_string();
                    progress.say(&what);
                    let section = section.name();
                    outcome.troubles.push(Trouble { round: round + 1, side, section, what });
                }
            }
            outcome.add(side, values);
        }
    }
    progress.end();
    outcome.write(&cli.out)?;
    let text = format!("{}\nsee {}\n", outcome.table(), cli.out.display());
    std::io::stdout()
        .lock()
        .write_all(text.as_bytes())
        .map_err(Failure::system("standard output"))?;
    Ok(outcome.troubles.is_empty())
}

/// The chosen sections in their order; without a choice all that the program can be measured by.
fn sections(only: &[Section], program: &Program) -> Vec<Section> {
    let fits = |section: &Section| section.needs_catalog() == program.has_catalog();
    let all = Section::value_variants().iter().copied();
    all.filter(|section| if only.is_empty() { fits(section) } else { only.contains(section) })
        .collect()
}

/// The command that makes this report again.
fn command(cli: &Cli, has_catalog: bool) -> String {
    let size = match (cli.quick, has_catalog) {
        (true, _) => "--quick".to_owned(),
        (false, true) => format!("--rounds {}", cli.rounds),
        (false, false) => format!("--agents {} --rounds {}", cli.agents, cli.rounds),
    };
    let only = cli.only.iter().map(|section| format!(" --only {}", section.name()));
    let only: String = only.chain(cli.flood.map(|count| format!(" --flood {count}"))).collect();
    let out = match cli.out == Path::new(OUT) {
        true => String::new(),
        false => format!(" --out {}", cli.out.display()),
    };
    let names = match cli.names.is_empty() {
        true => String::new(),
        false => format!(" --names {}", cli.names.join(" ")),
    };
    format!("cargo compare {} {} {size}{names}{only}{out}", cli.a.display(), cli.b.display())
}

fn place(side: Side, path: &Path, home: &Path, round: usize, own: &Own) -> Result<Place, Failure> {
    let program = path.canonicalize().map_err(Failure::system(path.display().to_string()))?;
    let home = home.join(format!("{side:?}{round}"));
    // Two ranges of 127.0.0.0/8 by process, so that runs at the same time rarely meet; free ports settle the rest.
    let range = u8::try_from(std::process::id() % 60).unwrap_or_default();
    let net = 100 + 2 * range + u8::from(side == Side::B);
    Ok(Place { program, home, net, clusters: 0, own: own.clone() })
}

fn program(path: &Path) -> Result<Program, Failure> {
    let what = || Failure::system(path.display().to_string());
    let bytes = std::fs::metadata(path).map_err(what())?.len();
    let output = Command::new(path).arg("version").output().map_err(what())?;
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.lines().next().unwrap_or_default().to_owned();
    Ok(Program { name: String::new(), path: path.display().to_string(), version, bytes })
}

fn machine() -> Machine {
    let info = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = info.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    Machine {
        processor: model.map_or("unknown processor", |(_, name)| name).to_owned(),
        cores: std::thread::available_parallelism().map_or(1, usize::from),
        kernel: kernel.trim().to_owned(),
    }
}
