//! The latencies within and between zones, from the network coordinates of their hosts.

use uwasa_core::collections::Order as _;
use uwasa_core::coordinate::{Coordinate, RTT_MAX};
use uwasa_sim_base::{Nanos, quantile_among};

use super::{Census, Coordinates};
use crate::study::scenario_text::evenly;

/// The hosts of a zone that stand for it. More would not move the median, and the pairs grow with the square.
const SAMPLE: usize = 40;
/// Coordinates are not accurate to less than this, and a link needs some delay.
const STEP: Nanos = 10_000;
/// A coordinate with a larger relative error says little.
const ERROR_MAX: f64 = 0.5;

/// One-way delays.
pub(super) struct Latencies<'a> {
    /// The live hosts that have a coordinate.
    pub(super) hosts: usize,
    /// Whether most of those hosts rate their own coordinate as unreliable, as they do soon after their start.
    pub(super) are_uncertain: bool,
    /// The median of all links, for those that were not measured.
    pub(super) usual: Nanos,
    /// For each pair of zones, and each zone with itself, the median over the pairs of their hosts.
    pub(super) links: Vec<([&'a str; 2], Nanos)>,
}

impl<'a> Latencies<'a> {
    /// `None`: fewer than two live hosts have a coordinate.
    pub(super) fn new(census: &'a Census<'_>, coordinates: &Coordinates) -> Option<Self> {
        let place = |host: &usize| coordinates.of(&census.hosts[*host].name);
        let zones = census.zones.iter();
        let zones =
            Vec::from_iter(zones.map(|(name, hosts)| {
                (name.as_str(), Vec::from_iter(hosts.iter().filter_map(place)))
            }));
        let mut links = Vec::new();
        for (position, (from, one)) in zones.iter().enumerate() {
            for (to, other) in &zones[position..] {
                links.extend(median(delays(one, other)).map(|it| ([*from, *to], it)));
            }
        }
        let usual = median(links.iter().map(|it| it.1).collect())?;
        let all = zones.iter().flat_map(|it| &it.1);
        let (hosts, uncertain) =
            (all.clone().count(), all.filter(|it| it.error > ERROR_MAX).count());
        Some(Self { hosts, are_uncertain: 2 * uncertain > hosts, usual, links })
    }
}

/// Half of the round-trip time between the sampled hosts of two zones.
fn delays(one: &[&Coordinate], other: &[&Coordinate]) -> Vec<Nanos> {
    let mut all = Vec::new();
    for from in evenly(one, SAMPLE) {
        for to in evenly(other, SAMPLE).filter(|to| !std::ptr::eq(*from, **to)) {
            // Agents ignore longer round trips, so such a distance comes from a broken coordinate.
            let round_trip = Some(from.distance(to)).filter(|it| *it <= RTT_MAX);
            let round_trip = round_trip.and_then(|it| Nanos::try_from(it).ok());
            all.extend(round_trip.map(|it| ((it + STEP) / 2 / STEP).max(1) * STEP));
        }
    }
    all
}

fn median(mut delays: Vec<Nanos>) -> Option<Nanos> {
    delays.order();
    quantile_among(&delays, delays.len(), 500)
}
