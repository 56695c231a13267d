//! An agent, server or client, as a sans-IO state machine.
//!
//! It decides all that concerns the cluster: which servers to connect to, where a request runs and when it is retried, when
//! a blocking query returns, when checks run, and how the catalog follows gossip and the local state. On a server it owns
//! the [`Server`]. A driver passes it [`Input`]s and carries out its [`Output`]s; `consul` does so with sockets and files,
//! and `sim` in virtual time.

mod acl;
mod anti_entropy;
mod balance;
mod before_restore;
mod cache;
mod choice;
mod claim_clients;
mod claims;
mod consul_servers;
mod coordinates;
mod deferral;
mod discovery;
mod error;
mod execute;
mod extract;
mod feed;
mod forwarding;
mod freshness;
mod holders;
mod inbound;
mod io;
pub mod join;
pub mod keyring;
mod known_servers;
mod leave;
mod links;
mod load;
mod members;
#[cfg(test)]
mod net;
mod obstacles;
mod operator;
pub mod pools;
mod progress;
mod push;
#[cfg(test)]
mod quota_tests;
mod readiness;
mod recent;
mod repeated;
mod response;
pub mod restore;
mod reverted;
mod seeds;
mod task;
mod timers;
mod views;
mod wan;
mod withdrawal;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use uuid::{Builder, Uuid};
use uwasa_core::rng::Rng;
use uwasa_core::time::{Instant, duration_nanos};
pub use uwasa_core::trace::MemberStatus;

pub use acl::{AclSettings, AgentTokens, DownPolicy, Gate};
#[doc(hidden)]
pub use choice::{Claim, ClaimError};
#[doc(hidden)]
pub use consul_servers::ConsulServer;
pub use error::{CallError, ClusterError};
pub use io::{Input, LinkId, Output, RequestId, Settings, VERSION};
#[doc(hidden)]
pub use known_servers::FILE as KNOWN_SERVERS_FILE;
#[doc(hidden)]
pub use load::{Meter, RateLimits};
pub use members::Member;
#[doc(hidden)]
pub use obstacles::{DialFailure, DialStage};
#[doc(hidden)]
pub use response::answer_dns;
pub use response::{Response, outcome};
#[doc(hidden)]
pub use views::{CachePolicy, SharedSnapshot, ViewState};
pub use wan::{Datacenter, WanMember};

use crate::local::Local;
use crate::memo::Memo;
use crate::rpc::{Hello, LEVEL, Message};
use crate::server::{self, Server, StartError, View};
use crate::storage::Files;
use crate::store::{Store, Watched};
use anti_entropy::AntiEntropy;
use discovery::Discovery;
use leave::Leave;
use links::Links;
use members::Members;
use task::Tasks;
use timers::{Timer, Timers};
use wan::Wan;

/// One agent.
pub struct Agent {
    settings: Settings,
    datacenter: Arc<str>,
    hello: Hello,
    rng: Rng,
    /// A random number that tells this run of the agent from all others.
    process_id: u64,
    /// The time of the input that is being handled, and that of the start.
    now: Instant,
    started: Instant,
    /// The time since 1970 at [`Instant::ZERO`].
    epoch: Duration,
    /// `None` on a client, and after [`Self::take_server`].
    server: Option<Box<Server>>,
    for_server: Vec<server::Input>,
    /// Those inputs wait, as they do for a busy Raft thread.
    is_server_busy: bool,
    /// What the server has published; empty on a client.
    view: Arc<View>,
    /// On a client: the rows of its own node, and of those that its alias checks follow.
    fetched: Arc<Store>,
    memo: Arc<Memo>,
    local: Local,
    acl: acl::AclState,
    links: Links,
    discovery: Discovery,
    consul: consul_servers::ConsulServers,
    balance: balance::Balance,
    obstacles: obstacles::Obstacles,
    load: load::Load,
    seeds: seeds::Seeds,
    wan: Wan,
    recent: recent::Recent,
    tasks: Tasks,
    views: views::Views,
    confirmations: progress::Confirmations,
    members: Members,
    coordinates: coordinates::Reports,
    anti_entropy: AntiEntropy,
    leave: Leave,
    timers: Timers,
    outputs: VecDeque<Output>,
}

impl Agent {
    /// Opens an agent. A server recovers its state from `files`, or keeps it in memory without them. A single server is the
    /// leader when this returns.
    ///
    /// # Errors
    /// The server's files cannot be read or written.
    pub fn open(
        settings: Settings,
        mut local: Local,
        files: Option<Arc<dyn Files>>,
        seed: [u8; 32],
        now: Instant,
    ) -> Result<Self, StartError> {
        let (mut rng, mut server_seed) = (Rng::from_seed(seed), [0; 32]);
        rng.fill(&mut server_seed);
        let discovery = Discovery::new(files.as_deref());
        let open = |server| {
            let address = SocketAddr::new(settings.address, settings.server_port).to_string();
            let Settings { mutant, memory, .. } = settings;
            let server = server::Settings { mutant, address, memory, ..server };
            Server::open(server, files, server_seed, now).map(Box::new)
        };
        let server = settings.server.clone().map(open).transpose()?;
        let (name, node_id) = (settings.context.node.clone(), settings.node_id.clone());
        let datacenter = settings.context.datacenter.clone();
        let acl = acl::AclState::new(&settings.acl, &datacenter);
        if settings.acl.is_enabled {
            local.expect_hidden_rows();
        }
        let mut agent = Self {
            datacenter: datacenter.as_str().into(),
            hello: Hello {
                name,
                node_id,
                level: LEVEL,
                datacenter,
                acl: acl.gate.policy(),
                ..Hello::default()
            },
            acl,
            members: Members::new(&settings),
            balance: balance::Balance::default(),
            obstacles: obstacles::Obstacles::default(),
            load: load::Load::new(&settings.context.node, now),
            settings,
            rng,
            now,
            started: now,
            epoch: Duration::ZERO,
            server,
            for_server: Vec::new(),
            is_server_busy: false,
            view: Arc::default(),
            fetched: Arc::default(),
            memo: Arc::default(),
            local,
            links: Links::default(),
            discovery,
            consul: consul_servers::ConsulServers::default(),
            seeds: seeds::Seeds::default(),
            wan: Wan::default(),
            recent: recent::Recent::new(),
            tasks: Tasks::default(),
            views: views::Views::default(),
            confirmations: progress::Confirmations::default(),
            process_id: xxhash_rust::xxh3::xxh3_64(&seed),
            anti_entropy: AntiEntropy::default(),
            coordinates: coordinates::Reports::new(),
            leave: Leave::default(),
            timers: Timers::default(),
            outputs: VecDeque::new(),
        };
        agent.take_server_outputs();
        Ok(agent)
    }

    /// Starts the periodic work: checks, anti-entropy, and reconciling the members. Checks run even without a server.
    pub fn start(&mut self, now: Instant) {
        self.now = now;
        for timer in [Timer::Checks, Timer::AntiEntropy, Timer::Reconcile, Timer::Coordinate] {
            self.timers.set(timer, now);
        }
        self.members.is_started = true;
        self.begin_acl_duties();
        self.settle();
    }

    /// Moves the server out, for a driver that runs Raft on a thread of its own. From then on the two talk through
    /// [`Output::Server`] and [`Input::Server`].
    pub fn take_server(&mut self) -> Option<Server> {
        self.server.take().map(|server| *server)
    }

    /// The server of this agent.
    #[must_use]
    pub fn server(&self) -> Option<&Server> {
        self.server.as_deref()
    }

    /// The state that the server has published last; empty on a client.
    #[must_use]
    pub fn view(&self) -> &Arc<View> {
        &self.view
    }

    /// The results that its responses share.
    #[doc(hidden)]
    #[must_use]
    pub fn memo(&self) -> &Arc<Memo> {
        &self.memo
    }

    /// The current greeting.
    #[must_use]
    pub fn hello(&self) -> &Hello {
        &self.hello
    }

    /// The services and checks of this agent.
    #[must_use]
    pub fn local(&self) -> &Local {
        &self.local
    }

    /// The metadata of this node.
    #[must_use]
    pub fn node_meta(&self) -> &BTreeMap<String, String> {
        &self.settings.node_meta
    }

    /// Replaces the metadata of this node, here and in the catalog.
    pub fn set_node_meta(&mut self, meta: BTreeMap<String, String>, now: Instant) {
        self.now = now;
        self.settings.node_meta = meta;
        self.request_sync(false);
        self.settle();
    }

    /// Tells the time since 1970. Only timestamps in responses depend on it.
    pub fn set_wall_clock(&mut self, wall: Duration, now: Instant) {
        self.epoch = wall.saturating_sub(Duration::from_nanos(now.as_nanos()));
    }

    /// Reads or changes the local state, and schedules the checks and the sync that a change needs.
    pub fn with_local<T>(&mut self, now: Instant, call: impl FnOnce(&mut Local) -> T) -> T {
        self.now = now;
        let result = call(&mut self.local);
        self.after_local_change();
        self.settle();
        result
    }

    /// When [`Input::Timeout`] is due next.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let server = self.server.as_ref().and_then(|server| server.deadline());
        self.timers.next().into_iter().chain(server).chain(self.views.deadline()).min()
    }

    /// Runs the server on the inputs that wait for it. If it `stays_busy`, further ones wait for the next call.
    #[doc(hidden)]
    pub fn run_server_batch(&mut self, stays_busy: bool, now: Instant) {
        (self.now, self.is_server_busy) = (now, false);
        self.settle();
        self.is_server_busy = stays_busy;
    }

    /// Passes an input to the server, such as a frame that was read from a link before that closed.
    #[doc(hidden)]
    pub fn handle_at_server(&mut self, input: server::Input, now: Instant) {
        self.now = now;
        self.tell_server(input);
        self.settle();
    }

    /// The next effect to carry out.
    pub fn next_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Handles one input.
    pub fn handle(&mut self, input: Input, now: Instant) {
        self.now = now;
        self.obstacles.observe(&input, &self.links, now, &mut self.outputs);
        match input {
            Input::DialFailed(..) | Input::NoCertificate(_) => {}
            Input::Timeout => {
                self.load.advance(now);
                self.confirmations
                    .retain(|it| self.links.dialled.contains_key(&it) || self.wan.has_link(it));
                self.fire_timers();
                // A timer may end a round of anti-entropy whose successor is due at once.
                self.settle();
                self.fire_timers();
            }
            Input::Member(member) => self.on_member(member),
            Input::Members(members) => {
                self.take_turn(&members);
                self.on_members(members);
            }
            Input::SignerLacksLeader => self.consul.unusable_since = None,
            Input::Reaped(name) => self.on_reaped(name),
            Input::Coordinate(coordinate) => self.on_coordinate(coordinate),
            Input::WanMembers(members) => self.on_wan_members(members),
            Input::Connected { link, peer, .. } if self.wan.has_link(link) => {
                self.on_wan_connected(link, &peer)
            }
            Input::Message(link, message) if self.wan.has_link(link) => {
                self.on_wan_message(link, message)
            }
            Input::Closed(link) if self.wan.has_link(link) => self.on_wan_closed(link),
            input if self.discovery.chooser.observes(&input) => {
                self.discovery.chooser.on_observer(&input, &self.datacenter);
                self.review_cluster();
            }
            Input::Seeds(seeds) => self.probe_seeds(&seeds),
            Input::SeedsTried => self.on_seeds_tried(),
            Input::Connected { link, peer, .. } if self.seeds.has_link(link) => {
                self.on_seed_connected(link, peer)
            }
            Input::Closed(link) if self.seeds.has_link(link) => self.on_seed_closed(link),
            Input::Connected { link, sent, peer } => self.on_connected(link, &sent, peer),
            Input::Message(link, message) => self.on_message(link, message),
            Input::Receiving(link) => self.on_receiving(link),
            Input::Closed(link) => self.on_closed(link),
            Input::Disk(done) => self.tell_server(server::Input::Disk(done)),
            Input::Cancel(id) => self.cancel(id),
            Input::BootstrapReset(id, index) => self.on_bootstrap_reset(id, index),
            Input::Login(report) => acl::continue_logins(self, report),
            Input::Claim(payload) => self.on_claim(&payload),
            Input::Leave => self.begin_leave(),
            Input::GossipLeft => self.on_gossip_left(),
            Input::Server(output) => self.on_server_output(output),
        }
        self.settle();
    }

    fn is_server(&self) -> bool {
        self.settings.server.is_some()
    }

    fn is_leader(&self) -> bool {
        self.view.status.leads
    }

    /// The state that holds at least this node's rows.
    fn store(&self) -> Arc<Store> {
        Arc::clone(if self.is_server() { &self.view.store } else { &self.fetched })
    }

    fn hold(&self) -> u64 {
        duration_nanos(self.settings.hold)
    }

    fn wall(&self, at: Instant) -> Duration {
        self.epoch + Duration::from_nanos(at.as_nanos())
    }

    fn new_id(&mut self) -> Uuid {
        let mut bytes = [0; 16];
        self.rng.fill(&mut bytes);
        Builder::from_random_bytes(bytes).into_uuid()
    }

    fn send(&mut self, link: LinkId, message: Message) {
        self.outputs.push_back(Output::Send(link, message));
    }

    fn set_timer(&mut self, timer: Timer, after: u64) {
        self.timers.set(timer, self.now.plus_nanos(after));
    }

    fn fire_timers(&mut self) {
        let now = self.now;
        if let Some(server) = &mut self.server
            && server.deadline().is_some_and(|due| due <= now)
        {
            server.handle_all([], now);
            self.take_server_outputs();
        }
        self.with_views(views::Views::on_timeout);
        while let Some(timer) = self.timers.pop(now) {
            match timer {
                Timer::Task(id) => self.on_task_timeout(id),
                Timer::Redial(link) if self.wan.has_link(link) => self.redial_wan(link),
                Timer::Heartbeat => self.heartbeat(),
                Timer::FloodJoin => self.flood_join(),
                Timer::Redial(link) => self.redial(link),
                Timer::ChooseServer => self.choose_server(),
                Timer::Rebalance => self.rebalance(),
                Timer::FailedServers => self.probe_failed_servers(),
                Timer::CutOff => self.leave_cut_off_servers(),
                Timer::Staleness => self.review_tasks(),
                Timer::Checks => self.run_checks(),
                Timer::AntiEntropy => self.begin_sync(),
                Timer::Push => self.abandon_waits(),
                Timer::VerifyWritten => self.request_sync(false),
                Timer::VerifyAll => self.verify_all(),
                Timer::ScanMembers => self.scan_members(),
                Timer::Reconcile => self.reconcile_periodically(),
                Timer::RetryReconcile => self.request_reconcile(),
                Timer::Coordinate => self.read_coordinate(),
                Timer::CoordinateBatch => self.write_coordinates(),
                Timer::AclDuties => self.run_acl_duties(),
                Timer::Replicate => self.replicate(),
                Timer::RefreshTokens => self.refresh_tokens(),
                Timer::OtherServers => self.review_cluster(),
                Timer::ConsulTrial => self.check_consul_trial(),
                Timer::Aliases => self.read_aliases(),
                Timer::Leave | Timer::PollRemoval => self.on_leave_timeout(timer),
            }
        }
    }

    fn run_checks(&mut self) {
        let jobs = self.local.take_due(&self.store(), self.now);
        self.outputs.extend(jobs.into_iter().map(Output::Check));
        self.after_local_change();
    }

    fn after_local_change(&mut self) {
        if self.members.is_started {
            // At least a nanosecond ahead, so that firing timers always ends.
            self.timers.set(Timer::Checks, self.local.deadline().max(self.now.plus_nanos(1)));
            self.schedule_aliases();
        }
        for notice in self.local.take_notices() {
            if notice.is_warning() {
                tracing::warn!(target: "agent", "{notice}");
            } else {
                tracing::info!(target: "agent", "{notice}");
            }
        }
        if self.local.has_changes() {
            self.request_sync(false);
        }
    }

    fn tell_server(&mut self, input: server::Input) {
        if self.server.is_some() {
            self.for_server.push(input);
        } else if self.is_server() {
            self.outputs.push_back(Output::Server(input));
        }
    }

    /// Runs the server, and continues the agent's own work, until neither has anything left to do.
    fn settle(&mut self) {
        loop {
            if let Some(effect) = self.views.next_effect() {
                self.on_view_effect(effect);
            } else if let Some((purpose, result)) = self.tasks.finished.pop_front() {
                self.on_own_result(purpose, result);
            } else if self.views.is_unsettled() {
                self.with_views(views::Views::drive_next);
            } else if let Some(server) =
                self.server.as_mut().filter(|_| !self.for_server.is_empty() && !self.is_server_busy)
            {
                server.handle_all(self.for_server.drain(..), self.now);
                self.take_server_outputs();
            } else {
                return;
            }
        }
    }

    fn take_server_outputs(&mut self) {
        let outputs = self.server.as_mut().map(|server| server.take_effects());
        outputs.into_iter().flatten().for_each(|output| self.on_server_output(output));
    }

    fn on_server_output(&mut self, output: server::Output) {
        match output {
            server::Output::Raft(to, bytes) => self.send_to_server(to, Message::Raft(bytes)),
            server::Output::Bootstrap(to, message) => {
                self.send_to_server(to, Message::Bootstrap(message));
            }
            server::Output::Hello(hello) => self.set_hello(hello),
            server::Output::Update(view, changes) => self.on_view(view, &changes),
            server::Output::Publish(view, topics) => {
                // Topics cannot name the ACL objects. A query that wakes in vain waits again.
                let changes = topics.into_iter().map(Watched::Rows).chain([Watched::Acls]);
                self.on_view(view, &Vec::from_iter(changes));
            }
            server::Output::Answer(number, result) => self.on_answer(number, result),
            server::Output::Disk(job) => self.outputs.push_back(Output::Disk(job)),
            server::Output::SessionEnded(id, why) => {
                self.outputs.push_back(Output::SessionEnded(id, why));
            }
        }
    }

    fn on_view(&mut self, view: Arc<View>, changes: &[Watched]) {
        let before = std::mem::replace(&mut self.view, view);
        if self.view.store.index() < before.store.index() {
            // The log was set aside, so the cursors of subscribers are void.
            self.process_id = self.rng.next_u64();
        }
        if self.hello.awaits_restore != self.lacks_restore()
            || self.hello.origin.as_deref() != self.origin_for(&self.hello)
        {
            self.set_hello(self.hello.clone());
        }
        self.measure_lag();
        self.date_changes(before.store.modify_index());
        self.on_acl_changes(&before.store);
        self.wake_readers(&before.store, changes);
        if self.view.store.restored_at() != before.store.restored_at() {
            // The local state is newer than the backup.
            self.request_sync(true);
            self.request_reconcile();
        }
        if Arc::ptr_eq(&before.status, &self.view.status) {
            return;
        }
        self.announce_leaderless();
        if self.is_leader() && !before.status.leads {
            self.begin_acl_duties();
        }
        self.review_tasks();
        if self.is_leader() && !before.status.leads {
            // A new leader catches up on what the previous one left undone. It registers its own node by anti-entropy.
            self.request_reconcile();
            self.request_sync(false);
        }
        if self.members.is_started && self.view.status.leader.is_some() {
            self.verify_all_soon();
        }
        if self.members.is_started && self.view.status.servers != before.status.servers {
            self.discover();
            self.request_reconcile();
        }
        self.review_leave();
    }
}
