//! The world: one loop that moves virtual time from event to event and hands every node its inputs.
//!
//! A run depends on the scenario and the seed and on nothing else. The world owns one [`Pool`] and one [`Outbox`] for
//! all nodes; after each input it drains the outbox, hashes every effect and reads the node's next deadline.

mod anomaly;
mod application;
mod clock;
mod cluster;
pub mod disk;
mod evidence;
mod fault;
mod federation;
mod finish;
mod host;
mod join;
mod lookahead;
mod notes;
mod process;
mod query;
mod queue;
pub mod replay;
mod run;
mod tcp;
mod workload;

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::command::{Command, OpError, Reply};
use uwasa_core::event::{Event, ShutDownReason};
use uwasa_core::io::{Cx, Input, OpId, Outbox, Output, StreamInput};
use uwasa_core::node::Node;
use uwasa_core::pool::Pool;
use uwasa_core::rng::Rng;
use uwasa_core::time::Instant;
use uwasa_core::why::Source;
use uwasa_core::wire::stream::abridged_len;

use crate::check::oracle::Oracle;
use crate::engine::digest::Digest;
use crate::engine::fact::{Arrived, Fact, Listener, Moment, Refusal, Scene};
use crate::engine::net::streams::{Delivered, Delivery, Step, Streams};
use crate::engine::net::{Fabric, Happening, Power, Sending};
use crate::engine::totals::Totals;
use crate::results::expect::{Checks, Evidence};
use crate::scenario::{Nanos, NodeIndex, Scenario, Start};

use anomaly::Held;
use clock::Clock;
use cluster::Cluster;
use host::{Alarm, Host, clocks};
use workload::{Operation, OperationKind};

pub use federation::{Federated, play_federation};
pub use run::{Recorded, Watchers, play, record, run, run_recorded};

/// Streams of the world generator by purpose; node and link streams lie above.
const FAULT_STREAM: u64 = 1;
const WORKLOAD_STREAM: u64 = 2;
const SAMPLE_STREAM: u64 = 3;
/// Room for compressed messages that come again: some full states, which grow with the members in them.
const CACHED_BYTES_PER_NODE: usize = 2_048;
const CACHED_BYTES_MIN: usize = 4 * 1_024 * 1_024;

/// The world as those who listen may see it, while the rest of it is borrowed.
macro_rules! scene {
    ($world:expr) => {
        Scene {
            scenario: $world.resolved.as_deref().unwrap_or($world.scenario),
            nodes: &$world.nodes,
            pool: &$world.pool,
            fabric: &$world.fabric,
        }
    };
}

/// One seed of a scenario, in motion.
#[derive(Debug)]
pub struct World<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) seed: u64,
    pub(crate) key: [u8; 32],
    pub(crate) pool: Pool,
    pub(crate) outbox: Outbox,
    pub(crate) nodes: Vec<Option<Node>>,
    pub(crate) hosts: Vec<Host>,
    pub(crate) alarms: Vec<Alarm>,
    /// The clock of each host; empty if all of them show virtual time for the whole run.
    pub(crate) clocks: Vec<Clock>,
    pub(crate) fabric: Fabric,
    pub(crate) streams: Streams,
    pub(crate) oracle: Oracle,
    pub(crate) checks: Checks,
    pub(crate) fault_rng: Rng,
    pub(crate) workload_rng: Rng,
    /// Commands under way, by their number.
    pub(crate) operations: BTreeMap<u64, Operation>,
    pub(crate) next_operation: u64,
    /// Commands that were answered in the current input.
    answers: Vec<(OpId, Result<Reply, OpError>)>,
    /// What the application of the current node asks for in return.
    pub(crate) requests: Vec<(OperationKind, Command)>,
    /// Why the current node has shut itself down.
    shut_down: Option<ShutDownReason>,
    /// Answers that nodes refused to send.
    pub(crate) refused_answers: u32,
    pub(crate) notes: Vec<String>,
    digest: Digest,
    /// The `consul` agents beside the nodes, and their applications.
    cluster: Option<Box<Cluster>>,
    /// The scenario with the roles of its faults resolved so far; `None`: no such fault has begun.
    resolved: Option<Box<Scenario>>,
    listener: Option<Box<dyn Listener + 'a>>,
    /// In a WAN pool: the nodes that have had member events.
    changed_views: Option<BTreeSet<NodeIndex>>,
    /// What each node keeps for `why`, as an agent does; empty unless it was asked for.
    evidence: Vec<uwasa_core::why::Evidence>,
}

impl<'a> World<'a> {
    /// The world at time zero. A warm start builds every node here; a cold one plans their boots.
    #[must_use]
    pub fn new(scenario: &'a Scenario, seed: u64) -> Self {
        Self::built(scenario, seed, None)
    }

    /// The same, with somebody who listens from the first moment on.
    #[must_use]
    pub fn watched(scenario: &'a Scenario, seed: u64, listener: impl Listener + 'a) -> Self {
        Self::built(scenario, seed, Some(Box::new(listener)))
    }

    fn built(scenario: &'a Scenario, seed: u64, listener: Option<Box<dyn Listener + 'a>>) -> Self {
        Self::keyed(scenario, (seed, world_key(seed)), listener)
    }

    fn keyed(
        scenario: &'a Scenario,
        (seed, key): (u64, [u8; 32]),
        listener: Option<Box<dyn Listener + 'a>>,
    ) -> Self {
        let mut pool = Pool::new(Rng::from_seed_stream(key, 0).next_u64());
        // Interned in order, so that a node's id is its index.
        for spec in scenario.members() {
            pool.intern(&spec.name);
        }
        let count = scenario.nodes.len();
        let boots = match scenario.start {
            Start::Cold { .. } => scenario.members().len(),
            Start::Warm => 0,
        };
        let mut outbox = Outbox::new();
        outbox.cache_compressed((count * CACHED_BYTES_PER_NODE).max(CACHED_BYTES_MIN));
        let cluster = Cluster::new(scenario, key);
        let mut world = Self {
            scenario,
            seed,
            key,
            pool,
            outbox,
            nodes: std::iter::repeat_with(|| None).take(count).collect(),
            hosts: Host::all(scenario, cluster.as_ref().map_or(&[], |it| it.role_faults())),
            alarms: vec![Alarm::OFF; count],
            clocks: clocks(scenario),
            fabric: Fabric::new(scenario, key),
            streams: Streams::new(count),
            oracle: Oracle::new(scenario, boots, &mut Rng::from_seed_stream(key, SAMPLE_STREAM)),
            checks: Checks::new(scenario),
            fault_rng: Rng::from_seed_stream(key, FAULT_STREAM),
            workload_rng: Rng::from_seed_stream(key, WORKLOAD_STREAM),
            operations: BTreeMap::new(),
            next_operation: 0,
            answers: Vec::new(),
            requests: Vec::new(),
            shut_down: None,
            refused_answers: 0,
            notes: Vec::new(),
            digest: Digest::new(),
            cluster,
            resolved: None,
            listener,
            changed_views: None,
            evidence: Vec::new(),
        };
        world.plan_scenario();
        world.settle_cluster(true);
        world
    }

    /// Tells those who watch.
    pub(crate) fn tell(&mut self, node: NodeIndex, fact: &Fact<'_>) {
        if let Some(listener) = &mut self.listener {
            listener.hear(Moment { at: self.fabric.now, node }, fact, scene!(self));
        }
    }

    fn plan_scenario(&mut self) {
        let scenario = self.scenario;
        match &scenario.start {
            Start::Warm => self.start_warm(),
            Start::Cold { boot, .. } => {
                for (node, &at) in (0..).zip(boot) {
                    self.fabric.queue.push(at, Happening::Boot(node));
                }
            }
        }
        for (node, spec) in (0..).zip(&scenario.nodes) {
            if let Some(claim) = spec.claim {
                self.fabric.queue.push(claim.boot, Happening::Boot(node));
            }
        }
        for (index, fault) in (0..).zip(&scenario.faults) {
            self.fabric.queue.push(fault.at, Happening::Fault(index));
            if let Some(until) = fault.until {
                self.fabric.queue.push(until, Happening::FaultEnd(index));
            }
        }
        for (index, work) in (0..).zip(&scenario.workload) {
            self.fabric.queue.push(work.at, Happening::Work(index));
        }
    }

    /// Virtual time.
    #[must_use]
    pub const fn now(&self) -> Nanos {
        self.fabric.now
    }

    /// Engine counters so far; the protocol's own are added by [`World::finish`].
    #[must_use]
    pub const fn totals(&self) -> &Totals {
        &self.fabric.totals
    }

    /// Ground truth so far.
    #[must_use]
    pub const fn oracle(&self) -> &Oracle {
        &self.oracle
    }

    /// A node, if its process runs.
    #[must_use]
    pub fn node(&self, node: NodeIndex) -> Option<&Node> {
        self.nodes.get(node as usize)?.as_ref()
    }

    /// Processes every event up to and including `until`.
    pub fn run_until(&mut self, until: Nanos) {
        while self.step(until) {}
        self.fabric.now = self.fabric.now.max(until);
    }

    /// Processes the next event, if it is due by `limit`; false: none is.
    pub fn step(&mut self, limit: Nanos) -> bool {
        let due = self.cluster.as_ref().map_or(Nanos::MAX, |cluster| cluster.next());
        let Some((at, happening)) = self.fabric.queue.pop_until(limit.min(due)) else {
            if due <= limit {
                self.step_cluster(due);
            }
            return due <= limit;
        };
        self.look_ahead();
        self.advance(at);
        match happening {
            Happening::Wake(node) => self.on_wake(node),
            Happening::Packet(packet) => self.on_packet(packet),
            Happening::Stream { connection, step } => self.on_stream(connection, step),
            Happening::Boot(node) => self.on_boot(node),
            Happening::Join { node, life } => self.on_join(node, life),
            Happening::Lonely { node, life } => self.on_lonely(node, life),
            Happening::Exit { node, life } => self.on_exit(node, life),
            Happening::Fault(index) => self.begin_fault(index),
            Happening::FaultEnd(index) => self.end_fault(index),
            Happening::Phase { fault, on } => self.begin_phase(fault, on),
            Happening::Ready { node, life } => self.on_ready(node, life),
            Happening::Work(index) => self.on_work(index),
        }
        if self.cluster.is_some() {
            use Happening::{Fault, FaultEnd, Phase};
            self.settle_cluster(matches!(happening, Fault(_) | FaultEnd(_) | Phase { .. }));
        }
        true
    }

    /// Moves time to the next event, after the measurements that are due before it.
    fn advance(&mut self, at: Nanos) {
        if at > self.oracle.coordinates.next() {
            self.oracle.sample_coordinates(at - 1, &self.nodes, &self.fabric);
        }
        if at > self.checks.next() {
            self.judge_before(at);
        }
        self.fabric.now = at;
        self.fabric.totals.engine_events += 1;
    }

    fn judge_before(&mut self, at: Nanos) {
        let scene = Evidence {
            scenario: self.scenario,
            oracle: &self.oracle,
            nodes: &self.nodes,
            pool: &self.pool,
        };
        self.checks.judge_until(at - 1, scene);
    }

    fn on_wake(&mut self, node: NodeIndex) {
        let now = self.fabric.now;
        let alarm = &mut self.alarms[node as usize];
        if alarm.wake != now {
            // A wake that was overtaken by an earlier one.
            return;
        }
        alarm.wake = Nanos::MAX;
        if alarm.due > now {
            // The deadline has moved since: an ack came, say.
            if alarm.due < Nanos::MAX {
                alarm.wake = alarm.due;
                self.fabric.queue.push(alarm.due, Happening::Wake(node));
            }
        } else if self.fabric.presence[node as usize].power == Power::Up {
            self.on_deadline(node);
        }
    }

    fn on_packet(&mut self, packet: u32) {
        let (to, bytes, departed) = {
            let packet = self.fabric.packets.get(packet);
            (packet.to, packet.bytes.len(), packet.departed())
        };
        if !departed {
            self.refuse(packet, Refusal::Cut);
            return;
        }
        let presence = self.fabric.presence[to as usize];
        match presence.power {
            Power::Up if presence.takes_input() => self.feed_packet(packet),
            Power::Up | Power::Paused => {
                let limit = self.scenario.network.receive_buffer;
                if !self.hosts[to as usize].backlog.push_packet(packet, bytes, limit) {
                    self.refuse(packet, Refusal::Full);
                } else if presence.slow {
                    self.work(to);
                }
            }
            Power::Off | Power::Down => self.refuse(packet, Refusal::Down),
        }
    }

    /// A datagram arrives and is not taken.
    pub(crate) fn refuse(&mut self, index: u32, why: Refusal) {
        let totals = &mut self.fabric.totals;
        match why {
            Refusal::Full => totals.datagrams_overflowed += 1,
            Refusal::Cut | Refusal::Down => totals.datagrams_unreachable += 1,
        }
        let packet = self.fabric.packets.get(index);
        let (serial, from, to) = (packet.serial, packet.from, packet.to);
        self.tell(to, &Fact::Dropped { serial, from, why });
        self.fabric.packets.release(index);
    }

    /// Hands a datagram to its receiver, borrowing the bytes where they lie.
    pub(crate) fn feed_packet(&mut self, index: u32) {
        self.fabric.totals.datagrams_delivered += 1;
        let packet = self.fabric.packets.get(index);
        let (to, from) = (packet.to, self.fabric.topology.addr(packet.from));
        let arrived = Arrived::Datagram {
            from: packet.from,
            serial: packet.serial,
            sent_at: packet.sent_at,
            damaged: packet.damaged,
            replayed: packet.replayed,
        };
        self.tell(to, &Fact::Input(arrived));
        let now = self.local_now(to);
        let packet = self.fabric.packets.get(index);
        if let Some(node) = self.nodes[to as usize].as_mut() {
            let mut cx = Cx { now, pool: &mut self.pool, out: &mut self.outbox };
            node.handle(Input::Datagram { from, bytes: &packet.bytes }, &mut cx);
        }
        self.fabric.packets.release(index);
        self.after_input(to, Source::Datagram(from));
    }

    fn on_stream(&mut self, connection: u32, step: Step) {
        let Some(delivery) = self.streams.step(connection, step, &mut self.fabric) else { return };
        let presence = self.fabric.presence[delivery.node as usize];
        if presence.is_up() && !presence.takes_input() {
            let node = delivery.node;
            self.hosts[node as usize].backlog.push(crate::engine::net::Waiting::Stream(delivery));
            self.work(node);
        } else {
            self.feed_stream(delivery);
        }
    }

    /// Hands progress on a stream to its node.
    pub(crate) fn feed_stream(&mut self, delivery: Delivery) {
        let Delivery { node, id, what } = delivery;
        let mut buffer = Vec::new();
        let event = match what {
            Delivered::Accepted(from) => StreamInput::Accepted { from },
            Delivered::Connected => StreamInput::Connected,
            Delivered::Data(bytes) => {
                buffer = bytes;
                StreamInput::Data(&buffer)
            }
            Delivered::Finished => StreamInput::Finished,
            Delivered::Failed(failure) => StreamInput::Failed(failure),
        };
        self.feed(node, Input::Stream { id, event });
        if buffer.capacity() > 0 {
            self.streams.recycle(buffer);
        }
    }

    /// Hands a command to its node.
    pub(crate) fn feed_command(&mut self, node: NodeIndex, op: u64, command: Command) {
        self.feed(node, Input::Command { op: OpId(op), command });
    }

    /// Hands any input to a node and carries out what it answers.
    pub(crate) fn feed(&mut self, node: NodeIndex, input: Input<'_>) {
        if self.listener.is_some() && self.nodes[node as usize].is_some() {
            let arrived = match &input {
                Input::Timeout => Arrived::Timeout,
                Input::Stream { id, .. } => Arrived::Stream { peer: self.streams.peer(node, *id) },
                Input::Command { op, .. } => Arrived::Command { op: op.0 },
                Input::Datagram { .. } => unreachable!("datagrams are fed where they lie"),
            };
            self.tell(node, &Fact::Input(arrived));
            if let Input::Command { op, command } = &input {
                self.tell(node, &Fact::Asked { op: op.0, command });
            }
        }
        let now = self.local_now(node);
        if let Some(state) = self.nodes[node as usize].as_mut() {
            state.handle(input, &mut Cx { now, pool: &mut self.pool, out: &mut self.outbox });
            self.after_input(node, Source::Own);
        }
    }

    pub(crate) fn after_input(&mut self, node: NodeIndex, source: Source) {
        if !self.evidence.is_empty() {
            self.gather_evidence(node, source);
        }
        self.drain(node);
        if let Some(reason) = self.shut_down.take() {
            self.on_shut_down(node, reason);
        }
        self.oracle.settle(self.fabric.now);
        if !self.answers.is_empty() {
            for (op, result) in std::mem::take(&mut self.answers) {
                self.on_answer(op.0, result);
            }
        }
        if !self.requests.is_empty() {
            for (kind, command) in std::mem::take(&mut self.requests) {
                self.issue(node, kind, command);
            }
        }
        self.plan_wake(node);
    }

    /// What the clock of a host shows.
    pub(crate) fn local_now(&self, node: NodeIndex) -> Instant {
        let now = self.fabric.now;
        let clock = self.clocks.get(node as usize);
        Instant::from_nanos(clock.map_or(now, |clock| clock.local(now)))
    }

    /// Hashes and carries out every effect in the outbox.
    pub(crate) fn drain(&mut self, node: NodeIndex) {
        let now = self.fabric.now;
        let blocked = self.fabric.presence[node as usize].blocked;
        let local = self.local_now(node);
        // The application acts once everything is drained; until then its events wait.
        let mut events = Vec::new();
        while let Some(effect) = self.outbox.pop() {
            self.digest.add(now, node, &effect);
            if let Some(listener) = &mut self.listener {
                let fact = match &effect {
                    Output::Trace(trace) => Some(Fact::Trace(trace)),
                    Output::Event(event) => Some(Fact::Event(event)),
                    Output::Done { op, result } => Some(Fact::Done { op: op.0, result }),
                    Output::Datagram { .. } | Output::Stream { .. } | Output::Persist(_) => None,
                };
                if let Some(fact) = fact {
                    listener.hear(Moment { at: now, node }, &fact, scene!(self));
                }
            }
            match effect {
                Output::Datagram { to, bytes } if blocked => {
                    self.hosts[node as usize].held.push(Held::datagram(to, bytes));
                }
                Output::Stream { id, action } if blocked => {
                    self.hosts[node as usize].held.push(Held::stream(id, &action));
                }
                Output::Datagram { to, bytes } => {
                    self.oracle.bytes.add(now, bytes.len());
                    let Sending { to, fate, damage } = self.fabric.send_datagram(node, to, bytes);
                    if let Some(listener) = &mut self.listener {
                        let serial = self.fabric.totals.datagrams_sent;
                        let fact = Fact::Sent { serial, to, bytes, fate, damage };
                        listener.hear(Moment { at: now, node }, &fact, scene!(self));
                    }
                }
                Output::Stream { id, action } => {
                    if let uwasa_core::io::StreamAction::Send(bytes) = &action {
                        self.oracle.bytes.add(now, abridged_len(bytes).unwrap_or(bytes.len()));
                    }
                    self.streams.act(node, id, &action, &mut self.fabric);
                }
                Output::Event(Event::User(event)) => {
                    if self.oracle.is_member(node) {
                        let packets = self.fabric.totals.datagrams_sent;
                        self.oracle.events.delivered(now, node, &event, packets);
                    }
                }
                Output::Event(Event::Members(_)) if self.cluster.is_none() => {
                    if let Some(changed) = &mut self.changed_views {
                        changed.insert(node);
                    }
                }
                Output::Event(event) => events.push(event),
                Output::Done { op, result } => self.answers.push((op, result)),
                Output::Trace(trace) => {
                    let scene = scene!(self);
                    self.oracle.trace(node, &trace, scene);
                }
                Output::Persist(record) => {
                    if let Some(disk) = &mut self.hosts[node as usize].disk {
                        disk.record(&record, local);
                    }
                }
            }
        }
        for event in events {
            self.on_event(node, event);
        }
        self.oracle.end_input();
    }

    /// The process is over: nobody is there to hear what its last commands came to, or to answer queries.
    pub(crate) fn forget_answers(&mut self) {
        for (op, _) in std::mem::take(&mut self.answers) {
            self.operations.remove(&op.0);
        }
        self.requests.clear();
    }

    /// Puts a wake into the queue unless an earlier one is there already.
    pub(crate) fn plan_wake(&mut self, node: NodeIndex) {
        let deadline = self.nodes[node as usize].as_ref().and_then(Node::deadline);
        let now = self.fabric.now;
        let due = deadline.map_or(Nanos::MAX, |(at, _)| {
            let at = at.as_nanos();
            self.clocks.get(node as usize).map_or(at, |clock| clock.virtual_time(at)).max(now)
        });
        let alarm = &mut self.alarms[node as usize];
        alarm.due = due;
        if due < alarm.wake {
            alarm.wake = due;
            self.fabric.queue.push(due, Happening::Wake(node));
        }
    }

    pub(crate) fn node_count(&self) -> u32 {
        u32::try_from(self.nodes.len()).expect("fewer than 2^32 nodes")
    }
}

/// The key of every stream of one world.
fn world_key(seed: u64) -> [u8; 32] {
    let mut key = *b"........ uwasa simulated world 1";
    key[..8].copy_from_slice(&seed.to_le_bytes());
    key
}
