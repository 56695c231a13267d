//! Validates Raft messages before the `raft` crate sees them, because it panics on a message that contradicts its
//! state.

use ::raft::eraftpb::{Message, MessageType};
use ::raft::{RaftLog, StateRole};

use super::Refused;
use super::log::Log;
use crate::entry::ServerId;

/// Largest accepted term. Elections cannot reach a higher one.
const TERM_MAX: u64 = 1 << 60;

/// Checks that a message is consistent with this server's term, role and log.
pub(super) fn check(
    message: &Message,
    me: ServerId,
    (term, role): (u64, StateRole),
    log: &RaftLog<Log>,
) -> Result<(), Refused> {
    if message.from == 0 || message.from == me || message.to != me {
        return Err(Refused("it is not for this server"));
    }
    // The `raft` crate would treat a message with term 0 as a local one.
    if message.term == 0 || message.term > TERM_MAX || message.log_term > message.term {
        return Err(Refused("its term makes no sense"));
    }
    match message.get_msg_type() {
        MessageType::MsgAppend => {
            // The crate gives an absent entry the term 0, so this would match beyond the end of the log.
            if message.log_term == 0 && message.index > 0 {
                return Err(Refused("its previous entry has no term"));
            }
            let mut before = message.log_term.max(1);
            for entry in message.entries.iter() {
                if entry.term < before || entry.term > message.term {
                    return Err(Refused("the terms of its entries are out of order"));
                }
                before = entry.term;
            }
            if message.term == term && role == StateRole::Leader {
                return Err(Refused("another server leads in the same term"));
            }
        }
        MessageType::MsgAppendResponse
            if !message.reject && message.term == term && message.index > log.last_index() =>
        {
            return Err(Refused("it has entries that were never sent"));
        }
        _ => {}
    }
    Ok(())
}
