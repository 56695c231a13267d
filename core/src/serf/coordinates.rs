//! The own network coordinate and those of the peers that this node has probed.
//!
//! docs/protocol.md, "Network coordinates". Acks carry the coordinate of their sender; nothing else spreads them.

use hashbrown::hash_map::Entry;

use crate::base::idmap::IdMap;
use crate::base::ids::NodeId;
use crate::base::rng::Rng;
use crate::coordinate::{Coordinate, Latencies, Rejected, Vivaldi};
use crate::stats::{DropReason, Stats, bump};
use crate::wire::coordinate::decode_ping_payload;

/// What is known of a peer. One of these per pair of members that met: it must stay small.
#[derive(Clone, Debug)]
struct Peer {
    coordinate: Coordinate,
    latencies: Latencies,
}

/// Coordinates of one node.
#[derive(Clone, Debug)]
pub(crate) struct Coordinates {
    vivaldi: Vivaldi,
    /// Boxed, because up to half of the table is empty.
    peers: IdMap<Box<Peer>>,
}

impl Coordinates {
    /// An ack may have come after its member was pruned.
    pub(super) fn hold_names(&self, held: &mut Vec<NodeId>) {
        held.extend(self.peers.keys());
    }

    pub(crate) fn new() -> Self {
        Self { vivaldi: Vivaldi::default(), peers: IdMap::default() }
    }

    /// The own coordinate.
    pub(crate) fn own(&self) -> Coordinate {
        *self.vivaldi.own()
    }

    /// The last coordinate of a peer that this node has probed.
    pub(crate) fn of(&self, node: NodeId) -> Option<Coordinate> {
        self.peers.get(&node).map(|peer| peer.coordinate)
    }

    /// How often the own coordinate has started anew.
    pub(crate) fn resets(&self) -> u64 {
        self.vivaldi.resets()
    }

    /// A member was erased.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.peers.remove(&node);
    }

    /// A direct ping was answered after `rtt_nanos`, with `payload` in the ack. Without one the peer has coordinates
    /// turned off.
    pub(crate) fn on_ping_complete(
        &mut self,
        node: NodeId,
        rtt_nanos: u64,
        payload: &[u8],
        rng: &mut Rng,
        stats: &mut Stats,
    ) {
        if payload.is_empty() {
            return;
        }
        let Ok(coordinate) = decode_ping_payload(payload) else {
            stats.drop(DropReason::Coordinate);
            return;
        };
        match self.learn(node, rtt_nanos, coordinate, rng) {
            Ok(()) => bump(&mut stats.coordinate_updates),
            Err(Rejected::NotFinite | Rejected::RoundTripTime) => {
                stats.drop(DropReason::Coordinate);
            }
        }
        stats.coordinate_resets = self.vivaldi.resets();
    }

    fn learn(
        &mut self,
        node: NodeId,
        rtt_nanos: u64,
        coordinate: Coordinate,
        rng: &mut Rng,
    ) -> Result<(), Rejected> {
        let rtt = i64::try_from(rtt_nanos).map_err(|_| Rejected::RoundTripTime)?;
        // Looked up once: in a large cluster what is known of a peer has left the processor's memory since its last probe.
        match self.peers.entry(node) {
            Entry::Occupied(known) => {
                let peer = known.into_mut();
                self.vivaldi.update(&mut peer.latencies, &coordinate, rtt, rng)?;
                peer.coordinate = coordinate;
            }
            Entry::Vacant(place) => {
                let mut latencies = Latencies::default();
                self.vivaldi.update(&mut latencies, &coordinate, rtt, rng)?;
                place.insert(Box::new(Peer { coordinate, latencies }));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
