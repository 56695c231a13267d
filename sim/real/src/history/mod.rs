//! The calls that clients have made on keys, and the check that they are linearizable (Herlihy and Wing 1990).
//!
//! The check sees only what a client sees: when each call began, when it ended, and its outcome. It relies on two properties of the
//! workload. Every write has a value of its own, and a client attempts a compare-and-set only from a value that it has read.
//! Under these conditions `chains` can derive most of the order directly, and `search` has few choices left.

mod chains;
mod edn;
mod kept;
mod search;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

use uwasa_sim_scenario::{Nanos, NodeIndex};

pub(crate) use edn::write_edn;
pub use kept::Kept;

/// The value of a key that does not exist.
pub const ABSENT: u64 = 0;
/// Stands for bytes that no client has written. It fits the 64-bit integers of EDN.
pub(crate) const DAMAGED: u64 = i64::MAX.unsigned_abs();
/// How much the search may backtrack in one history. The limit counts steps and not seconds, so that the verdict does not depend
/// on the machine's load. It also keeps the search below about 200 MB.
const SEARCH_STEPS: u64 = 20_000_000;

/// What a client has asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// A read that must be current. The value counts only if the call is done.
    Read(u64),
    /// A read that may return any value that was ever written.
    StaleRead(u64),
    /// An unconditional write.
    Put(u64),
    /// A compare-and-set.
    Swap {
        /// The value that the client has read before.
        from: u64,
        /// The new value.
        to: u64,
    },
}

/// How a call has ended for its client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The call has taken effect.
    Done,
    /// The call has no effect. A refused compare-and-set also says that the key no longer had the expected value.
    Refused,
    /// The client got an error or no answer. The call may take effect at any time after its start, or never.
    Unknown,
}

/// One request of a client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Call {
    /// The client's position among all clients.
    pub client: u32,
    /// The client's host.
    pub host: NodeIndex,
    /// The key's position among the scenario's keys.
    pub key: u32,
    /// What the client has asked for.
    pub action: Action,
    /// How the call has ended.
    pub outcome: Outcome,
    /// A time before the request was sent.
    pub began: Nanos,
    /// A time after the answer arrived or the client gave up; `None`: the client was still waiting when it stopped.
    pub ended: Option<Nanos>,
}

/// A few calls on one key that no order explains.
#[derive(Clone, Debug)]
pub struct Violation {
    /// The calls, in the order of their starts.
    pub calls: Vec<Call>,
    /// Why they cannot be ordered.
    pub explanation: String,
}

/// The result of [`check`].
#[derive(Debug, Default)]
pub struct Checked {
    /// At most one violation for each key, the earliest first.
    pub violations: Vec<Violation>,
    /// The keys for which the search has reached its limit.
    pub undecided: Vec<u32>,
}

/// Why the calls on one key did not pass.
enum Rejection {
    Violation(Violation),
    Undecided,
}

/// Decides for each key whether its calls are linearizable.
pub fn check(calls: &[Call]) -> Checked {
    check_within(calls, SEARCH_STEPS)
}

fn check_within(calls: &[Call], mut steps: u64) -> Checked {
    let mut by_key = BTreeMap::<_, Vec<_>>::new();
    calls.iter().for_each(|call| by_key.entry(call.key).or_default().push(call));
    let mut checked = Checked::default();
    for (key, calls) in by_key {
        let chains = chains::of(&calls).map_err(Rejection::Violation);
        match chains.and_then(|it| search::order(&it, &mut steps)) {
            Ok(()) => {}
            Err(Rejection::Violation(violation)) => checked.violations.push(violation),
            Err(Rejection::Undecided) => checked.undecided.push(key),
        }
    }
    checked.violations.sort_by_key(Violation::at);
    checked
}

impl Call {
    /// The value that the call writes if it takes effect.
    pub(crate) const fn written(&self) -> Option<u64> {
        match self.action {
            Action::Put(value) | Action::Swap { to: value, .. } => Some(value),
            Action::Read(_) | Action::StaleRead(_) => None,
        }
    }

    /// The value that the call proves to have been the key's.
    fn observed(&self) -> Option<u64> {
        match self.action {
            Action::Read(value) | Action::StaleRead(value) => {
                (self.outcome == Outcome::Done).then_some(value)
            }
            Action::Swap { from, .. } => Some(from),
            Action::Put(_) => None,
        }
    }

    /// The time by which the call has had its effect, if the outcome tells.
    pub(crate) fn answered(&self) -> Option<Nanos> {
        self.ended.filter(|_| self.outcome != Outcome::Unknown)
    }
}

impl Violation {
    fn new<'a>(calls: impl IntoIterator<Item = &'a Call>, explanation: String) -> Self {
        let mut calls = Vec::from_iter(calls.into_iter().copied());
        calls.sort_by_key(|it| (it.began, it.client, it.ended));
        calls.dedup();
        Self { calls, explanation }
    }

    /// When the violation was complete.
    pub(crate) fn at(&self) -> Nanos {
        self.calls.iter().map(|it| it.answered().unwrap_or(it.began)).max().unwrap_or(0)
    }
}

impl Outcome {
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
        }
    }
}

/// A value as messages name it.
pub(crate) fn value_text(value: u64) -> String {
    match value {
        ABSENT => "no value".into(),
        DAMAGED => "a damaged value".into(),
        value => value.to_string(),
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Read(value) => write!(f, "read of {}", value_text(value)),
            Self::StaleRead(value) => write!(f, "stale read of {}", value_text(value)),
            Self::Put(value) => write!(f, "write of {value}"),
            Self::Swap { from, to } => {
                write!(f, "compare-and-set from {} to {to}", value_text(from))
            }
        }
    }
}

/// For example, "the refused write of 4".
impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let refused = if self.outcome == Outcome::Refused { "refused " } else { "" };
        write!(f, "the {refused}{}", self.action)
    }
}
