//! The first election after a restart of a whole quorum skips many terms.
//!
//! The servers cannot tell a restart from a rollback of their disks. After a rollback, a server that is still down may hold a later
//! term and a longer log of the abandoned history. Raft would elect it, and its snapshot would replace what the others have
//! committed since. Raft lets a candidate choose any later term, so the new history starts above every term of the abandoned one,
//! and the ordinary comparison of logs then refuses the latecomer.

use ::raft::StateRole;
use ::raft::eraftpb::{Message, MessageType};

use super::RaftNode;
use crate::mutant::Mutant;

/// More than the elections between two snapshots of one cluster's machines.
const SKIPPED_TERMS: u64 = 1_000;
/// In the `reject_hint` of a granted pre-vote, which the crate does not use: the voter has known no leader since it started.
const COLD: u64 = 1;

fn is_granted_pre_vote(message: &Message) -> bool {
    message.get_msg_type() == MessageType::MsgRequestPreVoteResponse && !message.reject
}

impl RaftNode {
    /// A voter that has known a leader since its start has a term of the present history, so no term needs to be skipped.
    pub(super) fn note_pre_vote(&mut self, message: &Message) {
        self.is_cold &= !is_granted_pre_vote(message) || message.reject_hint == COLD;
    }

    /// Edits the messages from `position` on, which the crate has just queued.
    pub(super) fn mark_cold_election(&mut self, position: usize, was_pre_candidate: bool) {
        if !self.is_cold || self.mutant.is(Mutant::LatecomerWins) {
            return;
        }
        let raft = &mut self.raw.raft;
        let has_begun = !self.is_new && was_pre_candidate && raft.state == StateRole::Candidate;
        if has_begun {
            // Neither the new term nor the vote in it has been written or sent yet.
            raft.term += SKIPPED_TERMS;
        }
        let term = raft.term;
        for message in raft.msgs.iter_mut().skip(position) {
            if is_granted_pre_vote(message) {
                message.reject_hint = COLD;
            } else if has_begun && message.get_msg_type() == MessageType::MsgRequestVote {
                message.term = term;
            }
        }
    }
}
