//! The catalog converges to what the agents hold (anti-entropy), and `serfHealth` to what the leader's gossip says.

use std::collections::BTreeMap;

use uwasa_core::time::SECOND;
use uwasa_core::trace::MemberStatus;

use crate::check::server::{ClusterChecker, Truth, seconds};
use crate::check::{Finding, Map};
use crate::engine::fact::{Health, Moment, Registered, ServerFact};
use crate::scenario::{Nanos, NodeIndex};

/// The time to send a local change, with a broken link, a dial, `rpc_hold_timeout` and the pause before a retry.
const PROMPT: Nanos = 20 * SECOND;
/// The interval of full syncs, which repair what has changed in the catalog.
const FULL_SYNC: Nanos = 60 * SECOND;

/// The health of a service instance or of a node, on both sides.
#[derive(Debug, Default)]
struct Pair {
    /// What the agent holds, or the leader's gossip; `None`: not known.
    wanted: Option<Option<Health>>,
    /// What the catalog has; `None`: it is not registered.
    listed: Option<Health>,
    /// Since when they have differed, and how long that may last.
    differs: Option<(Nanos, Nanos)>,
}

impl Pair {
    fn want(&mut self, at: Nanos, wanted: Option<Option<Health>>, finding: &mut Finding) {
        self.wanted = wanted;
        self.compare(at, PROMPT, finding);
    }

    fn list(&mut self, at: Nanos, listed: Option<Health>, finding: &mut Finding) {
        self.listed = listed;
        self.compare(at, PROMPT + FULL_SYNC, finding);
    }

    fn compare(&mut self, at: Nanos, limit: Nanos, finding: &mut Finding) {
        match self.wanted {
            Some(wanted) if wanted != self.listed => {
                let (since, before) = self.differs.unwrap_or((at, limit));
                self.differs = Some((since, before.max(limit)));
            }
            Some(_) if self.differs.take().is_some() => finding.exercise(),
            _ => self.differs = None,
        }
    }

    /// For how long they have differed since `served`, if that is too long.
    fn overdue(&self, at: Nanos, served: Option<Nanos>, truth: &Truth) -> Option<Nanos> {
        let (since, limit) = self.differs?;
        let age = at.checked_sub(since.max(served?).max(truth.replaced_at.unwrap_or(0)))?;
        (age > limit + truth.plan.agent.rpc_hold_timeout).then_some(age)
    }
}

fn word(health: Option<Health>) -> &'static str {
    match health {
        None => "not registered",
        Some(Health::Passing) => "passing",
        Some(Health::Warning) => "warning",
        Some(Health::Critical) => "critical",
    }
}

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// By host and service.
    instances: BTreeMap<(NodeIndex, u32), Pair>,
    /// The `serfHealth` of each host.
    nodes: BTreeMap<NodeIndex, Pair>,
    /// When the local state or the catalog entry of each host last changed.
    changed_at: Map<NodeIndex, Nanos>,
}

impl Checker {
    fn check_nodes(&mut self, at: Nanos, truth: &Truth, finding: &mut Finding) {
        let led_since = truth.leader.and_then(|(leader, _)| truth.led_since(leader));
        for (node, host) in (0..).zip(&truth.hosts) {
            let pair = self.nodes.entry(node).or_default();
            let wanted = match host.gossip {
                Some(MemberStatus::Alive) => Some(Some(Health::Passing)),
                // The leader does not register a node only to mark it as failed.
                Some(MemberStatus::Failed) => Some(pair.listed.and(Some(Health::Critical))),
                Some(MemberStatus::Left) => Some(None),
                Some(MemberStatus::Leaving) | None => None,
            };
            if wanted != pair.wanted {
                pair.differs = pair.differs.map(|(_, limit)| (at, limit));
                pair.want(at, wanted, finding);
            }
            if let Some(age) = pair.overdue(at, led_since, truth) {
                pair.differs = None;
                let (listed, wanted) = (word(pair.listed), word(wanted.flatten()));
                finding.violate(at, || {
                    format!(
                        "serfHealth of {} is {listed} in the catalog, but by the leader's gossip it has been {wanted} for {}",
                        host.name,
                        seconds(age)
                    )
                });
            }
        }
    }

    fn check_instances(&mut self, at: Nanos, truth: &Truth, finding: &mut Finding) {
        for ((node, service), pair) in
            self.instances.iter_mut().filter(|(_, it)| it.differs.is_some())
        {
            let service = &truth.plan.services[*service as usize];
            let is_alive =
                self.nodes.get(node).is_some_and(|it| it.listed == Some(Health::Passing));
            let may_be_removed = pair.wanted == Some(Some(Health::Critical))
                && pair.listed.is_none()
                && service.checks.iter().any(|check| check.deregister_after.is_some());
            // A listed health includes `serfHealth`, so it says nothing while that is not passing.
            if !is_alive || may_be_removed {
                pair.differs = Some((at, PROMPT + FULL_SYNC));
            }
            // The leader adds a new server when gossip tells of it, which may take until the next push/pull.
            if truth.host(*node).is_server && !truth.membership.votes(*node) {
                pair.differs = pair.differs.map(|(since, _)| (since, PROMPT + FULL_SYNC));
            }
            if let Some(age) = pair.overdue(at, truth.led_since(*node), truth) {
                pair.differs = None;
                finding.violate(at, || {
                    format!(
                        "service {} on {} is {} at its agent, but has been {} in the catalog for {}",
                        service.name,
                        truth.name(*node),
                        word(pair.wanted.flatten()),
                        word(pair.listed),
                        seconds(age)
                    )
                });
            }
        }
    }

    /// Compares every service and check of a node at the end, if a full sync has passed since its last change.
    fn check_final(
        &self,
        Moment { at, node }: Moment,
        sides: [Option<&Registered>; 2],
        truth: &Truth,
        finding: &mut Finding,
    ) {
        let Some(led_since) = truth.led_since(node) else { return };
        let changed_at = self.changed_at.get(&node).copied().max(truth.replaced_at);
        if at < led_since.max(changed_at.unwrap_or(0)) + PROMPT + FULL_SYNC {
            return;
        }
        finding.exercise();
        let [local, catalog] = sides;
        if local != catalog {
            let list = |side: Option<&Registered>| {
                let Some(Registered { services, checks }) = side else {
                    return "no such node".to_owned();
                };
                let checks =
                    checks.iter().map(|(id, health)| format!("{id} ({})", word(Some(*health))));
                format!(
                    "[{}]",
                    services.iter().cloned().chain(checks).collect::<Vec<_>>().join(", ")
                )
            };
            let name = truth.name(node);
            finding.violate(at, || {
                format!("{name} holds {}, but the catalog has {}", list(local), list(catalog))
            });
        }
    }
}

impl ClusterChecker for Checker {
    fn observe(&mut self, moment: Moment, fact: &ServerFact, truth: &Truth, finding: &mut Finding) {
        let Moment { at, node } = moment;
        match *fact {
            ServerFact::Checked { service, health } => {
                self.changed_at.insert(node, at);
                self.instances.entry((node, service)).or_default().want(
                    at,
                    Some(Some(health)),
                    finding,
                );
            }
            ServerFact::Listed { service, host, health } => {
                self.changed_at.insert(host, at);
                self.instances.entry((host, service)).or_default().list(at, health, finding);
            }
            ServerFact::SerfHealth { host, health } => {
                self.changed_at.insert(host, at);
                self.nodes.entry(host).or_default().list(at, health, finding);
            }
            ServerFact::Final { ref local, ref catalog } => {
                self.check_final(moment, [Some(local), catalog.as_ref()], truth, finding);
            }
            _ => {}
        }
    }

    /// Agents learn only at their next full sync that the catalog was replaced.
    fn reset(&mut self) {
        for pair in self.instances.values_mut() {
            pair.differs = pair.differs.map(|(since, _)| (since, PROMPT + FULL_SYNC));
        }
    }

    fn tick(&mut self, at: Nanos, truth: &Truth, finding: &mut Finding) {
        self.check_nodes(at, truth, finding);
        self.check_instances(at, truth, finding);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Standing;
    use crate::check::server::testing::Stand;

    const fn checked(service: u32, health: Health) -> ServerFact {
        ServerFact::Checked { service, health }
    }

    const fn listed(service: u32, health: Option<Health>) -> ServerFact {
        ServerFact::Listed { service, host: 3, health }
    }

    const fn serf_health(health: Health) -> ServerFact {
        ServerFact::SerfHealth { host: 3, health: Some(health) }
    }

    /// Both services of host4 pass, and the catalog says so.
    fn registered() -> Stand {
        let mut stand = Stand::new("catalog_converges");
        stand.serve(0).observe(1, 0, &serf_health(Health::Passing));
        for service in 0..2 {
            stand.observe(1, 3, &checked(service, Health::Passing));
            stand.observe(2, 0, &listed(service, Some(Health::Passing)));
        }
        stand
    }

    #[test]
    fn a_local_change_must_reach_the_catalog_promptly() {
        assert_eq!(registered().tick(500).standing(), Standing::Pass);
        let mut stand = registered();
        assert_eq!(stand.observe(10, 3, &checked(0, Health::Critical)).tick(37).first(), "");
        assert_eq!(
            stand.tick(38).first(),
            "service web on host4 is critical at its agent, but has been passing in the catalog for 28 s"
        );
    }

    #[test]
    fn a_change_of_the_catalog_must_be_undone_by_the_next_full_sync() {
        let mut stand = registered();
        assert_eq!(stand.observe(10, 0, &listed(0, None)).tick(97).first(), "");
        assert!(stand.tick(98).first().ends_with("not registered in the catalog for 88 s"));
    }

    #[test]
    fn nothing_is_due_without_a_quorum_or_after_a_deregistration_by_the_agent() {
        let mut cut = registered();
        cut.observe(9, 1, &ServerFact::Ended).observe(10, 3, &checked(0, Health::Critical));
        assert_eq!(cut.tick(500).first(), "");
        let mut removed = registered();
        removed.observe(10, 3, &checked(1, Health::Critical)).observe(70, 0, &listed(1, None));
        assert_eq!(removed.tick(500).first(), "");
    }

    #[test]
    fn serf_health_must_follow_the_gossip_of_the_leader() {
        let failed = || {
            let mut stand = registered();
            stand.truth().hosts[3].gossip = Some(MemberStatus::Failed);
            stand.tick(10);
            stand
        };
        assert_eq!(failed().observe(11, 0, &serf_health(Health::Critical)).tick(500).first(), "");
        assert!(
            failed().tick(40).first().starts_with("serfHealth of host4 is passing in the catalog")
        );
    }

    #[test]
    fn a_check_that_only_the_catalog_has_is_found_at_the_end() {
        let extra =
            Registered { services: Vec::new(), checks: vec![("disk".into(), Health::Warning)] };
        let fact = ServerFact::Final { local: Registered::default(), catalog: Some(extra) };
        assert_eq!(registered().observe(50, 3, &fact).first(), "");
        assert_eq!(
            registered().observe(90, 3, &fact).first(),
            "host4 holds [], but the catalog has [disk (warning)]"
        );
    }
}
