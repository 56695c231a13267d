//! When each part of the catalog last changed, including removals. Deltas are computed from it, so a server keeps nothing for
//! a subscriber. It is no part of the replicated state: snapshots leave it out.

use std::sync::Arc;

use uwasa_core::time::SECOND;

use super::modify_indexes::{ModifyIndexes, Sweep};
use super::{Store, Topic, Watched};
use crate::entry::folded;

/// A sweep drops what was deleted before the previous one. A waiting subscriber renews its cursor sooner, and so still gets deltas.
const SWEEP_INTERVAL: u64 = 600 * SECOND;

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

#[derive(Clone, Default, Debug)]
pub(super) struct Journal {
    /// The keys are shared, because a write copies their neighbours.
    parts: ModifyIndexes<Arc<Part>>,
    /// The cluster time of the last sweep, and the modify index before it.
    swept: (u64, u64),
    /// A simulation's time between two sweeps.
    interval: Option<u64>,
}

impl Journal {
    /// An empty journal whose floor is `index`.
    pub(super) fn since(index: u64) -> Self {
        Self { parts: ModifyIndexes::since(index), ..Self::default() }
    }

    /// It has all changes after this index.
    pub(super) fn floor(&self) -> u64 {
        self.parts.floor()
    }
}

impl Store {
    /// Sweeps the journal at this interval, however small it is, in place of [`SWEEP_INTERVAL`].
    pub(crate) const fn set_sweep_interval(&mut self, interval: Option<u64>) {
        self.journal.interval = interval;
    }

    pub(super) fn record(&mut self, part: Part) {
        let live = self.nodes.rows.len() + 2 * self.services.rows.len();
        let (index, (swept_at, until)) = (self.modify_index(), self.journal.swept);
        self.journal.parts.note_beside(Arc::new(part), index, live);
        if self.at.abs_diff(swept_at) >= self.journal.interval.unwrap_or(SWEEP_INTERVAL) {
            let sweep = Sweep { until, is_eager: self.journal.interval.is_some() };
            self.journal.swept = (self.at, index.saturating_sub(1));
            self.journal.parts.sweep(sweep, live, |_| false);
            self.services.sweep(sweep);
            self.nodes.sweep(sweep);
        }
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
            .parts
            .starting_at(Arc::new(first))
            .map_while(|(part, index)| Some((pick(part)?, *index)));
        parts.filter(|(_, index)| *index > since).map(|(part, _)| part).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::Authorizer;
    use crate::entry::{Change, Deregistration, Entry, Node, Registration, Service};
    use crate::store::{Snapshot, Subject};

    /// Entries are 10 s apart.
    fn apply(store: &mut Store, change: Change) {
        store.apply(store.index() + 1, &Entry { at: store.at() + 10 * SECOND, change });
    }

    fn register(store: &mut Store, name: &str) {
        let node = Node { name: name.into(), address: "a".into(), ..Node::default() };
        let service = Some(Service { id: name.into(), name: name.into(), ..Service::default() });
        let checks = Vec::new();
        apply(
            store,
            Change::Register(Registration { node, skip_node_update: false, service, checks }),
        );
    }

    #[test]
    fn a_sweep_keeps_live_indexes_and_recent_deltas_and_lowers_no_index() {
        let indexes =
            |it: &Store, name: &str| [it.nodes.index_of(name), it.services.index_of(name)];
        let mut store = Store::default();
        register(&mut store, "loaded");
        store = Snapshot::of(&store).store(1);
        register(&mut store, "live");
        let mut deleted = [0; 2];
        for n in 0..200 {
            let node = format!("job-{n}");
            register(&mut store, &node);
            apply(
                &mut store,
                Change::Deregister(Deregistration { node, service_id: None, check_id: None }),
            );
            assert_eq!(["loaded", "live"].map(|it| indexes(&store, it)), [[1; 2], [2; 2]]);
            let before = std::mem::replace(&mut deleted, indexes(&store, "job-0"));
            assert!(before[0] <= deleted[0] && before[1] <= deleted[1]);
            assert!(store.journal.floor() <= store.index().saturating_sub(60).max(1));
        }
        assert!(
            !format!("{:?}", (&store.journal, &store.nodes, &store.services)).contains("job-0")
        );
        let subject = Subject::Service("job-0".into());
        assert!(!store.is_unchanged(&subject, 3));
        assert!(store.delta(&subject, Some(3), Authorizer::open()).is_uncertain);
    }
}
