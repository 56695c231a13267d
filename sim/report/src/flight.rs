//! The report of a replayed flight recording: `report.html`, `history.json.gz` and `replay.json`.

use std::path::{Path, PathBuf};

use serde::Serialize;
use uwasa_core::recording::{Recording, Replayed};
use uwasa_core::time::Instant;
use uwasa_core::why::{Diagnosis, Explanation, View};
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
    /// The release and commit of the agent; `None`: 0.1.7 or earlier.
    pub build: Option<String>,
    /// Whether the inputs were run again. Otherwise only the conclusions were read.
    pub is_replayed: bool,
    pub inputs: u64,
    pub checkpoints: u32,
    pub gaps: u32,
    /// The file ends inside a frame.
    pub is_truncated: bool,
    pub divergences: Vec<String>,
    /// The members with a verdict or trouble.
    pub members: Vec<Explanation>,
    /// The periods of a recording of format 1 that could not be replayed, and what it stores about them.
    pub listed_periods: Vec<Period>,
    pub listed: Vec<Listed>,
}

#[derive(Debug, Serialize)]
pub struct Period {
    pub from: String,
    pub until: String,
}

/// A member of a checkpoint, a received message about a member, or a failed connection.
#[derive(Debug, Serialize)]
pub struct Listed {
    pub time: String,
    pub subject: String,
    /// The state that the checkpoint holds or the message claims; `unknown` for a failed connection.
    pub view: View,
    pub text: String,
}

impl Summary {
    pub fn new(recording: &Recording<'_>, replayed: &Replayed, history: &Document) -> Self {
        let Replayed { account, listed_periods, listed, .. } = replayed;
        let (node, start) = (account.name(account.observer()), account.start());
        let clock = |at: Instant| micros_text(at.nanos_since(start) / 1_000);
        let explained = history.names.iter().filter_map(|name| account.explain(name, &clock));
        let periods = listed_periods.iter();
        let listed = listed.iter().map(|it| Listed {
            time: clock(it.at),
            subject: account.name(it.subject).to_owned(),
            view: it.view,
            text: format!("{node} {}", it.text),
        });
        let start_unix_ms =
            recording.origin_unix_nanos().saturating_add(start.as_nanos()) / 1_000_000;
        let divergences = replayed.divergences.iter();
        Self {
            format: FORMAT,
            node: node.to_owned(),
            start_unix_ms,
            start: utc(start_unix_ms),
            duration: clock(account.end()),
            has_secrets: recording.has_secrets(),
            build: recording.build(),
            is_replayed: replayed.restored.is_some() || !replayed.divergences.is_empty(),
            inputs: replayed.inputs,
            checkpoints: replayed.checkpoints,
            gaps: replayed.gaps,
            is_truncated: recording.is_truncated(),
            divergences: divergences
                .map(|it| format!("input {} at {}: {}", it.number, clock(it.at), it.input))
                .collect(),
            members: explained.filter(|it| it.cause != Diagnosis::None).collect(),
            listed_periods: periods
                .map(|it| Period { from: clock(it.from), until: clock(it.until) })
                .collect(),
            listed: listed.collect(),
        }
    }
}

/// `2026-12-26 13:00:01.250 UTC`.
fn utc(unix_ms: u64) -> String {
    let time = i64::try_from(unix_ms).ok().and_then(chrono::DateTime::from_timestamp_millis);
    time.map_or_else(|| "an invalid time".to_owned(), |it| it.format("%F %T%.3f UTC").to_string())
}

/// Says how much of the recording was replayed, and with which result.
fn describe_replay(summary: &Summary, page: &mut Page) {
    let Summary { divergences, listed_periods, .. } = summary;
    if summary.is_truncated {
        page.element("p", "The file ends inside a frame, so its last inputs are missing.");
    }
    for Period { from, until } in listed_periods {
        page.element("p", &format!("The period from {from} to {until} is only listed: the agent followed other gossip rules than this simulator."));
    }
    if !summary.is_replayed {
        page.element("p", "Another build wrote this recording, so the report shows its conclusions without a replay.");
    } else if divergences.is_empty() && listed_periods.is_empty() {
        page.raw("<p><span class=\"tag pass\">PASS</span> The replay reaches the same verdicts as the agent did.</p>\n");
    }
    for divergence in divergences {
        page.raw("<p><span class=\"tag miss\">DIVERGED</span> ");
        page.element("span", divergence);
        page.raw("</p>\n");
    }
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
    let Summary { start, duration, members, listed_periods, listed, .. } = summary;
    page.element("p", &format!("{duration} from {start}. All times count from that start."));
    describe_replay(summary, &mut page);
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
                if listed_periods.is_empty() {
                    "No member was suspected or lost a probe."
                } else {
                    "The replayed periods have no verdict."
                },
            );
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
    if !listed.is_empty() {
        page.fold(
            "Listed",
            "checkpoints, received messages and failed connections",
            false,
            |page| {
                let row = |it: &Listed| vec![it.time.clone(), it.subject.clone(), it.text.clone()];
                page.table(
                    &["Time", "Member", "Record"],
                    &listed.iter().map(row).collect::<Vec<_>>(),
                );
            },
        );
    }
    page.raw(see::section(&see::Recorded { document: history, packed: &packed }));
    let files = [
        ("report.html".to_owned(), page.finish().into_bytes()),
        (document::FILE.to_owned(), packed),
        (FILE.to_owned(), (serde_json::to_string_pretty(summary)? + "\n").into_bytes()),
    ];
    Ok(folder::exchange(out, &files, &|name| is_ours(name) || name == "summary.json")?)
}
