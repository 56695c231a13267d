//! `sim replay`: one seed again, looked at closely; or a capsule, to see its broken invariant again.

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use uwasa_sim_base::counted;
use uwasa_sim_report::terminal;
use uwasa_sim_scenario::{Nanos, Spec, format_duration};
use uwasa_sim_search::capsule::Capsule;
use uwasa_sim_search::swarm::trial::{REPLAY, Trial};

use super::simulate::Batch;
use super::{Console, Exit, Sets, config_flags, flight};
use crate::program::Program;

/// What it means that a capsule passes with another trace hash.
const OTHER_RUN: [&str; 2] = [
    "a capsule runs under today's rules, and any change of them changes the run, so this alone does not show a fix:",
    "copy the scenario to a file, and try many seeds with sim run FILE --seeds 200 --model",
];

/// Arguments of `sim replay`.
#[derive(Debug, Args)]
pub(super) struct ReplayArgs {
    /// Scenario file, a capsule that `sim swarm` wrote, or the file of an agent's -flight-recorder
    #[arg(value_name = "FILE")]
    pub(super) file: PathBuf,
    /// The seed to run; a capsule has its own
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Only for a flight recording: its report goes to DIR/<name>/ [default: reports]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Also check the invariant `protocol`, as `sim run --model` does. A capsule always checks it
    #[arg(long)]
    pub(super) model: bool,
    #[command(flatten)]
    pub(super) sets: Sets,
}

pub(super) fn replay(args: &ReplayArgs, program: &Program, console: &mut Console) -> Exit {
    if flight::is_one(&args.file) {
        if args.seed.is_some() || !args.sets.is_empty() {
            console.error("a flight recording has its own settings: leave out --seed, --set and --config-file");
            return Exit::Input;
        }
        return flight::replay(
            &args.file,
            args.out.as_deref().unwrap_or("reports".as_ref()),
            console,
        );
    }
    // Read once: a pipe has no second time.
    let text = match program.library.read(&args.file) {
        Ok(text) => text,
        Err(errors) if flight::is_other_binary(&args.file) => {
            console.errors(&errors.to_string());
            console.error(format!(
                "{}: is neither text nor a flight recording: specify a scenario, a capsule or the file of -flight-recorder, uncompressed",
                args.file.display()
            ));
            return Exit::Input;
        }
        Err(errors) => {
            console.errors(&errors.to_string());
            return Exit::Input;
        }
    };
    if text.is_empty() {
        console.error(format!("{}: is empty: copy it again", args.file.display()));
        return Exit::Input;
    }
    if args.out.is_some() {
        console.error("--out is for flight recordings: for the report of one seed, use sim run FILE --seeds S..S");
        return Exit::Input;
    }
    if Capsule::is_one(&text) {
        return match Capsule::parse(&text) {
            Ok(capsule) => replay_capsule(args, &capsule, program, console),
            Err(error) => {
                console.errors(&format!("{}: {error}", args.file.display()));
                Exit::Input
            }
        };
    }
    let Some(config) = args.sets.config.read(program, console) else { return Exit::Input };
    match config_flags::announce(config.parse(&text, &args.file, &args.sets.sets), console) {
        Some(configured) => replay_seed(args, &configured.spec, program, console),
        None => Exit::Input,
    }
}

fn replay_seed(args: &ReplayArgs, spec: &Spec, program: &Program, console: &mut Console) -> Exit {
    let Some(seed) = args.seed else {
        console.error(format!(
            "{}: is a scenario, not a capsule, so it needs a seed: add --seed {}",
            args.file.display(),
            spec.root().seeds.first().unwrap_or(&1)
        ));
        return Exit::Input;
    };
    // One seed cannot be finished in part: Ctrl-C ends the process.
    let batch = Batch {
        plugin: program.plugin_for(args.model),
        jobs: None,
        history: None,
        quiet: false,
        stop: &Arc::default(),
    };
    match batch.summary(spec, &[seed], console) {
        Ok(summary) => {
            console.rows(terminal::of_seed(&summary, console.width().unwrap_or(usize::MAX)), true);
            if summary.has_no_miss() { Exit::Met } else { Exit::Missed }
        }
        Err(exit) => exit,
    }
}

/// Runs a capsule and compares. A broken invariant is what it is for, and yet exits with 1, as every failure does.
fn replay_capsule(
    args: &ReplayArgs,
    capsule: &Capsule,
    program: &Program,
    console: &mut Console,
) -> Exit {
    if args.seed.is_some_and(|seed| seed != capsule.seed) || !args.sets.is_empty() {
        console.error(format!(
            "{}: a capsule has its own seed and settings: leave out --seed, --set and --config-file, or copy its scenario to a file",
            args.file.display()
        ));
        return Exit::Input;
    }
    let spec = match Spec::parse(&capsule.scenario, &args.file, &[]) {
        Ok(spec) => spec,
        Err(errors) => {
            console.error("the scenario in the capsule is invalid:");
            console.errors(&errors.to_string());
            return Exit::Input;
        }
    };
    console.note_retired_keys(&spec);
    let (scenario, trial) = (
        spec.root(),
        Trial::of(&spec, program.with_model, capsule.seed, capsule.invariant == REPLAY),
    );
    let row = |label: &str, text: &str| format!("  {label:<16} {text}");
    console.line(format!("{}: {}", args.file.display(), scenario.title));
    let size = format!(
        "{}, {} of virtual time, seed {}",
        counted(spec.members_len(), "node"),
        format_duration(scenario.duration),
        capsule.seed
    );
    console.line(row("scenario", &size));
    console.line(row("commit", &commits(capsule, program.commit)));
    console.line(row("trace hash", &hashes(capsule.hash, trial.hash())));
    for (label, text) in verdicts(capsule, &trial) {
        console.line(row(label, &text));
    }
    let is_other_run = capsule.hash.is_some() && capsule.hash != trial.hash();
    if is_other_run && trial.failure(&capsule.invariant).is_none() {
        console.line(row("note", OTHER_RUN[0]));
        console.line(row("", OTHER_RUN[1]));
    }
    if trial.failures.is_empty() { Exit::Met } else { Exit::Missed }
}

/// Compares this build's commit with the capsule's. Two unknown commits need not be the same.
fn commits(capsule: &Capsule, here: &str) -> String {
    let Capsule { version, commit, .. } = capsule;
    if here != "unknown" && commit == here && version == env!("CARGO_PKG_VERSION") {
        format!("{here}, the same")
    } else {
        format!("{here} here; the capsule is from version {version}, commit {commit}")
    }
}

fn hashes(expected: Option<u64>, found: Option<u64>) -> String {
    let word =
        |hash: Option<u64>| hash.map_or("none (panic)".into(), |hash| format!("{hash:016x}"));
    if expected == found {
        format!("{}, the same", word(found))
    } else {
        format!("{} here, but {} in the capsule: the runs differ", word(found), word(expected))
    }
}

/// What was broken then and now.
fn verdicts(capsule: &Capsule, trial: &Trial) -> Vec<(&'static str, String)> {
    let told = |at: Nanos, text: &str| format!("at {}: {text}", format_duration(at));
    let mut rows = Vec::new();
    match trial.failure(&capsule.invariant) {
        Some(now) => {
            // The wording of a violation differs between versions; an equal trace hash proves an equal run.
            let same_run = capsule.hash.is_some() && capsule.hash == trial.hash();
            let same =
                (same_run || now.text == capsule.text) && format_duration(now.at) == capsule.at;
            let how = if same { ", as in the capsule" } else { ", but differently" };
            rows.push(("violated again", format!("{}{how}", capsule.invariant)));
            rows.push(("", told(now.at, &now.text)));
            if !same {
                rows.push(("in the capsule", format!("at {}: {}", capsule.at, capsule.text)));
            }
        }
        None => {
            rows.push(("not violated", format!("{} holds here", capsule.invariant)));
            rows.push(("in the capsule", format!("at {}: {}", capsule.at, capsule.text)));
        }
    }
    let others = trial.failures.iter().filter(|failure| failure.invariant != capsule.invariant);
    rows.extend(
        others.map(|it| ("also violated", format!("{}, {}", it.invariant, told(it.at, &it.text)))),
    );
    rows
}

#[cfg(test)]
mod tests {
    use uwasa_sim_search::swarm::trial::{Failure, run_text};

    use super::*;

    const SCENARIO: &str = "title = \"Two\"\nnodes = 2\nduration = \"1s\"\n";

    fn failure(text: &str) -> Failure {
        Failure { invariant: "calm".into(), at: 500_000_000, text: text.into() }
    }

    #[test]
    fn unknown_commits_are_not_reported_as_the_same() {
        let from = |commit: &str| Capsule {
            commit: commit.into(),
            ..Capsule::new(SCENARIO, 1, None, &failure(""), "unknown")
        };
        assert_eq!(commits(&from("abc"), "abc"), "abc, the same");
        for (there, here) in [("unknown", "unknown"), ("abc", "unknown"), ("abc", "def")] {
            let text = commits(&from(there), here);
            assert!(text.starts_with(&format!("{here} here; ")) && text.ends_with(there), "{text}");
        }
    }

    #[test]
    fn a_reworded_violation_of_the_same_run_matches_its_capsule() {
        let mut trial = run_text(SCENARIO, None, 1, "calm").expect("a valid scenario");
        trial.failures.push(failure("new wording"));
        let verdict = |hash| {
            let capsule = Capsule::new(SCENARIO, 1, hash, &failure("old wording"), "unknown");
            verdicts(&capsule, &trial).remove(0).1
        };
        assert_eq!(verdict(trial.hash()), "calm, as in the capsule");
        assert_eq!(verdict(trial.hash().map(|hash| !hash)), "calm, but differently");
    }
}
