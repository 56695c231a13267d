//! `causes`: every suspicion traces back to a failed probe, and every death to a suspicion timer that ran
//! out, to a leave, or to the farewell of a node that came back elsewhere.
//!
//! Source: SWIM 3 and 4.2; docs/protocol.md, "Probe". What is gossiped or exchanged is looked up among the probes,
//! timers and leaves of all nodes so far, by subject and incarnation. Excused: forged messages where bytes are
//! corrupted.

use uwasa_core::pool::NodeId;
use uwasa_core::trace::{Accusation, Cause, MemberState, ProbeOutcome, Trace};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::check::pairs::PairMap;
use crate::check::tampering::Tamper;
use crate::check::{Finding, GossipChecker, Kind, Map, Set, Stage};
use crate::fact::{Fact, Moment};

/// What gave reason for what, over all nodes.
#[derive(Debug, Default)]
pub(super) struct Checker {
    /// The last failed probe of each node: whom and which.
    failed: Map<NodeIndex, (NodeId, u32)>,
    accused: Set<(NodeId, u32)>,
    expired: Set<(NodeId, u32)>,
    left: Set<(NodeId, u32)>,
    /// When suspicions run out.
    timers: PairMap<Nanos>,
}

impl Checker {
    /// Whether there is a reason for this change.
    fn is_justified(
        &mut self,
        moment: Moment,
        subject: NodeId,
        incarnation: u32,
        to: MemberState,
        cause: Cause,
        stage: Stage<'_>,
    ) -> bool {
        let what = (subject, incarnation);
        match (to, cause) {
            (MemberState::Suspect, Cause::Probe { seq_no }) => {
                self.accused.insert(what);
                self.failed.get(&moment.node) == Some(&(subject, seq_no))
            }
            // What others only pass on is judged at the observers.
            (_, Cause::Gossip { .. } | Cause::PushPull)
                if !stage.phase.sample.contains(moment.node) =>
            {
                true
            }
            (MemberState::Suspect, _) => self.accused.contains(&what),
            (MemberState::Dead, Cause::SuspicionTimer) => {
                self.expired.insert(what);
                let due = self.timers.remove(&(moment.node, subject));
                due.is_some_and(|due| due <= stage.phase.local(moment))
                    || !stage.phase.sample.contains(moment.node)
            }
            (MemberState::Dead, _) => self.expired.contains(&what),
            (MemberState::Left, Cause::Local) => {
                self.left.insert(what);
                stage.phase.process(moment.node).leaving
            }
            (MemberState::Left, _) => self.left.contains(&what),
            (MemberState::Alive, _) => true,
        }
    }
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
        match *fact {
            Fact::Trace(&Trace::ProbeEnded {
                target,
                seq_no,
                outcome: ProbeOutcome::Failed { .. },
            }) => {
                self.failed.insert(moment.node, (target, seq_no));
            }
            // A node that came back at another address says farewell in the name of its past, and refutes that.
            Fact::Trace(&Trace::Refuted {
                accusation: Accusation::Dead,
                from: Some(subject),
                accused,
                ..
            }) if stage.own_id(moment.node).is_none_or(|own| own == subject) => {
                self.left.insert((subject, accused));
            }
            Fact::Trace(&Trace::Suspicion { subject, deadline, .. })
                if stage.phase.sample.contains(moment.node) =>
            {
                self.timers.insert((moment.node, subject), deadline.as_nanos());
            }
            Fact::Trace(&Trace::Edge { subject, to: Some(to), incarnation, cause, .. })
                if to != MemberState::Alive =>
            {
                finding.exercise();
                let justified = self.is_justified(moment, subject, incarnation, to, cause, stage);
                if !justified && !stage.is_forged(subject, incarnation) {
                    finding.violate(moment.at, || {
                        let (host, member) = (stage.host(moment.node), stage.member(subject));
                        format!(
                            "{host} marked {member} {to:?} at incarnation {incarnation} by {cause:?}, but nothing caused \
                             that"
                        )
                    });
                }
            }
            _ => {}
        }
        if let Fact::Trace(&Trace::Edge { subject, from: Some(MemberState::Suspect), .. }) = *fact {
            self.timers.remove(&(moment.node, subject));
        }
    }

    fn finish(&mut self, _: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        Tamper::ForgedRecord.excuse(stage, finding);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{Stand, edge_by, probe_failed};

    const GOSSIP: Cause = Cause::Gossip { from: None };
    const SUSPECT: Option<MemberState> = Some(MemberState::Suspect);

    #[test]
    fn a_suspicion_that_nobody_raised_is_found() {
        let mut stand = Stand::new("causes", 3);
        stand.trace(0, edge_by(1, MemberState::Alive, SUSPECT, 1, GOSSIP));
        assert!(stand.fails_with("nothing caused that"));
    }

    #[test]
    fn the_farewell_of_a_past_life_is_a_reason_up_to_its_incarnation() {
        let mut stand = Stand::new("causes", 3);
        let (accusation, from) = (Accusation::Dead, Some(NodeId(1)));
        stand.trace(1, Trace::Refuted { accusation, from, accused: 4, incarnation: 5 });
        stand.trace(0, edge_by(1, MemberState::Alive, Some(MemberState::Left), 4, GOSSIP));
        assert!(stand.passes());
        stand.trace(2, edge_by(1, MemberState::Alive, Some(MemberState::Left), 5, GOSSIP));
        assert!(stand.fails_with("host3 marked host2 Left"));
    }

    #[test]
    fn a_failed_probe_is_a_reason_for_everybody() {
        let mut stand = Stand::new("causes", 3);
        stand.trace(0, probe_failed(1, 4));
        stand.trace(0, edge_by(1, MemberState::Alive, SUSPECT, 1, Cause::Probe { seq_no: 4 }));
        stand.trace(2, edge_by(1, MemberState::Alive, SUSPECT, 1, GOSSIP));
        assert!(stand.passes());
        stand.trace(2, edge_by(1, MemberState::Suspect, Some(MemberState::Dead), 1, GOSSIP));
        assert!(stand.fails_with("host3 marked host2 Dead"));
    }
}
