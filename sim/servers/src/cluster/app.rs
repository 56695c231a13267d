//! Applications: they send real requests to the agent of their host. This module gives them timers and requests; what each
//! kind does with them is in its own file.

mod api;
pub(super) mod cached;
pub(super) mod dns;
mod keys;
mod lock;
mod lookup;
mod open_loop;
mod remote;
mod tokens;

use bytes::Bytes;
use uuid::Uuid;
use uwasa_consul_core::agent::{ClusterError, Input, RequestId, Response};
use uwasa_consul_core::api::{Body, RequestContext};
use uwasa_consul_core::http::{self, Parsed};
use uwasa_consul_core::rpc::{RpcRequest, RpcResponse};
use uwasa_core::rng::Rng;
use uwasa_sim_engine::fact::{CacheUse, CallResult, HostState, RemoteCall, ServerFact};
use uwasa_sim_engine::net::LOOPBACK_DELAY;
use uwasa_sim_scenario::{Nanos, NodeIndex, ReadMode, Servers, Verb};

use super::host::{Caller, Task};
use super::ledger::Ledger;
use super::{CLIENT_STREAMS, Cluster, Event, Facts};

/// A client has at most one request in each slot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Slot {
    Main,
    /// The renewals of a session.
    Renewal,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Timer {
    /// The next request of the main slot.
    Next,
    /// The next deadline of a lock, such as a renewal.
    Renew,
    /// The end of the work under a lock.
    Done,
    MainTimeout,
    RenewalTimeout,
}

impl Timer {
    const ALL: [Self; 5] =
        [Self::Next, Self::Renew, Self::Done, Self::MainTimeout, Self::RenewalTimeout];
}

impl Slot {
    const fn timeout(self) -> Timer {
        match self {
            Self::Main => Timer::MainTimeout,
            Self::Renewal => Timer::RenewalTimeout,
        }
    }
}

/// A successful response.
struct Answer {
    /// The body, or the DNS message; `None`: HTTP 404.
    body: Option<Bytes>,
    /// `X-Consul-Index`.
    index: u64,
    cache: Option<CacheUse>,
}

/// How a request has ended. The error is never [`CallResult::Ok`].
type Outcome = Result<Answer, CallResult>;

fn outcome(result: Result<Response, ClusterError>) -> Outcome {
    let failed = |error: &dyn std::fmt::Display| CallResult::Error(error.to_string());
    let response = result.map_err(|error| failed(&error))?;
    let (cache, response) = (cached::use_in(&response), response.render());
    if let RpcResponse::Dns(body) = response {
        return Ok(Answer { body, index: 0, cache });
    }
    if let RpcResponse::Done(Err(error)) = &response {
        return Err(failed(error));
    }
    let reply = response.into_reply().ok_or_else(|| failed(&ClusterError::UnexpectedResponse))?;
    let body = match reply.result {
        Ok(Body::Json(body) | Body::Value(body)) => Some(body),
        Ok(_) | Err(uwasa_consul_core::api::Error::NotFound(_)) => None,
        Err(error) => return Err(failed(&error)),
    };
    Ok(Answer { body, index: reply.read.map_or(0, |(index, _)| index), cache })
}

/// What a kind of application does.
trait Program: Send {
    /// One of its own timers has fired.
    fn wake(&mut self, timer: Timer, io: &mut Io<'_>);
    fn observe(&mut self, slot: Slot, outcome: Outcome, io: &mut Io<'_>);
    /// The agent has responded.
    fn receive(&mut self, slot: Slot, result: Result<Response, ClusterError>, io: &mut Io<'_>) {
        self.observe(slot, outcome(result), io);
    }
    /// It stops and forgets all. `is_off`: its host has lost power; otherwise the run is over.
    fn interrupt(&mut self, is_off: bool, io: &mut Io<'_>);
}

enum Effect {
    Send(Slot, Box<RpcRequest>, Nanos),
    /// The agent rejects the request before it runs.
    Fail(Slot, CallResult),
    Cancel(Slot),
    Set(Timer, Nanos),
    /// A request to another datacenter is over.
    Report(RemoteCall),
}

/// What a program sees and does during one step.
struct Io<'a> {
    now: Nanos,
    client: u32,
    host: NodeIndex,
    plan: &'a Servers,
    context: &'a RequestContext,
    rng: &'a mut Rng,
    ledger: &'a mut Ledger,
    facts: &'a mut Facts,
    effects: &'a mut Vec<Effect>,
}

impl Io<'_> {
    fn emit(&mut self, fact: ServerFact) {
        self.facts.emit(self.host, fact);
    }

    /// Parses an HTTP request as the agent does.
    fn parse(&mut self, method: &str, target: &str, body: Bytes) -> Result<RpcRequest, CallResult> {
        let mut id = || Uuid::from_u64_pair(self.rng.next_u64(), self.rng.next_u64());
        let parse = if self.plan.tokens.is_empty() { http::parse } else { http::parse_with_acls };
        match parse(&http::Request { method, target, body }, self.context, None, &mut id) {
            Parsed::Servers(request) => Ok(RpcRequest::Api(request)),
            Parsed::Response(it) => {
                Err(CallResult::Error(String::from_utf8_lossy(&it.body).into()))
            }
            Parsed::Local(_) | Parsed::Agent { .. } => {
                Err(CallResult::Error("the request is not one for the servers".into()))
            }
        }
    }

    fn send(&mut self, slot: Slot, request: Result<RpcRequest, CallResult>, timeout: Nanos) {
        self.effects.push(match request {
            Ok(request) => Effect::Send(slot, Box::new(request), timeout),
            Err(error) => Effect::Fail(slot, error),
        });
    }

    fn http(&mut self, slot: Slot, method: &str, target: &str, body: Bytes, timeout: Nanos) {
        let request = self.parse(method, target, body);
        self.send(slot, request, timeout);
    }

    fn cancel(&mut self, slot: Slot) {
        self.effects.push(Effect::Cancel(slot));
    }

    /// Sets a timer to this time; [`Nanos::MAX`] clears it.
    fn set(&mut self, timer: Timer, at: Nanos) {
        self.effects.push(Effect::Set(timer, at));
    }

    /// Sets [`Timer::Next`] to about `every` from now. Clients that began together do not stay together.
    fn pause(&mut self, every: Nanos) {
        let pause = every / 2 + self.rng.below(every.saturating_add(1));
        self.set(Timer::Next, self.now.saturating_add(pause.max(1)));
    }

    /// The path of a key.
    fn kv(&self, key: u32) -> String {
        format!("/v1/kv/{}", http::target::encode(self.ledger.key(key).as_bytes(), false))
    }
}

/// The query parameter of a consistency mode.
const fn mode_parameter(mode: ReadMode) -> &'static str {
    match mode {
        ReadMode::Default => "",
        ReadMode::Consistent => "&consistent",
        ReadMode::Stale => "&stale",
    }
}

/// A timer whose event stays in the queue when it is set later, which saves an event for each request.
#[derive(Clone, Copy)]
struct Alarm {
    due: Nanos,
    /// Its earliest event in the queue.
    queued: Nanos,
}

/// The request in a slot.
#[derive(Default)]
struct Pending {
    /// Changes with each request, and when one ends.
    ticket: u64,
    is_open: bool,
    /// The agent's name for it, once it has taken it.
    id: Option<RequestId>,
    /// Its timer reports this, instead of a timeout.
    failure: Option<CallResult>,
}

pub(super) struct Client {
    pub(super) on: NodeIndex,
    starts: Nanos,
    rng: Rng,
    program: Box<dyn Program>,
    alarms: [Alarm; 5],
    slots: [Pending; 2],
    /// Kept for its allocation.
    effects: Vec<Effect>,
}

/// All clients of a plan: those of keys, then those that look up, then those that ask other datacenters,
/// then those of tokens, then those of the whole API.
pub(super) fn clients(plan: &Servers, key: [u8; 32]) -> Vec<Client> {
    let mut programs: Vec<(NodeIndex, Nanos, Box<dyn Program>)> = Vec::new();
    for (group, it) in plan.clients.iter().enumerate() {
        for on in &it.on {
            programs.push((
                *on,
                it.at,
                match it.verb {
                    Verb::Lock { ttl, hold } => Box::new(lock::Locker::new(group, ttl, hold)),
                    Verb::Put | Verb::Swap | Verb::Read { .. } => {
                        Box::new(keys::KeyUser::new(group))
                    }
                },
            ));
        }
    }
    for (group, it) in plan.lookups.iter().enumerate() {
        for (turn, on) in it.on.iter().enumerate() {
            programs.push((*on, it.at, lookup::program(group, it, turn)));
        }
    }
    for (group, it) in plan.remote.iter().enumerate() {
        for on in &it.on {
            programs.push((*on, it.at, Box::new(remote::RemoteClient::new(group))));
        }
    }
    for (group, it) in plan.tokens.iter().enumerate() {
        for on in &it.on {
            programs.push((*on, it.at, Box::new(tokens::TokenClient::new(group, it))));
        }
    }
    let mut connections = plan.connections().into_iter();
    programs.extend(api::programs(plan));
    let client = |(number, (on, starts, program))| Client {
        on,
        starts,
        rng: Rng::from_seed_stream(key, CLIENT_STREAMS + number),
        program: open_loop::paced(program, connections.next()),
        alarms: [Alarm { due: Nanos::MAX, queued: Nanos::MAX }; 5],
        slots: Default::default(),
        effects: Vec::new(),
    };
    (0_u64..).zip(programs).map(client).collect()
}

impl Cluster {
    /// Runs one step of a client's program, and carries out its effects.
    fn drive(&mut self, client: u32, step: impl FnOnce(&mut dyn Program, &mut Io<'_>)) {
        let it = &mut self.clients[client as usize];
        let (host, now, mut effects) = (it.on, self.facts.now, std::mem::take(&mut it.effects));
        let machine = &self.hosts[host as usize];
        let mut io = Io {
            now,
            client,
            host,
            plan: &self.plan,
            context: &machine.context,
            rng: &mut it.rng,
            ledger: &mut self.ledger,
            facts: &mut self.facts,
            effects: &mut effects,
        };
        step(it.program.as_mut(), &mut io);
        for effect in effects.drain(..) {
            match effect {
                Effect::Send(slot, ..) if self.hosts[host as usize].process.is_none() => {
                    self.fail(client, slot, CallResult::NoAgent);
                }
                Effect::Send(slot, request, timeout) => {
                    self.end_request(client, slot);
                    let pending = &mut self.clients[client as usize].slots[slot as usize];
                    pending.is_open = true;
                    let caller = Caller::Client { client, slot, ticket: pending.ticket };
                    self.set_alarm(client, slot.timeout(), now.saturating_add(timeout));
                    self.give(host, Task::Submit(caller, request));
                }
                Effect::Fail(slot, failure) => self.fail(client, slot, failure),
                Effect::Cancel(slot) => self.end_request(client, slot),
                Effect::Set(timer, at) => self.set_alarm(client, timer, at),
                Effect::Report(call) => {
                    if let Some(gateway) = &mut self.gateway {
                        gateway.calls.push(call);
                    }
                }
            }
        }
        self.clients[client as usize].effects = effects;
    }

    /// The request of a slot fails in a moment.
    fn fail(&mut self, client: u32, slot: Slot, failure: CallResult) {
        self.end_request(client, slot);
        self.clients[client as usize].slots[slot as usize].failure = Some(failure);
        self.set_alarm(client, slot.timeout(), self.facts.now + LOOPBACK_DELAY);
    }

    /// Frees a slot, and cancels its request if the agent still works on it.
    fn end_request(&mut self, client: u32, slot: Slot) {
        let it = &mut self.clients[client as usize];
        it.alarms[slot.timeout() as usize].due = Nanos::MAX;
        let (host, pending) = (it.on, &mut it.slots[slot as usize]);
        let id = pending.id;
        *pending = Pending { ticket: pending.ticket + 1, ..Pending::default() };
        if let Some(id) = id
            && self.process(host).is_some_and(|it| it.callers.remove(&id).is_some())
        {
            self.give(host, Task::Input(Input::Cancel(id)));
        }
    }

    fn set_alarm(&mut self, client: u32, timer: Timer, due: Nanos) {
        let alarm = &mut self.clients[client as usize].alarms[timer as usize];
        alarm.due = due.max(self.facts.now);
        if alarm.due < alarm.queued {
            alarm.queued = alarm.due;
            self.queue.push(alarm.due, Event::Client(client, timer));
        }
    }

    pub(super) fn ring(&mut self, client: u32, timer: Timer) {
        let it = &mut self.clients[client as usize];
        let alarm = &mut it.alarms[timer as usize];
        if alarm.queued != self.facts.now {
            return;
        }
        alarm.queued = Nanos::MAX;
        if self.hosts[it.on as usize].state == HostState::Paused {
            return;
        }
        let due = std::mem::replace(&mut alarm.due, Nanos::MAX);
        if due > self.facts.now {
            return self.set_alarm(client, timer, due);
        }
        let Some(slot) = [Slot::Main, Slot::Renewal].into_iter().find(|it| it.timeout() == timer)
        else {
            return self.drive(client, |program, io| program.wake(timer, io));
        };
        let failure = it.slots[slot as usize].failure.take().unwrap_or(CallResult::Timeout);
        self.end_request(client, slot);
        self.drive(client, |program, io| program.observe(slot, Err(failure), io));
    }

    /// Whether a client still waits for a request that the agent has not taken yet.
    pub(super) fn is_awaited(&self, caller: Caller) -> bool {
        match caller {
            Caller::Client { client, slot, ticket } => {
                self.clients[client as usize].slots[slot as usize].ticket == ticket
            }
            Caller::Transfer { .. }
            | Caller::Command(_)
            | Caller::Provision
            | Caller::Certificate(_) => true,
            Caller::Operator { index, attempt } => {
                self.operators[index as usize].attempt == attempt
            }
        }
    }

    pub(super) fn submitted(&mut self, caller: Caller, id: RequestId) {
        if let Caller::Client { client, slot, .. } = caller {
            self.clients[client as usize].slots[slot as usize].id = Some(id);
        }
    }

    pub(super) fn respond(
        &mut self,
        client: u32,
        slot: Slot,
        result: Result<Response, ClusterError>,
    ) {
        self.clients[client as usize].slots[slot as usize].id = None;
        self.end_request(client, slot);
        self.drive(client, |program, io| program.receive(slot, result, io));
    }

    /// The applications of a host follow its new state.
    pub(super) fn follow_clients(&mut self, host: NodeIndex, before: HostState) {
        let state = self.hosts[host as usize].state;
        for client in self.hosts[host as usize].clients.clone() {
            if state == HostState::Off {
                self.interrupt(client, true);
                continue;
            }
            if before == HostState::Off {
                self.set_alarm(client, Timer::Next, self.clients[client as usize].starts);
            }
            for slot in [Slot::Main, Slot::Renewal] {
                if state == HostState::Down
                    && self.clients[client as usize].slots[slot as usize].is_open
                {
                    self.fail(client, slot, CallResult::NoAgent);
                }
            }
            for timer in Timer::ALL.into_iter().filter(|_| before == HostState::Paused) {
                self.set_alarm(
                    client,
                    timer,
                    self.clients[client as usize].alarms[timer as usize].due,
                );
            }
        }
    }

    fn interrupt(&mut self, client: u32, is_off: bool) {
        self.drive(client, |program, io| program.interrupt(is_off, io));
        let it = &mut self.clients[client as usize];
        it.alarms.iter_mut().for_each(|alarm| alarm.due = Nanos::MAX);
        for pending in &mut it.slots {
            *pending = Pending { ticket: pending.ticket + 1, ..Pending::default() };
        }
    }

    /// The run is over.
    pub(super) fn interrupt_clients(&mut self) {
        (0..).take(self.clients.len()).for_each(|client| self.interrupt(client, false));
    }
}
