//! Event handlers: scripts that run when events happen.
//!
//! # Order
//!
//! Serf runs every script of every event one after another, in the loop that also feeds RPC streams: one slow script
//! holds up everything. Scripts rely on that order more than they know. One script adds a member to a load balancer's
//! file and another one removes it; a deploy must be over before the restart that was sent after it; the outputs for a
//! query make one answer. So order is kept where it can matter, and given up elsewhere.
//!
//! Two handlers are *related* if they run the same script, or if they hear the same: anything about members counts as
//! the same, so do all user events, and queries of the same name. `*` hears everything. Handlers that are related,
//! directly or through others, form a lane. Within a lane all is as in Serf: one script at a time, event after event,
//! and for one event the handlers in the order of the configuration. Different lanes do not wait for each other, and
//! nothing else waits for scripts.
//!
//! # Bounds
//!
//! `Settings::queue` events wait per lane; what comes then is dropped, counted and logged. `PROCESSES` scripts run
//! at once, one per lane; further ones wait in order. A lane costs nothing while no event waits for it.
//!
//! A script ends when its shell does. What it started in the background goes on, and belongs to nobody: it counts as no
//! script, and what it writes is read and forgotten. Scripts and their children outlive the agent, as in Serf; their
//! output then has no reader.

mod background;
mod invoke;
mod lane;
pub mod process;
mod repeat;
mod reply;
mod script;
// Their scripts are for `/bin/sh`.
#[cfg(test)]
#[cfg(unix)]
mod tests;

use core::time::Duration;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use tokio::sync::Semaphore;

use crate::agent::{AgentError, AgentHandle};
use crate::answer::Answer;
use crate::event::{AgentEvent, Member, QueryId};
use crate::filter::Filter;
use crate::handlers::background::Background;
use crate::handlers::lane::{Job, Lane, Lanes};
use crate::handlers::process::Output;
use crate::handlers::repeat::{Repeats, RequestFile, Series};
use crate::handlers::reply::Reply;
pub use crate::handlers::script::Script;
use crate::handlers::script::program;
use crate::task;

/// Scripts of one agent that run at once.
pub(crate) const PROCESSES: usize = 64;

/// Events that wait between the agent and the runner: what Serf allows for.
const EVENTS: usize = 1024;

/// One script and the event that starts it. A specification with several filters makes several.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Handler {
    /// When it runs.
    pub filter: Filter,
    /// What `/bin/sh -c` gets.
    pub script: Script,
}

impl Handler {
    /// Reads `[FILTERS=]SCRIPT`, the handler at this position in the configuration, counted from 1.
    ///
    /// # Errors
    ///
    /// Serf's text, `Event 'member-foo' invoking 'x.sh'`, unless that may show a secret.
    pub(crate) fn parse(position: usize, spec: &str) -> Result<Vec<Self>, String> {
        let (filters, line) = spec.split_once('=').unwrap_or(("*", spec));
        let filters = Filter::parse_list(filters).map_err(|kind| {
            // `TOKEN=secret x.sh` and `x.sh --token=secret` lack their list of events, so the text on both sides of the `=` may be a
            // part of the script, and nothing tells which word is its program.
            if program(&kind) == kind.trim() && program(line) == line {
                format!("Event '{kind}' invoking '{line}'")
            } else {
                format!("Event '{}' in handler {position}", program(&kind))
            }
        })?;
        let script = Script::at(position, line);
        Ok(filters.into_iter().map(|filter| Self { filter, script: script.clone() }).collect())
    }
}

/// How handlers run. The default is as close to Serf as it can be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Settings {
    /// A script that runs longer is killed with its whole process group. `None`: never, and no group is made, so a
    /// Ctrl-C in the agent's terminal reaches scripts too.
    pub timeout: Option<Duration>,
    /// Events that may wait for the handlers of one lane; at least one.
    pub queue: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self { timeout: None, queue: 4096 }
    }
}

/// What handlers need of an agent.
pub(crate) trait Backend: Send + Sync + 'static {
    /// The own member, with its present tags.
    fn local(&self) -> impl Future<Output = Member> + Send;

    /// Whether the agent has lost so many members that it may be cut off itself.
    fn is_mass_failure(&self) -> impl Future<Output = bool> + Send;

    /// Answers a query.
    fn respond(
        &self,
        query: QueryId,
        payload: Bytes,
    ) -> impl Future<Output = Result<(), AgentError>> + Send;

    /// Sends as much of a refused answer as fits, unless the query is over or answered.
    fn respond_truncated(&self, query: QueryId, answer: &Answer)
    -> impl Future<Output = ()> + Send;

    /// How long an answer to a query may be held back.
    fn answer_wait(&self, query: QueryId) -> impl Future<Output = Duration> + Send;

    /// Bytes that an answer to a query may have.
    fn answer_max(&self, query: QueryId) -> usize;
}

impl Backend for AgentHandle {
    async fn local(&self) -> Member {
        Self::local(self).await
    }

    async fn is_mass_failure(&self) -> bool {
        Self::is_mass_failure(self).await
    }

    async fn respond(&self, query: QueryId, payload: Bytes) -> Result<(), AgentError> {
        Self::respond(self, query, payload).await
    }

    async fn respond_truncated(&self, query: QueryId, answer: &Answer) {
        Self::respond_truncated(self, query, answer).await;
    }

    async fn answer_wait(&self, query: QueryId) -> Duration {
        Self::answer_wait(self, query).await
    }

    fn answer_max(&self, query: QueryId) -> usize {
        Self::answer_max(self, query)
    }
}

/// Runs the handlers of one agent. Clones are handles to the same runner.
#[derive(Clone, Debug)]
pub(crate) struct Runner {
    dispatcher: Arc<Dispatcher<AgentHandle>>,
}

impl Runner {
    /// Starts the task that listens to `agent`'s events; it also logs `agent: Received event: …` for each. It ends with
    /// the agent, and with it whatever still waits to be run.
    pub(crate) async fn start(
        agent: &AgentHandle,
        handlers: Vec<Handler>,
        settings: Settings,
    ) -> Self {
        let dispatcher = Arc::new(Dispatcher::new(agent.clone(), handlers, settings));
        let everything = Filter::parse_list("*").unwrap_or_default();
        let mut events = agent.subscribe(EVENTS, everything, "handlers".to_owned()).await;
        let worker = Arc::clone(&dispatcher);
        task::spawn(async move {
            while let Some(event) = events.next().await {
                worker.dispatch(event);
            }
            worker.close();
        });
        Self { dispatcher }
    }

    /// Exchanges the handlers; takes effect with the next event. What waits for handlers that stay (same filter, same
    /// script) is kept, what waits for others is not run any more.
    pub(crate) fn replace(&self, handlers: Vec<Handler>) {
        self.dispatcher.replace(handlers);
    }
}

/// Spreads events to lanes and lets them work.
#[derive(Debug)]
struct Dispatcher<B> {
    backend: B,
    timeout: Option<Duration>,
    lanes: Mutex<Lanes>,
    /// Locked after `lanes`, where both are needed.
    repeats: Mutex<Repeats>,
    processes: Semaphore,
    background: Background,
}

impl<B: Backend> Dispatcher<B> {
    fn new(backend: B, handlers: Vec<Handler>, settings: Settings) -> Self {
        let mut lanes = Lanes::new(settings.queue);
        lanes.replace(handlers);
        Self {
            backend,
            timeout: settings.timeout,
            lanes: Mutex::new(lanes),
            repeats: Mutex::default(),
            processes: Semaphore::new(PROCESSES),
            background: Background::new(),
        }
    }

    fn lanes(&self) -> MutexGuard<'_, Lanes> {
        self.lanes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn repeats(&self) -> MutexGuard<'_, Repeats> {
        self.repeats.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn replace(self: &Arc<Self>, handlers: Vec<Handler>) {
        let mut lanes = self.lanes();
        self.repeats().retain(&handlers);
        let ready = lanes.replace(handlers);
        drop(lanes);
        self.start(ready);
    }

    fn dispatch(self: &Arc<Self>, event: Arc<AgentEvent>) {
        tracing::info!(target: "agent", "Received event: {}", event.label());
        let ready = self.lanes().push(&event);
        self.start(ready);
    }

    /// Starts no script any more.
    fn close(self: &Arc<Self>) {
        self.processes.close();
        self.replace(Vec::new());
    }

    /// Each lane of `ready` has work and nobody who does it.
    fn start(self: &Arc<Self>, ready: Vec<Arc<Lane>>) {
        for lane in ready {
            let dispatcher = Arc::clone(self);
            task::spawn(async move { dispatcher.work(&lane).await });
        }
    }

    /// Runs what waits for `lane` until nothing does.
    async fn work(self: &Arc<Self>, lane: &Lane) {
        lane.wait_for_earlier().await;
        while let Some(job) = lane.next() {
            let mut reply = Reply::to(&job.event, &self.backend);
            let handlers = lane.handlers_of(&job).count();
            for (finished, handler) in lane.handlers_of(&job).enumerate() {
                match &mut reply {
                    Some(reply) => {
                        let run = self.run(handler, &job.event, Vec::new());
                        reply.collect(run, handlers - finished).await;
                    }
                    None => self.run_repeatable(handler, &job).await,
                }
            }
            if let Some(reply) = &mut reply {
                reply.send().await;
            }
        }
    }

    /// Runs a script with additional variables. Returns its output if it succeeded.
    async fn run(
        &self,
        handler: &Handler,
        event: &AgentEvent,
        variables: Vec<(String, String)>,
    ) -> Option<Output> {
        let Self { backend, background, timeout, processes, .. } = self;
        let _running = processes.acquire().await.ok()?;
        invoke::invoke(backend, background, handler, event, variables, *timeout).await
    }

    /// Runs a script for a member or user event, and schedules the repeat that it asks for.
    async fn run_repeatable(self: &Arc<Self>, handler: &Handler, job: &Job) {
        let series = if job.is_repeat {
            self.repeats().resume(handler, &job.event)
        } else {
            Some(Series::new(handler, &job.event))
        };
        let Some(series) = series else { return };
        let file = RequestFile::new();
        let variables = file.environment(series.started.elapsed());
        let succeeded = self.run(handler, &job.event, variables).await.is_some();
        let request = file.take().await;
        // A reload may have removed the handler during the run.
        let lanes = self.lanes();
        let request = request.filter(|_| lanes.find(handler).is_some());
        self.repeats().finish(series, request, succeeded, |series, delay| {
            task::spawn(Arc::clone(self).repeat_after(series, delay)).abort_handle()
        });
    }

    async fn repeat_after(self: Arc<Self>, series: Series, delay: Duration) {
        tokio::time::sleep(delay).await;
        let ready = self.lanes().push_repeat(&series.handler, series.event);
        self.start(ready);
    }
}
