//! What the rest of the agent asks of the driver, and the handle that asks.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::net::{TcpListener, UdpSocket};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};
use tracing::Level;
use uwasa_core::collections::CollectTree as _;
use uwasa_core::command::{Command, JoinFailure, OpError, QueryParams, Reply};
use uwasa_core::config::{Config, Identity};
use uwasa_core::coordinate::Coordinate;
use uwasa_core::internal;
use uwasa_core::io::{Control, Cx, Input, OpId, StreamInput};
use uwasa_core::keyring::Keyring;
use uwasa_core::node::Info;
use uwasa_core::why::Explanation;

use super::flight::{Flight, FlightFile};
use super::narrate::Narrator;
use super::streams::{StreamEvent, Streams, words};
use super::why::{Question, unix_nanos};
use super::{Driver, Ended, Family, Flow, PathFault, describe};
use crate::event::{AgentEvent, Member, QueryId, QueryRecord};
use crate::filter::Filter;

/// Records of one query that may wait for the caller; further ones are dropped and counted.
const RECORDS: usize = 512;

/// One request. Every one is answered, unless the driver ends first.
#[derive(Debug)]
pub enum Request {
    Command {
        command: Command,
        reply: oneshot::Sender<Result<Reply, OpError>>,
    },
    Join {
        seeds: Vec<SocketAddr>,
        replay: bool,
        reply: oneshot::Sender<JoinAnswer>,
    },
    Query {
        params: QueryParams,
        reply: oneshot::Sender<Result<Records, OpError>>,
    },
    Members(oneshot::Sender<Vec<Member>>),
    Local(oneshot::Sender<Option<Member>>),
    /// The node's figures, and the own record.
    Info(oneshot::Sender<(Info, Option<Member>)>),
    /// The node's figures, and how many members have each status.
    Census(oneshot::Sender<(Info, BTreeMap<&'static str, usize>)>),
    Coordinate {
        name: String,
        reply: oneshot::Sender<Option<Coordinate>>,
    },
    Subscribe {
        subscriber: Subscriber,
        reply: oneshot::Sender<()>,
    },
    /// The node is to be reached at another address, by other sockets if they are given.
    Move {
        addr: SocketAddr,
        sockets: Option<(std::net::UdpSocket, std::net::TcpListener)>,
        reply: oneshot::Sender<io::Result<()>>,
    },
    Stop(oneshot::Sender<()>),
}

/// What waits in the driver's queue: a request of the public API, or one that only this crate makes.
#[derive(Debug)]
pub(super) enum Call {
    Request(Request),
    TimeToAnswer { query: QueryId, reply: oneshot::Sender<Duration> },
    Keyring(oneshot::Sender<Keyring>),
    Why(Question, oneshot::Sender<Option<Explanation>>),
    Record(Box<FlightFile>),
    Message { to: String, payload: bytes::Bytes },
    ChangeTag { name: String, value: Option<String>, reply: oneshot::Sender<Result<(), OpError>> },
    Flush { begins: bool, reply: oneshot::Sender<(usize, bool)> },
    RejoinSeeds { seeds: Vec<SocketAddr>, replay: bool, reply: oneshot::Sender<JoinAnswer> },
    Unanswered(oneshot::Sender<BTreeMap<String, String>>),
    MassFailure(oneshot::Sender<super::mass_failure::Lost>),
    Dialing(oneshot::Sender<BTreeMap<SocketAddr, String>>),
    TestPath { name: String, reply: oneshot::Sender<Option<watch::Receiver<PathFault>>> },
}

/// What comes of a query.
pub(crate) type Records = mpsc::Receiver<QueryRecord>;

/// How many seeds answered, and for each one that did not, why, in Go's words.
#[derive(Debug, Default)]
pub struct JoinAnswer {
    pub contacted: u32,
    pub failures: Vec<(SocketAddr, String)>,
    /// The join was refused as a whole.
    pub refused: Option<OpError>,
}

/// Somebody who hears events.
#[derive(Debug)]
pub struct Subscriber {
    pub filters: Vec<Filter>,
    pub label: String,
    pub events: mpsc::Sender<Arc<AgentEvent>>,
}

/// Who waits for a command.
#[derive(Debug)]
pub(super) enum Pending {
    Command(oneshot::Sender<Result<Reply, OpError>>),
    Join(oneshot::Sender<JoinAnswer>),
    Query(Asked),
}

/// A query under way.
#[derive(Debug)]
pub(super) struct Asked {
    records: mpsc::Sender<QueryRecord>,
    /// Room for the last record, which is never dropped.
    last: mpsc::OwnedPermit<QueryRecord>,
    /// Until the query is accepted: who waits for that, and what they get.
    waiting: Option<(oneshot::Sender<Result<Records, OpError>>, Records)>,
}

impl Asked {
    fn accept(&mut self) {
        if let Some((reply, records)) = self.waiting.take() {
            let _ = reply.send(Ok(records));
        }
    }
}

/// The way to the driver. Clones lead to the same one.
#[derive(Clone, Debug)]
pub struct Handle {
    pub name: Arc<str>,
    pub config: Arc<Config>,
    pub addr: SocketAddr,
    pub bind_port: u16,
    pub(super) requests: mpsc::Sender<Call>,
    ended: watch::Receiver<Option<Ended>>,
    left: Arc<AtomicBool>,
    inputs: Arc<AtomicU64>,
}

impl Handle {
    pub(super) fn new(
        me: &Identity,
        config: Arc<Config>,
        requests: mpsc::Sender<Call>,
        ended: watch::Receiver<Option<Ended>>,
    ) -> Self {
        Self {
            name: (&*me.name).into(),
            config,
            addr: SocketAddr::new(me.addr, me.port),
            bind_port: me.bind_port,
            requests,
            ended,
            left: Arc::default(),
            inputs: Arc::default(),
        }
    }

    /// Sends a request and waits for its answer; `None` once the driver has ended.
    pub async fn ask<T>(&self, request: impl FnOnce(oneshot::Sender<T>) -> Request) -> Option<T> {
        self.call(|reply| Call::Request(request(reply))).await
    }

    /// How long a query can still be answered; zero if it is over or answered.
    pub async fn time_to_answer(&self, query: QueryId) -> Duration {
        self.call(|reply| Call::TimeToAnswer { query, reply }).await.unwrap_or_default()
    }

    pub async fn keyring(&self) -> Option<Keyring> {
        self.call(Call::Keyring).await
    }

    pub async fn why(&self, question: Question) -> Option<Explanation> {
        self.call(|reply| Call::Why(question, reply)).await.flatten()
    }

    pub async fn rejoin_seeds(&self, seeds: Vec<SocketAddr>, replay: bool) -> JoinAnswer {
        self.call(|reply| Call::RejoinSeeds { seeds, replay, reply }).await.unwrap_or_default()
    }

    pub async fn unanswered(&self) -> BTreeMap<String, String> {
        self.call(Call::Unanswered).await.unwrap_or_default()
    }

    pub async fn mass_failure(&self) -> super::mass_failure::Lost {
        self.call(Call::MassFailure).await.unwrap_or_default()
    }

    pub async fn dialing(&self) -> BTreeMap<SocketAddr, String> {
        self.call(Call::Dialing).await.unwrap_or_default()
    }

    pub fn record(&self, file: FlightFile) {
        // It is the first request, so the queue has room.
        let _ = self.requests.try_send(Call::Record(Box::new(file)));
    }

    pub(super) async fn call<T>(&self, call: impl FnOnce(oneshot::Sender<T>) -> Call) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(call(reply)).await.ok()?;
        answer.await.ok()
    }

    /// Hands a command to the node and waits until it is done.
    pub async fn command(&self, command: Command) -> Result<Reply, OpError> {
        let leaves = command == Command::Leave;
        let answer = self.ask(|reply| Request::Command { command, reply }).await;
        let answer = answer.unwrap_or(Err(OpError::ShutDown));
        if leaves && answer.is_ok() {
            self.left.store(true, Ordering::Relaxed);
        }
        answer
    }

    /// How much the node has been given so far.
    pub fn inputs(&self) -> u64 {
        self.inputs.load(Ordering::Relaxed)
    }

    /// The node is about to be given something. Counted before, so that a subscriber that gets what follows sees it counted.
    pub(super) fn count_input(&self) {
        self.inputs.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether the driver has ended.
    pub fn has_ended(&self) -> bool {
        self.ended.borrow().is_some()
    }

    /// Whether the node has left.
    pub fn has_left(&self) -> bool {
        self.left.load(Ordering::Relaxed)
    }

    /// Waits until the driver ends, and tells how.
    pub async fn ended(&self) -> Ended {
        let mut ended = self.ended.clone();
        // A driver that is gone without a word was dropped with its runtime.
        let how = ended.wait_for(Option::is_some).await.ok().and_then(|how| *how);
        how.unwrap_or(Ended::Stopped)
    }
}

/// Hands an event to all who want it. A subscriber with too many waiting misses this one, which is counted, and logged as long
/// as there is not too much to complain about.
pub(super) fn publish(
    subscribers: &mut Vec<Subscriber>,
    event: AgentEvent,
    narrator: &mut Narrator,
) {
    let event = Arc::new(event);
    subscribers.retain(|subscriber| {
        if !subscriber.filters.iter().any(|filter| filter.matches(&event)) {
            return !subscriber.events.is_closed();
        }
        match subscriber.events.try_send(Arc::clone(&event)) {
            Ok(()) => true,
            Err(TrySendError::Full(_)) => {
                metrics::counter!("agent.events.dropped").increment(1);
                if narrator.peer_errors.may_log(Level::WARN) {
                    tracing::warn!(target: "agent.ipc", "Dropping event to {}", subscriber.label);
                }
                true
            }
            Err(TrySendError::Closed(_)) => false,
        }
    });
}

/// Hands a record to the caller of the query.
pub(super) fn record(pending: &BTreeMap<u64, Pending>, op: u64, record: QueryRecord) {
    if let Some(Pending::Query(asked)) = pending.get(&op)
        && let Err(TrySendError::Full(_)) = asked.records.try_send(record)
    {
        metrics::counter!("agent.query.dropped").increment(1);
    }
}

/// A command is done. The caller may have gone away; it was carried out all the same.
pub(super) fn done(pending: Pending, result: Result<Reply, OpError>, streams: &mut Streams) {
    match pending {
        Pending::Command(reply) => drop(reply.send(result)),
        Pending::Join(reply) => drop(reply.send(join_answer(result, streams))),
        Pending::Query(mut asked) => match result {
            Ok(_) => {
                asked.accept();
                asked.last.send(QueryRecord::Done);
            }
            Err(error) => {
                if let Some((reply, _)) = asked.waiting {
                    let _ = reply.send(Err(error));
                }
            }
        },
    }
}

fn join_answer(result: Result<Reply, OpError>, streams: &mut Streams) -> JoinAnswer {
    match result {
        Ok(Reply::Joined { contacted }) => JoinAnswer { contacted, ..JoinAnswer::default() },
        Err(OpError::JoinFailed { failures }) => {
            let told = |(seed, failure)| (seed, failure_text(seed, failure, streams));
            JoinAnswer {
                failures: failures.into_iter().map(told).collect(),
                ..JoinAnswer::default()
            }
        }
        Ok(_) => JoinAnswer::default(),
        Err(error) => JoinAnswer { refused: Some(error), ..JoinAnswer::default() },
    }
}

/// Why a seed does not count, in Go's words; `streams` knows what the system said.
fn failure_text(seed: SocketAddr, failure: JoinFailure, streams: &mut Streams) -> String {
    let trouble = streams.take_trouble(seed);
    let trouble = trouble.unwrap_or_else(|| format!("dial tcp {seed}: i/o timeout"));
    match words(&failure, Some(trouble)) {
        text if failure == JoinFailure::Incompatible => format!("{text} from={seed}"),
        text => text,
    }
}

impl Driver {
    pub(super) fn on_call(&mut self, call: Call) -> Flow {
        match call {
            Call::Request(request) => self.on_request(request),
            Call::Keyring(reply) => answer(reply, self.node.keyring().clone()),
            Call::Why(question, reply) => {
                self.explain(&question, reply);
                Flow::On
            }
            Call::RejoinSeeds { seeds, replay, reply } => self.rejoin_seeds(&seeds, replay, reply),
            Call::Unanswered(reply) => {
                let members =
                    self.unanswered.iter().filter_map(|id| self.node.member(*id, &self.pool));
                answer(
                    reply,
                    members
                        .map(|it| (it.name.to_owned(), it.profile.socket_addr().to_string()))
                        .collect_tree(),
                )
            }
            Call::MassFailure(reply) => answer(reply, self.mass_failure()),
            Call::Dialing(reply) => answer(reply, self.dialing()),
            Call::TestPath { name, reply } => {
                let (test, flow) = self.test_path(&name);
                let _ = reply.send(test);
                flow
            }
            Call::Message { to, payload } => {
                self.feed(Input::Control(Control::SendMessage { to: &to, payload: &payload }))
            }
            Call::ChangeTag { name, value, reply } => {
                self.change_tag(&name, value.as_deref(), reply)
            }
            Call::Flush { begins, reply } => answer(reply, self.flush(begins)),
            Call::Record(file) => {
                let flight = self.flight.insert(Box::new(Flight::new(*file)));
                flight.recorder.begin(&self.node, &self.pool, unix_nanos(self.origin));
                Flow::On
            }
            Call::TimeToAnswer { query, reply } => {
                let deadline = self.node.answer_deadline(query).map_or(0, |at| at.as_nanos());
                answer(reply, Duration::from_nanos(deadline.saturating_sub(self.now().as_nanos())))
            }
        }
    }

    fn on_request(&mut self, request: Request) -> Flow {
        match request {
            Request::Command { command, reply } => self.command(command, Pending::Command(reply)).1,
            Request::Join { seeds, replay, reply } => {
                let command = Command::Join { seeds, replay_events: replay };
                self.command(command, Pending::Join(reply)).1
            }
            Request::Query { params, reply } => self.on_query(params, reply),
            Request::Members(reply) => answer(reply, self.members()),
            Request::Local(reply) => answer(reply, self.local()),
            Request::Info(reply) => answer(reply, (self.node.info(), self.local())),
            Request::Census(reply) => answer(reply, (self.node.info(), self.statuses())),
            Request::Coordinate { name, reply } => {
                let id = self.pool.find(&name);
                answer(reply, id.and_then(|id| self.node.coordinate(id)))
            }
            Request::Subscribe { subscriber, reply } => {
                // Those who have gone are found by events otherwise, and it may be long until the next one.
                self.subscribers.retain(|known| !known.events.is_closed());
                self.subscribers.push(subscriber);
                answer(reply, ())
            }
            Request::Move { addr, sockets, reply } => self.move_to(addr, sockets, reply),
            Request::Stop(reply) => {
                drop(reply);
                Flow::End(Ended::Stopped)
            }
        }
    }

    pub(super) fn command(&mut self, command: Command, pending: Pending) -> (u64, Flow) {
        self.ops += 1;
        let op = self.ops;
        self.pending.insert(op, pending);
        (op, self.feed(Input::Command { op: OpId(op), command }))
    }

    fn on_query(
        &mut self,
        params: QueryParams,
        reply: oneshot::Sender<Result<Records, OpError>>,
    ) -> Flow {
        let (sender, records) = mpsc::channel(RECORDS + 1);
        let Ok(last) = sender.clone().try_reserve_owned() else {
            unreachable!("the queue is new and its other end is here")
        };
        let asked = Asked { records: sender, last, waiting: Some((reply, records)) };
        let (op, flow) = self.command(Command::Query(params), Pending::Query(asked));
        if let Some(Pending::Query(asked)) = self.pending.get_mut(&op) {
            asked.accept();
        }
        flow
    }

    pub(super) fn on_stream_event(&mut self, event: StreamEvent, buffer: &mut [u8]) -> Flow {
        match event {
            StreamEvent::Accepted { stream, from } => {
                if self.narrator.peer_errors.may_log(Level::DEBUG) {
                    tracing::debug!(target: "memberlist", "Stream connection from={from}");
                }
                self.narrator.counters.tcp_accept.increment(1);
                let id = self.streams.accept(stream, from);
                self.feed(Input::Stream { id, event: StreamInput::Accepted { from } })
            }
            StreamEvent::Connected { id, local } => {
                self.narrator.counters.tcp_connect.increment(1);
                self.streams.connected(id, local);
                self.feed(Input::Stream { id, event: StreamInput::Connected })
            }
            StreamEvent::Detached { id, stream } => {
                self.streams.attach(id, stream);
                Flow::On
            }
            StreamEvent::Ready { id } => self.serve_link(id, buffer),
            StreamEvent::Data { id, bytes } => {
                self.feed(Input::Stream { id, event: StreamInput::Data(&bytes) })
            }
            StreamEvent::Finished { id } => {
                self.feed(Input::Stream { id, event: StreamInput::Finished })
            }
            StreamEvent::Failed { id, error } => {
                let failure = self.streams.failed(id, &error);
                self.feed(Input::Stream { id, event: StreamInput::Failed(failure) })
            }
            StreamEvent::Gone { id } => {
                self.streams.gone(id);
                Flow::On
            }
        }
    }

    pub(super) fn on_disk_failure(&mut self, error: &io::Error) {
        if let Some(disk) = &mut self.disk {
            disk.write_failed(error);
        }
    }

    fn move_to(
        &mut self,
        addr: SocketAddr,
        sockets: Option<(std::net::UdpSocket, std::net::TcpListener)>,
        reply: oneshot::Sender<io::Result<()>>,
    ) -> Flow {
        if let Some(sockets) = sockets
            && let Err(error) = self.listen_on(sockets.0, sockets.1)
        {
            return answer(reply, Err(error));
        }
        self.narrator.own = addr;
        let _ = reply.send(Ok(()));
        self.feed(Input::Control(Control::MoveTo(addr)))
    }

    /// How many own events and messages a flush still waits for, and whether it helps to wait.
    fn flush(&mut self, begins: bool) -> (usize, bool) {
        if begins {
            self.tell(Control::BeginFlush);
        }
        internal::unflushed(&mut self.node)
    }

    fn listen_on(
        &mut self,
        udp: std::net::UdpSocket,
        tcp: std::net::TcpListener,
    ) -> io::Result<()> {
        let udp = UdpSocket::from_std(udp)?;
        self.streams.listen_on(TcpListener::from_std(tcp)?);
        (self.family, self.udp) = (Family::of(&udp)?, udp);
        Ok(())
    }

    fn members(&self) -> Vec<Member> {
        self.node.members(&self.pool).map(|m| describe(m.name, m.profile, Some(m.status))).collect()
    }

    fn statuses(&self) -> BTreeMap<&'static str, usize> {
        let mut statuses = BTreeMap::new();
        for member in self.node.members(&self.pool) {
            *statuses.entry(member.status.as_str()).or_default() += 1;
        }
        statuses
    }

    /// The own record; it exists as long as the node does.
    fn local(&self) -> Option<Member> {
        let own = self.node.member(self.node.id(), &self.pool)?;
        Some(describe(own.name, own.profile, Some(own.status)))
    }

    /// Ends node, snapshot and streams; requests that still wait are refused.
    pub(super) async fn shut_down(mut self, how: Ended) {
        // What still waits to be told is lost with the agent, as in Serf.
        self.subscribers.clear();
        let now = self.now();
        self.own.count_input();
        self.node.handle(
            Input::Control(Control::Stop),
            &mut Cx { now, pool: &mut self.pool, out: &mut self.out },
        );
        self.tell_notes(None);
        self.drain();
        if let Some(disk) = self.disk.take() {
            disk.close().await;
        }
        if let Some(flight) = self.flight.take() {
            flight.close(&self.node, &self.pool).await;
        }
        let ended = self.ended.clone();
        drop(self);
        ended.send_replace(Some(how));
    }
}

fn answer<T>(reply: oneshot::Sender<T>, value: T) -> Flow {
    // The caller may have gone away.
    let _ = reply.send(value);
    Flow::On
}
