//! The one task that owns a node: bytes, time and requests in, effects out.
//!
//! Nothing else touches the node. Everything that comes in waits in a bounded queue of its own: requests make their
//! senders wait, streams are not read until their bytes were taken, and datagrams wait in the socket, where the system
//! drops the newest. One turn of the loop takes a bounded number of each, and of datagrams no more than a bounded time
//! takes, so none can starve another or the timers. When a turn leaves datagrams behind, all other tasks come first:
//! the runtime has one thread, and a socket that always has more would never give it back.
//!
//! A half-open connection holds no buffer.

mod disk;
mod embedded;
mod flight;
mod keys;
mod mass_failure;
mod messages;
mod narrate;
mod notes;
mod paths;
mod peer_errors;
mod requests;
mod seeds;
mod streams;
mod suspension;
#[cfg(test)]
mod tests;
mod why;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant as Clock};

use metrics::histogram;
use tokio::net::{TcpListener, UdpSocket};
use tokio::sync::{mpsc, watch};
use uwasa_core::collections::CollectTree as _;
use uwasa_core::config::{Config, Identity};
use uwasa_core::event::{Event, EventMember};
use uwasa_core::internal::Sweeps;
use uwasa_core::io::{Control, Cx, Input, OpId, Outbox, Output, QueryId};
use uwasa_core::keyring::Keyring;
use uwasa_core::node::Node;
use uwasa_core::pool::{NodeId, Pool, Profile};
use uwasa_core::time::Instant;
use uwasa_core::timers::TimerKind;
use uwasa_core::trace::Trace;
use uwasa_core::why::{Evidence, Source};
use uwasa_core::wire::tags;
use uwasa_platform_runtime::net::{send_now, try_recv_from};

use crate::event::{AgentEvent, Member, MemberStatus, QueryRecord};
use crate::sockets::canonical;
use crate::task;
use disk::Disk;
pub use disk::open as open_snapshot;
pub use embedded::Listener;
use flight::Flight;
pub use flight::{FlightError, FlightFile, FlightSettings};
use keys::KeyringFile;
pub use keys::write as write_keyring;
use narrate::{Narrator, milliseconds};
pub use paths::PathFault;
use requests::{Call, Pending};
pub use requests::{Handle, JoinAnswer, Request, Subscriber};
use streams::{StreamEvent, Streams};
pub use why::Question;

/// Requests that wait; further senders wait with them.
const REQUESTS: usize = 256;
/// What one turn takes of each kind of input.
const BATCH: usize = 64;
/// What the datagrams of one turn may take. One that unpacks to a mebibyte takes milliseconds.
const BATCH_TIME: Duration = Duration::from_millis(1);
/// Holds the largest UDP payload, or one read of a connection for application messages.
const BUFFER_BYTES: usize = 256 << 10;

thread_local! {
    static BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; BUFFER_BYTES]);
}

/// What a driver needs to start.
#[derive(Debug)]
pub struct Start {
    /// The node's settings; `trace` should be on, the log is made of traces.
    pub config: Arc<Config>,
    /// Who the node is.
    pub identity: Identity,
    /// Bound, nonblocking, on the same address as `tcp`.
    pub udp: std::net::UdpSocket,
    /// Listening, nonblocking.
    pub tcp: std::net::TcpListener,
    /// The snapshot file to go on from and to keep.
    pub snapshot: Option<PathBuf>,
    /// Whether this start is signed in that file, so that a later start of HashiCorp's program can be told from it.
    pub signs_snapshot: bool,
    /// The file that keeps the keyring.
    pub keyring_file: Option<PathBuf>,
}

/// Starts a node and the task that drives it.
///
/// # Errors
///
/// A socket or the snapshot cannot be used.
pub fn start(start: Start) -> io::Result<Handle> {
    start_with(start, None)
}

/// As [`start`].
pub fn start_with(start: Start, listener: Option<Box<dyn Listener>>) -> io::Result<Handle> {
    let udp = UdpSocket::from_std(start.udp)?;
    let tcp = TcpListener::from_std(start.tcp)?;
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(io::Error::other)?;
    let (sender, requests) = mpsc::channel(REQUESTS);
    let (ended, watch) = watch::channel(None);
    let (mut pool, mut out, origin) =
        (Pool::new(pool_seed(&seed)), outbox(listener.is_some()), tokio::time::Instant::now());
    let mut cx = Cx { now: Instant::ZERO, pool: &mut pool, out: &mut out };
    let (config, me) = (start.config, start.identity);
    let handle = Handle::new(&me, Arc::clone(&config), sender, watch);
    let (resolves_conflicts, streams_max) = (config.name_conflict_resolution, config.streams_max);
    let disk = start
        .snapshot
        .map(|path| Disk::open(&path, &me.name, &config, start.signs_snapshot))
        .transpose()?;
    let mut node = match &disk {
        None => Node::new(config, me, seed, &mut cx),
        Some((_, restored)) => Node::restore(config, &me, seed, restored, &mut cx),
    };
    if let Some((disk, _)) = &disk {
        node.handle(Input::Control(Control::Recall(&disk.past)), &mut cx);
    }
    let remembered = disk.as_ref().map(|(_, restored)| {
        // The own entry counts too: with it alone Serf tells that nobody was reached, without any it is silent.
        restored.seeds("").map(|(name, addr)| (addr, name.to_owned())).collect_tree()
    });
    let remembered = remembered.unwrap_or_default();
    let (disk, disk_failures) = disk.map_or_else(|| (None, None), |(disk, _)| disk.split());
    let driver = Driver {
        narrator: Narrator::new(&node, handle.addr, resolves_conflicts, remembered),
        node,
        pool,
        out,
        origin,
        suspensions: suspension::Suspensions::start(),
        family: Family::of(&udp)?,
        udp,
        streams: Streams::new(tcp, streams_max, handle.config.tcp_timeout),
        disk,
        keyring_file: start.keyring_file.map(KeyringFile::new),
        evidence: Evidence::new(),
        path_tests: paths::Tests::default(),
        unanswered: Vec::new(),
        flight: None,
        behind: false,
        sweeps: Sweeps::new(&handle.config),
        queues_due: Instant::ZERO + notes::QUEUE_INTERVAL,
        subscribers: Vec::new(),
        listener,
        pending: BTreeMap::new(),
        ops: 0,
        own: handle.clone(),
        ended,
    };
    task::spawn(driver.run(requests, disk_failures));
    Ok(handle)
}

fn outbox(accepts_messages: bool) -> Outbox {
    let mut out = Outbox::new();
    out.listen();
    if accepts_messages {
        out.accept_messages();
    }
    out
}

/// The seed of the pool's hash tables, apart from the node's own.
fn pool_seed(seed: &[u8; 32]) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = *seed;
    u64::from_be_bytes([a, b, c, d, e, f, g, h]).rotate_left(17) ^ 0x9e37_79b9_7f4a_7c15
}

/// Reseeds the RNG from which the node draws its nonces, if it encrypts. That precedes each input, because the machine may have been
/// cloned or set back since the last one, and two copies must not use a nonce for different things.
fn renew_nonces(node: &mut Node, cx: &mut Cx<'_>) {
    let mut seed = [0; 32];
    // It has worked at the start, and does not stop.
    if node.keyring().is_enabled() && getrandom::fill(&mut seed).is_ok() {
        node.handle(Input::Control(Control::Entropy(&seed)), cx);
    }
}

/// Why the driver ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ended {
    /// It was asked to.
    Stopped,
    /// The node shut itself down.
    ByItself,
}

struct Driver {
    node: Node,
    pool: Pool,
    out: Outbox,
    /// On Tokio's clock, which tests may pause.
    origin: tokio::time::Instant,
    suspensions: suspension::Suspensions,
    udp: UdpSocket,
    family: Family,
    streams: Streams,
    narrator: Narrator,
    disk: Option<Disk>,
    keyring_file: Option<KeyringFile>,
    evidence: Evidence,
    path_tests: paths::Tests,
    /// The members that have not answered the last key operation.
    unanswered: Vec<NodeId>,
    flight: Option<Box<Flight>>,
    /// The last turn left datagrams in the socket.
    behind: bool,
    sweeps: Sweeps,
    /// When the depths of the queues are sampled next.
    queues_due: Instant,
    subscribers: Vec<Subscriber>,
    listener: Option<Box<dyn Listener>>,
    pending: BTreeMap<u64, Pending>,
    ops: u64,
    /// For work outside the loop that reports back.
    own: Handle,
    ended: watch::Sender<Option<Ended>>,
}

/// Whether the loop goes on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flow {
    On,
    End(Ended),
}

impl Driver {
    async fn run(
        mut self,
        mut requests: mpsc::Receiver<Call>,
        mut disk_failures: Option<mpsc::Receiver<io::Error>>,
    ) {
        let mut flow = self.drain();
        let mut alarm = pin!(tokio::time::sleep_until(self.wall(Instant::ZERO)));
        while flow == Flow::On {
            let deadline = self.next_deadline();
            // Registered again only when it moved: that wakes the runtime's timer.
            if deadline != Instant::MAX && alarm.deadline() != self.wall(deadline) {
                alarm.as_mut().reset(self.wall(deadline));
            }
            let (mut request, mut event) = (None, None);
            tokio::select! {
                biased;
                received = requests.recv() => request = received,
                received = self.streams.next() => event = Some(received),
                ready = self.udp.readable() => {
                    // An error of the socket shows again when it is read.
                    let _ = ready;
                }
                error = disk_failure(&mut disk_failures) => self.on_disk_failure(&error),
                () = &mut alarm, if deadline != Instant::MAX => {}
            }
            flow =
                BUFFER.with_borrow_mut(|buffer| self.turn(request, event, &mut requests, buffer));
            if self.listener.is_some() {
                // Its buffers and LZW tables would be most of an idle member's memory.
                self.out = outbox(true);
            }
            self.sweep_pool();
            if self.behind {
                tokio::task::yield_now().await;
            }
        }
        let Flow::End(how) = flow else { unreachable!("the loop ends so") };
        self.shut_down(how).await;
    }

    /// One turn: what woke the loop, a batch of whatever else waits, and the timers.
    fn turn(
        &mut self,
        request: Option<Call>,
        event: Option<StreamEvent>,
        requests: &mut mpsc::Receiver<Call>,
        buffer: &mut [u8],
    ) -> Flow {
        let (mut next, begun) = (request, Clock::now());
        self.tell_lost_time();
        self.follow_wall_clock();
        self.tell_backlog();
        for _ in 0..BATCH {
            let Some(request) = next.take().or_else(|| requests.try_recv().ok()) else { break };
            if let end @ Flow::End(_) = self.on_call(request) {
                return end;
            }
        }
        if let end @ Flow::End(_) = self.deliver_own_messages() {
            return end;
        }
        if let Some(accepted) = self.streams.try_accept()
            && let end @ Flow::End(_) = self.on_stream_event(accepted, buffer)
        {
            return end;
        }
        let (mut next, start) = (event, Clock::now());
        for _ in 0..BATCH {
            let Some(event) = next.take().or_else(|| self.streams.try_next()) else { break };
            if let end @ Flow::End(_) = self.on_stream_event(event, buffer) {
                return end;
            }
            // Pings must not wait for the encryption of many large messages.
            if start.elapsed() >= BATCH_TIME {
                break;
            }
        }
        let was_long = begun.elapsed() >= BATCH_TIME || !requests.is_empty();
        if let end @ Flow::End(_) = self.receive_datagrams(buffer) {
            return end;
        }
        // Tokio learns of new datagrams and streams only when this task yields.
        self.behind |= was_long;
        self.fire_timers()
    }

    fn receive_datagrams(&mut self, buffer: &mut [u8]) -> Flow {
        let start = Clock::now();
        let (mut count, mut sum, mut flow) = (0, 0, Flow::On);
        self.behind = true;
        while flow == Flow::On && count < BATCH as u64 && start.elapsed() < BATCH_TIME {
            let Ok((len, from)) = try_recv_from(&self.udp, buffer) else {
                self.behind = false;
                break;
            };
            let from = canonical(from);
            let bytes = buffer.get(..len).unwrap_or_default();
            (count, sum) = (count + 1, sum + len as u64);
            flow = self.feed(Input::Datagram { from, bytes });
        }
        if count > 0 {
            self.narrator.counters.datagrams.increment(count);
            self.narrator.counters.udp_received.increment(sum);
        }
        flow
    }

    /// A time of the node as one of the runtime.
    fn wall(&self, at: Instant) -> tokio::time::Instant {
        self.origin + Duration::from_nanos(at.as_nanos())
    }

    /// When the loop must wake if nothing happens.
    fn next_deadline(&self) -> Instant {
        let node = self.node.deadline().map_or(Instant::MAX, |(at, _)| at);
        let disk = self.disk.as_ref().and_then(Disk::flush_due);
        let flight = self.flight.as_ref().map_or(Instant::MAX, |it| it.recorder.deadline());
        node.min(disk.unwrap_or(Instant::MAX)).min(flight).min(self.queues_due)
    }

    fn fire_timers(&mut self) -> Flow {
        let now = self.now();
        self.sample_queues(now);
        if let Some(disk) = &mut self.disk {
            disk.flush_if_due(now);
        }
        if let Some(flight) = &mut self.flight {
            flight.flush(&self.node, &self.pool, now);
        }
        let Some((_, kind)) = self.node.deadline().filter(|(at, _)| *at <= now) else {
            return Flow::On;
        };
        let flow = self.feed(Input::Timeout);
        if kind == TimerKind::Gossip {
            let spent = Duration::from_nanos(self.now().nanos_since(now));
            histogram!("memberlist.gossip").record(milliseconds(spent));
        }
        flow
    }

    fn sweep_pool(&mut self) {
        let (recorder, origin) = (self.flight.as_mut().map(|it| &mut it.recorder), self.origin);
        let now = || Instant::ZERO + origin.elapsed();
        if self.sweeps.run((&self.node, &mut self.pool), &mut self.evidence, recorder, now) {
            self.unanswered.retain(|id| self.node.member(*id, &self.pool).is_some());
        }
    }

    fn now(&self) -> Instant {
        Instant::ZERO + self.origin.elapsed()
    }

    /// Hands one input to the node and carries out what follows.
    fn feed(&mut self, input: Input<'_>) -> Flow {
        let now = self.now();
        let from = match &input {
            Input::Datagram { from, .. } => Some(*from),
            Input::Stream { id, .. } => self.streams.peer(*id),
            Input::Timeout | Input::Command { .. } | Input::Control(_) => None,
        };
        let source = match (&input, from) {
            (Input::Datagram { .. }, Some(from)) => Source::Datagram(from),
            (_, from) => from.map_or(Source::Own, Source::Stream),
        };
        self.own.count_input();
        let mut cx = Cx { now, pool: &mut self.pool, out: &mut self.out };
        renew_nonces(&mut self.node, &mut cx);
        self.node.handle(input, &mut cx);
        self.observe(source);
        let lost_events = self.tell_notes(from);
        let flow = self.drain();
        if lost_events > 0
            && let Some(listener) = &mut self.listener
        {
            listener.on_events_lost(lost_events);
        }
        flow
    }

    /// Hands the node a control input that has no outputs.
    fn tell(&mut self, control: Control<'_>) {
        let mut cx = Cx { now: self.now(), pool: &mut self.pool, out: &mut self.out };
        self.node.handle(Input::Control(control), &mut cx);
    }

    fn drain(&mut self) -> Flow {
        let mut flow = Flow::On;
        let now = self.now();
        let mut news = Vec::new();
        self.hand_over_messages();
        while let Some(output) = self.out.pop() {
            if let (Some(listener), Output::Event(event)) = (&mut self.listener, &output) {
                listener.on_event(event, &self.pool);
            }
            match output {
                Output::Datagram { to, bytes } => {
                    // Best effort: what the socket does not take now is lost, as on the network.
                    match send_now(&self.udp, bytes, self.family.fit(to)) {
                        Ok(_) => self.narrator.sent(bytes.len()),
                        Err(error) => {
                            if self.narrator.send_failed(to, &error) {
                                self.tell(Control::PingUnsent);
                            }
                        }
                    }
                }
                Output::Stream { id, action }
                    if self.streams.links.open.contains_key(&id)
                        || self.node.messages().owns(id) =>
                {
                    self.streams.act_on_link(id, &action, &self.narrator);
                }
                Output::Stream { id, action } => self.streams.act(id, &action, &self.narrator),
                Output::Event(event) => match event_of(event, &self.pool) {
                    Told::Everyone(event) => news.push(event),
                    Told::Asker { op, record } => requests::record(&self.pending, op.0, record),
                    Told::Keyring { keyring, answers } => {
                        if let Some(file) = &mut self.keyring_file {
                            file.store(keyring, answers, self.own.clone());
                        }
                    }
                    Told::End => flow = Flow::End(Ended::ByItself),
                },
                Output::Done { op, result } => {
                    if let Some(pending) = self.pending.remove(&op.0) {
                        requests::done(pending, result, &mut self.streams);
                    }
                }
                Output::Persist(record) => {
                    if let Some(disk) = &mut self.disk {
                        disk.append(&record, now);
                    }
                }
                Output::Trace(trace) => {
                    self.narrator.tell(&trace, &self.pool);
                    if matches!(trace, Trace::ProbeEnded { .. })
                        && let Some(own) = self.node.coordinate(self.node.id())
                    {
                        histogram!("serf.coordinate.adjustment-ms")
                            .record(own.adjustment * 1_000.0);
                    }
                }
            }
        }
        // Last, so that the sender of an event is answered before others work on it.
        for event in news {
            narrate::count(&event);
            requests::publish(&mut self.subscribers, event, &mut self.narrator);
        }
        flow
    }
}

/// A core event, by who is to hear it.
enum Told {
    Everyone(AgentEvent),
    Asker { op: OpId, record: QueryRecord },
    Keyring { keyring: Keyring, answers: Option<QueryId> },
    End,
}

fn event_of(event: Event, pool: &Pool) -> Told {
    match event {
        Event::Members(event) => {
            let member = |m: &EventMember| {
                describe(pool.name(m.node), pool.profile(m.profile), Some(m.status))
            };
            let members = event.members.iter().map(member).collect();
            Told::Everyone(AgentEvent::Members { kind: event.kind, members })
        }
        Event::User(event) => Told::Everyone(AgentEvent::User {
            ltime: event.ltime,
            name: event.name,
            payload: event.payload,
            coalesce: event.coalesce,
        }),
        Event::Query(query) => Told::Everyone(AgentEvent::Query {
            id: query.id,
            name: query.name,
            payload: query.payload,
        }),
        Event::QueryAck { op, from } => Told::Asker { op, record: QueryRecord::Ack { from } },
        Event::QueryResponse { op, from, payload } => {
            Told::Asker { op, record: QueryRecord::Response { from, payload } }
        }
        Event::KeyringChanged { keyring, answers } => Told::Keyring { keyring, answers },
        Event::ShutDown(_) => Told::End,
    }
}

/// The member that `start` will be.
pub fn describe_self(start: &Start) -> Member {
    let me = &start.identity;
    Member {
        name: me.name.clone(),
        addr: Some(me.addr),
        port: me.port,
        tags: tags::decode(&me.meta),
        status: Some(MemberStatus::Alive),
        vsn: start.config.vsn(),
    }
}

fn describe(name: &str, profile: &Profile, status: Option<MemberStatus>) -> Member {
    Member {
        name: name.into(),
        addr: Some(profile.addr.ip()),
        port: profile.port,
        tags: tags::decode(&profile.meta),
        status,
        vsn: profile.vsn.without_mark(),
    }
}

/// Waits for the disk to fail; for ever without a snapshot.
async fn disk_failure(failures: &mut Option<mpsc::Receiver<io::Error>>) -> io::Error {
    if let Some(failures) = failures
        && let Some(error) = failures.recv().await
    {
        return error;
    }
    std::future::pending().await
}

/// Which addresses the socket takes: one that serves both families wants IPv4 in IPv6's clothes.
#[derive(Clone, Copy)]
enum Family {
    V4,
    V6,
}

impl Family {
    fn of(udp: &UdpSocket) -> io::Result<Self> {
        Ok(if udp.local_addr()?.is_ipv6() { Self::V6 } else { Self::V4 })
    }

    fn fit(self, to: SocketAddr) -> SocketAddr {
        match (self, to) {
            (Self::V6, SocketAddr::V4(v4)) => {
                SocketAddr::new(v4.ip().to_ipv6_mapped().into(), v4.port())
            }
            _ => to,
        }
    }
}
