//! docs/protocol.md, "Network coordinates".

use std::collections::BTreeMap;

use uwasa_core::collections::Order as _;
use uwasa_core::coordinate::Coordinate;
use uwasa_core::pool::NodeId;
use uwasa_core::time::SECOND;
use uwasa_core::wire::coordinate::decode_ping_payload;
use uwasa_sim_scenario::Nanos;

use super::{FORGED, Verdict};

const GAIN: f64 = 0.25;
const ERROR_MAX: f64 = 1.5;
const HEIGHT_MIN: f64 = 10e-6;
/// In seconds: what counts as no distance, and what gravity compares a distance with.
const TINY: f64 = 1e-6;
const GRAVITY: f64 = 150.0;
const SAMPLES: usize = 20;

#[derive(Default)]
pub(super) struct Coordinates {
    own: Coordinate,
    /// The last three round-trip times to each peer.
    round_trips: BTreeMap<NodeId, Vec<Nanos>>,
    /// By how much the last round-trip times have exceeded the raw distance.
    excess: Vec<f64>,
    /// The coordinate of the peer in the last sample.
    pub(super) last_heard: Option<Coordinate>,
}

fn apart(one: &Coordinate, other: &Coordinate) -> f64 {
    one.vec.iter().zip(other.vec).map(|(a, b)| (a - b) * (a - b)).sum::<f64>().sqrt()
}

fn raw_distance(one: &Coordinate, other: &Coordinate) -> f64 {
    apart(one, other) + one.height + other.height
}

/// In whole nanoseconds.
fn estimate(one: &Coordinate, other: &Coordinate) -> f64 {
    let raw = raw_distance(one, other);
    let adjusted = raw + one.adjustment + other.adjustment;
    (if adjusted > 0.0 { adjusted } else { raw } * 1e9).trunc() / 1e9
}

/// Moves `own` away from `other`. Returns false if the direction is random, because they have the same position.
fn repel(own: &mut Coordinate, other: &Coordinate, by: f64) -> bool {
    let distance = apart(own, other);
    if distance > TINY {
        own.height = (own.height + (own.height + other.height) * by / distance).max(HEIGHT_MIN);
        own.vec
            .iter_mut()
            .zip(other.vec)
            .for_each(|(own, other)| *own += (*own - other) * by / distance);
    }
    distance > TINY
}

impl Coordinates {
    pub(super) fn forget(&mut self, peer: NodeId) {
        self.round_trips.remove(&peer);
    }

    /// A probe has got its ack in time. `found`: the node's coordinate afterwards.
    pub(super) fn sample(
        &mut self,
        peer: NodeId,
        round_trip: Nanos,
        payload: &[u8],
        found: Coordinate,
    ) -> Verdict {
        let other = decode_ping_payload(payload)
            .ok()
            .filter(|it| it.is_finite() && round_trip <= 10 * SECOND);
        let Some(other) = other else { return Ok(()) };
        let size = apart(&other, &Coordinate::ORIGIN) + other.height.abs() + other.adjustment.abs();
        if size > GRAVITY || !(0.0..=ERROR_MAX).contains(&other.error) {
            return Err(FORGED);
        }
        self.last_heard = Some(other);
        let times = self.round_trips.entry(peer).or_default();
        times.push(round_trip);
        times.drain(..times.len().saturating_sub(3));
        let mut sorted = times.clone();
        sorted.order();
        let (median, mut own) = (sorted[sorted.len() / 2] as f64 / 1e9, self.own);
        let (time, distance) = (median.max(TINY), estimate(&own, &other));
        let gain = GAIN * own.error / (own.error + other.error).max(TINY);
        own.error =
            (gain * (distance - time).abs() / time + own.error * (1.0 - gain)).min(ERROR_MAX);
        let is_directed = repel(&mut own, &other, gain * (time - distance));
        own.vec = if is_directed { own.vec } else { found.vec };
        self.excess.push(median - raw_distance(&own, &other));
        self.excess.drain(..self.excess.len().saturating_sub(SAMPLES));
        own.adjustment = self.excess.iter().sum::<f64>() / SAMPLES as f64 / 2.0;
        let pull = estimate(&own, &Coordinate::ORIGIN) / GRAVITY;
        repel(&mut own, &Coordinate::ORIGIN, -pull * pull);
        for (what, deviation) in [
            ("error", own.error - found.error),
            ("position", apart(&own, &found)),
            ("height", own.height - found.height),
            ("adjustment", own.adjustment - found.adjustment),
        ] {
            ensure!(
                deviation.abs() < 10.0 * TINY * (1.0 + size) + 3.0 * pull * pull,
                "has a wrong {what} in its coordinate"
            );
        }
        self.own = found;
        Ok(())
    }
}
