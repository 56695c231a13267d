//! Agents in virtual time. The world decides nothing: it moves their messages, runs their disk jobs and injects faults.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;
use uwasa_catalog::agent::{Agent, Input, Member, MemberStatus, Output, RequestId, Settings};
use uwasa_catalog::api::{self, RequestContext};
use uwasa_catalog::entry::Peer;
use uwasa_catalog::http::{self, Parsed, Response};
use uwasa_catalog::local::Local;
use uwasa_catalog::replica::Replica;
use uwasa_catalog::rpc::{Message, RpcRequest};
use uwasa_catalog::server::{self, Server, SessionEnd};
use uwasa_catalog::storage::{Files as _, Job, Lane, MemoryFiles};
use uwasa_catalog::store::Snapshot;
use uwasa_core::rng::Rng;
use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use super::clients::Clients;
use super::network::{EndId, Network};

/// Identifies an HTTP request and its response.
pub(crate) type Ticket = u64;

pub(super) enum Event {
    /// Work for one incarnation of an agent. It waits while the process is paused.
    Work(usize, u64, Work),
    Start(usize),
    Client(usize),
    Connect(EndId, usize),
    Deliver(EndId),
    CheckLinks,
}

pub(super) enum Work {
    Input(Box<Input>),
    Wake(Instant),
    /// The disk has finished the job with this number.
    Disk(u64),
    Request(Ticket, Box<Parsed>),
}

pub(super) struct Machine {
    /// `bootstrap_expect`; `None` on a client.
    pub(super) expect: Option<usize>,
    /// The election timeout, and the machines in the join list, from the next start on.
    pub(super) election: Duration,
    pub(super) seeds: Vec<usize>,
    /// Added to the time of each disk job.
    pub(super) fsync: u64,
    /// Gossip does not know it, and it knows nobody.
    pub(super) is_hidden: bool,
    pub(super) node_id: String,
    /// The test means it to lead a cluster of its own.
    pub(super) is_rival: bool,
    files: MemoryFiles,
    pub(super) agent: Option<Agent>,
    /// How often the agent has started.
    pub(super) incarnation: u64,
    /// The process is paused until this time.
    pub(super) paused: Instant,
    /// The disk is busy until this time.
    busy: Instant,
    jobs: BTreeMap<u64, Job>,
    requests: BTreeMap<RequestId, (Ticket, api::Request)>,
    /// Responses that wait for the catalog.
    edits: BTreeMap<RequestId, (Ticket, Response)>,
    /// What gossip says of it.
    status: MemberStatus,
    /// It has failed or left permanently.
    gone: bool,
    /// The next scheduled wake-up.
    alarm: Option<Instant>,
}

pub(crate) struct World {
    pub(crate) now: Instant,
    pub(crate) rng: Rng,
    events: BTreeMap<(Instant, u64), Event>,
    count: u64,
    pub(super) machines: Vec<Machine>,
    pub(crate) network: Network,
    pub(crate) clients: Clients,
    /// The responses that nobody has taken yet, and when they came.
    pub(super) responses: BTreeMap<Ticket, (Instant, Response)>,
    /// The leader of each term.
    leaders: BTreeMap<u64, usize>,
    /// How many snapshots servers have installed from a leader.
    pub(crate) snapshots_installed: u64,
    /// How long a disk takes to store such a snapshot.
    pub(crate) install_time: u64,
    pub(crate) ended_sessions: Vec<SessionEnd>,
}

fn name(machine: usize) -> String {
    format!("n{machine}")
}

pub(super) fn node_id(machine: usize) -> String {
    Uuid::from_u128(machine as u128 + 1).to_string()
}

fn address(machine: usize) -> IpAddr {
    Ipv4Addr::new(192, 0, 2, u8::try_from(machine).expect("few")).into()
}

fn context(machine: usize) -> RequestContext {
    RequestContext {
        datacenter: "dc1".into(),
        node: name(machine),
        pretty: false,
        value_bytes_max: 1 << 20,
        txn_bytes_max: 1 << 20,
        session_ttl_min: 0,
        remote_scripts: false,
        output_max: 100,
    }
}

fn settings(machine: usize, it: &Machine) -> Settings {
    let mut settings = Settings::new(context(machine), it.node_id.clone(), address(machine));
    settings.server = it.expect.map(|expect| {
        let peer = Peer { node_id: it.node_id.clone(), name: name(machine), votes: true };
        let mut server = server::Settings::new(peer, expect, it.election);
        server.has_seeds = !it.seeds.is_empty();
        let compaction = &mut server.compaction;
        (compaction.snapshot_writes, compaction.segment_bytes) = (100, 16 << 10);
        compaction.trailing_entries = 50;
        server
    });
    settings
}

impl World {
    /// Bootstraps a cluster, waits until its servers are in the catalog, and starts clients that write and read.
    pub(crate) fn new(seed: u64, servers: usize, clients: usize) -> Self {
        let mut world = Self {
            now: Instant::ZERO,
            rng: Rng::from_seed_stream([0; 32], seed),
            events: BTreeMap::new(),
            count: 0,
            machines: Vec::new(),
            network: Network::default(),
            clients: Clients::default(),
            responses: BTreeMap::new(),
            leaders: BTreeMap::new(),
            snapshots_installed: 0,
            install_time: 0,
            ended_sessions: Vec::new(),
        };
        world.at(0, Event::CheckLinks);
        (0..servers).for_each(|_| _ = world.add_machine(Some(servers)));
        world.wait_for(30 * SECOND, "a bootstrap", |world| {
            let is_registered =
                |machine| world.agent(machine).view().store.services().all().count() == servers;
            world.leader().is_some() && (0..servers).all(is_registered)
        });
        (0..clients).for_each(|_| world.start_client());
        world
    }

    pub(super) fn at(&mut self, delay: u64, event: Event) {
        self.count += 1;
        self.events.insert((self.now.plus_nanos(delay), self.count), event);
    }

    pub(super) fn work_at(&mut self, delay: u64, machine: usize, work: Work) {
        self.at(delay, Event::Work(machine, self.machines[machine].incarnation, work));
    }

    pub(crate) fn input(&mut self, machine: usize, input: Input) {
        self.work_at(0, machine, Work::Input(Box::new(input)));
    }

    /// Adds a server with an empty disk.
    pub(crate) fn add(&mut self) -> usize {
        self.add_machine(Some(0))
    }

    /// Adds a client agent.
    pub(crate) fn add_client_agent(&mut self) -> usize {
        self.add_machine(None)
    }

    pub(super) fn add_machine(&mut self, expect: Option<usize>) -> usize {
        let machine = self.prepare(expect);
        self.boot(machine);
        machine
    }

    /// Starts an agent, and lets gossip announce it.
    pub(super) fn boot(&mut self, machine: usize) {
        self.machines[machine].is_hidden = false;
        self.start(machine);
        self.gossip(machine, MemberStatus::Alive);
    }

    /// Adds a machine that does not run yet.
    pub(super) fn prepare(&mut self, expect: Option<usize>) -> usize {
        self.machines.push(Machine {
            expect,
            election: Duration::from_secs(1),
            seeds: Vec::new(),
            fsync: 0,
            is_hidden: true,
            node_id: node_id(self.machines.len()),
            is_rival: false,
            files: MemoryFiles::new(),
            agent: None,
            incarnation: 0,
            paused: Instant::ZERO,
            busy: Instant::ZERO,
            jobs: BTreeMap::new(),
            requests: BTreeMap::new(),
            edits: BTreeMap::new(),
            status: MemberStatus::Alive,
            gone: false,
            alarm: None,
        });
        self.network.sides.push(0);
        self.machines.len() - 1
    }

    pub(crate) fn start(&mut self, machine: usize) {
        let (mut seed, now) = ([0; 32], self.now);
        self.rng.fill(&mut seed);
        let is_known = |other: &usize| {
            *other == machine
                || !(self.machines[*other].is_hidden || self.machines[machine].is_hidden)
        };
        let members =
            (0..self.machines.len()).filter(is_known).map(|machine| self.member(machine)).collect();
        let it = &mut self.machines[machine];
        let (local, files) = (Local::new(&name(machine), seed, 0), Some(it.files.shared()));
        let mut agent = Agent::open(settings(machine, it), local, files, seed, now)
            .unwrap_or_else(|error| panic!("{} does not start: {error}", name(machine)));
        agent.handle(Input::Members(members), now);
        agent.start(now);
        agent.handle(Input::Seeds(it.seeds.iter().copied().map(address).collect()), now);
        agent.handle(Input::SeedsTried, now);
        (it.agent, it.alarm) = (Some(agent), None);
        it.incarnation += 1;
        self.execute_outputs(machine);
    }

    pub(crate) fn start_later(&mut self, machine: usize, delay: u64) {
        self.at(delay, Event::Start(machine));
    }

    fn member(&self, machine: usize) -> Arc<Member> {
        let Machine { status, expect, .. } = self.machines[machine];
        let port = expect.map(|_| 8300);
        Arc::new(Member::new(
            &name(machine),
            address(machine),
            status,
            &self.machines[machine].node_id,
            port,
        ))
    }

    /// Tells all agents the status of a member, as gossip would.
    pub(crate) fn gossip(&mut self, machine: usize, status: MemberStatus) {
        self.machines[machine].status = status;
        let member = self.member(machine);
        (0..self.machines.len()).for_each(|to| self.input(to, Input::Member(Arc::clone(&member))));
    }

    /// Cuts the power of a machine, also in the middle of its disk jobs.
    pub(crate) fn kill(&mut self, machine: usize) {
        let it = &mut self.machines[machine];
        if it.agent.take().is_some() {
            for job in std::mem::take(&mut it.jobs).into_values() {
                it.files.interrupt(job, &mut self.rng);
            }
            it.files.power_cut(&mut self.rng);
            it.requests.clear();
            it.edits.clear();
            self.network.forget(machine);
        }
    }

    /// Fails a machine permanently, and lets gossip detect that.
    pub(crate) fn lose(&mut self, machine: usize) {
        self.kill(machine);
        self.machines[machine].gone = true;
        self.gossip(machine, MemberStatus::Failed);
    }

    pub(crate) fn pause(&mut self, machine: usize, time: u64) {
        self.machines[machine].paused = self.now.plus_nanos(time);
    }

    /// Stalls the disk of a server. Earlier writes still complete first.
    pub(crate) fn hang(&mut self, machine: usize, time: u64) {
        self.machines[machine].busy = self.machines[machine].busy.max(self.now.plus_nanos(time));
    }

    pub(crate) fn files(&self, machine: usize) -> MemoryFiles {
        self.machines[machine].files.clone()
    }

    pub(crate) fn size(&self) -> usize {
        self.machines.len()
    }

    pub(crate) fn is_up(&self, machine: usize) -> bool {
        self.machines[machine].agent.is_some()
    }

    /// The machines that have not failed or left permanently.
    pub(crate) fn living(&self) -> Vec<usize> {
        (0..self.size()).filter(|machine| !self.machines[*machine].gone).collect()
    }

    pub(crate) fn agent(&self, machine: usize) -> &Agent {
        self.machines[machine].agent.as_ref().expect("it runs")
    }

    fn running_replica(&self, machine: usize) -> Option<&Replica> {
        self.machines[machine].agent.as_ref()?.server().and_then(Server::replica)
    }

    pub(crate) fn replica(&self, machine: usize) -> &Replica {
        self.running_replica(machine).expect("it runs in a cluster")
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        (0..self.size()).find(|it| self.running_replica(*it).is_some_and(Replica::is_leader))
    }

    /// The voters in a server's membership.
    pub(crate) fn voters(&self, machine: usize) -> Vec<usize> {
        let servers = &self.agent(machine).view().status.servers;
        let votes =
            |it: &usize| servers.all().any(|(_, peer)| peer.votes && peer.name == name(*it));
        (0..self.size()).filter(votes).collect()
    }

    /// The voters, if all of them run and have the same membership.
    pub(crate) fn committed_voters(&self) -> Option<Vec<usize>> {
        let voters = self.voters(self.leader()?);
        let agrees = |machine: &usize| self.is_up(*machine) && self.voters(*machine) == voters;
        voters.iter().all(agrees).then_some(voters)
    }

    /// Describes all servers, for failure messages.
    pub(crate) fn roles(&self) -> String {
        let role = |machine| {
            let it = self.running_replica(machine)?;
            Some((it.is_leader(), it.last(), it.store().index(), self.voters(machine)))
        };
        format!("at {:?}: {:?}", self.now, (0..self.size()).map(role).collect::<Vec<_>>())
    }

    pub(crate) fn snapshots(&self) -> Vec<Snapshot> {
        let replicas = (0..self.size()).filter_map(|machine| self.running_replica(machine));
        replicas.map(|replica| Snapshot::of(replica.store())).collect()
    }

    /// Sends an HTTP request to an agent.
    pub(crate) fn send(
        &mut self,
        machine: usize,
        method: &str,
        target: &str,
        body: &str,
    ) -> Ticket {
        let request = http::Request { method, target, body: Bytes::from(body.to_owned()) };
        let mut id = || Uuid::from_u64_pair(self.rng.next_u64(), self.rng.next_u64());
        let parsed = http::parse(&request, &context(machine), None, &mut id);
        self.send_parsed(machine, parsed)
    }

    pub(crate) fn send_parsed(&mut self, machine: usize, parsed: Parsed) -> Ticket {
        let ticket = self.count;
        self.work_at(0, machine, Work::Request(ticket, Box::new(parsed)));
        ticket
    }

    pub(crate) fn has_response(&self, ticket: Ticket) -> bool {
        self.responses.contains_key(&ticket)
    }

    /// Waits for a response.
    pub(crate) fn response(&mut self, ticket: Ticket, timeout: u64) -> Response {
        self.wait_for(timeout, "a response", |world| world.has_response(ticket));
        self.responses.remove(&ticket).expect("it has come").1
    }

    /// Runs until a condition holds, and fails the test if that takes longer than `timeout`.
    pub(crate) fn wait_for(&mut self, timeout: u64, what: &str, holds: impl Fn(&Self) -> bool) {
        let end = self.now.plus_nanos(timeout);
        while !holds(self) {
            assert!(self.now < end, "waited in vain for {what} {}", self.roles());
            self.pass(5 * MILLISECOND);
        }
    }

    pub(crate) fn pass(&mut self, time: u64) {
        let until = self.now.plus_nanos(time);
        while let Some(next) = self.events.first_entry().filter(|next| next.key().0 <= until) {
            self.now = next.key().0;
            match next.remove() {
                Event::Work(machine, incarnation, work) => self.work(machine, incarnation, work),
                Event::Start(machine) if self.is_up(machine) || self.machines[machine].gone => {}
                Event::Start(machine) => self.start(machine),
                Event::Client(client) => self.advance_client(client),
                Event::Connect(end, to) => self.connect(end, to),
                Event::Deliver(end) => self.deliver(end),
                Event::CheckLinks => self.check_links(),
            }
        }
        self.now = until;
    }

    pub(super) fn work(&mut self, machine: usize, incarnation: u64, work: Work) {
        let (it, now) = (&mut self.machines[machine], self.now);
        let Some(agent) = it.agent.as_mut().filter(|_| it.incarnation == incarnation) else {
            return;
        };
        if it.paused > now {
            let delay = it.paused.nanos_since(now);
            return self.work_at(delay, machine, work);
        }
        match work {
            Work::Input(input) => agent.handle(*input, now),
            Work::Wake(at) if it.alarm.take_if(|alarm| *alarm == at).is_none() => return,
            Work::Wake(_) => agent.handle(Input::Timeout, now),
            Work::Disk(number) => {
                agent.handle(Input::Disk(it.jobs.remove(&number).expect("a job").run()), now);
            }
            Work::Request(ticket, parsed) => match *parsed {
                Parsed::Servers(request) => {
                    let id = agent.submit(RpcRequest::Api(request.clone()), now);
                    it.requests.insert(id, (ticket, request));
                }
                Parsed::Local(call) => match agent.edit_local(now, |local| call(local, now)) {
                    (response, Some(id)) => drop(it.edits.insert(id, (ticket, response))),
                    (response, None) => drop(self.responses.insert(ticket, (now, response))),
                },
                Parsed::Response(response) => panic!("{response:?}"),
                _ => panic!("the request needs a real agent"),
            },
        }
        self.execute_outputs(machine);
    }

    pub(super) fn execute_outputs(&mut self, machine: usize) {
        while let Some(output) = self.machines[machine].agent.as_mut().and_then(Agent::next_output)
        {
            self.execute(machine, output);
        }
        if let Some(replica) = self.running_replica(machine).filter(|replica| replica.is_leader())
            && !self.machines[machine].is_rival
        {
            let term = replica.last().term;
            assert_eq!(*self.leaders.entry(term).or_insert(machine), machine, "term {term}");
        }
        let it = &mut self.machines[machine];
        if let Some(due) = it.agent.as_ref().and_then(Agent::deadline).map(|due| due.max(self.now))
            && it.alarm.is_none_or(|alarm| due < alarm)
        {
            it.alarm = Some(due);
            self.work_at(due.nanos_since(self.now), machine, Work::Wake(due));
        }
    }

    fn execute(&mut self, machine: usize, output: Output) {
        let incarnation = self.machines[machine].incarnation;
        match output {
            Output::Dial(link, to) => {
                let to = (0..self.size()).find(|machine| address(*machine) == to.ip());
                self.dial((machine, incarnation, link), to.expect("a member"));
            }
            Output::Close(link) => self.network.close((machine, incarnation, link)),
            Output::Send(link, message) => self.transmit((machine, incarnation, link), message),
            Output::Reply(link, call, response) => {
                self.transmit(
                    (machine, incarnation, link),
                    Message::Reply(call, response.render()),
                );
            }
            Output::Done(id, result) => {
                if let Some((ticket, response)) = self.machines[machine].edits.remove(&id) {
                    return drop(self.responses.insert(ticket, (self.now, response)));
                }
                let (ticket, request) = self.machines[machine].requests.remove(&id).expect("sent");
                let response = match result {
                    Ok(done) => {
                        http::respond(&request, done.render().into_reply().expect("a reply"))
                    }
                    Err(error) => Response::text(500, error.to_string()),
                };
                self.responses.insert(ticket, (self.now, response));
            }
            Output::Disk(job) => self.begin_job(machine, job),
            Output::Save(name, content) => {
                _ = self.files(machine).replace(name, content.as_bytes())
            }
            Output::SessionEnded(_, why) => self.ended_sessions.push(why),
            Output::LeaveGossip => {
                self.gossip(machine, MemberStatus::Left);
                self.input(machine, Input::GossipLeft);
            }
            Output::Left => {
                self.kill(machine);
                self.machines[machine].gone = true;
            }
            // These agents have no coordinates, and no checks that run.
            _ => {}
        }
    }

    fn begin_job(&mut self, machine: usize, job: Job) {
        if job.installs_snapshot() {
            self.snapshots_installed += 1;
            self.hang(machine, self.install_time);
        }
        let it = &mut self.machines[machine];
        let is_background = job.lane() == Lane::Background;
        let longest = if is_background { 100 * MILLISECOND } else { 5 * MILLISECOND };
        let delay =
            it.busy.nanos_since(self.now) + it.fsync + MILLISECOND / 5 + self.rng.below(longest);
        it.jobs.insert(self.count, job);
        self.work_at(delay, machine, Work::Disk(self.count));
    }
}
