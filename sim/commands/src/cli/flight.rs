//! `sim replay` of a flight recording.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use uwasa_core::recording::{RING_BYTES_MAX, Recording, is_recording};
use uwasa_core::text::shown;
use uwasa_sim_base::{counted, grouped, input};
use uwasa_sim_engine::results::history::Document;
use uwasa_sim_report::flight::{self, Summary};

use super::{Console, Exit};
use crate::search::swarm::trial::caught;

/// Most members that the terminal lists.
const LISTED_MAX: usize = 20;

/// Whether `path` is a regular file that begins like a recording. A pipe can be read only once, and is taken for a scenario.
pub(super) fn is_one(path: &Path) -> bool {
    let mut start = Vec::new();
    path.is_file()
        && File::open(path).and_then(|file| file.take(16).read_to_end(&mut start)).is_ok()
        && is_recording(&start)
}

/// Whether a file that is no recording is no text either.
pub(super) fn is_other_binary(path: &Path) -> bool {
    path.is_file() && matches!(input::text(path), Err(input::InputError::Encoding(_)))
}

/// Replays the recording, and writes its report into a directory in `out`.
pub(super) fn replay(file: &Path, out: &Path, console: &mut Console) -> Exit {
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    let replayed = input::bytes(file, RING_BYTES_MAX as u64).map_err(|error| error.to_string()).and_then(|bytes| {
        let recording = Recording::read(&bytes).map_err(|error| error.to_string())?;
        let replayed = caught(|| recording.replay())
            .map_err(|panic| format!("the core panicked ({panic}): if the file was not altered, report this bug with it"))?
            .map_err(|error| error.to_string())?;
        let history = Document::of_replay(&name, &replayed);
        Ok((Summary::new(&recording, &replayed, &history), history))
    });
    let (summary, history) = match replayed {
        Ok(replayed) => replayed,
        Err(error) => {
            console.error(format!("{}: cannot be replayed: {error}", file.display()));
            return Exit::Input;
        }
    };
    print(file, &summary, console);
    let out = out.join(&*name);
    if let Err(error) = flight::write(&summary, &history, &out) {
        console.error(error.to_string());
        return Exit::Failed;
    }
    console.line(row("report", &out.join("report.html").display().to_string()));
    if summary.divergences.is_empty() { Exit::Met } else { Exit::Missed }
}

fn row(label: &str, text: &str) -> String {
    format!("  {label:<16} {}", shown(text, ""))
}

fn print(file: &Path, summary: &Summary, console: &mut Console) {
    console.line(format!("{}: flight recording of {}", file.display(), shown(&summary.node, "")));
    let secrets = if summary.has_secrets { "with" } else { "without" };
    console.line(row(
        "recorded",
        &format!("{} from {}, {secrets} keys and payloads", summary.duration, summary.start),
    ));
    let checkpoints = counted(summary.checkpoints as usize, "checkpoint");
    let verdict = if summary.divergences.is_empty() { ": no divergence" } else { "" };
    console.line(row(
        "replayed",
        &format!("{} inputs from {checkpoints}{verdict}", grouped(summary.inputs)),
    ));
    if summary.gaps > 0 {
        let gaps = counted(summary.gaps as usize, "gap");
        console.line(row(
            "missing",
            &format!("{gaps} of lost or damaged frames, each up to the next checkpoint"),
        ));
    }
    if summary.is_truncated {
        console.line(row("truncated", "the file ends inside a frame: copy it again for the rest"));
    }
    for divergence in &summary.divergences {
        console.line(row("DIVERGED", divergence));
    }
    if !summary.divergences.is_empty() {
        console.line(row(
            "",
            "that is a bug, unless the agent was of another version than this simulator",
        ));
    }
    for member in summary.members.iter().take(LISTED_MAX) {
        let verdict = member.explained.map(|at| &member.changes[at]);
        let verdict = verdict.map_or(String::new(), |it| format!("{} at {}, ", it.text, it.time));
        let text = format!("{verdict}{} at the end. {}", member.view.as_str(), member.summary);
        console.line(row(&shown(&member.subject, ""), &text));
    }
    if let Some(more) = summary.members.len().checked_sub(LISTED_MAX).filter(|more| *more > 0) {
        console.line(row("", &format!("and {more} more in the report")));
    }
}
