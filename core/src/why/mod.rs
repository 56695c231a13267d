//! Why a node holds its view of a member.
//!
//! An agent passes the effects of every input to its [`Evidence`], and asks that for an [`Explanation`]. The simulator knows
//! every node and packet, and so has longer chains of causes; both use the same [`phrase`]s and [`layout`].
//!
//! A flight recording stores the same evidence (`conclusions.rs`), and its reader asks an [`Account`].
//!
//! Only the gathering of evidence runs for every input. All functions that store or explain it are `#[inline]`, so that the crate
//! which calls them compiles them. See docs/internals/build-time.md.

mod account;
mod case;
mod conclusions;
mod diagnosis;
mod episode;
mod evidence;
mod explain;
mod link;
mod observer;
pub mod phrase;
mod timeline;
mod writer;

use serde::{Deserialize, Serialize};

pub use account::Account;
pub(crate) use conclusions::{Conclusions, Dated, Witness};
pub use diagnosis::Diagnosis;
pub use evidence::{Evidence, Source};
pub(crate) use explain::NOT_AT_THAT_TIME;
pub use writer::Observation;

use crate::base::text::shown;
use crate::trace::{MemberState, MemberStatus};

/// A node's view of a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum View {
    /// No record.
    Unknown,
    /// It answers.
    Alive,
    /// It is suspected.
    Suspect,
    /// It was declared dead.
    Failed,
    /// It has announced its leave.
    Leaving,
    /// It has left, or was forced out.
    Left,
}

impl View {
    /// The view that a Serf status and a SWIM state make together.
    #[must_use]
    pub const fn of(status: Option<MemberStatus>, state: Option<MemberState>) -> Self {
        match (status, state) {
            (Some(MemberStatus::Left), _) | (None, Some(MemberState::Left)) => Self::Left,
            (Some(MemberStatus::Failed), _) | (None, Some(MemberState::Dead)) => Self::Failed,
            (_, Some(MemberState::Suspect)) => Self::Suspect,
            (Some(MemberStatus::Leaving), _) => Self::Leaving,
            (Some(MemberStatus::Alive), _) | (None, Some(MemberState::Alive)) => Self::Alive,
            (None, None) => Self::Unknown,
        }
    }

    /// Its name in output.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        ["unknown", "alive", "suspect", "failed", "leaving", "left"][self as usize]
    }

    /// Whether it is a verdict against the member.
    const fn is_against(self) -> bool {
        !matches!(self, Self::Unknown | Self::Alive)
    }
}

/// Something that happened, or a view, with its time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Line {
    /// The formatted time.
    pub time: String,
    /// The description.
    pub text: String,
}

/// A period in which a member was suspected, failed or gone. An incident of the observer itself is a series of accusations.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Incident {
    /// The formatted time of its start.
    pub time: String,
    /// The formatted time of its end; `None` while it lasts.
    pub until: Option<String>,
    /// The gravest view.
    pub verdict: View,
    /// The most likely cause.
    pub cause: Diagnosis,
    /// Whether the rest of the explanation is about this incident.
    pub is_explained: bool,
}

/// A node's view of one member, and the evidence for it. Its JSON form is the output of `why -format=json`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Explanation {
    /// The node.
    pub observer: String,
    /// The member.
    pub subject: String,
    /// The current view.
    pub view: View,
    /// The most likely cause of the verdict or trouble that is explained.
    pub cause: Diagnosis,
    /// That cause as a sentence.
    pub summary: String,
    /// The changes of the view that are remembered, oldest first.
    pub changes: Vec<Line>,
    /// Index of the change that is explained.
    pub explained: Option<usize>,
    /// The evidence, oldest first.
    pub evidence: Vec<Line>,
    /// The member's incidents, oldest first. Agents before 0.3.0 list none.
    #[serde(default)]
    pub incidents: Vec<Incident>,
    /// Sentences about what the answer lacks.
    #[serde(default)]
    pub notes: Vec<String>,
}

impl Explanation {
    /// The text for a terminal.
    #[inline]
    #[must_use]
    pub fn text(&self) -> String {
        let text =
            layout((&self.observer, &self.subject), &self.changes, self.explained, &self.evidence);
        let gap = if self.evidence.is_empty() { "" } else { "\n" };
        let (subject, summary) = (shown(&self.subject, ""), shown(&self.summary, ""));
        let notes = String::from_iter(self.notes.iter().map(|it| format!("{}\n", shown(it, ""))));
        let (incidents, view) = (self.incidents_text(), self.view.as_str());
        format!("{incidents}{text}{gap}{notes}{subject} is {view} now. {summary}\n")
    }

    /// Whether an agent before 0.3.0 has answered. It ignores the time in a question, and explains the latest incident.
    #[inline]
    #[must_use]
    pub fn is_of_older_agent(&self) -> bool {
        self.incidents.is_empty() && self.explained.is_some() && self.subject != self.observer
    }

    #[inline]
    fn incidents_text(&self) -> String {
        let times = self.incidents.iter().flat_map(|it| it.until.iter().chain([&it.time]));
        let width = times.map(String::len).max().unwrap_or(0);
        let row = |it: &Incident| {
            let (time, until) =
                (shown(&it.time, ""), shown(it.until.as_deref().unwrap_or("now"), ""));
            let (verdict, cause) = (it.verdict.as_str(), it.cause.as_str());
            format!("  {time:>width$} to {until:width$}  {verdict:7}  {cause}\n")
        };
        if self.incidents.is_empty() {
            return String::new();
        }
        let rows = String::from_iter(self.incidents.iter().map(row));
        format!("Incidents of {}:\n{rows}\n", shown(&self.subject, ""))
    }
}

/// Lays out an observer's successive views of a subject, marks the one that is explained, and lists its causes.
#[inline]
#[must_use]
pub fn layout(
    (observer, subject): (&str, &str),
    changes: &[Line],
    explained: Option<usize>,
    causes: &[Line],
) -> String {
    let row = |line: &Line, mark: &str| {
        format!("  {:>10}  {}{mark}\n", shown(&line.time, ""), shown(&line.text, ""))
    };
    let mut text = format!("{}’s view of {}:\n", shown(observer, ""), shown(subject, ""));
    for (index, change) in changes.iter().enumerate() {
        text.push_str(&row(change, if Some(index) == explained { "   <- why?" } else { "" }));
    }
    text.push('\n');
    text.extend(causes.iter().map(|line| row(line, "")));
    text
}
