//! `sim replay` of a flight recording.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use uwasa_core::recording::{RING_BYTES_MAX, is_recording};
use uwasa_core::text::shown;
use uwasa_core::why::View;
use uwasa_sim_base::{counted, input};
use uwasa_sim_report::flight::{self, ONLY_LISTED, Summary};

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

/// Explains the recording, and writes its report into a directory in `out`.
pub(super) fn replay(file: &Path, out: &Path, console: &mut Console) -> Exit {
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    let bytes = input::bytes(file, RING_BYTES_MAX as u64).map_err(|error| error.to_string());
    let read =
        bytes.and_then(|bytes| flight::read(&name, &bytes).map_err(|error| error.to_string()));
    let (summary, history) = match read {
        Ok(read) => read,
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
    Exit::Met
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
    if summary.build.is_none() {
        console.line(row("only listed", ONLY_LISTED));
    }
    if summary.gaps > 0 {
        let gaps = counted(summary.gaps, "gap");
        console.line(row("missing", &format!("{gaps} of lost or damaged frames")));
    }
    if summary.is_truncated {
        console.line(row("truncated", "the file ends inside a frame: copy it again for the rest"));
    }
    let explained = summary.members.iter().map(|member| {
        let verdict = member.explained.map(|at| &member.changes[at]);
        let verdict = verdict.map_or(String::new(), |it| format!("{} at {}, ", it.text, it.time));
        let others =
            if member.incidents.len() > 1 { " The report lists its other incidents." } else { "" };
        let text =
            format!("{verdict}{} at the end. {}{others}", member.view.as_str(), member.summary);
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
