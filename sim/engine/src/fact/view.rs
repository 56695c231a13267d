//! Facts about the views of client agents.

use uwasa_sim_base::{Nanos, NodeIndex};

/// What the checkers of views observe.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ViewFact {
    /// A view has new contents. The text says how they differ from the server's state at their index.
    Updated(Option<String>),
    /// About once a second: the host, the name and the log index of each view in use that differs from the committed state.
    Behind(Vec<(NodeIndex, String, u64)>),
    /// The next `Lookup` has come through the agent cache.
    Cached(CacheUse),
    /// The ages that the agents report for the views of the next `Behind`.
    Ages(Vec<Nanos>),
    /// Like `Behind`, for the views of known services that the agent no longer follows.
    Unfollowed(Vec<(NodeIndex, String, u64)>),
}

/// What the headers of an answer say.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CacheUse {
    /// `Age`, which is rounded down to seconds; `None` for a miss.
    pub age: Option<Nanos>,
    /// Deltas of the own datacenter keep its rows current.
    pub is_streamed: bool,
}
