//! When each part of the catalog last changed, including removals. Deltas are computed from it, so a server keeps nothing for
//! a subscriber. It is no part of the replicated state: snapshots leave it out.

use std::sync::Arc;

use super::modify_indexes::ModifyIndexes;
use super::{Store, Topic, Watched};
use crate::entry::folded;

/// The smallest part that a delta replaces. Names are folded.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Part {
    /// The row of a node.
    Node(String),
    /// The instances of a service, without their nodes and checks.
    Service(String),
    /// An instance with its node and all checks that apply to it.
    Instance { service: String, node: String, id: String },
}

/// The keys are shared, because a write copies their neighbours.
pub(super) type Journal = ModifyIndexes<Arc<Part>>;

impl Store {
    pub(super) fn record(&mut self, part: Part) {
        let live = self.nodes.rows.len() + 2 * self.services.rows.len();
        self.journal.note_beside(Arc::new(part), self.modify_index(), live);
    }

    pub(super) fn record_instance(&mut self, service: &str, node: &str, id: &str) {
        if id.is_empty() {
            // The checks of its node show its name and tags, also in the answers for other services.
            self.lineage.advance(&[Watched::Rows(Topic::All)]);
        }
        self.record(Part::Instance {
            service: folded(service),
            node: folded(node),
            id: id.to_owned(),
        });
    }

    /// Records one instance of a node, or with `None` all of them. Returns the names of their services.
    pub(super) fn record_instances(&mut self, node: &str, id: Option<&str>) -> Vec<String> {
        let one = id.and_then(|id| self.services.get(node, id));
        let all = id.is_none().then(|| self.services.of_node(node)).into_iter().flatten();
        let (names, ids): (Vec<_>, Vec<_>) =
            all.chain(one).map(|row| (row.service.name.clone(), row.service.id.clone())).unzip();
        names.iter().zip(&ids).for_each(|(name, id)| self.record_instance(name, node, id));
        names
    }

    /// The nodes and ids of the instances of a service that have changed after `since`.
    pub(super) fn changed_instances(&self, name: &str, since: u64) -> Vec<(&String, &String)> {
        let first =
            Part::Instance { service: name.to_owned(), node: String::new(), id: String::new() };
        self.changed_parts(since, first, |part| {
            let Part::Instance { service, node, id } = part else { return None };
            (service == name).then_some((node, id))
        })
    }

    /// What `pick` gives for the parts that have changed after `since`, from `first` until it gives `None`.
    pub(super) fn changed_parts<'a, T>(
        &'a self,
        since: u64,
        first: Part,
        pick: impl Fn(&'a Part) -> Option<T>,
    ) -> Vec<T> {
        let parts = self
            .journal
            .starting_at(Arc::new(first))
            .map_while(|(part, index)| Some((pick(part)?, *index)));
        parts.filter(|(_, index)| *index > since).map(|(part, _)| part).collect()
    }
}
