//! `calm`: in a calm world no probe of a live member fails, and nobody declares a live member dead.
//!
//! Source: SWIM 3 (accuracy) and the definition of calm: nothing is lost and every answer comes in time. Probes are
//! judged one longest round after the last disturbance, deaths once all views must agree: until then an old suspicion
//! may still run out, or go round by push/pull. A world that nothing has disturbed is judged from its first moment on.
//! Excused: probes to an address at which the member was not any more when they began.

use std::collections::BTreeSet;

use uwasa_core::pool::NodeId;
use uwasa_core::trace::{MemberState, ProbeOutcome, Trace};

use crate::check::{Finding, GossipChecker, Kind, Stage};
use crate::engine::fact::{Fact, Moment};
use crate::scenario::{Nanos, NodeIndex};

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// Who probes under which number at an address that the member has left. It may learn the new one meanwhile.
    astray: BTreeSet<(NodeIndex, u32)>,
}

/// Whether the world has been calm for a while before `at`; how long, is counted from `since`.
fn is_due(at: Nanos, since: Nanos, bound: Nanos, stage: Stage<'_>) -> bool {
    stage.phase.is_untouched() || at >= since.saturating_add(bound)
}

/// Whether a node has another address of a member than the one at which that is.
fn has_moved(node: NodeIndex, target: NodeId, stage: Stage<'_>) -> bool {
    let node = stage.scene.nodes[node as usize].as_ref();
    let view = node.and_then(|node| node.member(target, stage.scene.pool));
    let place = stage.scene.fabric.topology.addr(target.0);
    view.is_none_or(|view| view.profile.socket_addr() != place)
}

impl GossipChecker for Checker {
    fn kinds(&self) -> &'static [Kind] {
        &[Kind::Record, Kind::Probe]
    }

    fn observe(
        &mut self,
        moment: Moment,
        fact: &Fact<'_>,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        let Some((since, limits)) = stage.phase.calm() else { return };
        match *fact {
            Fact::Trace(&Trace::ProbeStarted { target, seq_no }) => {
                let known = stage.phase.members().contains(&target.0);
                if known && has_moved(moment.node, target, stage) {
                    self.astray.insert((moment.node, seq_no));
                }
            }
            Fact::Trace(&Trace::ProbeEnded { target, seq_no, outcome }) => {
                let astray = self.astray.remove(&(moment.node, seq_no));
                if !is_due(moment.at, since, limits.window(), stage)
                    || !stage.phase.members().contains(&target.0)
                {
                    return;
                }
                finding.exercise();
                let ProbeOutcome::Failed { .. } = outcome else { return };
                let astray = astray || has_moved(moment.node, target, stage);
                if stage.phase.is_live(target.0) && !astray {
                    finding.violate(moment.at, || {
                        let (host, member) = (stage.host(moment.node), stage.member(target));
                        format!(
                            "{host}'s probe of {member} failed, although it is alive and there is no packet loss"
                        )
                    });
                }
            }
            Fact::Trace(&Trace::Edge { subject, to: Some(MemberState::Dead), .. }) => {
                let bound = limits.convergence(stage.phase.dead_len());
                if !is_due(moment.at, since, bound, stage) {
                    return;
                }
                finding.exercise();
                if stage.phase.members().contains(&subject.0) && stage.phase.is_live(subject.0) {
                    finding.violate(moment.at, || {
                        let (host, member) = (stage.host(moment.node), stage.member(subject));
                        format!("{host} declared {member} dead, although it is alive")
                    });
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{Stand, edge, probe_acked, probe_failed};

    #[test]
    fn a_probe_that_fails_in_a_calm_world_is_found() {
        let mut stand = Stand::new("calm", 3);
        stand.trace(0, probe_acked(1));
        assert!(stand.passes());
        stand.trace(0, probe_failed(1, 1));
        assert!(stand.fails_with("probe of host2 failed"));
    }

    #[test]
    fn a_death_of_the_living_is_found() {
        let mut stand = Stand::new("calm", 3);
        stand.trace(0, edge(1, MemberState::Suspect, Some(MemberState::Dead), 1));
        assert!(stand.fails_with("declared host2 dead"));
    }
}
