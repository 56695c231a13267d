//! The messages that wait for one member, and what the attempts to send them have shown.

use core::net::SocketAddr;
use std::collections::VecDeque;

use bytes::Bytes;

use crate::io::StreamId;
use crate::node::message::PAYLOADS_MAX;
use crate::time::Instant;

/// A stream carries this much, unless one payload is longer. A stream that breaks is repeated as a whole, and a member of 0.1.5
/// gives it only `tcp_timeout`.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// A member of 0.1.5 drops the payloads of a stream beyond this number.
const OLD_PAYLOADS_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Item {
    /// Messages are numbered in the order in which the node accepts them.
    pub(super) number: u64,
    pub(super) payload: Bytes,
    /// It fits a datagram.
    pub(super) is_short: bool,
}

/// What the receiver has said when it was last asked.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Receiver {
    #[default]
    Unknown,
    Ready,
    /// Its application is too far behind.
    Busy,
    /// It gives no answer. It may be of 0.1.4, which takes short messages only in datagrams.
    Mute,
    /// All attempts have failed. The short messages below `tried_below` go in datagrams, and then it is asked again.
    Unreachable,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Stage {
    /// The queue waits for its turn.
    #[default]
    Waiting,
    Open(StreamId),
    /// The id names a timer. No stream has it.
    Resting(StreamId, Instant),
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) items: VecDeque<Item>,
    pub(super) stage: Stage,
    pub(super) receiver: Receiver,
    /// The address of the last attempt.
    pub(super) addr: Option<SocketAddr>,
    /// How many of the first items are on the open stream.
    pub(super) sent: usize,
    /// The attempts that have failed in a row.
    pub(super) failures: u32,
    /// Only the messages below this number may be given up. They were waiting when the second of those attempts began, or the only
    /// one. The first would leave out most of a burst, because it begins with the burst's first message.
    pub(super) tried_below: u64,
}

impl Queue {
    /// Whether a short message must join the queue, because a datagram would evade what slows down its predecessors.
    pub(super) fn holds_back_datagrams(&self) -> bool {
        self.failures == 0
            && (self.receiver == Receiver::Busy || self.items.back().is_some_and(|it| it.is_short))
    }

    /// How many of the first items go on the next stream. A stream without any asks whether the receiver is ready.
    pub(super) fn batch_len(&self) -> usize {
        let is_ready = self.receiver == Receiver::Ready;
        let count_max = match self.receiver {
            Receiver::Ready => PAYLOADS_MAX,
            Receiver::Unknown | Receiver::Mute | Receiver::Unreachable => OLD_PAYLOADS_MAX,
            Receiver::Busy => 0,
        };
        let mut bytes = 0;
        let fits = |item: &&Item| {
            let is_first = bytes == 0;
            bytes += 4 + item.payload.len();
            (is_ready || !item.is_short) && (is_first || bytes <= BATCH_BYTES_MAX)
        };
        self.items.iter().take(count_max).take_while(fits).count()
    }

    /// Takes the next message, if it must go in a datagram.
    pub(super) fn pop_datagram(&mut self) -> Option<Bytes> {
        let next = self.items.front()?;
        if self.receiver == Receiver::Unreachable && next.number >= self.tried_below {
            self.receiver = Receiver::Unknown;
        }
        let takes_no_stream = matches!(self.receiver, Receiver::Mute | Receiver::Unreachable);
        (next.is_short && takes_no_stream).then_some(())?;
        self.items.pop_front().map(|it| it.payload)
    }

    /// Drops the messages for which all attempts have failed, and returns their number. The short ones among them stay if the
    /// member is alive: datagrams reach it, or else it would have failed.
    pub(super) fn give_up(&mut self, is_alive: bool) -> usize {
        let (before, below) = (self.items.len(), self.tried_below);
        self.items.retain(|it| it.number >= below || (is_alive && it.is_short));
        let has_kept = self.items.front().is_some_and(|it| it.number < below);
        self.receiver = if has_kept { Receiver::Unreachable } else { Receiver::Unknown };
        self.failures = 0;
        before - self.items.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_messages_of_failed_attempts_fall_back_to_datagrams() {
        let item = |number| Item { number, payload: Bytes::new(), is_short: true };
        let mut queue =
            Queue { items: (0..3).map(item).collect(), tried_below: 2, ..Queue::default() };
        assert_eq!(queue.give_up(true), 0);
        assert_eq!(core::iter::from_fn(|| queue.pop_datagram()).count(), 2);
        assert_eq!((queue.receiver, queue.items.len()), (Receiver::Unknown, 1));
    }

    #[test]
    fn a_message_that_was_queued_after_the_failed_attempts_is_not_given_up_with_them() {
        for (is_alive, is_short) in [(true, false), (false, false), (false, true)] {
            let item = |number| Item { number, payload: Bytes::new(), is_short };
            let items = (0..4).map(item).collect();
            let mut queue = Queue { items, tried_below: 2, failures: 3, ..Queue::default() };
            assert_eq!(queue.give_up(is_alive), 2);
            assert!(queue.items.iter().map(|it| it.number).eq([2, 3]));
            // The later messages get attempts of their own, on a stream.
            assert_eq!((queue.receiver, queue.failures), (Receiver::Unknown, 0));
            assert_eq!(queue.pop_datagram(), None);
        }
    }
}
