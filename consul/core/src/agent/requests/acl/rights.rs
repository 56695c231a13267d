//! Judges each call that this server carries out. The matches have no wildcard, so a call cannot be declared without its right.
#![deny(clippy::wildcard_enum_match_arm)]

use crate::acl::{Authorizer, DefaultPolicy, Denied, Resource, Secret};
use crate::agent::io::ClusterError;
use crate::agent::requests::Requests;
use crate::agent::requests::failover::prepared;
use crate::agent::requests::task::{Origin, Purpose, Task};
use crate::agent::shared::Open;
use crate::api;
use crate::entry::{Change, Guard};
use crate::rpc::{Credential, RpcRequest};
use crate::server::Failed;
use crate::store::Store;

/// Whether a call is answered whatever its token.
fn is_public(request: &RpcRequest) -> bool {
    if let RpcRequest::Api(request) = request {
        return request.operation.is_public();
    }
    // A client probes its server with the empty list.
    matches!(request, RpcRequest::Datacenters)
        || matches!(request, RpcRequest::Nodes(nodes) if nodes.is_empty())
}

fn authorize(request: &RpcRequest, store: &Store, caller: &Authorizer) -> Result<(), Denied> {
    match request {
        RpcRequest::Api(request) => request.operation.authorize(store, caller),
        // No agent sends this. Before the first ACL entry, nothing in the log would judge its operations.
        RpcRequest::Apply(Change::Transaction(_)) | RpcRequest::Sync(Change::Transaction(_), _) => {
            caller.require(Resource::Acl.write(""))
        }
        RpcRequest::Apply(change) | RpcRequest::Sync(change, _) => {
            store.authorize_proposal(&change.into(), caller)
        }
        RpcRequest::Backup(_) | RpcRequest::RemoteBackup(..) | RpcRequest::Acl(_) => {
            caller.require(Resource::Acl.write(""))
        }
        // Their rows are filtered.
        RpcRequest::Nodes(_) | RpcRequest::Dns(_) => Ok(()),
        // These never get here: they are public, are parsed or unwrapped before, or are judged by the driver.
        RpcRequest::Datacenters
        | RpcRequest::Resolve(_)
        | RpcRequest::As(..)
        | RpcRequest::Gossip(_) => {
            Err(Denied::Permission("this call is not served here".to_owned()))
        }
    }
}

impl Requests<'_> {
    /// Judges a task by the current state. `None`: it has been refused, or waits for its token and is then attempted again.
    pub(in crate::agent) fn admit(&mut self, task: Box<Task>) -> Option<(Box<Task>, Authorizer)> {
        if !self.shared.gate.settings.is_enabled || is_public(&task.request) {
            return Some((task, Authorizer::default()));
        }
        let Credential::Token(token) = &task.credential else {
            return Some((task, Authorizer::default()));
        };
        let lent = self.token_of_query(&task.request);
        let borrower = lent.is_some().then(|| Box::new(self.known_rights(token).into()));
        let token = lent.unwrap_or_else(|| token.clone());
        let (task, mut caller) = self.identify(task, &token)?;
        caller.borrower = borrower;
        match authorize(&task.request, &self.shared.view.store, &caller) {
            Ok(()) => Some((task, caller)),
            Err(denied) => {
                self.finish(task, Err(denied.into()));
                None
            }
        }
    }

    /// The token of the prepared query that a request runs, which replaces the caller's.
    pub(in crate::agent) fn token_of_query(&self, request: &RpcRequest) -> Option<Secret> {
        let token = match prepared(request)? {
            (_, Some(failover)) => failover.options.token.clone(),
            (name, None) => api::resolve_query(&self.shared.view.store, name).ok()?.options.token,
        };
        (!token.is_empty()).then(|| token.into())
    }

    /// The caller for which every server judges a change again, if anything before it in the log could alter the verdict.
    pub(in crate::agent) fn guard(
        &self,
        caller: &Authorizer,
        change: Option<&Change>,
    ) -> Option<Guard> {
        let is_settled = if caller.is_stored {
            !self.shared.view.store.has_acls()
        } else {
            matches!(change, Some(Change::Key { .. }) | None)
        };
        (!is_settled).then(|| Guard::of(caller, &self.shared.datacenter)).flatten()
    }

    /// Why a task must not go to a server: it would be carried out unjudged.
    pub(in crate::agent) fn check_enforcement(
        &self,
        task: &Task,
        server: &Open,
        name: &str,
    ) -> Result<(), ClusterError> {
        let denies = self.shared.gate.policy() == Some(DefaultPolicy::Deny);
        let is_unjudged = denies && !server.has_acls && !is_public(&task.request);
        let is_own =
            matches!(&task.origin, Origin::Own(purpose) if !matches!(purpose, Purpose::Fetch(..)));
        if is_unjudged && !is_own {
            return Err(Failed::LacksAcls(name.to_owned()).into());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::tests::caller;
    use crate::rpc::BackupCall;

    #[test]
    fn a_raw_call_that_bypasses_the_api_is_judged_before_the_first_acl_entry() {
        let nobody = caller(&[], DefaultPolicy::Deny);
        for call in [
            RpcRequest::Apply(Change::Transaction(Vec::new())),
            RpcRequest::Apply(Change::Restore(bytes::Bytes::new())),
            RpcRequest::Backup(BackupCall::Open { stale: true }),
            RpcRequest::RemoteBackup("dc2".into(), BackupCall::Open { stale: true }),
        ] {
            assert!(
                !is_public(&call) && authorize(&call, &Store::default(), &nobody).is_err(),
                "{call:?}"
            );
        }
    }
}
