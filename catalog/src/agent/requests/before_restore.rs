//! What a server refuses between a move from Consul and the restore. Clients keep running, and would take its empty state for real.

#[cfg(test)]
mod tests;

use super::Requests;
use super::task::{Origin, Task};
use crate::agent::shared::{is_server_node, is_unused};
use crate::api::{Operation, Query};
use crate::entry::Change;
use crate::rpc::{BackupCall, Credential, RpcRequest};

impl Requests<'_> {
    pub(super) fn needs_restore(&self, task: &Task) -> bool {
        let store = &*self.shared.view.store;
        if !self.shared.expects_restore()
            || !store.is_blank()
            || task.credential == Credential::Server
        {
            return false;
        }
        let needs_data = match &*task.request {
            RpcRequest::Api(request) if request.is_about_keys() => return true,
            RpcRequest::Api(request) => match &request.operation {
                // Readiness probes ask a server about itself.
                Operation::Read(read) => {
                    !matches!(&read.query, Query::Node { node, .. } | Query::NodeChecks { node, .. } if is_server_node(store, node))
                }
                operation => matches!(operation, Operation::Write(_)),
            },
            RpcRequest::Dns(_) => true,
            // Its restore would erase the data that Consul still has.
            RpcRequest::Backup(BackupCall::Open { .. }) => true,
            // So clients retry, and sync right after the restore.
            RpcRequest::Nodes(nodes) => !nodes.is_empty(),
            // So they keep their cached tokens.
            RpcRequest::Resolve(_) => {
                matches!(task.origin, Origin::Link(..)) && self.lacks_token(task)
            }
            request => {
                matches!(request.change(), Some(Change::Register(it)) if !is_server_node(store, &it.node.name))
            }
        };
        needs_data && is_unused(store)
    }

    /// Only a management token for the restore can exist yet.
    fn lacks_token(&self, task: &Task) -> bool {
        let gate = &self.shared.gate;
        let caller =
            gate.resolve(&self.shared.view.store, &task.secret(), || self.shared.wall(self.now));
        gate.policy().is_some()
            && gate.primary().is_none()
            && !caller.is_some_and(|it| it.has_token())
            && !self.awaits_initial_token(&task.secret())
    }
}
