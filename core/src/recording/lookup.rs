//! Answers a question to a running agent from its recording and its memory.

use super::{Recorder, Recording};
use crate::base::time::Instant;
use crate::node::Node;
use crate::pool::Pool;
use crate::why::{Account, Dated, Explanation, NOT_AT_THAT_TIME};

const UNREADABLE: &str =
    "The flight recording cannot be read now, so incidents before the agent's start are missing.";
const FROM_MEMORY: &str = "The flight recording lacks evidence, so this answer comes from the agent's memory. Give a time for an incident before the agent's start.";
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
    #[inline]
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
        let is_before_start = self.at.is_some_and(|at| at < account.wall_of_restart());
        Some(Recorded {
            explanation: account.explain(&self.name, self.at, &clock),
            is_before_start,
        })
    }
}

/// What a recording says about a member.
#[derive(Debug)]
pub struct Recorded {
    /// `None` if it does not know the name.
    explanation: Option<Explanation>,
    /// The question is about a time that the agent's memory does not cover.
    is_before_start: bool,
}

/// Chooses between the explanation from the agent's memory and that from its recording, which reaches further back. `is_complete`:
/// no write of this process was lost.
#[inline]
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
    let Some(Recorded { explanation, is_before_start }) = recorded else {
        return remembered.map(|it| noted(it, UNREADABLE));
    };
    let Some(recorded) = explanation else { return remembered };
    let has_incident = |it: &Explanation| {
        !it.incidents.is_empty() && !it.notes.iter().any(|note| note == NOT_AT_THAT_TIME)
    };
    // Only the recording can tell that the agent has refuted the leave of its previous process, and no accusation.
    let is_own = recorded.subject == recorded.observer;
    Some(match remembered.filter(|it| has_incident(it) && !(is_own && is_complete)) {
        Some(remembered) if !is_complete && !is_before_start || !has_incident(&recorded) => {
            noted(remembered, FROM_MEMORY)
        }
        _ if is_complete => recorded,
        _ => noted(recorded, INCOMPLETE),
    })
}
