//! Requests about ACL objects: where they run, the writes of callers, and the bootstrap.

use std::sync::Arc;

use uwasa_core::time::SECOND;

use crate::acl::{Authorizer, Secret, Token};
use crate::agent::io::{ClusterError, Output, RequestId};
use crate::agent::requests::Requests;
use crate::agent::requests::task::{Origin, Purpose, Task, Wait};
use crate::api::{self, AclRead, AclReply, AclWrite, Operation, Query};
use crate::entry::{AclChange, AclCommand};
use crate::rpc::{RpcRequest, RpcResponse};
use crate::server::Request;

/// How long a bootstrap waits for the reset file.
const RESET_TIMEOUT: u64 = 2 * SECOND;

/// How far the leader's own ACL writes have come. A bootstrap and a lookup of the initial token depend on that.
#[derive(Default)]
pub(in crate::agent) struct Duties {
    pub(in crate::agent) is_waiting: bool,
    /// This leader has seen the initial management token.
    pub(in crate::agent) is_initialized: bool,
    /// The last failure that was logged.
    pub(in crate::agent) failure: String,
}

impl Requests<'_> {
    pub(in crate::agent) fn lacks_initial_token(&self) -> bool {
        let (secret, acls) =
            (&self.shared.gate.settings.initial_management, self.shared.view.store.acls());
        !self.acl.duties.is_initialized
            && !secret.is_empty()
            && self.shared.gate.primary().is_none()
            && acls.token_by_secret(secret.expose()).is_none()
    }

    /// Whether `token` is the initial management token, which is about to be created.
    pub(in crate::agent) fn awaits_initial_token(&self, token: &Secret) -> bool {
        self.lacks_initial_token()
            && token.digest() == self.shared.gate.settings.initial_management.digest()
    }

    /// Proposes a change here or nowhere.
    pub(in crate::agent) fn propose_own(&mut self, purpose: Purpose, change: AclChange) {
        let request = RpcRequest::Acl(AclCommand { change, guard: None });
        let mut task = self.new_task(Origin::Own(purpose), Arc::new(request));
        task.is_pinned = true;
        self.begin(task);
    }

    /// Passes on a request about ACL objects that this server must not answer. Returns any other.
    /// `is_current`: a read barrier has shown that the state has every acknowledged write.
    pub(in crate::agent) fn route_acl(
        &mut self,
        mut task: Box<Task>,
        is_current: bool,
    ) -> Option<Box<Task>> {
        self.name_resolver(&mut task);
        let RpcRequest::Api(request) = &*task.request else { return Some(task) };
        if !request.is_about_acls() {
            return Some(task);
        }
        let gate = Arc::clone(&self.shared.gate);
        if let Some(request) = self.own_token_at_leader(&task) {
            task.request = request;
            self.attempt(task);
            return None;
        }
        let refusal = match (gate.primary(), &request.operation) {
            _ if !gate.settings.is_enabled => api::Error::Disabled,
            (None, _) => return Some(task),
            _ if request.is_for_primary => api::Error::Failed(ClusterError::NotPrimary.to_string()),
            (Some(primary), Operation::Acl(write)) if write.is_bootstrap() => {
                api::Error::Failed(format!("ACLs are bootstrapped in the primary datacenter: ask {primary}"))
            }
            // A new or deposed leader may lack a local token that works, and the primary would deny that it exists.
            (Some(_), Operation::Acl(write))
                if !is_current && write.names_unknown_token(self.shared.view.store.acls(), task.token()) =>
            {
                self.read(task, api::Consistency::Leader);
                return None;
            }
            (Some(primary), operation) if self.needs_primary(operation, &task) => {
                let request = api::Request { datacenter: primary.to_owned(), is_for_primary: true, ..request.clone() };
                (task.request, task.is_pinned) = (Arc::new(RpcRequest::Api(request)), false);
                self.send_to_datacenter(task);
                return None;
            }
            (_, Operation::Acl(_)) if !gate.settings.replicates_tokens => api::Error::Failed(
                "Local tokens are disabled: set acl.enable_token_replication on the servers of this datacenter".to_owned(),
            ),
            _ => return Some(task),
        };
        self.finish(task, Ok(RpcResponse::Api(refusal.into()).into()));
        None
    }

    /// In a secondary datacenter: whether only the primary has the object.
    fn needs_primary(&self, operation: &Operation, task: &Task) -> bool {
        let (acls, has_global) = (
            self.shared.view.store.acls(),
            self.shared.gate.has_global_tokens(&self.shared.view.store),
        );
        let lacks = |token: Option<&crate::store::AclRow<Token>>| {
            token.is_none_or(|row| !row.object.is_local && !has_global)
        };
        match operation {
            Operation::Acl(write) => !write.is_local(acls, task.token()),
            Operation::Read(api::Read { query: Query::Acl(read), .. }) => match &**read {
                AclRead::Token(id) | AclRead::ExpandedToken(id, _) => lacks(acls.token(*id)),
                AclRead::OwnToken => lacks(acls.token_by_secret(task.token())),
                AclRead::Tokens { .. } => !self.shared.gate.settings.replicates_tokens,
                _ => false,
            },
            _ => false,
        }
    }

    /// Proposes a caller's write. `is_current`: a read barrier has shown that the state has every acknowledged write.
    pub(in crate::agent) fn write_acl(
        &mut self,
        task: Box<Task>,
        write: &AclWrite,
        caller: &Authorizer,
        is_current: bool,
    ) {
        if let Some(write) = write.login() {
            return self.write_login(task, write, caller);
        }
        let (store, now) = (Arc::clone(&self.shared.view.store), self.shared.wall_nanos());
        if let Some(change) = write.prerequisite(store.acls())
            && self.shared.gate.primary().is_none()
        {
            if !std::mem::replace(&mut self.acl.duties.is_waiting, true) {
                self.propose_own(Purpose::AclDuty, change);
            }
            return if self.now < task.until { self.pause(task) } else { self.retry(task) };
        }
        match write.prepare(store.acls(), (caller.accessor(), now), &mut || self.shared.new_id()) {
            // A new or deposed leader may lack a token that works, and the caller would take that for revoked.
            Err(api::Error::NotFound(_)) if !is_current => {
                self.read(task, api::Consistency::Leader)
            }
            Err(error) => self.finish(task, Ok(RpcResponse::Api(error.into()).into())),
            // It would take the place of the configured token.
            Ok(AclChange::Bootstrap(..))
                if self.lacks_initial_token() && self.acl.duties.failure.is_empty() =>
            {
                self.retry(task)
            }
            Ok(AclChange::Bootstrap(token, _)) if store.acls().bootstrap_index > 0 => {
                self.shared.emit(Output::ReadBootstrapReset(task.id));
                self.park(task, Wait::Reset(Box::new(token)), self.now.plus_nanos(RESET_TIMEOUT));
            }
            Ok(change) => self.propose_acl(task, change, caller),
        }
    }

    pub(super) fn propose_acl(&mut self, task: Box<Task>, change: AclChange, caller: &Authorizer) {
        let (reply, guard) = (AclReply::of(&change), self.guard(caller, None));
        self.ask(task, Request::Acl(AclCommand { change, guard }), Wait::Acl(reply));
    }

    pub(in crate::agent) fn on_bootstrap_reset(&mut self, id: RequestId, index: u64) {
        if self.tasks.get(id).is_some_and(|task| matches!(task.wait, Wait::Reset(_)))
            && let Some((task, Wait::Reset(token))) = self.resume(id)
        {
            self.bootstrap_again(task, *token, index);
        }
    }

    pub(in crate::agent) fn bootstrap_again(&mut self, task: Box<Task>, token: Token, reset: u64) {
        match self.shared.view.store.acls().check_bootstrap(reset) {
            Ok(()) => {
                self.propose_acl(task, AclChange::Bootstrap(token, reset), Authorizer::open())
            }
            Err(denied) => self.finish(task, Err(denied.into())),
        }
    }
}
