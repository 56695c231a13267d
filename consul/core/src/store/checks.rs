//! The table of health checks.

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::weight::Table;
use crate::entry::{CRITICAL, Check, CheckDefinition, Timing, folded};

/// A stored check.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckRow {
    /// The node name in lower case.
    pub node: String,
    /// The latest registration.
    pub check: Check,
    /// The index of the entry that created the row.
    pub create_index: u64,
    /// The index of the entry that last changed the row.
    pub modify_index: u64,
}

impl CheckRow {
    /// Whether the status is critical.
    #[must_use]
    pub fn is_critical(&self) -> bool {
        self.check.status == CRITICAL
    }
}

/// All checks.
#[derive(Clone, Default, Debug)]
pub struct Checks {
    pub(super) rows: Table<(String, String), CheckRow>,
    /// The definitions of the checks that have one, keyed like `rows`.
    pub(super) definitions: Table<(String, String), CheckDefinition>,
    /// The timings of the checks that agents run, keyed like `rows`.
    pub(super) timings: OrdMap<(String, String), Timing>,
    /// The keys of the rows by service id, which is empty for checks of the node.
    by_service: OrdSet<(String, (String, String))>,
    modify_index: u64,
}

impl Checks {
    /// The check with this id on a node.
    #[must_use]
    pub fn get(&self, node: &str, id: &str) -> Option<&CheckRow> {
        self.rows.get(&(folded(node), id.to_owned()))
    }

    /// All checks, ordered by node and id.
    pub fn all(&self) -> impl Iterator<Item = &CheckRow> {
        self.rows.values()
    }

    /// The node and service checks of a node, ordered by id.
    pub fn of_node(&self, node: &str) -> impl Iterator<Item = &CheckRow> + use<'_> {
        let node = folded(node);
        let here = self.rows.range((node.clone(), String::new())..);
        here.take_while(move |((on, _), _)| *on == node).map(|(_, row)| row)
    }

    /// The checks of one service instance by id; with an empty `service_id`, those of the node itself.
    pub fn of_service(
        &self,
        node: &str,
        service_id: &str,
    ) -> impl Iterator<Item = &CheckRow> + use<'_> {
        let (node, service_id) = (folded(node), service_id.to_owned());
        let from = self.by_service.range((service_id.clone(), (node.clone(), String::new()))..);
        let keys = from.take_while(move |(of, (on, _))| *of == service_id && *on == node);
        keys.filter_map(|(_, key)| self.rows.get(key))
    }

    /// A check's definition for external monitors, if its registration had one.
    #[must_use]
    pub fn definition(&self, node: &str, id: &str) -> Option<&CheckDefinition> {
        // Few catalogs have any, and a lookup allocates its key.
        if self.definitions.is_empty() {
            return None;
        }
        self.definitions.get(&(folded(node), id.to_owned()))
    }

    pub(crate) fn timing(&self, row: &CheckRow) -> Option<Timing> {
        if self.timings.is_empty() {
            return None;
        }
        self.timings.get(&(row.node.clone(), row.check.id.clone())).copied()
    }

    /// The index of the last change to any check.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.modify_index
    }

    /// Adds rows of a snapshot.
    pub(super) fn load(
        &mut self,
        rows: Vec<CheckRow>,
        definitions: Vec<((String, String), CheckDefinition)>,
    ) {
        rows.into_iter().for_each(|row| self.insert(row));
        self.definitions.extend(definitions);
    }

    fn insert(&mut self, row: CheckRow) {
        let key = (row.node.clone(), row.check.id.clone());
        let service_id = row.check.service_id.clone();
        match self.rows.insert(key.clone(), row) {
            Some(old) if old.check.service_id == service_id => return,
            Some(old) => drop(self.by_service.remove(&(old.check.service_id, key.clone()))),
            None => {}
        }
        self.by_service.insert((service_id, key));
    }

    /// Sets the table's index after loading. Earlier deletes count as made at this index.
    pub(super) fn loaded_at(&mut self, index: u64) {
        self.modify_index = index;
    }

    pub(super) fn set_timing(&mut self, key: &(String, String), timing: Option<Timing>) {
        if self.timings.get(key) != timing.as_ref() {
            match timing {
                Some(timing) => self.timings.insert(key.clone(), timing),
                None => self.timings.remove(key),
            };
        }
    }

    /// Raises the table's index for a change that its lists show, although no row has changed.
    pub(super) fn touch_list(&mut self, index: u64) {
        self.modify_index = index;
    }

    /// Inserts or updates a check. Returns whether anything but its timing changed.
    pub(super) fn put(
        &mut self,
        index: u64,
        node: &str,
        check: &Check,
        definition: Option<&CheckDefinition>,
        timing: Option<Timing>,
    ) -> bool {
        let key = (folded(node), check.id.clone());
        self.set_timing(&key, timing);
        let old = self.rows.get(&key);
        if old.is_some_and(|old| old.check == *check) && self.definitions.get(&key) == definition {
            return false;
        }
        let create_index = old.map_or(index, |old| old.create_index);
        let node = key.0.clone();
        self.insert(CheckRow { node, check: check.clone(), create_index, modify_index: index });
        match definition {
            Some(definition) => self.definitions.insert(key, definition.clone()),
            None => self.definitions.remove(&key),
        };
        self.modify_index = index;
        true
    }

    pub(super) fn remove(&mut self, index: u64, node: &str, id: &str) -> Option<CheckRow> {
        let key = (folded(node), id.to_owned());
        let row = self.rows.remove(&key)?;
        self.definitions.remove(&key);
        self.timings.remove(&key);
        self.by_service.remove(&(row.check.service_id.clone(), key));
        self.modify_index = index;
        Some(row)
    }
}
