//! Which processes are members of one cluster: those that a chain of push/pulls connects.

use uwasa_sim_scenario::{NodeIndex, Start};

use crate::check::{Map, Set, Stage};
use crate::fact::{Fact, Moment};

#[derive(Debug, Default)]
pub(super) struct Clusters {
    /// The number of each process. Those of a warm start have none, and count as 0.
    numbers: Map<NodeIndex, u64>,
    started: u64,
    /// Leads from a number to a lower one of the same cluster.
    parents: Map<u64, u64>,
    /// The processes that have merged no state yet.
    new: Set<NodeIndex>,
}

impl Clusters {
    fn of(&self, host: NodeIndex) -> u64 {
        let own = self.numbers.get(&host).copied();
        std::iter::successors(own, |it| self.parents.get(it).copied()).last().unwrap_or(0)
    }

    pub(super) fn are_together(&self, one: NodeIndex, other: NodeIndex) -> bool {
        !self.new.contains(&other) && self.of(one) == self.of(other)
    }

    /// Returns whether the fact is a merge of a process that has had no peer.
    pub(super) fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &Fact<'_>,
        stage: Stage<'_>,
    ) -> bool {
        if let Fact::Started { life, .. } = fact
            && !(at == 0 && *life == 1 && matches!(stage.scene.scenario.start, Start::Warm))
        {
            self.started += 1;
            self.numbers.insert(node, self.started);
            self.new.insert(node);
        }
        let Some(peer) = stage.phase.merged_from(fact).filter(|it| *it != node) else {
            return false;
        };
        // A peer that is leaving makes no member of a new process, and introduces nobody to it.
        let is_alone =
            stage.scene.nodes[node as usize].as_ref().is_some_and(|it| it.alive_len() <= 1);
        if is_alone && self.new.contains(&node) {
            return true;
        }
        let (own, its) = (self.of(node), self.of(peer));
        self.parents.extend((own != its).then_some((own.max(its), own.min(its))));
        self.new.remove(&node)
    }
}
