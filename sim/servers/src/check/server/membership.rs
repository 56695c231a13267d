//! The voters of the current cluster over time, to tell whether some servers are a quorum.

use uwasa_sim_scenario::NodeIndex;

/// One Raft configuration.
#[derive(Debug)]
struct Configuration {
    /// The hosts of the voters. A replaced server appears once for each of its ids.
    voters: Vec<NodeIndex>,
    /// A log index at or after its own; `None` until the next [`Membership::settle`].
    index: Option<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct Membership {
    /// Oldest first.
    configurations: Vec<Configuration>,
    /// The hosts whose present data directory is that of a voter.
    voting: Vec<NodeIndex>,
}

impl Membership {
    /// A new configuration was committed. `has_data` tells whether a host's present data directory is in a cluster.
    pub(crate) fn change(&mut self, voters: &[NodeIndex], has_data: impl Fn(NodeIndex) -> bool) {
        let count = |voters: &[NodeIndex], node| voters.iter().filter(|it| **it == node).count();
        let before = self.configurations.last().map(|last| &last.voters);
        // Of two ids of one host, the removed one may be the present one only if none remains.
        self.voting.retain(|node| voters.contains(node));
        for &node in voters {
            let is_promoted =
                |before: &Vec<_>| count(voters, node) > count(before, node) && has_data(node);
            if before.is_none_or(is_promoted) && !self.voting.contains(&node) {
                self.voting.push(node);
            }
        }
        self.configurations.push(Configuration { voters: voters.to_vec(), index: None });
    }

    /// The hosts of the voters in each configuration, newest first.
    pub(crate) fn history(&self) -> impl Iterator<Item = &[NodeIndex]> {
        self.configurations.iter().rev().map(|it| &it.voters[..])
    }

    /// A log index at or after the last change of the voters; `None` if they have never changed.
    pub(crate) fn changed_at(&self) -> Option<u64> {
        let mut pairs = self.configurations.windows(2).rev();
        pairs.find(|it| it[0].voters != it[1].voters)?[1].index
    }

    /// Whether the server on a host is a voter.
    pub(crate) fn votes(&self, node: NodeIndex) -> bool {
        self.voting.contains(&node)
    }

    /// The data directory of a host was deleted, so its next server is no voter.
    pub(crate) fn forget(&mut self, node: NodeIndex) {
        self.voting.retain(|it| *it != node);
    }

    /// A data directory has moved to another host, with its vote.
    pub(crate) fn relocate(&mut self, from: NodeIndex, to: NodeIndex) {
        let listed = self.configurations.iter_mut().flat_map(|it| &mut it.voters);
        listed.chain(&mut self.voting).filter(|it| **it == from).for_each(|it| *it = to);
    }

    /// Notes that the configurations so far lie at or before this log index.
    pub(crate) fn settle(&mut self, highest: u64) {
        for configuration in &mut self.configurations {
            configuration.index.get_or_insert(highest);
        }
    }

    /// Whether these hosts are a quorum in every configuration that one of them may still use, if each has applied the
    /// log up to `applied`.
    pub(crate) fn is_quorum(&self, hosts: &[NodeIndex], applied: u64) -> bool {
        let is_applied = |it: &Configuration| it.index.is_some_and(|index| index <= applied);
        let oldest = self.configurations.iter().rposition(is_applied).unwrap_or(0);
        let is_majority = |Configuration { voters, .. }: &Configuration| {
            let votes = |host: &&NodeIndex| self.voting.contains(host) && voters.contains(host);
            2 * hosts.iter().filter(votes).count() > voters.len()
        };
        !self.configurations.is_empty() && self.configurations[oldest..].iter().all(is_majority)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(configurations: &[(&[NodeIndex], u64)]) -> Membership {
        let mut membership = Membership::default();
        for (voters, index) in configurations {
            membership.change(voters, |_| true);
            membership.settle(*index);
        }
        membership
    }

    #[test]
    fn servers_that_lag_need_a_quorum_of_the_configuration_before() {
        let membership = of(&[(&[0, 1, 2, 3], 1), (&[0, 1, 2], 9)]);
        assert!(membership.is_quorum(&[1, 2], 9));
        assert!(!membership.is_quorum(&[1, 2], 8));
        assert!(!membership.is_quorum(&[2, 3], 9));
        assert!(!Membership::default().is_quorum(&[0], 9));
    }

    #[test]
    fn a_replaced_server_votes_only_after_its_promotion() {
        let mut membership = of(&[(&[0, 1, 2], 1)]);
        membership.forget(2);
        assert!(!membership.is_quorum(&[1, 2], 9));
        membership.change(&[0, 1, 2, 2], |_| true);
        membership.change(&[0, 1, 2], |_| true);
        membership.settle(9);
        assert!(membership.is_quorum(&[1, 2], 9));
    }
}
