//! The observers whose records the checkers follow pair by pair.

use uwasa_core::rng::Rng;
use uwasa_sim_base::NodeSet;
use uwasa_sim_scenario::{NodeIndex, Scenario};

/// Nodes above which invariants that keep something per pair of nodes are checked on a sample of observers.
pub const PAIRS_NODES_MAX: usize = 1_000;
/// The pairs of a sample, unless that leaves it fewer than [`OBSERVERS_MIN`].
const PAIRS: usize = 200_000;
const OBSERVERS_MIN: usize = 16;

/// How many observers a sample of this scenario has; `None`: all nodes are observers.
pub fn sample_len(scenario: &Scenario) -> Option<usize> {
    let members = scenario.members().len();
    (members > PAIRS_NODES_MAX).then(|| (PAIRS / members).max(OBSERVERS_MIN))
}

#[derive(Debug)]
pub(super) struct Sample {
    /// Members, in order.
    pub(super) hosts: Vec<NodeIndex>,
    /// `None`: all hosts.
    set: Option<NodeSet>,
}

impl Sample {
    /// One observer from each of equal runs of members, so that every region and every range of names has its share.
    pub(super) fn draw(scenario: &Scenario, rng: &mut Rng) -> Self {
        let members = scenario.members().len();
        let Some(len) = sample_len(scenario) else {
            return Self { hosts: (0..scenario.members_len()).collect(), set: None };
        };
        let (mut hosts, mut set) = (Vec::new(), NodeSet::new(scenario.nodes.len()));
        for run in 0..len {
            let (first, end) = (run * members / len, (run + 1) * members / len);
            let host = u32::try_from(first + rng.index(end - first)).expect("a member");
            hosts.push(host);
            set.set(host, true);
        }
        Self { hosts, set: Some(set) }
    }

    pub(super) fn contains(&self, host: NodeIndex) -> bool {
        self.set.as_ref().is_none_or(|it| it.contains(host))
    }
}
