//! The table of service instances, indexed by node and by service name.

use imbl::OrdSet;
use serde::{Deserialize, Serialize};

use super::modify_indexes::{ModifyIndexes, Sweep};
use super::weight::Table;
use crate::entry::{Listeners, Mesh, Service, folded};

/// A stored service instance.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ServiceRow {
    /// The node name in lower case.
    pub node: String,
    /// The latest registration.
    pub service: Service,
    /// The index of the entry that created the row.
    pub create_index: u64,
    /// The index of the entry that last changed the row.
    pub modify_index: u64,
}

/// All instances.
#[derive(Clone, Default, Debug)]
pub struct Services {
    pub(super) rows: Table<(String, String), ServiceRow>,
    /// Only of the instances that have any.
    pub(super) listeners: Table<(String, String), Listeners>,
    /// The index by name: folded service name, node and service id.
    names: OrdSet<(String, String, String)>,
    /// By folded service name: the last change to an instance, its checks or its node.
    changed: ModifyIndexes<String>,
    modify_index: u64,
}

impl Services {
    /// The instance with this id on a node.
    #[must_use]
    pub fn get(&self, node: &str, id: &str) -> Option<&ServiceRow> {
        self.rows.get(&(folded(node), id.to_owned()))
    }

    /// The instance to which a check with this `service_id` belongs. The empty id stands for the node, also beside an instance
    /// that an early release has stored under that id.
    pub(crate) fn of_check(&self, node: &str, service_id: &str) -> Option<&ServiceRow> {
        (!service_id.is_empty()).then(|| self.get(node, service_id))?
    }

    /// The socket path, named ports and mesh fields of an instance, if it has any.
    pub(crate) fn listeners(&self, row: &ServiceRow) -> Option<&Listeners> {
        // Most catalogs have none, and then a read allocates no key.
        (!self.listeners.is_empty())
            .then(|| self.listeners.get(&(row.node.clone(), row.service.id.clone())))?
    }

    /// The mesh fields of all instances that have any.
    pub(crate) fn meshes(&self) -> impl Iterator<Item = &Mesh> {
        self.listeners.values().filter_map(|it| it.mesh.as_deref())
    }

    /// All instances, ordered by node and id.
    pub fn all(&self) -> impl Iterator<Item = &ServiceRow> {
        self.rows.values()
    }

    /// The instances on a node, ordered by id.
    pub fn of_node(&self, node: &str) -> impl Iterator<Item = &ServiceRow> {
        let node = folded(node);
        let here = self.rows.range((node.clone(), String::new())..);
        here.take_while(move |((on, _), _)| *on == node).map(|(_, row)| row)
    }

    /// The instances of a service. The name is case-insensitive.
    pub fn named(&self, name: &str) -> impl Iterator<Item = &ServiceRow> {
        let name = folded(name);
        let all = self.names.range((name.clone(), String::new(), String::new())..);
        let all = all.take_while(move |(of, ..)| *of == name);
        all.filter_map(|(_, node, id)| self.rows.get(&(node.clone(), id.clone())))
    }

    /// Whether a service has more than `count` instances.
    pub(crate) fn has_more_than(&self, name: &str, count: usize) -> bool {
        self.rows.len() > count && self.count(name, count + 1) > count
    }

    /// The number of instances of a service, up to `most`.
    pub(crate) fn count(&self, name: &str, most: usize) -> usize {
        let name = folded(name);
        let all = self.names.range((name.clone(), String::new(), String::new())..);
        all.take(most).take_while(|(of, ..)| *of == name).count()
    }

    /// The index of the last change to any instance.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.modify_index
    }

    /// The index of the last change to a service's instances, their checks or their nodes.
    #[must_use]
    pub fn index_of(&self, name: &str) -> u64 {
        self.changed.of_swept(&folded(name), |it| self.count(it, 1) > 0)
    }

    /// Forgets the names that were deleted up to this index.
    pub(super) fn sweep(&mut self, sweep: Sweep) {
        let mut changed = std::mem::take(&mut self.changed);
        changed.sweep(sweep, self.rows.len(), |it| self.count(it, 1) > 0);
        self.changed = changed;
    }

    /// Adds rows of a snapshot.
    pub(super) fn load(
        &mut self,
        rows: Vec<ServiceRow>,
        listeners: Vec<((String, String), Listeners)>,
    ) {
        self.listeners.extend(listeners);
        for row in rows {
            let (node, id) = (row.node.clone(), row.service.id.clone());
            self.names.insert((folded(&row.service.name), node.clone(), id.clone()));
            self.rows.insert((node, id), row);
        }
    }

    /// Sets the table's indexes after loading. Earlier deletes count as made at this index.
    pub(super) fn loaded_at(&mut self, index: u64) {
        (self.changed, self.modify_index) = (ModifyIndexes::since(index), index);
    }

    /// Raises a service's index.
    pub(super) fn touch(&mut self, index: u64, name: &str) {
        self.changed.note(folded(name), index);
    }

    /// Raises the table's index for a change that its lists show, although no row has changed.
    pub(super) fn touch_list(&mut self, index: u64) {
        self.modify_index = index;
    }

    /// Inserts or updates an instance. Returns whether anything changed.
    pub(super) fn put(
        &mut self,
        index: u64,
        node: &str,
        service: &Service,
        listeners: Option<&Listeners>,
    ) -> bool {
        let old = self.get(node, &service.id);
        if old.is_some_and(|old| old.service == *service && self.listeners(old) == listeners) {
            return false;
        }
        let create_index = old.map_or(index, |old| old.create_index);
        self.remove(index, node, &service.id);
        let node = folded(node);
        self.names.insert((folded(&service.name), node.clone(), service.id.clone()));
        let key = (node.clone(), service.id.clone());
        let row = ServiceRow { node, service: service.clone(), create_index, modify_index: index };
        self.listeners.extend(listeners.map(|it| (key.clone(), it.clone())));
        self.rows.insert(key, row);
        self.modify_index = index;
        true
    }

    pub(super) fn remove(&mut self, index: u64, node: &str, id: &str) -> Option<Service> {
        let key = (folded(node), id.to_owned());
        let row = self.rows.remove(&key)?;
        self.listeners.remove(&key);
        self.names.remove(&(folded(&row.service.name), row.node, row.service.id.clone()));
        self.modify_index = index;
        Some(row.service)
    }
}
