//! The faults and operations of a cluster with servers.

pub mod faults;
pub mod hazards;
mod upkeep;

use toml::Value;

use super::document::texts;
use super::draft::Draft;
use super::draw::Draws;
use super::shape::Shape;

/// The label of a draft whose faults need snapshots.
pub const FREQUENT_SNAPSHOTS: &str = "servers with constant snapshots";
/// The chance of each kind of fault that gossip scenarios have too, in percent.
const HOST_FAULTS: u32 = 4;

/// The hosts of a cluster: servers first, then spare hosts, then the other client agents.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub servers: usize,
    pub spare: usize,
    pub nodes: usize,
}

/// All faults and operations of a cluster, be it a random one or the user's.
pub fn draw_faults(
    draws: &Draws,
    size: Size,
    has_services: bool,
    shape: &Shape,
    draft: &mut Draft,
) {
    faults::draw(draws, size, has_services, draft);
    super::repeats::draw_for_servers(draws, size.servers, has_services, draft);
    super::faults::draw_for_agents(draws, HOST_FAULTS, shape, draft);
}

/// Two sides of a partition. Hosts on neither reach everybody.
pub fn sides<T: Into<String>>(
    one: impl IntoIterator<Item = T>,
    other: impl IntoIterator<Item = T>,
) -> Value {
    Value::Array(vec![texts(one), texts(other)])
}
