//! For the crates of this workspace. Any release may change it.

use core::net::SocketAddr;
use core::time::Duration;

use bytes::Bytes;

use crate::config::Config;
pub use crate::config::rule_table::{
    Correction, Release, Rule, are_since, as_released, corrected_by,
};
pub use crate::config::state_rules::{RULES, added_rules, later_rules};
use crate::io::{Cx, Outbox, StreamId};
use crate::node::Node;
pub use crate::node::message::{MESSAGE_BYTES_MAX, fits_datagram};
use crate::pool::NodeId;
use crate::sampler::Sampler;
pub use crate::snapshot::past::{Past, write_claim};
pub use crate::sweeps::{Sweeps, forget_old_names};
use crate::wire::packet::ABRIDGED;

/// These settings for an agent with or without `-replay`.
#[must_use]
pub fn with_replay(mut config: Config, replays: bool) -> Config {
    config.replays = replays;
    config
}

/// Tells a node that has just started what its snapshot says of earlier events.
pub fn recall(node: &mut Node, past: &Past) {
    node.recall(past);
}

/// From now on, only a sample of the datagrams and states gets wire bytes, and those from or to an `exact` address. All nodes must
/// share this outbox, one pool, their label and their keys.
pub fn sample_bytes(outbox: &mut Outbox, exact: Vec<SocketAddr>) {
    let scratch = outbox.scratch_mut();
    scratch.sampler = Some(Box::new(Sampler::new(exact)));
    scratch.baseline.get_or_insert_default();
}

/// Says whether the stream of the next input leads to an `exact` address.
pub fn set_peer_exact(outbox: &mut Outbox, is_exact: bool) {
    outbox.scratch_mut().sampler.iter_mut().for_each(|it| it.is_peer_exact = is_exact);
}

/// The length on the wire of a datagram that a node has sent.
#[inline]
#[must_use]
pub fn wire_len(datagram: &[u8]) -> usize {
    match *datagram {
        [ABRIDGED, low, high, ..] => u16::from_le_bytes([low, high]).into(),
        _ => datagram.len(),
    }
}

/// These settings for an embedded member.
#[must_use]
pub fn embedded(mut config: Config) -> Config {
    config.is_embedded = true;
    config
}

/// Sends an application message of up to [`MESSAGE_BYTES_MAX`]. The payload is dropped when it has left in a datagram, when its
/// receiver has taken it from a stream, or when it is given up.
pub fn send_message(node: &mut Node, to: &str, payload: Bytes, cx: &mut Cx<'_>) {
    node.send_application_message(to, payload, cx);
}

/// The receiver, if the node has dialed this stream to send application messages. Such a transfer may take any time, so the driver
/// sets it no limit, and calls [`transfer_progressed`] instead.
#[must_use]
pub fn transfer_to(node: &Node, id: StreamId) -> Option<NodeId> {
    node.transfer_to(id)
}

/// The network has taken more bytes of a transfer. This moves the node's deadline, and has no other effect.
pub fn transfer_progressed(node: &mut Node, id: StreamId, cx: &Cx<'_>) {
    node.transfer_progressed(id, cx);
}

/// Says whether the application lacks room for further messages. While it does, those on streams are left with their senders.
pub fn set_application_busy(outbox: &mut Outbox, is_busy: bool) {
    outbox.is_application_busy = is_busy;
}

/// How long the leave of an embedded member waits for its flush.
pub const FLUSH_MAX: Duration = Duration::from_secs(30);

/// How many of the own events and messages from before the flush that `begins` now, or else the last one, are not sent. Also
/// whether it helps to wait.
pub fn flush(node: &mut Node, begins: bool) -> (usize, bool) {
    node.flush(begins)
}
