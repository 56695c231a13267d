//! ReadIndex rounds and the leader lease. One round, confirmed by a quorum, serves all reads that arrived before it
//! began.

use core::time::Duration;

use uwasa_core::time::{Instant, duration_nanos};

use super::AskId;
use crate::mutant::{Mutant, Planted};

/// The shortest election timeout that `performance.raft_multiplier` can set.
const ELECTION_MIN: Duration = Duration::from_millis(500);

/// The length of a lease. It rests on the followers' election timeouts, which may be shorter than the leader's, or become
/// so with a restart.
pub(super) fn lease_time(election: Duration, mutant: Planted) -> u64 {
    let shortest = if mutant.is(Mutant::LeaseMixedTimeouts) { election } else { ELECTION_MIN };
    duration_nanos(election.min(shortest)) / 10 * 8
}

/// The reads that wait for a quorum, and the lease.
#[derive(Default)]
pub(super) struct PendingReads {
    /// The reads that wait for the next round.
    waiting: Vec<AskId>,
    round: Option<Round>,
    rounds: u64,
    /// The end of the lease.
    lease: Option<Instant>,
}

struct Round {
    number: u64,
    began: Instant,
    asks: Vec<AskId>,
}

impl PendingReads {
    pub(super) fn ask(&mut self, id: AskId) {
        self.waiting.push(id);
    }

    /// Starts a round and returns its number, if reads are waiting and no round is in flight.
    pub(super) fn begin(&mut self, now: Instant) -> Option<u64> {
        if self.round.is_some() || self.waiting.is_empty() {
            return None;
        }
        self.rounds += 1;
        let asks = std::mem::take(&mut self.waiting);
        self.round = Some(Round { number: self.rounds, began: now, asks });
        Some(self.rounds)
    }

    /// Completes a round and returns its reads. The lease lasts `lease` nanoseconds from the start of the round.
    pub(super) fn confirm(&mut self, number: u64, lease: u64) -> Vec<AskId> {
        let Some(round) = self.round.take_if(|round| round.number == number) else {
            return Vec::new();
        };
        self.lease = Some(round.began.plus_nanos(lease));
        round.asks
    }

    /// The end of the lease, before which no other server can be elected.
    pub(super) fn lease(&self) -> Option<Instant> {
        self.lease
    }

    /// Requeues the reads of a round that is older than `timeout`, because its messages may be lost.
    pub(super) fn retry(&mut self, now: Instant, timeout: u64) {
        if let Some(round) = self.round.take_if(|round| now.nanos_since(round.began) >= timeout) {
            self.waiting.extend(round.asks);
        }
    }

    /// Drops the lease and returns all pending reads, when leadership ends or is being transferred.
    pub(super) fn end(&mut self) -> Vec<AskId> {
        self.lease = None;
        let mut asks = std::mem::take(&mut self.waiting);
        asks.extend(self.round.take().into_iter().flat_map(|round| round.asks));
        asks
    }

    pub(super) fn forget(&mut self, id: AskId) {
        self.waiting.retain(|waiting| *waiting != id);
    }
}
