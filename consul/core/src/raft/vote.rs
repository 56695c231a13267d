//! Decodes election messages for observers such as the simulator.

use ::raft::eraftpb::MessageType;
use bytes::Bytes;

use super::{Ballot, LogId, Vote, wire};

/// Decodes an election message; `None` for any other message.
pub(crate) fn read(bytes: &Bytes) -> Option<Vote> {
    let (asks, trial) = match wire::kind(bytes)? {
        MessageType::MsgRequestVote => (true, false),
        MessageType::MsgRequestPreVote => (true, true),
        MessageType::MsgRequestVoteResponse => (false, false),
        MessageType::MsgRequestPreVoteResponse => (false, true),
        _ => return None,
    };
    let message = wire::decode(0, bytes.clone())?;
    let says = match (asks, message.reject) {
        (true, _) => Ballot::Asks(LogId { index: message.index, term: message.log_term }),
        (false, false) => Ballot::Grants,
        (false, true) => Ballot::Refuses,
    };
    Some(Vote::new(message.term, trial, says))
}

#[cfg(test)]
mod tests {
    use ::raft::eraftpb::Message;

    use super::*;

    fn said(kind: MessageType, reject: bool) -> Option<Vote> {
        let mut message = Message::default();
        message.set_msg_type(kind);
        (message.term, message.index, message.log_term, message.reject) = (7, 40, 6, reject);
        read(&wire::encode(&message)?)
    }

    #[test]
    fn only_vote_messages_are_votes() {
        let vote = |trial, says| Some(Vote::new(7, trial, says));
        let asks = Ballot::Asks(LogId { index: 40, term: 6 });
        assert_eq!(said(MessageType::MsgRequestVote, false), vote(false, asks));
        assert_eq!(said(MessageType::MsgRequestPreVote, false), vote(true, asks));
        assert_eq!(said(MessageType::MsgRequestVoteResponse, false), vote(false, Ballot::Grants));
        assert_eq!(said(MessageType::MsgRequestPreVoteResponse, true), vote(true, Ballot::Refuses));
        assert_eq!(said(MessageType::MsgHeartbeat, false), None);
        assert_eq!(read(&Bytes::new()), None);
        assert_eq!(read(&Bytes::from_static(&[2, 0, 1])), None, "it is cut off");
    }
}
