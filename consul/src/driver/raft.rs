//! The Raft thread, which runs the sans-IO [`Server`] on batches of inputs, and the threads that write its files.
//!
//! Most of the CPU time of a single write goes into waking threads. So while no input waits, the WAL's thread reports a sync to
//! the server itself, and the thread that runs the server sends its messages. The task of a link or of a request runs the server
//! too, but only if that is sure to be brief, because the same threads answer gossip.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, OnceLock, Weak, mpsc};
use std::time::{Duration, Instant as Clock};
use std::{io, thread};

use tokio::sync::Notify;
use uwasa_agent::task;
use uwasa_consul_core::agent;
use uwasa_consul_core::replica::{AskId, Follower, Replica, Role};
use uwasa_consul_core::server::{Input, Output, Server, View};
use uwasa_consul_core::storage::{Job, Lane};
use uwasa_consul_core::store::{Topic, Watched};
use uwasa_core::time::Instant;

use super::inbox::{Event, Inbox};
use super::timings::{self, Timed};
use super::{Driver, direct, memory};
use crate::{clock, telemetry};

/// The most bytes that a link's task passes to the server itself.
pub(super) const SMALL_BYTES: usize = 4_096;
/// A quorum does not wait for the slower follower, so even under the writes of one client that follower lags by a few entries.
const CLOSE_ENTRIES: u64 = 4;
/// The pause between samples of the last contact with the followers.
const CONTACT_INTERVAL: Duration = Duration::from_millis(250);

/// A disk job, with the role of the server that has asked for it, by which its metric is named.
type QueuedJob = (Job, Role);

/// What other threads have of the server.
#[derive(Default)]
pub(super) struct Raft {
    pub(super) inbox: Inbox,
    runner: OnceLock<Weak<Mutex<Runner>>>,
}

/// What is left to do after a run of the server. It is done without the server's lock, because a write to a socket or the wake-up
/// of a thread often costs this thread its CPU.
#[derive(Default)]
#[must_use]
pub(super) struct Sequel {
    writers: direct::Woken,
    wal_write: Option<(mpsc::Sender<QueuedJob>, QueuedJob)>,
    has_answered: bool,
}

impl Sequel {
    /// The followers have the longer way to go, so their messages leave before the leader's own WAL write begins.
    pub(super) fn finish(self) {
        self.writers.write();
        if let Some((wal, job)) = self.wal_write {
            // The WAL's thread runs as long as the server.
            let _ = wal.send(job);
        }
    }

    /// After a commit, lets the task of the request write its response before the followers learn the new commit index.
    pub(super) async fn finish_after_response(self) {
        if self.has_answered && self.wal_write.is_none() && !self.writers.is_empty() {
            tokio::task::yield_now().await;
        }
        self.finish();
    }
}

impl Raft {
    /// Runs the server on this thread, if it is idle and `take` gives events.
    fn run_here(&self, take: impl FnOnce(&Runner) -> Option<Vec<Event>>) -> Sequel {
        let result = catch_unwind(AssertUnwindSafe(|| {
            let runner = self.runner.get()?.upgrade()?;
            let mut runner = runner.try_lock().ok()?;
            let events = take(&runner)?;
            let sequel = runner.handle_events(events);
            if runner.deadline() < runner.armed {
                self.inbox.send(Ok(None));
            }
            Some(sequel)
        }));
        result.map_err(|panic| self.inbox.send(Err(panic))).ok().flatten().unwrap_or_default()
    }

    /// Runs `queue`, which passes a request or small messages to the agent. Then runs the server on them, if that is sure to be
    /// brief. A request of any size qualifies, because to propose it costs less than this task has spent on parsing it.
    pub(super) fn pass_small(&self, queue: impl FnOnce()) -> Sequel {
        let is_routine = |input: &Input| {
            matches!(input, Input::Request(..))
                || matches!(input, Input::Raft(_, frame) if frame.len() <= SMALL_BYTES)
        };
        let Some(held) = self.inbox.hold(queue) else { return Sequel::default() };
        self.run_here(|runner| runner.is_calm().then(|| held.take(is_routine))?)
    }

    /// Runs a disk job, and passes on its result: directly, if that is allowed and the server is idle.
    fn run_job(&self, (job, role): QueuedJob, may_run_server: bool) {
        let mut done = Some(catch_unwind(AssertUnwindSafe(|| Some(timings::run(job, role)))));
        if may_run_server && done.as_ref().is_some_and(Result::is_ok) {
            self.run_here(|_| self.inbox.is_empty().then(|| Vec::from_iter(done.take()))).finish();
        }
        if let Some(event) = done {
            self.inbox.send(event);
        }
    }
}

/// Starts a thread that logs where the caller does.
fn start(name: &str, run: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let log = tracing::dispatcher::get_default(Clone::clone);
    let run = move || tracing::dispatcher::with_default(&log, run);
    thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
}

/// Starts the Raft thread, and those for the WAL and for snapshots, so that heartbeats never wait for the disk.
pub(super) fn spawn(
    driver: Driver,
    server: Server,
    raft: &Arc<Raft>,
    jobs: Vec<Job>,
) -> io::Result<()> {
    let ((wal, appends), (background, others)) = (mpsc::channel(), mpsc::channel());
    jobs.into_iter().for_each(|job| drop(background.send((job, Role::Follower))));
    let view = driver.view();
    count_role(view.raft.role);
    let replaced = Arc::default();
    task::spawn(memory::release_after(Arc::clone(&replaced)));
    let runner = Arc::new(Mutex::new(Runner {
        driver: driver.clone(),
        server,
        raft: Arc::clone(raft),
        wal,
        background,
        view,
        replaced,
        timed: BTreeMap::new(),
        armed: Instant::MAX,
        sampled: Clock::now(),
    }));
    raft.runner.get_or_init(|| Arc::downgrade(&runner));
    let lane = |name, waiting: mpsc::Receiver<_>, may_run_server| {
        let raft = Arc::clone(raft);
        start(name, move || waiting.into_iter().for_each(|job| raft.run_job(job, may_run_server)))
    };
    lane("disk", appends, true)?;
    lane("snapshot", others, false)?;
    let raft = Arc::clone(raft);
    start("server", move || {
        // A panic ends only the server role: the agent and its local services keep running.
        let _ = catch_unwind(AssertUnwindSafe(|| run(&runner, &raft.inbox)));
        raft.inbox.close();
        drop(runner);
        tracing::error!(target: "agent", "the server has failed and takes part no longer: restart this agent");
        // No read may be served from state that is no longer replicated.
        let update = Output::Update(Arc::default(), vec![Watched::Rows(Topic::All)]);
        driver.handle(agent::Input::Server(update));
    })
}

/// The server, with what carries out its outputs.
struct Runner {
    driver: Driver,
    server: Server,
    raft: Arc<Raft>,
    wal: mpsc::Sender<QueuedJob>,
    background: mpsc::Sender<QueuedJob>,
    /// The view that was published last. It is kept, so that a large state is freed here and not under the agent's lock.
    view: Arc<View>,
    /// See [`memory::release_after`].
    replaced: Arc<Notify>,
    /// The pending requests that have a metric.
    timed: BTreeMap<AskId, Timed>,
    /// The time at which the Raft thread wakes by itself.
    armed: Instant,
    /// When the last contact with the followers was sampled.
    sampled: Clock,
}

/// Returns only when another thread has panicked in the server.
fn run(shared: &Mutex<Runner>, inbox: &Inbox) -> Option<Infallible> {
    loop {
        let mut runner = shared.lock().ok()?;
        let sequel = runner.handle_events(inbox.take_batch());
        runner.armed = runner.deadline();
        let left = Duration::from_nanos(runner.armed.nanos_since(runner.driver.now()));
        drop(runner);
        sequel.finish();
        inbox.wait(left);
    }
}

impl Runner {
    fn deadline(&self) -> Instant {
        self.server.deadline().unwrap_or(Instant::MAX)
    }

    /// Whether a small message leaves the server little to apply, and little to send again. A sole voter is never calm, since it
    /// syncs on the thread that runs it.
    fn is_calm(&self) -> bool {
        let (View { raft, status, .. }, now) = (&*self.view, self.driver.now());
        let is_close =
            |it: &Follower| it.keeps_up && it.matched.index + CLOSE_ENTRIES >= raft.last_log.index;
        status.leader.is_some()
            && status.servers.voters().nth(1).is_some()
            && raft.followers.values().all(is_close)
            && now < self.deadline()
            && self.server.replica().is_some_and(Replica::has_brief_backlog)
    }

    fn handle_events(&mut self, events: Vec<Event>) -> Sequel {
        let unwrap = |event: Event| event.unwrap_or_else(|panic| resume_unwind(panic));
        let inputs = Vec::from_iter(events.into_iter().filter_map(unwrap));
        let arrived = Clock::now();
        if arrived - self.sampled >= CONTACT_INTERVAL {
            self.sampled = arrived;
            self.sample_contacts();
        }
        for input in &inputs {
            if let Input::Request(id, request) = input {
                self.timed.extend(Timed::begin(request, arrived).map(|it| (*id, it)));
            }
        }
        self.handle(inputs)
    }

    fn handle(&mut self, mut inputs: Vec<Input>) -> Sequel {
        loop {
            let now = self.driver.now();
            self.server.set_wall_clock(clock::wall(), now);
            self.server.handle_all(inputs, now);
            let (mut inline, mut outputs, mut former) = (Vec::new(), Vec::new(), Vec::new());
            let mut sequel = Sequel::default();
            for output in self.server.take_effects() {
                if let Output::Disk(job) = output {
                    let role = self.view.raft.role;
                    match job.lane() {
                        Lane::Inline => inline.push(job),
                        // The job holds the WAL, so there is only one.
                        Lane::Wal => sequel.wal_write = Some((self.wal.clone(), (job, role))),
                        // That thread runs as long as this one.
                        Lane::Background => drop(self.background.send((job, role))),
                    }
                } else {
                    sequel.has_answered |= matches!(output, Output::Answer(..));
                    former.extend(self.observe(&output));
                    outputs.push(agent::Input::Server(output));
                }
            }
            let is_idle = self.raft.inbox.is_empty();
            if !is_idle {
                // Under load the disk is the bottleneck, so it does not wait for the agent.
                std::mem::take(&mut sequel).finish();
            }
            if !outputs.is_empty() {
                let pass_on = || {
                    self.driver.with(|agent, now| {
                        outputs.into_iter().for_each(|input| agent.handle(input, now));
                    })
                };
                if is_idle { sequel.writers = direct::gather(pass_on) } else { pass_on() }
            }
            if inline.is_empty() {
                return sequel;
            }
            sequel.finish();
            inputs = inline.into_iter().map(|job| timings::run(job, self.view.raft.role)).collect();
        }
    }

    /// A follower that has failed shows in `autopilot.healthy` instead.
    fn sample_contacts(&self) {
        for contact in
            self.view.raft.followers.values().filter(|it| it.keeps_up).filter_map(|it| it.contact)
        {
            let time = Duration::from_nanos(self.driver.now().nanos_since(contact.last));
            telemetry::record("raft.leader.lastContact", time);
        }
    }

    /// Records the metrics of an output. Returns the view that it replaces.
    fn observe(&mut self, output: &Output) -> Option<Arc<View>> {
        if let Output::Answer(id, result) = output
            && let Some(timed) = self.timed.remove(id)
            && result.is_ok()
        {
            timed.finish();
        }
        let Output::Update(view, changes) = output else { return None };
        if changes.contains(&Watched::Rows(Topic::All)) {
            self.replaced.notify_one();
        }
        if view.raft.role != self.view.raft.role {
            count_role(view.raft.role);
        }
        Some(std::mem::replace(&mut self.view, Arc::clone(view)))
    }
}

fn count_role(role: Role) {
    let name = match role {
        Role::Leader => "raft.state.leader",
        Role::Candidate => "raft.state.candidate",
        Role::Follower => "raft.state.follower",
    };
    metrics::counter!(name).increment(1);
}
