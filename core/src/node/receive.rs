//! Datagrams in: unwrap, decode, check, hand to the layers.

use core::net::SocketAddr;

use smallvec::SmallVec;

use super::large_worlds::datagrams::Abridged;
use super::{Node, Turn};
use crate::config::{Mutant, NAME_BYTES_KEPT_MAX};
use crate::layer::{Action, Name, Send};
use crate::msg::serf::SerfMessageType;
use crate::msg::swim::{IndirectPing, MessageType, Ping, Source};
use crate::note::{Fault, Note};
use crate::pool::WireAddr;
use crate::serf::order::{Rank, rank};
use crate::stats::DropReason;
use crate::swim::RelayRequest;
use crate::wire::{serf, swim};

impl Node {
    pub(super) fn on_datagram(&mut self, from: SocketAddr, bytes: &[u8], turn: &mut Turn<'_>) {
        if turn.scratch.sampler.is_some()
            && let Some(datagram) = Abridged::read(bytes)
        {
            return self.on_abridged(from, &datagram, turn);
        }
        let mut unpacked = core::mem::take(&mut turn.scratch.unpacked);
        let rules = super::packet_rules(&self.config, &self.sealer);
        let undecryptable = self.stats.dropped(DropReason::Decrypt);
        unpacked.unpack_cached(bytes, &rules, &mut turn.scratch.cache, &mut self.stats);
        if self.stats.dropped(DropReason::Decrypt) != undecryptable {
            turn.out.note(|| Note::Undecryptable);
        }
        if let Some(number) = unpacked.refused() {
            turn.out.note(|| Note::Dropped(Fault::Number(number)));
        }
        self.on_messages(from, unpacked.len(), |index| unpacked.message(bytes, index), turn);
        turn.scratch.unpacked = unpacked;
    }

    /// Handles the `count` messages of one datagram.
    pub(super) fn on_messages<'m>(
        &mut self,
        from: SocketAddr,
        count: usize,
        message: impl Fn(usize) -> &'m [u8],
        turn: &mut Turn<'_>,
    ) {
        // User events and queries come last, as senders pack them, and by their Lamport times.
        let sorts = count > 1 && self.config.rules().ordered_events;
        let mut ranked: SmallVec<[(Rank, usize); 4]> = SmallVec::new();
        let mut next = 0;
        while next < count {
            let handled = self.on_facts(from, (next..count).map(&message), turn);
            let index = next;
            next += handled.max(1);
            if handled > 0 {
                continue;
            }
            let message = message(index);
            let user = message.strip_prefix(&[MessageType::User as u8]).filter(|_| sorts);
            match user.and_then(rank) {
                Some(rank) => ranked.push((rank, index)),
                None => self.on_message(from, message, turn),
            }
        }
        ranked.sort_unstable();
        for (_, index) in ranked {
            self.on_message(from, message(index), turn);
        }
    }

    fn on_message(&mut self, from: SocketAddr, message: &[u8], turn: &mut Turn<'_>) {
        let Some((&number, body)) = message.split_first() else {
            self.stats.drop(DropReason::Empty);
            return;
        };
        let kind = MessageType::from_byte(number);
        let handled = match kind {
            Some(MessageType::Ping) => {
                swim::decode_ping(body).map(|ping| self.on_ping(from, &ping, turn))
            }
            Some(MessageType::IndirectPing) => swim::decode_indirect_ping(body)
                .map(|request| self.on_indirect_ping(from, &request, turn)),
            Some(MessageType::Ack) => {
                swim::decode_ack(body).map(|ack| self.on_ack(from, ack.seq_no, ack.payload, turn))
            }
            Some(MessageType::Nack) => swim::decode_nack(body).map(|nack| {
                let (swim, mut cx) = self.swim(turn);
                swim.on_nack(nack.seq_no, &mut cx);
            }),
            // `on_facts` has taken those that decode.
            Some(MessageType::Alive) => swim::decode_alive(body).map(drop),
            Some(MessageType::Suspect) => swim::decode_suspect(body).map(drop),
            Some(MessageType::Dead) => swim::decode_dead(body).map(drop),
            Some(MessageType::User) => {
                self.on_user_message(Some(from), body, turn);
                Ok(())
            }
            Some(
                MessageType::PushPull
                | MessageType::Compound
                | MessageType::Compress
                | MessageType::Encrypt
                | MessageType::HasCrc
                | MessageType::Err
                | MessageType::Label,
            )
            | None => {
                self.stats.drop(DropReason::MessageType);
                turn.out.note(|| Note::Dropped(Fault::Number(number)));
                Ok(())
            }
        };
        if let (Err(error), Some(kind)) = (handled, kind) {
            self.stats.drop(DropReason::Decode);
            let first = body.first().copied();
            turn.out.note(|| Note::Dropped(Fault::Body { kind, first, error: error.kind }));
        }
    }

    fn on_ack(
        &mut self,
        from: SocketAddr,
        seq_no: u32,
        payload: Option<&[u8]>,
        turn: &mut Turn<'_>,
    ) {
        if let Some(node) = super::path_check::tested_member(seq_no) {
            return turn.out.note(|| Note::PathAcked { node });
        }
        let has_burst = self.serf.outgoing.has_burst(self.now);
        let (swim, mut cx) = self.swim(turn);
        let Some((node, rtt)) = swim.on_ack(from, seq_no, has_burst, &mut cx) else { return };
        if let Some(coordinates) = &mut self.serf.coordinates {
            let payload = payload.unwrap_or_default();
            coordinates.on_ping_complete(node, rtt, payload, &mut self.rng, &mut self.stats);
        }
        let (serf, swim, mut cx) = self.serf(turn);
        serf.remind_leaver(node, swim, &mut cx);
    }

    fn on_ping(&mut self, from: SocketAddr, ping: &Ping<'_>, turn: &mut Turn<'_>) {
        if !self.is_me(ping.node, turn) {
            turn.out.note(|| Note::Misdirected { name: ping.node.into() });
            self.stats.drop(DropReason::WrongName);
            return;
        }
        if self.swim.is_silent_towards(&ping.source, turn.pool) {
            return;
        }
        let to = answer_address(&ping.source, from);
        turn.scratch.actions.push(Action::Send(Send::Ack {
            to,
            seq_no: ping.seq_no,
            coordinate: true,
        }));
        if self.serf.is_healing()
            && let Some(source) = turn.pool.find(ping.source.node)
        {
            let (serf, swim, mut cx) = self.serf(turn);
            serf.on_pinged_by(source, swim, &mut cx);
        }
        // Pings never wait: the ack leaves before the rest of the packet is read, so it does not carry back to the
        // pinger the very news that came with its ping, at the cost of the transmit budget.
        self.carry_out(turn);
    }

    /// Whether a message addressed by name is for this node; no name means anyone.
    pub(super) fn is_me(&self, name: &str, turn: &Turn<'_>) -> bool {
        self.config.is_mutant(Mutant::AckForAnyName)
            || name.is_empty()
            || name == turn.pool.name(self.swim.me())
    }

    fn on_indirect_ping(
        &mut self,
        from: SocketAddr,
        request: &IndirectPing<'_>,
        turn: &mut Turn<'_>,
    ) {
        // The name goes out again in a ping, which must fit a packet.
        let target = request
            .target
            .and_then(WireAddr::from_wire)
            .filter(|_| request.node.len() <= NAME_BYTES_KEPT_MAX);
        let Some(target) = target else {
            self.stats.drop(DropReason::Invalid);
            return;
        };
        let port = self.swim.fix_port(request.port, &self.config);
        let request = RelayRequest {
            asker: answer_address(&request.source, from),
            seq_no: request.seq_no,
            nack: request.nack,
            target: SocketAddr::new(target.ip(), port),
            name: Name::new(turn.pool, request.node),
        };
        let (swim, mut cx) = self.swim(turn);
        swim.on_indirect_ping(request, &mut cx);
    }

    /// A message of the Serf layer, by stream or in a datagram from `source`.
    pub(super) fn on_user_message(
        &mut self,
        source: Option<SocketAddr>,
        message: &[u8],
        turn: &mut Turn<'_>,
    ) {
        let Some((&number, body)) = message.split_first() else {
            self.stats.drop(DropReason::Empty);
            return;
        };
        if number == super::message::TYPE && turn.out.accepts_messages() {
            return self.on_message_datagram(source, body, turn);
        }
        let kind = SerfMessageType::from_byte(number);
        let bytes = message.len();
        let handled = match kind {
            Some(kind @ SerfMessageType::Leave) => serf::decode_leave_intent(body).map(|intent| {
                turn.out.note(|| Note::Heard { kind, name: intent.node.into(), bytes });
                let (serf, swim, mut cx) = self.serf(turn);
                serf.on_leave_message(&intent, message, swim, &mut cx);
            }),
            Some(SerfMessageType::Join) => serf::decode_join_intent(body)
                .map(|intent| self.on_join_intent(&intent, message, turn)),
            Some(kind @ SerfMessageType::UserEvent) => serf::decode_user_event(body).map(|event| {
                turn.out.note(|| Note::Heard { kind, name: event.name.into(), bytes });
                let is_joining = self.joins.ignores_old_events();
                let (serf, swim, mut cx) = self.serf(turn);
                serf.on_user_event_message(&event, message, is_joining, swim, &mut cx);
            }),
            Some(kind @ SerfMessageType::Query) => serf::decode_query(body).map(|query| {
                turn.out.note(|| Note::Heard { kind, name: query.name.into(), bytes });
                let (serf, swim, mut cx) = self.serf(turn);
                serf.on_query_message(&query, message, swim, &mut cx);
            }),
            Some(kind @ SerfMessageType::QueryResponse) => {
                serf::decode_query_response(body).map(|response| {
                    turn.out.note(|| Note::Heard { kind, name: response.from.into(), bytes });
                    let (serf, swim, mut cx) = self.serf(turn);
                    serf.on_response_message(&response, swim, &mut cx);
                })
            }
            Some(kind @ SerfMessageType::Relay) => {
                turn.out.note(|| relay_note(kind, body, bytes));
                let (serf, swim, mut cx) = self.serf(turn);
                serf.on_relay_message(body, swim, &mut cx);
                Ok(())
            }
            Some(
                SerfMessageType::PushPull
                | SerfMessageType::ConflictResponse
                | SerfMessageType::KeyRequest
                | SerfMessageType::KeyResponse,
            )
            | None => {
                self.stats.drop(DropReason::SerfMessageType);
                turn.out.note(|| Note::Dropped(Fault::SerfNumber(number)));
                Ok(())
            }
        };
        if let (Err(error), Some(kind)) = (handled, kind) {
            self.stats.drop(DropReason::Decode);
            let first = body.first().copied();
            turn.out.note(|| Note::Dropped(Fault::SerfBody { kind, first, error: error.kind }));
        }
    }
}

/// What is told of a message to be passed on: to whom.
fn relay_note(kind: SerfMessageType, body: &[u8], bytes: usize) -> Note {
    match serf::decode_relay(body) {
        Ok((header, _)) => {
            let to = WireAddr::from_wire(header.addr)
                .map(|addr| SocketAddr::new(addr.ip(), header.port).to_string());
            Note::Heard { kind, name: to.unwrap_or_default().into(), bytes }
        }
        Err(error) => {
            let first = body.first().copied();
            Note::Dropped(Fault::SerfBody { kind, first, error: error.kind })
        }
    }
}

/// Acks go to the address the asker names, and to the packet's source only if it names none.
fn answer_address(source: &Source<'_>, from: SocketAddr) -> SocketAddr {
    match WireAddr::from_wire(source.addr) {
        Some(addr) if source.port != 0 => SocketAddr::new(addr.ip(), source.port),
        _ => from,
    }
}
