//! The report of a flight recording: `report.html`, `history.json.gz` and `replay.json`.

mod listing;

use std::path::{Path, PathBuf};

use serde::Serialize;
use uwasa_core::recording::{Recording, RecordingError};
use uwasa_core::time::Instant;
use uwasa_core::why::{Account, Diagnosis, Explanation, View};
use uwasa_sim_base::{counted, folder, micros_text};
use uwasa_sim_engine::results::history::document::{self, Document};
use uwasa_sim_engine::results::history::replayed::Recorded;

use self::listing::Listing;
use super::markup::Page;
use super::{ReportError, is_ours, see};

/// Name of the summary in the directory of the report.
pub(super) const FILE: &str = "replay.json";
/// Version of its format.
const FORMAT: u32 = 1;

/// What a report says about a recording of format 1.
pub const ONLY_LISTED: &str = "This recording holds only inputs, so its members, messages and failures are only listed. The sim of the agent's own release gives the causes.";

/// The content of `FILE`.
#[derive(Debug, Serialize)]
pub struct Summary {
    format: u32,
    pub node: String,
    /// Unix time of the oldest frame, from which all other times count.
    start_unix_ms: u64,
    pub start: String,
    pub duration: String,
    pub has_secrets: bool,
    /// The release and commit of the agent; `None`: 0.1.7 or earlier.
    pub build: Option<String>,
    pub gaps: usize,
    /// The file ends inside a frame.
    pub is_truncated: bool,
    /// Always empty. The manual of 0.2.0 shows a script that reads it.
    divergences: [String; 0],
    /// The members with a verdict or trouble.
    pub members: Vec<Explanation>,
    /// What a recording of format 1 stores about members.
    pub listed: Vec<Listed>,
}

/// A member of a checkpoint, a received message about a member, or a failure.
#[derive(Debug, Serialize)]
pub struct Listed {
    pub time: String,
    pub subject: String,
    /// The state that the checkpoint holds or the message claims; `unknown` for a failure.
    pub view: View,
    pub text: String,
}

impl Summary {
    fn new(recording: &Recording<'_>, node: &str, start_unix_nanos: u64, micros: u64) -> Self {
        let start_unix_ms = start_unix_nanos / 1_000_000;
        Self {
            format: FORMAT,
            node: node.to_owned(),
            start_unix_ms,
            start: utc(start_unix_ms),
            duration: micros_text(micros),
            has_secrets: recording.has_secrets(),
            build: recording.build(),
            gaps: recording.gaps(),
            is_truncated: recording.is_truncated(),
            divergences: [],
            members: Vec::new(),
            listed: Vec::new(),
        }
    }
}

/// The summary and the history of the recording `name`.
///
/// # Errors
/// The file is no recording, or has nothing that can be used.
pub fn read(name: &str, file: &[u8]) -> Result<(Summary, Document), RecordingError> {
    let recording = Recording::read(file)?;
    if recording.version() == 1 { list(name, &recording) } else { explain(name, &recording) }
}

fn explain(name: &str, recording: &Recording<'_>) -> Result<(Summary, Document), RecordingError> {
    let account = recording.conclude(Account::of_all())?;
    let (node, start) = (account.name(account.observer()), account.start());
    // The time of a suspension counts, but a wall clock that was set back must not turn the report's time back.
    let micros = |at: Instant| {
        account.wall(at).saturating_sub(account.wall(start)).max(at.nanos_since(start)) / 1_000
    };
    let clock = |at: Instant| micros_text(micros(at));
    let records = account.observations(&clock).into_iter().map(|it| Recorded {
        at: micros(it.at),
        subject: account.name(it.subject).to_owned(),
        view: it.view,
        text: it.text,
        is_listed: false,
    });
    let history = Document::of_recording(name, node, micros(account.end()), records.collect());
    let explained = history.names.iter().filter_map(|name| account.explain(name, None, &clock));
    let members = explained.filter(|it| it.cause != Diagnosis::None).collect();
    let summary = Summary::new(recording, node, account.wall(start), micros(account.end()));
    Ok((Summary { members, ..summary }, history))
}

fn list(name: &str, recording: &Recording<'_>) -> Result<(Summary, Document), RecordingError> {
    let Listing { node, start, duration, records, .. } = Listing::of(recording)?;
    let listed = records.iter().filter(|it| it.is_listed).map(|it| Listed {
        time: micros_text(it.at),
        subject: it.subject.clone(),
        view: it.view,
        text: format!("{node} {}", it.text),
    });
    let start = recording.origin_unix_nanos().saturating_add(start);
    let summary =
        Summary { listed: listed.collect(), ..Summary::new(recording, &node, start, duration) };
    let mut history = Document::of_recording(name, &node, duration, records);
    ONLY_LISTED.clone_into(&mut history.omitted);
    Ok((summary, history))
}

/// `2026-12-26 13:00:01.250 UTC`.
fn utc(unix_ms: u64) -> String {
    let time = i64::try_from(unix_ms).ok().and_then(chrono::DateTime::from_timestamp_millis);
    time.map_or_else(|| "an invalid time".to_owned(), |it| it.format("%F %T%.3f UTC").to_string())
}

/// Writes the report into `out`, and returns the files.
pub fn write(
    summary: &Summary,
    history: &Document,
    out: &Path,
) -> Result<Vec<PathBuf>, ReportError> {
    let packed = history.to_bytes()?;
    let mut page = Page::new(&format!("{} – replay report", history.scenario), see::STYLE);
    page.element("h1", &format!("Flight recording of {}", summary.node));
    let Summary { start, duration, members, listed, .. } = summary;
    page.element("p", &format!("{duration} from {start}. All times count from that start."));
    if summary.is_truncated {
        page.element("p", "The file ends inside a frame, so its end is missing.");
    }
    page.fold("Verdicts", &counted(members.len(), "member"), true, |page| {
        let row = |it: &Explanation| {
            let verdict = it.explained.map_or(String::new(), |at| {
                format!("{} at {}", it.changes[at].text, it.changes[at].time)
            });
            vec![it.subject.clone(), verdict, it.view.as_str().to_owned(), it.summary.clone()]
        };
        if members.is_empty() {
            page.element(
                "p class=\"none\"",
                if summary.build.is_some() { "No member was suspected." } else { ONLY_LISTED },
            );
        } else {
            page.table(
                &["Member", "Last verdict", "At the end", "Cause"],
                &members.iter().map(row).collect::<Vec<_>>(),
            );
        }
    });
    page.fold("Evidence", "for each of these members", members.len() <= 3, |page| {
        members.iter().for_each(|it| page.element("pre class=\"evidence\"", &it.text()));
    });
    if !listed.is_empty() {
        page.fold("Listed", "checkpoints, received messages and failures", false, |page| {
            let row = |it: &Listed| vec![it.time.clone(), it.subject.clone(), it.text.clone()];
            page.table(&["Time", "Member", "Record"], &listed.iter().map(row).collect::<Vec<_>>());
        });
    }
    page.raw(see::section(&see::Recorded { document: history, packed: &packed }));
    let files = [
        ("report.html".to_owned(), page.finish().into_bytes()),
        (document::FILE.to_owned(), packed),
        (FILE.to_owned(), (serde_json::to_string_pretty(summary)? + "\n").into_bytes()),
    ];
    Ok(folder::exchange(out, &files, &|name| is_ours(name) || name == "summary.json")?)
}
