//! Abridged datagrams: what simulated nodes send outside the sample. They have no label, encryption, checksum or compression, but
//! they hold all that is needed to build their wire bytes.
//!
//! ```text
//! ABRIDGED | u16 length on the wire | u8 checksum | u8 facts | u8 messages before them | envelope | a record per fact
//!          | (u16 length | message)...
//! ```

use core::net::SocketAddr;

use smallvec::SmallVec;

use super::envelope::Envelope;
use crate::config::Config;
use crate::io::Scratch;
use crate::layer::Name;
use crate::msg::swim::Alive;
use crate::node::fill_packet::{encode_fact, write_facts};
use crate::node::{Node, Turn, packet_rules};
use crate::pool::{NodeId, Pool, ProfileId};
use crate::stats::{bump, bump_by};
use crate::swim::{PackedFact, RECORD_BYTES};
use crate::wire::packet::{ABRIDGED, CRC_HEADER_BYTES, Packer};

/// An abridged datagram, taken apart.
pub(crate) struct Abridged<'a> {
    crc: bool,
    envelope: Envelope<'a>,
    records: &'a [[u8; RECORD_BYTES]],
    /// The other messages, each behind its length.
    messages: &'a [u8],
    /// How many of them come before the facts.
    at: usize,
}

impl<'a> Abridged<'a> {
    /// `None`: the datagram is not abridged.
    #[inline]
    pub(crate) fn read(bytes: &'a [u8]) -> Option<Self> {
        let (&[_, _, crc, facts, at], rest) = bytes.strip_prefix(ABRIDGED)?.split_first_chunk()?;
        let (envelope, rest) = Envelope::read(rest)?;
        let (records, messages) = rest.split_at_checked(usize::from(facts) * RECORD_BYTES)?;
        let records = records.as_chunks().0;
        Some(Self { crc: crc != 0, envelope, records, messages, at: at.into() })
    }

    fn messages(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let mut rest = self.messages;
        core::iter::from_fn(move || {
            let (len, tail) = rest.split_first_chunk()?;
            let message;
            (message, rest) = tail.split_at_checked(u16::from_le_bytes(*len).into())?;
            Some(message)
        })
    }

    /// The datagram that its sender would have put on the wire.
    pub(crate) fn wire_bytes(&self, config: &Config, pool: &Pool, packer: &mut Packer) -> Vec<u8> {
        packer.clear();
        for message in self.messages() {
            packer.push(|out| out.extend_from_slice(message));
        }
        for record in self.records {
            packer.push(|out| encode_fact(&PackedFact::from_record(record).into(), pool, out));
        }
        packer.move_last(self.records.len(), self.at);
        let nonce = self.envelope.0.map(|(_, nonce)| nonce).unwrap_or_default();
        packer.seal_with_nonce(&packet_rules(config, &self.envelope.sealer()), self.crc, nonce)
    }
}

impl Node {
    /// Sends the packer's messages and the held facts: abridged, unless the sample or a host needs their wire bytes.
    pub(in crate::node) fn send_sampled(&mut self, to: SocketAddr, crc: bool, turn: &mut Turn<'_>) {
        let Scratch { packer, held, sampler: Some(sampler), .. } = &mut *turn.scratch else {
            return;
        };
        let rules = packet_rules(&self.config, &self.sealer);
        let plain = packer.plain_len(held.taken.parts, held.taken.bytes, crc, &rules);
        let own = turn.pool.profile(self.swim.own().profile).socket_addr();
        // Whether a long one breaks the limit depends on its wire bytes.
        let is_exact = plain > self.config.packet_bytes_max + CRC_HEADER_BYTES
            || sampler.is_exact(to)
            || sampler.is_exact(own)
            || held.facts.iter().any(|it| matches!(it, PackedFact::Boxed(_)));
        let content = match held.facts.first() {
            None => 0,
            Some(PackedFact::Alive(..)) => 2,
            Some(PackedFact::Suspect(..)) => 4,
            Some(PackedFact::Dead(..) | PackedFact::Boxed(_)) => 6,
        } + usize::from(packer.count() > held.at);
        let estimate = (!is_exact).then(|| sampler.datagram(plain, content).estimate(plain));
        if let Some(wire) = estimate.flatten() {
            self.send_abridged(to, wire, crc, turn);
        } else {
            write_facts(held, turn.pool, packer);
            let wire = self.send_exact(to, crc, turn);
            if let Some(sampler) = turn.scratch.sampler.as_mut().filter(|_| !is_exact) {
                sampler.datagram(plain, content).learn(plain, wire);
            }
        }
    }

    #[expect(clippy::cast_possible_truncation, reason = "they are within the limits of a packet")]
    fn send_abridged(&mut self, to: SocketAddr, wire: usize, crc: bool, turn: &mut Turn<'_>) {
        let Scratch { packer, held, .. } = &*turn.scratch;
        turn.out.datagram_with(to, |out| {
            let [low, high] = (wire as u16).to_le_bytes();
            out.extend_from_slice(ABRIDGED);
            out.extend_from_slice(&[low, high, crc.into(), held.facts.len() as u8, held.at as u8]);
            self.write_envelope(out);
            for fact in &held.facts {
                out.extend_from_slice(&fact.to_record());
            }
            for message in packer.messages() {
                out.extend_from_slice(&(message.len() as u16).to_le_bytes());
                out.extend_from_slice(message);
            }
        });
        turn.scratch.held.clear();
        bump(&mut self.stats.datagrams_out);
        bump_by(&mut self.stats.datagram_bytes_out, wire);
    }

    pub(in crate::node) fn on_abridged(
        &mut self,
        from: SocketAddr,
        datagram: &Abridged<'_>,
        turn: &mut Turn<'_>,
    ) {
        if !datagram.envelope.is_surely_opened(&self.rules()) {
            let bytes = datagram.wire_bytes(&self.config, turn.pool, &mut turn.scratch.packer);
            return self.on_datagram(from, &bytes, turn);
        }
        let mut messages: SmallVec<[&[u8]; 64]> = SmallVec::new();
        datagram.messages().for_each(|it| messages.push(it));
        let (before, after) = messages.split_at(datagram.at);
        self.on_parts(from, before, turn);
        if !datagram.records.is_empty() {
            self.on_records(from, datagram.records, turn);
        }
        self.on_parts(from, after, turn);
    }

    fn on_parts(&mut self, from: SocketAddr, parts: &[&[u8]], turn: &mut Turn<'_>) {
        self.on_messages(from, parts.len(), |index| parts[index], turn);
    }

    fn on_records(&mut self, from: SocketAddr, all: &[[u8; RECORD_BYTES]], turn: &mut Turn<'_>) {
        let facts = all.iter().map(PackedFact::from_record);
        let suspects = facts.clone().filter(|it| matches!(it, PackedFact::Suspect(..)));
        let subject = |fact: PackedFact| fact.subject(turn.pool);
        self.swim.preload(facts.clone().filter_map(subject), suspects.filter_map(subject));
        // A sender outside `cidrs_allowed` is refused and counted, even if it tells nothing new.
        let is_refused = !self.config.allows(from.ip());
        for fact in facts {
            match fact {
                PackedFact::Alive(profile, incarnation) => {
                    let node = turn.pool.profile(profile).node;
                    if is_refused
                        || !self.swim.ignores_alive(node, profile, incarnation, &self.config)
                    {
                        self.on_alive_record(from, node, (profile, incarnation), turn);
                    }
                }
                PackedFact::Suspect(node, incarnation, by)
                | PackedFact::Dead(node, incarnation, by) => {
                    let dead = matches!(fact, PackedFact::Dead(..));
                    if !self.swim.ignores_accusation(node, incarnation, dead, &self.config) {
                        self.accuse(node, &Name::Known(by), incarnation, dead, turn);
                    }
                }
                PackedFact::Boxed(_) => {}
            }
        }
    }

    #[inline(never)]
    fn on_alive_record(
        &mut self,
        from: SocketAddr,
        node: NodeId,
        (profile, incarnation): (ProfileId, u32),
        turn: &mut Turn<'_>,
    ) {
        // Copied, since the rules may change the pool.
        let (it, mut name) =
            (turn.pool.profile(profile).clone(), core::mem::take(&mut turn.scratch.name));
        turn.pool.name(node).clone_into(&mut name);
        let (addr, meta, vsn) = (Some(it.addr.as_bytes()), Some(&*it.meta), Some(&it.vsn.0[..]));
        let alive = Alive { incarnation, node: &name, addr, port: it.port, meta, vsn };
        self.on_alive(from, &alive, Some(node), turn);
        turn.scratch.name = name;
    }
}
