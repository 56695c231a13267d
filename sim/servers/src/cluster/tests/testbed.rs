//! Steps the engine's [`Cluster`] under the safety checkers. No gossip node runs: the test reports the member events.

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;
use uwasa_consul_core::agent::{Agent, Input, Member, MemberStatus};
use uwasa_consul_core::http::{self, Parsed, Response};
use uwasa_consul_core::replica::Replica;
use uwasa_consul_core::rpc::{Message, RpcRequest};
use uwasa_consul_core::storage::MemoryFiles;
use uwasa_consul_core::store::Snapshot;
use uwasa_core::pool::Pool;
use uwasa_core::rng::Rng;
use uwasa_core::time::{MILLISECOND, SECOND};
use uwasa_sim_base::{Nanos, NodeIndex};
use uwasa_sim_engine::check::Invariants;
use uwasa_sim_engine::digest::Digest;
use uwasa_sim_engine::fact::{Answered, ServerFact, WorldView};
use uwasa_sim_engine::net::{Fabric, Power, Presence};
use uwasa_sim_engine::run::plugin::Plugin as _;
use uwasa_sim_engine::world::application::HostSoftware as _;
use uwasa_sim_scenario::{Scenario, Spec};

use super::super::host::Task;
use super::super::{Cluster, Context, Effect};
use super::script::{Event, Machine, Pending, Script, Ticket};
use crate::ServerPlugin;
use crate::tcp::Readable;

const HOSTS: usize = 12;
const CHECKERS: [&str; 5] =
    ["one_leader", "acknowledged", "linearizable", "indexes", "replicas_equal"];

/// Dropping it asserts the verdicts of the checkers.
pub(super) struct Testbed {
    seed: u64,
    scenario: Scenario,
    pub(super) cluster: Box<Cluster>,
    fabric: Fabric,
    pool: Pool,
    digest: Digest,
    nodes: Vec<Option<uwasa_core::node::Node>>,
    invariants: Invariants,
    rate: u64,
    /// The successful requests of the simulated clients, and when each ended.
    pub(super) answers: Vec<(Nanos, Answered)>,
    /// The invariants that the test breaks on purpose.
    pub(super) unchecked: &'static [&'static str],
}

pub(super) fn node_id(machine: usize) -> String {
    Uuid::from_u128(machine as u128 + 1).to_string()
}

fn host(machine: usize) -> NodeIndex {
    machine.try_into().unwrap()
}

impl Testbed {
    /// Bootstraps a cluster, and waits until its servers are in the catalog. Clients on all hosts send about `rate` requests
    /// per second for one key, half of them writes.
    pub(super) fn new(seed: u64, servers: usize, rate: u64) -> Self {
        let names = Vec::from_iter((0..HOSTS).map(|machine| format!("n{machine}")));
        let clients = format!("at = '0s', from = '*', clients = {HOSTS}, timeout = '5s'");
        let text = format!(
            "title = 'test'
            nodes = {names:?}
            servers = {servers}
            duration = '1h'
            network.latency = {{ low = '200us', high = '2200us' }}
            work = [{{ put = 'k', {clients} }}, {{ read = 'k', {clients} }}, {{ read = 'k', mode = 'consistent', {clients} }}]"
        );
        let (spec, mut rng, mut key) =
            (Spec::of(&text), Rng::from_seed_stream([0; 32], seed), [0; 32]);
        rng.fill(&mut key);
        let (scenario, plan) = (Scenario::clone(spec.root()), spec.root().servers().unwrap());
        let wanted = |name: &str| CHECKERS.contains(&name);
        let mut world = Self {
            seed,
            cluster: Cluster::new(&scenario, Arc::new(plan.clone()), key),
            fabric: Fabric::new(&scenario, key),
            pool: Pool::new(seed),
            digest: Digest::new(),
            nodes: names.iter().map(|_| None).collect(),
            invariants: Invariants::only(
                spec.root(),
                ServerPlugin.checkers(spec.root(), &wanted),
                None,
                &wanted,
            ),
            scenario,
            rate,
            answers: Vec::new(),
            unchecked: &[],
        };
        // These tests boot each machine themselves.
        (world.cluster.head_start, world.cluster.must_warm_up) = (0, false);
        world.cluster.script = Some(Script::new(rng));
        world.limit_rate(rate);
        (0..servers).for_each(|_| _ = world.add_machine(Some(servers)));
        world.wait_for(30 * SECOND, "a bootstrap", |world| {
            let services = |it| world.agent(it).view().store.services().all().count();
            world.leader().is_some() && (0..servers).all(|it| services(it) == servers)
        });
        world
    }

    fn limit_rate(&mut self, rate: u64) {
        let plan = Arc::make_mut(&mut self.cluster.plan);
        for (clients, share) in plan.clients.iter_mut().zip([2, 4, 4]) {
            match (share * u64::from(plan.count) * SECOND).checked_div(rate.min(self.rate)) {
                Some(every) => clients.every = every,
                None => clients.until = 0,
            }
        }
    }

    /// Heals all faults, then asserts that the servers converge and that clients have had more than `answered` answers.
    pub(super) fn check(mut self, answered: usize) {
        self.heal();
        self.loss = 0;
        self.limit_rate(40);
        (0..self.size()).for_each(|machine| self.start_later(machine, MILLISECOND));
        self.pass(10 * SECOND);
        self.limit_rate(0);
        self.pass(10 * SECOND);
        assert!(self.leader().is_some(), "no leader at the end");
        let stores = self.living().into_iter().map(|it| Snapshot::of(self.replica(it).store()));
        assert!(Vec::from_iter(stores).windows(2).all(|two| two[0] == two[1]), "the stores differ");
        assert!(self.answers.len() > answered, "only {} answers", self.answers.len());
    }

    /// Acts on the cluster, and runs it until it waits for time to pass.
    fn act(&mut self, action: impl FnOnce(&mut Cluster, &mut Context<'_>)) {
        let Self { scenario, cluster, fabric, pool, digest, nodes, .. } = self;
        let (clocks, hosts, notes) = (&[], &[], &mut Vec::new());
        cluster.facts.now = fabric.now;
        let mut context = Context {
            scenario,
            fabric,
            clocks,
            hosts,
            nodes,
            pool,
            evidence: &[],
            digest,
            notes,
            head_start: 0,
            behind: 0,
        };
        action(cluster, &mut context);
        cluster.settle(&mut context);
        assert!(notes.is_empty(), "{notes:?}");
        let machines = &cluster.script.as_ref().unwrap().machines;
        for (moment, mut fact) in cluster.facts.list.drain(..) {
            if let ServerFact::Answered(answer) = fact {
                self.answers.push((moment.at, answer));
            } else if let ServerFact::InCluster(id) = &mut fact {
                // Moved servers take a new cluster id, but must continue the same history.
                *id = 0;
            }
            if !machines.get(moment.node as usize).is_some_and(|it| it.is_rival) {
                self.invariants.observe_server(moment, &fact);
            }
        }
        while let Some(effect) = self.cluster.effects.pop() {
            match effect {
                Effect::LeaveGossip(host) => {
                    self.gossip(host as usize, MemberStatus::Left);
                    self.input(host as usize, Input::GossipLeft);
                }
                Effect::Exit { host, .. } => self.kill(host as usize),
                _ => unreachable!("the scenario has no faults"),
            }
        }
    }

    pub(super) fn pass(&mut self, time: Nanos) {
        let until = self.now() + time;
        while let due = self.cluster.deadline().min(self.queue.next())
            && due <= until
        {
            self.fabric.now = due;
            match if due < self.cluster.deadline() { self.queue.pop() } else { None } {
                None => self.act(Cluster::handle_next),
                Some(Event::Raft { to, link, side, bytes }) => {
                    let message = Readable::Receive(link, side, Some(Message::Raft(bytes)));
                    self.act(|cluster, _| cluster.give(to, Task::Read(message)));
                }
                Some(Event::Start(it)) if !self.is_up(it) && !self.machines[it].is_gone => {
                    self.start(it)
                }
                Some(Event::Resume(it)) if self.machines[it].paused_until == due => {
                    self.set_power(it, Power::Up)
                }
                Some(_) => {}
            }
        }
        self.fabric.now = until;
    }

    /// Runs until a condition holds, and fails the test if that takes longer than `timeout`.
    #[track_caller]
    pub(super) fn wait_for(&mut self, timeout: Nanos, what: &str, holds: impl Fn(&Self) -> bool) {
        let end = self.now() + timeout;
        while !holds(self) {
            assert!(self.now() < end, "timed out waiting for {what}");
            self.pass(5 * MILLISECOND);
        }
    }

    pub(super) fn input(&mut self, machine: usize, input: Input) {
        self.act(|cluster, _| cluster.give(host(machine), Task::Input(input)));
    }

    /// Adds a machine that does not run yet.
    pub(super) fn prepare(&mut self, expect: Option<usize>) -> usize {
        let (node_id, election) = (node_id(self.size()), Duration::from_secs(1));
        let machine = Machine { node_id, expect, election, is_hidden: true, ..Machine::default() };
        self.machines.push(machine);
        self.size() - 1
    }

    pub(super) fn add_machine(&mut self, expect: Option<usize>) -> usize {
        let machine = self.prepare(expect);
        self.boot(machine);
        machine
    }

    /// Adds a server with an empty disk.
    pub(super) fn add(&mut self) -> usize {
        self.add_machine(Some(0))
    }

    /// Starts an agent, and lets gossip announce it.
    pub(super) fn boot(&mut self, machine: usize) {
        self.machines[machine].is_hidden = false;
        self.start(machine);
        self.gossip(machine, MemberStatus::Alive);
    }

    pub(super) fn start(&mut self, machine: usize) {
        self.set_member(machine, MemberStatus::Alive);
        self.machines[machine].pending.clear();
        self.fabric.presence[machine] = Presence::running(self.fabric.presence[machine].life + 1);
        self.act(Cluster::follow_hosts);
        let seeds = self.machines[machine].seeds.iter().map(|seed| self.address(*seed).ip());
        self.input(machine, Input::Seeds(seeds.collect()));
        self.input(machine, Input::SeedsTried);
    }

    pub(super) fn start_later(&mut self, machine: usize, delay: Nanos) {
        let at = self.now() + delay;
        self.queue.push(at, Event::Start(machine));
    }

    fn set_member(&mut self, machine: usize, status: MemberStatus) -> Arc<Member> {
        let (address, it) = (self.address(machine), &mut self.machines[machine]);
        let port = it.expect.map(|_| address.port());
        let member = Member::new(&format!("n{machine}"), address.ip(), status, &it.node_id, port);
        Arc::clone(it.member.insert(Arc::new(member)))
    }

    /// Reports the status of a member to all agents, also across partitions.
    pub(super) fn gossip(&mut self, machine: usize, status: MemberStatus) {
        let member = self.set_member(machine, status);
        (0..self.size()).for_each(|to| self.input(to, Input::Member(Arc::clone(&member))));
    }

    fn set_power(&mut self, machine: usize, power: Power) {
        if self.is_up(machine) {
            self.fabric.presence[machine].power = power;
            self.act(Cluster::follow_hosts);
        }
    }

    /// Cuts the power of a machine, also in the middle of its disk jobs.
    pub(super) fn kill(&mut self, machine: usize) {
        self.set_power(machine, Power::Off);
    }

    /// Fails a machine permanently, and lets gossip detect that.
    pub(super) fn lose(&mut self, machine: usize) {
        self.kill(machine);
        self.machines[machine].is_gone = true;
        self.gossip(machine, MemberStatus::Failed);
    }

    pub(super) fn pause(&mut self, machine: usize, time: Nanos) {
        let until = self.now() + time;
        self.machines[machine].paused_until = until;
        self.queue.push(until, Event::Resume(machine));
        self.set_power(machine, Power::Paused);
    }

    /// Stalls the disk of a server. Jobs that have begun still complete.
    pub(super) fn hang(&mut self, machine: usize, time: Nanos) {
        let (until, it) = (self.now() + time, &mut self.machines[machine]);
        it.stalled_until = it.stalled_until.max(until);
    }

    /// Replaces the current partition. A machine on neither side reaches both.
    pub(super) fn partition(&mut self, sides: [&[usize]; 2]) {
        let sides = sides.map(|side| side.iter().copied().map(host).collect());
        self.fabric.topology.heal(0);
        self.fabric.topology.partition(0, &sides, false);
        self.act(Cluster::follow_hosts);
    }

    pub(super) fn isolate(&mut self, side: &[usize]) {
        self.partition([side, &Vec::from_iter((0..HOSTS).filter(|it| !side.contains(it)))]);
    }

    pub(super) fn heal(&mut self) {
        self.isolate(&[]);
    }

    /// Sends an HTTP request to an agent.
    pub(super) fn send(
        &mut self,
        machine: usize,
        method: &str,
        target: &str,
        body: &str,
    ) -> Ticket {
        assert_eq!(self.fabric.presence[machine].power, Power::Up);
        let request = http::Request { method, target, body: body.to_owned().into() };
        let ticket = self.responses.len();
        self.responses.push(None);
        self.act(|cluster, context| {
            let (it, script) = (&mut cluster.hosts[machine], cluster.script.as_mut().unwrap());
            let (agent, now) =
                (&mut it.process.as_mut().unwrap().agent, context.local(host(machine)));
            let pending = &mut script.machines[machine].pending;
            let mut id = || Uuid::from_u64_pair(script.rng.next_u64(), script.rng.next_u64());
            match http::parse(&request, &it.context, None, &mut id) {
                Parsed::Servers(request) => {
                    let id = agent.submit(RpcRequest::Api(request.clone()), now);
                    pending.insert(id, (ticket, Pending::Request(Box::new(request))));
                }
                Parsed::Local(call) => match agent.edit_local(now, |local| call(local, now)) {
                    (response, Some(id)) => {
                        _ = pending.insert(id, (ticket, Pending::Edit(response)))
                    }
                    (response, None) => script.responses[ticket] = Some(response),
                },
                _ => panic!("{target} is invalid, or needs a real agent"),
            }
            cluster.drain(host(machine), context);
            cluster.runnable.push(host(machine));
        });
        ticket
    }

    /// Submits a call to an agent, as its driver does.
    pub(super) fn submit(&mut self, machine: usize, request: RpcRequest) -> Ticket {
        let ticket = self.responses.len();
        self.responses.push(None);
        self.act(|cluster, context| {
            let agent = &mut cluster.hosts[machine].process.as_mut().unwrap().agent;
            let id = agent.submit(request, context.local(host(machine)));
            let script = cluster.script.as_mut().unwrap();
            script.machines[machine].pending.insert(id, (ticket, Pending::Call));
            cluster.drain(host(machine), context);
            cluster.runnable.push(host(machine));
        });
        ticket
    }

    pub(super) fn has_response(&self, ticket: Ticket) -> bool {
        self.responses[ticket].is_some()
    }

    #[track_caller]
    pub(super) fn response(&mut self, ticket: Ticket, timeout: Nanos) -> Response {
        self.wait_for(timeout, "a response", |world| world.has_response(ticket));
        self.responses[ticket].take().unwrap()
    }

    pub(super) const fn now(&self) -> Nanos {
        self.fabric.now
    }

    pub(super) fn size(&self) -> usize {
        self.machines.len()
    }

    pub(super) fn address(&self, machine: usize) -> SocketAddr {
        self.fabric.topology.advertise(host(machine))
    }

    pub(super) fn files(&self, machine: usize) -> MemoryFiles {
        self.cluster.hosts[machine].disk.files.clone()
    }

    pub(super) fn is_up(&self, machine: usize) -> bool {
        self.fabric.presence[machine].is_up()
    }

    /// The machines that have not failed permanently.
    pub(super) fn living(&self) -> Vec<usize> {
        (0..self.size()).filter(|machine| !self.machines[*machine].is_gone).collect()
    }

    /// The machines with which this one has links.
    pub(super) fn peers(&self, machine: usize) -> Vec<usize> {
        let links = self.cluster.hosts[machine].process.iter().flat_map(|it| it.links.values());
        let peers = links.filter_map(|it| self.cluster.links.peer(it.0, it.1, &self.fabric));
        peers.map(|(peer, _)| peer as usize).collect()
    }

    pub(super) fn agent(&self, machine: usize) -> &Agent {
        self.cluster.hosts[machine].agent().expect("it runs")
    }

    fn running_replica(&self, machine: usize) -> Option<&Replica> {
        self.cluster.hosts[machine].agent()?.server()?.replica()
    }

    pub(super) fn replica(&self, machine: usize) -> &Replica {
        self.running_replica(machine).expect("it runs in a cluster")
    }

    pub(super) fn leader(&self) -> Option<usize> {
        (0..self.size()).find(|it| self.running_replica(*it).is_some_and(Replica::is_leader))
    }

    /// The voters in a server's membership.
    pub(super) fn voters(&self, machine: usize) -> Vec<usize> {
        let servers = &self.agent(machine).view().status.servers;
        let votes = |name: &str| servers.all().any(|(_, peer)| peer.votes && peer.name == name);
        (0..self.size()).filter(|it| votes(self.scenario.node_name(host(*it)))).collect()
    }

    /// The voters, if all of them run and have the same membership.
    pub(super) fn committed_voters(&self) -> Option<Vec<usize>> {
        let voters = self.voters(self.leader()?);
        let agrees = |machine: &usize| self.is_up(*machine) && self.voters(*machine) == voters;
        voters.iter().all(agrees).then_some(voters)
    }
}

impl Deref for Testbed {
    type Target = Script;

    fn deref(&self) -> &Script {
        self.cluster.script.as_ref().unwrap()
    }
}

impl DerefMut for Testbed {
    fn deref_mut(&mut self) -> &mut Script {
        self.cluster.script.as_mut().unwrap()
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let role = |machine| {
                let it = self.running_replica(machine)?;
                Some((it.is_leader(), it.last(), it.store().index(), self.voters(machine)))
            };
            let roles = Vec::from_iter((0..self.size()).map(role));
            return eprintln!("seed {} at {} ns: {roles:?}", self.seed, self.now());
        }
        let Self { seed, scenario, nodes, pool, fabric, invariants, .. } = self;
        let verdicts = invariants.judge(fabric.now, WorldView { scenario, nodes, pool, fabric });
        assert_eq!(verdicts.len(), CHECKERS.len());
        for it in verdicts.iter().filter(|it| !self.unchecked.contains(&it.name)) {
            let is_due =
                !self.answers.is_empty() && matches!(it.name, "acknowledged" | "linearizable");
            assert!(it.exercised > 0 || !is_due, "seed {seed}: {it:?}");
            assert_eq!(it.violations, 0, "seed {seed}: {it:?}");
        }
    }
}
