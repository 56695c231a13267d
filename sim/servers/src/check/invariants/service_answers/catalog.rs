//! All states that the catalog has had of one service.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::collections::CollectTree as _;
use uwasa_sim_engine::fact::Health;
use uwasa_sim_scenario::{Nanos, NodeIndex};

/// A change of an instance, within a batch of entries that a server has applied at once.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) at: Nanos,
    /// The last entry of the batch.
    pub(super) index: u64,
    host: NodeIndex,
    before: Option<Health>,
    /// It stands for several writes to the node. Another server may have shown any state between them.
    is_hidden: bool,
}

#[derive(Debug, Default)]
pub(super) struct Versions {
    current: BTreeMap<NodeIndex, Health>,
    changes: Vec<Change>,
}

impl Versions {
    pub(super) fn list(&mut self, at: Nanos, index: u64, host: NodeIndex, health: Option<Health>) {
        let before = self.current.remove(&host);
        self.current.extend(health.map(|it| (host, it)));
        self.changes.push(Change { at, index, host, before, is_hidden: false });
    }

    pub(super) fn hide(&mut self, at: Nanos, index: u64, host: NodeIndex) {
        let before = self.current.get(&host).copied();
        self.changes.push(Change { at, index, host, before, is_hidden: true });
    }

    /// Log indexes begin again, and all changes so far precede them.
    pub(super) fn renumber(&mut self) {
        self.changes.iter_mut().for_each(|it| it.index = 0);
    }

    /// The instances whose status is at worst `tolerated`.
    pub(super) fn healthy(&self, tolerated: Health) -> impl Iterator<Item = NodeIndex> {
        self.current.iter().filter(move |(_, health)| **health <= tolerated).map(|(host, _)| *host)
    }

    /// The change that ended the last state with these healthy instances, which are sorted; `None`: there was no such state.
    /// The instances on `ignored` hosts may have had any health.
    pub(super) fn end_of(
        &self,
        answer: &[NodeIndex],
        tolerated: Health,
        ignored: &BTreeSet<NodeIndex>,
    ) -> Option<&Change> {
        let given: BTreeSet<_> = answer.iter().copied().collect_tree();
        let healthy: BTreeSet<_> = self.healthy(tolerated).collect_tree();
        let mut wrong: BTreeSet<_> = given.symmetric_difference(&healthy).copied().collect_tree();
        (given.len() == answer.len()).then_some(())?;
        let was_right =
            |it: &Change| it.before.is_some_and(|it| it <= tolerated) == given.contains(&it.host);
        for batch in self.changes.chunk_by(|a, b| (a.at, a.index) == (b.at, b.index)).rev() {
            let is_explained = |host: &_| {
                batch.iter().any(|it| it.host == *host && (it.is_hidden || was_right(it)))
            };
            if wrong.difference(ignored).all(is_explained) {
                return batch.first();
            }
            for change in batch.iter().rev() {
                wrong.remove(&change.host);
                wrong.extend((!was_right(change)).then_some(change.host));
            }
        }
        None
    }
}
