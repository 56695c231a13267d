//! For the crates of this workspace. Any release may change it.

use crate::config::Config;
pub use crate::config::rule_table::{Correction, RULES, Release, Rule, as_released, corrected_by};
use crate::node::Node;
pub use crate::snapshot::past::{Past, write_claim};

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
