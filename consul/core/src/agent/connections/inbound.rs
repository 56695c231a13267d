//! The links that other agents have dialled. Only server endpoints are served, under this server's own configuration.
//!
//! Any holder of a client certificate can call, so a caller's claims about limits and permissions are ignored.

use std::sync::Arc;

use uwasa_core::time::MILLISECOND;

use super::{Connections, claims};
use crate::agent::io::{ClusterError, LinkId, Output};
use crate::agent::requests::{Origin, Task};
use crate::agent::shared::{Caller, ELECTION_GRACE, former_servers};
use crate::entry::Change;
use crate::mutant::Mutant;
use crate::rpc::{BackupCall, Credential, Hello, Message, Progress, RpcRequest, RpcResponse};
use crate::store::restore;
use crate::{api, server};

/// How often a server of another datacenter is sent a sign of life while its pings wait behind a long frame.
const PROGRESS_INTERVAL: u64 = 100 * MILLISECOND;

/// Whether agents originate this kind of change. All others must arrive as API requests, which are validated.
fn is_of_agents(change: &Change) -> bool {
    matches!(change, Change::Register(_) | Change::Deregister(_) | Change::Coordinates(_))
}

impl Connections<'_> {
    pub(in crate::agent) fn on_accepted(&mut self, sent: &Hello, mut peer: Hello) -> LinkId {
        self.announce_leaderless();
        self.follow_consul_servers(&peer);
        let foreign = peer.is_foreign(&self.shared.datacenter).then_some(self.now);
        if foreign.is_some() {
            // Whatever it takes this server for, it has no part in Raft here.
            peer.id = 0;
        }
        let link = self.shared.links.new_id();
        let meter = self.requests.load.meter_for(&peer, &self.shared.datacenter);
        self.shared.links.accepted.insert(
            link,
            Caller {
                name: peer.name.clone(),
                has_called: false,
                server: peer.id,
                place: peer.place,
                foreign,
                meter,
                answered: Vec::new(),
                former_servers: former_servers(&peer).filter(|_| foreign.is_none()),
            },
        );
        if *sent != self.shared.hello {
            self.shared.send(link, Message::Hello(self.shared.hello.clone()));
        }
        if peer.id == 0 {
            self.shared.send(link, Message::Leaderless(self.shared.links.is_leaderless));
        } else {
            self.meet_caller(peer);
            self.shared.send_report(link);
        }
        link
    }

    /// Sends a new greeting to the other servers and to the clients, which learn the cluster id from it.
    pub(in crate::agent) fn set_hello(&mut self, hello: Hello) {
        if hello.id != self.shared.hello.id || hello.is_stranger_to(self.shared.hello.cluster) {
            self.reconnect();
        }
        let (datacenter, acl) = (self.shared.datacenter.to_string(), self.shared.gate.policy());
        let (awaits_restore, origin) = (self.shared.lacks_restore(), self.origin_for(&hello));
        let origin = origin.cloned().map(Box::new);
        let consul_servers = self.shared.awaited.released.clone();
        let named_consul_servers = self.shared.awaited.named.clone();
        let hello = Hello { datacenter, acl, awaits_restore, origin, ..hello };
        let hello = Hello { consul_servers, named_consul_servers, ..hello };
        // Servers act on the greetings of a move, so an older one must not be the last on any of their links.
        let is_for_all = hello.halted_at.or(self.shared.hello.halted_at).is_some();
        let callers =
            self.shared.links.accepted.iter().filter(|(_, it)| it.server == 0 || is_for_all);
        let dialled = self.shared.links.all_open().map(|(link, _)| link);
        let links = dialled.chain(callers.map(|(link, _)| *link));
        self.shared
            .outputs
            .extend(links.map(|link| Output::Send(link, Message::Hello(hello.clone()))));
        self.shared.hello = hello;
    }

    /// Takes the servers of Consul that a caller's greeting names, and passes them on to the other servers.
    fn follow_consul_servers(&mut self, peer: &Hello) {
        if !peer.consul_servers.is_empty() || !peer.named_consul_servers.is_empty() {
            self.shared.learn_consul_servers(peer);
            self.review_hello();
        }
    }

    /// Ends the wait for the data of the server of Consul with this name, and tells the servers.
    pub(in crate::agent) fn release_consul_server(&mut self, name: &str) {
        if !self.shared.release_consul_server(name) {
            return;
        }
        if self.shared.is_server() {
            self.review_hello();
        } else {
            self.shared.name_consul_servers();
            // A server reads only the first greeting on a client's link.
            if !self.shared.consul.are_used {
                self.reconnect();
            }
        }
    }

    /// On a server: sends a new greeting if the published state, gossip or another greeting has outdated the last one.
    pub(in crate::agent) fn review_hello(&mut self) {
        if !self.shared.is_server() {
            return;
        }
        self.shared.review_awaited();
        if self.shared.hello.awaits_restore != self.shared.lacks_restore()
            || self.shared.hello.consul_servers != self.shared.awaited.released
            || self.shared.hello.named_consul_servers != self.shared.awaited.named
            || self.shared.hello.origin.as_deref() != self.origin_for(&self.shared.hello)
        {
            self.set_hello(self.shared.hello.clone());
        }
    }

    /// The [`Hello::origin`] of this server when it has this greeting. A backup from before a move is one of its own cluster.
    fn origin_for(&self, hello: &Hello) -> Option<&restore::Origin> {
        let is_own = |id| hello.cluster == Some(id) || hello.succeeds(Some(id));
        self.shared.view.store.origin(&self.shared.datacenter, is_own)
    }

    /// Tells the clients whether this server reaches a leader, if that has changed.
    pub(in crate::agent) fn announce_leaderless(&mut self) {
        let status = &self.shared.view.status;
        let is_leaderless =
            !status.leader.is_some_and(|id| id == status.id || self.shared.links.to(id).is_some());
        if std::mem::replace(&mut self.shared.links.is_leaderless, is_leaderless) != is_leaderless {
            let clients =
                self.shared.links.accepted.iter().filter(|(_, caller)| caller.server == 0);
            self.shared.outputs.extend(
                clients.map(|(link, _)| Output::Send(*link, Message::Leaderless(is_leaderless))),
            );
        }
    }

    pub(super) fn on_caller_gone(&mut self, link: LinkId) {
        self.shared.links.accepted.remove(&link);
        let calls = self.requests.tasks.inbound.range((link, 0)..=(link, u64::MAX));
        for id in calls.map(|(_, id)| *id).collect::<Vec<_>>() {
            self.requests().cancel(id);
        }
    }

    pub(in crate::agent) fn on_receiving(&mut self, link: LinkId) {
        self.shared.links.heard(link);
        self.shared.wan.heard(link);
        if let Some(Caller { foreign: Some(told), .. }) = self.shared.links.accepted.get_mut(&link)
            && self.now.nanos_since(*told) >= PROGRESS_INTERVAL
        {
            *told = self.now;
            self.shared.send(link, Message::Pong(0));
        }
    }

    pub(super) fn on_inbound(&mut self, link: LinkId, message: Message) {
        let Some(caller) = self.shared.links.accepted.get_mut(&link) else { return };
        caller.has_called |= matches!(message, Message::Call(..));
        let Caller { server: from, place, foreign, .. } = *caller;
        match message {
            Message::Raft(_) if self.shared.links.holders.is_taken(from, place) => {}
            Message::Raft(bytes) if from != 0 => {
                self.shared.tell_server(server::Input::Raft(from, bytes))
            }
            Message::Bootstrap(message) if from != 0 => {
                self.shared.tell_server(server::Input::Bootstrap(from, message));
            }
            Message::Hello(hello) if from != 0 && hello.id == from => {
                self.follow_consul_servers(&hello);
                self.meet_caller(hello);
            }
            Message::Call(number, request, is_forwarded) => {
                let mut task = self.requests().new_task(Origin::Link(link, number), request);
                task.is_pinned = is_forwarded;
                if from == 0 && task.credential == Credential::Server {
                    task.credential = Credential::default();
                }
                if foreign.is_some() && !self.admits_foreign(&mut task) {
                    return self.requests().finish(task, Err(ClusterError::NoPath));
                }
                if foreign.is_some() || (from == 0 && matches!(*task.request, RpcRequest::Api(_))) {
                    // The caller has other servers to ask.
                    task.hold = task.hold.min(ELECTION_GRACE);
                    task.until = self.now.plus_nanos(task.hold);
                }
                match self.refusal(&task.request).or_else(|| self.false_claim(&task.request)) {
                    Some(refusal) => self.requests().finish(task, Ok(refusal.into())),
                    None => self.requests().begin(task),
                }
            }
            Message::Ping(time) => {
                let answered = std::mem::take(&mut caller.answered);
                let report = self.requests().report_progress(link, answered);
                if report != Progress::default()
                    && !self.shared.settings.mutant.is(Mutant::ViewBehindSlowDownloads)
                {
                    self.shared.send(link, Message::Progress(Box::new(report)));
                }
                self.shared.send(link, Message::Pong(time));
            }
            Message::Cancel(number) => {
                if let Some(&id) = self.requests.tasks.inbound.get(&(link, number)) {
                    self.requests().cancel(id);
                }
            }
            _ => {}
        }
    }

    /// A request from another datacenter must name this one. It is never passed on to a third.
    fn admits_foreign(&self, task: &mut Task) -> bool {
        if self.shared.settings.mutant.is(Mutant::TrustsWanAddress)
            && let RpcRequest::Api(request) = Arc::make_mut(&mut task.request)
        {
            request.datacenter = self.shared.datacenter.to_string();
        }
        task.request.datacenter() == &*self.shared.datacenter
    }

    /// The response to a request of another agent that this server does not accept.
    fn refusal(&self, request: &RpcRequest) -> Option<RpcResponse> {
        let refuse = |text: &str| Some(RpcResponse::Done(Err(text.to_owned())));
        let limit = self.shared.settings.body_max;
        let too_large = || {
            api::Error::TooLarge(format!(
                "the body is larger than the server's limit of {limit} bytes"
            ))
        };
        match request {
            RpcRequest::Api(request) => {
                // The limits are those of the datacenter that carries it out.
                let is_local = api::is_local(&request.datacenter, &self.shared.datacenter);
                let error = is_local
                    .then(|| request.validate(&self.shared.settings.context).err())
                    .flatten();
                let error = error.or_else(|| (request.body_bytes > limit).then(too_large));
                error.map(|error| RpcResponse::Api(error.into()))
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
        let error = claims::verify(request, &self.shared.settings.context).err()?;
        Some(match request {
            RpcRequest::Api(_) => RpcResponse::Api(error.into()),
            _ => RpcResponse::Done(Err(error.to_string())),
        })
    }
}
