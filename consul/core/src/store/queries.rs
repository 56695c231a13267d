//! Prepared queries.

use std::sync::{Arc, OnceLock};

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::pattern::Pattern;
use super::weight::Table;
use super::{ApplyError, Store, Topic};
use crate::entry::{PreparedQuery, QueryOptions};

/// One prepared query.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct QueryRow {
    /// The latest definition.
    pub query: PreparedQuery,
    /// The index of the entry that created the row.
    pub create_index: u64,
    /// The index of the entry that last changed the row.
    pub modify_index: u64,
}

/// All prepared queries.
#[derive(Clone, Default, Debug)]
pub struct Queries {
    pub(super) rows: Table<Uuid, QueryRow>,
    /// The options of the queries that have any.
    pub(super) options: Table<Uuid, QueryOptions>,
    /// By name in lower case. The empty name is that of the catch-all template.
    names: OrdMap<String, Uuid>,
    /// Session and query ID.
    sessions: OrdSet<(String, Uuid)>,
    /// `Template.Regexp`, compiled at its first use and so never on the Raft thread.
    patterns: OrdMap<Uuid, Arc<OnceLock<Option<Pattern>>>>,
    modify_index: u64,
}

impl Queries {
    /// The query with this id.
    #[must_use]
    pub fn get(&self, id: Uuid) -> Option<&QueryRow> {
        self.rows.get(&id)
    }

    /// The query with this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&QueryRow> {
        (!name.is_empty()).then(|| self.get(*self.names.get(&name.to_ascii_lowercase())?)).flatten()
    }

    /// The template whose name is the longest prefix of `name`, in any case.
    pub(crate) fn template_for(&self, name: &str) -> Option<&QueryRow> {
        let name = name.to_ascii_lowercase();
        let prefixes = (0..=name.len()).rev().filter_map(|length| name.get(..length));
        let mut ids = prefixes.filter_map(|prefix| self.names.get(prefix).copied());
        self.get(ids.find(|id| self.is_template(*id))?)
    }

    /// The further fields of a query, if it has any.
    #[must_use]
    pub fn options(&self, id: Uuid) -> Option<&QueryOptions> {
        self.options.get(&id)
    }

    /// The compiled `Template.Regexp` of a query, if it has one.
    pub(crate) fn pattern(&self, id: Uuid) -> Option<&Pattern> {
        let compile = || Pattern::new(&self.options(id)?.regexp).ok();
        self.patterns.get(&id)?.get_or_init(compile).as_ref()
    }

    fn is_template(&self, id: Uuid) -> bool {
        self.options(id).is_some_and(|options| options.is_template)
    }

    /// All queries, ordered by id.
    pub fn all(&self) -> impl Iterator<Item = &QueryRow> {
        self.rows.values()
    }

    /// The index of the last change to any query.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.modify_index
    }

    /// Adds rows of a snapshot.
    pub(super) fn load(&mut self, rows: Vec<QueryRow>, options: Vec<(Uuid, QueryOptions)>) {
        // A row and its options may come in different chunks, in either order.
        for row in rows {
            let id = row.query.id;
            self.rows.insert(id, row);
            self.add_to_indexes(id);
        }
        for (id, options) in options {
            self.options.insert(id, options);
            self.add_to_indexes(id);
        }
    }

    fn add_to_indexes(&mut self, id: Uuid) {
        let Some(QueryRow { query, .. }) = self.rows.get(&id) else { return };
        if !query.name.is_empty() || self.is_template(id) {
            self.names.insert(query.name.to_ascii_lowercase(), id);
        }
        if !query.session.is_empty() {
            self.sessions.insert((query.session.clone(), id));
        }
        if self.options.get(&id).is_some_and(|options| !options.regexp.is_empty()) {
            self.patterns.insert(id, Arc::default());
        }
    }

    /// Sets the table's index after loading. Earlier deletes count as made at this index.
    pub(super) fn loaded_at(&mut self, index: u64) {
        self.modify_index = index;
    }

    pub(super) fn put(
        &mut self,
        index: u64,
        query: &PreparedQuery,
        options: Option<&QueryOptions>,
    ) {
        let create_index = self.get(query.id).map_or(index, |row| row.create_index);
        self.remove(index, query.id);
        let row = QueryRow { query: query.clone(), create_index, modify_index: index };
        self.rows.insert(query.id, row);
        self.options.extend(options.map(|options| (query.id, options.clone())));
        self.add_to_indexes(query.id);
        self.modify_index = index;
    }

    pub(super) fn remove(&mut self, index: u64, id: Uuid) -> bool {
        let Some(QueryRow { query, .. }) = self.rows.remove(&id) else { return false };
        let name = query.name.to_ascii_lowercase();
        if self.names.get(&name) == Some(&id) {
            self.names.remove(&name);
        }
        self.sessions.remove(&(query.session, id));
        self.options.remove(&id);
        self.patterns.remove(&id);
        self.modify_index = index;
        true
    }
}

impl Store {
    pub(super) fn put_query(
        &mut self,
        index: u64,
        query: &PreparedQuery,
        options: Option<&QueryOptions>,
    ) -> Result<(), ApplyError> {
        if self.queries.named(&query.name).is_some_and(|row| row.query.id != query.id) {
            return Err(ApplyError::QueryName(query.name.clone()));
        }
        let is_catch_all = query.name.is_empty() && options.is_some_and(|own| own.is_template);
        if is_catch_all && self.queries.names.get("").is_some_and(|id| *id != query.id) {
            let why = "a query template with an empty name already exists";
            return Err(ApplyError::Other(why.to_owned()));
        }
        let session = query.session.parse().ok().and_then(|id| self.sessions.get(id));
        if !query.session.is_empty() && session.is_none() {
            return Err(ApplyError::QuerySession(query.session.clone()));
        }
        self.queries.put(index, query, options);
        self.mark_changed([Topic::Queries]);
        Ok(())
    }

    /// Removes the queries that are tied to a session.
    pub(super) fn remove_queries_of(&mut self, index: u64, session: Uuid) {
        let text = session.to_string();
        let tied = self.queries.sessions.range((text.clone(), Uuid::nil())..=(text, Uuid::max()));
        let tied: Vec<Uuid> = tied.map(|(_, id)| *id).collect();
        for query in tied {
            self.queries.remove(index, query);
            self.mark_changed([Topic::Queries]);
        }
    }
}
