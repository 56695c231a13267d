//! The jobs that wait for a thread or for room. Callers take turns.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;

use uwasa_core::time::{Instant, MILLISECOND, SECOND};

use super::{Budget, Caller};

pub(super) const CALLER_JOBS_MAX: usize = 16_384;
const JOBS_MAX: usize = 4 * CALLER_JOBS_MAX;
/// A caller that reads has room again sooner, which saves the trials.
pub(super) const TRIAL_AFTER: u64 = 200 * MILLISECOND;
/// A caller that was without room for so long has a backlog that may never be read.
const STUCK_AFTER: u64 = SECOND;
/// Reads that arrive within this time keep their order, in which their caller may read the responses.
const BURST_TIME: u64 = 200 * MILLISECOND;
/// A waiting read keeps an old version of the state in memory.
pub(super) const WAIT_MAX: u64 = 60 * SECOND;
/// How many nanoseconds a read waits after the end of a connection's input. It may be only half closed, and TCP does not tell.
pub const HUNG_UP_WAIT_MAX: u64 = SECOND;

/// The place of a read that runs on trial.
#[derive(Clone, Copy, Debug)]
pub struct Ticket {
    caller: Caller,
    serial: u64,
    since: Instant,
}

/// The jobs of one caller.
struct Lane<J> {
    /// Those that need no room.
    exempt: VecDeque<J>,
    /// By serial number, with their times of arrival.
    reads: BTreeMap<u64, (Instant, J)>,
    untried: BTreeSet<u64>,
    /// Since when it has had no room.
    blocked: Option<Instant>,
    was_stuck: bool,
    took_newest: bool,
}

impl<J> Default for Lane<J> {
    fn default() -> Self {
        let (exempt, reads, untried) = Default::default();
        Self { exempt, reads, untried, blocked: None, was_stuck: false, took_newest: false }
    }
}

impl<J> Lane<J> {
    fn len(&self) -> usize {
        self.exempt.len() + self.reads.len()
    }

    fn pop(
        &mut self,
        caller: Caller,
        budget: &Budget,
        now: Instant,
    ) -> Option<(J, Option<Ticket>)> {
        if let Some(job) = self.exempt.pop_front() {
            return Some((job, None));
        }
        if !budget.has_room(caller) {
            let waited = now.nanos_since(*self.blocked.get_or_insert(now));
            (waited >= TRIAL_AFTER && !budget.is_overdrawn(caller)).then_some(())?;
            let serial = self.untried.pop_last()?;
            let (since, job) = self.reads.remove(&serial)?;
            return Some((job, Some(Ticket { caller, serial, since })));
        }
        self.was_stuck |=
            self.blocked.take().is_some_and(|since| now.nanos_since(since) >= STUCK_AFTER);
        // The newest and the oldest alternate, so that a new read need not outwait a backlog.
        let ((_, oldest), (_, newest)) =
            self.reads.first_key_value().zip(self.reads.last_key_value())?;
        let is_newest =
            !self.took_newest && (self.was_stuck || newest.0.nanos_since(oldest.0) >= BURST_TIME);
        let (serial, (_, job)) =
            if is_newest { self.reads.pop_last() } else { self.reads.pop_first() }?;
        self.took_newest = is_newest;
        self.untried.remove(&serial);
        Some((job, None))
    }
}

/// A round-robin queue of jobs.
pub struct FairQueue<J> {
    lanes: BTreeMap<Caller, Lane<J>>,
    served_last: Caller,
    serial: u64,
    waiting: usize,
}

impl<J> Default for FairQueue<J> {
    fn default() -> Self {
        Self { lanes: BTreeMap::new(), served_last: Caller::Own, serial: 0, waiting: 0 }
    }
}

impl<J> FairQueue<J> {
    /// The number of jobs.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.waiting
    }

    /// Adds a job that needs no room. It goes before the caller's reads, and never expires.
    pub fn push_exempt(&mut self, caller: Caller, job: J) {
        self.lanes.entry(caller).or_default().exempt.push_back(job);
        self.waiting += 1;
    }

    /// Adds a read.
    ///
    /// # Errors
    /// The queue is full. A caller's first job is always taken.
    pub fn push_read(&mut self, caller: Caller, job: J, now: Instant) -> Result<(), J> {
        let lane = self.lanes.entry(caller).or_default();
        if lane.len() >= if self.waiting < JOBS_MAX { CALLER_JOBS_MAX } else { 1 } {
            return Err(job);
        }
        self.serial += 1;
        self.waiting += 1;
        lane.reads.insert(self.serial, (now, job));
        lane.untried.insert(self.serial);
        Ok(())
    }

    /// The next job. With a ticket it runs on trial: unless its result [is free](Budget::is_free), it is to be put back.
    pub fn pop(&mut self, budget: &Budget, now: Instant) -> Option<(J, Option<Ticket>)> {
        let pop = |(&caller, lane): (&Caller, &mut Lane<J>)| {
            Some((caller, lane.pop(caller, budget, now)?, lane.len()))
        };
        let last = self.served_last;
        let next = self.lanes.range_mut((Bound::Excluded(last), Bound::Unbounded)).find_map(pop);
        let (caller, job, left) = next.or_else(|| self.lanes.range_mut(..=last).find_map(pop))?;
        if left == 0 {
            self.lanes.remove(&caller);
        }
        self.served_last = caller;
        self.waiting -= 1;
        Some(job)
    }

    /// Returns a read to its place after its trial.
    pub fn put_back(&mut self, Ticket { caller, serial, since }: Ticket, job: J) {
        self.lanes.entry(caller).or_default().reads.insert(serial, (since, job));
        self.waiting += 1;
    }

    /// Removes the reads that have waited too long.
    pub fn expire(&mut self, now: Instant, has_hung_up: impl Fn(&J) -> bool) -> Vec<J> {
        let limit = |job: &J| if has_hung_up(job) { HUNG_UP_WAIT_MAX } else { WAIT_MAX };
        let mut expired = Vec::new();
        self.lanes.retain(|_, lane| {
            let late =
                lane.reads.iter().filter(|(_, (since, job))| now.nanos_since(*since) >= limit(job));
            for serial in late.map(|(serial, _)| *serial).collect::<Vec<_>>() {
                lane.untried.remove(&serial);
                expired.extend(lane.reads.remove(&serial).map(|(_, job)| job));
            }
            lane.len() > 0
        });
        self.waiting -= expired.len();
        expired
    }

    /// Whether the bodies of a stalled connection keep others waiting. An address shares its room among its connections.
    #[must_use]
    pub fn is_held_up_by(&self, caller: Caller, budget: &Budget) -> bool {
        [caller, caller.of_reply(true)].into_iter().any(|it| budget.is_filled_by(it))
            || (matches!(caller, Caller::Http(_))
                && !budget.has_room(caller)
                && self.lanes.contains_key(&caller))
    }
}
