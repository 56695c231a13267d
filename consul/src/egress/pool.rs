//! The threads that render, and the state that they share.

use std::io;
use std::num::NonZero;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant as Clock};

use tokio::sync::watch;
use uwasa_consul_core::egress::{Budget, Caller, FairQueue, Refusal};
use uwasa_consul_core::headroom::Headroom;
use uwasa_core::time::Instant;

use super::gzip::Recent;

/// Each thread can exceed the budget by one body.
const THREADS_MAX: usize = 4;
/// How often waiting reads are reviewed.
const TICK: Duration = Duration::from_millis(100);

/// Work for the pool. It may hold charged bodies, whose release takes the pool's lock: never drop it under that lock.
pub(super) trait Job: Send {
    /// `false`: the trial has failed, and it must run again.
    fn run(&mut self, is_trial: bool) -> bool;
    fn refuse(&mut self, refusal: Refusal);
    fn has_hung_up(&self) -> bool;
}

/// What a job waits for.
#[derive(Clone, Copy)]
pub(super) enum Class {
    /// Never for a read: anti-entropy, DNS and the results of writes have a thread of their own.
    Urgent,
    /// A thread.
    Exempt,
    /// A thread, and room in the budget.
    Read,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) budget: Budget,
    pub(super) queue: FairQueue<Box<dyn Job>>,
    urgent: FairQueue<Box<dyn Job>>,
    pub(super) compressed: Recent,
    running: usize,
    /// `None` while the pool is idle.
    next_tick: Option<Instant>,
}

/// Its threads last as long as the process.
pub(crate) struct RenderPool {
    state: Mutex<State>,
    has_work: Condvar,
    has_urgent_work: Condvar,
    is_full: watch::Sender<bool>,
    origin: Clock,
    pub(crate) headroom: Headroom,
}

pub(super) fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, NonZero::get)
}

impl RenderPool {
    /// # Errors
    /// A thread cannot start.
    pub(crate) fn start(headroom: Headroom) -> io::Result<Arc<Self>> {
        let pool = Arc::new(Self {
            state: Mutex::new(State {
                budget: Budget::within(headroom.limit()),
                ..State::default()
            }),
            has_work: Condvar::new(),
            has_urgent_work: Condvar::new(),
            is_full: watch::Sender::new(false),
            origin: Clock::now(),
            headroom,
        });
        let spawn = |name: &str, work: fn(&Self)| {
            let (pool, log) = (Arc::clone(&pool), tracing::dispatcher::get_default(Clone::clone));
            let run = move || tracing::dispatcher::with_default(&log, || work(&pool));
            std::thread::Builder::new().name(name.to_owned()).spawn(run)
        };
        spawn("render-urgent", Self::work_urgently)?;
        for _ in 0..(cpus() - 1).clamp(1, THREADS_MAX) {
            spawn("render", Self::work)?;
        }
        Ok(pool)
    }

    /// Follows whether the budget is full.
    pub(crate) fn watch_budget(&self) -> watch::Receiver<bool> {
        self.is_full.subscribe()
    }

    /// The size of the budget for unsent responses.
    pub(crate) fn budget_bytes(&self) -> usize {
        self.lock().budget.size()
    }

    pub(crate) fn gauges(&self) -> [(&'static str, u64); 4] {
        let state = self.lock();
        [
            ("render.queued", state.queue.waiting() + state.urgent.waiting()),
            ("render.running", state.running),
            ("responses.bytes", state.budget.bytes()),
            ("responses.budget_bytes", state.budget.size()),
        ]
        .map(|(name, value)| (name, value as u64))
    }

    pub(super) fn now(&self) -> Instant {
        Instant::ZERO + self.origin.elapsed()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the budget, and wakes what depends on it.
    pub(super) fn account<T>(&self, change: impl FnOnce(&mut Budget) -> T) -> T {
        let mut state = self.lock();
        let (result, is_full) = (change(&mut state.budget), state.budget.is_full());
        self.is_full.send_if_modified(|known| std::mem::replace(known, is_full) != is_full);
        if state.queue.waiting() > 0 {
            self.has_work.notify_one();
        }
        result
    }

    pub(super) fn push(&self, caller: Caller, class: Class, job: Box<dyn Job>) {
        let (mut state, now, mut refused) = (self.lock(), self.now(), None);
        match class {
            Class::Urgent => state.urgent.push_exempt(caller, job),
            Class::Exempt => state.queue.push_exempt(caller, job),
            Class::Read => refused = state.queue.push_read(caller, job, now).err(),
        }
        let (is_urgent, was_idle) = (matches!(class, Class::Urgent), state.next_tick.is_none());
        state.next_tick.get_or_insert(now + TICK);
        drop(state);
        if is_urgent || was_idle {
            self.has_urgent_work.notify_one();
        }
        match refused {
            Some(mut job) => job.refuse(Refusal::QueueFull),
            None if is_urgent => {}
            None => self.has_work.notify_one(),
        }
    }

    /// Runs a job outside the lock, and returns it if it must run again.
    fn run(
        &self,
        mut state: MutexGuard<'_, State>,
        mut job: Box<dyn Job>,
        is_trial: bool,
    ) -> (MutexGuard<'_, State>, Option<Box<dyn Job>>) {
        state.running += 1;
        drop(state);
        let began = Clock::now();
        // A panic fails one request, as it does in a task.
        let is_done = catch_unwind(AssertUnwindSafe(|| job.run(is_trial))).unwrap_or(true);
        let job = (!is_done).then_some(job);
        metrics::histogram!("render.time").record(began.elapsed().as_secs_f64() * 1_000.0);
        let mut state = self.lock();
        state.running -= 1;
        (state, job)
    }

    fn work(&self) {
        let mut state = self.lock();
        loop {
            let State { queue, budget, .. } = &mut *state;
            let Some((job, ticket)) = queue.pop(budget, self.now()) else {
                state = self.has_work.wait(state).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            let again;
            (state, again) = self.run(state, job, ticket.is_some());
            if let Some((ticket, job)) = ticket.zip(again) {
                state.queue.put_back(ticket, job);
            }
        }
    }

    /// This thread also keeps the time, because its jobs are short.
    fn work_urgently(&self) {
        let mut state = self.lock();
        loop {
            let (State { urgent, budget, next_tick, .. }, now) = (&mut *state, self.now());
            state = if next_tick.is_some_and(|due| due <= now) {
                self.tick(state, now);
                self.lock()
            } else if let Some((job, _)) = urgent.pop(budget, now) {
                self.run(state, job, false).0
            } else if let Some(due) = *next_tick {
                self.has_urgent_work
                    .wait_timeout(state, due - now)
                    .unwrap_or_else(PoisonError::into_inner)
                    .0
            } else {
                self.has_urgent_work.wait(state).unwrap_or_else(PoisonError::into_inner)
            };
        }
    }

    fn tick(&self, mut state: MutexGuard<'_, State>, now: Instant) {
        let expired = state.queue.expire(now, |job| job.has_hung_up());
        state.compressed.expire(now);
        let jobs = state.queue.waiting() + state.urgent.waiting() + state.running;
        state.next_tick = (jobs > 0 || !state.compressed.is_empty()).then(|| now + TICK);
        drop(state);
        // A trial may be due.
        self.has_work.notify_one();
        expired.into_iter().for_each(|mut job| job.refuse(Refusal::Expired));
    }
}
