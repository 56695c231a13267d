//! Service lookups shared by HTTP and DNS: which prepared query a name means, which instances are healthy, and their order.

mod health;
mod near;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::entry::{PreparedQuery, QueryOptions};
use crate::store::{QueryRow, ServiceRow, Store};

use crate::store::template;
pub(crate) use health::{Instance, Selection, select};
pub use near::Source;
pub(crate) use near::{distance, origin, rtt, sort_by_distance};
pub(crate) use template::{TemplateError, validate as validate_template};

/// A prepared query that is ready to run: a template has been rendered.
pub(crate) struct Resolved<'a> {
    /// The stored query.
    pub(crate) row: &'a QueryRow,
    pub(crate) query: PreparedQuery,
    pub(crate) options: QueryOptions,
}

/// A prepared query on its way to another datacenter, which does not store it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Failover {
    pub query: PreparedQuery,
    pub options: QueryOptions,
    /// How many datacenters were asked, the receiver included.
    pub count: usize,
}

/// Whether a query names other datacenters to try.
pub(crate) fn may_fail_over(query: &PreparedQuery) -> bool {
    query.nearest > 0 || !query.datacenters.is_empty()
}

/// Why a name or ID gives no query to run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub(crate) enum ResolveError {
    #[error("Query not found")]
    NotFound,
    #[error("prepared query templates can only be resolved by name, not by ID")]
    TemplateById,
}

/// Finds a query by ID, else by name, else the template whose name is the longest prefix of `name`.
pub(crate) fn resolve<'a>(store: &'a Store, name: &str) -> Result<Resolved<'a>, ResolveError> {
    let queries = store.queries();
    let by_id = name.parse().ok().and_then(|id| queries.get(id));
    let row = by_id.or_else(|| queries.named(name)).or_else(|| queries.template_for(name));
    let row = row.ok_or(ResolveError::NotFound)?;
    let mut query = row.query.clone();
    let mut options = queries.options(query.id).cloned().unwrap_or_default();
    if options.is_template {
        if by_id.is_some() {
            return Err(ResolveError::TemplateById);
        }
        template::render(&mut query, &mut options, queries.pattern(row.query.id), name);
    }
    Ok(Resolved { row, query, options })
}

/// Whether an instance has a tag, in any case.
pub(crate) fn has_tag(row: &ServiceRow, tag: &str) -> bool {
    row.service.tags.iter().any(|own| own.eq_ignore_ascii_case(tag))
}

/// The healthy instances that match a query, by node and service ID.
pub(crate) fn execute<'a>(
    store: &'a Store,
    query: &PreparedQuery,
    ignored_checks: &[String],
) -> Selection<'a> {
    let includes = |found: &BTreeMap<String, String>, wanted: &BTreeMap<String, String>| {
        wanted.iter().all(|(key, value)| found.get(key) == Some(value))
    };
    let matches = |row: &ServiceRow| {
        let has_tags = query.tags.iter().all(|tag| match tag.strip_prefix('!') {
            Some(tag) => !has_tag(row, tag),
            None => has_tag(row, tag),
        });
        has_tags && includes(&row.service.meta, &query.service_meta)
    };
    let mut selection = select(
        store,
        &mut store.services().named(&query.service),
        query.only_passing,
        ignored_checks,
        matches,
    );
    selection.instances.retain(|instance| includes(&instance.node.node.meta, &query.node_meta));
    selection
}
