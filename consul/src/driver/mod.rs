//! Drives the sans-IO [`Agent`]: it passes on time, messages and requests, and carries out the agent's outputs.
//!
//! The agent lies behind one lock, and runs on whichever thread has an input for it. Under the lock, outputs are only
//! queued: encoding, rendering and all I/O happen outside. Raft has a thread of its own.

mod acl;
mod consul;
pub(crate) mod counters;
mod dial;
mod direct;
mod inbox;
mod link;
pub(crate) mod local;
mod memory;
mod raft;
mod save;
#[cfg(test)]
mod tests;
mod timings;
mod writer;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, Weak};
use std::time::{Duration, Instant as Clock};

use tokio::sync::{Notify, mpsc, oneshot, watch};
use uwasa_agent::task;
use uwasa_consul_core::agent::{
    Agent, CachePolicy, ClusterError, Gate, Input, LinkId, Output, RequestId, Response, Settings,
};
use uwasa_consul_core::headroom::Headroom;
use uwasa_consul_core::local::{Job, Local, Revision};
use uwasa_consul_core::memo::Memo;
use uwasa_consul_core::rpc::RpcRequest;
use uwasa_consul_core::server::{self, Failed, View};
use uwasa_consul_core::storage::Files;
use uwasa_core::time::Instant;
use uwasa_platform_runtime::limits;

use crate::egress::RenderPool;
use crate::tls::Tls;
use crate::{clock, rng};
use link::Queue;
use raft::{Raft, Sequel};
pub(crate) use timings::latest_wal_write;
use writer::Outgoing;

/// The longest sleep of the timer task, which also follows the wall clock.
const IDLE_MAX: Duration = Duration::from_secs(1);

/// Why the agent cannot start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartError {
    #[error(transparent)]
    Server(#[from] server::StartError),
    #[error("a thread of the agent cannot start: {0}")]
    Thread(std::io::Error),
}

/// An output that needs more than the server port.
pub(crate) enum Effect {
    Check(Box<Job>),
    ReadCoordinate,
    ReadMembers,
    ReadBootstrapReset(RequestId),
    Login(Box<uwasa_consul_core::login::Job>),
    JoinWan(SocketAddr),
    /// The local state has something to save.
    Unsaved,
}

/// How far a graceful leave has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Leaving {
    NotYet,
    Gossip,
    Done,
}

/// A handle to the agent. Clones share it.
#[derive(Clone)]
pub(crate) struct Driver(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    /// The agent's view, for readers that do not need its lock.
    view: RwLock<Arc<View>>,
    /// Its ACL settings and tokens, for the same readers; `None` if ACLs are off.
    gate: Option<RwLock<Arc<Gate>>>,
    meter: uwasa_consul_core::agent::Meter,
    memo: Arc<Memo>,
    origin: Clock,
    /// Notified when the agent's deadline comes before the time for which the timer task sleeps.
    rearm: Notify,
    /// `None` on a client.
    raft: Option<Arc<Raft>>,
    /// `None` without a data directory.
    saver: Option<save::Saver>,
    dials: mpsc::UnboundedSender<Dial>,
    effects: mpsc::UnboundedSender<Effect>,
    /// Changes whenever a local service changes.
    services: watch::Sender<u64>,
    leaving: watch::Sender<Leaving>,
    stranded: Notify,
    /// The advertised address.
    address: IpAddr,
    /// See [`Settings::awaits_restore`].
    has_consul_log: bool,
    /// Whether the agent's greeting says that its cluster awaits a restore.
    awaits_restore: AtomicBool,
    tls: Tls,
    pool: Arc<RenderPool>,
}

struct State {
    agent: Agent,
    requests: BTreeMap<RequestId, oneshot::Sender<Result<Response, ClusterError>>>,
    /// Dropping a queue ends its link.
    links: BTreeMap<LinkId, Queue>,
    /// Those of the links to Consul's servers.
    adapters: BTreeMap<LinkId, Weak<uwasa_consul_adapter::Adapter>>,
    /// What was passed on last: the view, the revision of the local state, and the time at which the timer task wakes.
    view: Arc<View>,
    revision: Revision,
    armed: Instant,
}

/// A link to dial, with the receiving end of its queue.
struct Dial(LinkId, SocketAddr, mpsc::Receiver<Outgoing>);

/// Cancels a request when its caller has gone.
struct Pending<'a>(&'a Driver, RequestId);

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.0.step(|state, now| {
            state.requests.remove(&self.1);
            state.agent.handle(Input::Cancel(self.1), now);
        });
    }
}

impl Driver {
    /// Opens the agent and starts its threads. A single server is the leader when this returns.
    ///
    /// # Errors
    /// The server's files cannot be read or written.
    pub(crate) fn open(
        mut settings: Settings,
        local: Local,
        files: Option<Arc<dyn Files>>,
        tls: Tls,
    ) -> Result<(Self, mpsc::UnboundedReceiver<Effect>), StartError> {
        let (origin, revision) = (Clock::now(), local.revision());
        settings.epoch = clock::wall();
        let has_acls = settings.acl.is_enabled;
        let process = memory::ThisProcess::default();
        let headroom = Headroom::new(settings.memory, limits::memory(), Box::new(process.clone()));
        let (address, has_consul_log) = (settings.address, settings.awaits_restore);
        let saver = files.clone().map(save::start);
        let mut agent = Agent::open(settings, local, files, rng::bytes(), Instant::ZERO)?;
        let (server, view) = (agent.take_server(), Arc::clone(agent.view()));
        // Opening a server may begin a snapshot.
        let is_job = |output| if let Output::Disk(job) = output { Some(job) } else { None };
        let jobs = std::iter::from_fn(|| agent.next_output()).filter_map(is_job).collect();
        let raft = server.as_ref().map(|_| Arc::default());
        let ((dials, to_dial), (effects, to_run)) =
            (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let (requests, links) = (BTreeMap::new(), BTreeMap::new());
        let driver = Self(Arc::new(Shared {
            view: RwLock::new(Arc::clone(&view)),
            gate: has_acls.then(|| RwLock::new(Arc::clone(agent.gate()))),
            has_consul_log,
            awaits_restore: agent.hello().awaits_restore().into(),
            meter: agent.meter().clone(),
            memo: Arc::clone(agent.memo()),
            state: Mutex::new(State {
                agent,
                requests,
                links,
                adapters: BTreeMap::new(),
                view,
                revision,
                armed: Instant::MAX,
            }),
            origin,
            rearm: Notify::new(),
            raft,
            saver,
            dials,
            effects,
            services: watch::Sender::new(0),
            leaving: watch::Sender::new(Leaving::NotYet),
            stranded: Notify::new(),
            address,
            tls,
            pool: RenderPool::start(headroom).map_err(StartError::Thread)?,
        }));
        process.attach(&driver);
        if let Some((server, raft)) = server.zip(driver.0.raft.as_ref()) {
            raft::spawn(driver.clone(), server, raft, jobs).map_err(StartError::Thread)?;
        }
        task::spawn(driver.clone().keep_time());
        task::spawn(driver.clone().keep_publishing());
        task::spawn(dial::all(driver.clone(), to_dial));
        Ok((driver, to_run))
    }

    /// The monotonic time, as the agent counts it.
    pub(crate) fn now(&self) -> Instant {
        Instant::ZERO + self.0.origin.elapsed()
    }

    /// The state that the server has published last; empty on a client.
    pub(crate) fn view(&self) -> Arc<View> {
        Arc::clone(&self.0.view.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Whether this server has taken the place of one of Consul's, and lacks its data. Then only the agent decides on a request.
    pub(crate) fn awaits_restore(&self, view: &View) -> bool {
        (self.0.has_consul_log || self.0.awaits_restore.load(Ordering::Acquire))
            && view.store.is_blank()
    }

    /// The results that the agent's responses share.
    pub(crate) fn memo(&self) -> &Memo {
        &self.0.memo
    }

    pub(crate) fn pool(&self) -> &Arc<RenderPool> {
        &self.0.pool
    }

    /// Subscribes to changes of the local services.
    pub(crate) fn watch_services(&self) -> watch::Receiver<u64> {
        self.0.services.subscribe()
    }

    /// Waits until a graceful leave has come so far.
    pub(crate) async fn leaving(&self, stage: Leaving) {
        // The sender lives as long as `self`.
        let _ = self.0.leaving.subscribe().wait_for(|reached| *reached >= stage).await;
    }

    /// Reads or changes the agent, and carries out its outputs.
    pub(crate) fn with<T>(&self, call: impl FnOnce(&mut Agent, Instant) -> T) -> T {
        self.step(|state, now| call(&mut state.agent, now))
    }

    pub(crate) fn handle(&self, input: Input) {
        self.with(|agent, now| agent.handle(input, now));
    }

    /// Runs a request wherever it can run.
    ///
    /// # Errors
    /// [`ClusterError`].
    pub(crate) async fn submit(
        &self,
        request: impl Into<Arc<RpcRequest>>,
    ) -> Result<Response, ClusterError> {
        self.submit_cached(request.into(), None).await
    }

    /// The same for a caller who may accept an answer from a view.
    ///
    /// # Errors
    /// [`ClusterError`].
    pub(crate) async fn submit_cached(
        &self,
        request: Arc<RpcRequest>,
        policy: Option<CachePolicy>,
    ) -> Result<Response, ClusterError> {
        self.wait_for(|agent, now| agent.submit_cached(request, policy, now)).await
    }

    /// Sends a request over one link, without retry or failover.
    ///
    /// # Errors
    /// The link has ended.
    pub(crate) async fn call(
        &self,
        link: LinkId,
        request: RpcRequest,
    ) -> Result<Response, ClusterError> {
        self.wait_for(|agent, now| agent.call(link, request, now)).await
    }

    async fn wait_for(
        &self,
        begin: impl FnOnce(&mut Agent, Instant) -> RequestId,
    ) -> Result<Response, ClusterError> {
        let (sender, result) = oneshot::channel();
        let mut pending = None;
        self.pass_small(|| {
            self.step(|state, now| {
                let id = begin(&mut state.agent, now);
                state.requests.insert(id, sender);
                pending = Some(Pending(self, id));
            });
        })
        .finish();
        let result = result.await;
        std::mem::forget(pending);
        result.unwrap_or(Err(Failed::Unknown.into()))
    }

    /// Runs `queue`, and on a server perhaps the inputs that it queues. See [`Raft::pass_small`].
    fn pass_small(&self, queue: impl FnOnce()) -> Sequel {
        let Some(raft) = &self.0.raft else {
            queue();
            return Sequel::default();
        };
        raft.pass_small(queue)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn step<T>(&self, call: impl FnOnce(&mut State, Instant) -> T) -> T {
        self.step_locked(self.lock(), call)
    }

    fn step_locked<T>(
        &self,
        mut state: MutexGuard<'_, State>,
        call: impl FnOnce(&mut State, Instant) -> T,
    ) -> T {
        // Read under the lock, so that the agent's time never runs backwards.
        let now = self.now();
        let result = call(&mut state, now);
        // Readers on other threads load the flag for every request, so it is written only when it changes.
        let awaits_restore = state.agent.hello().awaits_restore();
        if self.0.awaits_restore.load(Ordering::Relaxed) != awaits_restore {
            self.0.awaits_restore.store(awaits_restore, Ordering::Release);
        }
        if !Arc::ptr_eq(&state.view, state.agent.view()) {
            // Before any response leaves, so that a client reads its own write.
            state.view = Arc::clone(state.agent.view());
            *self.0.view.write().unwrap_or_else(PoisonError::into_inner) = Arc::clone(&state.view);
        }
        while let Some(output) = state.agent.next_output() {
            self.carry_out(&mut state, output, now);
        }
        let after = state.agent.local().revision();
        let before = std::mem::replace(&mut state.revision, after);
        if after.services != before.services {
            self.0.services.send_replace(after.services);
        }
        if after.unsaved != before.unsaved {
            self.pass_on(Effect::Unsaved);
        }
        if let Some(due) = state.agent.deadline().filter(|due| *due < state.armed) {
            state.armed = due;
            self.0.rearm.notify_one();
        }
        result
    }

    /// A failed send means that the receiver has gone, and with it all need for the output.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the Raft thread runs disk jobs, and logs why sessions end"
    )]
    fn carry_out(&self, state: &mut State, output: Output, now: Instant) {
        match output {
            Output::Dial(link, addr) => {
                let (queue, outgoing) = Queue::new(self.pool(), link);
                state.links.insert(link, queue);
                let _ = self.0.dials.send(Dial(link, addr, outgoing));
            }
            Output::Close(link) => drop(state.links.remove(&link)),
            Output::Send(link, message) => {
                state.links.get(&link).inspect(|queue| queue.push(Outgoing::Message(message)));
            }
            Output::Reply(link, number, response) => {
                state.links.get(&link).inspect(|queue| queue.reply(number, response));
            }
            Output::Done(id, result) => {
                state.requests.remove(&id).map(|sender| sender.send(result).ok());
            }
            Output::Server(input) => {
                if let Some(refusal) = self.0.raft.as_ref().and_then(|it| it.inbox.push(input)) {
                    state.agent.handle(Input::Server(refusal), now);
                }
            }
            Output::Save(name, content) => {
                _ = self.0.saver.as_ref().map(|saver| saver.send((name, content)))
            }
            Output::Check(job) => self.pass_on(Effect::Check(Box::new(job))),
            Output::ReadCoordinate => self.pass_on(Effect::ReadCoordinate),
            Output::ReadMembers => self.pass_on(Effect::ReadMembers),
            Output::ReadBootstrapReset(id) => self.pass_on(Effect::ReadBootstrapReset(id)),
            Output::Login(job) => self.pass_on(Effect::Login(job)),
            Output::JoinWan(addr) => self.pass_on(Effect::JoinWan(addr)),
            Output::LeaveGossip => _ = self.0.leaving.send_replace(Leaving::Gossip),
            Output::Stranded => self.0.stranded.notify_one(),
            Output::Left => _ = self.0.leaving.send_replace(Leaving::Done),
            _ => {}
        }
    }

    fn pass_on(&self, effect: Effect) {
        // The agent may be shutting down.
        let _ = self.0.effects.send(effect);
    }

    /// Fires the agent's timers.
    async fn keep_time(self) {
        loop {
            let due = self.step(|state, now| {
                state.agent.set_wall_clock(clock::wall(), now);
                state.agent.handle(Input::Timeout, now);
                state.armed = state.agent.deadline().unwrap_or(Instant::MAX).min(now + IDLE_MAX);
                state.armed
            });
            self.0.memo.expire(self.now());
            let left = Duration::from_nanos(due.nanos_since(self.now()));
            // A notification and the timeout both start the next round.
            let _ = tokio::time::timeout(left, self.0.rearm.notified()).await;
        }
    }
}
