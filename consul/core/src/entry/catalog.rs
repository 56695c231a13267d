//! Catalog registrations: nodes, service instances and health checks.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A name in lower case, for case-insensitive comparison.
#[must_use]
pub fn folded(name: &str) -> String {
    name.to_lowercase()
}

/// A catalog node.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Node {
    /// The node name.
    pub name: String,
    /// The node id, which survives a rename; may be empty.
    pub id: String,
    /// The IP address or host name.
    pub address: String,
    /// Further addresses by tag, such as `lan` and `wan`.
    pub tagged_addresses: BTreeMap<String, String>,
    /// Node metadata.
    pub meta: BTreeMap<String, String>,
}

/// An address with a port.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Address {
    /// The IP address or host name.
    pub address: String,
    /// The port.
    pub port: i64,
}

/// The load-balancing weights of an instance.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Weights {
    /// The weight while all checks pass.
    pub passing: i64,
    /// The weight while a check is in the warning state.
    pub warning: i64,
}

impl Default for Weights {
    fn default() -> Self {
        Self { passing: 1, warning: 1 }
    }
}

/// A service instance on a node.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Service {
    /// The service id, unique on its node.
    pub id: String,
    /// The service name, shared by all instances.
    pub name: String,
    /// Tags by which queries select instances.
    pub tags: Vec<String>,
    /// The instance's address; empty if it is the node's.
    pub address: String,
    /// Further addresses by tag.
    pub tagged_addresses: BTreeMap<String, Address>,
    /// Service metadata.
    pub meta: BTreeMap<String, String>,
    /// The port.
    pub port: i64,
    /// The load-balancing weights.
    pub weights: Weights,
    /// Anti-entropy keeps tags that were changed in the catalog.
    pub enable_tag_override: bool,
}

/// The status of a healthy check.
pub const PASSING: &str = "passing";
/// The status of a degraded check. The instance still gets traffic.
pub const WARNING: &str = "warning";
/// The status of a failing check. The instance gets no traffic, and dependent sessions are invalidated.
pub const CRITICAL: &str = "critical";

/// A health check of a node or service instance, with its latest result.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Check {
    /// The check id, unique on its node.
    pub id: String,
    /// The display name.
    pub name: String,
    /// [`PASSING`], [`WARNING`] or [`CRITICAL`]. A direct catalog write may store other strings.
    pub status: String,
    /// Free-form notes for operators.
    pub notes: String,
    /// The output of the last run.
    pub output: String,
    /// The id of the checked service; empty for a node check.
    pub service_id: String,
    /// The check type, such as `http` or `ttl`; may be empty.
    pub kind: String,
}

/// Registers a node, optionally with one service and with checks.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Registration {
    /// The node.
    pub node: Node,
    /// Leaves the node unchanged if it exists.
    pub skip_node_update: bool,
    /// A service on the node.
    pub service: Option<Service>,
    /// Checks on the node.
    pub checks: Vec<Check>,
}

/// Deregisters the check if one is named, else the service if one is named, else the node.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Deregistration {
    /// The node name.
    pub node: String,
    /// The service to remove, with its checks.
    pub service_id: Option<String>,
    /// The check to remove.
    pub check_id: Option<String>,
}

/// A transaction verb for a node, service or check.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RowVerb {
    /// Writes the row.
    Set,
    /// Compare-and-set: writes the row if it has this modify index; 0: if it is absent.
    SetIf(u64),
    /// Reads the row; fails if it is absent.
    Get,
    /// Deletes the row.
    Delete,
    /// Deletes the row if it has this modify index.
    DeleteIf(u64),
}
