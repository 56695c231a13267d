//! Runs the user's application on the hosts of one world.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use uwasa_app::boots::{self, Boots};
use uwasa_app::runtime::{Effect, Runtime, Timer, View as _};
use uwasa_app::{self as app, Application, Event, Response};
use uwasa_core::command::Command;
use uwasa_core::rng::Rng;
use uwasa_core::time::{Instant, duration_nanos};
use uwasa_sim_engine::check::PANIC;
use uwasa_sim_engine::fact::WorldView;
use uwasa_sim_engine::net::Power;
use uwasa_sim_engine::world::Setup;
use uwasa_sim_engine::world::application::Context;
use uwasa_sim_engine::world::guest::{Action, Checked, Guest, Notice};
use uwasa_sim_scenario::{Claimed, Fault, FaultKind, Nanos, NodeIndex, Scenario, WorkKind};
use uwasa_sim_search::swarm::trial::caught;

use crate::arrivals::{self, Arrivals};
use crate::calls::Call;
use crate::design::{Design, Factory};
use crate::invariants::Invariants;
use crate::journal::{self, Journal, Line};
use crate::members::{NodeView, Profiles};

/// So many steps of one host in one instant are an endless loop.
const STEPS_MAX: u32 = 100_000;

enum Input {
    Start { is_warm: bool },
    Event(Event),
    Timer(Timer),
    QueryRefused(u64),
    Call(usize),
}

impl Input {
    fn line(&self) -> Line {
        match self {
            Self::Start { .. } => ("process", "starts".into()),
            Self::Event(event) => journal::of_event(event),
            Self::Timer(Timer::Application(timer)) => ("timer", timer.to_string()),
            Self::Timer(Timer::RefusedQuery(id)) => journal::of_event(&Event::QueryEnded(*id)),
            Self::QueryRefused(id) => ("response", format!("{id} was not sent")),
            Self::Call(_) => ("call", String::new()),
        }
    }
}

#[derive(Default)]
struct Host {
    /// With the time of its start on the host's clock.
    process: Option<(Box<Runtime>, Instant)>,
    inbox: VecDeque<Input>,
    stored: Vec<u8>,
    boots: Boots,
    /// It belongs to another cluster, and runs no application.
    is_stranger: bool,
    /// The times of its calls, for each kind.
    calls: Vec<Box<dyn Iterator<Item = Nanos> + Send>>,
    is_ready: bool,
    /// Its entry in `timers`.
    timer: Option<Nanos>,
    /// The time of its last step, and the steps at that time.
    steps: (Nanos, u32),
}

pub(crate) struct Hosts<A> {
    factory: Factory<A>,
    key: [u8; 32],
    hosts: Vec<Host>,
    apps: Vec<Option<A>>,
    /// The hosts that have something to do now, with that time.
    ready: VecDeque<(Nanos, NodeIndex)>,
    timers: BTreeSet<(Nanos, NodeIndex)>,
    profiles: Profiles,
    /// The members of a warm start, and the hosts that have not got them yet.
    warm: (Vec<Event>, usize),
    invariants: Invariants<A>,
    arrivals: Arrivals,
    panic: Checked,
    calls: Vec<Call<A>>,
    /// The next call of each host and kind.
    calls_due: BTreeSet<(Nanos, NodeIndex, usize)>,
    /// The faults `wall_clock`, with their offsets.
    offsets: Vec<(Fault, i64)>,
    announces_restarts: bool,
    journal: Option<Arc<Mutex<Journal>>>,
}

impl<A> fmt::Debug for Hosts<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hosts").finish_non_exhaustive()
    }
}

impl<A: Application> Hosts<A> {
    pub(crate) fn new(
        design: &Design<A>,
        journal: Option<Arc<Mutex<Journal>>>,
        setup: &Setup<'_>,
    ) -> Self {
        // The world's own streams stay as they are without an application.
        let (scenario, key, mut calls_due) =
            (setup.scenario, setup.key.map(|byte| !byte), BTreeSet::new());
        let host = |index: NodeIndex| {
            let mut host = Host { is_stranger: is_stranger(index, scenario), ..Host::default() };
            // By name, so that shrinking keeps the calls of the hosts that remain.
            let name = scenario
                .node_name(index)
                .bytes()
                .fold(0, |sum: u64, it| sum.wrapping_mul(257) ^ u64::from(it));
            for (kind, calls) in design.calls.iter().enumerate() {
                let mut times =
                    calls.times(Rng::from_seed_stream(key, !(name.rotate_left(16) ^ kind as u64)));
                calls_due.extend(times.next().map(|at| (at, index, kind)));
                host.calls.push(times);
            }
            (host, None)
        };
        let (hosts, apps) = (0..).take(scenario.nodes.len()).map(host).unzip();
        let offsets = scenario.faults.iter().filter_map(|fault| {
            let FaultKind::WallClock { offset, .. } = fault.kind else { return None };
            Some((fault.clone(), offset))
        });
        let (ready, timers, profiles, warm, panic) = Default::default();
        Self {
            factory: Arc::clone(&design.factory),
            invariants: Invariants::new(&design.invariants, scenario, &design.calls),
            calls: design.calls.iter().map(|it| (it.build)()).collect(),
            arrivals: Arrivals::new(scenario),
            offsets: offsets.collect(),
            announces_restarts: design.announces_restarts,
            key,
            hosts,
            apps,
            ready,
            timers,
            profiles,
            warm,
            panic,
            calls_due,
            journal,
        }
    }

    /// The journal ends at the first violation.
    fn journal(&self) -> Option<MutexGuard<'_, Journal>> {
        let is_open = |_: &_| {
            self.panic.first.is_none()
                && self.arrivals.finding.first.is_none()
                && !self.invariants.is_violated()
        };
        self.journal.as_ref().filter(is_open)?.lock().ok()
    }

    fn log(&self, now: Nanos, host: NodeIndex, line: impl FnOnce() -> Line) {
        if let Some(mut journal) = self.journal() {
            journal.add(now, host, line());
        }
    }

    /// Queues the next call, if it is due, and returns its host. A paused process gets it later, and a stopped one never.
    fn take_call(&mut self, now: Nanos) -> Option<(Nanos, NodeIndex)> {
        self.calls_due.first().filter(|it| it.0 <= now)?;
        let (_, index, kind) = self.calls_due.pop_first()?;
        let host = &mut self.hosts[index as usize];
        self.calls_due.extend(host.calls[kind].next().map(|at| (at, index, kind)));
        host.inbox.extend(host.process.is_some().then_some(Input::Call(kind)));
        Some((now, index))
    }

    /// By how much a host's time of day differs from its monotonic clock.
    fn offset(&self, host: NodeIndex, now: Nanos) -> i128 {
        let applies = |fault: &Fault| {
            (fault.at..fault.until.unwrap_or(Nanos::MAX)).contains(&now)
                && fault.kind.nature().nodes.is_some_and(|it| it.contains(&host))
        };
        self.offsets.iter().filter(|it| applies(&it.0)).map(|it| i128::from(it.1)).sum()
    }

    /// Runs the callbacks that are due on a host.
    fn run(
        &mut self,
        index: NodeIndex,
        context: &mut Context<'_>,
        actions: &mut Vec<(NodeIndex, Action)>,
    ) {
        let (now, local, host) =
            (context.fabric.now, context.local(index), &mut self.hosts[index as usize]);
        host.steps = (now, if host.steps.0 == now { host.steps.1 + 1 } else { 0 });
        assert!(
            host.steps.1 < STEPS_MAX,
            "the application keeps calling itself, by events or timers, while no time passes"
        );
        if let Some((runtime, start)) = &mut host.process {
            runtime.on_effects_applied();
            host.inbox.extend(runtime.take_due_timer(local - *start).map(Input::Timer));
        }
        while let Some(input) = self.hosts[index as usize].inbox.pop_front() {
            self.log(now, index, || input.line());
            for effect in self.call(index, input, context) {
                self.log(now, index, || journal::of_effect(&effect));
                actions.push((
                    index,
                    match effect {
                        Effect::Command(command) | Effect::Broadcast(command) => {
                            Action::Command(command, None)
                        }
                        Effect::Tag { all, .. } => Action::Command(Command::SetTags(all), None),
                        Effect::Query(id, params) => {
                            Action::Command(Command::Query(params), Some(id))
                        }
                        Effect::Message { to, payload } => {
                            self.arrivals.on_accepted(index, &to, &payload, context);
                            Action::Message { to, payload }
                        }
                        Effect::Store(bytes) => {
                            context.digest.add_server(now, index, 0, &bytes);
                            self.hosts[index as usize].stored = bytes;
                            continue;
                        }
                    },
                ));
            }
            self.check(context);
        }
        let host = &mut self.hosts[index as usize];
        let next = host.process.as_ref().and_then(|(runtime, start)| {
            // A timer beyond any scenario would overflow the conversion.
            let at = runtime.deadline().filter(|it| *it < Duration::from_secs(1 << 30))?;
            Some(context.when(index, start.plus_nanos(duration_nanos(at))).max(now))
        });
        if let Some(before) = std::mem::replace(&mut host.timer, next) {
            self.timers.remove(&(before, index));
        }
        self.timers.extend(next.map(|at| (at, index)));
    }

    fn call(&mut self, index: NodeIndex, input: Input, context: &Context<'_>) -> Vec<Effect> {
        let Some(node) = &context.nodes[index as usize] else { return Vec::new() };
        let offset = self.offset(index, context.fabric.now);
        let (host, name, local) =
            (&mut self.hosts[index as usize], context.pool.name(node.id()), context.local(index));
        let (runtime, start) = host.process.get_or_insert_with(|| {
            let stream = u64::from(index) << 32 | u64::from(context.fabric.presence(index).life);
            let (config, mut rng) =
                (Arc::clone(&context.scenario.config), Rng::from_seed_stream(self.key, stream));
            let boot = self.announces_restarts.then(|| boots::id(rng.next_u64()).into());
            let mut runtime = Box::new(Runtime::new(name, config, rng, Some(host.stored.clone())));
            runtime.boot = boot;
            (runtime, local)
        });
        let at = Duration::from_nanos(context.fabric.now);
        // At this level, no filter that passes a line drops its host.
        let _span = tracing::error_span!("host", name = %name, ?at).entered();
        let app = self.apps[index as usize].get_or_insert_with(|| (self.factory)(name));
        let view = NodeView {
            node,
            pool: context.pool,
            profiles: &self.profiles,
            wall: i128::from(local.as_nanos()) + offset,
        };
        let cx = &mut app::Context::new(runtime, &view, local - *start);
        match input {
            Input::Start { is_warm } => {
                if self.announces_restarts {
                    cx.set_tags(context.scenario.nodes[index as usize].tags.iter())
                        .expect("the tags leave room for `_boot`");
                }
                app.on_start(cx);
                self.warm.0.iter().filter(|_| is_warm).for_each(|event| app.on_event(event, cx));
            }
            Input::Event(event) => app.on_event(&event, cx),
            Input::Call(kind) => self.calls[kind](app, cx),
            Input::Timer(timer) => timer.fire(app, cx),
            Input::QueryRefused(id) => runtime.on_refused_query(id, local - *start),
        }
        runtime.take_effects()
    }

    /// Runs the checks that are due by the time alone.
    fn check_periodic(&mut self, context: &mut Context<'_>) {
        let now = context.fabric.now;
        if self.arrivals.due <= now {
            let is_held = |host: NodeIndex, to: &str| {
                self.hosts[host as usize]
                    .process
                    .as_ref()
                    .is_some_and(|it| it.0.budget.is_charged(to))
            };
            self.arrivals.check(is_held, context);
        }
        if self.invariants.due <= now {
            if self.journal().is_some() {
                let samples = self.invariants.sample(&self.apps, context);
                self.journal().into_iter().for_each(|mut it| it.add_samples(now, &samples));
            }
            self.invariants.check_eventual(&self.apps, context);
        }
    }

    /// A warm cluster exists only once all of its hosts have started.
    fn check(&mut self, context: &mut Context<'_>) {
        if self.warm.1 == 0 {
            self.invariants.check_always(&self.apps, context);
        }
    }
}

/// Whether a host has taken a member's address, or is in the cluster of one that has. One that is told to join a member replaces it.
fn is_stranger(host: NodeIndex, scenario: &Scenario) -> bool {
    let joins = |work: &WorkKind| matches!(work, WorkKind::Join { nodes, seeds } if nodes.contains(&host) && seeds.iter().any(|it| *it < scenario.members_len()));
    host >= scenario.members_len()
        && scenario.nodes[host as usize].claim.is_none_or(|it| it.what != Claimed::Name)
        && !scenario.workload.iter().any(|it| joins(&it.kind))
}

impl<A: Application> Guest for Hosts<A> {
    fn notify(&mut self, index: NodeIndex, notice: Notice<'_>, world: WorldView<'_>) {
        if self.hosts[index as usize].is_stranger {
            return;
        }
        if let Notice::Stopped | Notice::Wiped = notice {
            let text = if let Notice::Wiped = notice { "loses its disk" } else { "stops" };
            self.log(world.fabric.now, index, || ("process", text.into()));
        }
        let (host, now, pool) = (&mut self.hosts[index as usize], world.fabric.now, world.pool);
        let mut push = |event| {
            if matches!(event, Event::Joined(_) | Event::Left(_) | Event::Failed(_)) {
                self.invariants.disturb(now);
            }
            let restarted = host.boots.observe(&event);
            host.inbox.extend([event].into_iter().chain(restarted).map(Input::Event));
        };
        match notice {
            Notice::Event(event) => Event::convert(
                event,
                |it| self.profiles.member(pool.profile(it.profile), pool),
                push,
            ),
            Notice::EventsLost(count) => push(Event::of_loss(count)),
            Notice::Message(message) => {
                self.arrivals.on_arrived(&message.from, index, &message.payload, now);
                push(Event::of_message(message));
            }
            Notice::Response { query, from, payload } => {
                push(Event::Response(query, Response::new(from, payload)))
            }
            Notice::QueryEnded(query) => push(Event::QueryEnded(query)),
            Notice::QueryRefused(query) => host.inbox.push_back(Input::QueryRefused(query)),
            Notice::Resumed => {}
            Notice::Wiped => host.stored.clear(),
            Notice::EventSent => {
                return host.process.iter_mut().for_each(|it| it.0.on_broadcast_sent());
            }
            Notice::Started { is_warm } => {
                host.inbox.push_back(Input::Start { is_warm });
                self.warm.1 += usize::from(is_warm);
                if let Some(node) = world.nodes[index as usize]
                    .as_ref()
                    .filter(|_| is_warm && self.warm.0.is_empty())
                {
                    let members =
                        NodeView { node, pool, profiles: &self.profiles, wall: 0 }.members();
                    self.warm.0.extend(members.into_iter().map(Event::Joined));
                }
            }
            Notice::Stopped => {
                (host.process, host.inbox, host.boots, self.apps[index as usize]) =
                    Default::default();
                self.invariants.disturb(now);
                self.arrivals.on_stopped(index);
            }
        }
        if !std::mem::replace(&mut host.is_ready, true) {
            self.ready.push_back((now, index));
        }
    }

    fn deadline(&self) -> Nanos {
        if self.panic.first.is_some() {
            return Nanos::MAX;
        }
        self.ready
            .front()
            .or_else(|| self.timers.first())
            .map_or(Nanos::MAX, |(at, _)| *at)
            .min(self.invariants.due)
            .min(self.arrivals.due)
            .min(self.calls_due.first().map_or(Nanos::MAX, |it| it.0))
    }

    fn step(&mut self, context: &mut Context<'_>) -> Vec<(NodeIndex, Action)> {
        let (now, mut actions) = (context.fabric.now, Vec::new());
        let is_timer_due = self.timers.first().is_some_and(|(at, _)| *at <= now);
        let Some((_, index)) = self
            .ready
            .pop_front()
            .or_else(|| is_timer_due.then(|| self.timers.pop_first())?)
            .or_else(|| self.take_call(now))
        else {
            self.check_periodic(context);
            return actions;
        };
        self.hosts[index as usize].is_ready = false;
        // The hosts of a warm start are the first in `ready`.
        self.warm.1 = self.warm.1.saturating_sub(1);
        if context.fabric.presence(index).power != Power::Up {
            self.check(context);
            return actions;
        }
        self.panic.exercised += 1;
        if let Err(text) = caught(|| self.run(index, context, &mut actions)) {
            self.panic.first = Some((now, format!("{} {text}", context.scenario.node_name(index))));
            context.digest.add_server(now, index, 0, PANIC.as_bytes());
        }
        actions
    }

    fn is_waiting(&self, now: Nanos) -> bool {
        self.panic.first.is_none() && self.invariants.is_waiting(now)
    }

    fn findings(&self) -> Vec<(&'static str, Checked)> {
        // The promise is not the user's, so it appears in a summary only if it is broken.
        let broken = self
            .arrivals
            .finding
            .first
            .is_some()
            .then(|| (arrivals::NAME, self.arrivals.finding.clone()));
        self.invariants.findings().chain([(PANIC, self.panic.clone())]).chain(broken).collect()
    }
}
