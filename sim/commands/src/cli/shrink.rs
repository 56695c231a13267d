//! `sim shrink`: the same broken invariant in a smaller scenario.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use clap::Args;
use uwasa_sim_base::{counted, folder, grouped};
use uwasa_sim_scenario::{Spec, format_duration};
use uwasa_sim_search::capsule::{Capsule, size};
use uwasa_sim_search::shrink::{Limits, Step, shrink_until as make_smaller};

use super::{Console, Exit, interrupt};
use crate::program::Program;

const LINE_PERIOD: Duration = Duration::from_secs(5);

const EXAMPLES: &str = "\
Examples:
  sim shrink reports/swarm/incarnation-17.capsule.toml
      writes reports/swarm/incarnation-17.small.toml
  sim shrink old.toml --out new.toml --runs 200
      stops after about 200 runs

Exit codes:
  0  a capsule was written
  1  the capsule's run does not violate its invariant in this build
  2  invalid input
  3  system error: the capsule could not be written, or threads could not be started
130  interrupted by Ctrl-C: the smallest capsule so far is written";

/// Arguments of `sim shrink`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ShrinkArgs {
    /// Capsule file
    #[arg(value_name = "CAPSULE")]
    file: PathBuf,
    /// Output file; by default next to the capsule
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Maximum number of runs
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    runs: Option<u32>,
    /// Parallel runs; defaults to all cores. Does not affect the result
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
}

pub(super) fn shrink(args: &ShrinkArgs, program: &Program, console: &mut Console) -> Exit {
    let capsule = match program.library.read(&args.file).map_err(|errors| errors.to_string()) {
        Ok(text) if Capsule::is_one(&text) => {
            Capsule::parse(&text).map_err(|error| format!("{}: {error}", args.file.display()))
        }
        Ok(_) => {
            Err(format!("{}: is not a capsule: create one with sim swarm", args.file.display()))
        }
        Err(error) => Err(error),
    };
    let capsule = match capsule {
        Ok(capsule) => capsule,
        Err(error) => {
            console.errors(&error);
            return Exit::Input;
        }
    };
    if let Ok(spec) = Spec::parse(&capsule.scenario, &args.file, &[]) {
        console.note_retired_keys(&spec);
    }
    let out = args.out.clone().unwrap_or_else(|| beside(&args.file));
    if out.is_dir() || out.to_string_lossy().ends_with(std::path::is_separator) {
        console.error(format!("--out {}: is a directory: name a file in it", out.display()));
        return Exit::Input;
    }
    let folder = out.parent().filter(|folder| *folder != Path::new("")).unwrap_or(Path::new("."));
    if let Err(error) = folder::check(folder) {
        console.error(error.to_string());
        return Exit::Failed;
    }
    if let Err(error) = super::start_threads(args.jobs) {
        console.error(format!("the worker threads could not be started: {error}"));
        return Exit::Failed;
    }
    let stop = interrupt::listen("writing the smallest capsule so far");
    let smaller = match smaller(&capsule, args.runs, false, &stop, program, console) {
        Ok(smaller) => smaller,
        Err(error) => {
            console.error(format!("{}: {error}", args.file.display()));
            return Exit::Missed;
        }
    };
    if let Err(error) = write(&out, &smaller) {
        console.error(error);
        return Exit::Failed;
    }
    console.line(format!("capsule: {}", out.display()));
    console.line(format!("replay:  {}", Capsule::replay_command(&out)));
    Exit::Met
}

/// `x.capsule.toml` becomes `x.small.toml`.
fn beside(file: &Path) -> PathBuf {
    let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let stem = name.trim_end_matches(".toml").trim_end_matches(".capsule").to_owned();
    file.with_file_name(format!("{}.small.toml", stem.trim_end_matches(".small")))
}

/// Makes a capsule smaller, with progress on standard error.
pub(super) fn smaller(
    capsule: &Capsule,
    runs: Option<u32>,
    quiet: bool,
    stop: &AtomicBool,
    program: &Program,
    console: &mut Console,
) -> Result<Capsule, String> {
    let limits = runs.map_or_else(Limits::default, |runs| Limits {
        runs: usize::try_from(runs).unwrap_or(usize::MAX),
    });
    let mut last = Instant::now();
    let mut latest = None;
    let result =
        make_smaller(program.with_model, program.commit, capsule, limits, stop, &mut |step| {
            latest = Some(step);
            if !quiet && last.elapsed() >= LINE_PERIOD {
                last = Instant::now();
                console.error(format!("      shrinking: {}", words(step)));
            }
        });
    let smaller = result.map_err(|error| error.to_string())?;
    if !quiet {
        let end = size(&smaller.scenario).map_or_else(String::new, |(nodes, faults, duration)| {
            let runs = latest.map_or(1, |step| step.runs);
            words(Step { runs, nodes, faults, duration })
        });
        let spec = Spec::parse(&smaller.scenario, Path::new("capsule.toml"), &[]).ok();
        let servers = spec
            .as_ref()
            .and_then(|it| it.root().servers())
            .map_or_else(String::new, |it| format!("; {}", counted(it.count as usize, "server")));
        console.line(format!("      smallest: {end}{servers}"));
        console.line(format!("      {}", smaller.text));
    }
    Ok(smaller)
}

fn words(step: Step) -> String {
    format!(
        "{}, {}, {} of virtual time, after {} runs",
        counted(step.nodes, "node"),
        counted(step.faults, "fault"),
        format_duration(step.duration),
        grouped(step.runs as u64)
    )
}

/// Writes a capsule, and its folder.
pub(super) fn write(file: &Path, capsule: &Capsule) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("{}: cannot be written: {error}", file.display());
    if let Some(folder) = file.parent() {
        std::fs::create_dir_all(folder).map_err(failed)?;
    }
    std::fs::write(file, capsule.render()).map_err(failed)
}
