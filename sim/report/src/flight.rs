//! The report of a replayed flight recording: `report.html`, `history.json.gz` and `replay.json`.

use std::path::{Path, PathBuf};

use serde::Serialize;
use uwasa_core::recording::{Recording, Replayed};
use uwasa_core::time::Instant;
use uwasa_core::why::{Diagnosis, Explanation};
use uwasa_sim_base::{counted, folder, micros_text};
use uwasa_sim_engine::results::history::document::{self, Document};

use super::markup::Page;
use super::{ReportError, is_ours, see};

/// Name of the summary in the directory of the report.
pub(super) const FILE: &str = "replay.json";
/// Version of its format.
const FORMAT: u32 = 1;

/// The content of `FILE`.
#[derive(Debug, Serialize)]
pub struct Summary {
    format: u32,
    pub node: String,
    /// Unix time of the first checkpoint, from which all other times count.
    start_unix_ms: u64,
    pub start: String,
    pub duration: String,
    pub has_secrets: bool,
    pub inputs: u64,
    pub checkpoints: u32,
    pub gaps: u32,
    /// The file ends inside a frame.
    pub is_truncated: bool,
    pub divergences: Vec<String>,
    /// The members with a verdict or trouble.
    pub members: Vec<Explanation>,
}

impl Summary {
    pub fn new(recording: &Recording<'_>, replayed: &Replayed, history: &Document) -> Self {
        let Replayed { node, pool, evidence, start, .. } = replayed;
        let clock = |at: Instant| micros_text(at.nanos_since(*start) / 1_000);
        let explained =
            history.names.iter().filter_map(|name| evidence.explain(node, pool, name, &clock));
        let start_unix_ms =
            recording.origin_unix_nanos().saturating_add(start.as_nanos()) / 1_000_000;
        let divergences = replayed.divergences.iter();
        Self {
            format: FORMAT,
            node: pool.name(node.id()).to_owned(),
            start_unix_ms,
            start: utc(start_unix_ms),
            duration: clock(replayed.end),
            has_secrets: recording.has_secrets(),
            inputs: replayed.inputs,
            checkpoints: replayed.checkpoints,
            gaps: replayed.gaps,
            is_truncated: recording.is_truncated(),
            divergences: divergences
                .map(|it| format!("input {} at {}: {}", it.number, clock(it.at), it.input))
                .collect(),
            members: explained.filter(|it| it.cause != Diagnosis::None).collect(),
        }
    }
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
    let Summary { start, duration, inputs, divergences, members, .. } = summary;
    page.element(
        "p",
        &format!("{duration} from {start}, {inputs} inputs. All times count from that start."),
    );
    if summary.is_truncated {
        page.element("p", "The file ends inside a frame, so its last inputs are missing.");
    }
    if divergences.is_empty() {
        page.raw("<p><span class=\"tag pass\">PASS</span> The replay reaches the same verdicts as the agent did.</p>\n");
    }
    for divergence in divergences {
        page.raw("<p><span class=\"tag miss\">DIVERGED</span> ");
        page.element("span", divergence);
        page.raw("</p>\n");
    }
    page.fold("Verdicts", &counted(members.len(), "member"), true, |page| {
        let row = |it: &Explanation| {
            let verdict = it.explained.map_or(String::new(), |at| {
                format!("{} at {}", it.changes[at].text, it.changes[at].time)
            });
            vec![it.subject.clone(), verdict, it.view.as_str().to_owned(), it.summary.clone()]
        };
        if members.is_empty() {
            page.element("p class=\"none\"", "No member was suspected or lost a probe.");
        } else {
            page.table(
                &["Member", "Last verdict", "At the end", "Cause"],
                &members.iter().map(row).collect::<Vec<_>>(),
            );
        }
    });
    page.fold("Evidence", "for each of these members", members.len() <= 3, |page| {
        members.iter().for_each(|it| page.element("pre", &it.text()));
    });
    page.raw(see::section(&see::Recorded { document: history, packed: &packed }));
    let files = [
        ("report.html".to_owned(), page.finish().into_bytes()),
        (document::FILE.to_owned(), packed),
        (FILE.to_owned(), (serde_json::to_string_pretty(summary)? + "\n").into_bytes()),
    ];
    Ok(folder::exchange(out, &files, &|name| is_ours(name) || name == "summary.json")?)
}
