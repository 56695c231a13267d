//! `Near`: instances in the order of their estimated round-trip time from a node.

use std::net::IpAddr;

use uwasa_core::coordinate::{Coordinate as Vivaldi, DIMENSIONS};

use super::Instance;
use crate::entry::{Coordinate, folded};
use crate::store::Store;

/// Where a request comes from.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Source<'a> {
    /// The node name of the agent that was asked, for `_agent`; empty if unknown.
    pub agent: &'a str,
    /// The client's address, for `_ip`.
    pub ip: Option<IpAddr>,
}

impl<'a> Source<'a> {
    /// A request from `ip` to the agent of node `agent`.
    #[must_use]
    pub fn new(agent: &'a str, ip: Option<IpAddr>) -> Self {
        Self { agent, ip }
    }
}

/// The estimated round-trip time, in nanoseconds.
pub(crate) fn distance(one: &Coordinate, other: &Coordinate) -> i64 {
    let vivaldi = |of: &Coordinate| {
        let vec = <[f64; DIMENSIONS]>::try_from(of.vec.as_slice()).ok()?;
        Some(Vivaldi { vec, error: of.error, adjustment: of.adjustment, height: of.height })
    };
    let distance = vivaldi(one).zip(vivaldi(other)).map(|(one, other)| one.distance(&other));
    // `i64::MIN` stands for a distance that overflows.
    distance.filter(|distance| *distance != i64::MIN).unwrap_or(i64::MAX)
}

/// Sorts by distance from `near`: a node name, `_agent` or `_ip`. That node's own instances come first even without
/// coordinates; nodes without a coordinate come last. Instances at equal distance keep their order.
pub(crate) fn sort_by_distance(
    store: &Store,
    instances: &mut [Instance<'_>],
    near: &str,
    source: Source<'_>,
) {
    let origin = origin(store, near, source);
    if !origin.is_empty() {
        instances
            .sort_by_cached_key(|it| (it.row.node != origin, rtt(store, &origin, &it.row.node)));
    }
}

/// The folded name of the node that `near` means; empty if there is none.
pub(crate) fn origin(store: &Store, near: &str, source: Source<'_>) -> String {
    folded(match near {
        "_agent" => source.agent,
        "_ip" => source.ip.and_then(|ip| node_at(store, ip.to_canonical())).unwrap_or_default(),
        node => node,
    })
}

/// The distance between two nodes; the greatest if one has no coordinate.
pub(crate) fn rtt(store: &Store, from: &str, to: &str) -> i64 {
    let ends = store.coordinates().get(from).zip(store.coordinates().get(to));
    ends.map_or(i64::MAX, |(from, to)| distance(&from.coordinate, &to.coordinate))
}

/// The name of the node that has this address.
fn node_at(store: &Store, ip: IpAddr) -> Option<&str> {
    let mut nodes = store.nodes().all().map(|row| &row.node);
    let found = nodes.find(|node| {
        let tagged = ["lan_ipv4", "lan_ipv6"].map(|tag| node.tagged_addresses.get(tag));
        tagged.into_iter().flatten().chain([&node.address]).any(|address| address.parse() == Ok(ip))
    });
    found.map(|node| node.name.as_str())
}
