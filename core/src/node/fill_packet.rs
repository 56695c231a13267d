//! Fills a packet from the four broadcast queues. docs/protocol.md, "Broadcast queue".

use bytes::Bytes;
use smallvec::SmallVec;

use super::{Node, Turn};
use crate::io::{Held, Scratch};
use crate::msg::swim::{Dead, MessageType, Suspect};
use crate::note::Note;
use crate::pool::Pool;
use crate::queue::{Take, Taken};
use crate::serf::outgoing::{KINDS, Outgoing};
use crate::swim::Fact;
use crate::trace::QueueKind;
use crate::wire::packet::{PARTS_MAX, Packer};
use crate::wire::swim;

/// The length of a part in a compound. The queues of Serf count its type byte with the message.
const OVERHEAD: usize = 2;

impl Node {
    /// Adds what fits into `room` bytes. The queues choose in turn, but are written as facts, intents, queries and user events.
    pub(super) fn push_broadcasts(&mut self, room: usize, turn: &mut Turn<'_>) {
        let (pool, Scratch { packer, held, sampler, .. }) = (&*turn.pool, &mut *turn.scratch);
        let (mut room, mut parts_max) = (room, PARTS_MAX - packer.count());
        let mut messages: [SmallVec<[Bytes; 2]>; 3] = Default::default();
        let (mut order, mut sent) = ([0, 1, 2, 3], [0; 4]);
        if !self.serf.outgoing.is_empty() && !self.config.rules().is_serf() {
            // Where a round reaches all members, events keep their order only if its packets are alike.
            let is_alike = Outgoing::round(&self.swim, &self.config) > Some(1);
            let events = self.serf.outgoing.len(QueueKind::Event);
            order = self.serf.outgoing.shares.order(events, is_alike.then_some(self.now));
        }
        for queue in order {
            let kind = usize::checked_sub(queue, 1).map(|it| KINDS[it]);
            let limit = match kind {
                None => self.swim.transmit_limit(&self.config),
                Some(kind)
                    if self.serf.outgoing.is_empty() || self.serf.outgoing.len(kind) == 0 =>
                {
                    continue;
                }
                Some(kind) => self.serf.outgoing.limit_of(kind, self.now, &self.swim, &self.config),
            };
            let late = self.late_transmissions(limit);
            let take = Take { overhead: OVERHEAD, room, parts_max, limit, late };
            let Taken { bytes, parts } = match kind {
                None => {
                    held.taken = self.swim.take_broadcasts(take, |it| held.facts.push(it.clone()));
                    held.taken
                }
                Some(kind) => {
                    let round = Outgoing::round(&self.swim, &self.config);
                    let keep = |message: &Bytes| messages[queue - 1].push(message.clone());
                    self.serf.outgoing.take(kind, take, round, &self.config, keep)
                }
            };
            (room, parts_max, sent[queue]) = (room - bytes, parts_max - parts, bytes);
        }
        self.serf.outgoing.shares.add(sent);
        held.at = packer.count();
        if sampler.is_none() {
            write_facts(held, pool, packer);
        }
        for event in &mut messages[QueueKind::Event as usize] {
            if let Some(aged) = self.serf.with_age(event, self.now, &self.config) {
                *event = aged;
            }
        }
        for message in messages.iter().flatten() {
            turn.out.note(|| Note::Said { bytes: message.len() });
            packer.push(|out| {
                out.push(MessageType::User as u8);
                out.extend_from_slice(message);
            });
        }
    }
}

/// Moves the held facts to their place in the packet.
pub(super) fn write_facts(held: &mut Held, pool: &Pool, packer: &mut Packer) {
    for fact in held.facts.drain(..) {
        packer.push(|out| encode_fact(&fact.into(), pool, out));
    }
    packer.move_last(held.taken.parts, held.at);
    held.clear();
}

pub(super) fn encode_fact(fact: &Fact, pool: &Pool, out: &mut Vec<u8>) {
    match fact {
        Fact::Alive { profile, incarnation } => {
            pool.encode_alive(*profile, *incarnation, out);
        }
        Fact::Suspect { node, incarnation, from } => {
            let (incarnation, node) = (*incarnation, pool.name(*node));
            swim::encode_suspect(&Suspect { incarnation, node, from: from.as_str(pool) }, out);
        }
        Fact::Dead { node, incarnation, from } => {
            let (incarnation, node) = (*incarnation, pool.name(*node));
            swim::encode_dead(&Dead { incarnation, node, from: from.as_str(pool) }, out);
        }
    }
}
