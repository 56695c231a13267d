//! A request in progress, from its start to its result.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use uwasa_core::time::Instant;

use super::Requests;
use super::acl::Key;
use super::failover::Search;
use super::load::Gathering;
use super::progress::ANSWERED_MAX;
use super::views::{CachePolicy, Reader, ViewKey};
use crate::acl::{Identity, RulesId, Secret, Token};
use crate::agent::io::{CacheStatus, ClusterError, LinkId, Output, RequestId, Response};
use crate::agent::meter::Account;
use crate::agent::shared::Timer;
use crate::api::{self, AclReply, Operation, Pending, Read};
use crate::doctor::Trial;
use crate::entry::{Coordinate, ServerId};
use crate::local::AliasRead;
use crate::rpc::{Credential, Message, RpcRequest};
use crate::store::{Watched, Watchers};

/// The low bits of a call number count the attempts of its task, so that a late answer is not taken for the next one.
const ATTEMPT_BITS: u32 = 16;

/// Who waits for a result.
pub(in crate::agent) enum Origin {
    /// The driver, through `Agent::submit`.
    Driver,
    /// Another agent, with its call number.
    Link(LinkId, u64),
    /// This agent itself.
    Own(Purpose),
}

/// What the agent makes a request of its own for.
pub(in crate::agent) enum Purpose {
    FetchNodes,
    RegisterSelf,
    /// The change at this position of the round, and whether it is the second try with another token.
    Sync(usize, bool),
    Reconcile,
    Coordinate(Coordinate),
    CoordinateBatch,
    Removal,
    Lookup(Key),
    Aliases(Box<AliasRead>),
    AclDuty,
    /// The query and the log entries of this run of ACL replication.
    Copy(u64),
    Copied(u64),
    /// The fetch of a view, with its round.
    Fetch(Arc<ViewKey>, u64),
    /// Another server's part of the load report for this task.
    Load(RequestId),
    Trial(Trial),
}

/// What a task waits for.
pub(super) enum Wait {
    /// The next attempt.
    Retry,
    /// The response of a server.
    Remote(Remote),
    /// The answer of this agent's server to a proposal.
    Proposal(Option<Pending>),
    /// The same for a change of ACL objects.
    Acl(AclReply),
    /// The lookup of its token.
    Identity(Key),
    /// The reset file, for a bootstrap with this token.
    Reset(Box<Token>),
    /// Its answer to a request that changes no state; then this is the response.
    Order(Option<Response>),
    /// Its answer to a read barrier.
    Barrier,
    /// The end of a state check.
    Verdict,
    /// The state to reach this index.
    Index(u64),
    /// A change of this topic or of `more`, or a restore.
    Change {
        topic: Watched,
        watcher: u64,
        more: Vec<(u64, Watched)>,
        restored: Option<u64>,
        rules: RulesId,
    },
    /// The views, which have its reader.
    View,
    /// The load reports of other servers.
    Load(Box<Gathering>),
}

/// A call that was sent.
#[derive(Clone, Copy)]
pub(super) struct Remote {
    pub(super) link: LinkId,
    pub(super) server: ServerId,
    pub(super) sent: Instant,
    pub(super) watch: Watch,
}

/// How a call is watched. A plain timeout will not do: blocking queries take long on a healthy server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Watch {
    /// Most calls return before they are watched at all.
    NotYet,
    /// The server was probed; if it stays silent, the call is given up at this time.
    Probed(Instant),
    /// It is given up when the server loses its leadership, or a client's server its leader.
    Leader,
    /// The server has lost its leadership, and may still report the outcome of a write.
    FormerLeader,
    /// Only the end of the link ends it.
    Link,
}

pub(in crate::agent) struct Task {
    pub(super) id: RequestId,
    pub(in crate::agent) origin: Origin,
    pub(in crate::agent) request: Arc<RpcRequest>,
    pub(in crate::agent) credential: Credential,
    /// What a lookup has found out about its token. It counts for one verdict.
    pub(super) identity: Option<(Key, Identity)>,
    /// It runs here or nowhere.
    pub(in crate::agent) is_pinned: bool,
    pub(super) began: Instant,
    /// How long it keeps trying without a leader, and until when.
    pub(in crate::agent) hold: u64,
    pub(in crate::agent) until: Instant,
    /// Whether `until` was already extended after a failed call.
    pub(super) was_extended: bool,
    /// When it last had to look for a server again.
    pub(super) retried_at: Option<Instant>,
    /// Whether a blocking query has done its waiting.
    pub(super) has_blocked: bool,
    /// A progress report has excepted its current call.
    pub(super) is_listed: bool,
    /// The failover of its prepared query.
    pub(super) search: Option<Box<Search>>,
    /// It is answered from a view.
    pub(super) reader: Option<Box<Reader>>,
    /// The cache headers of its response.
    pub(super) cache: Option<CacheStatus>,
    pub(super) account: Option<Account>,
    pub(super) attempt: u16,
    /// It has passed this agent's rate limit as the reader of a view.
    pub(super) is_charged: bool,
    pub(super) wait: Wait,
}

impl Task {
    /// Starts an attempt, and returns its call number.
    pub(super) fn next_number(&mut self) -> u64 {
        (self.attempt, self.is_listed) = (self.attempt.wrapping_add(1), false);
        self.number()
    }

    pub(super) fn number(&self) -> u64 {
        self.id << ATTEMPT_BITS | u64::from(self.attempt)
    }

    /// The caller's token; empty if there is none.
    pub(super) fn token(&self) -> &str {
        if let Credential::Token(token) = &self.credential { token.expose() } else { "" }
    }

    pub(super) fn secret(&self) -> Secret {
        if let Credential::Token(token) = &self.credential { token.clone() } else { Secret::NONE }
    }

    /// Its read, if it is one of the API.
    pub(super) fn read(&self) -> Option<&Read> {
        match &*self.request {
            RpcRequest::Api(api::Request { operation: Operation::Read(read), .. }) => Some(read),
            _ => None,
        }
    }

    /// Whether it is a subscription for blocking queries alone.
    pub(super) fn serves_watchers(&self) -> bool {
        self.read().and_then(Read::delta_call).is_some_and(|it| !it.is_followed)
    }

    /// Its subscription, if that serves cached reads.
    pub(super) fn followed_call(&self) -> Option<&api::DeltaCall> {
        self.read().and_then(Read::delta_call).filter(|it| it.is_followed)
    }

    /// Whether it waits for the response to a call on this link.
    pub(in crate::agent) fn waits_on(&self, link: LinkId) -> bool {
        matches!(self.wait, Wait::Remote(call) if call.link == link)
    }

    pub(in crate::agent) fn is_blocking(&self) -> bool {
        self.read().is_some_and(|read| read.index > 0)
    }

    /// Whether it may be sent again after its outcome became unknown.
    pub(super) fn is_idempotent(&self) -> bool {
        match &*self.request {
            RpcRequest::Api(request) => request.is_idempotent(),
            RpcRequest::Gossip(call) => call.is_idempotent,
            _ => true,
        }
    }
}

#[derive(Default)]
pub(in crate::agent) struct Tasks {
    waiting: BTreeMap<RequestId, Box<Task>>,
    /// The waiting tasks of other agents, by link and call number.
    pub(in crate::agent) inbound: BTreeMap<(LinkId, u64), RequestId>,
    /// The tasks that wait for a change, and those that wait for an index.
    pub(super) watchers: Watchers<RequestId>,
    pub(super) barriers: BTreeSet<(u64, RequestId)>,
    /// The results of the agent's own requests. They are queued, so that no step calls itself.
    pub(in crate::agent) finished: VecDeque<(Purpose, Result<Response, ClusterError>)>,
    /// The tasks of the views' fetches, by round.
    pub(super) fetches: BTreeMap<u64, RequestId>,
    last: RequestId,
}

impl Tasks {
    pub(in crate::agent) fn next_id(&mut self) -> RequestId {
        self.last += 1;
        self.last
    }

    /// The ids of the waiting tasks that meet a condition.
    pub(in crate::agent) fn select(&self, is_wanted: impl Fn(&Task) -> bool) -> Vec<RequestId> {
        self.waiting.values().filter(|task| is_wanted(task)).map(|task| task.id).collect()
    }

    pub(in crate::agent) fn all(&self) -> impl Iterator<Item = &Task> {
        self.waiting.values().map(Box::as_ref)
    }

    pub(super) fn get(&self, id: RequestId) -> Option<&Task> {
        self.waiting.get(&id).map(Box::as_ref)
    }

    /// Marks the call with this number as excepted by a progress report, and returns who waits for it.
    pub(super) fn mark_listed(&mut self, number: u64) -> Option<&Origin> {
        let task =
            self.waiting.get_mut(&(number >> ATTEMPT_BITS)).filter(|it| it.number() == number)?;
        task.is_listed = true;
        Some(&task.origin)
    }

    /// The waiting task whose current attempt has this call number.
    pub(super) fn by_number(&self, number: u64) -> Option<&Task> {
        let task = self.waiting.get(&(number >> ATTEMPT_BITS))?;
        (task.number() == number).then_some(task)
    }
}

impl Requests<'_> {
    /// Begins a request of the driver. It ends with [`Output::Done`], unless it is cancelled.
    pub(in crate::agent) fn submit_for_driver(
        &mut self,
        request: Arc<RpcRequest>,
        policy: Option<CachePolicy>,
    ) -> RequestId {
        let mut task = self.new_task(Origin::Driver, request);
        if task.credential.is_none() {
            task.credential = self.shared.default_credential(&task.request);
        }
        if !self.shared.knows_servers() {
            // It fails at once, unless this agent has just started and may be about to discover a server.
            task.until = self.shared.started.plus_nanos(task.hold);
        }
        let id = task.id;
        self.choose_view(&mut task, policy);
        self.begin(task);
        id
    }

    /// Sends a request over one link, without retry or failover. It ends with [`Output::Done`].
    pub(in crate::agent) fn call(&mut self, link: LinkId, request: RpcRequest) -> RequestId {
        let mut task = self.new_task(Origin::Driver, Arc::new(request));
        let id = task.id;
        task.is_pinned = true;
        self.send_call(task, link);
        id
    }

    /// Makes a request of the agent's own. It waits for the full timeout even if no server is known.
    pub(in crate::agent) fn submit_own(&mut self, purpose: Purpose, request: RpcRequest) {
        self.submit_as(purpose, request, self.shared.own_credential());
    }

    /// The same with another credential than the agent's.
    pub(in crate::agent) fn submit_as(
        &mut self,
        purpose: Purpose,
        request: RpcRequest,
        credential: Credential,
    ) {
        let mut task = self.new_task(Origin::Own(purpose), Arc::new(request));
        task.credential = credential;
        self.begin(task);
    }

    pub(in crate::agent) fn new_task(
        &mut self,
        origin: Origin,
        request: Arc<RpcRequest>,
    ) -> Box<Task> {
        let (credential, request) = Credential::split(&request);
        let credential = if matches!(origin, Origin::Own(_)) {
            self.shared.own_credential()
        } else {
            credential
        };
        Box::new(Task {
            id: self.tasks.next_id(),
            origin,
            request: Arc::clone(request),
            credential,
            identity: None,
            is_pinned: false,
            began: self.now,
            hold: self.shared.hold(),
            until: self.now.plus_nanos(self.shared.hold()),
            was_extended: false,
            retried_at: None,
            has_blocked: false,
            is_listed: false,
            search: None,
            reader: None,
            cache: None,
            account: None,
            attempt: 0,
            is_charged: false,
            wait: Wait::Retry,
        })
    }

    /// Lets a task wait, at most until `timeout`.
    pub(super) fn park(&mut self, mut task: Box<Task>, wait: Wait, timeout: Instant) {
        if let Origin::Own(Purpose::Fetch(key, round)) = &task.origin {
            let call = if let Wait::Remote(call) = wait {
                Ok((call.link, call.sent))
            } else {
                Err(task.until)
            };
            self.with_views(|views, cx| views.on_route(key, *round, call, cx));
        }
        task.wait = wait;
        self.shared.timers.set(Timer::Task(task.id), timeout);
        if let Origin::Link(link, number) = task.origin {
            self.tasks.inbound.insert((link, number), task.id);
        }
        self.tasks.waiting.insert(task.id, task);
    }

    /// Ends the wait of a task, and returns the task with what it waited for.
    pub(super) fn resume(&mut self, id: RequestId) -> Option<(Box<Task>, Wait)> {
        let mut task = self.tasks.waiting.remove(&id)?;
        self.shared.timers.clear(Timer::Task(id));
        if let Origin::Link(link, number) = task.origin {
            self.tasks.inbound.remove(&(link, number));
        }
        let wait = std::mem::replace(&mut task.wait, Wait::Retry);
        match &wait {
            Wait::Change { topic, watcher, more, .. } => {
                self.tasks.watchers.unwatch(topic, *watcher);
                more.iter()
                    .for_each(|(watcher, topic)| self.tasks.watchers.unwatch(topic, *watcher));
            }
            Wait::View => _ = self.views.take_reader(id),
            Wait::Index(index) => _ = self.tasks.barriers.remove(&(*index, id)),
            _ => {}
        }
        Some((task, wait))
    }

    pub(in crate::agent) fn cancel(&mut self, id: RequestId) {
        if let Some((task, Wait::Remote(remote))) = self.resume(id) {
            self.shared.send(remote.link, Message::Cancel(task.number()));
        }
    }

    pub(in crate::agent) fn on_task_timeout(&mut self, id: RequestId) {
        let Some((task, wait)) = self.resume(id) else { return };
        match wait {
            Wait::Retry | Wait::Load(_) | Wait::View => self.attempt(task),
            Wait::Remote(remote) => self.watch_call(task, remote),
            Wait::Change { .. } => self.end_blocking(task),
            Wait::Index(_) => self.on_failure(task, crate::server::Failed::Unavailable),
            Wait::Identity(key) => self.on_lookup_timeout(task, key),
            Wait::Reset(token) => self.bootstrap_again(task, *token, 0),
            Wait::Proposal(_) | Wait::Acl(_) | Wait::Order(_) | Wait::Barrier | Wait::Verdict => {
                self.on_failure(task, crate::server::Failed::Unknown);
            }
        }
    }

    /// Hands the result of a task to whoever waits for it.
    pub(in crate::agent) fn finish(
        &mut self,
        mut task: Box<Task>,
        mut result: Result<Response, ClusterError>,
    ) {
        if let Some(search) = task.search.take() {
            return self.continue_search(task, search, result);
        }
        if let Origin::Link(link, number) = task.origin {
            if let Some(caller) =
                task.followed_call().and_then(|_| self.shared.links.accepted.get_mut(&link))
                && caller.server == 0
                && task.is_blocking()
                && caller.answered.len() < ANSWERED_MAX
            {
                caller.answered.push(number);
            }
            result = result.or_else(|error| Ok(self.error_response(&task, link, &error).into()));
        }
        if let Ok(response) = &mut result {
            response.cache = task.cache;
        }
        self.meter_result(&mut task, &mut result);
        match task.origin {
            Origin::Driver => self.shared.emit(Output::Done(task.id, result)),
            Origin::Own(purpose) => self.tasks.finished.push_back((purpose, result)),
            Origin::Link(link, number) => {
                self.shared
                    .outputs
                    .extend(result.map(|response| Output::Reply(link, number, response)));
            }
        }
    }
}
