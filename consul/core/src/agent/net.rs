//! Single servers and clients with ACLs on, in virtual time. Messages take no time.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use uuid::Uuid;
use uwasa_core::time::{Instant, SECOND};

use crate::acl::DefaultPolicy;
use crate::agent::{
    Agent, ClusterError, Input, LinkId, Member, MemberStatus, Output, RequestId, Response,
    Settings, WanMember,
};
use crate::api::{Reply, RequestContext};
use crate::cache_sizes::CacheSizes;
use crate::entry::Peer;
use crate::http::{self, Parsed, TokenKind};
use crate::local::{Caller, Local};
use crate::rpc::{Message, ResolveCall, RpcRequest};
use crate::server;
use crate::storage::{Files as _, MemoryFiles};

pub(super) const ROOT: &str = "11111111-1111-4111-8111-111111111111";
/// The server and the client of `dc1`, and the server of `dc2`.
pub(super) const PRIMARY: u8 = 0;
pub(super) const CLIENT: u8 = 1;
pub(super) const SECONDARY: u8 = 2;

type End = (u8, LinkId);

pub(super) struct Net {
    /// The data directories of the agents that have one.
    pub(super) disks: BTreeMap<u8, MemoryFiles>,
    /// The servers that find `raft/raft.db` at their next start.
    pub(super) consul_logs: BTreeSet<u8>,
    pub(super) now: Instant,
    agents: BTreeMap<u8, Agent>,
    memory: u64,
    links: BTreeMap<End, End>,
    pub(super) isolated: BTreeSet<u8>,
    pub(super) done: BTreeMap<(u8, RequestId), Result<Response, ClusterError>>,
    /// All frames from and to the client.
    pub(super) calls: Vec<u8>,
    pub(super) replies: Vec<u8>,
    /// The server whose deltas never leave its render queue.
    pub(super) stalled: Option<u8>,
}

fn address(n: u8) -> IpAddr {
    [192, 0, 2, n].into()
}

fn node_id(n: u8) -> String {
    Uuid::from_u128(u128::from(n) + 1).to_string()
}

pub(super) fn context(n: u8) -> RequestContext {
    RequestContext {
        datacenter: if n == SECONDARY { "dc2" } else { "dc1" }.into(),
        node: format!("n{n}"),
        pretty: false,
        value_bytes_max: 1 << 10,
        txn_bytes_max: 1 << 16,
        session_ttl_min: 0,
        remote_scripts: false,
        output_max: 100,
    }
}

impl Net {
    pub(super) fn new() -> Self {
        Self::with_memory(u64::MAX)
    }

    pub(super) fn with_memory(memory: u64) -> Self {
        let mut net = Self {
            memory,
            disks: BTreeMap::new(),
            consul_logs: BTreeSet::new(),
            now: Instant::ZERO,
            agents: BTreeMap::new(),
            links: BTreeMap::new(),
            isolated: BTreeSet::new(),
            done: BTreeMap::new(),
            calls: Vec::new(),
            replies: Vec::new(),
            stalled: None,
        };
        [PRIMARY, CLIENT, SECONDARY].into_iter().for_each(|n| net.start(n));
        net
    }

    pub(super) fn restart_with_memory(&mut self, n: u8, memory: u64) {
        self.memory = memory;
        self.isolate(n);
        self.isolated.remove(&n);
        self.start(n);
    }

    /// Starts an agent. It has no state, unless it has a disk.
    pub(super) fn start(&mut self, n: u8) {
        let (name, now) = (context(n).node, self.now);
        let mut settings = Settings::new(context(n), node_id(n), address(n));
        let peer = Peer { node_id: node_id(n), name: name.clone(), votes: true };
        settings.server =
            (n != CLIENT).then(|| server::Settings::new(peer, 1, Duration::from_secs(1)));
        settings.memory = self.memory;
        settings.caches = CacheSizes::within(self.memory, n != CLIENT);
        settings.awaits_restore = self.consul_logs.contains(&n);
        let acl = &mut settings.acl;
        (acl.is_enabled, acl.default_policy) = (true, DefaultPolicy::Deny);
        (acl.primary, acl.initial_management) = ("dc1".into(), ROOT.into());
        acl.tokens =
            [TokenKind::Agent, TokenKind::Replication].map(|kind| (kind, ROOT.into())).into();
        let mut seed = [n; 32];
        seed[..8].copy_from_slice(&now.as_nanos().to_le_bytes());
        let files = self.disks.get(&n).map(MemoryFiles::shared);
        let mut agent =
            Agent::open(settings, Local::new(&name, seed, 0), files, seed, now).unwrap();
        let lan = (0..3).filter(|it| context(*it).datacenter == context(n).datacenter).map(|it| {
            Arc::new(Member::new(
                &context(it).node,
                address(it),
                MemberStatus::Alive,
                &node_id(it),
                (it != CLIENT).then_some(8300),
            ))
        });
        agent.handle(Input::Members(lan.collect()), now);
        if n != CLIENT {
            let wan = [PRIMARY, SECONDARY].map(|it| {
                let RequestContext { node, datacenter, .. } = context(it);
                WanMember::new(
                    &format!("{node}.{datacenter}"),
                    &datacenter,
                    (address(it), 8302).into(),
                    8300,
                    MemberStatus::Alive,
                )
            });
            agent.handle(Input::WanMembers(wan.into()), now);
        }
        agent.start(now);
        self.agents.insert(n, agent);
        self.pass(3);
    }

    pub(super) fn agent(&mut self, n: u8) -> &mut Agent {
        self.agents.get_mut(&n).unwrap()
    }

    pub(super) fn input(&mut self, n: u8, input: Input) {
        let now = self.now;
        self.agent(n).handle(input, now);
    }

    pub(super) fn isolate(&mut self, n: u8) {
        self.isolated.insert(n);
        let (cut, kept) = std::mem::take(&mut self.links)
            .into_iter()
            .partition(|(one, other)| one.0 == n || other.0 == n);
        self.links = kept;
        cut.into_keys().for_each(|(at, link)| self.input(at, Input::Closed(link)));
    }

    fn dial(&mut self, (from, link): End, to: IpAddr) {
        let is_reached = |n: &u8| {
            address(*n) == to && !self.isolated.contains(n) && !self.isolated.contains(&from)
        };
        let Some(to) = self.agents.keys().copied().find(is_reached) else {
            return self.input(from, Input::Closed(link));
        };
        let (sent, peer, now) =
            (self.agent(from).hello_for(link), self.agent(to).hello().clone(), self.now);
        let accepted = self.agent(to).accept(&peer, sent.clone(), now);
        self.links.extend([((from, link), (to, accepted)), ((to, accepted), (from, link))]);
        self.input(from, Input::Connected { link, sent, peer });
    }

    fn transmit(&mut self, from: End, message: Message) {
        if let Some(&(to, link)) = self.links.get(&from) {
            if from.0 == CLIENT {
                message.encode(&mut self.calls);
            } else if to == CLIENT {
                message.encode(&mut self.replies);
            }
            self.input(to, Input::Message(link, message));
        }
    }

    /// Carries out one output, or else fires the next timer. `false`: there is none before `until`.
    fn step(&mut self, until: Instant) -> bool {
        match self.agents.iter_mut().find_map(|(n, agent)| Some((*n, agent.next_output()?))) {
            Some((n, Output::Dial(link, to))) => self.dial((n, link), to.ip()),
            Some((n, Output::Send(link, message))) => self.transmit((n, link), message),
            Some((n, Output::Reply(.., it))) if self.stalled == Some(n) && it.is_delta() => {}
            Some((n, Output::Reply(link, call, response))) => {
                self.transmit((n, link), Message::Reply(call, response.render()))
            }
            Some((n, Output::Done(id, result))) => _ = self.done.insert((n, id), result),
            Some((n, Output::Disk(job))) => self.input(n, Input::Disk(job.run())),
            Some((n, Output::Save(name, content))) => {
                self.disks.get(&n).inspect(|it| it.replace(name, content.as_bytes()).unwrap());
            }
            Some(_) => {}
            None => {
                let next =
                    self.agents.iter().filter_map(|(n, agent)| Some((agent.deadline()?, *n))).min();
                let Some((due, n)) = next.filter(|(due, _)| *due <= until) else { return false };
                self.now = self.now.max(due);
                self.input(n, Input::Timeout);
            }
        }
        true
    }

    pub(super) fn pass(&mut self, seconds: u64) {
        let until = self.now.plus_nanos(seconds * SECOND);
        while self.step(until) {}
        self.now = until;
    }

    pub(super) fn submit(
        &mut self,
        n: u8,
        token: &str,
        request: RpcRequest,
    ) -> Result<Response, ClusterError> {
        let now = self.now;
        let id = self.agent(n).submit(RpcRequest::with_token(request, &token.into()), now);
        self.result(n, id)
    }

    pub(super) fn result(&mut self, n: u8, id: RequestId) -> Result<Response, ClusterError> {
        let now = self.now;
        while !self.done.contains_key(&(n, id)) {
            assert!(self.step(now.plus_nanos(60 * SECOND)));
        }
        self.done.remove(&(n, id)).unwrap()
    }

    /// The status and body of a write.
    pub(super) fn put(&mut self, n: u8, token: &str, path: &str, body: &Value) -> (u16, Value) {
        let method = if path == "query" { "POST" } else { "PUT" };
        let request =
            http::Request { method, target: &format!("/v1/{path}"), body: body.to_string().into() };
        let response = match http::parse_with_acls(&request, &context(n), None, &mut Uuid::nil) {
            Parsed::Servers(request) => self
                .submit(n, token, RpcRequest::Api(request))
                .map(|it| it.render().into_reply().unwrap().into()),
            Parsed::Local(call) => {
                self.submit(n, token, RpcRequest::Resolve(ResolveCall::for_agent())).map(|it| {
                    let (caller, now) =
                        (Caller::new(it.authorizer().unwrap(), token.into()), self.now);
                    self.agent(n)
                        .with_local(now, |local| local.as_caller(caller, |local| call(local, now)))
                })
            }
            Parsed::Response(response) => Ok(response),
            Parsed::Agent { .. } => panic!("{path} needs a driver"),
        };
        let http::Response { status, body, .. } =
            response.unwrap_or_else(|error| Reply::from(&error).into());
        (
            status,
            serde_json::from_slice(&body).unwrap_or_else(|_| String::from_utf8_lossy(&body).into()),
        )
    }

    pub(super) fn ok(&mut self, n: u8, token: &str, path: &str, body: &Value) -> Value {
        let (status, answer) = self.put(n, token, path, body);
        assert_eq!(status, 200, "{path}: {answer}");
        answer
    }

    /// Creates a token with a policy of this name, and returns its secret.
    pub(super) fn token(&mut self, name: &str, rules: &str) -> String {
        self.ok(PRIMARY, ROOT, "acl/policy", &json!({"Name": name, "Rules": rules}));
        let token = self.ok(PRIMARY, ROOT, "acl/token", &json!({"Policies": [{"Name": name}]}));
        token["SecretID"].as_str().unwrap().to_owned()
    }

    pub(super) fn set_rules(&mut self, name: &str, rules: &str) {
        let id = self.agent(PRIMARY).view().store.acls().policies.named(name).unwrap().object.id;
        self.ok(PRIMARY, ROOT, &format!("acl/policy/{id}"), &json!({"Name": name, "Rules": rules}));
    }
}
