//! A finished KV operation, as the history stores it. Times are in microseconds.

use serde::{Deserialize, Serialize};

/// What a client did with a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Act {
    /// Wrote it.
    Put,
    /// Read it, and wrote it if nobody else had meanwhile.
    Swap,
    /// Read what must be true.
    Read,
    /// Read what may be old.
    ReadStale,
    /// Held its lock.
    Lock,
}

/// How an operation ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum End {
    /// It was done.
    Done,
    /// Its condition was not met: nothing was written.
    Refused,
    /// No answer came in time. What it was to write may have been written.
    Silent,
}

/// One operation of a client on a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "Row", into = "Row")]
pub struct Operation {
    /// Who: its number among `ServerHistory::clients`.
    pub client: u32,
    /// Which key: its number among `ServerHistory::keys`.
    pub key: u32,
    /// When the client began with it.
    pub began: u64,
    /// When the answer came, or the client gave up.
    pub ended: u64,
    /// What it did.
    pub act: Act,
    /// What came of it.
    pub end: End,
    /// The value that it wrote or read; 0: none. Each write has a value of its own.
    pub value: u64,
    /// The log index of the write that it made or read; 0: none.
    pub place: u64,
    /// Of a swap, the place of the write that had to be the last.
    pub after: u64,
}

impl Operation {
    #[expect(clippy::too_many_arguments, reason = "one for each field")]
    pub const fn new(
        client: u32,
        key: u32,
        began: u64,
        ended: u64,
        act: Act,
        end: End,
        value: u64,
        place: u64,
        after: u64,
    ) -> Self {
        Self { client, key, began, ended, act, end, value, place, after }
    }
}

/// An operation as it lies in the file.
type Row = (u32, u32, u64, u64, Act, End, u64, u64, u64);

impl From<Row> for Operation {
    fn from((client, key, began, ended, act, end, value, place, after): Row) -> Self {
        Self { client, key, began, ended, act, end, value, place, after }
    }
}

impl From<Operation> for Row {
    fn from(it: Operation) -> Self {
        let Operation { client, key, began, ended, act, end, value, place, after } = it;
        (client, key, began, ended, act, end, value, place, after)
    }
}

impl Operation {
    /// Whether it writes.
    #[must_use]
    pub const fn writes(&self) -> bool {
        matches!(self.act, Act::Put | Act::Swap)
    }
}
