//! Runs a request on this server: proposals, read barriers and blocking queries.

use std::sync::Arc;

use uwasa_core::time::{Instant, SECOND};

use super::Requests;
use super::task::{Task, Wait};
use crate::acl::{Authorizer, RulesId};
use crate::agent::io::{ClusterError, Content, Reading, VERSION, Writing};
use crate::api::{
    self, Action, Consistency, Format, Impact, Mutation, Operation, Proposal, QueryMeta,
};
use crate::entry::{Change, Details, KeyChange};
use crate::mutant::Mutant;
use crate::replica::{Answer, Ask};
use crate::rpc::{BackupCall, RpcRequest, RpcResponse};
use crate::server::{self, Failed, Request};
use crate::store::restore::Step;
use crate::store::{Applied, ApplyError, Store, Topic, Watched};

/// How long a write waits for Raft at least. A short `rpc_hold_timeout` limits the wait for a leader, not that for slow disks.
const COMMIT_TIMEOUT_MIN: u64 = 7 * SECOND;

/// A registration that has been applied, and whose caller still waits for the response.
pub(in crate::agent) struct Registered {
    pub(in crate::agent) node: String,
    task: Box<Task>,
}

impl Requests<'_> {
    /// `needs_leader`: no follower could serve it.
    pub(super) fn execute(&mut self, task: Box<Task>, needs_leader: bool) {
        let Some(task) = self.route_acl(task, false) else { return };
        let request = Arc::clone(&task.request);
        if self.needs_restore(&task) {
            let error = self.shared.restore_error();
            return self.finish(task, Err(error));
        }
        // A read is judged when it answers.
        match (&*request, task.read()) {
            _ if !self.shared.settings.serves_subscriptions && task.serves_watchers() => {
                return self.finish(task, Err(Failed::Outdated.into()));
            }
            (RpcRequest::Resolve(call), _) => return self.resolve(task, call),
            (_, Some(&api::Read { consistency, .. })) => {
                let consistency = self.consistency_for(&task, consistency);
                return self.read(task, consistency);
            }
            (
                RpcRequest::Nodes(_)
                | RpcRequest::Dns(_)
                | RpcRequest::Backup(BackupCall::Open { .. }),
                _,
            ) => {
                return self.read(
                    task,
                    if needs_leader { Consistency::Leader } else { Consistency::Stale },
                );
            }
            _ => {}
        }
        let Some((task, caller)) = self.admit(task) else { return };
        match &*request {
            RpcRequest::Api(request) => self.execute_api(task, request, &caller),
            RpcRequest::Apply(change) | RpcRequest::Sync(change, _) => {
                if let Err(conflict) = self.shared.check_registration(change) {
                    let refusal = RpcResponse::Done(Err(conflict.to_string()));
                    return self.finish(task, Ok(refusal.into()));
                }
                if self.batch_coordinates(&task, change) {
                    return self.finish(task, Ok(RpcResponse::Done(Ok(())).into()));
                }
                let mut details = match &*request {
                    RpcRequest::Sync(_, local) => local.of(change),
                    _ => Details::default(),
                };
                details.set_caller(&caller, self.guard(&caller, Some(change)));
                self.ask(task, Request::Propose(change.clone(), details), Wait::Proposal(None));
            }
            RpcRequest::Acl(command) => {
                self.ask(task, Request::Acl(command.clone()), Wait::Proposal(None))
            }
            RpcRequest::Backup(BackupCall::Restore(Step::Begin(_), bytes))
                if *bytes > self.shared.settings.memory / 2 =>
            {
                let limit = self.shared.settings.memory;
                self.finish(task, Err(ClusterError::TooLarge { bytes: *bytes, limit }));
            }
            RpcRequest::Backup(BackupCall::Restore(step, _)) => {
                self.ask(task, Request::Restore(step.clone()), Wait::Proposal(None));
            }
            RpcRequest::Datacenters => {
                let names = self.shared.datacenters().into_iter().map(|datacenter| datacenter.name);
                self.finish(task, Ok(RpcResponse::Datacenters(names.collect()).into()));
            }
            _ => self.finish(task, Err(ClusterError::UnexpectedResponse)),
        }
    }

    fn execute_api(&mut self, task: Box<Task>, request: &api::Request, caller: &Authorizer) {
        let datacenter = Arc::clone(&self.shared.datacenter);
        let format = Format::new(&datacenter, request.pretty);
        match &request.operation {
            Operation::Read(read) => self.read(task, read.consistency),
            Operation::Write(write) => {
                let store = Arc::clone(&self.shared.view.store);
                match write.prepare_as(&store, caller, format, || self.shared.new_id()) {
                    Ok(Proposal { change, mut details, pending }) => {
                        self.supersede_coordinates(&change);
                        details.set_caller(caller, self.guard(caller, Some(&change)));
                        self.ask(
                            task,
                            Request::Propose(change, details),
                            Wait::Proposal(Some(pending)),
                        );
                    }
                    Err(reply) => self.finish(task, Ok(RpcResponse::Api(reply).into())),
                }
            }
            Operation::Acl(write) => self.write_acl(task, write, caller, false),
            Operation::Replication => {
                let body = self.replication_status(format);
                self.finish(task, Ok(RpcResponse::Api(body.into()).into()));
            }
            Operation::Renew(id) => {
                self.ask(task, Request::Ask(Ask::Renew(*id)), Wait::Order(None))
            }
            Operation::Changes if let Some(question) = &request.health => {
                let mode = if question.is_stale { Consistency::Stale } else { Consistency::Leader };
                self.read(task, mode);
            }
            Operation::Changes => {
                let body = self.recent_changes(caller, format);
                self.finish(task, Ok(RpcResponse::Api(body.into()).into()));
            }
            Operation::Operator(api::Operator::Verify) => self.verify_replicas(task),
            Operation::Operator(api::Operator::Ready) => {
                self.report_readiness(task, request.pretty)
            }
            Operation::Operator(api::Operator::PreviewClaim) => self.preview_claim(task),
            Operation::Operator(api::Operator::Load) => self.report_load(task),
            Operation::Operator(operator) => {
                let timestamp = |at| (self.shared.settings.timestamp)(self.shared.wall(at));
                let Action { ask, reply } =
                    operator.decide(&self.shared.cluster(self.now), VERSION, timestamp, format);
                let response = RpcResponse::Api(reply).into();
                match ask {
                    Some(ask) => self.ask(task, Request::Ask(ask), Wait::Order(Some(response))),
                    None => self.finish(task, Ok(response)),
                }
            }
        }
    }

    /// Submits a request to this agent's server.
    pub(super) fn ask(&mut self, mut task: Box<Task>, request: Request, wait: Wait) {
        self.shared.tell_server(server::Input::Request(task.next_number(), request));
        let least = if matches!(wait, Wait::Barrier) { 0 } else { COMMIT_TIMEOUT_MIN };
        self.park(task, wait, self.now.plus_nanos(self.shared.hold().max(least)));
    }

    /// Continues the task that has asked the server. An agent's registration is returned instead, because the leader must compare it
    /// with gossip before [`Self::acknowledge`] ends it.
    #[must_use]
    pub(in crate::agent) fn on_answer(
        &mut self,
        number: u64,
        result: Result<Answer, Failed>,
    ) -> Option<Registered> {
        let has_asked = |task: &&Task| {
            matches!(
                task.wait,
                Wait::Proposal(_) | Wait::Acl(_) | Wait::Order(_) | Wait::Barrier | Wait::Verdict
            )
        };
        let id = self.tasks.by_number(number).filter(has_asked).map(|task| task.id);
        let (task, wait) = self.resume(id?)?;
        match (wait, result) {
            (Wait::Proposal(pending), Ok(Answer::Applied(_)))
                if self.shared.settings.mutant.is(Mutant::GivesLockTwice)
                    && acquires(&task.request) =>
            {
                return self.on_applied(task, pending, Applied::Change(Ok(true)));
            }
            (wait, Ok(Answer::Applied(Applied::Change(Err(ApplyError::Denied(denied)))))) => {
                let result = if let Wait::Proposal(Some(_)) | Wait::Acl(_) = wait {
                    Ok(RpcResponse::Api(api::Error::from(denied).into()).into())
                } else {
                    Err(denied.into())
                };
                self.finish(task, result);
            }
            (_, Err(failed)) => self.on_failure(task, failed),
            (Wait::Proposal(pending), Ok(Answer::Applied(applied))) => {
                return self.on_applied(task, pending, applied);
            }
            // An auth method or a binding rule has changed while a login was in the log, so the login is decided again.
            (Wait::Acl(_), Ok(Answer::Applied(Applied::Change(Ok(false))))) => self.pause(task),
            (Wait::Acl(pending), Ok(Answer::Applied(Applied::Change(applied)))) => {
                let pretty = matches!(&*task.request, RpcRequest::Api(request) if request.pretty);
                let reply = pending.reply(
                    applied,
                    self.shared.view.store.acls(),
                    Format::new(&self.shared.datacenter, pretty),
                );
                self.finish(task, Ok(RpcResponse::Api(reply).into()));
            }
            (Wait::Verdict, Ok(_)) => self.report_verdict(task),
            (Wait::Order(Some(response)), Ok(_)) => self.finish(task, Ok(response)),
            (Wait::Order(None), Ok(_))
                if self.shared.settings.mutant.is(Mutant::RenewsWithoutMajority) =>
            {
                self.after_barrier(task)
            }
            // A renewal at a former leader has no effect, and that server's sessions may be outdated.
            (Wait::Order(None), Ok(_)) => self.read(task, Consistency::Leader),
            (Wait::Barrier, Ok(Answer::Index(index))) if index > self.shared.view.store.index() => {
                self.tasks.barriers.insert((index, task.id));
                self.park(task, Wait::Index(index), self.now.plus_nanos(self.shared.hold()));
            }
            (Wait::Barrier, Ok(Answer::Index(_))) => self.after_barrier(task),
            _ => self.on_failure(task, Failed::Unknown),
        }
        None
    }

    fn on_applied(
        &mut self,
        task: Box<Task>,
        pending: Option<api::Pending>,
        applied: Applied,
    ) -> Option<Registered> {
        let result = match (&*task.request, pending, applied) {
            (RpcRequest::Api(request), Some(pending), applied) => {
                let (datacenter, pretty) = (Arc::clone(&self.shared.datacenter), request.pretty);
                let pending = pending.applied_in(&self.shared.view.store);
                Ok(Content::Written(Box::new(Writing { pending, applied, datacenter, pretty }))
                    .into())
            }
            (_, _, Applied::Change(Err(refusal))) => Err(refusal.into()),
            (request, ..) => {
                if let Some(Change::Register(registration)) = request.change() {
                    return Some(Registered { node: registration.node.name.clone(), task });
                }
                if let RpcRequest::Backup(BackupCall::Restore(Step::Commit(..), bytes)) = request {
                    let source = match self.shared.view.store.restored_datacenter() {
                        Some(name) => format!("datacenter {name:?}"),
                        None => "an unknown datacenter".to_owned(),
                    };
                    tracing::info!(target: "agent", "a snapshot of {bytes} bytes was restored, from {source}");
                }
                Ok(RpcResponse::Done(Ok(())).into())
            }
        };
        self.finish(task, result);
        None
    }

    pub(in crate::agent) fn acknowledge(&mut self, registered: Registered) {
        self.finish(registered.task, Ok(RpcResponse::Done(Ok(())).into()));
    }

    /// This server has not carried a request out.
    pub(super) fn on_failure(&mut self, task: Box<Task>, failed: Failed) {
        match failed {
            Failed::Unavailable | Failed::Overloaded => self.retry(task),
            Failed::Unknown if task.is_idempotent() => self.retry(task),
            failed => self.finish(task, Err(failed.into())),
        }
    }

    /// Waits until the state may answer a read of this mode.
    pub(super) fn read(&mut self, task: Box<Task>, consistency: Consistency) {
        if self.shared.view.needs_no_barrier(consistency, self.now)
            || self.shared.settings.mutant.is(Mutant::ReadsWithoutMajority)
        {
            return self.after_barrier(task);
        }
        let request = match consistency {
            Consistency::Consistent => Request::ReadIndex,
            _ => Request::Ask(Ask::Read),
        };
        self.ask(task, request, Wait::Barrier);
    }

    fn after_barrier(&mut self, task: Box<Task>) {
        // A renewal was admitted before it took effect.
        if let RpcRequest::Api(api::Request { operation: Operation::Renew(_), .. }) = *task.request
        {
            return self.answer_from_store(task, Authorizer::default());
        }
        if let RpcRequest::Api(api::Request { operation: Operation::Acl(write), .. }) =
            &*task.request
        {
            let write = write.clone();
            let Some(task) = self.route_acl(task, true) else { return };
            let Some((task, caller)) = self.admit(task) else { return };
            return self.write_acl(task, &write, &caller, true);
        }
        let Some((task, caller)) = self.admit(task) else { return };
        let Some(read) = task.read().filter(|read| read.index > 0 && !task.has_blocked) else {
            return self.answer_from_store(task, caller);
        };
        if task.finds_lower_index(&self.shared.view.store) {
            let Some(task) = self.catch_up_for(task) else { return };
            return self.answer_from_store(task, caller);
        }
        let topic = read.watched();
        if read.must_return(&self.shared.view.store)
            || read.delta_call().is_some_and(|call| !self.is_in_step(call, &caller))
        {
            return self.answer_from_store(task, caller);
        }
        let timeout = self.end_of_wait(task.began, read.wait_within(self.shared.waits()));
        self.block(task, topic, caller.rules_id(), timeout);
    }

    /// Jitter keeps blocking queries with equal timeouts from returning together.
    fn end_of_wait(&mut self, began: Instant, wait: u64) -> Instant {
        began.plus_nanos(wait + self.shared.rng.below(wait / 16 + 1))
    }

    fn block(&mut self, mut task: Box<Task>, topic: Watched, rules: RulesId, timeout: Instant) {
        let (watcher, restored) =
            (self.tasks.watchers.watch(&topic, task.id), self.shared.view.store.restored_at());
        // The search for a leader starts anew when the query wakes.
        task.until = timeout;
        let more =
            task.read().and_then(api::Read::extract_call).into_iter().flat_map(|it| it.topics());
        let more = more
            .map(Watched::Rows)
            .map(|it| (self.tasks.watchers.watch(&it, task.id), it))
            .collect();
        self.park(task, Wait::Change { topic, watcher, more, restored, rules }, timeout);
    }

    /// A blocking query has seen a change or its timeout. The server must still be current to answer it.
    pub(super) fn end_blocking(&mut self, mut task: Box<Task>) {
        let consistency = task.read().map_or(Consistency::Leader, |read| read.consistency);
        (task.has_blocked, task.until) = (true, self.now.plus_nanos(task.hold));
        if consistency == Consistency::Stale
            && !self.shared.is_leader()
            && !self.serves_as_follower(&task)
        {
            return self.attempt(task);
        }
        self.read(task, consistency);
    }

    /// Continues the reads that wait for the state that was just published.
    pub(in crate::agent) fn wake_readers(&mut self, before: &Store, changes: &[Watched]) {
        let store = Arc::clone(&self.shared.view.store);
        while let Some(&(_, id)) =
            self.tasks.barriers.first().filter(|(index, _)| *index <= store.index())
        {
            let Some((task, _)) = self.resume(id) else { break };
            self.after_barrier(task);
        }
        let is_delete = |it: &Watched| matches!(it, Watched::Rows(Topic::Key(key)) if store.keys().get(key).is_none());
        if self.shared.settings.mutant.is(Mutant::DeleteWakesNobody)
            && changes.iter().all(is_delete)
        {
            return;
        }
        let datacenter = Arc::clone(&self.shared.datacenter);
        let mut impact = Impact::new([before, &store], changes, &datacenter);
        for id in self.tasks.watchers.notify(changes) {
            // A subscription to several topics may be listed more than once.
            if self.tasks.get(id).is_none_or(|task| !matches!(task.wait, Wait::Change { .. })) {
                continue;
            }
            let Some((task, Wait::Change { topic, restored, rules, .. })) = self.resume(id) else {
                continue;
            };
            let mut is_spared = |read: &api::Read| {
                let caller =
                    read.is_list().then(|| self.rights_without_lookup(&task.secret())).flatten();
                caller.is_some_and(|caller| {
                    caller.rules_id() == rules && impact.spares(read, &caller)
                })
            };
            if task.read().is_none_or(|read| read.must_return(&store) && !is_spared(read))
                || store.restored_at() != restored
            {
                self.end_blocking(task);
            } else {
                let timeout = task.until;
                self.block(task, topic, rules, timeout);
            }
        }
    }

    fn answer_from_store(&mut self, task: Box<Task>, caller: Authorizer) {
        let is_stale = task.read().is_some_and(|read| read.consistency == Consistency::Stale);
        let meta = if is_stale { self.shared.view.query_meta(self.now) } else { QueryMeta::LEADER };
        let call = task.read().and_then(api::Read::delta_call);
        let feed = call.map(|call| Box::new(self.feed(call, caller.clone(), meta)));
        let reading = self.reading(&task, Arc::clone(&self.shared.view.store), meta, caller);
        self.answer_or_fail_over(task, Box::new(reading), feed);
    }

    pub(super) fn reading(
        &mut self,
        task: &Task,
        store: Arc<Store>,
        meta: QueryMeta,
        caller: Authorizer,
    ) -> Reading {
        let mut seed = [0; 32];
        if matches!(*task.request, RpcRequest::Dns(_)) {
            self.shared.rng.fill(&mut seed);
        }
        let asks_health = matches!(&*task.request, RpcRequest::Api(it) if it.health.is_some());
        Reading {
            health: asks_health.then(|| self.health.source(self.shared)),
            request: Arc::clone(&task.request),
            store,
            memo: Arc::clone(self.memo),
            meta,
            datacenter: Arc::clone(&self.shared.datacenter),
            caller,
            wall: self.shared.wall(self.now),
            seed,
            mutant: self.shared.settings.mutant,
        }
    }
}

/// Whether a request acquires the lock of one key.
fn acquires(request: &RpcRequest) -> bool {
    let RpcRequest::Api(api::Request { operation: Operation::Write(write), .. }) = request else {
        return false;
    };
    matches!(*write.0, Mutation::Key { change: KeyChange::Acquire { .. }, .. })
}
