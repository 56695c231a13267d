//! Tests the two paths to a member that probes do not cover: datagrams of full size, and TCP.

use super::Node;
use crate::io::Cx;
use crate::msg::swim::Ping;
use crate::pool::NodeId;
use crate::wire::packet::gossip_room;
use crate::wire::swim::encode_ping;

/// The top byte of the sequence number of a test; the rest is the member's id. Probes would reach it after 87 years.
const MARK: u32 = 0xa5 << 24;
const ID_MASK: u32 = (1 << 24) - 1;

impl Node {
    /// Pings a member with a datagram of `packet_bytes_max`, and over a stream. The results are
    /// [`Note::PathAcked`](crate::note::Note::PathAcked) and [`Note::StreamPinged`](crate::note::Note::StreamPinged); they do not
    /// change the view of the member.
    pub fn test_path(&mut self, member: NodeId, cx: &mut Cx<'_>) {
        let Some(record) = self.swim.record(member).filter(|_| !self.shut_down) else { return };
        self.with_turn(cx, |node, turn| {
            let seq_no = MARK | member.0 & ID_MASK;
            let ping =
                Ping { seq_no, node: turn.pool.name(member), source: node.source(turn.pool) };
            let mut message = Vec::new();
            encode_ping(&ping, &mut message);
            // Decoders ignore what follows a message. Random bytes do not compress.
            let len = message.len();
            message.resize(gossip_room(node.config.packet_bytes_max, &node.rules()).max(len), 0);
            node.rng.fill(&mut message[len..]);
            turn.scratch.packer.clear();
            turn.scratch.packer.push(|out| out.extend_from_slice(&message));
            node.seal_and_send(turn.pool.profile(record.profile).socket_addr(), false, turn);
            node.dial_ping(record.profile, seq_no, node.now + node.config.probe_interval, turn);
        });
    }
}

/// The member whose test an ack answers.
pub(super) fn tested_member(seq_no: u32) -> Option<NodeId> {
    (seq_no & !ID_MASK == MARK).then_some(NodeId(seq_no & ID_MASK))
}
