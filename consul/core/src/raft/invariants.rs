//! What holds for Raft's state between two batches of inputs.

use super::RaftNode;
use crate::entry::Membership;
use crate::invariant::{Checked, ensure};

impl RaftNode {
    /// `servers` is the applied membership; `None` while a snapshot is being installed.
    pub(crate) fn check_invariants(&self, servers: Option<&Membership>) -> Checked {
        let (raft, log) = (&self.raw.raft, self.raw.store());
        let end = log.base.index + log.entries.len() as u64;
        ensure(log.entries.back().is_none_or(|it| it.index == end), "the log has no gap")?;
        ensure(end == self.last(), "the log has every entry that Raft has appended")?;
        ensure(log.base.index <= log.applied.index, "only applied entries are compacted")?;
        ensure(log.applied.index <= self.committed(), "only committed entries are applied")?;
        ensure(self.committed() <= end, "the log has every committed entry")?;
        ensure(self.stored.0 <= raft.term, "the term never falls")?;
        let is_durable = self.stored == (raft.term, raft.vote);
        ensure(is_durable || !self.waiting.is_empty(), "every vote is written")?;
        let Some(servers) = servers else { return Ok(()) };
        ensure(log.applied.index <= self.synced(), "only synced entries are applied")?;
        let voters = raft.prs().conf().voters();
        let is_same = raft.prs().iter().len() == servers.all().count()
            && servers.all().all(|(id, peer)| voters.contains(id) == peer.votes);
        ensure(is_same, "Raft counts the votes of the applied membership")
    }
}
