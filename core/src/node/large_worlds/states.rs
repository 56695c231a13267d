//! Abridged states: a push/pull between simulated nodes that carries only differences.
//!
//! ```text
//! ABRIDGED | u32 length on the wire | envelope | u8 join | u32 length | Serf state without statuses | differences from the baseline
//! ```
//!
//! The receiver makes an ordinary push/pull message of the rows that matter to it, and merges that.

use super::envelope::Envelope;
use crate::base::rng::Rng;
use crate::io::{Scratch, StreamId};
use crate::msg::swim::PushPullHeader;
use crate::node::{Node, Turn, packet_rules};
use crate::pool::Pool;
use crate::stats::bump_by;
use crate::swim::Baseline;
use crate::wire::packet::ABRIDGED;
use crate::wire::serf::StateEncoder;
use crate::wire::stream::{FRAME_BYTES_MAX, StreamMessage, encode_stream, goes_plain, plain_len};
use crate::wire::swim::{encode_push_pull_header, usize_from};

fn count(len: usize) -> u32 {
    u32::try_from(len).expect("capped far below 2^32")
}

/// What a node takes in place of an abridged state.
pub(in crate::node) enum Expanded {
    Message(StreamMessage),
    /// The message as its sender would have wrapped it, since the node may refuse the label or the key.
    Wire(Vec<u8>),
}

impl Node {
    /// Sends the own state: in a simulation abridged, unless the sample or a host needs its wire bytes.
    pub(in crate::node) fn send_state(
        &mut self,
        id: StreamId,
        initiator: bool,
        join: bool,
        turn: &mut Turn<'_>,
    ) {
        let Scratch { baseline, sampler, message, .. } = &mut *turn.scratch;
        let (rules, own) = (self.rules(), turn.pool.profile(self.swim.own().profile).socket_addr());
        let sampler = sampler.as_mut().filter(|it| !it.is_peer_exact && !it.is_exact(own));
        // An admission rule judges every entry of a state.
        let Some(sampler) = sampler.filter(|_| !self.config.has_admission()) else {
            return self.send_full_state(id, initiator, join, turn);
        };
        message.clear();
        let plain =
            plain_len(self.encode_abridged(join, baseline, turn.pool, message), &rules, initiator);
        let estimate = if goes_plain(&rules, initiator) {
            Some(plain)
        } else if plain > usize_from(FRAME_BYTES_MAX) {
            // The peer may refuse it.
            None
        } else {
            sampler.state(plain).estimate(plain)
        };
        let Some(wire) = estimate else {
            let before = self.stats.stream_bytes_out;
            self.send_full_state(id, initiator, join, turn);
            let wire = usize::try_from(self.stats.stream_bytes_out - before).unwrap_or(plain);
            return turn
                .scratch
                .sampler
                .iter_mut()
                .for_each(|it| it.state(plain).learn(plain, wire));
        };
        turn.out.stream_send(id, |out| {
            out.extend_from_slice(ABRIDGED);
            out.extend_from_slice(&count(wire).to_le_bytes());
            self.write_envelope(out);
            out.extend_from_slice(message);
        });
        bump_by(&mut self.stats.stream_bytes_out, wire);
    }

    /// Appends the own state from `join` on. Returns the length of the full one.
    fn encode_abridged(
        &self,
        join: bool,
        baseline: &Baseline,
        pool: &Pool,
        out: &mut Vec<u8>,
    ) -> usize {
        let (mut serf_state, mut differences) = (Vec::new(), Vec::new());
        self.serf.encode_up_to_statuses((self.now, join), pool, &mut serf_state);
        let sizes = baseline.write_differences(&self.swim, pool, &mut differences);
        let mut framing = Vec::new();
        StateEncoder::resume(&mut framing).known_status_ltimes(self.swim.records_len(), &[]);
        let user_state_bytes = count(serf_state.len() + framing.len() + sizes.statuses);
        let nodes = count(self.swim.members_len());
        encode_push_pull_header(&PushPullHeader { nodes, user_state_bytes, join }, &mut framing);
        let len = framing.len() + sizes.entries + serf_state.len() + sizes.statuses;
        out.push(join.into());
        out.extend_from_slice(&count(serf_state.len()).to_le_bytes());
        out.extend_from_slice(&serf_state);
        out.extend_from_slice(&differences);
        len
    }

    /// Reads an abridged state; `None` if `bytes` are none. `is_request`: the peer has opened the stream.
    pub(in crate::node) fn read_abridged(
        &self,
        bytes: &[u8],
        is_request: bool,
        baseline: &Baseline,
        pool: &Pool,
    ) -> Option<Expanded> {
        let (envelope, rest) = Envelope::read(bytes.strip_prefix(ABRIDGED)?.get(4..)?)?;
        let message = self.expand(rest, baseline, pool)?;
        if envelope.is_surely_opened(&self.rules()) {
            return Some(Expanded::Message(message));
        }
        // What a stream does with a frame does not depend on its nonce.
        let (sealer, mut rng, mut wire) = (envelope.sealer(), Rng::from_seed([0; 32]), Vec::new());
        let rules = packet_rules(&self.config, &sealer);
        encode_stream(&message.into_bytes(), &rules, is_request, &mut rng, &mut wire);
        Some(Expanded::Wire(wire))
    }

    /// The push/pull message that has the same effect on this node as the full state.
    fn expand(&self, bytes: &[u8], baseline: &Baseline, pool: &Pool) -> Option<StreamMessage> {
        let (&[join, len @ ..], rest) = bytes.split_first_chunk::<5>()?;
        let (serf_state, differences) =
            rest.split_at_checked(usize_from(u32::from_le_bytes(len)))?;
        let keeps_all = self.old_events_depend_on_all_names(join != 0);
        let rows = baseline.relevant_rows(differences, &self.swim, keeps_all, &self.config);
        let members = rows.iter().filter_map(|(_, member, _)| *member);
        let statuses =
            rows.iter().filter_map(|(id, _, record)| Some((pool.name(*id), (*record)?.ltime)));
        let mut user_state = serf_state.to_vec();
        StateEncoder::resume(&mut user_state).status_ltimes(statuses.clone().count(), statuses);
        let (nodes, user_state_bytes) = (count(members.clone().count()), count(user_state.len()));
        let mut message = Vec::with_capacity(128 * rows.len() + user_state.len());
        encode_push_pull_header(
            &PushPullHeader { nodes, user_state_bytes, join: join != 0 },
            &mut message,
        );
        for member in members {
            pool.template(member.profile).encode(
                member.incarnation,
                member.state as u8,
                &mut message,
            );
        }
        message.extend_from_slice(&user_state);
        StreamMessage::from_sound(message)
    }
}
