//! In each term at most one server leads (Raft, "Election safety"), and servers bootstrap only one cluster.
//!
//! The first rests on each server voting once per term, so a server must remember the term of its last vote.

use uwasa_catalog::raft::Ballot;

use crate::check::server::{ClusterChecker, Truth};
use crate::check::{Finding, Map};
use crate::engine::fact::{DiskDamage, Moment, ServerFact};
use crate::scenario::{NodeIndex, Servers};

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// By cluster and term.
    leaders: Map<(Option<u64>, u64), NodeIndex>,
    /// The term of each server's last vote, for itself or another.
    votes: Map<NodeIndex, u64>,
}

/// Whether enough servers without a cluster can meet while one exists.
fn may_bootstrap_twice(plan: &Servers) -> bool {
    !plan.new_servers.is_empty() || plan.count >= 2 * plan.bootstrap_expect
}

impl ClusterChecker for Checker {
    fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
        truth: &Truth,
        finding: &mut Finding,
    ) {
        match fact {
            ServerFact::Leads { term } => {
                finding.exercise();
                let first = *self.leaders.entry((truth.host(node).cluster, *term)).or_insert(node);
                if first != node {
                    let (one, other) = (truth.name(first), truth.name(node));
                    finding.violate(at, || {
                        format!("{one} and {other} were both leader in term {term}")
                    });
                }
            }
            ServerFact::InCluster(_)
                if truth.clusters.len() > 1 && !may_bootstrap_twice(&truth.plan) =>
            {
                finding.violate(at, || {
                    format!(
                        "{} is in a second cluster, but no server was added or replaced",
                        truth.name(node)
                    )
                });
            }
            ServerFact::Votes { vote, .. } if !vote.trial && vote.says != Ballot::Refuses => {
                self.votes.insert(node, vote.term);
            }
            ServerFact::DiskDamaged(DiskDamage::Wiped) => drop(self.votes.remove(&node)),
            ServerFact::Sees(sight) => {
                if let Some(voted) = self.votes.get(&node).filter(|voted| sight.term < **voted) {
                    let (name, term) = (truth.name(node), sight.term);
                    finding.violate(at, || format!("{name} voted in term {voted}, but is back in term {term} and may vote again"));
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::server::testing::Stand;
    use crate::engine::fact::Sight;

    const fn leads(term: u64) -> ServerFact {
        ServerFact::Leads { term }
    }

    #[test]
    fn two_leaders_of_one_term_are_found() {
        let mut stand = Stand::new("one_leader");
        stand.observe(1, 0, &leads(2)).observe(2, 1, &leads(3)).observe(3, 1, &leads(3));
        assert_eq!(stand.first(), "");
        assert_eq!(
            stand.observe(4, 0, &leads(3)).first(),
            "host2 and host1 were both leader in term 3"
        );
    }

    #[test]
    fn a_server_that_forgets_its_vote_is_found() {
        let sees = |term| ServerFact::Sees(Sight { term, ..Sight::default() });
        let mut checker = Checker::default();
        checker.votes.insert(2, 5);
        let (mut stand, mut finding) = (Stand::new("one_leader"), Finding::default());
        for (term, violations) in [(5, 0), (4, 1)] {
            checker.observe(Moment { at: 1, node: 2 }, &sees(term), stand.truth(), &mut finding);
            assert_eq!(finding.violations, violations);
        }
    }

    #[test]
    fn only_replaced_servers_may_begin_a_second_cluster_with_terms_of_its_own() {
        let replace = "fault = [{ at = \"5s\", replace_server = \"host1..host3\" }]";
        let mut stand = Stand::with("one_leader", replace);
        stand.observe(1, 0, &leads(2)).replace_cluster(5).observe(7, 1, &leads(2));
        assert_eq!(stand.first(), "");
        let first = Stand::new("one_leader").observe(1, 2, &ServerFact::InCluster(2)).first();
        assert!(first.starts_with("host3 is in a second cluster"), "{first}");
    }
}
