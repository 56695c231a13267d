//! What a server refuses between a move from Consul and the restore. Clients keep running, and would take its empty state for real.

#[cfg(test)]
mod tests;

use super::Requests;
use super::task::{Origin, Task};
use crate::agent::io::ClusterError;
use crate::agent::shared::{Shared, is_server_node, is_unused};
use crate::api::{Operation, Query};
use crate::entry::Change;
use crate::rpc::{BackupCall, Credential, RpcRequest};

impl Requests<'_> {
    /// Whether this server refuses the request, whoever has sent it.
    pub(super) fn needs_restore(&self, task: &Task) -> bool {
        let store = &*self.shared.view.store;
        let is_about_keys = matches!(&*task.request, RpcRequest::Api(it) if it.is_about_keys());
        self.shared.expects_restore()
            && store.is_blank()
            && needs_data(self.shared, task, || self.awaits_initial_token(&task.secret()))
            && (is_about_keys || is_unused(store))
    }

    /// Why this server refuses the request of a client that still lists Consul's servers. Only the client's own server knows
    /// who has sent a request, so it decides before it forwards one.
    pub(super) fn refusal_of_caller(&mut self, task: &Task) -> Option<ClusterError> {
        let Origin::Link(link, _) = task.origin else { return None };
        let error = self.shared.refusal_of_client(link).filter(|_| {
            needs_data(self.shared, task, || self.awaits_initial_token(&task.secret()))
        })?;
        Some(if self.needs_restore(task) { self.shared.restore_error() } else { error })
    }
}

/// Whether an empty state would give this request a wrong answer, or lose what it writes.
fn needs_data(shared: &Shared, task: &Task, is_initial_token: impl FnOnce() -> bool) -> bool {
    let store = &*shared.view.store;
    match &*task.request {
        _ if task.credential == Credential::Server => false,
        RpcRequest::Api(request) if request.is_about_keys() => true,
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
            matches!(task.origin, Origin::Link(..))
                && lacks_token(shared, task)
                && !is_initial_token()
        }
        request => {
            matches!(request.change(), Some(Change::Register(it)) if !is_server_node(store, &it.node.name))
        }
    }
}

/// Only a management token for the restore can exist yet.
fn lacks_token(shared: &Shared, task: &Task) -> bool {
    let gate = &shared.gate;
    let caller = gate.resolve(&shared.view.store, &task.secret(), || shared.wall(shared.now));
    gate.policy().is_some() && gate.primary().is_none() && !caller.is_some_and(|it| it.has_token())
}
