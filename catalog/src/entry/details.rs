//! What a log entry carries beside its [`Change`], whose public types cannot gain fields.
//!
//! Servers that do not know a field skip it, and apply the change without it.

use serde::{Deserialize, Serialize};

use super::{Change, CheckDefinition, Entry, Guard, QueryOptions};

/// Further fields of the rows that a change writes.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Details {
    /// The options of the prepared query.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub query: Option<QueryOptions>,
    /// Check definitions, each with its node and check id.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub check_definitions: Vec<(String, String, CheckDefinition)>,
    /// The caller, if ACLs apply to it. Set only when every server knows this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) guard: Option<Guard>,
}

impl Details {
    /// Whether there are no details.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// An [`Entry`] with its details. Without details both have the same encoding.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Command {
    /// See [`Entry::at`].
    pub at: u64,
    /// The change.
    pub change: Change,
    /// Further fields of the rows that it writes.
    #[serde(default, skip_serializing_if = "Details::is_empty")]
    pub details: Details,
}

impl Command {
    /// A command proposed at cluster time `at`.
    #[must_use]
    pub fn new(at: u64, change: Change, details: Details) -> Self {
        Self { at, change, details }
    }
}

impl From<Entry> for Command {
    fn from(Entry { at, change }: Entry) -> Self {
        Self::new(at, change, Details::default())
    }
}
