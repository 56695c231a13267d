//! The world: one loop that moves virtual time from event to event and hands every node its inputs.
//!
//! A run depends on the scenario and the seed and on nothing else. The world owns one [`Pool`] and one [`Outbox`] for
//! all nodes; after each input it drains the outbox, hashes every effect and reads the node's next deadline.

/// Borrows only the fields that observers see, so that the others stay mutable.
macro_rules! view {
    ($world:expr) => {
        $crate::fact::WorldView {
            scenario: $world.resolved.as_deref().unwrap_or($world.scenario),
            nodes: &$world.nodes,
            pool: &$world.pool,
            fabric: &$world.fabric,
        }
    };
}

/// Borrows the fields that an application sees and changes.
macro_rules! context {
    ($world:expr) => {
        Context {
            scenario: $world.resolved.as_deref().unwrap_or($world.scenario),
            fabric: &mut $world.fabric,
            clocks: &$world.clocks,
            hosts: &$world.hosts,
            nodes: &$world.nodes,
            pool: &$world.pool,
            evidence: &$world.evidence,
            digest: &mut $world.digest,
            notes: &mut $world.notes,
            head_start: 0,
            behind: 0,
        }
    };
}

mod anomaly;
pub mod application;
mod buggify;
mod buggify_driver;
pub mod disk;
mod effects;
mod events;
mod evidence;
mod fault;
mod finish;
pub mod guest;
pub mod host;
mod input;
mod join;
mod last_pings;
mod lookahead;
mod output;
mod process;
mod query;
mod sampling;
pub mod tap;
pub mod workload;

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::command::{Command, OpError, Reply};
use uwasa_core::event::ShutDownReason;
use uwasa_core::io::{Control, OpId, Outbox};
use uwasa_core::node::Node;
use uwasa_core::pool::Pool;
use uwasa_core::rng::Rng;
use uwasa_core::time::Instant;

use crate::clock::Clock;
use crate::digest::Digest;
use crate::fact::{Fact, GroundTruth};
use crate::net::streams::Streams;
use crate::net::{EngineEvent, Fabric};
use crate::observer::Observers;
use uwasa_sim_base::NodeSet;
use uwasa_sim_scenario::invariants::Feature;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario, Start};

use application::HostSoftware;
use guest::Guest;
use host::{Alarm, Host, clocks};
use query::Queries;
use workload::{Operation, OperationKind};

pub(crate) use finish::FinalState;

/// Streams of the world generator by purpose; node and link streams lie above.
const FAULT_STREAM: u64 = 1;
const WORKLOAD_STREAM: u64 = 2;
const SAMPLE_STREAM: u64 = 3;
const BUGGIFY_STREAM: u64 = 4;
const DRIVER_STREAM: u64 = 5;
/// The size of the cache of compressed messages: a few full states, which grow with the cluster. A sample would find little in it.
const CACHED_BYTES_PER_NODE: usize = 2_048;
const CACHED_BYTES_MIN: usize = 4 * 1_024 * 1_024;

/// What one world simulates.
pub struct Setup<'a> {
    pub scenario: &'a Scenario,
    /// The key of all its random streams.
    pub key: [u8; 32],
}

impl<'a> Setup<'a> {
    /// `salt` tells the datacenters of one run apart.
    pub fn new(scenario: &'a Scenario, seed: u64, salt: u8) -> Self {
        let mut key = *b"........ uwasa simulated world 1";
        key[..8].copy_from_slice(&seed.to_le_bytes());
        key[8] ^= salt;
        Self { scenario, key }
    }

    /// A stream for the samples of observers, which the world does not use.
    pub fn sample_rng(&self) -> Rng {
        Rng::from_seed_stream(self.key, SAMPLE_STREAM)
    }
}

/// One gossip pool with its hosts, its network and its application.
#[derive(Debug)]
pub struct World<'a> {
    pub scenario: &'a Scenario,
    pub key: [u8; 32],
    pub pool: Pool,
    pub(crate) outbox: Outbox,
    pub nodes: Vec<Option<Node>>,
    pub hosts: Vec<Host>,
    pub(crate) alarms: Vec<Alarm>,
    /// The clock of each host; empty if all of them show virtual time for the whole run.
    pub(crate) clocks: Vec<Clock>,
    pub fabric: Fabric,
    pub(crate) streams: Streams,
    /// The nodes that run and have not begun to leave.
    live: NodeSet,
    events_issued: u32,
    /// The changes of members that nodes have reported to their applications.
    pub(crate) member_events: u64,
    queries: Queries,
    pub(crate) fault_rng: Rng,
    pub(crate) workload_rng: Rng,
    buggify_rng: Option<Box<Rng>>,
    buggify_driver: Option<Box<buggify_driver::BuggifyDriver>>,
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
    pub digest: Digest,
    /// `None`: every message has its wire bytes.
    sampling: Option<Box<sampling::Sampling>>,
    /// What runs beside the nodes.
    pub application: Option<Box<dyn HostSoftware>>,
    /// A user's application, and when it acts next.
    pub(crate) guest: Option<Box<dyn Guest>>,
    guest_due: Nanos,
    flushes: Vec<guest::Flush>,
    /// The scenario with the roles of its faults resolved so far; `None`: no such fault has begun.
    resolved: Option<Box<Scenario>>,
    pub observers: Observers<'a>,
    /// In a WAN pool: the nodes that have had member events.
    pub changed_views: Option<BTreeSet<NodeIndex>>,
    /// What each node keeps for `why`, as an agent does; empty unless it was asked for.
    evidence: Vec<uwasa_core::why::Evidence>,
    /// `None` unless the scenario cuts links.
    last_pings: Option<last_pings::LastPings>,
}

impl<'a> World<'a> {
    /// The world before its start.
    pub(crate) fn new(
        setup: Setup<'a>,
        application: Option<Box<dyn HostSoftware>>,
        observers: Observers<'a>,
    ) -> Self {
        let Setup { scenario, key } = setup;
        let mut pool = Pool::new(Rng::from_seed_stream(key, 0).next_u64());
        // Interned in order, so that a node's id is its index.
        for spec in scenario.members() {
            pool.intern(&spec.name);
        }
        let count = scenario.nodes.len();
        let mut outbox = Outbox::new();
        if !scenario.samples_bytes() {
            outbox.cache_compressed((count * CACHED_BYTES_PER_NODE).max(CACHED_BYTES_MIN));
        }
        let mut world = Self {
            scenario,
            key,
            pool,
            outbox,
            nodes: std::iter::repeat_with(|| None).take(count).collect(),
            hosts: Host::all(scenario),
            alarms: vec![Alarm::OFF; count],
            clocks: clocks(scenario),
            fabric: Fabric::new(scenario, key),
            streams: Streams::new(count),
            live: NodeSet::new(count),
            events_issued: 0,
            member_events: 0,
            queries: Queries::default(),
            fault_rng: Rng::from_seed_stream(key, FAULT_STREAM),
            workload_rng: Rng::from_seed_stream(key, WORKLOAD_STREAM),
            buggify_rng: scenario
                .buggify
                .then(|| Rng::from_seed_stream(key, BUGGIFY_STREAM).into()),
            buggify_driver: scenario.buggify_driver.then(|| {
                buggify_driver::BuggifyDriver::new(Rng::from_seed_stream(key, DRIVER_STREAM)).into()
            }),
            operations: BTreeMap::new(),
            next_operation: 0,
            answers: Vec::new(),
            requests: Vec::new(),
            shut_down: None,
            refused_answers: 0,
            notes: Vec::new(),
            digest: Digest::new(),
            sampling: None,
            application,
            guest: None,
            guest_due: Nanos::MAX,
            flushes: Vec::new(),
            resolved: None,
            observers,
            changed_views: None,
            evidence: Vec::new(),
            last_pings: None,
        };
        for disk in world.hosts.iter_mut().filter_map(|it| it.disk.as_mut()) {
            disk.compact_bytes_min = scenario.buggify.then_some(buggify::COMPACT_BYTES_MIN);
        }
        world
    }

    /// Goes to time zero. A warm start builds every node here; a cold one plans their boots.
    pub(crate) fn start(&mut self, guest: Option<Box<dyn Guest>>) {
        if guest.is_some() || self.buggify_driver.is_some() {
            self.outbox.listen();
            self.outbox.accept_messages();
        }
        if self.scenario.servers.as_ref().is_some_and(|it| Feature::Doctor.is_in(it)) {
            self.keep_evidence();
        }
        self.guest = guest;
        self.plan_scenario();
        self.settle_application(true);
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.observers.monitor.is_waiting(view!(self))
            || self.guest.as_ref().is_some_and(|it| it.is_waiting(self.now()))
    }

    fn emit(&mut self, node: NodeIndex, fact: &Fact<'_>) {
        self.observers.emit(node, fact, view!(self));
    }

    pub fn emit_truth(&mut self, fact: GroundTruth<'_>) {
        self.observers.emit_truth(fact, view!(self));
    }

    fn plan_scenario(&mut self) {
        let (scenario, arrivals) = (self.scenario, &self.scenario.arrivals);
        match &scenario.start {
            Start::Warm => self.start_warm(arrivals),
            Start::Cold { boot, .. } => {
                for (node, &at) in (0..).zip(boot).filter(|(node, _)| !arrivals.contains_key(node))
                {
                    self.fabric.queue.push(at, EngineEvent::Boot(node));
                }
            }
        }
        for (&node, &at) in arrivals {
            self.hosts[node as usize].is_late = true;
            self.fabric.queue.push(at, EngineEvent::Boot(node));
        }
        for (node, spec) in (0..).zip(&scenario.nodes) {
            if let Some(claim) = spec.claim {
                self.fabric.queue.push(claim.boot, EngineEvent::Boot(node));
            }
        }
        for (index, fault) in (0..).zip(&scenario.faults) {
            self.fabric.queue.push(fault.at, EngineEvent::Fault(index));
            if let Some(until) = fault.until {
                self.fabric.queue.push(until, EngineEvent::FaultEnd(index));
            }
        }
        for (index, work) in (0..).zip(&scenario.workload) {
            self.fabric.queue.push(work.at, EngineEvent::Work(index));
        }
    }

    /// Virtual time.
    pub const fn now(&self) -> Nanos {
        self.fabric.now
    }

    /// A node, if its process runs.
    pub fn node(&self, node: NodeIndex) -> Option<&Node> {
        self.nodes.get(node as usize)?.as_ref()
    }

    /// Processes every event up to and including `until`.
    pub fn run_until(&mut self, until: Nanos) {
        while self.step(until) {}
        self.fabric.now = self.fabric.now.max(until);
    }

    /// Processes the events that are due by `limit`, and takes each from `budget`. Returns false if that ran out first.
    pub fn step_within(&mut self, limit: Nanos, budget: &mut u64) -> bool {
        while *budget > 0 && self.step(limit) {
            *budget -= 1;
        }
        *budget > 0
    }

    /// Processes the next event, if it is due by `limit`; false: none is.
    pub fn step(&mut self, limit: Nanos) -> bool {
        let due = self.application.as_ref().map_or(self.guest_due, |it| it.deadline());
        let Some((at, event)) = self.fabric.queue.pop_until(limit.min(due)) else {
            if due <= limit && self.guest.is_some() {
                self.step_guest();
            } else if due <= limit {
                self.step_application(due);
            }
            return due <= limit;
        };
        self.look_ahead();
        self.advance(at);
        match event {
            EngineEvent::Wake(node) => self.on_wake(node),
            EngineEvent::Packet(packet) => self.on_packet(packet),
            EngineEvent::Stream { connection, step } => self.on_stream(connection, step),
            EngineEvent::Boot(node) => self.on_boot(node),
            EngineEvent::Join { node, life } => self.on_join(node, life),
            EngineEvent::Lonely { node, life } => self.on_lonely(node, life),
            EngineEvent::Exit { node, life } => self.on_exit(node, life),
            EngineEvent::Fault(index) => self.begin_fault(index),
            EngineEvent::FaultEnd(index) => self.end_fault(index),
            EngineEvent::Phase { fault, on } => self.begin_phase(fault, on),
            EngineEvent::Ready { node, life } => self.on_ready(node, life),
            EngineEvent::Work(index) => self.on_work(index),
        }
        if self.application.is_some() {
            use EngineEvent::{Fault, FaultEnd, Phase};
            self.settle_application(matches!(event, Fault(_) | FaultEnd(_) | Phase { .. }));
        }
        true
    }

    /// Moves time to the next event, after the measurements that are due before it.
    fn advance(&mut self, at: Nanos) {
        if at > self.observers.next_sample {
            self.observers.next_sample = self.observers.monitor.sample(at - 1, view!(self));
        }
        self.fabric.now = at;
        self.fabric.totals.engine_events += 1;
    }

    /// What the clock of a host shows.
    pub fn local_now(&self, node: NodeIndex) -> Instant {
        let now = self.fabric.now;
        let clock = self.clocks.get(node as usize);
        Instant::from_nanos(clock.map_or(now, |clock| clock.local(now)))
    }

    /// How far the clock of a host is behind virtual time.
    pub(crate) fn clock_lag(&self, node: NodeIndex) -> i64 {
        self.fabric.now.wrapping_sub(self.local_now(node).as_nanos()).cast_signed()
    }

    /// What the clock of a host shows at an input. As after a suspension, its node first learns what that clock has lost.
    pub(crate) fn time_of_input(&mut self, node: NodeIndex) -> Instant {
        if !self.clocks.is_empty() {
            let lag = self.clock_lag(node);
            let lost = lag - std::mem::replace(&mut self.hosts[node as usize].clock_lag, lag);
            if lost != 0 && self.tell(node, Control::LostTime(lost)) {
                self.observers.emit_io(node, crate::observer::Io::LostTime(lost), view!(self));
            }
        }
        self.local_now(node)
    }

    pub fn node_count(&self) -> u32 {
        u32::try_from(self.nodes.len()).expect("fewer than 2^32 nodes")
    }
}
