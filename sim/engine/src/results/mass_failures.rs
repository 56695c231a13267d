//! Which nodes have reported a mass failure.

use std::collections::BTreeSet;

use uwasa_core::trace::{MemberState, Trace};
use uwasa_sim_base::{Nanos, NodeIndex, counted, seconds};

use crate::fact::WorldView;

/// How the note about them ends. A summary that has a row for them leaves such notes to its details.
pub const MEANING: &str = "cut off, or most members died.";

#[derive(Clone, Debug, Default)]
pub struct MassFailures {
    pub nodes: BTreeSet<NodeIndex>,
    pub first_at: Option<Nanos>,
}

impl MassFailures {
    pub(crate) fn observe(&mut self, node: NodeIndex, trace: &Trace, world: WorldView<'_>) {
        if matches!(trace, Trace::Edge { to: Some(MemberState::Dead), .. })
            && world
                .nodes
                .get(node as usize)
                .and_then(Option::as_ref)
                .is_some_and(|it| it.mass_failure(world.pool).is_some())
        {
            self.nodes.insert(node);
            self.first_at.get_or_insert(world.fabric.now);
        }
    }

    pub(crate) fn note(&self, world: WorldView<'_>) -> Option<String> {
        let who = match self.nodes.len() {
            1 => world.scenario.node_name(*self.nodes.first()?).to_owned(),
            count => counted(count, "node"),
        };
        let at = seconds(self.first_at?);
        Some(format!("{who} reported a mass failure, first at {at:.1} s: {MEANING}"))
    }
}
