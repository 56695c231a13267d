//! Conditions of API writes that no server checks when it applies the log, because earlier releases do not.
//!
//! The leader checks them on the state in which the entry will be applied, and turns a write that fails one into an operation
//! that every release refuses. So the refusal is committed, and is as linearizable as any other result.

use super::{ApplyError, Store};
use crate::entry::{Change, Details, Node, Operation, RowVerb};

impl Store {
    /// Whether a change needs [`Self::enforce_preconditions`], for which the leader must look ahead in its log.
    pub(crate) fn may_fail_precondition(&self, change: &Change) -> bool {
        match change {
            Change::PutQuery(_) => true,
            Change::Register(it) => !it.skip_node_update && self.namesake(&it.node).is_some(),
            Change::Transaction(operations) => operations.iter().any(|it| {
                self.conditional_delete(it).is_some()
                    || written_node(it).is_some_and(|node| self.namesake(node).is_some())
            }),
            _ => false,
        }
    }

    /// Replaces what must fail in the entry that follows this state. A query counts as an update.
    pub(crate) fn enforce_preconditions(&self, change: &mut Change, details: &mut Details) {
        let refusal = match change {
            Change::PutQuery(query) if self.queries.get(query.id).is_none() => Some(format!(
                "Cannot modify non-existent prepared query: '{}': create a new one with POST /v1/query",
                query.id
            )),
            Change::Register(it) if !it.skip_node_update => self.name_conflict(&it.node),
            Change::Transaction(operations) => {
                let mut draft = self.clone();
                for operation in operations {
                    match draft.refusal(operation) {
                        Some(why) => *operation = Operation::Refused(why),
                        None => draft.rehearse((&*operation).into()),
                    }
                }
                None
            }
            _ => None,
        };
        if let Some(why) = refusal {
            *change = Change::Transaction(vec![Operation::Refused(why)]);
            *details = Details::default();
        }
    }

    fn refusal(&self, operation: &Operation) -> Option<String> {
        if let Some((kind, name, false)) = self.conditional_delete(operation) {
            return Some(ApplyError::StaleRow("delete", kind, name.to_owned()).to_string());
        }
        self.name_conflict(written_node(operation)?)
    }

    /// For a `delete-cas` on the catalog: the kind of row, its name, and whether it exists.
    fn conditional_delete<'a>(
        &self,
        operation: &'a Operation,
    ) -> Option<(&'static str, &'a str, bool)> {
        match operation {
            Operation::Node { verb: RowVerb::DeleteIf(_), node } => {
                Some(("node", &node.name, self.nodes.get(&node.name).is_some()))
            }
            Operation::Service { verb: RowVerb::DeleteIf(_), node, service } => {
                Some(("service", &service.id, self.services.get(node, &service.id).is_some()))
            }
            Operation::Check { verb: RowVerb::DeleteIf(_), node, check } => {
                Some(("check", &check.id, self.checks.get(node, &check.id).is_some()))
            }
            _ => None,
        }
    }

    /// The node that has this one's name, but not its id. A node without an id claims no identity.
    fn namesake(&self, node: &Node) -> Option<&Node> {
        if node.id.is_empty() {
            return None;
        }
        let holder = &self.nodes.get(&node.name)?.node;
        (!holder.id.eq_ignore_ascii_case(&node.id)).then_some(holder)
    }

    /// A node owns its name while gossip reports it alive. If it has no id, it may be given an unused one.
    fn name_conflict(&self, node: &Node) -> Option<String> {
        let Node { name, id, address, .. } = self.namesake(node)?;
        self.checks.get(name, "serfHealth").filter(|row| !row.is_critical())?;
        (!id.is_empty() || self.nodes.with_id(&node.id).is_some()).then(|| format!(
            "failed inserting node: Error while renaming Node ID: {:?}: Node name {} is reserved by node {id} with name \
             {name} ({address}): choose another Node, give that node's ID, or stop its agent first", node.id, node.name
        ))
    }
}

fn written_node(operation: &Operation) -> Option<&Node> {
    match operation {
        Operation::Node { verb: RowVerb::Set | RowVerb::SetIf(_), node } => Some(node),
        _ => None,
    }
}
