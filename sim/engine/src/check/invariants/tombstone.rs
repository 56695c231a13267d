//! `tombstone`: records of those who failed or left are kept as long as the settings say, and when one is erased nothing of
//! it stays.
//!
//! docs/protocol.md, "Forgetting the dead" (`gossip_to_the_dead`) and "Reaping" (`reconnect_timeout`,
//! `tombstone_timeout`). A forced leave keeps the time of the failure. Excused: members that were pruned, also by a
//! forged message. Ages are measured on the observer's clock.

use uwasa_core::pool::NodeId;
use uwasa_core::trace::{MemberState, MemberStatus, Trace};
use uwasa_sim_scenario::{Nanos, Scenario};

use crate::check::pairs::PairMap;
use crate::check::tampering::{Tamper, Topic};
use crate::check::{Finding, GossipChecker, Kind, Stage};
use crate::fact::{Fact, Moment};

/// Since when members are gone, by observer.
#[derive(Debug)]
pub(super) struct Checker {
    dead: PairMap<Nanos>,
    departed: PairMap<Nanos>,
    /// Least ages of records that are erased: of SWIM, of failed and of left members.
    ages: [Nanos; 3],
}

impl Checker {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let config = &scenario.config;
        let ages = [config.gossip_to_the_dead, config.reconnect_timeout, config.tombstone_timeout];
        let nanos =
            |age: std::time::Duration| Nanos::try_from(age.as_nanos()).unwrap_or(Nanos::MAX);
        Self { dead: PairMap::default(), departed: PairMap::default(), ages: ages.map(nanos) }
    }

    fn erased(
        &self,
        moment: Moment,
        subject: NodeId,
        since: Option<Nanos>,
        age: Nanos,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        let Some(since) = since else { return };
        finding.exercise();
        let pruned =
            stage.phase.members().contains(&subject.0) && stage.phase.process(subject.0).pruned;
        let kept = stage.phase.local(moment).saturating_sub(since);
        let is_forged =
            || stage.phase.tampering.is_forged(&Topic::Prune(stage.member(subject).into()));
        if kept <= age && !pruned && !is_forged() {
            finding.violate(moment.at, || {
                let (host, member) = (stage.host(moment.node), stage.member(subject));
                let after = kept / 1_000_000;
                format!(
                    "{host} reaped {member} {after} ms after it departed; the minimum is {} ms",
                    age / 1_000_000
                )
            });
        }
    }

    fn status(
        &mut self,
        moment: Moment,
        subject: NodeId,
        from: Option<MemberStatus>,
        to: Option<MemberStatus>,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        let key = (moment.node, subject);
        match to {
            Some(MemberStatus::Failed | MemberStatus::Left) => {
                if from != Some(MemberStatus::Failed) {
                    self.departed.insert(key, stage.phase.local(moment));
                }
            }
            Some(MemberStatus::Alive | MemberStatus::Leaving) => {
                self.departed.remove(&key);
            }
            None => {
                let since = self.departed.remove(&key);
                let failed = from == Some(MemberStatus::Failed);
                let age = if failed { self.ages[1] } else { self.ages[2] };
                self.erased(moment, subject, since, age, stage, finding);
            }
        }
    }
}

impl GossipChecker for Checker {
    fn is_sampled(&self) -> bool {
        true
    }

    fn kinds(&self) -> &'static [Kind] {
        &[Kind::Process, Kind::Record, Kind::Status]
    }

    fn observe(
        &mut self,
        moment: Moment,
        fact: &Fact<'_>,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        match *fact {
            Fact::Started { .. } => {
                self.dead.remove_observer(moment.node);
                self.departed.remove_observer(moment.node);
            }
            Fact::Trace(&Trace::Edge { subject, to, .. }) => match to {
                Some(MemberState::Dead | MemberState::Left) => {
                    self.dead.insert((moment.node, subject), stage.phase.local(moment));
                }
                Some(MemberState::Alive | MemberState::Suspect) => {
                    self.dead.remove(&(moment.node, subject));
                }
                None => {
                    let since = self.dead.remove(&(moment.node, subject));
                    self.erased(moment, subject, since, self.ages[0], stage, finding);
                }
            },
            Fact::Trace(&Trace::Status { subject, from, to, .. }) => {
                self.status(moment, subject, from, to, stage, finding);
            }
            _ => {}
        }
    }

    fn finish(&mut self, _: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        Tamper::ForgedPrune.excuse(stage, finding);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{Stand, edge, status};

    #[test]
    fn a_record_that_is_erased_too_early_is_found() {
        let mut stand = Stand::new("tombstone", 3);
        stand.trace(0, edge(1, MemberState::Suspect, Some(MemberState::Dead), 1));
        stand.wait(29_000_000_000);
        stand.trace(0, edge(1, MemberState::Dead, None, 1));
        assert!(
            stand.fails_with("reaped host2 29000 ms after it departed; the minimum is 30000 ms")
        );
    }

    #[test]
    fn one_that_is_old_enough_may_go() {
        let mut stand = Stand::new("tombstone", 3);
        stand.trace(0, status(1, Some(MemberStatus::Alive), Some(MemberStatus::Failed)));
        stand.wait(86_401_000_000_000);
        stand.trace(0, status(1, Some(MemberStatus::Failed), None));
        assert!(stand.passes());
    }
}
