//! Where a request runs. One that needs the leader is forwarded, and retried until `rpc_hold_timeout` expires.

use std::sync::Arc;

use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use super::Requests;
use super::task::{Origin, Purpose, Remote, Task, Wait, Watch};
use crate::agent::io::{CallError, Content, LinkId, Response};
use crate::agent::shared::{ELECTION_GRACE, PROBE_TIMEOUT, Timer};
use crate::api::{self, Operation};
use crate::mutant::Mutant;
use crate::rpc::{BackupCall, Message, RpcRequest, RpcResponse};
use crate::server::Failed;

/// The pause between attempts, unless the leader changes first.
const RETRY_INTERVAL: u64 = 50 * MILLISECOND;
/// How long to wait for the response of a server that has just lost leadership.
const FORMER_LEADER_TIMEOUT: u64 = SECOND;
/// The timeout of a request grows with its body, assuming at least this transfer rate.
const BYTES_PER_SECOND: u64 = 1 << 20;
/// A backup is bound to its link, but has no call in flight while its reader is slow.
const DOWNLOAD_GRACE: u64 = 600 * SECOND;

impl Task {
    /// The request to forward. A blocking query that moves to another server waits only for the rest of its time.
    pub(super) fn remaining(&self, now: Instant) -> Arc<RpcRequest> {
        let spent = i64::try_from(now.nanos_since(self.began)).unwrap_or(i64::MAX);
        if let RpcRequest::Api(request) = &*self.request
            && matches!(&request.operation, Operation::Read(read) if read.index > 0 && spent > 0)
        {
            let mut request = request.clone();
            if let Operation::Read(read) = &mut request.operation {
                read.wait = read.wait.saturating_sub(spent).max(1);
                read.is_repeated |= self.retried_at.is_some();
            }
            return Arc::new(RpcRequest::Api(request));
        }
        Arc::clone(&self.request)
    }

    /// Restarts the search for a leader after a call. Time spent blocking does not count as waiting for a leader, however
    /// often a query moves. Any other request gets more time only once, and only if `may_extend`.
    fn extend(&mut self, remote: Remote, may_extend: bool, now: Instant) {
        let has_blocked = now.nanos_since(remote.sent) > 2 * ELECTION_GRACE
            && self.read().is_some_and(|read| {
                read.index > 0 && remote.sent < self.began.plus_nanos(read.wait.unsigned_abs())
            });
        if has_blocked || (may_extend && !std::mem::replace(&mut self.was_extended, true)) {
            self.until = now.plus_nanos(self.hold);
        }
    }
}

impl Requests<'_> {
    /// Makes the first attempt.
    pub(in crate::agent) fn begin(&mut self, mut task: Box<Task>) {
        if let RpcRequest::RemoteBackup(datacenter, call) = &*task.request
            && api::is_local(datacenter, &self.shared.datacenter)
        {
            task.request = Arc::new(RpcRequest::Backup(call.clone()));
        }
        if let Some(task) = self.meter_arrival(task) {
            self.attempt(task);
        }
    }

    /// Whether this agent may serve a request without being the leader.
    pub(super) fn serves_as_follower(&self, task: &Task) -> bool {
        let view = &self.shared.view;
        // An old answer is better than none, so a lagging server defers only to a leader that it reaches.
        let has_state =
            view.has_state() && (!view.status.is_behind || self.shared.links.is_leaderless);
        match &*task.request {
            RpcRequest::Api(api::Request {
                operation: Operation::Operator(api::Operator::Load),
                ..
            }) => self.shared.is_server(),
            RpcRequest::Api(api::Request {
                operation: Operation::Operator(api::Operator::Ready | api::Operator::PreviewClaim),
                ..
            }) => true,
            // A server forwards any other API request only if it is for the leader.
            RpcRequest::Api(request) => {
                let is_ignored = self.shared.settings.mutant.is(Mutant::IgnoresMaxStale);
                let age = || if is_ignored { api::QueryMeta::LEADER } else { view.bound(self.now) };
                self.shared.is_server()
                    && !task.is_pinned
                    && request.placement().admits(has_state, age)
            }
            RpcRequest::Dns(question) => {
                has_state && view.is_within(question.staleness, || self.now)
            }
            RpcRequest::Nodes(_) => view.has_state() && !self.shared.lags(),
            RpcRequest::Backup(BackupCall::Open { stale: true }) => view.has_state(),
            RpcRequest::Datacenters | RpcRequest::Gossip(_) => self.shared.is_server(),
            // The agent's own lookups are for what it does not know itself.
            RpcRequest::Resolve(call) => {
                !call.needs_leader
                    && call.min_index <= view.store.modify_index()
                    && !matches!(task.origin, Origin::Own(Purpose::Lookup(_)))
            }
            _ => false,
        }
    }

    pub(super) fn attempt(&mut self, mut task: Box<Task>) {
        if task.reader.is_some() {
            return self.read_view(task);
        }
        if self.shared.is_for_elsewhere(&task.request) {
            return self.send_to_datacenter(task);
        }
        if let Some(error) = self.refusal_of_caller(&task) {
            return self.finish(task, Err(error));
        }
        if self.serves_as_follower(&task) {
            return self.execute(task, false);
        }
        if self.shared.is_leader() {
            return self.execute(task, true);
        }
        // It was found for a verdict here.
        task.identity = None;
        let link = match self.shared.view.status.leader {
            _ if task.is_pinned => None,
            _ if !self.shared.is_server() => self.shared.links.any(self.now),
            leader => leader.and_then(|leader| self.shared.links.to(leader)),
        };
        match link {
            Some(link) => self.send_call(task, link),
            None => self.retry(task),
        }
    }

    /// Makes another attempt after a pause, if there is time left.
    pub(super) fn retry(&mut self, mut task: Box<Task>) {
        if task.is_pinned || self.now >= task.until {
            return self.finish(task, Err(self.shared.unavailable()));
        }
        task.retried_at = Some(self.now);
        let at = self.now.plus_nanos(RETRY_INTERVAL).min(task.until);
        self.park(task, Wait::Retry, at);
    }

    /// Makes another attempt after a pause, whatever time is left.
    pub(super) fn pause(&mut self, mut task: Box<Task>) {
        task.retried_at = Some(self.now);
        self.park(task, Wait::Retry, self.now.plus_nanos(RETRY_INTERVAL));
    }

    pub(super) fn send_call(&mut self, task: Box<Task>, link: LinkId) {
        if self.shared.wan.has_link(link) {
            return self.send_wan_call(task, link);
        }
        let Some(open) = self.shared.links.open(link) else {
            return self.finish(task, Err(CallError::Broken.into()));
        };
        let name = self.shared.links.dialled.get(&link).map_or("", |link| &link.name);
        if let Err(error) = self.check_enforcement(&task, open, name) {
            return self.finish(task, Err(error));
        }
        let (server, request) = (open.server, task.remaining(self.now));
        let Some(mut task) = self.meter_call(task) else { return };
        let (request, is_forwarded) =
            (task.credential.clone().wrap(request), self.shared.is_server() || task.is_pinned);
        self.shared.send(link, Message::Call(task.next_number(), request, is_forwarded));
        let (watch, timeout) = if task.is_pinned {
            (Watch::Link, Instant::MAX)
        } else {
            (Watch::NotYet, self.now.plus_nanos(PROBE_TIMEOUT))
        };
        self.park(task, Wait::Remote(Remote { link, server, sent: self.now, watch }), timeout);
    }

    pub(in crate::agent) fn on_reply(&mut self, link: LinkId, number: u64, response: RpcResponse) {
        let is_sent_there = |task: &&Task| task.waits_on(link);
        let Some(id) = self.tasks.by_number(number).filter(is_sent_there).map(|task| task.id)
        else {
            return;
        };
        let Some((mut task, Wait::Remote(remote))) = self.resume(id) else { return };
        if matches!(response, RpcResponse::Download { .. } | RpcResponse::Chunk(_)) {
            self.shared.links.downloads_until = self.now.plus_nanos(DOWNLOAD_GRACE);
        }
        if matches!(task.origin, Origin::Own(Purpose::FetchNodes)) {
            self.shared.consul.fetched_on = Some(link);
        }
        match response {
            RpcResponse::NotLeader => {
                let is_late = self.now.nanos_since(remote.sent) > task.hold.max(2 * ELECTION_GRACE);
                task.extend(remote, is_late, self.now);
                self.retry(task);
            }
            // It was admitted where it has waited so far.
            RpcResponse::Api(api::Reply { result: Err(api::Error::Busy(_)), .. })
                if task.attempt > 1
                    && task.read().is_some_and(|it| {
                        it.index > 0 && self.now.nanos_since(task.began) < it.wait.unsigned_abs()
                    }) =>
            {
                task.until = self.now.plus_nanos(SECOND + task.hold);
                let at = self.now.plus_nanos(SECOND / 2 + self.shared.rng.below(SECOND / 2));
                self.park(task, Wait::Retry, at);
            }
            RpcResponse::Outdated => self.finish(task, Err(Failed::Outdated.into())),
            RpcResponse::Download { .. } => {
                self.finish(task, Ok(Content::Remote(response, link).into()));
            }
            response => {
                if matches!((&response, &task.origin), (RpcResponse::Dns(_), Origin::Driver))
                    && api::is_local(task.request.datacenter(), &self.shared.datacenter)
                {
                    self.shared.note_dns_answer(&task.credential);
                }
                self.finish(task, Ok(Response::from(response)));
            }
        }
    }

    /// Gives a call up. Only an idempotent request is sent again after its outcome became unknown.
    fn abandon(&mut self, mut task: Box<Task>, remote: Remote, why: CallError) {
        if why != CallError::Broken {
            self.shared.send(remote.link, Message::Cancel(task.number()));
        }
        let is_remote = self.shared.is_for_elsewhere(&task.request);
        let may_repeat = task.is_idempotent()
            || (is_remote && self.shared.settings.mutant.is(Mutant::RetriesRemoteWrite));
        if task.is_pinned || !may_repeat {
            return self.finish(task, Err(why.into()));
        }
        task.extend(remote, true, self.now);
        if is_remote {
            // Another server takes it, or the datacenter is unreachable: both are known at once.
            return self.pause(task);
        }
        self.retry(task);
    }

    /// Decides how much longer to wait for a call that has not returned.
    pub(super) fn watch_call(&mut self, task: Box<Task>, remote: Remote) {
        let (watch, after) = match remote.watch {
            // Its sender has given it a timeout.
            Watch::Link => return self.abandon(task, remote, CallError::Silent),
            Watch::FormerLeader => return self.abandon(task, remote, CallError::LeadershipLost),
            _ if self.shared.is_server()
                && self.shared.view.status.leader == Some(remote.server) =>
            {
                (Watch::Leader, u64::MAX)
            }
            _ if self.shared.is_server() && task.is_idempotent() => {
                return self.abandon(task, remote, CallError::LeadershipLost);
            }
            _ if self.shared.is_server() => (Watch::FormerLeader, FORMER_LEADER_TIMEOUT),
            Watch::NotYet => {
                self.shared.probe(remote.link);
                let seconds = task.request.body_bytes() as u64 / BYTES_PER_SECOND;
                let until = self
                    .now
                    .plus_nanos(self.shared.hold())
                    .plus_nanos(seconds.saturating_mul(SECOND));
                (Watch::Probed(until), PROBE_TIMEOUT)
            }
            Watch::Probed(until) if self.shared.links.is_silent(remote.link, self.now) => {
                if (task.is_idempotent() && self.shared.links.any(self.now).is_some())
                    || self.now >= until
                {
                    return self.abandon(task, remote, CallError::Silent);
                }
                (remote.watch, RETRY_INTERVAL)
            }
            // If the server fails later, gossip detects it and the link is closed.
            _ if !task.is_idempotent() => (Watch::Link, u64::MAX),
            // A stale blocking query would wait there for changes that never arrive.
            _ if self.shared.links.is_cut_off(remote.link, self.now) => {
                return self.abandon(task, remote, CallError::Leaderless);
            }
            _ => (Watch::Leader, u64::MAX),
        };
        self.park(task, Wait::Remote(Remote { watch, ..remote }), self.now.plus_nanos(after));
    }

    /// Continues the tasks that a new leader or a new link concerns.
    pub(in crate::agent) fn review_tasks(&mut self) {
        let (leads, leader, is_server) =
            (self.shared.is_leader(), self.shared.view.status.leader, self.shared.is_server());
        if is_server && leader.is_none() {
            // The state ages past the `max_stale` of blocking queries without any event.
            self.shared.advance_timer(Timer::Staleness, SECOND);
        }
        let concerned = self.tasks.select(|task| match &task.wait {
            Wait::Retry => true,
            Wait::Remote(call) => {
                is_server && call.watch == Watch::Leader && leader != Some(call.server)
            }
            // A former leader may hear of no further change.
            Wait::Change { .. } => !leads && !self.serves_as_follower(task),
            _ => false,
        });
        for id in concerned {
            match self.resume(id) {
                Some((task, Wait::Remote(remote))) => self.watch_call(task, remote),
                Some((mut task, Wait::Change { .. })) => {
                    (task.until, task.retried_at) =
                        (self.now.plus_nanos(task.hold), Some(self.now));
                    self.attempt(task);
                }
                Some((task, _)) => self.attempt(task),
                None => {}
            }
        }
    }

    /// Moves a client's idempotent calls away from servers that are cut off from the leader.
    pub(in crate::agent) fn leave_cut_off_servers(&mut self) {
        let concerned = self.tasks.select(|task| {
            matches!(task.wait, Wait::Remote(call)
                if call.watch == Watch::Leader && self.shared.links.is_cut_off(call.link, self.now))
        });
        self.abandon_all(concerned, CallError::Leaderless);
        if self.shared.links.all_open().any(|(_, open)| open.leaderless.is_some()) {
            self.shared.set_timer(Timer::CutOff, ELECTION_GRACE / 2);
        }
    }

    /// Sends the blocking queries that wait on `link` again on the link `kept`.
    pub(in crate::agent) fn move_blocking_queries(&mut self, link: LinkId, kept: LinkId) {
        for id in
            self.tasks.select(|task| task.waits_on(link) && task.is_blocking() && !task.is_pinned)
        {
            let Some((mut task, _)) = self.resume(id) else { continue };
            self.shared.send(link, Message::Cancel(task.number()));
            task.until = self.now.plus_nanos(task.hold);
            self.send_call(task, kept);
        }
    }

    pub(in crate::agent) fn fail_calls_on(&mut self, link: LinkId) {
        self.abandon_calls_on(link, CallError::Broken);
    }

    pub(in crate::agent) fn abandon_calls_on(&mut self, link: LinkId, why: CallError) {
        let concerned = self.tasks.select(|task| task.waits_on(link));
        self.abandon_all(concerned, why);
    }

    pub(super) fn abandon_all(&mut self, ids: Vec<u64>, why: CallError) {
        for id in ids {
            if let Some((task, Wait::Remote(remote))) = self.resume(id) {
                self.abandon(task, remote, why);
            }
        }
    }
}
