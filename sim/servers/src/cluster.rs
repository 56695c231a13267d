//! The `consul` agents of a scenario, one on each member host, and the applications that use them.
//!
//! [`Agent`](uwasa_consul_core::agent::Agent) makes every decision. This module only moves its messages, disk jobs and time.
//! Faults strike hosts in the world, and [`Cluster::follow_hosts`] then brings agents, links and applications in line.

mod acl;
mod actions;
mod admin;
mod app;
mod application;
mod certificates;
mod choice;
mod commands;
mod direct;
mod disk;
pub(super) mod doctor;
mod egress;
pub(super) mod gateway;
mod history;
mod holders;
mod host;
mod issuer;
mod ledger;
mod lifecycle;
pub(crate) mod limits;
mod link;
mod local;
mod observe;
mod operator;
mod own_tokens;
mod reach;
mod rows;
mod service;
pub(super) mod site;
mod strays;
mod tags;
#[cfg(test)]
mod tests;
mod triggers;
mod value;
mod views;
mod wall_clock;
mod warm_up;
mod wire;

use std::collections::BTreeMap;
use std::sync::Arc;

use uwasa_core::rng::Rng;

use super::queue::Queue;
use super::tcp::{Links, TcpEvent};
use uwasa_sim_engine::fact::{Moment, ServerFact};
use uwasa_sim_engine::world::application::{Context, Effect};
use uwasa_sim_engine::world::host::ProcessId;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario, Servers};

use actions::Roles;
use app::{Client, Timer};
use gateway::Gateway;
use host::Host;
use ledger::Ledger;
use operator::Operator;

/// The first of the world's random streams for each purpose; one per host or client follows.
const SEED_STREAMS: u64 = 32 << 32;
const HOST_STREAMS: u64 = 33 << 32;
const CLIENT_STREAMS: u64 = 34 << 32;
const ROLE_STREAM: u64 = 35 << 32;

const MILLISECOND: Nanos = 1_000_000;
const SECOND: Nanos = 1_000 * MILLISECOND;

/// Something that is due. Payloads wait with their host or link, which keeps the queue cheap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    /// The deadline of an agent may have come.
    Wake(NodeIndex),
    /// A slow CPU has done the work of one input.
    Ready {
        host: NodeIndex,
        life: u32,
    },
    /// The oldest disk job of this lane is due.
    Disk {
        host: NodeIndex,
        life: u32,
        lane: u8,
    },
    /// A host boots after a torn write.
    Boot {
        host: NodeIndex,
        life: u32,
    },
    /// The run of a check on an instance that hangs times out.
    CheckTimeout {
        host: NodeIndex,
        run: u32,
    },
    /// An instance updates its TTL check.
    Heartbeat {
        host: NodeIndex,
        instance: u32,
        check: u16,
    },
    Tcp(TcpEvent),
    /// A Raft frame arrives that was taken out of its connection.
    LateFrame {
        host: NodeIndex,
        life: u32,
        frame: u32,
    },
    /// An agent reviews its waiting replies.
    Egress(NodeIndex),
    /// A busy Raft thread runs.
    Batch {
        host: NodeIndex,
        action: u32,
    },
    /// A fault begins that this host has triggered.
    Strike {
        fault: u32,
        host: NodeIndex,
    },
    /// An operator asks a server whether it is ready.
    AskReady {
        host: NodeIndex,
        action: u32,
    },
    /// The examination of `consul doctor` takes in what has arrived.
    Examine {
        host: NodeIndex,
        life: u32,
    },
    /// A server fires the next event of its claim.
    Claim(NodeIndex),
    /// The tool that keeps the tokens of a host looks at them.
    Provision(NodeIndex),
    /// An agent looks at its certificate or its CA.
    CertificateTick(NodeIndex),
    Certificate(NodeIndex, certificates::Step),
    /// A timer of an application may have come.
    Client(u32, Timer),
    /// An action of the plan begins or ends.
    Action {
        index: u32,
        begins: bool,
    },
    /// A backup or restore makes its next attempt.
    Operator {
        index: u32,
        attempt: u32,
    },
}

/// Facts that have not reached the observers yet.
#[derive(Default)]
struct Facts {
    now: Nanos,
    list: Vec<(Moment, ServerFact)>,
    /// The hosts whose agents are not observed: see [`strays`].
    strays: Vec<NodeIndex>,
}

impl Facts {
    fn emit(&mut self, node: NodeIndex, fact: ServerFact) {
        if !self.strays.contains(&node) || !strays::is_hidden(&fact) {
            self.list.push((Moment { at: self.now, node }, fact));
        }
    }
}

/// All agents and applications.
pub(crate) struct Cluster {
    plan: Arc<Servers>,
    key: [u8; 32],
    queue: Queue<Event>,
    hosts: Vec<Host>,
    /// Hosts that have new tasks.
    runnable: Vec<NodeIndex>,
    links: Links,
    /// What waits for the other datacenters; `None`: there are none.
    gateway: Option<Gateway>,
    clients: Vec<Client>,
    operators: Vec<Operator>,
    /// The backups, by their position in the plan.
    backups: BTreeMap<u32, operator::Archive>,
    /// What each `roll_back_disk` will put back, by action and host.
    images: BTreeMap<(u32, NodeIndex), admin::Image>,
    late_frames: wire::LateFrames,
    originals: strays::Originals,
    signings: certificates::Signings,
    aimed: triggers::Stages,
    pub(crate) doctor: doctor::Doctor,
    ledger: Ledger,
    views: views::Views,
    roles: Roles,
    /// The hosts of each action that has begun.
    struck: BTreeMap<u32, Vec<NodeIndex>>,
    /// What the world must do for the cluster.
    effects: Vec<Effect>,
    /// A process has started or ended since [`Self::follow_hosts`].
    hosts_changed: bool,
    /// How far the agents' clocks are ahead of the run: see [`warm_up`].
    head_start: Nanos,
    must_warm_up: bool,
    facts: Facts,
    #[cfg(test)]
    script: Option<tests::script::Script>,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Cluster({} servers, {} clients)", self.plan.count, self.clients.len())
    }
}

impl Cluster {
    /// The cluster of a scenario, before any host has booted.
    pub(super) fn new(scenario: &Scenario, plan: Arc<Servers>, key: [u8; 32]) -> Box<Self> {
        let new_host = |node: NodeIndex| {
            let rng = Rng::from_seed_stream(key, HOST_STREAMS + u64::from(node));
            Host::new(scenario.node_name(node), node < plan.count, &plan, rng)
        };
        let mut hosts: Vec<Host> = (0..scenario.members_len()).map(new_host).collect();
        service::place(&plan, &mut hosts);
        let clients = app::clients(&plan, key);
        for (number, client) in (0..).zip(&clients) {
            hosts[client.on as usize].clients.push(number);
        }
        let mut queue = Queue::new();
        for (index, action) in (0..).zip(&plan.actions) {
            queue.push(action.at, Event::Action { index, begins: true });
            if let Some(until) = action.until {
                queue.push(until, Event::Action { index, begins: false });
            }
        }
        for host in 0..scenario.members_len() {
            if plan.guards.has_agent_tokens {
                queue.push(SECOND, Event::Provision(host));
            }
            if plan.guards.certificate_lifetime.is_some() {
                queue.push(SECOND / 2, Event::CertificateTick(host));
            }
        }
        let head_start = warm_up::head_start(scenario, &plan);
        Box::new(Self {
            key,
            queue,
            hosts,
            runnable: Vec::new(),
            links: Links::default(),
            gateway: plan.federation.as_ref().map(|_| Gateway::default()),
            clients,
            operators: Vec::new(),
            backups: BTreeMap::new(),
            images: BTreeMap::new(),
            late_frames: wire::LateFrames::default(),
            originals: strays::Originals::default(),
            signings: certificates::Signings::default(),
            aimed: BTreeMap::new(),
            doctor: doctor::Doctor::default(),
            ledger: Ledger::new(scenario, &plan),
            views: views::Views::default(),
            roles: Roles::new(Rng::from_seed_stream(key, ROLE_STREAM)),
            struck: BTreeMap::new(),
            effects: Vec::new(),
            hosts_changed: false,
            head_start,
            must_warm_up: head_start > 0,
            facts: Facts::default(),
            #[cfg(test)]
            script: None,
            plan,
        })
    }

    /// Does what is due next.
    fn handle_next(&mut self, context: &mut Context<'_>) {
        let Some(event) = self.queue.pop() else { return };
        match event {
            Event::Wake(host) => self.wake(host, context),
            Event::Ready { host, life } => self.ready(host, life),
            Event::Disk { host, life, lane } => self.finish_job(host, life, lane),
            Event::Boot { host, life } => self.effects.push(Effect::Boot { host, life }),
            Event::CheckTimeout { host, run } => self.time_out_check(host, run),
            Event::Heartbeat { host, instance, check } => self.heartbeat(host, instance, check),
            Event::Tcp(event) => self.tcp(context.fabric).handle(event),
            Event::LateFrame { host, life, frame } => self.deliver_frame(host, life, frame),
            Event::Egress(host) => self.give(host, host::Task::Egress),
            Event::Batch { host, action } => self.run_batch(host, action),
            Event::Strike { fault, host } => self.begin_aimed(fault, host),
            Event::AskReady { host, action } => self.ask_ready(host, action),
            Event::Examine { host, life } => {
                doctor::Examiner(self).give(ProcessId { host, life }, doctor::Work::Poll);
            }
            Event::Claim(host) => self.fire_claim(host),
            Event::Provision(host) => self.provision(host),
            Event::CertificateTick(host) => self.tick_certificates(host),
            Event::Certificate(host, step) => self.give(host, host::Task::Certificate(step)),
            Event::Client(client, timer) => self.ring(client, timer),
            Event::Action { index, begins } => self.act(index, begins, context),
            Event::Operator { index, attempt } => self.attempt(index, attempt),
        }
    }
}
