//! What identifies the contents of a part of a store within this process, so that results can be reused.
//!
//! An index alone does not: a restore, a snapshot, another cluster and a view all give other rows under the same index.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use super::delta::Subject;
use super::journal::Part;
use super::{Store, Topic, Watched};

/// The deltas that a view remembers, and the most nodes of each.
const STEPS_MAX: usize = 8;
const STEP_NODES_MAX: usize = 256;

/// A stretch of a store's history in which equal indexes mean equal rows. Its address is its identity.
#[derive(Default, Debug)]
struct Epoch {
    /// Shared by the epochs of one view or replica.
    family: Arc<()>,
    /// Earlier epochs of a view, latest first, with the nodes whose change has ended each.
    steps: Vec<(Weak<Self>, Arc<[String]>)>,
}

/// No part of the replicated state. A clone of a store that goes its own way needs a new one before it meets a memo.
#[derive(Clone, Default, Debug)]
pub(super) struct Lineage {
    epoch: Arc<Epoch>,
}

/// Equal versions of the same topics have equal rows. It keeps no row alive.
#[derive(Clone)]
pub(crate) struct Version {
    epoch: Weak<Epoch>,
    index: u64,
    /// Equal for versions that supersede each other.
    pub(crate) family: usize,
}

impl PartialEq for Version {
    fn eq(&self, other: &Self) -> bool {
        self.index == other.index && self.epoch.ptr_eq(&other.epoch)
    }
}

impl Lineage {
    /// Begins an epoch. `changes` are all that sets it apart from the last one.
    pub(super) fn advance(&mut self, changes: &[Watched]) {
        let nodes = changes.iter().map(|change| match change {
            Watched::Rows(Topic::Node(name)) if changes.len() <= STEP_NODES_MAX => {
                Some(name.clone())
            }
            _ => None,
        });
        let mut steps = Vec::new();
        if let Some(nodes) = nodes.collect() {
            steps.push((Arc::downgrade(&self.epoch), nodes));
            steps.extend(self.epoch.steps.iter().take(STEPS_MAX - 1).cloned());
        }
        self.epoch = Arc::new(Epoch { family: Arc::clone(&self.epoch.family), steps });
    }
}

impl Store {
    pub(crate) fn version(&self, topics: &[Topic]) -> Version {
        let (epoch, index) =
            (&self.lineage.epoch, topics.iter().map(|it| self.topic_index(it)).max());
        Version {
            epoch: Arc::downgrade(epoch),
            // A key that an older release has restored may be ahead of the log, and would mask later changes.
            index: index.unwrap_or(0).min(self.modify_index()),
            family: Arc::as_ptr(&epoch.family).addr(),
        }
    }

    /// Whether the delta of a subject after a modify index is certainly empty.
    pub(crate) fn is_unchanged(&self, subject: &Subject, since: u64) -> bool {
        let last = self.topic_index(&subject.topic()).max(self.journal.floor());
        (last..=self.modify_index()).contains(&since)
    }

    /// The nodes on which a service may differ from an earlier version of it; `None` if that is unknown. Names are folded.
    pub(crate) fn changed_nodes(&self, name: &str, since: &Version) -> Option<BTreeSet<&str>> {
        let (epoch, mut nodes) = (&self.lineage.epoch, BTreeSet::new());
        if since.epoch.as_ptr() == Arc::as_ptr(epoch) {
            (self.journal.floor()..=self.modify_index()).contains(&since.index).then_some(())?;
            let first =
                Part::Instance { service: name.to_owned(), node: String::new(), id: String::new() };
            nodes.extend(self.changed_parts(since.index, first, |part| match part {
                Part::Instance { service, node, .. } if service == name => Some(node.as_str()),
                _ => None,
            }));
        } else {
            let last = epoch.steps.iter().position(|(epoch, _)| epoch.ptr_eq(&since.epoch))?;
            nodes.extend(
                epoch.steps[..=last].iter().flat_map(|(_, it)| it.iter()).map(String::as_str),
            );
        }
        Some(nodes)
    }
}
