//! Connects [`Logins`](crate::login::Logins) to the agent: it is handed the state, and its decisions are carried out.

use std::sync::Arc;

use crate::acl::Authorizer;
use crate::agent::io::Output;
use crate::agent::requests::Requests;
use crate::agent::requests::task::{Task, Wait};
use crate::api::{self, AclRead, Consistency, Operation, Query};
use crate::entry::AclChange;
use crate::login::{Context, Decision, LoginWrite, Report};
use crate::mutant::Mutant;
use crate::rpc::{RpcRequest, RpcResponse};

impl Requests<'_> {
    /// Takes the next step of a request on the leader.
    pub(super) fn write_login(&mut self, task: Box<Task>, write: &LoginWrite, caller: &Authorizer) {
        let (ids, wall) = ([self.shared.new_id(), self.shared.new_id()], self.shared.wall_nanos());
        let context = Context {
            acls: self.shared.view.store.acls(),
            datacenter: &self.shared.datacenter,
            is_primary: self.shared.gate.primary().is_none(),
            caller: caller.accessor(),
            request: (task.id, task.began),
            now: self.now,
            wall,
            ids,
        };
        match self.acl.logins.decide(write, &context) {
            // A logout needs no right, so nothing is left to judge when its entry is applied.
            Ok(Decision::Propose(change)) if matches!(write, LoginWrite::Logout) => {
                let is_lost = self.shared.settings.mutant.is(Mutant::LogoutKeepsToken);
                let change =
                    if is_lost { AclChange::Replace(Vec::new(), Vec::new()) } else { change };
                self.propose_acl(task, change, Authorizer::open());
            }
            Ok(Decision::Propose(change)) => self.propose_acl(task, change, caller),
            Ok(Decision::Wait(until, job)) => {
                self.shared.outputs.extend(job.map(|job| Output::Login(Box::new(job))));
                self.park(task, Wait::Retry, until);
            }
            Err(error) => {
                self.finish(task, Ok(RpcResponse::Api(api::Error::from(error).into()).into()));
            }
        }
    }

    /// Continues the requests that have waited for a job of the driver.
    pub(in crate::agent) fn continue_logins(&mut self, mut report: Report) {
        if let Report::Verified(_, is_valid) = &mut report {
            *is_valid |= self.shared.settings.mutant.is(Mutant::TakesForgedJwt);
        }
        for id in self.acl.logins.on_report(report) {
            if self.tasks.get(id).is_some_and(|task| matches!(task.wait, Wait::Retry)) {
                self.on_task_timeout(id);
            }
        }
    }

    /// The request for the leader, if a follower is asked for the caller's own token and lacks it. Nomad reads its token with
    /// `?stale` right after the login, when the entry may not have arrived here.
    pub(super) fn own_token_at_leader(&self, task: &Task) -> Option<Arc<RpcRequest>> {
        let (RpcRequest::Api(request), Some(read)) = (&*task.request, task.read()) else {
            return None;
        };
        let status = &self.shared.view.status;
        let is_missing = matches!(&read.query, Query::Acl(it) if matches!(**it, AclRead::OwnToken))
            && read.consistency == Consistency::Stale
            && status.leader.is_some_and(|leader| leader != status.id)
            && self.shared.view.store.acls().token_by_secret(task.token()).is_none();
        is_missing.then(|| {
            let read =
                api::Read { consistency: Consistency::Leader, max_stale: None, ..read.clone() };
            Arc::new(RpcRequest::Api(api::Request {
                operation: Operation::Read(read),
                ..request.clone()
            }))
        })
    }
}
