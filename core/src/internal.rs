//! For the crates of this workspace. Any release may change it.

use core::net::SocketAddr;
use core::time::Duration;

use crate::config::Config;
pub use crate::config::state_rules::RULES;
use crate::io::Outbox;
use crate::node::Node;
use crate::node::large_worlds::datagrams::Abridged;
pub use crate::node::message::{
    MESSAGE_BYTES_MAX, MessageView, RECEIVER_ROOM, STRANGERS_MAX, fits_datagram,
};
pub use crate::node::old_events::{has_resumed_events, knows_age};
use crate::pool::Pool;
pub use crate::serf::events::admit::{Admission, Membership, Offer, admit};
pub use crate::serf::events::known::Known;
pub use crate::serf::events::losses::{Losses, Receipt};
pub use crate::snapshot::past::{Past, write_claim};
pub use crate::sweeps::{Sweeps, forget_old_names};
use crate::swim::{Baseline, WarmView};
pub use crate::wire::frames;
use crate::wire::packet::{ABRIDGED, Packer};
use crate::wire::sampler::Sampler;

/// The checksum of a datagram, which `packet_bytes_max` does not count.
pub const CRC_HEADER_BYTES: usize = crate::wire::packet::CRC_HEADER_BYTES;

/// These settings for an agent with or without `-replay`.
#[must_use]
pub fn with_replay(mut config: Config, replays: bool) -> Config {
    config.replays = replays;
    config
}

/// From now on, only a sample of the datagrams and states gets wire bytes, and those from or to an `exact` address. All nodes must
/// share this outbox, one pool, and their settings apart from keys and rules. An abridged state must arrive in one piece.
pub fn sample_bytes(outbox: &mut Outbox, exact: Vec<SocketAddr>) {
    outbox.scratch_mut().sampler = Some(Box::new(Sampler::new(exact)));
}

/// Abridged states carry only how a member table differs from `view`. To be called before the first one is sent.
pub fn set_baseline(outbox: &mut Outbox, view: &WarmView, pool: &Pool) {
    outbox.scratch_mut().baseline = Baseline::new(view, pool);
}

/// Says whether the stream of the next input leads to an `exact` address.
pub fn set_peer_exact(outbox: &mut Outbox, is_exact: bool) {
    outbox.scratch_mut().sampler.iter_mut().for_each(|it| it.is_peer_exact = is_exact);
}

/// The length on the wire of a datagram that a node has sent.
#[inline]
#[must_use]
pub fn wire_len(datagram: &[u8]) -> usize {
    let header = datagram.strip_prefix(ABRIDGED).and_then(<[u8]>::first_chunk);
    header.map_or(datagram.len(), |len| u16::from_le_bytes(*len).into())
}

/// The wire bytes for which an abridged datagram stands; `None` if it is not abridged.
pub fn wire_bytes(
    datagram: &[u8],
    config: &Config,
    pool: &Pool,
    packer: &mut Packer,
) -> Option<Vec<u8>> {
    Some(Abridged::read(datagram)?.wire_bytes(config, pool, packer))
}

/// These settings for an embedded member.
#[must_use]
pub fn embedded(mut config: Config) -> Config {
    config.is_embedded = true;
    config
}

/// Tells the [`frames::cost`] of the messages that the application has not read yet. Senders wait from [`RECEIVER_ROOM`] on.
pub fn set_application_backlog(outbox: &mut Outbox, backlog: u64) {
    outbox.application_backlog = backlog;
}

/// How long the leave of an embedded member waits for its flush.
pub const FLUSH_MAX: Duration = Duration::from_secs(30);

/// How many of the own events and messages from before the last `Control::BeginFlush` are not sent, and whether it helps to wait.
pub fn unflushed(node: &mut Node) -> (usize, bool) {
    node.flush(false)
}
