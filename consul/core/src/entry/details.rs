//! What a log entry carries beside its [`Change`], whose fields are those of the first release.
//!
//! Servers that do not know a field skip it, and apply the change without it.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{
    AutopilotConfig, CaChange, Change, CheckDefinition, Entry, Guard, Listeners, QueryOptions,
    Registration, folded,
};
use crate::acl::{Authorizer, Identity, Subject};

/// Further fields of the rows that a change writes.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Details {
    /// The options of the prepared query.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub query: Option<QueryOptions>,
    /// Check definitions, each with its node and check id.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub check_definitions: Vec<(String, String, CheckDefinition)>,
    /// The caller, if ACLs apply to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) guard: Option<Guard>,
    /// The caller's token, if there is no guard that names it. Only the reader of the history looks at it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) accessor: Option<Uuid>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) extensions: Option<Box<Extensions>>,
    /// The timings of a registration's checks, by check id.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) timings: Vec<(String, Timing)>,
    /// Asks the leader to enforce the preconditions of an API write. It never reaches the log.
    #[serde(skip)]
    pub(crate) has_preconditions: bool,
}

/// How an agent runs a check, in nanoseconds. Zero: not set.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Timing {
    pub(crate) interval: i64,
    pub(crate) timeout: i64,
}

/// What an agent registers beside a [`Registration`].
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct LocalDetails {
    /// Those of its service.
    #[serde(skip_serializing_if = "Listeners::is_empty")]
    pub listeners: Listeners,
    /// By check id.
    pub(crate) timings: Vec<(String, Timing)>,
}

impl LocalDetails {
    /// The details of the log entry for `change`.
    pub(crate) fn of(&self, change: &Change) -> Details {
        let mut extensions = Extensions::default();
        if let Change::Register(Registration { node, service: Some(service), .. }) = change
            && !self.listeners.is_empty()
        {
            let row = (folded(&node.name), service.id.clone(), self.listeners.clone());
            extensions.listeners.push(row);
        }
        Details { timings: self.timings.clone(), ..Details::default() }.extended(extensions)
    }
}

/// The details that few entries have.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Extensions {
    /// The listeners of services, each with its folded node name and service id.
    pub(super) listeners: Vec<(String, String, Listeners)>,
    /// A registration with `skip_node_update` creates its node even without an address.
    pub(super) creates_node: bool,
    /// The positions of a transaction's reads for which an absent key is no error.
    pub(super) or_empty: Vec<usize>,
    /// Replaces the change: sets the autopilot configuration, if its modify index is this one.
    pub(super) autopilot: Option<(AutopilotConfig, Option<u64>)>,
    /// Replaces the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ca: Option<CaChange>,
}

impl Details {
    /// The same with extensions, unless they are empty.
    pub(super) fn extended(self, extensions: Extensions) -> Self {
        Self {
            extensions: (extensions != Extensions::default()).then(|| Box::new(extensions)),
            ..self
        }
    }

    /// Sets the guard. Without one, the entry still names the caller's token.
    pub(crate) fn set_caller(&mut self, caller: &Authorizer, guard: Option<Guard>) {
        self.accessor = caller.identity.as_ref().filter(|_| guard.is_none()).and_then(accessor_of);
        self.guard = guard;
    }

    /// The accessor of the caller's token, if ACLs applied to the change.
    pub(crate) fn accessor(&self) -> Option<Uuid> {
        match &self.guard {
            Some(Guard::Stored(accessor, ..)) => Some(*accessor),
            Some(Guard::Fetched(identity)) => accessor_of(identity),
            None => self.accessor,
        }
    }

    /// Whether there are no details.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

fn accessor_of(identity: &Identity) -> Option<Uuid> {
    if let Subject::Token(accessor) = identity.subject { Some(accessor) } else { None }
}

/// An [`Entry`] with its details. Without details and a wall time, both have the same encoding.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Command {
    /// See [`Entry::at`].
    pub at: u64,
    /// The change.
    pub change: Change,
    /// Further fields of the rows that it writes.
    #[serde(default, skip_serializing_if = "Details::is_empty")]
    pub details: Details,
    /// The leader's wall clock at the proposal, in nanoseconds since 1970. The history needs it, because `at` stands still
    /// while there is no leader. It changes no row.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) wall: Option<u64>,
}

impl Command {
    /// A command proposed at cluster time `at`.
    #[must_use]
    pub fn new(at: u64, change: Change, details: Details) -> Self {
        Self { at, change, details, wall: None }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        super::encode(self, &mut bytes);
        bytes
    }
}

impl From<Entry> for Command {
    fn from(Entry { at, change }: Entry) -> Self {
        Self::new(at, change, Details::default())
    }
}
