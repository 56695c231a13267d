//! The table of nodes.

use imbl::OrdSet;
use serde::{Deserialize, Serialize};

use super::modify_indexes::{ModifyIndexes, Sweep};
use super::weight::Table;
use crate::entry::{Node, folded};

/// A stored node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeRow {
    /// The latest registration.
    pub node: Node,
    /// The index of the entry that created the row.
    pub create_index: u64,
    /// The index of the entry that last changed the row.
    pub modify_index: u64,
}

/// All nodes.
#[derive(Clone, Default, Debug)]
pub struct Nodes {
    pub(super) rows: Table<String, NodeRow>,
    /// Id and folded name of the nodes that have an id.
    by_id: OrdSet<(String, String)>,
    /// By folded name and by id: the last change to the node or anything on it.
    changed: ModifyIndexes<String>,
    modify_index: u64,
}

impl Nodes {
    /// The node with this name, which is case-insensitive.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&NodeRow> {
        self.rows.get(&folded(name))
    }

    /// The node with this id.
    #[must_use]
    pub fn with_id(&self, id: &str) -> Option<&NodeRow> {
        let (found, name) = self.by_id.range((id.to_owned(), String::new())..).next()?;
        self.rows.get(name).filter(|_| found == id)
    }

    /// The node that a read names: by name, or by its id in lower or upper case.
    pub(crate) fn find(&self, name: &str) -> Option<&NodeRow> {
        self.get(name)
            .or_else(|| self.with_id(name))
            .or_else(|| self.with_id(&folded(name)))
            .or_else(|| self.with_id(&name.to_ascii_uppercase()))
    }

    /// All nodes, ordered by name.
    pub fn all(&self) -> impl Iterator<Item = &NodeRow> {
        self.rows.values()
    }

    /// The index of the last change to any node.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.modify_index
    }

    /// The index of the last change to a node, its services or its checks.
    #[must_use]
    pub fn index_of(&self, name: &str) -> u64 {
        self.changed.of_swept(&folded(name), |it| self.find(it).is_some())
    }

    /// Forgets the names and ids that were deleted up to this index.
    pub(super) fn sweep(&mut self, sweep: Sweep) {
        let mut changed = std::mem::take(&mut self.changed);
        changed.sweep(sweep, 2 * self.rows.len(), |it| self.find(it).is_some());
        self.changed = changed;
    }

    /// Adds rows of a snapshot.
    pub(super) fn load(&mut self, rows: Vec<NodeRow>) {
        rows.into_iter().for_each(|row| self.insert(row));
    }

    fn insert(&mut self, row: NodeRow) {
        let (id, name) = (row.node.id.clone(), folded(&row.node.name));
        if let Some(old) = self.rows.insert(name.clone(), row) {
            self.by_id.remove(&(old.node.id, name.clone()));
        }
        if !id.is_empty() {
            self.by_id.insert((id, name));
        }
    }

    /// Sets the table's indexes after loading. Earlier deletes count as made at this index.
    pub(super) fn loaded_at(&mut self, index: u64) {
        (self.changed, self.modify_index) = (ModifyIndexes::since(index), index);
    }

    /// Raises a node's index. Returns the keys by which it can be watched: its name and its id, both folded.
    pub(super) fn touch(&mut self, index: u64, name: &str) -> Vec<String> {
        let id = self.get(name).map(|row| folded(&row.node.id)).filter(|id| !id.is_empty());
        let names: Vec<String> = [Some(folded(name)), id].into_iter().flatten().collect();
        names.iter().for_each(|name| self.changed.note(name.clone(), index));
        names
    }

    /// Inserts or updates a node. Returns whether anything changed.
    pub(super) fn put(&mut self, index: u64, node: &Node, create_index: Option<u64>) -> bool {
        let old = self.get(&node.name);
        if old.is_some_and(|old| old.node == *node) {
            return false;
        }
        let create_index = old.map(|old| old.create_index).or(create_index).unwrap_or(index);
        let row = NodeRow { node: node.clone(), create_index, modify_index: index };
        self.insert(row);
        self.modify_index = index;
        true
    }

    pub(super) fn remove(&mut self, index: u64, name: &str) -> Option<NodeRow> {
        let row = self.rows.remove(&folded(name))?;
        self.by_id.remove(&(row.node.id.clone(), folded(name)));
        self.modify_index = index;
        Some(row)
    }
}
