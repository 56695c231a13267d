//! Joins consecutive appends to one follower into one message.
//!
//! The `raft` crate's `batch_append` is unsafe in version 0.7: it adds entries to an empty append without comparing their
//! indexes, and the follower then stores them at the wrong place.

use ::raft::eraftpb::{Message, MessageType};

use super::MESSAGE_BYTES;
use super::log::weight;
use crate::mutant::{Mutant, Planted};

fn continues(first: &Message, next: &Message) -> bool {
    [first, next].iter().all(|it| it.get_msg_type() == MessageType::MsgAppend)
        && first.term == next.term
        && first.index + first.entries.len() as u64 == next.index
}

/// Keeps the order of the messages to each recipient, and sorts the recipients: the crate has them in the order of a hash that
/// depends on the word size.
pub(super) fn join(messages: Vec<Message>, mutant: Planted) -> impl Iterator<Item = Message> {
    let mut joined: Vec<(Message, u64)> = Vec::new();
    for mut next in messages {
        let size: u64 = next.entries.iter().map(weight).sum();
        match joined.iter_mut().rfind(|(last, _)| last.to == next.to) {
            Some((last, bytes)) if continues(last, &next) && *bytes + size <= MESSAGE_BYTES => {
                *bytes += size;
                last.commit = last.commit.max(next.commit);
                next.take_entries().into_iter().for_each(|entry| last.entries.push(entry));
            }
            Some((last, _))
                if mutant.is(Mutant::RaftLateAppend)
                    && last.entries.is_empty()
                    && continues(last, &Message { index: last.index, ..next.clone() }) =>
            {
                (last.entries, last.commit) = (next.entries, next.commit);
                (last.index + 1..).zip(last.entries.iter_mut()).for_each(|(at, it)| it.index = at);
            }
            _ => joined.push((next, size)),
        }
    }
    joined.sort_by_key(|(message, _)| message.to);
    joined.into_iter().map(|(message, _)| message)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::raft::wire;

    fn append((to, index, count): (u64, u64, u64)) -> Message {
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgAppend);
        (message.to, message.index) = (to, index);
        message.entries =
            (1..=count).filter_map(|n| wire::entry(index + n, 1, Bytes::new())).collect();
        message
    }

    #[test]
    fn entries_join_an_empty_append_only_at_its_index() {
        let sent = [(2, 5, 0), (3, 5, 0), (2, 8, 1), (3, 5, 2), (2, 9, 1), (3, 5, 1)];
        let expected = [(2, 5, 0), (2, 8, 2), (3, 5, 2), (3, 5, 1)];
        assert_eq!(
            join(sent.map(append).to_vec(), Planted::default()).collect::<Vec<_>>(),
            expected.map(append)
        );
    }

    #[test]
    fn the_order_of_a_hash_map_does_not_reach_the_network() {
        let sent = [(9, 5, 0), (2, 5, 0), (4, 5, 0)].map(append).to_vec();
        assert!(join(sent, Planted::default()).map(|it| it.to).eq([2, 4, 9]));
    }

    #[test]
    fn entries_that_the_receiver_would_renumber_are_not_sent() {
        let mut message = append((2, 8, 2));
        assert!(wire::encode(&message).is_some());
        message.index = 5;
        assert_eq!(wire::encode(&message), None);
    }
}
