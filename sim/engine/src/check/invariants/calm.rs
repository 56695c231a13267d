//! `calm`: in a calm world no probe of a live member fails, and nobody declares a live member dead.
//!
//! Source: SWIM 3 (accuracy) and the definition of calm: every answer that is not lost comes in time. Probes are
//! judged one longest round after the last disturbance, deaths once all views must agree: until then an old suspicion
//! may still run out, or go round by push/pull. A world that nothing has disturbed is judged from its first moment on.
//! Excused: probes to an address at which the member was not any more when they began, or during which a datagram
//! between the two was lost.

use std::collections::BTreeSet;

use uwasa_core::pool::NodeId;
use uwasa_core::trace::{MemberState, ProbeOutcome, Trace};
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use crate::check::network::Quality;
use crate::check::{Finding, GossipChecker, Kind, Map, Stage};
use crate::fact::{Fact, Moment};
use crate::net::Fate;

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// Who probes under which number at an address that the member has left, or has lost a datagram of that probe.
    astray: BTreeSet<(NodeIndex, u32)>,
    is_lossy: bool,
    /// Under loss: the target and the number of each host's last probe.
    probing: Map<NodeIndex, (NodeIndex, u32)>,
    /// The host that has lost a datagram last, to whom, and when. A ping may be sent before its probe is traced.
    lost: Option<(NodeIndex, NodeIndex, Nanos)>,
}

impl Checker {
    pub(super) fn new(scenario: &Scenario) -> Self {
        Self { is_lossy: Quality::of(scenario).is_lossy(), ..Self::default() }
    }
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
        if self.is_lossy { &[Kind::Probe, Kind::Sent] } else { &[Kind::Record, Kind::Probe] }
    }

    fn observe(
        &mut self,
        moment: Moment,
        fact: &Fact<'_>,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        let Some((since, limits)) = stage.phase.calm().filter(|_| stage.phase.quality.is_punctual)
        else {
            return;
        };
        match *fact {
            Fact::Sent { to: Some(to), fate: Fate::Lost, .. } => {
                self.lost = Some((moment.node, to, moment.at));
                for (prober, target) in [(moment.node, to), (to, moment.node)] {
                    let probe = self.probing.get(&prober).filter(|it| it.0 == target);
                    self.astray.extend(probe.map(|it| (prober, it.1)));
                }
            }
            Fact::Trace(&Trace::ProbeStarted { target, seq_no }) => {
                let known = stage.phase.members().contains(&target.0);
                self.probing.extend(self.is_lossy.then_some((moment.node, (target.0, seq_no))));
                let is_lost = self.lost == Some((moment.node, target.0, moment.at));
                if is_lost || known && has_moved(moment.node, target, stage) {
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
                            "{host}'s probe of {member} failed, although it is alive and no packet between them was lost"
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

    fn finish(&mut self, at: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        if stage.phase.quality.is_punctual {
            stage.phase.excuse_unrest(at, finding);
        } else {
            finding.excuse("round trips above `probe_timeout`", at);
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
