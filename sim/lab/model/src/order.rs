//! Which user events or queries fill a packet: docs/protocol.md, "Order".

use std::cmp::Reverse;

use bytes::Bytes;
use uwasa_core::collections::Order as _;

use super::Verdict;
use super::step::Step;
use super::wire::{Message, OVERHEAD};

const ORDERED_MAX: usize = 256;
/// In packets.
const ORDERED_QUERIES_MAX: usize = 8;
const BACKLOG: usize = 3;

pub(super) struct Queued<'a> {
    pub(super) message: &'a Bytes,
    /// It grows with the time at which the message was queued.
    pub(super) serial: u64,
    pub(super) sent: u32,
    /// It may wait for the late round.
    pub(super) is_late: bool,
}

pub(super) struct Packet<'a> {
    pub(super) messages: &'a [Bytes],
    /// The bytes that the queues before this one have left.
    pub(super) room: usize,
    /// How many transmissions count as one.
    pub(super) round: u32,
}

pub(super) fn check(
    mut queue: Vec<Queued<'_>>,
    are_queries: bool,
    packet: &Packet<'_>,
    step: &Step<'_>,
) -> Verdict {
    let (bypasses, size) = (step.rules.bypass_backlog, step.config.packet_bytes_max);
    let bytes: usize = queue.iter().map(|it| it.message.len() - 1).sum();
    let is_ordered = queue.len() <= ORDERED_MAX
        && !(are_queries && bypasses && bytes > ORDERED_QUERIES_MAX * size);
    if is_ordered {
        queue.iter_mut().for_each(|it| it.sent /= packet.round);
        queue.order_by_key(|it| (it.sent, it.serial));
    } else {
        queue.order_by_key(|it| (it.sent, Reverse((it.message.len(), it.serial))));
    }
    let (mut left, mut waiting) = (packet.room, 0);
    let rounds = queue.chunk_by(|one, other| one.sent == other.sent);
    for round in rounds.take_while(|it| it.iter().all(|it| !it.is_late)) {
        let (mut smallest, mut is_held) = (usize::MAX, false);
        for &Queued { message, .. } in round {
            let cost = message.len() + OVERHEAD;
            if cost <= left {
                let overtakes = bypasses && waiting > BACKLOG * size && 2 * cost <= smallest;
                is_held |= is_ordered && smallest < usize::MAX && !overtakes;
            } else if cost <= packet.room && !is_held {
                (waiting, smallest) = (waiting + cost, smallest.min(cost));
            }
            let is_due = cost <= left && !is_held;
            ensure!(
                is_due == packet.messages.contains(message),
                "sends {} {} its turn",
                Message::describe(message),
                if is_due { "after" } else { "before" }
            );
            left -= usize::from(is_due) * cost;
        }
    }
    Ok(())
}
