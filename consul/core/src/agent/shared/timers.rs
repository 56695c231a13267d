//! The timers of an agent.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::time::Instant;

use crate::agent::io::{LinkId, RequestId};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::agent) enum Timer {
    Redial(LinkId),
    ChooseServer,
    Rebalance,
    CutOff,
    /// A client probes the servers that it uses although gossip reports them as failed.
    FailedServers,
    Staleness,
    Checks,
    Reconcile,
    RetryReconcile,
    AntiEntropy,
    Push,
    VerifyWritten,
    VerifyAll,
    ScanMembers,
    Coordinate,
    CoordinateBatch,
    Leave,
    PollRemoval,
    Heartbeat,
    FloodJoin,
    AclDuties,
    Replicate,
    RefreshTokens,
    Aliases,
    ConsulTrial,
    /// A client reviews which cluster it uses.
    OtherServers,
    /// A server sends its report to the others, if it has changed.
    Report,
    /// The trials of `consul doctor` that have failed are repeated.
    Trials,
    /// A server has the client on this link sync, after a restore.
    Resync(LinkId),
    Task(RequestId),
}

/// Each timer is set at most once.
pub(in crate::agent) struct Timers<T = Timer> {
    queue: BTreeSet<(Instant, T)>,
    due: BTreeMap<T, Instant>,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Self { queue: BTreeSet::new(), due: BTreeMap::new() }
    }
}

impl<T: Ord + Clone> Timers<T> {
    /// Sets or moves a timer. [`Instant::MAX`] clears it.
    pub(in crate::agent) fn set(&mut self, timer: T, at: Instant) {
        if at == Instant::MAX {
            return self.clear(timer);
        }
        if let Some(before) = self.due.insert(timer.clone(), at) {
            self.queue.remove(&(before, timer.clone()));
        }
        self.queue.insert((at, timer));
    }

    /// Sets a timer, unless it fires sooner already.
    pub(in crate::agent) fn advance(&mut self, timer: T, at: Instant) {
        if self.due.get(&timer).is_none_or(|due| at < *due) {
            self.set(timer, at);
        }
    }

    pub(in crate::agent) fn clear(&mut self, timer: T) {
        if let Some(at) = self.due.remove(&timer) {
            self.queue.remove(&(at, timer));
        }
    }

    pub(in crate::agent) fn next(&self) -> Option<Instant> {
        self.queue.first().map(|(at, _)| *at)
    }

    /// Removes and returns a timer that is due.
    pub(in crate::agent) fn pop(&mut self, now: Instant) -> Option<T> {
        self.next().filter(|at| *at <= now)?;
        let (_, timer) = self.queue.pop_first()?;
        self.due.remove(&timer);
        Some(timer)
    }
}
