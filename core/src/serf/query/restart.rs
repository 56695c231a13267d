//! Keeps a query from running twice on a member that restarts without a snapshot (`skip_old_queries`).
//!
//! docs/protocol.md, "Newcomers". The late gossip round repeats a query for longer than a restart takes.
//!
//! So the node drops queries, except internal ones:
//!
//! - all of them until it has merged a peer's state, for at most 8 gossip intervals after its start;
//! - then those below that peer's query clock, until 32 intervals after its start.
//!
//! These time limits do not apply to a query that was sent again after a cut, which can be many seconds old.

use super::{INTERNAL_PREFIX, Queries};
use crate::base::time::{Instant, duration_nanos};
use crate::config::Config;
use crate::msg::serf::{QUERY_FLAG_RESENT, QueryMessage};

/// Gossip intervals after the start in which a node takes no query unless it has joined. A seed that joins nobody waits that long.
const UNJOINED: u64 = 8;
/// Gossip intervals after which no earlier query is left. A low Lamport time then only means that its sender lags behind.
const JOINED: u64 = 32;

#[derive(Clone, Copy, Debug)]
pub(super) struct Restart {
    at: Instant,
    /// The query clock of the first peer with which this node exchanged states.
    first_new: Option<u64>,
}

impl Queries {
    /// This node starts, and does not know which queries it has handled before.
    pub(in crate::serf) fn start_without_snapshot(&mut self, now: Instant) {
        self.restart = Some(Restart { at: now, first_new: None });
    }

    /// The state of a peer was merged, with this query clock.
    pub(in crate::serf) fn on_peer_state(&mut self, clock: u64) {
        if let Some(restart) = &mut self.restart {
            restart.first_new.get_or_insert(clock);
        }
    }

    /// Whether the previous process may have handled a query. Internal queries are idempotent.
    pub(super) fn predates_start(
        &self,
        query: &QueryMessage<'_>,
        now: Instant,
        config: &Config,
    ) -> bool {
        let Some(Restart { at, first_new }) = self.restart else { return false };
        let intervals = match first_new {
            None => UNJOINED,
            Some(first_new) if query.ltime < first_new => JOINED,
            Some(_) => return false,
        };
        let window = duration_nanos(config.gossip_interval) * intervals;
        // A resent query can arrive after either window, and its sender may not have heard of the restart.
        let is_resent = query.flags & QUERY_FLAG_RESENT != 0;
        (is_resent || now.nanos_since(at) < window) && !query.name.starts_with(INTERNAL_PREFIX)
    }
}
