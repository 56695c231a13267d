//! Where hosts are only partly connected, push/pull must still take an event along the links that work in both directions.

use uwasa_core::math::push_pull_interval;
use uwasa_core::pool::NodeId;
use uwasa_core::time::duration_nanos;
use uwasa_core::trace::MemberState;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::check::Stage;
use crate::check::network::Quality;
use crate::check::sides::Exemption;

/// The cost of a look grows with the square of the members.
const MEMBERS_MAX: usize = 128;
/// That none of so many expected push/pulls takes place has a chance of e^-25.
const OWED_MAX: f64 = 25.0;

/// Whether partial cuts are the only faults, and their hosts are checked here.
pub(super) fn applies(stage: Stage<'_>) -> bool {
    let (phase, scenario) = (stage.phase, stage.scene.scenario);
    let exempt = phase.sides().map_or(&[][..], |it| &it.exempt);
    !exempt.is_empty()
        && exempt.iter().all(|it| it.0 == Exemption::PartialCut)
        && phase.members().len() <= MEMBERS_MAX
        && phase.exemptions.has_only_cuts(scenario)
        && scenario.network.links.iter().all(|it| Quality::of_link(it, scenario).is_usable())
}

/// The pairs of live hosts in which the first may choose the second for a push/pull, and would reach it.
pub(super) fn links(stage: Stage<'_>) -> Vec<[NodeIndex; 2]> {
    let (world, mut links) = (stage.scene, Vec::new());
    let live = || stage.phase.members().filter(|it| stage.phase.is_live(*it));
    let is_open = |from, to| !world.fabric.topology.is_stream_blocked(from, to);
    for (from, to) in live().flat_map(|from| live().map(move |to| (from, to))) {
        let state = world.nodes[from as usize].as_ref().and_then(|it| it.member_state(NodeId(to)));
        if state == Some(MemberState::Alive)
            && is_open(from, to)
            && is_open(to, from)
            && world.can_talk(from, to)
        {
            links.push([from, to]);
        }
    }
    links
}

/// For how long an event has reached no further host.
#[derive(Debug, Default)]
pub(super) struct Stall {
    time: Nanos,
    /// The expected number of push/pulls that would have passed it on.
    owed: f64,
}

impl Stall {
    /// Adds a time in which so many links could have passed it on. Returns whether chance no longer explains that.
    pub(super) fn extend(&mut self, time: Nanos, links: usize, stage: Stage<'_>) -> bool {
        let (scenario, members) = (stage.scene.scenario, stage.phase.members().len());
        let period =
            push_pull_interval(duration_nanos(scenario.config.push_pull_interval), members)
                .saturating_add(duration_nanos(scenario.config.tcp_timeout));
        self.time += time;
        // A process has its first push/pull within two periods.
        if self.time / 2 > period {
            let chance = Quality::of(scenario).reconnect_success() * links as f64 / members as f64;
            self.owed += chance.min(OWED_MAX / 4.0) * time as f64 / period as f64;
        }
        self.owed > OWED_MAX
    }
}
