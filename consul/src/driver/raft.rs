//! The Raft thread, which runs the sans-IO [`Server`] on batches of inputs, and the threads that write its files.
//!
//! Most of the CPU time of a single write goes into waking threads. So while no input waits, the WAL's thread reports a sync to
//! the server itself, and the thread that runs the server sends its messages.

use std::any::Any;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak, mpsc};
use std::time::{Duration, Instant as Clock};
use std::{io, thread};

use uwasa_catalog::agent;
use uwasa_catalog::replica::{AskId, Role};
use uwasa_catalog::server::{Failed, Input, Output, Server, View};
use uwasa_catalog::storage::{Job, Lane};
use uwasa_catalog::store::{Topic, Watched};
use uwasa_core::time::Instant;

use super::timings::{self, Timed};
use super::{Driver, direct};
use crate::telemetry;

/// Most inputs queued for the Raft thread; further requests are refused and Raft messages dropped.
const QUEUED_MAX: usize = 16_384;
/// Most inputs in one batch.
const BATCH_MAX: usize = 1_024;

/// The pause between samples of the last contact with the followers.
const CONTACT_INTERVAL: Duration = Duration::from_millis(250);

/// An input, or the panic of a thread that has run a disk job. `None` only makes the Raft thread look at the server again.
type Event = Result<Option<Input>, Box<dyn Any + Send>>;

/// The sending end of the Raft thread's queue.
#[derive(Clone)]
pub(super) struct RaftQueue {
    events: mpsc::Sender<Event>,
    length: Arc<AtomicUsize>,
}

/// Its receiving end.
pub(super) struct Inbox {
    events: mpsc::Receiver<Event>,
    queue: RaftQueue,
}

pub(super) fn queue() -> (RaftQueue, Inbox) {
    let (sender, events) = mpsc::channel();
    let queue = RaftQueue { events: sender, length: Arc::default() };
    (queue.clone(), Inbox { events, queue })
}

impl RaftQueue {
    /// Queues an input. Returns the answer to a request that cannot be queued.
    pub(super) fn push(&self, input: Input) -> Option<Output> {
        let id = if let Input::Request(id, _) = &input { Some(*id) } else { None };
        let may_be_lost = id.is_some() || matches!(input, Input::Raft(..));
        let failed = if may_be_lost && self.length.load(Ordering::Relaxed) >= QUEUED_MAX {
            Failed::Overloaded
        } else if self.send(Ok(Some(input))) {
            return None;
        } else {
            Failed::Unavailable
        };
        id.map(|id| Output::Answer(id, Err(failed)))
    }

    /// Returns whether the Raft thread still runs.
    pub(super) fn send(&self, event: Event) -> bool {
        self.length.fetch_add(1, Ordering::Relaxed);
        self.events.send(event).is_ok()
    }

    fn is_empty(&self) -> bool {
        self.length.load(Ordering::Relaxed) == 0
    }

    /// Runs a disk job, and passes on its result: directly, if `runner` is idle.
    fn run(&self, (job, role): (Job, Role), runner: &Weak<Mutex<Runner>>) {
        let result = catch_unwind(AssertUnwindSafe(|| {
            let (done, runner) = (timings::run(job, role), runner.upgrade());
            let idle =
                runner.as_ref().filter(|_| self.is_empty()).and_then(|it| it.try_lock().ok());
            let Some(mut runner) = idle else { return Some(Some(done)) };
            runner.handle(vec![done]);
            (runner.deadline() < runner.armed).then_some(None)
        }));
        if let Some(event) = result.transpose() {
            self.send(event);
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
    inbox: Inbox,
    jobs: Vec<Job>,
) -> io::Result<()> {
    let ((wal, appends), (background, others)) = (mpsc::channel(), mpsc::channel());
    jobs.into_iter().for_each(|job| drop(background.send((job, Role::Follower))));
    let (view, queue) = (driver.view(), inbox.queue.clone());
    count_role(view.raft.role);
    let runner = Arc::new(Mutex::new(Runner {
        driver: driver.clone(),
        server,
        queue,
        wal,
        background,
        view,
        timed: BTreeMap::new(),
        armed: Instant::MAX,
    }));
    let lane = |name, waiting: mpsc::Receiver<_>, runner| {
        let queue = inbox.queue.clone();
        start(name, move || waiting.into_iter().for_each(|job| queue.run(job, &runner)))
    };
    lane("disk", appends, Arc::downgrade(&runner))?;
    lane("snapshot", others, Weak::new())?;
    start("server", move || {
        // A panic ends only the server role: the agent and its local services keep running.
        let _ = catch_unwind(AssertUnwindSafe(move || run(&runner, &inbox)));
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
    queue: RaftQueue,
    wal: mpsc::Sender<(Job, Role)>,
    background: mpsc::Sender<(Job, Role)>,
    /// The view that was published last. It is kept, so that a large state is freed here and not under the agent's lock.
    view: Arc<View>,
    /// The pending requests that have a metric.
    timed: BTreeMap<AskId, Timed>,
    /// The time at which the Raft thread wakes by itself.
    armed: Instant,
}

/// Returns only when another thread has panicked in the server.
fn run(shared: &Mutex<Runner>, inbox: &Inbox) -> Option<Infallible> {
    let mut sampled = Clock::now();
    let mut runner = shared.lock().ok()?;
    loop {
        runner.armed = runner.deadline();
        let left = Duration::from_nanos(runner.armed.nanos_since(runner.driver.now()));
        drop(runner);
        let first = inbox.events.recv_timeout(left).ok();
        runner = shared.lock().ok()?;
        let events = first.into_iter().chain(inbox.events.try_iter()).take(BATCH_MAX);
        let inputs: Vec<Input> = events
            .inspect(|_| _ = inbox.queue.length.fetch_sub(1, Ordering::Relaxed))
            .filter_map(|event| event.unwrap_or_else(|panic| resume_unwind(panic)))
            .collect();
        let arrived = Clock::now();
        if arrived - sampled >= CONTACT_INTERVAL {
            sampled = arrived;
            runner.sample_contacts();
        }
        for input in &inputs {
            if let Input::Request(id, request) = input {
                runner.timed.extend(Timed::begin(request, arrived).map(|it| (*id, it)));
            }
        }
        runner.handle(inputs);
    }
}

impl Runner {
    fn deadline(&self) -> Instant {
        self.server.deadline().unwrap_or(Instant::MAX)
    }

    fn handle(&mut self, mut inputs: Vec<Input>) {
        loop {
            self.server.handle_all(inputs, self.driver.now());
            let (mut inline, mut outputs, mut former) = (Vec::new(), Vec::new(), Vec::new());
            for output in self.server.take_effects() {
                if let Output::Disk(job) = output {
                    // The other threads run as long as this one.
                    match job.lane() {
                        Lane::Inline => inline.push(job),
                        Lane::Wal => drop(self.wal.send((job, self.view.raft.role))),
                        Lane::Background => drop(self.background.send((job, self.view.raft.role))),
                    }
                } else {
                    former.extend(self.observe(&output));
                    outputs.push(agent::Input::Server(output));
                }
            }
            if !outputs.is_empty() {
                let pass_on = || {
                    self.driver.with(|agent, now| {
                        outputs.into_iter().for_each(|input| agent.handle(input, now));
                    })
                };
                if self.queue.is_empty() { direct::then_write(pass_on) } else { pass_on() }
            }
            if inline.is_empty() {
                return;
            }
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
            && matches!(result, Ok(_) | Err(Failed::Denied(_)))
        {
            timed.finish();
        }
        let Output::Update(view, _) = output else { return None };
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
        Role::Follower | _ => "raft.state.follower",
    };
    metrics::counter!(name).increment(1);
}
