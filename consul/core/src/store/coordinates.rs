//! The table of network coordinates.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::entry::{Coordinate, folded};

/// A node's stored coordinate.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct CoordinateRow {
    /// The node name, as registered.
    pub node: String,
    /// The coordinate.
    pub coordinate: Coordinate,
}

/// The coordinates of all nodes.
#[derive(Clone, Default, Debug)]
pub struct Coordinates {
    pub(super) rows: OrdMap<String, CoordinateRow>,
    modify_index: u64,
}

impl Coordinates {
    /// The coordinate of a node. The name is case-insensitive.
    #[must_use]
    pub fn get(&self, node: &str) -> Option<&CoordinateRow> {
        self.rows.get(&folded(node))
    }

    /// All coordinates, ordered by node name.
    pub fn all(&self) -> impl Iterator<Item = &CoordinateRow> {
        self.rows.values()
    }

    /// The index of the last change to any coordinate.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.modify_index
    }

    /// Adds rows of a snapshot.
    pub(super) fn load(&mut self, rows: Vec<CoordinateRow>) {
        self.rows.extend(rows.into_iter().map(|row| (folded(&row.node), row)));
    }

    /// Sets the table's index after loading. Earlier deletes count as made at this index.
    pub(super) fn loaded_at(&mut self, index: u64) {
        self.modify_index = index;
    }

    pub(super) fn put(&mut self, index: u64, node: &str, coordinate: &Coordinate) {
        let row = CoordinateRow { node: node.to_owned(), coordinate: coordinate.clone() };
        self.rows.insert(folded(node), row);
        self.modify_index = index;
    }

    pub(super) fn remove(&mut self, index: u64, node: &str) {
        if self.rows.remove(&folded(node)).is_some() {
            self.modify_index = index;
        }
    }
}
