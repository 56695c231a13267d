//! The links that other agents have dialled. Only server endpoints are served, under this server's own configuration.
//!
//! Any holder of a client certificate can call, so a caller's claims about limits and permissions are ignored.

use std::sync::Arc;

use uwasa_core::time::{Instant, MILLISECOND};

use super::links::{Caller, ELECTION_GRACE};
use super::task::{Origin, Task};
use super::{Agent, ClusterError, LinkId, Output, claims, progress};
use crate::api::{self, RequestContext};
use crate::entry::Change;
use crate::http::{self, Parsed};
use crate::mutant::Mutant;
use crate::rpc::{
    BackupCall, Credential, Hello, Message, Progress, RpcRequest, RpcResponse, Screen,
};
use crate::server;
use crate::store::restore;

/// How often a server of another datacenter is sent a sign of life while its pings wait behind a long frame.
const PROGRESS_INTERVAL: u64 = 100 * MILLISECOND;

/// Whether agents originate this kind of change. All others must arrive as API requests, which are validated.
fn is_of_agents(change: &Change) -> bool {
    matches!(
        change,
        Change::Register(_) | Change::Deregister(_) | Change::Coordinates(_) | Change::Restore(_)
    )
}

impl Agent {
    /// Adds a link that another agent has dialled, after the greetings. `sent` is the greeting of this agent.
    pub fn accept(&mut self, sent: &Hello, mut peer: Hello, now: Instant) -> LinkId {
        self.now = now;
        self.announce_leaderless();
        let foreign = peer.is_foreign(&self.datacenter).then_some(now);
        if foreign.is_some() {
            // Whatever it takes this server for, it has no part in Raft here.
            peer.id = 0;
        }
        let (link, can_fail_over) = (self.links.new_id(), peer.can_fail_over());
        let meter = self.meter_for(&peer);
        self.links.accepted.insert(
            link,
            Caller {
                name: peer.name.clone(),
                has_called: false,
                server: peer.id,
                place: peer.place,
                can_fail_over,
                caches_tokens: peer.id == 0 && peer.knows_acls(),
                foreign,
                meter,
                answered: Vec::new(),
            },
        );
        if *sent != self.hello {
            self.send(link, Message::Hello(self.hello.clone()));
        }
        if can_fail_over {
            self.send(link, Message::Leaderless(self.links.is_leaderless));
        }
        if peer.id != 0 {
            self.meet_caller(peer);
        }
        self.settle();
        link
    }

    /// What judges the frames of a link before they are decoded; `None` if its peer is a server of this cluster, or was dialled.
    #[doc(hidden)]
    #[must_use]
    pub fn screen(&self, link: LinkId) -> Option<Screen> {
        (self.links.accepted.get(&link)?.server == 0).then(|| Screen::new(self.settings.body_max))
    }

    /// Sends a new greeting to the other servers and to the clients, which learn the cluster id from it.
    pub(super) fn set_hello(&mut self, hello: Hello) {
        if hello.id != self.hello.id || hello.is_stranger_to(self.hello.cluster) {
            self.reconnect();
        }
        let (datacenter, acl) = (self.datacenter.to_string(), self.acl.gate.policy());
        let (awaits_restore, origin) = (self.lacks_restore(), self.origin_for(&hello));
        let origin = origin.cloned().map(Box::new);
        let hello = Hello { datacenter, acl, awaits_restore, origin, ..hello };
        // Servers act on the greetings of a move, so an older one must not be the last on any of their links.
        let is_for_all = hello.halted_at.or(self.hello.halted_at).is_some();
        let callers = self.links.accepted.iter().filter(|(_, it)| it.server == 0 || is_for_all);
        let links =
            self.links.all_open().map(|(link, _)| link).chain(callers.map(|(link, _)| *link));
        self.outputs.extend(links.map(|link| Output::Send(link, Message::Hello(hello.clone()))));
        self.hello = hello;
    }

    /// The [`Hello::origin`] of this server when it has this greeting. A backup from before a move is one of its own cluster.
    pub(super) fn origin_for(&self, hello: &Hello) -> Option<&restore::Origin> {
        let is_own = |id| hello.cluster == Some(id) || hello.succeeds(Some(id));
        self.view.store.origin(&self.datacenter, is_own)
    }

    /// Tells the clients whether this server reaches a leader, if that has changed.
    pub(super) fn announce_leaderless(&mut self) {
        let status = &self.view.status;
        let is_leaderless =
            !status.leader.is_some_and(|id| id == status.id || self.links.to(id).is_some());
        if std::mem::replace(&mut self.links.is_leaderless, is_leaderless) != is_leaderless {
            let clients = self.links.accepted.iter().filter(|(_, caller)| caller.can_fail_over);
            self.outputs.extend(
                clients.map(|(link, _)| Output::Send(*link, Message::Leaderless(is_leaderless))),
            );
        }
    }

    pub(super) fn on_caller_gone(&mut self, link: LinkId) {
        self.links.accepted.remove(&link);
        let calls = self.tasks.inbound.range((link, 0)..=(link, u64::MAX));
        for id in calls.map(|(_, id)| *id).collect::<Vec<_>>() {
            self.cancel(id);
        }
    }

    pub(super) fn on_receiving(&mut self, link: LinkId) {
        self.links.heard(link);
        self.wan.heard(link);
        if let Some(Caller { foreign: Some(told), .. }) = self.links.accepted.get_mut(&link)
            && self.now.nanos_since(*told) >= PROGRESS_INTERVAL
        {
            *told = self.now;
            self.send(link, Message::Pong(0));
        }
    }

    pub(super) fn on_inbound(&mut self, link: LinkId, message: Message) {
        let Some(caller) = self.links.accepted.get_mut(&link) else { return };
        caller.has_called |= matches!(message, Message::Call(..));
        let Caller { server: from, place, can_fail_over, foreign, .. } = *caller;
        match message {
            Message::Raft(_) if self.links.holders.is_taken(from, place) => {}
            Message::Raft(bytes) if from != 0 => self.tell_server(server::Input::Raft(from, bytes)),
            Message::Bootstrap(message) if from != 0 => {
                self.tell_server(server::Input::Bootstrap(from, message));
            }
            Message::Hello(hello) if from != 0 && hello.id == from => {
                self.meet_caller(hello);
            }
            Message::Call(number, request, is_forwarded) => {
                let mut task = self.new_task(Origin::Link(link, number), request);
                task.is_pinned = is_forwarded;
                if from == 0 && task.credential == Credential::Server {
                    task.credential = Credential::default();
                }
                if foreign.is_some() && !self.admits_foreign(&mut task) {
                    return self.finish(task, Err(ClusterError::NoPath));
                }
                if foreign.is_some()
                    || (can_fail_over
                        && matches!(*task.request, RpcRequest::Api(_) | RpcRequest::Http(_)))
                {
                    // The caller has other servers to ask.
                    task.hold = task.hold.min(ELECTION_GRACE);
                    task.until = self.now.plus_nanos(task.hold);
                }
                match self.refusal(&task.request).or_else(|| self.false_claim(&task.request)) {
                    Some(refusal) => self.finish(task, Ok(refusal.into())),
                    None => self.begin(task),
                }
            }
            Message::Ping(time) => {
                let answered =
                    self.links.accepted.get_mut(&link).map(|it| std::mem::take(&mut it.answered));
                let report = progress::report(self, link, answered.unwrap_or_default());
                if report != Progress::default()
                    && !self.settings.mutant.is(Mutant::ViewBehindSlowDownloads)
                {
                    self.send(link, Message::Progress(Box::new(report)));
                }
                self.send(link, Message::Pong(time));
            }
            Message::Cancel(number) => {
                if let Some(&id) = self.tasks.inbound.get(&(link, number)) {
                    self.cancel(id);
                }
            }
            _ => {}
        }
    }

    /// A request from another datacenter must name this one. It is never passed on to a third.
    fn admits_foreign(&self, task: &mut Task) -> bool {
        if self.settings.mutant.is(Mutant::TrustsWanAddress)
            && let RpcRequest::Api(request) = Arc::make_mut(&mut task.request)
        {
            request.datacenter = self.datacenter.to_string();
        }
        task.request.datacenter() == &*self.datacenter
    }

    /// The response to a request of another agent that this server does not accept.
    fn refusal(&self, request: &RpcRequest) -> Option<RpcResponse> {
        let refuse = |text: &str| Some(RpcResponse::Done(Err(text.to_owned())));
        let limit = self.settings.body_max;
        let too_large = || {
            api::Error::TooLarge(format!(
                "the body is larger than the server's limit of {limit} bytes"
            ))
        };
        match request {
            RpcRequest::Api(request) => {
                // The limits are those of the datacenter that carries it out.
                let is_local = api::is_local(&request.datacenter, &self.datacenter);
                let error =
                    is_local.then(|| request.validate(&self.settings.context).err()).flatten();
                let error = error.or_else(|| (request.body_bytes > limit).then(too_large));
                error.map(|error| RpcResponse::Api(error.into()))
            }
            RpcRequest::Http(raw) if raw.body.len() > limit => {
                Some(http::Response::from(too_large()).into())
            }
            RpcRequest::Apply(change) | RpcRequest::Sync(change, _) if !is_of_agents(change) => {
                refuse("agents make no such change: use the HTTP API")
            }
            RpcRequest::Acl(_) => refuse("agents make no such change: use the HTTP API"),
            RpcRequest::Gossip(_) => refuse("this server takes no calls for its gossip pools"),
            RpcRequest::Backup(BackupCall::Open { .. } | BackupCall::Read(_))
            | RpcRequest::RemoteBackup(_, BackupCall::Open { .. } | BackupCall::Read(_)) => {
                refuse("this server streams no backups")
            }
            _ => None,
        }
    }

    fn false_claim(&self, request: &RpcRequest) -> Option<RpcResponse> {
        let error = claims::verify(request, &self.settings.context).err()?;
        Some(match request {
            RpcRequest::Api(_) => RpcResponse::Api(error.into()),
            RpcRequest::Http(_) => http::Response::from(error).into(),
            _ => RpcResponse::Done(Err(error.to_string())),
        })
    }

    /// Parses a raw HTTP request, which comes from an older agent or goes to an older server. `None`: that has ended it.
    pub(super) fn parse_raw(&mut self, mut task: Box<Task>) -> Option<Box<Task>> {
        let request = Arc::clone(&task.request);
        let RpcRequest::Http(raw) = &*request else { return Some(task) };
        if let Some(token) =
            http::tokens(&raw.target, |_| None).next().filter(|_| task.credential.is_none())
        {
            task.credential = Credential::Token(token);
        }
        // The caller's node is the default for sessions and for `?near=_agent`.
        let (node, pretty) = (raw.context.node.clone(), raw.context.pretty);
        let context = RequestContext { node, pretty, ..self.settings.context.clone() };
        let response = match http::parse(&raw.request(), &context, None, &mut || self.new_id()) {
            Parsed::Response(response) => response,
            Parsed::Servers(parsed) => {
                (task.request, task.raw) = (Arc::new(RpcRequest::Api(parsed)), Some(request));
                return Some(task);
            }
            // An older server makes a backup in one piece.
            Parsed::Agent { request: http::AgentRequest::Save { stale }, .. }
                if matches!(task.origin, Origin::Driver) =>
            {
                (task.request, task.raw) =
                    (Arc::new(RpcRequest::Backup(BackupCall::Open { stale })), Some(request));
                return Some(task);
            }
            _ => http::Response::text(
                403,
                "the server port serves no agent endpoints: use this agent's HTTP API",
            ),
        };
        self.finish(task, Ok(RpcResponse::from(response).into()));
        None
    }

    /// How an error travels back to the agent that has asked.
    pub(super) fn error_response(
        &self,
        task: &Task,
        link: LinkId,
        error: &ClusterError,
    ) -> RpcResponse {
        let can_fail_over =
            self.links.accepted.get(&link).is_some_and(|caller| caller.can_fail_over);
        // Agents recognize this error by its exact text, and have the reason from the greeting or from `Message::Obstacle`.
        let has_reason =
            matches!(error, ClusterError::ServerWaits(_) | ClusterError::Obstructed(_));
        let error = if has_reason { &ClusterError::NoLeader } else { error };
        let tries_elsewhere = error.is_unavailable() && (task.is_pinned || can_fail_over);
        match &*task.request {
            _ if error.is_outdated() => RpcResponse::Outdated,
            // A view keeps its rows as in any outage.
            _ if matches!(error, ClusterError::AwaitsRestore) && task.followed_call().is_some() => {
                RpcResponse::NotLeader
            }
            RpcRequest::Api(_) if tries_elsewhere => RpcResponse::NotLeader,
            RpcRequest::Api(_) => RpcResponse::Api(error.into()),
            _ if matches!(
                error,
                ClusterError::NoPath
                    | ClusterError::Unreachable
                    | ClusterError::Denied(_)
                    | ClusterError::NotPrimary
                    | ClusterError::AwaitsRestore
            ) =>
            {
                RpcResponse::Done(Err(error.to_string()))
            }
            RpcRequest::Apply(_) | RpcRequest::Sync(..)
                if task.is_pinned && error.is_unavailable() =>
            {
                RpcResponse::NotLeader
            }
            RpcRequest::Backup(_) | RpcRequest::RemoteBackup(..) if error.is_unavailable() => {
                RpcResponse::NotLeader
            }
            RpcRequest::Apply(_)
            | RpcRequest::Sync(..)
            | RpcRequest::Backup(_)
            | RpcRequest::RemoteBackup(..) => RpcResponse::Done(Err(error.to_string())),
            _ => RpcResponse::NotLeader,
        }
    }
}
