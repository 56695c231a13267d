//! A server is not ready while another stop would end the quorum, and is ready in a healthy cluster. Source:
//! docs/consul/operations.md, "Readiness".

use std::collections::BTreeMap;

use uwasa_core::time::SECOND;
use uwasa_sim_engine::check::Finding;
use uwasa_sim_engine::fact::guard::StateFact;
use uwasa_sim_engine::fact::{HostState, Moment, ServerFact};
use uwasa_sim_scenario::{Nanos, NodeIndex};

use crate::check::server::{ClusterChecker, NO_QUORUM, Truth};

/// A server notices by then that the connection to a stopped one has broken.
const NOTICE: Nanos = 6 * SECOND;

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// Since when each host has had no agent.
    stopped: BTreeMap<NodeIndex, Nanos>,
    /// When the Raft configuration last changed.
    changed_at: Nanos,
    /// A diverged server counts as unhealthy until a state check has cleared it.
    has_diverged: bool,
}

impl Checker {
    fn flaw(&self, Moment { at, node }: Moment, is_ready: bool, truth: &Truth) -> Option<String> {
        let (host, voters) = (truth.host(node), truth.membership.history().next()?);
        let is_current = host.has_replica
            && truth.is_current(node)
            && truth.membership.changed_at().is_none_or(|index| host.applied >= index)
            && self.changed_at + SECOND < at;
        (is_current && host.late_until < at.saturating_sub(NOTICE)).then_some(())?;
        if is_ready {
            let is_stopped =
                |it: &&NodeIndex| self.stopped.get(*it).is_some_and(|since| since + NOTICE < at);
            let running = voters.len() - voters.iter().filter(is_stopped).count();
            let needed = voters.len().min(voters.len() / 2 + 2);
            return (running < needed || !voters.contains(&node))
                .then(|| format!("is ready, although {running} of {} voters run", voters.len()));
        }
        let is_well = |it: &NodeIndex| {
            let since = truth.led_since(*it).filter(|_| truth.membership.votes(*it));
            since.is_some_and(|since| since.max(self.changed_at) + truth.deadline(2) < at)
        };
        let is_plain = voters.len() > 2 && truth.clusters.len() == 1 && !self.has_diverged;
        (is_plain && voters.contains(&node) && voters.iter().all(is_well))
            .then(|| "is not ready, although all voters are healthy".into())
    }
}

impl ClusterChecker for Checker {
    fn observe(&mut self, moment: Moment, fact: &ServerFact, truth: &Truth, finding: &mut Finding) {
        let Moment { at, node } = moment;
        match *fact {
            ServerFact::Host(HostState::Off | HostState::Down) => {
                _ = self.stopped.entry(node).or_insert(at)
            }
            ServerFact::Host(_) => _ = self.stopped.remove(&node),
            ServerFact::Membership { .. } => self.changed_at = at,
            ServerFact::State(StateFact::HasStrayKey(true)) => self.has_diverged = true,
            ServerFact::Ready(is_ready) => {
                finding.exercise();
                if let Some(flaw) = self.flaw(moment, is_ready, truth) {
                    finding.violate(at, || format!("{} {flaw}", truth.name(node)));
                }
            }
            _ => {}
        }
    }

    fn obstacle(&self, _: Nanos, _: NodeIndex, truth: &Truth) -> Option<&'static str> {
        truth.membership.history().next().is_none().then_some(NO_QUORUM)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::server::testing::Stand;

    fn healthy() -> Stand {
        let mut stand = Stand::of("readiness", "work = [{ at = '0s', ready = 'host1' }]");
        stand.observe(0, 0, &ServerFact::Membership { voters: vec![0, 1, 2], learners: vec![] });
        stand.serve(1);
        stand
    }

    #[test]
    fn with_one_of_three_down_none_is_ready_and_with_all_up_each_is() {
        let [yes, no] = [true, false].map(ServerFact::Ready);
        assert_eq!(healthy().observe(20, 0, &yes).first(), "");
        assert!(healthy().observe(20, 0, &no).first().starts_with("host1 is not ready"));
        let mut stand = healthy();
        assert_eq!(
            stand.observe(5, 2, &ServerFact::Host(HostState::Off)).observe(20, 0, &no).first(),
            ""
        );
        assert_eq!(
            stand.observe(21, 0, &yes).first(),
            "host1 is ready, although 2 of 3 voters run"
        );
    }
}
