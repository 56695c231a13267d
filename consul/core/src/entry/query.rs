//! Prepared queries: stored service lookups.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A prepared query.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct PreparedQuery {
    /// The id, generated before the entry is proposed.
    pub id: Uuid,
    /// The name by which it can be executed; may be empty.
    pub name: String,
    /// The session whose end deletes the query; may be empty.
    pub session: String,
    /// The service to look up.
    pub service: String,
    /// Failover: how many of the nearest datacenters to try if no local instance is healthy.
    pub nearest: i64,
    /// Failover: further datacenters to try.
    pub datacenters: Vec<String>,
    /// Also excludes instances in the warning state.
    pub only_passing: bool,
    /// The node by whose round-trip time results are sorted; may be empty.
    pub near: String,
    /// Tags that an instance must have, or with `!` must not have.
    pub tags: Vec<String>,
    /// Required node metadata.
    pub node_meta: BTreeMap<String, String>,
    /// Required service metadata.
    pub service_meta: BTreeMap<String, String>,
    /// The TTL of DNS answers, as the client wrote it; may be empty.
    pub ttl: String,
}

/// Further fields of a [`PreparedQuery`].
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct QueryOptions {
    /// The query is a `name_prefix_match` template: it matches every name that begins with its own.
    pub is_template: bool,
    /// `Template.Regexp`, whose groups are `${match(N)}`; may be empty.
    pub regexp: String,
    /// Tags that are empty after interpolation are dropped.
    pub remove_empty_tags: bool,
    /// Checks that do not count for an instance's health.
    pub ignore_check_ids: Vec<String>,
    /// The ACL token that the query runs with; may be empty.
    pub token: String,
}
