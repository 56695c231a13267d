//! `sim replay` of a flight recording.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use uwasa_core::recording::{RING_BYTES_MAX, Recording, is_recording};
use uwasa_core::text::shown;
use uwasa_core::why::View;
use uwasa_sim_base::{counted, grouped, input};
use uwasa_sim_engine::results::history::Document;
use uwasa_sim_report::flight::{self, Summary};
use uwasa_sim_search::swarm::trial::caught;

use super::{Console, Exit};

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

/// Explains the recording, and writes its report into a directory in `out`. `commit` is the commit of this program.
pub(super) fn replay(file: &Path, out: &Path, commit: &str, console: &mut Console) -> Exit {
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    let replayed = input::bytes(file, RING_BYTES_MAX as u64).map_err(|error| error.to_string()).and_then(|bytes| {
        let recording = Recording::read(&bytes).map_err(|error| error.to_string())?;
        let replayed = caught(|| if recording.is_of_build(commit) { recording.replay() } else { recording.conclude() })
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
    let build = summary.build.as_deref().unwrap_or("0.1.7 or earlier");
    console.line(row("agent", build));
    let checkpoints = counted(summary.checkpoints as usize, "checkpoint");
    let is_equal = summary.divergences.is_empty() && summary.listed_periods.is_empty();
    let verdict = if is_equal { ": no divergence" } else { "" };
    console.line(if summary.is_replayed {
        row("replayed", &format!("{} inputs from {checkpoints}{verdict}", grouped(summary.inputs)))
    } else {
        row("read", &format!("the agent's conclusions from {checkpoints}; only a simulator of the same build replays the inputs"))
    });
    for period in &summary.listed_periods {
        let text = format!(
            "{} to {}: the agent followed other gossip rules than this simulator",
            period.from, period.until
        );
        console.line(row("only listed", &text));
    }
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
            "that is a bug, unless the agent was built from other sources than this simulator",
        ));
    }
    let explained = summary.members.iter().map(|member| {
        let verdict = member.explained.map(|at| &member.changes[at]);
        let verdict = verdict.map_or(String::new(), |it| format!("{} at {}, ", it.text, it.time));
        let text = format!("{verdict}{} at the end. {}", member.view.as_str(), member.summary);
        row(&shown(&member.subject, ""), &text)
    });
    print_some(explained.collect(), console);
    print_some(listed_verdicts(summary), console);
}

/// For each member, the first listed record of its gravest verdict.
fn listed_verdicts(summary: &Summary) -> Vec<String> {
    let mut verdicts = BTreeMap::new();
    for view in [View::Failed, View::Left, View::Leaving, View::Suspect] {
        for record in summary.listed.iter().filter(|it| it.view == view) {
            verdicts.entry(&record.subject).or_insert(record);
        }
    }
    let rows = verdicts
        .into_values()
        .map(|it| row(&shown(&it.subject, ""), &format!("listed at {}: {}", it.time, it.text)));
    rows.collect()
}

fn print_some(rows: Vec<String>, console: &mut Console) {
    let more = rows.len().saturating_sub(LISTED_MAX);
    rows.into_iter().take(LISTED_MAX).for_each(|row| console.line(row));
    if more > 0 {
        console.line(row("", &format!("and {more} more in the report")));
    }
}
