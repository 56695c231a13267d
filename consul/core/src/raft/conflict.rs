//! Finds a peer whose log contradicts what this server has committed. Raft rules that out, but a rollback of the other servers'
//! disks does not. The `raft` crate would acknowledge such a leader's entries without taking them.

use ::raft::ProgressState;
use ::raft::eraftpb::{Message, MessageType};
use uwasa_core::time::Instant;

use super::{LogId, RaftNode, Refused, ticker, wire};
use crate::entry::ServerId;
use crate::mutant::Mutant;

/// For so many election timeouts the own history may elect a leader, before this server gives it up.
const GRACE_TIMEOUTS: u64 = 4;
const FINGERPRINT_BYTES: usize = 128;
const REFUSED: Refused = Refused("its sender's log conflicts with committed entries");

/// A leader of another history.
#[derive(Clone, Copy)]
pub(super) struct Conflict {
    /// Its id and term.
    leader: (ServerId, u64),
    /// Its entry that shows the conflict.
    entry: LogId,
    /// The own commit index, and since when that has had no leader.
    committed: u64,
    since: Instant,
    is_lost: bool,
}

impl RaftNode {
    /// Whether no log can have both this entry and the committed ones. Terms never fall, which also tells of compacted entries.
    fn contradicts(&self, LogId { index, term }: LogId) -> bool {
        let base = self.raw.raft.raft_log.first_index() - 1;
        let own = || self.term_of(index.max(base));
        term > 0 && index <= self.committed() && (term > own() || index >= base && term != own())
    }

    /// After a rollback a term may be used twice, so an append also has this checksum of the entry before it. The start of
    /// a command has its time, and is enough.
    pub(super) fn fingerprint(&self, id: LogId) -> Option<[u8; 4]> {
        let (_, content) = self.entry(id.index).filter(|it| it.0 == id.term)?;
        Some(crc32fast::hash(&content[..content.len().min(FINGERPRINT_BYTES)]).to_le_bytes())
    }

    /// A follower that claims more than this leader has is shown the end of the log, where the two may differ.
    pub(super) fn probe_at_end(&mut self, message: &Message) {
        let last = self.last();
        if message.get_msg_type() == MessageType::MsgAppendResponse
            && message.index > last
            && message.term == self.term()
            && let Some(progress) = self.raw.raft.mut_prs().get_mut(message.from)
            && progress.state == ProgressState::Probe
        {
            progress.next_idx = last + 1;
        }
    }

    /// Refuses the messages of a leader or candidate of another history.
    pub(super) fn check_history(&mut self, message: &Message, now: Instant) -> Result<(), Refused> {
        let named = LogId { index: message.index, term: message.log_term };
        let leader = (message.from, message.term);
        match message.get_msg_type() {
            MessageType::MsgAppend => {
                let mut overlap = message.entries.iter().take_while(|it| it.index <= self.last());
                let differing = overlap.find_map(|it| {
                    let id = LogId { index: it.index, term: it.term };
                    let is_other = |own: (u64, _)| own.0 == it.term && own.1 != wire::content(it);
                    (self.contradicts(id) || self.entry(it.index).is_some_and(is_other))
                        .then_some(id)
                });
                let is_twin = |own: [u8; 4]| !message.context.is_empty() && own != *message.context;
                let differs =
                    self.contradicts(named) || self.fingerprint(named).is_some_and(is_twin);
                self.check_leader(leader, differs.then_some(named).or(differing), now)
            }
            MessageType::MsgHeartbeat | MessageType::MsgTimeoutNow => {
                self.check_leader(leader, None, now)
            }
            // A later term would win with the history of a minority.
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote
                if named.is_after(self.last_log_id()) =>
            {
                let committed = LogId { index: message.commit, term: message.commit_term };
                let differs = self.contradicts(named)
                    || self.contradicts(committed)
                    || self.has_refused(message.from, now);
                if differs {
                    self.refused_candidate = Some((message.from, self.committed()));
                }
                if differs { Err(REFUSED) } else { Ok(()) }
            }
            _ => Ok(()),
        }
    }

    /// While there is no leader: a candidate that gets no vote because of its history.
    pub(crate) fn refused_candidate(&self) -> Option<ServerId> {
        let holds = |it: &(_, u64)| it.1 == self.committed() && self.leader().is_none();
        self.refused_candidate.filter(holds).map(|it| it.0)
    }

    /// Whether this server has refused that one as its leader, and still gives its own history time to elect another.
    fn has_refused(&self, server: ServerId, now: Instant) -> bool {
        self.conflict.is_some_and(|it| {
            (it.leader.0, it.committed) == (server, self.committed())
                && now.nanos_since(it.since) < self.grace()
        })
    }

    fn grace(&self) -> u64 {
        self.ticker.time(GRACE_TIMEOUTS * ticker::ELECTION as u64)
    }

    /// The same for a snapshot that ends with this entry.
    pub(super) fn check_snapshot(
        &mut self,
        leader: (ServerId, u64),
        last: LogId,
        now: Instant,
    ) -> Result<(), Refused> {
        self.check_leader(leader, self.contradicts(last).then_some(last), now)
    }

    fn check_leader(
        &mut self,
        leader: (ServerId, u64),
        found: Option<LogId>,
        now: Instant,
    ) -> Result<(), Refused> {
        // A deposed leader may have any entries. And this check would hide the planted bug from the checkers.
        if leader.1 < self.term() || self.mutant.is(Mutant::RaftLateAppend) {
            return Ok(());
        }
        let known = self.conflict.filter(|it| it.leader == leader).map(|it| it.entry);
        let Some(entry) = known.or(found) else { return Ok(()) };
        if self.leader() == Some(leader.0) {
            self.step_down();
        }
        let committed = self.committed();
        let earlier =
            self.conflict.filter(|it| it.committed == committed && self.leader().is_none());
        let since = earlier.map_or(now, |it| it.since);
        let is_lost = now.nanos_since(since) >= self.grace();
        self.conflict = Some(Conflict { leader, entry, committed, since, is_lost });
        Err(REFUSED)
    }

    /// If this server must give up its log: an entry of the leader that conflicts with it, and the own term and vote.
    pub(crate) fn lost_conflict(&self) -> Option<(LogId, (u64, ServerId))> {
        let holds =
            |it: &Conflict| it.is_lost && it.committed == self.committed() && !self.is_leader();
        Some((self.conflict.filter(holds)?.entry, (self.term(), self.raw.raft.vote)))
    }
}
