//! What the state store applies: a change with all fields of the rows that it writes.
//!
//! A command borrows from the request or the log entry that it was made of, so neither direction copies a row twice.

use bytes::Bytes;
use uuid::Uuid;

use super::{
    AutopilotConfig, CaChange, Check, CheckDefinition, Coordinate, Deregistration, KeyChange,
    KeyTest, Listeners, Node, Operation, PreparedQuery, QueryOptions, Registration, RowVerb,
    Service, Session, Timing,
};

/// A change of the state store. `codec` converts it from and to its form in the log.
#[derive(Debug)]
pub(crate) enum StoreCommand<'a> {
    Key {
        key: &'a Bytes,
        change: &'a KeyChange,
    },
    Transaction(Vec<TxnOp<'a>>),
    CreateSession(&'a Session),
    DestroySession(Uuid),
    Register(NodeWrite<'a>),
    Deregister(&'a Deregistration),
    Coordinates(&'a [(String, Coordinate)]),
    PutQuery(&'a PreparedQuery, Option<&'a QueryOptions>),
    DeleteQuery(Uuid),
    Restore(&'a Bytes),
    /// With the modify index for a compare-and-set.
    SetAutopilot(AutopilotConfig, Option<u64>),
    Ca(&'a CaChange),
}

/// A node, optionally with one service and with checks.
#[derive(Debug)]
pub(crate) struct NodeWrite<'a> {
    pub(crate) node: &'a Node,
    /// Leaves the node unchanged if it exists.
    pub(crate) skip_node_update: bool,
    /// Creates the node even without an address.
    pub(crate) creates_node: bool,
    pub(crate) service: Option<ServiceWrite<'a>>,
    pub(crate) checks: Vec<CheckWrite<'a>>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ServiceWrite<'a> {
    pub(crate) service: &'a Service,
    pub(crate) listeners: Option<&'a Listeners>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct CheckWrite<'a> {
    pub(crate) check: &'a Check,
    pub(crate) definition: Option<&'a CheckDefinition>,
    pub(crate) timing: Option<Timing>,
}

/// One operation of a transaction; see [`Operation`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum TxnOp<'a> {
    Key {
        key: &'a Bytes,
        change: &'a KeyChange,
    },
    /// With `or_empty`, an absent key is no error.
    Test {
        key: &'a Bytes,
        test: &'a KeyTest,
        or_empty: bool,
    },
    Node {
        verb: RowVerb,
        node: &'a Node,
    },
    Service {
        verb: RowVerb,
        node: &'a str,
        row: ServiceWrite<'a>,
    },
    Check {
        verb: RowVerb,
        node: &'a str,
        row: CheckWrite<'a>,
    },
    UnknownVerb(&'a str),
    InvalidWrite(&'a str),
}

impl<'a> From<&'a Node> for NodeWrite<'a> {
    fn from(node: &'a Node) -> Self {
        Self {
            node,
            skip_node_update: false,
            creates_node: false,
            service: None,
            checks: Vec::new(),
        }
    }
}

impl<'a> From<&'a Registration> for NodeWrite<'a> {
    fn from(Registration { node, skip_node_update, service, checks }: &'a Registration) -> Self {
        Self {
            skip_node_update: *skip_node_update,
            service: service.as_ref().map(|service| ServiceWrite { service, listeners: None }),
            checks: checks
                .iter()
                .map(|check| CheckWrite { check, definition: None, timing: None })
                .collect(),
            ..node.into()
        }
    }
}

impl<'a> From<&'a Operation> for TxnOp<'a> {
    fn from(operation: &'a Operation) -> Self {
        match operation {
            Operation::Key { key, change } => Self::Key { key, change },
            Operation::Test { key, test } => Self::Test { key, test, or_empty: false },
            Operation::Node { verb, node } => Self::Node { verb: *verb, node },
            Operation::Service { verb, node, service } => {
                Self::Service { verb: *verb, node, row: ServiceWrite { service, listeners: None } }
            }
            Operation::Check { verb, node, check } => {
                let row = CheckWrite { check, definition: None, timing: None };
                Self::Check { verb: *verb, node, row }
            }
            Operation::Wrong(why) => Self::UnknownVerb(why),
            Operation::Refused(why) => Self::InvalidWrite(why),
        }
    }
}
