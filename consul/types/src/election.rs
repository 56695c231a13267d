//! Log positions and votes.

/// Identifies a log entry by index and term.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct LogId {
    /// The log index, starting at 1.
    pub index: u64,
    /// The term in which the entry was proposed.
    pub term: u64,
}

impl LogId {
    /// Whether a log that ends here is more up to date than one that ends at `other` (Raft paper, section 5.4.1).
    #[must_use]
    pub fn is_after(self, other: Self) -> bool {
        (self.term, self.index) > (other.term, other.index)
    }
}

/// A vote request or response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Vote {
    /// The term of the election. A rejection carries the voter's own term.
    pub term: u64,
    /// Whether this is a pre-vote, which changes no term and disturbs no leader.
    pub trial: bool,
    /// The request or response.
    pub says: Ballot,
}

impl Vote {
    /// A vote with these fields.
    #[must_use]
    pub const fn new(term: u64, trial: bool, says: Ballot) -> Self {
        Self { term, trial, says }
    }
}

/// The kind of an election message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ballot {
    /// A vote request, with the candidate's last log entry.
    Asks(LogId),
    /// The vote is granted.
    Grants,
    /// The vote is rejected.
    Refuses,
}
