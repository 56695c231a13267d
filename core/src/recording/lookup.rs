//! Answers a question to a running agent from its recording and its memory.

use super::{Recorder, Recording};
use crate::base::time::Instant;
use crate::node::Node;
use crate::pool::Pool;
use crate::why::{Account, Dated, Explanation, NOT_AT_THAT_TIME};

const UNREADABLE: &str =
    "The flight recording cannot be read now, so incidents before the agent's start are missing.";
const FROM_MEMORY: &str =
    "The flight recording lacks evidence, so this answer comes from the agent's memory.";
const INCOMPLETE: &str =
    "The agent could not write all of its flight recording, so incidents may be missing.";

/// A question about one member, with all that its answer needs from the node. The file can therefore be read on another thread.
#[derive(Debug)]
pub struct Lookup {
    name: String,
    at: Option<u64>,
    present: Dated,
}

impl Lookup {
    /// Asks about the incident that is nearest to the Unix time `at` in nanoseconds, or else about the latest one.
    #[must_use]
    pub fn new(recorder: &Recorder, node: &Node, pool: &Pool, name: &str, at: Option<u64>) -> Self {
        Self { name: name.to_owned(), at, present: recorder.present(node, pool, name) }
    }

    /// What the recorder's file says; `None` if it cannot be read. `show` formats a Unix time in nanoseconds.
    #[inline]
    pub fn read(self, file: &[u8], show: &dyn Fn(u64) -> String) -> Option<Recorded> {
        let recording = Recording::read(file).ok()?;
        let mut account = recording.conclude(Account::of_member(&self.name)).ok()?;
        account.add(self.present, true)?;
        let clock = |at: Instant| show(account.wall(at));
        Some(Recorded(account.explain(&self.name, self.at, &clock)))
    }
}

/// What a recording says about a member, if it knows the name.
#[derive(Debug)]
pub struct Recorded(Option<Explanation>);

/// Chooses between the explanation from the agent's memory and that from its recording, which reaches further back. `is_complete`:
/// no write of this process was lost.
#[must_use]
pub fn answer(
    remembered: Option<Explanation>,
    recorded: Option<Recorded>,
    is_complete: bool,
) -> Option<Explanation> {
    let noted = |mut explanation: Explanation, note: &str| {
        explanation.notes.push(note.to_owned());
        explanation
    };
    let recorded = match recorded {
        None => return remembered.map(|it| noted(it, UNREADABLE)),
        Some(Recorded(None)) => return remembered,
        Some(Recorded(Some(recorded))) => recorded,
    };
    let has_incident = |it: &Explanation| {
        !it.incidents.is_empty() && !it.notes.iter().any(|note| note == NOT_AT_THAT_TIME)
    };
    Some(match remembered.filter(has_incident) {
        Some(remembered) if !is_complete || !has_incident(&recorded) => {
            noted(remembered, FROM_MEMORY)
        }
        _ if is_complete => recorded,
        _ => noted(recorded, INCOMPLETE),
    })
}
