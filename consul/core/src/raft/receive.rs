//! Passes peers' messages and snapshots to the `raft` crate. They may be late, duplicated or out of order.

use ::raft::eraftpb::{Message, MessageType, Snapshot};
use ::raft::{ProgressState, StateRole};
use bytes::Bytes;
use uwasa_core::time::Instant;

use super::log::conf_state;
use super::{LogId, RaftNode, Refused, guard, ticker, wire};
use crate::entry::{Membership, ServerId};

impl RaftNode {
    /// Handles a Raft message from a peer.
    pub(crate) fn step(
        &mut self,
        from: ServerId,
        bytes: Bytes,
        now: Instant,
    ) -> Result<(), Refused> {
        self.timeout(now);
        let mut message = wire::decode(from, bytes).ok_or(Refused("it cannot be read"))?;
        if message.get_msg_type() == MessageType::MsgHeartbeat && message.commit > self.last() {
            // This server has lost entries that it acknowledged, and the crate would panic. As an append the message is
            // rejected, which tells the leader.
            if self.leader_commit < message.commit && message.term >= self.term() {
                tracing::warn!(target: "agent", "the leader counts on entry {}, but this server's log ends at {}: was its data directory rolled back?", message.commit, self.last());
            }
            message.set_msg_type(MessageType::MsgAppend);
            (message.index, message.log_term) = (message.commit, message.term);
            message.clear_entries();
            message.context.clear();
        }
        self.probe_at_end(&message);
        let raft = &self.raw.raft;
        guard::check(&message, raft.id, (raft.term, raft.state), &raft.raft_log)?;
        self.check_history(&message, now)?;
        if self.ignores(&message, now) {
            return Ok(());
        }
        match message.get_msg_type() {
            MessageType::MsgRequestVoteResponse if !message.reject => {
                self.ticker.on_vote(message.term, now)
            }
            _ if message.term < self.term() => {}
            MessageType::MsgAppend => self.leader_commit = self.leader_commit.max(message.commit),
            MessageType::MsgAppendResponse if message.reject => self.forget_lost_entries(&message),
            MessageType::MsgHeartbeat => {
                self.leader_commit = self.leader_commit.max(message.index);
                self.lagging_voters = message.reject_hint;
                // The crate forgets its leader on any message of a higher term, and would then vote during the lease.
                self.no_vote_until = now.plus_nanos(self.ticker.time(ticker::ELECTION as u64 - 1));
            }
            _ => {}
        }
        let progress = self.raw.raft.prs().get(from);
        let repeats_probe = message.get_msg_type() == MessageType::MsgHeartbeatResponse
            && progress.is_some_and(|it| it.state == ProgressState::Probe && it.paused);
        let queued = self.raw.raft.msgs.len();
        let was_pre_candidate = self.raw.raft.state == StateRole::PreCandidate;
        self.note_pre_vote(&message);
        let committed = self.committed();
        let is_empty = message.entries.is_empty();
        // The errors need no handling: the peer is unknown, or a proposal was dropped.
        let _ = self.raw.step(message);
        self.omit_repeated_acknowledgement(queued, is_empty && self.committed() > committed);
        self.mark_cold_election(queued, was_pre_candidate);
        if repeats_probe {
            self.limit_probe(queued, now);
        }
        self.reset_timeout();
        Ok(())
    }

    /// The leader announces each commit by an empty append, whose acknowledgement would only repeat that of the entries.
    /// A leader that has missed the first one asks again with the same commit index, and then gets its answer.
    fn omit_repeated_acknowledgement(&mut self, position: usize, only_commits: bool) {
        let messages = &mut self.raw.raft.msgs;
        let accepts =
            |it: &&Message| it.get_msg_type() == MessageType::MsgAppendResponse && !it.reject;
        let Some(new) = messages.get(position).filter(accepts).map(|it| (it.term, it.index)) else {
            return;
        };
        if std::mem::replace(&mut self.acknowledged, new) == new && only_commits {
            messages.remove(position);
        }
    }

    /// The crate repeats a probe, with all its entries, for each heartbeat response. On a slow link the heartbeats
    /// pile up behind the first probe, and their responses overtake its fsync. So a repetition has one entry, and a burst gets one.
    fn limit_probe(&mut self, position: usize, now: Instant) {
        let (messages, interval) =
            (&mut self.raw.raft.msgs, self.ticker.time(ticker::HEARTBEAT as u64));
        let probe = messages.get_mut(position).filter(|it| !it.entries.is_empty());
        let Some(probe) = probe else { return };
        self.reprobed.retain(|(_, at)| now.nanos_since(*at) < interval);
        if self.reprobed.iter().any(|(to, _)| *to == probe.to) {
            messages.remove(position);
        } else {
            self.reprobed.push((probe.to, now));
            probe.entries.truncate(1);
        }
    }

    /// The crate never lowers a follower's match index, so it would not resend what the follower has lost. After a
    /// rejection that is only late, this costs a probe or a snapshot.
    fn forget_lost_entries(&mut self, rejection: &Message) {
        let (committed, last) = (self.committed(), self.last());
        if self.is_leader()
            && let Some(progress) = self.raw.raft.mut_prs().get_mut(rejection.from)
            && progress.state != ProgressState::Snapshot
            && rejection.reject_hint < progress.matched
            && (progress.matched.min(committed)..=last).contains(&rejection.index)
        {
            progress.matched = 0;
            progress.become_probe();
            progress.next_idx = rejection.index + 1;
        }
    }

    /// Whether a valid message must have no effect.
    fn ignores(&self, message: &Message, now: Instant) -> bool {
        match message.get_msg_type() {
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote => {
                let candidate = LogId { index: message.index, term: message.log_term };
                let is_transfer = !message.context.is_empty();
                (now < self.no_vote_until && !is_transfer)
                    || self.missing().is_some_and(|lost| lost.is_after(candidate))
            }
            // The crate would count a pre-vote of an earlier election.
            MessageType::MsgRequestPreVoteResponse => {
                !message.reject && message.term != self.term() + 1
            }
            // A sole voter would win at once, and the crate panics if it has unsynced entries then.
            MessageType::MsgTimeoutNow => {
                self.missing().is_some() || self.votes_alone() || ticker::is_installing(&self.raw)
            }
            _ => false,
        }
    }

    /// Handles a completely received snapshot that ends at `log_id`. Returns whether the next [`Ready`] asks for it.
    pub(crate) fn step_snapshot(
        &mut self,
        from: ServerId,
        term: u64,
        log_id: LogId,
        servers: &Membership,
        now: Instant,
    ) -> Result<bool, Refused> {
        self.timeout(now);
        let me = self.raw.raft.id;
        let state = conf_state(servers);
        if log_id.index == 0 || log_id.term == 0 || term < log_id.term || state.voters.is_empty() {
            return Err(Refused("the place of the tables makes no sense"));
        }
        if from == me || servers.get(me).is_none() {
            return Err(Refused("the tables are not for this server"));
        }
        self.check_snapshot((from, term), log_id, now)?;
        let mut snapshot = Snapshot::default();
        let about = snapshot.mut_metadata();
        (about.index, about.term) = (log_id.index, log_id.term);
        about.set_conf_state(state);
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgSnapshot);
        (message.from, message.to, message.term) = (from, me, term);
        message.set_snapshot(snapshot);
        let _ = self.raw.step(message);
        self.reset_timeout();
        let is_accepted =
            self.raw.snap().is_some_and(|pending| pending.get_metadata().index == log_id.index);
        if is_accepted {
            // The crate has the snapshot's membership already, so no earlier change may be applied to it.
            self.waiting.iter_mut().for_each(|waiting| waiting.committed.clear());
        }
        Ok(is_accepted)
    }
}
