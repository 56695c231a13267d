//! What is wrong with a scenario: every problem at once, each with its place, key, rule and fix.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

use uwasa_core::collections::Order as _;
use uwasa_core::text::shown;

use crate::stand_ins::may_have_key;

/// Every problem of one scenario, ready to print: one message per line, in order of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScenarioErrors {
    /// The file, as it was named.
    pub file: PathBuf,
    /// One message per problem, at least one: `scenarios/x.toml:14:1: fault[2].partition: …`.
    pub messages: Vec<String>,
}

impl fmt::Display for ScenarioErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.messages.join("\n"))
    }
}

impl std::error::Error for ScenarioErrors {}

/// Where a value was written. Ordered as problems are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    /// In the file; both count from 1.
    Text {
        /// Line.
        line: usize,
        /// Column, in characters.
        column: usize,
    },
    /// By the `--set` with this index.
    Flag(usize),
}

impl Place {
    /// Line in the file; 0 for a value that came from the command line.
    pub(super) fn line(self) -> usize {
        match self {
            Self::Text { line, .. } => line,
            Self::Flag(_) => 0,
        }
    }
}

/// Turns byte offsets into places.
pub(super) struct Lines {
    starts: Vec<usize>,
}

impl Lines {
    pub(super) fn new(text: &str) -> Self {
        let breaks = text.bytes().enumerate().filter(|(_, byte)| *byte == b'\n');
        Self { starts: std::iter::once(0).chain(breaks.map(|(at, _)| at + 1)).collect() }
    }

    pub(super) fn place(&self, text: &str, offset: usize) -> Place {
        let line = self.starts.partition_point(|start| *start <= offset).max(1);
        let start = self.starts.get(line - 1).copied().unwrap_or(0);
        let column = text.get(start..offset).map_or(0, |before| before.chars().count()) + 1;
        Place::Text { line, column }
    }
}

/// A few blocks can make a problem for every node, and each is compared with all before it.
const PROBLEMS_MAX: usize = 1_000;

/// Collects problems while a document is read.
pub struct Problems<'a> {
    file: &'a Path,
    sets: &'a [String],
    found: Vec<(Place, String)>,
    omitted: usize,
    /// They are no problem, but the user is told of them.
    pub(super) retired_keys: BTreeSet<String>,
    /// Whether settings that the real agents do not have are problems too.
    pub(super) is_of_user: bool,
}

impl<'a> Problems<'a> {
    pub(super) fn new(file: &'a Path, sets: &'a [String]) -> Self {
        Self {
            file,
            sets,
            found: Vec::new(),
            omitted: 0,
            retired_keys: BTreeSet::new(),
            is_of_user: false,
        }
    }

    /// A problem of the value under `path`.
    pub(super) fn add(&mut self, place: Place, path: &str, text: impl fmt::Display) {
        if self.found.len() == PROBLEMS_MAX {
            self.omitted += 1;
            return;
        }
        let text = if path.is_empty() { text.to_string() } else { format!("{path}: {text}") };
        let is_same = |other| self.origin(other) == self.origin(place);
        if !self.found.iter().any(|(other, known)| *known == text && is_same(*other)) {
            self.found.push((place, text));
        }
    }

    fn origin(&self, place: Place) -> String {
        match place {
            Place::Text { line, column } => format!("{}:{line}:{column}", self.file.display()),
            Place::Flag(index) => format!("--set {}", self.set(index)),
        }
    }

    fn set(&self, index: usize) -> String {
        let set = self.sets.get(index).map_or("", String::as_str);
        // Errors end up in the logs of CI, so a value with a gossip key is left out.
        match set.split_once('=') {
            Some((path, value)) if may_have_key(value) => format!("{}=…", shortened(path)),
            Some(_) | None => shortened(set),
        }
    }

    /// How many so far.
    pub(super) const fn len(&self) -> usize {
        self.found.len() + self.omitted
    }

    pub(super) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// The messages in the order of the file, then those about changes. For a change that the user did not type after
    /// `--set`, `rename` returns the real origin from its index and text.
    pub fn messages(mut self, rename: &dyn Fn(usize, &str) -> Option<String>) -> Vec<Message> {
        self.found.order_by_key(|(place, _)| *place);
        if let Some(&(place, _)) = self.found.last().filter(|_| self.omitted > 0) {
            self.found.push((place, format!("only the first {PROBLEMS_MAX} problems are shown")));
        }
        let message = |(place, text): &(Place, String)| {
            let renamed =
                if let Place::Flag(at) = *place { rename(at, &self.set(at)) } else { None };
            let is_renamed = renamed.is_some();
            let origin = renamed.unwrap_or_else(|| self.origin(*place));
            Message { text: shown(&format!("{origin}: {text}"), "").into_owned(), is_renamed }
        };
        self.found.iter().map(message).collect()
    }

    /// The problem that was found first, without its place in the file.
    pub(super) fn first(&self) -> Option<String> {
        self.found.first().map(|(_, text)| text.clone())
    }

    /// The same as an error.
    pub(super) fn into_errors(
        self,
        rename: &dyn Fn(usize, &str) -> Option<String>,
    ) -> ScenarioErrors {
        let file = self.file.to_owned();
        ScenarioErrors {
            file,
            messages: self.messages(rename).into_iter().map(|it| it.text).collect(),
        }
    }
}

/// One problem, ready to print.
pub struct Message {
    pub text: String,
    /// Whether the caller supplied its origin.
    pub is_renamed: bool,
}

/// The text, or as much of it as one line of a message can take.
fn shortened(text: &str) -> String {
    const CHARS_MAX: usize = 120;
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text.into(),
    }
}

/// The candidate that `word` was most likely meant to be, if any is close.
pub(super) fn closest<'a>(
    word: &str,
    candidates: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let limit = match word.chars().count() {
        0..=2 => 1,
        3..=5 => 2,
        _ => 3,
    };
    candidates
        .into_iter()
        .map(|candidate| (strsim::osa_distance(word, candidate), candidate))
        .filter(|(distance, _)| *distance <= limit)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

/// `a, b or c`.
pub(super) fn one_of<T: fmt::Display>(choices: &[T]) -> String {
    match choices {
        [] => String::new(),
        [only] => only.to_string(),
        [most @ .., last] => {
            let most: Vec<String> = most.iter().map(ToString::to_string).collect();
            format!("{} or {last}", most.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_count_characters_not_bytes() {
        let text = "a = 1\nbµ = 2\n";
        let lines = Lines::new(text);
        assert_eq!(lines.place(text, 0), Place::Text { line: 1, column: 1 });
        assert_eq!(lines.place(text, 6), Place::Text { line: 2, column: 1 });
        assert_eq!(lines.place(text, 12), Place::Text { line: 2, column: 6 });
    }

    #[test]
    fn a_typo_finds_its_key_and_nonsense_finds_none() {
        let keys = ["duration", "nodes", "network"];
        assert_eq!(closest("durations", keys), Some("duration"));
        assert_eq!(closest("netwrok", keys), Some("network"));
        assert_eq!(closest("zebra", keys), None);
    }
}
