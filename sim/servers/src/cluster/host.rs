//! An agent on its host: the tasks that wait for it, its alarm, and its outputs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use uwasa_consul_core::agent::{
    Agent, AgentTokens, Claim, ClusterError, Input, LinkId, Member, MemberStatus, Output,
    RequestId, Response,
};
use uwasa_consul_core::api::RequestContext;
use uwasa_consul_core::doctor::Examination;
use uwasa_consul_core::entry::Coordinate;
use uwasa_consul_core::local::{Item, Job, OUTPUT_MAX, Record};
use uwasa_consul_core::rpc::{Message, RpcRequest};
use uwasa_core::rng::Rng;
use uwasa_sim_base::nanos_text;
use uwasa_sim_engine::fact::guard::Charge;
use uwasa_sim_engine::fact::{Health, HostState};
use uwasa_sim_engine::world::application::Effect;
use uwasa_sim_scenario::{Nanos, NodeIndex, Overrides, Servers, Trigger};

use super::super::tcp::Readable;
use super::app::{Slot, cached};
use super::certificates::{self, Tls, Waiter};
use super::commands::Command;
use super::disk::Disk;
use super::gateway::{Inbound, Outbound};
use super::local::LocalState;
use super::observe::Reported;
use super::own_tokens::OwnTokens;
use super::service::Instance;
use super::wall_clock::WallClock;
use super::{Cluster, Context, Event, MILLISECOND};

/// The name of a datacenter that is the only one.
const DATACENTER: &str = "dc1";

/// For how many tasks an idle agent keeps room.
const IDLE_TASKS: usize = 4;

/// Who waits for the response to a request.
#[derive(Clone, Copy)]
pub(super) enum Caller {
    /// An application, as long as the ticket of its slot is this one.
    Client {
        client: u32,
        slot: Slot,
        ticket: u64,
    },
    /// A backup or restore, as long as it is at this attempt.
    Operator {
        index: u32,
        attempt: u32,
    },
    /// A leadership transfer.
    Transfer {
        to: NodeIndex,
        began: Nanos,
    },
    Command(Command),
    /// The tool that keeps the tokens of the host.
    Provision,
    Certificate(Waiter),
}

/// Work for an agent's process.
#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation per frame")]
pub(super) enum Task {
    Input(Input),
    Read(Readable),
    /// The same from another datacenter.
    ReadWan(Inbound),
    Submit(Caller, Box<RpcRequest>),
    /// A Raft frame of this server that has left its connection.
    LateFrame(uwasa_consul_core::entry::ServerId, bytes::Bytes),
    /// The Raft thread takes the inputs that wait for it.
    Batch {
        stays_busy: bool,
    },
    /// Its waiting replies may be due.
    Egress,
    /// Gossip has tried the join list.
    SeedsTried,
    /// A request about its services; `false` ends a maintenance.
    Edit(uwasa_sim_scenario::Edit, bool),
    /// The result of a check's run.
    Finish(Box<Job>, Health),
    /// An update of a TTL check.
    Report(String, Health),
    SetTokens(AgentTokens),
    /// Its state store is damaged.
    Diverge,
    Certificate(certificates::Step),
    /// Gossip has delivered an event of a claim.
    Claim(bytes::Bytes),
    Doctor(super::doctor::Work),
}

impl Task {
    const fn needs_socket(&self) -> bool {
        matches!(self, Self::Read(_) | Self::ReadWan(_) | Self::LateFrame(..))
    }
}

/// The process of an agent, and all that ends with it.
pub(super) struct Process {
    pub(super) agent: Agent,
    pub(super) dns_cache: uwasa_consul_core::dns::AnswerCache,
    pub(super) egress: Option<Box<super::egress::Egress>>,
    tasks: VecDeque<Task>,
    /// What blocked sockets hold back, in both directions.
    unread: Vec<Task>,
    unsent: Vec<Output>,
    /// The link and the side behind each of the agent's ids.
    pub(super) links: BTreeMap<LinkId, (u32, u8)>,
    /// Its links to and from other datacenters.
    pub(super) wan_links: BTreeSet<LinkId>,
    pub(super) callers: BTreeMap<RequestId, Caller>,
    /// Runs of checks that wait for their timeout.
    pub(super) hung_checks: BTreeMap<u32, Job>,
    /// The earliest wake in the queue.
    pub(super) wake: Nanos,
    /// Its deadline has stayed in the past after a timeout.
    spins: bool,
    /// A slow CPU works on the first task, or has done so.
    working: bool,
    worked: bool,
    /// How long the process stays after a graceful leave.
    pub(super) exit_after: Nanos,
    /// The revision of the local state that was last reported.
    pub(super) revision: Option<u64>,
    pub(super) reported: Reported,
    /// With rate limits: the request that the agent is taking.
    pub(super) arrival: Option<Charge>,
    /// The refusals of this step that do not belong to `arrival`.
    pub(super) late_refusals: Vec<Charge>,
    /// Under rate limits: the calls that block at a server, with their links.
    pub(super) queries: BTreeMap<u64, LinkId>,
    /// Under rate limits: the calls of its views.
    pub(super) fetches: BTreeSet<u64>,
    pub(super) is_provisioning: bool,
    /// `None` without `auto_encrypt`.
    pub(super) tls: Option<Box<Tls>>,
    /// Its dials whose certificate the server at this address has refused.
    pub(super) refused: BTreeMap<LinkId, SocketAddr>,
    /// The last claim of this server.
    pub(super) claim: Option<Claim>,
    /// The run of `consul doctor` that is under way, and when it began.
    pub(super) examination: Option<(Box<Examination>, Nanos)>,
    /// What was last reported of this client: whether it waits, and its own cluster.
    pub(super) choice: (bool, Option<u64>),
}

impl Process {
    pub(super) fn new(agent: Agent, plan: &Servers) -> Box<Self> {
        Box::new(Self {
            agent,
            dns_cache: Default::default(),
            egress: None,
            tasks: VecDeque::new(),
            unread: Vec::new(),
            unsent: Vec::new(),
            links: BTreeMap::new(),
            wan_links: BTreeSet::new(),
            callers: BTreeMap::new(),
            hung_checks: BTreeMap::new(),
            wake: Nanos::MAX,
            spins: false,
            working: false,
            worked: false,
            exit_after: 0,
            revision: None,
            reported: Reported::default(),
            arrival: None,
            late_refusals: Vec::new(),
            queries: Default::default(),
            fetches: BTreeSet::new(),
            is_provisioning: false,
            tls: plan.guards.certificate_lifetime.map(|_| Box::default()),
            refused: BTreeMap::new(),
            claim: None,
            examination: None,
            choice: (false, None),
        })
    }
}

/// A member host.
pub(super) struct Host {
    pub(super) context: RequestContext,
    pub(super) state: HostState,
    /// The life of its latest process, which is that of the gossip node too.
    pub(super) life: u32,
    pub(super) process: Option<Box<Process>>,
    /// Whether its next process is a server.
    pub(super) is_server: bool,
    /// How often its data directory was deleted; the node id depends on it.
    pub(super) generation: u32,
    /// The host and generation whose data directory it has got, and with that the node id.
    pub(super) moved_node: Option<(NodeIndex, u32)>,
    /// How often its agent has got another role or node id.
    pub(super) renewals: u32,
    /// Its server is new, and has not tried its join list yet.
    pub(super) has_seeds: bool,
    pub(super) overrides: Overrides,
    /// The actions in force that hinder its Raft messages.
    pub(super) impairments: Vec<u32>,
    pub disk: Disk,
    /// The local state that the last process has saved.
    pub(super) saved: Vec<(Item, Record)>,
    pub(super) local: LocalState,
    /// The member records of it that agents were given; all agents share them.
    pub(super) members: Vec<(MemberStatus, SocketAddr, Arc<Member>)>,
    /// Its address in the WAN pool, if it can run a server of a federation.
    pub(super) wan_addr: Option<SocketAddr>,
    pub(super) instances: Vec<Instance>,
    pub(super) clients: Vec<u32>,
    pub(super) wall_clock: WallClock,
    pub(super) tokens: OwnTokens,
    /// What was last reported of its certificate.
    pub(super) lacks_certificate: bool,
    pub(super) reaches_quorum: bool,
    /// The other servers to which it was last reported unable to send.
    pub(super) cut_off: Vec<NodeIndex>,
    pub(super) rng: Rng,
}

impl Host {
    /// What the node id of this host is made of.
    pub(super) fn node(&self, host: NodeIndex) -> (NodeIndex, u32) {
        self.moved_node.unwrap_or((host, self.generation))
    }

    pub(super) fn new(name: &str, is_server: bool, plan: &Servers, rng: Rng) -> Self {
        const BODY_BYTES: usize = 512 * 1_024;
        let context = RequestContext {
            datacenter: plan
                .federation
                .as_ref()
                .map_or(DATACENTER, |it| &it.names[it.index])
                .into(),
            node: name.into(),
            pretty: false,
            value_bytes_max: BODY_BYTES,
            txn_bytes_max: BODY_BYTES,
            session_ttl_min: i64::try_from(plan.agent.session_ttl_min).unwrap_or(i64::MAX),
            remote_scripts: false,
            output_max: OUTPUT_MAX,
        };
        Self {
            context,
            state: HostState::Off,
            life: 0,
            process: None,
            is_server,
            generation: 0,
            moved_node: None,
            renewals: 0,
            has_seeds: false,
            overrides: Overrides::default(),
            impairments: Vec::new(),
            disk: Disk::default(),
            saved: Vec::new(),
            local: LocalState::default(),
            members: Vec::new(),
            wan_addr: None,
            instances: Vec::new(),
            clients: Vec::new(),
            wall_clock: WallClock::RIGHT,
            tokens: OwnTokens::default(),
            lacks_certificate: false,
            reaches_quorum: false,
            cut_off: Vec::new(),
            rng,
        }
    }

    pub(super) fn agent(&self) -> Option<&Agent> {
        self.process.as_ref().map(|process| &process.agent)
    }

    /// Queues a task for its agent, if one runs. Returns whether that was idle.
    pub(super) fn give(&mut self, task: Task) -> bool {
        let Some(process) = &mut self.process else { return false };
        if task.needs_socket() && (self.state == HostState::Blocked || !process.unread.is_empty()) {
            process.unread.push(task);
            return false;
        }
        process.tasks.push_back(task);
        process.tasks.len() == 1
    }

    /// Its agent, if that is a server.
    pub(super) fn server(&self) -> Option<&Agent> {
        self.agent().filter(|agent| agent.server().is_some())
    }
}

impl Cluster {
    pub(super) fn process(&mut self, host: NodeIndex) -> Option<&mut Process> {
        self.hosts[host as usize].process.as_deref_mut()
    }

    /// Queues a task for the agent of a host, if one runs.
    pub(super) fn give(&mut self, host: NodeIndex, task: Task) {
        if self.hosts[host as usize].give(task) {
            self.runnable.push(host);
        }
    }

    /// Runs all agents that have tasks.
    pub(super) fn settle(&mut self, context: &mut Context<'_>) {
        while let Some(host) = self.runnable.pop() {
            self.work(host, context);
        }
    }

    /// The state or the clock of a host may have changed: its agent catches up.
    pub(super) fn resume(&mut self, host: NodeIndex, context: &mut Context<'_>) {
        self.observe_pace(host, context);
        let it = &mut self.hosts[host as usize];
        let Some(process) = &mut it.process else { return };
        if it.state == HostState::Up {
            process.tasks.extend(process.unread.drain(..));
            for output in std::mem::take(&mut process.unsent) {
                self.carry_out(host, output, context);
            }
        }
        self.runnable.push(host);
    }

    fn work(&mut self, host: NodeIndex, context: &mut Context<'_>) {
        let is_slow = context.fabric.presence(host).slow;
        loop {
            let it = &mut self.hosts[host as usize];
            let Some(process) = it.process.as_mut().filter(|_| it.state != HostState::Paused)
            else {
                return;
            };
            if process.tasks.is_empty() {
                // One push/pull can bring a task for each member, and all agents would keep that room.
                process.tasks.shrink_to(IDLE_TASKS);
                break;
            }
            if process.working {
                break;
            }
            if !std::mem::take(&mut process.worked) && is_slow {
                process.working = true;
                let cost = context.hosts[host as usize].processor.cost();
                let event = Event::Ready { host, life: it.life };
                self.queue.push(context.fabric.now.saturating_add(cost), event);
                break;
            }
            let Some(task) = process.tasks.pop_front() else { break };
            self.observe_result(host, &task, context);
            self.run(host, task, context);
            self.drain(host, context);
        }
        self.plan_wake(host, context);
    }

    pub(super) fn ready(&mut self, host: NodeIndex, life: u32) {
        let is_same = self.hosts[host as usize].life == life;
        if let Some(process) = self.process(host).filter(|_| is_same) {
            (process.working, process.worked) = (false, true);
            self.runnable.push(host);
        }
    }

    fn run(&mut self, host: NodeIndex, task: Task, context: &mut Context<'_>) {
        let now = context.local(host);
        let Some(process) = self.process(host) else { return };
        match task {
            Task::Input(Input::Timeout) => {
                process.agent.handle(Input::Timeout, now);
                if process.agent.deadline().is_some_and(|due| due <= now)
                    && !std::mem::replace(&mut process.spins, true)
                {
                    let (at, name) =
                        (nanos_text(context.fabric.now), context.scenario.node_name(host));
                    context.notes.push(format!("at {at} the agent on {name} spun on a timer that had fired, which is a bug."));
                }
            }
            Task::Input(Input::Leave) if process.agent.view().status.leads => {
                process.agent.handle(Input::Leave, now);
                self.trigger(host, Trigger::Transfer);
            }
            Task::Input(input) => process.agent.handle(input, now),
            Task::LateFrame(from, bytes) => {
                process
                    .agent
                    .handle_at_server(uwasa_consul_core::server::Input::Raft(from, bytes), now);
            }
            Task::Batch { stays_busy } => process.agent.run_server_batch(stays_busy, now),
            // Every task ends with that.
            Task::Egress => {}
            Task::SeedsTried => {
                let members = self.known_members(host, context);
                self.give(host, Task::Input(Input::Members(members)));
                self.give(host, Task::Input(Input::SeedsTried));
            }
            Task::Read(readable) => self.read(host, readable, context),
            Task::ReadWan(inbound) => self.read_wan(host, inbound, now),
            Task::Submit(caller, request) => self.take_request(host, caller, request, context),
            Task::Claim(payload) => self.take_claim(host, &payload, now),
            Task::Doctor(work) => super::doctor::Examiner(self).run(host, work, context),
            Task::Diverge => process.agent.diverge(),
            Task::SetTokens(tokens) => process.agent.set_tokens(tokens, now),
            Task::Certificate(step) => self.run_certificate(host, step, context),
            Task::Edit(edit, begins) => self.edit(host, edit, begins, context),
            Task::Finish(job, health) => process.agent.with_local(now, |local| {
                let status = super::service::status(health);
                local.finish(
                    &job,
                    uwasa_consul_core::local::Outcome::new(status, String::new()),
                    now,
                );
            }),
            Task::Report(check, health) => process.agent.with_local(now, |local| {
                // The agent may have deregistered the service, which then gets an error that it ignores.
                let _ = local.report(&check, super::service::status(health), "", now);
            }),
        }
    }

    fn take_request(
        &mut self,
        host: NodeIndex,
        caller: Caller,
        request: Box<RpcRequest>,
        context: &Context<'_>,
    ) {
        if !self.is_awaited(caller) {
            return;
        }
        let (policy, now) = (cached::policy(&request, &self.plan), context.local(host));
        self.note_arrival(host, &request, context);
        if let Caller::Client { client, slot, .. } = caller
            && (policy.is_none() || matches!(*request, RpcRequest::Dns(_)))
            && let Some(response) = self.read_at_once(host, &request, now)
        {
            self.note_response(host, &response, context);
            self.respond(client, slot, Ok(response));
        } else if let Some(process) = self.process(host) {
            let id = process.agent.submit_cached(request.into(), policy, now);
            process.callers.insert(id, caller);
            self.submitted(caller, id);
        }
    }

    fn finish_request(
        &mut self,
        host: NodeIndex,
        id: RequestId,
        result: Result<Response, ClusterError>,
        context: &mut Context<'_>,
    ) {
        let Some(process) = self.process(host) else { return };
        match process.callers.remove(&id) {
            Some(Caller::Client { client, slot, .. }) => self.respond(client, slot, result),
            Some(Caller::Operator { index, attempt }) => {
                self.continue_attempt(host, index, attempt, result);
            }
            Some(Caller::Transfer { to, began }) => self.end_transfer(host, to, began, result),
            Some(Caller::Command(command)) => self.end_command(host, command, result),
            Some(Caller::Provision) => process.is_provisioning = false,
            Some(Caller::Certificate(Waiter::Root)) => self.on_root(host, result, context),
            Some(Caller::Certificate(Waiter::Signer(number))) => {
                self.on_signer_lookup(number, result, context);
            }
            None => self.end_edit(host, id, context),
        }
    }

    /// Reports what an input has changed, and then carries out what the agent asks for.
    pub(super) fn drain(&mut self, host: NodeIndex, context: &mut Context<'_>) {
        let holders = self.observe(host, context);
        self.observe_views(host, context);
        self.observe_choice(host);
        while let Some(output) = self.process(host).and_then(|it| it.agent.next_output()) {
            #[cfg(test)]
            let Some(output) = self.intercept(host, output) else { continue };
            self.note_output(host, &output, context);
            self.carry_out(host, output, context);
        }
        self.end_arrival(host);
        self.flush_egress(host, context);
        // After the outputs, because these tell why a session has ended.
        if holders {
            self.observe_holders(host);
        }
        self.observe_checks(host, context);
    }

    pub(super) fn carry_out(&mut self, host: NodeIndex, output: Output, context: &mut Context<'_>) {
        let it = &mut self.hosts[host as usize];
        let Some(process) = &mut it.process else { return };
        match output {
            Output::Dial(..) | Output::Close(_) | Output::Send(..) | Output::Reply(..)
                if it.state == HostState::Blocked =>
            {
                process.unsent.push(output);
            }
            Output::Dial(id, to) if process.agent.peer_datacenter(id) != it.context.datacenter => {
                process.wan_links.insert(id);
                let greeting = Box::new(process.agent.hello_for(id));
                self.pass_out(host, Outbound::Dial(id, to, greeting));
            }
            Output::JoinWan(to) => self.pass_out(host, Outbound::Join(to)),
            Output::Dial(id, to) => self.dial(host, id, to, context),
            Output::Close(id) => self.close(host, id, context),
            Output::Send(id, message) => self.send(host, id, message, context),
            Output::Reply(id, number, response) => {
                self.views.note_reply(&response);
                match &mut process.egress {
                    Some(egress) => egress.reply(id, number, response, context.local(host)),
                    None => self.send(host, id, Message::Reply(number, response.render()), context),
                }
                self.flush_egress(host, context);
            }
            Output::Done(id, result) => self.finish_request(host, id, result, context),
            Output::Check(job) => self.run_check(host, job, context),
            Output::Disk(job) => self.queue_job(host, job, context),
            Output::ReadMembers => {
                let members = self.known_members(host, context);
                self.give(host, Task::Input(Input::Members(members)));
            }
            Output::ReadCoordinate => {
                let node = context.nodes[host as usize].as_ref();
                if let Some(own) = node.and_then(|node| node.coordinate(node.id())) {
                    let (error, adjustment, height) = (own.error, own.adjustment, own.height);
                    let own = Coordinate { vec: own.vec.to_vec(), error, adjustment, height };
                    self.give(host, Task::Input(Input::Coordinate(own)));
                }
            }
            Output::SessionEnded(session, cause) => {
                self.ledger.holders.end_session(host, session, cause, &mut self.facts);
            }
            Output::LeaveGossip => {
                self.pass_out(host, Outbound::Leave);
                self.effects.push(Effect::LeaveGossip(host));
            }
            Output::Left => {
                let (life, after) = (it.life, process.exit_after);
                self.effects.push(Effect::Exit { host, life, after });
            }
            Output::ReadBootstrapReset(id) => {
                self.give(host, Task::Input(Input::BootstrapReset(id, 0)))
            }
            Output::Login(job) => {
                let report = super::issuer::run(*job, context.fabric.now);
                self.give(host, Task::Input(Input::Login(report)));
            }
            Output::Save(name, content) => _ = it.disk.files().replace(name, content.as_bytes()),
            Output::Server(_) => unreachable!("the agent keeps its server"),
            Output::Stranded => unreachable!("no simulated server is one of Consul's"),
        }
    }

    /// Puts a wake into the queue unless an earlier one is there already.
    fn plan_wake(&mut self, host: NodeIndex, context: &Context<'_>) {
        let has_no_timeout =
            |it: &&mut Process| !matches!(it.tasks.front(), Some(Task::Input(Input::Timeout)));
        let Some(process) = self.process(host).filter(has_no_timeout) else { return };
        let Some(deadline) = process.agent.deadline() else { return };
        // One that has passed is looked at a moment later, so that time goes on.
        let moment = if process.spins { MILLISECOND } else { 1 };
        let due = context.when(host, deadline).max(context.fabric.now + moment);
        if due < process.wake {
            process.wake = due;
            self.queue.push(due, Event::Wake(host));
        }
    }

    pub(super) fn wake(&mut self, host: NodeIndex, context: &Context<'_>) {
        let Some(process) = self.process(host).filter(|it| it.wake == context.fabric.now) else {
            return;
        };
        process.wake = Nanos::MAX;
        let is_due = process.agent.deadline().is_some_and(|due| due <= context.local(host));
        if is_due && !matches!(process.tasks.front(), Some(Task::Input(Input::Timeout))) {
            // Timers overtake the input that waits for a slow CPU.
            process.tasks.push_front(Task::Input(Input::Timeout));
        }
        self.runnable.push(host);
    }
}
