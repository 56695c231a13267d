//! By how much a change would grow the state, and how much the cluster needs it.

use super::Store;
use super::key_tree::key_weight;
use super::weight::{Weigh, by_encoding, name};
use crate::entry::{
    AclChange, Check, CheckWrite, KeyChange, Node, NodeWrite, RowVerb, ServiceWrite, StoreCommand,
    TxnOp,
};

/// Up to this weight, a lock or a check is not taken for a way to store data. A check's output has 4 KiB by default.
const SMALL_ROW_BYTES: u64 = 8 << 10;

/// As the state grows, changes are refused in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub(crate) enum Priority {
    Data,
    /// Sessions, locks and new ACL objects: applications fail over with them, and operators clean up.
    Coordination,
    /// The nodes of agents, the output of checks, and edits of ACL objects.
    Cluster,
    /// The rows of a backup, which are about to replace the state.
    Restore,
    /// Never refused.
    #[default]
    Vital,
}

/// What a change adds. What it frees in other rows is not set off against that.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Growth {
    pub(crate) bytes: u64,
    /// The lowest among the rows that grow.
    pub(crate) priority: Priority,
    /// The weight of all rows that it writes, whether they grow or not.
    pub(crate) written: u64,
}

impl Growth {
    /// A row of weight `new` replaces one of weight `old`.
    pub(crate) const fn new(old: u64, new: u64, priority: Priority) -> Self {
        let priority = if new > old { priority } else { Priority::Vital };
        Self { bytes: new.saturating_sub(old), priority, written: new }
    }

    fn and(self, other: Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            priority: self.priority.min(other.priority),
            written: self.written + other.written,
        }
    }
}

fn weight(row: Option<&impl Weigh>) -> u64 {
    row.map_or(0, Weigh::weight)
}

impl Store {
    pub(crate) fn growth(&self, command: &StoreCommand<'_>) -> Growth {
        match command {
            StoreCommand::Key { key, change } => self.key_growth(key, change),
            StoreCommand::Transaction(steps) => steps
                .iter()
                .map(|step| self.step_growth(*step))
                .fold(Growth::default(), Growth::and),
            StoreCommand::CreateSession(session) => {
                Growth::new(0, session.weight(), Priority::Coordination)
            }
            StoreCommand::Register(registration) => self.registration_growth(registration),
            StoreCommand::PutQuery(query, options) => {
                let old =
                    weight(self.queries.get(query.id)) + weight(self.queries.options(query.id));
                Growth::new(old, by_encoding(*query) + weight(*options), Priority::Data)
            }
            StoreCommand::Restore(rows) => Growth::new(0, rows.len() as u64, Priority::Restore),
            // The weight of a node includes its coordinate.
            StoreCommand::Coordinates(_)
            | StoreCommand::DestroySession(_)
            | StoreCommand::Deregister(_)
            | StoreCommand::DeleteQuery(_)
            | StoreCommand::SetAutopilot(..)
            | StoreCommand::Ca(_) => Growth::default(),
        }
    }

    pub(crate) fn acl_growth(&self, change: &AclChange) -> Growth {
        use crate::acl::Object::{Policy, Role, Token};
        let object = match change {
            AclChange::Create(object) | AclChange::Update(object) => object,
            AclChange::Login(change) => return self.acls().logins.growth(change),
            _ => return Growth::default(),
        };
        let acls = self.acls();
        let (old, new) = match object {
            Policy(it) => (weight(acls.policies.rows.get(&it.id)), by_encoding(it)),
            Role(it) => (weight(acls.roles.rows.get(&it.id)), by_encoding(it)),
            Token(it) => (weight(acls.tokens.get(&it.accessor)), by_encoding(it)),
        };
        Growth::new(old, new, if old == 0 { Priority::Coordination } else { Priority::Cluster })
    }

    fn step_growth(&self, step: TxnOp<'_>) -> Growth {
        use RowVerb::{Set, SetIf};
        match step {
            TxnOp::Key { key, change } => self.key_growth(key, change),
            TxnOp::Node { verb: Set | SetIf(_), node } => self.node_growth(node),
            TxnOp::Service { verb: Set | SetIf(_), node, row } => self.service_growth(node, row),
            TxnOp::Check { verb: Set | SetIf(_), node, row } => self.check_growth(node, row),
            _ => Growth::default(),
        }
    }

    fn key_growth(&self, key: &[u8], change: &KeyChange) -> Growth {
        let (value, priority) = match change {
            KeyChange::Set { value, .. } | KeyChange::SetIf { value, .. } => {
                (value, Priority::Data)
            }
            KeyChange::Acquire { value, .. } => (value, Priority::Coordination),
            KeyChange::Release { value, .. } => (value, Priority::Vital),
            KeyChange::Delete | KeyChange::DeleteIf { .. } | KeyChange::DeleteAll => {
                return Growth::default();
            }
        };
        let old = self.keys.get(key).map_or(0, |row| key_weight(key, &row.value));
        let new = key_weight(key, value);
        Growth::new(old, new, if new <= SMALL_ROW_BYTES { priority } else { Priority::Data })
    }

    fn registration_growth(&self, wanted: &NodeWrite<'_>) -> Growth {
        let NodeWrite { node, skip_node_update, service, checks, .. } = wanted;
        let stays = *skip_node_update && self.nodes.get(&node.name).is_some();
        let mut growth = (checks.iter().map(|row| self.check_growth(&node.name, *row)))
            .chain(service.map(|row| self.service_growth(&node.name, row)))
            .chain((!stays).then(|| self.node_growth(node)))
            .fold(Growth::default(), Growth::and);
        let is_of_member = matches!(checks[..], [row] if row.check.id == "serfHealth")
            && service.is_none_or(|row| row.service.id == "consul");
        if is_of_member {
            growth.priority = growth.priority.max(Priority::Cluster);
        }
        growth
    }

    fn node_growth(&self, node: &Node) -> Growth {
        Growth::new(weight(self.nodes.get(&node.name)), node.weight(), Priority::Data)
    }

    fn service_growth(&self, node: &str, row: ServiceWrite<'_>) -> Growth {
        let old = self.services.get(node, &row.service.id);
        let old = old.map_or(0, |old| old.weight() + weight(self.services.listeners(old)));
        Growth::new(old, name(node) + row.service.weight() + weight(row.listeners), Priority::Data)
    }

    fn check_growth(
        &self,
        node: &str,
        CheckWrite { check, definition, .. }: CheckWrite<'_>,
    ) -> Growth {
        let Check { id, status, .. } = check;
        let old = self.checks.get(node, id);
        let new = name(node) + check.weight() + weight(definition);
        let priority = match old {
            Some(old) if old.check.status != *status && new <= SMALL_ROW_BYTES => Priority::Vital,
            Some(_) => Priority::Cluster,
            None => Priority::Data,
        };
        Growth::new(weight(old) + weight(self.checks.definition(node, id)), new, priority)
    }
}
