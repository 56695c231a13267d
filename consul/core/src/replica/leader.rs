//! How a replica begins and ends its leadership, and what it does meanwhile without a request.

use uwasa_core::time::{Instant, duration_nanos};

use super::{Failure, Replica, autopilot};
use crate::entry::{Change, Command, Details, ServerId};
use crate::mutant::Mutant;

impl Replica {
    /// Starts serving once an entry of the own term is applied. Fails the pending requests when leadership ends.
    pub(super) fn update_role(&mut self, now: Instant) {
        let is_leader = self.raft.has_committed_own_term();
        if is_leader == self.is_leader() {
            return;
        }
        self.clock = is_leader.then(|| (self.store.at(), now));
        self.session_timers.end();
        self.contacts.latencies.clear();
        if !is_leader {
            let asks = self.reads.end();
            asks.into_iter().for_each(|id| self.answer(id, Err(Failure::NotLeader(None))));
            // These proposals may still be committed.
            let changes = std::mem::take(&mut self.changes);
            changes.into_values().for_each(|(_, id)| self.answer(id, Err(Failure::Unknown)));
        }
    }

    /// The nanoseconds since 1970, if they are known.
    pub(super) fn wall_time(&self, now: Instant) -> Option<u64> {
        self.epoch.map(|epoch| duration_nanos(epoch).saturating_add(now.as_nanos()))
    }

    /// Starts ReadIndex rounds, expires sessions and runs autopilot.
    pub(super) fn run_leader_tasks(&mut self, now: Instant) {
        self.reads.retry(now, self.stall_timeout() / 2);
        if let Some(number) = self.reads.begin(now) {
            self.raft.read_index(number);
        }
        for session in self.session_timers.overdue(&self.store, now) {
            if self.mutant.is(Mutant::SessionsNeverExpire) {
                break;
            }
            let at = self.clock.map_or(0, |(at, since)| at.saturating_add(now.nanos_since(since)));
            let (change, wall) = (Change::DestroySession(session), self.wall_time(now));
            // If the proposal is dropped, the next scan repeats it.
            self.raft.propose(Command { at, change, details: Details::default(), wall }.encode());
            self.session_timers.last_destruction = self.raft.last();
        }
        if let Some(change) = autopilot::next(self, now) {
            self.replacement = autopilot::replacement(self, &change).or(self.replacement);
            // If another change is pending, a later input repeats this one.
            self.raft.propose_change(&change);
        } else if let Some(to) = autopilot::successor(self, now) {
            // It cannot fail with a target.
            let _ = self.transfer(Some(to));
        }
        let lags = |id: &ServerId| *id != self.settings.me && !self.keeps_up(*id, now);
        self.raft.lagging_voters = self.servers.voters().filter(lags).count() as u64;
    }

    /// Begins a leadership transfer; `None`: to the most up-to-date voter.
    pub(super) fn transfer(&mut self, to: Option<ServerId>) -> Result<(), Failure> {
        let has = |id: &ServerId| (self.raft.progress(*id), self.contact(*id).map(|it| it.last));
        let others = self.servers.voters().filter(|id| *id != self.settings.me);
        let to = to.or_else(|| others.max_by_key(has)).ok_or(Failure::Busy)?;
        // The new leader may be elected at once, so drop the lease and fail the pending reads.
        let asks = self.reads.end();
        asks.into_iter().for_each(|id| self.answer(id, Err(Failure::NotLeader(None))));
        self.raft.transfer(to);
        Ok(())
    }
}
