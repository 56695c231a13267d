//! `ack_identity`: only the named member answers a probe. An ack on the direct path must have come from a host that carries the target's
//! name. A probe that began while no host carried that name must not be answered at all.
//!
//! Source: docs/protocol.md, "Probe". An ack carries only a sequence number, so it may be taken for that of another probe with this
//! number. These acks are therefore exempt:
//!
//! - Acks that go astray because a host advertises an address that is not its own, or because two hosts have had the same address.
//! - Acks for a previous process of the prober or of a relay. A relayed ack is exempt for 5 s after a restart, and for 5 s after a host
//!   has read a datagram of a process that has been replaced, as a paused host does when it goes on.
//! - Acks whose prober or sender has sent or got a damaged or replayed datagram during the probe, or in the 5 s before it. For a relayed
//!   ack, such a datagram of any host counts.

use uwasa_core::collections::Order as _;
use uwasa_core::pool::NodeId;
use uwasa_core::time::SECOND;
use uwasa_core::trace::{ProbeOutcome, Trace};
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use crate::check::tampering::Tamper;
use crate::check::{Finding, GossipChecker, Kind, Stage};
use crate::fact::{Arrived, Fact, Moment};

/// How long after a restart an ack for the former process may still arrive.
const STRAY: Nanos = 5 * SECOND;

/// One node and its probe round.
#[derive(Clone, Copy, Debug)]
struct Host {
    /// The id that it had last.
    id: Option<NodeId>,
    /// When its running round began.
    began: Nanos,
    /// The number of its last round, and the greatest one of its lives before.
    number: u32,
    spent: u32,
    /// When its last process ended; [`Nanos::MAX`]: one runs, or none ever did.
    ended: Nanos,
}

/// What all nodes do.
#[derive(Debug)]
pub(super) struct Checker {
    hosts: Vec<Host>,
    /// The sender of the datagram that is being handled.
    sender: Option<NodeIndex>,
    /// Every address has always been that of one host, who announces it.
    distinct: bool,
    /// Until when some host may take an ack for its former process for one that it is to relay.
    strays_until: Nanos,
}

impl Checker {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let count = scenario.nodes.len();
        let mut addresses: Vec<_> = scenario.nodes.iter().map(|spec| spec.addr).collect();
        addresses.order();
        addresses.dedup();
        let fresh = Host { id: None, began: 0, number: 0, spent: 0, ended: Nanos::MAX };
        let honest = scenario.nodes.iter().all(|spec| spec.addr == spec.advertise);
        Self {
            distinct: honest && addresses.len() == count,
            hosts: vec![fresh; count],
            sender: None,
            strays_until: 0,
        }
    }

    /// Whether a former life of a host may have sent pings with this number, for itself or for others: each asks it for one
    /// at a time.
    fn is_spent(&self, node: usize, number: u32) -> bool {
        let spent = self.hosts[node].spent;
        spent > 0 && number as usize <= spent as usize + self.hosts.len()
    }

    /// Whether a damaged or replayed datagram may have caused the ack that ends the probe of `node`.
    fn is_tampered(&self, node: NodeIndex, outcome: ProbeOutcome, stage: Stage<'_>) -> bool {
        let since = self.hosts[node as usize].began.saturating_sub(STRAY);
        // Any host may have sent the ack that a relay passes on.
        let is_relayed = matches!(outcome, ProbeOutcome::Late);
        let mut touched = stage.phase.tampering.touched_since(since);
        self.sender.is_some_and(|sender| touched.any(|it| is_relayed || it == node || it == sender))
    }

    /// Whether nobody has carried this name since `since`.
    fn is_vacant(&self, id: NodeId, since: Nanos) -> bool {
        // Mostly a name is that of the host with this number, which spares a look at all of them.
        let usual = self.hosts.get(id.index());
        if usual.is_some_and(|host| host.id == Some(id) && host.ended >= since) {
            return false;
        }
        let mut owners = self.hosts.iter().filter(|host| host.id == Some(id)).peekable();
        owners.peek().is_some() && owners.all(|host| host.ended < since)
    }
}

impl GossipChecker for Checker {
    fn kinds(&self) -> &'static [Kind] {
        &[Kind::Process, Kind::Input, Kind::Probe]
    }

    fn observe(
        &mut self,
        moment: Moment,
        fact: &Fact<'_>,
        stage: Stage<'_>,
        finding: &mut Finding,
    ) {
        let node = moment.node as usize;
        match *fact {
            Fact::Started { .. } => {
                let host = &mut self.hosts[node];
                host.id = stage.own_id(moment.node);
                host.spent = host.spent.max(std::mem::take(&mut host.number));
                if std::mem::replace(&mut host.ended, Nanos::MAX) != Nanos::MAX {
                    self.strays_until = moment.at + STRAY;
                }
            }
            Fact::Ended(_) => self.hosts[node].ended = moment.at,
            Fact::Input(arrived) => {
                if let Arrived::Datagram { from, sent_at, replayed: false, .. } = arrived
                    && sent_at < stage.phase.process(from).started_at
                {
                    self.strays_until = moment.at + STRAY;
                }
                self.sender = match arrived {
                    Arrived::Datagram { from, .. } => Some(from),
                    Arrived::Timeout | Arrived::Stream { .. } | Arrived::Command { .. } => None,
                };
            }
            Fact::Trace(&Trace::ProbeStarted { seq_no, .. }) => {
                (self.hosts[node].began, self.hosts[node].number) = (moment.at, seq_no);
            }
            Fact::Trace(&Trace::ProbeEnded { target, seq_no, outcome }) => {
                if self.is_spent(node, seq_no) {
                    return;
                }
                finding.exercise();
                let by_another = match outcome {
                    ProbeOutcome::Direct { .. } => {
                        let sender = self.sender.and_then(|from| self.hosts[from as usize].id);
                        self.distinct && sender.is_some_and(|sender| sender != target)
                    }
                    ProbeOutcome::Late if moment.at < self.strays_until => return,
                    ProbeOutcome::Late | ProbeOutcome::Stream => false,
                    ProbeOutcome::Failed { .. } => return,
                };
                let vacant = self.is_vacant(target, self.hosts[node].began);
                if (by_another || vacant) && !self.is_tampered(moment.node, outcome, stage) {
                    finding.violate(moment.at, || {
                        let (host, member) = (stage.host(moment.node), stage.member(target));
                        format!(
                            "{host} accepted an ack as coming from {member}, which did not send it"
                        )
                    });
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, _: Nanos, stage: Stage<'_>, finding: &mut Finding) {
        Tamper::DamagedOrReplayed.excuse(stage, finding);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{Stand, probe_acked};

    fn datagram(from: NodeIndex) -> Fact<'static> {
        let (damaged, replayed) = (false, false);
        Fact::Input(Arrived::Datagram { from, serial: 1, sent_at: 0, damaged, replayed })
    }

    #[test]
    fn an_ack_of_another_host_is_found() {
        let mut stand = Stand::new("ack_identity", 3);
        stand.observe(0, &datagram(1));
        stand.trace(0, probe_acked(1));
        assert!(stand.passes());
        stand.observe(0, &datagram(2));
        stand.trace(0, probe_acked(1));
        assert!(stand.fails_with("accepted an ack as coming from host2"));
    }
}
