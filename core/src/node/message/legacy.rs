//! The exchange with members of 0.1.6 and earlier, which know no lasting connections.
//!
//! Each stream carries one batch of messages behind the greeting. The receiver finishes the stream once it has taken them.

use core::time::Duration;

use super::env::{Env, MESSAGE_BYTES_MAX};
use super::outflow::BURST_BYTES;
use super::queue::Queue;
use crate::io::{StreamAction, StreamId};
use crate::note::Note;
use crate::stats::DropReason;
use crate::wire::frames::{LONG, SHORT};

/// A batch has this much, unless one payload is longer. A member of 0.1.5 gives its stream only `tcp_timeout`.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The most payloads in a batch, and the most that a member of 0.1.5 takes.
const PAYLOADS_MAX: usize = 1_024;
const PAYLOADS_MAX_OF_0_1_5: usize = 64;
/// A busy receiver is greeted again after this time.
pub(super) const BUSY_PAUSE: Duration = Duration::from_millis(100);
/// Short messages gather for this long between two batches. A stream for each of them would use up the local ports.
const SHORT_PAUSE: Duration = Duration::from_millis(20);

/// What a member's answer to the greeting has shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Release {
    /// It has acked without a welcome.
    V0_1_6,
    /// It has finished without an ack. It may be of 0.1.4, which takes short messages only in datagrams.
    Older,
}

/// A stream with a batch, at its sender.
#[derive(Debug)]
pub(super) struct Batch {
    /// How many messages it carries from the front of each lane.
    counts: [usize; 2],
    /// It has taken all that was waiting, and all of that was short.
    is_trickle: bool,
    bytes: Vec<u8>,
    /// How many of the bytes the driver has got.
    sent: usize,
}

impl Batch {
    pub(super) fn new(to: &str, release: Release, queue: &Queue, env: &mut Env<'_>) -> Self {
        let [short, long] = [SHORT, LONG].map(|lane| queue.lanes[lane].items());
        let (short_max, count_max) = match release {
            Release::V0_1_6 => (PAYLOADS_MAX / 2, PAYLOADS_MAX),
            Release::Older => (0, PAYLOADS_MAX_OF_0_1_5),
        };
        let (mut counts, mut batch) = ([0; 2], Vec::new());
        let items = short.iter().take(short_max).map(|it| (SHORT, it));
        for (lane, item) in items.chain(long.iter().map(|it| (LONG, it))).take(count_max) {
            let len = item.payload.len();
            if counts[LONG] > 0 && batch.len() + len > BATCH_BYTES_MAX {
                break;
            }
            batch.extend_from_slice(&u32::try_from(len).unwrap_or(u32::MAX).to_be_bytes());
            batch.extend_from_slice(&item.payload);
            counts[lane] += 1;
        }
        let is_trickle = long.is_empty() && counts[SHORT] == short.len();
        Self { counts, is_trickle, bytes: env.greeting(to, &batch), sent: 0 }
    }

    pub(super) const fn is_blocked(&self) -> bool {
        self.sent < self.bytes.len()
    }

    /// Hands the driver the next piece. Its report that the network has taken a piece is the only sign of progress.
    pub(super) fn send_next(&mut self, id: StreamId, env: &mut Env<'_>) {
        let end = self.bytes.len().min(self.sent + BURST_BYTES);
        env.send_bytes(id, &self.bytes[self.sent..end]);
        self.sent = end;
        if !self.is_blocked() {
            env.out.stream(id, &StreamAction::Finish);
        }
    }

    /// The receiver has taken the batch. Returns the pause before the next one.
    pub(super) fn confirm(&self, queue: &mut Queue) -> Duration {
        for (lane, count) in queue.lanes.iter_mut().zip(self.counts) {
            (0..count).for_each(|_| drop(lane.pop()));
        }
        if self.is_trickle { SHORT_PAUSE } else { Duration::ZERO }
    }
}

/// A batch has arrived. The caller finishes the stream, which is the receipt unless an ack precedes it.
pub(super) fn receive(
    id: StreamId,
    from: &str,
    mut batch: &[u8],
    has_room: bool,
    env: &mut Env<'_>,
) {
    if batch.is_empty() || !has_room {
        if !batch.is_empty() {
            env.out.note(|| Note::MessagesRefused { from: from.into() });
        }
        return env.send_ack(id, !has_room, None);
    }
    for payload in core::iter::from_fn(|| take_payload(&mut batch)).take(PAYLOADS_MAX) {
        env.deliver(from, None, payload.into());
    }
    if !batch.is_empty() {
        env.stats.drop(DropReason::Decode);
    }
}

fn take_payload<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (len, rest) = bytes.split_first_chunk()?;
    let len =
        usize::try_from(u32::from_be_bytes(*len)).ok().filter(|it| *it <= MESSAGE_BYTES_MAX)?;
    let payload;
    (payload, *bytes) = rest.split_at_checked(len)?;
    Some(payload)
}
