//! Clients that use the whole HTTP API of the servers, in a namespace of their own. `check/api` judges what they see.

#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "each endpoint concerns few kinds of rows and requests"
)]

mod decode;
mod draw;
mod encode;
mod limits;
mod namespace;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use uuid::Uuid;
use uwasa_consul_core::agent::{ClusterError, Response};
use uwasa_consul_core::api;
use uwasa_consul_core::http::{self, Parsed};
use uwasa_consul_core::rpc::RpcRequest;
use uwasa_core::time::{MILLISECOND, SECOND};
use uwasa_sim_engine::fact::api::{ApiCall, Blocking, End, HttpRequest, Mode, Read, Request};
use uwasa_sim_engine::fact::{CallResult, ServerFact};
use uwasa_sim_engine::net::LOOPBACK_DELAY;
use uwasa_sim_scenario::{ApiPart, Nanos, NodeIndex, Servers};

use super::{Io, Outcome, Program, Slot, Timer};
use draw::Draw;
use namespace::Namespace;

/// The final read-back begins this long before the clients stop.
const READ_BACK: Nanos = SECOND;
/// A blocking query has at least this long beyond its wait, so that a late response is seen as one.
const BLOCKING_TIMEOUT_MIN: Nanos = 3 * SECOND;
/// Most bytes of a request's body that a fact keeps.
const BODY_SHOWN: usize = 1_024;

/// The host, the start and the program of each client. Its blocking queries are a second program.
pub(super) fn programs(plan: &Servers) -> Vec<(NodeIndex, Nanos, Box<dyn Program>)> {
    let mut all: Vec<(NodeIndex, Nanos, Box<dyn Program>)> = Vec::new();
    for (group, it) in plan.api.iter().enumerate() {
        let namespace = Arc::new(Mutex::new(Namespace::new(&it.name)));
        for (turn, on) in it.on.iter().enumerate() {
            for watches in std::iter::once(false).chain(it.uses(ApiPart::Blocking).then_some(true))
            {
                let client = ApiClient {
                    group,
                    namespace: Arc::clone(&namespace),
                    watches,
                    reads_back_at: (turn == 0 && !watches)
                        .then(|| it.until.saturating_sub(READ_BACK)),
                    unread: Vec::new(),
                    last: None,
                    pending: None,
                };
                all.push((*on, it.at, Box::new(client)));
            }
        }
    }
    all
}

struct ApiClient {
    /// Its position in the plan's `api`.
    group: usize,
    namespace: Arc<Mutex<Namespace>>,
    /// It makes only blocking queries.
    watches: bool,
    reads_back_at: Option<Nanos>,
    /// The reads that must succeed before it writes again. So an outage leaves few writes with an unknown outcome.
    unread: Vec<Read>,
    last: Option<Arc<ApiCall>>,
    pending: Option<(ApiCall, api::Request)>,
}

impl ApiClient {
    fn namespace(&self) -> MutexGuard<'_, Namespace> {
        self.namespace.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn choose(&self, io: &mut Io<'_>) -> ApiCall {
        let (plan, mut namespace) = (&io.plan.api[self.group], self.namespace());
        let mut draw = Draw { rng: io.rng, plan, namespace: &mut namespace };
        let answered = self.last.as_deref().and_then(|last| Some((last, last.reply()?)));
        let new = |request, mode| ApiCall { mode, ..ApiCall::new(self.group, io.now, request) };
        let mut call = match (self.unread.last(), answered) {
            (_, Some((last, known)))
                if self.watches && (last.blocking.is_none() || draw.percent(50)) =>
            {
                let (index, known, known_began) = (last.index, known.clone(), last.began);
                let blocking = Some(Blocking { index, wait: plan.wait, known, known_began });
                ApiCall { blocking, ..new(last.request.clone(), last.mode) }
            }
            _ if self.watches => new(Request::Read(draw.read()), draw.mode()),
            (Some(read), Some(_)) => new(Request::Read(read.clone()), Mode::Consistent),
            (Some(_), None) if plan.uses(ApiPart::Sessions) && draw.percent(25) => {
                new(Request::Renew(draw.session()), Mode::Default)
            }
            (Some(read), None) => new(Request::Read(read.clone()), draw.mode()),
            _ if plan.uses(ApiPart::Limits) && draw.percent(3) => {
                let (status, http) = limits::draw(draw.rng, &draw.namespace.prefix, io.context);
                return ApiCall { http, ..new(Request::Limit(status), Mode::Default) };
            }
            _ => match draw.request(self.last.as_ref().map(|last| &last.request)) {
                read @ Request::Read(_) => new(read, draw.mode()),
                write => new(write, Mode::Default),
            },
        };
        call.http = namespace.encode(&call);
        call
    }

    fn send(&mut self, mut call: ApiCall, io: &mut Io<'_>) {
        let HttpRequest { method, target, body } = &call.http;
        let mut id = || Uuid::from_u64_pair(io.rng.next_u64(), io.rng.next_u64());
        let request = http::Request { method, target, body: body.clone() };
        let parsed = http::parse(&request, io.context, None, &mut id);
        if body.len() > BODY_SHOWN {
            call.http.body = Bytes::from(format!("({} bytes)", body.len()));
        }
        match parsed {
            Parsed::Servers(request) => {
                let timeout = io.plan.api[self.group].timeout;
                let timeout = call.blocking.as_ref().map_or(timeout, |it| {
                    timeout.max(BLOCKING_TIMEOUT_MIN).saturating_add(it.wait + it.wait / 16)
                });
                io.send(Slot::Main, Ok(RpcRequest::Api(request.clone())), timeout);
                self.pending = Some((call, request));
            }
            Parsed::Response(response) => self.finish(call, &response, io),
            _ => self.finish(call, &http::Response::text(501, "not routed to the servers"), io),
        }
    }

    fn finish(&mut self, mut call: ApiCall, response: &http::Response, io: &mut Io<'_>) {
        self.namespace().decode(&mut call, response);
        self.namespace().learn(&call);
        let is_current = call.reply().is_some() && !call.is_stale();
        if is_current && matches!(call.request, Request::Read(_)) {
            self.unread.pop();
        }
        let has_more = is_current && !self.unread.is_empty();
        // A read that follows a write at once tests the most.
        let hurries = has_more || (is_current && call.request.writes() && io.rng.below(3) == 0);
        self.report(call, io);
        self.pause(if hurries { MILLISECOND } else { io.plan.api[self.group].every }, io);
    }

    fn report(&mut self, call: ApiCall, io: &mut Io<'_>) {
        if call.request.writes() && call.end == End::Unknown {
            self.unread = draw::whole_state(&io.plan.api[self.group]);
        }
        let call = Arc::new(call);
        self.last = Some(Arc::clone(&call));
        io.emit(ServerFact::Api(call));
    }

    fn pause(&self, every: Nanos, io: &mut Io<'_>) {
        match self.reads_back_at {
            Some(at) if at < io.now.saturating_add(every.saturating_mul(2)) => {
                io.set(Timer::Next, at)
            }
            _ => io.pause(every),
        }
    }
}

impl Program for ApiClient {
    fn wake(&mut self, _: Timer, io: &mut Io<'_>) {
        let plan = &io.plan.api[self.group];
        if self.reads_back_at.take_if(|at| *at <= io.now).is_some() {
            self.unread = draw::whole_state(plan);
        }
        if io.now < plan.until {
            let call = self.choose(io);
            self.send(call, io);
        }
    }

    fn receive(&mut self, _: Slot, result: Result<Response, ClusterError>, io: &mut Io<'_>) {
        let Some((call, request)) = self.pending.take() else { return };
        let reply =
            result.and_then(|it| it.render().into_reply().ok_or(ClusterError::UnexpectedResponse));
        let response = http::respond(&request, reply.unwrap_or_else(|error| (&error).into()));
        self.finish(call, &response, io);
    }

    /// No response has come.
    fn observe(&mut self, _: Slot, outcome: Outcome, io: &mut Io<'_>) {
        let Some((mut call, _)) = self.pending.take() else { return };
        // The connection was refused.
        if matches!(outcome, Err(CallResult::NoAgent)) && io.now - call.began <= LOOPBACK_DELAY {
            call.end = End::Failed;
        }
        self.report(call, io);
        self.pause(io.plan.api[self.group].every, io);
    }

    fn interrupt(&mut self, _: bool, io: &mut Io<'_>) {
        if let Some((call, _)) = self.pending.take() {
            self.report(call, io);
        }
    }
}
