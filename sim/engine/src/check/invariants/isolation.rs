//! `isolation`: nothing crosses a partition. No datagram that is sent across it arrives, no state is merged across it, and an event
//! stays in the part of the network where it was sent.
//!
//! The other split checks take this for granted. Excused: events in a run with forged messages, or with hosts of another cluster.

use uwasa_core::time::duration_nanos;
use uwasa_core::trace::{EventPath, Trace};
use uwasa_sim_scenario::NodeIndex;

use crate::check::{Finding, GossipChecker, Kind, Map, Stage};
use crate::fact::{Arrived, Fact, Moment};
use crate::net::Fate;

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// By Lamport time: the survey of the sides during which such events were first sent, and their senders.
    senders: Map<u64, (Option<u64>, Vec<NodeIndex>)>,
}

impl Checker {
    /// The sender of an event that `host` has accepted, if nothing could have brought it there.
    fn foreign_sender(
        &mut self,
        host: NodeIndex,
        ltime: u64,
        path: EventPath,
        stage: Stage<'_>,
    ) -> Option<NodeIndex> {
        let phase = stage.phase;
        let version = phase.sides().map(|_| phase.exemptions.version);
        if path == EventPath::Local {
            self.senders.entry(ltime).or_insert((version, Vec::new())).1.push(host);
            return None;
        }
        let (since, senders) = self.senders.get(&ltime)?;
        let is_known =
            *since == version && phase.is_faithful() && !stage.scene.scenario.has_strangers();
        (senders.iter().all(|it| phase.are_cut_off(*it, host)) && is_known).then(|| senders[0])
    }
}

impl GossipChecker for Checker {
    fn kinds(&self) -> &'static [Kind] {
        &[Kind::Input, Kind::Sent, Kind::Message, Kind::Other]
    }

    fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &Fact<'_>,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        let (phase, scenario) = (stage.phase, stage.scene.scenario);
        let is_across = |other| {
            phase.are_cut_off(node, other)
                && ![node, other].iter().any(|it| scenario.is_stranger(*it))
        };
        let crossed = match *fact {
            Fact::Sent { fate: Fate::Blocked, .. } => return finding.exercise(),
            Fact::Input(Arrived::Datagram { from, sent_at, .. }) => {
                (sent_at > phase.exemptions.network_at && is_across(from))
                    .then_some((from, "a datagram"))
            }
            Fact::Trace(&Trace::EventAccepted { ltime, path }) => {
                self.foreign_sender(node, ltime, path, stage).map(|from| (from, "an event"))
            }
            Fact::Trace(_) => {
                let Some(peer) = phase.merged_from(fact) else { return };
                let settled = phase.exemptions.steady_since(node)
                    + 2 * duration_nanos(scenario.config.tcp_timeout);
                (at > settled && phase.side(node).is_some() && is_across(peer))
                    .then_some((peer, "the state"))
            }
            _ => None,
        };
        if let Some((from, what)) = crossed {
            finding.violate(at, || {
                format!(
                    "{} received {what} of {} across the partition",
                    stage.host(node),
                    stage.host(from)
                )
            });
        }
    }
}
