//! The observers whose records the checkers follow pair by pair, and the hosts that the model of gossip follows.

use uwasa_core::collections::Order as _;
use uwasa_core::rng::Rng;
use uwasa_sim_base::NodeSet;
use uwasa_sim_scenario::{NodeIndex, Scenario};

use super::oracle::groups;

/// Nodes above which invariants that keep something per pair of nodes are checked on a sample of observers.
pub const PAIRS_NODES_MAX: usize = 1_000;
/// The pairs of a sample, unless that leaves it fewer than [`OBSERVERS_MIN`].
const PAIRS: usize = 200_000;
const OBSERVERS_MIN: usize = 16;
/// With sampled bytes, no world has more pairs than one of so many nodes.
const SAMPLED_NODES_MAX: usize = 250;
/// Above this many hosts, the model follows only [`MODELLED_SAMPLE`] of them. Its cost per input grows with the cluster, so above
/// [`PAIRS_NODES_MAX`] it follows a single host.
const ALL_MODELLED_MAX: usize = 16;
const MODELLED_SAMPLE: usize = 2;

/// How many observers a sample of this scenario has; `None`: all nodes are observers.
pub fn sample_len(datacenter: &Scenario) -> Option<usize> {
    if datacenter.samples_bytes() {
        len_of(datacenter, SAMPLED_NODES_MAX, SAMPLED_NODES_MAX.pow(2))
    } else {
        len_of(datacenter, PAIRS_NODES_MAX, PAIRS)
    }
}

fn len_of(scenario: &Scenario, nodes_max: usize, pairs: usize) -> Option<usize> {
    let members = scenario.members().len();
    (members > nodes_max).then(|| (pairs / members).max(OBSERVERS_MIN))
}

/// The hosts that the model follows.
pub(super) fn draw_modelled(scenario: &Scenario, rng: &mut Rng) -> Vec<NodeIndex> {
    let mut all = Vec::from_iter((0..).take(scenario.nodes.len()));
    if all.len() > ALL_MODELLED_MAX {
        rng.shuffle(&mut all);
        all.truncate(if all.len() > PAIRS_NODES_MAX { 1 } else { MODELLED_SAMPLE });
    }
    all
}

#[derive(Debug)]
pub(super) struct Sample {
    /// Members, in order.
    pub(super) hosts: Vec<NodeIndex>,
    /// `None`: all hosts.
    set: Option<NodeSet>,
}

impl Sample {
    pub(super) fn of(datacenter: &Scenario, rng: &mut Rng) -> Self {
        Self::draw(datacenter, sample_len(datacenter), rng)
    }

    /// Without a seed, and as with exact bytes.
    pub(super) fn exact(scenario: &Scenario) -> Self {
        Self::draw(scenario, len_of(scenario, PAIRS_NODES_MAX, PAIRS), &mut Rng::from_seed([0; 32]))
    }

    /// One observer from each of equal runs of members, so that every region and every range of names has its share. A small
    /// group of a partition takes one from the group that has most.
    fn draw(scenario: &Scenario, len: Option<usize>, rng: &mut Rng) -> Self {
        let members = scenario.members().len();
        let Some(len) = len else {
            return Self { hosts: (0..scenario.members_len()).collect(), set: None };
        };
        let draw = |run| {
            let (first, end) = (run * members / len, (run + 1) * members / len);
            u32::try_from(first + rng.index(end - first)).expect("a member")
        };
        let mut hosts = Vec::from_iter((0..len).map(draw));
        let groups = groups(scenario);
        let largest = groups.iter().max_by_key(|it| it.len()).expect("members");
        for group in &groups {
            let has = |group: &[NodeIndex], host: &NodeIndex| group.binary_search(host).is_ok();
            if !hosts.iter().any(|it| has(group, it))
                && let Some(spare) = hosts.iter_mut().find(|it| has(largest, it))
            {
                *spare = group[rng.index(group.len())];
            }
        }
        hosts.order();
        let mut set = NodeSet::new(scenario.nodes.len());
        hosts.iter().for_each(|host| _ = set.set(*host, true));
        Self { hosts, set: Some(set) }
    }

    pub(super) fn contains(&self, host: NodeIndex) -> bool {
        self.set.as_ref().is_none_or(|it| it.contains(host))
    }
}

#[cfg(test)]
mod tests {
    use uwasa_sim_scenario::Spec;

    use super::*;

    #[test]
    fn a_small_side_has_an_observer() {
        let text = "title = 't'\nnodes = 5000\nduration = '1m'
fault = [{ at = '1s', partition = 'host7..host8' }]";
        let hosts = Sample::of(Spec::of(text).root(), &mut Rng::from_seed([1; 32])).hosts;
        assert_eq!((hosts.len(), hosts.iter().filter(|it| (6..8).contains(*it)).count()), (16, 1));
    }
}
