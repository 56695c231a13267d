//! Drives the `raft` crate's clock. The crate counts ticks and draws timeouts from a process-wide RNG; this module
//! derives ticks from the caller's time and timeouts from a seeded RNG, so that runs are deterministic.

use core::time::Duration;

use ::raft::{RawNode, StateRole};
use uwasa_core::rng::Rng;
use uwasa_core::time::{Instant, duration_nanos};

use super::log::Log;

/// The election timeout and the heartbeat interval, in ticks.
pub(super) const ELECTION: usize = 20;
pub(super) const HEARTBEAT: usize = 2;
/// Added to the shortest timeout. Followers get the last heartbeat at different times, and the first candidate must not
/// find the others still refusing to vote.
const SLACK: usize = 2;
/// Least ticks before a failed pre-vote is repeated. A pre-vote disturbs no leader, so this is short.
const PRE_VOTE_RETRY: usize = 4;
/// Most ticks that a candidate waits for slow voters, beyond its election timeout.
const VOTE_WAIT_MAX: u64 = 30 * ELECTION as u64;

/// Term, role and leader. A new election timeout is drawn when one of them changes.
type Situation = (u64, StateRole, u64);

/// Whether the log begins after a snapshot that is not applied yet. The crate panics if an election starts then, because
/// it searches the unapplied entries for membership changes.
pub(super) fn is_installing(raw: &RawNode<Log>) -> bool {
    raw.raft.raft_log.applied < raw.store().base.index
}

pub(super) struct Ticker {
    /// The length of a tick, in nanoseconds.
    tick: u64,
    /// The time of the last counted tick.
    counted: Instant,
    rng: Rng,
    /// The randomized election timeout, in ticks.
    election_timeout: usize,
    drawn_in: Option<Situation>,
    /// The term of this server's last candidacy, and when its vote requests left.
    asked: (u64, Instant),
    /// The same for the last candidacy that has timed out.
    timed_out: (u64, Instant),
    /// How long a candidate waits for votes, because one came too late. 0 once there is a leader.
    vote_wait: u64,
}

impl Ticker {
    pub(super) fn new(election: Duration, rng: Rng, now: Instant) -> Self {
        let tick = (duration_nanos(election) / ELECTION as u64).max(1);
        Self {
            tick,
            counted: now,
            rng,
            election_timeout: ELECTION,
            drawn_in: None,
            asked: (0, now),
            timed_out: (0, now),
            vote_wait: 0,
        }
    }

    /// The duration of `ticks`, in nanoseconds.
    pub(super) fn time(&self, ticks: u64) -> u64 {
        ticks * self.tick
    }

    /// Runs the ticks that have passed. After a long pause two election timeouts are enough to make a leader step down
    /// before it answers.
    ///
    /// The election timer stands still until the term and vote are `synced`, because no message leaves before that.
    pub(super) fn catch_up(&mut self, raw: &mut RawNode<Log>, synced: (u64, u64), now: Instant) {
        let passed = now.nanos_since(self.counted) / self.tick;
        self.counted = self.counted.plus_nanos(passed * self.tick);
        let is_syncing = (raw.raft.term, raw.raft.vote) != synced;
        for _ in 0..passed.min(2 * ELECTION as u64) {
            let led = raw.raft.state == StateRole::Leader;
            if self.pre_vote_retry_in(raw) == Some(1) {
                raw.raft.election_elapsed = self.election_timeout;
            }
            let awaits_votes = raw.raft.state == StateRole::Candidate
                && now.nanos_since(self.asked.1) < self.vote_wait;
            if is_installing(raw) || awaits_votes || (!led && is_syncing) {
                raw.raft.election_elapsed = raw.raft.election_elapsed.min(ELECTION);
            }
            let has_acted = raw.tick();
            if has_acted && !led {
                self.timed_out = self.asked;
            }
            // The crate forgets a silent leader only by starting an election, which a learner never does.
            if !led && !raw.raft.promotable() && raw.raft.pass_election_timeout() {
                raw.raft.leader_id = 0;
            }
            self.set(raw, has_acted && !led);
        }
        if is_syncing && raw.raft.state == StateRole::Candidate {
            (self.asked, raw.raft.election_elapsed) = ((raw.raft.term, now), 0);
        }
        if raw.raft.leader_id != 0 {
            self.vote_wait = 0;
        }
    }

    /// Notes a granted vote. If its candidacy has timed out, as when the voter's disk is slow, the next one waits longer.
    pub(super) fn on_vote(&mut self, term: u64, now: Instant) {
        if term == self.timed_out.0 {
            self.vote_wait = (2 * now.nanos_since(self.timed_out.1)).min(self.time(VOTE_WAIT_MAX));
        }
    }

    /// Overwrites the election timeout that the crate drew itself. Draws a new one if `is_new` or the [`Situation`] has
    /// changed.
    pub(super) fn set(&mut self, raw: &mut RawNode<Log>, is_new: bool) {
        let situation = (raw.raft.term, raw.raft.state, raw.raft.leader_id);
        if is_new || self.drawn_in != Some(situation) {
            self.drawn_in = Some(situation);
            self.election_timeout = ELECTION + SLACK + self.rng.index(ELECTION - SLACK);
        }
        raw.raft.set_randomized_election_timeout(self.election_timeout);
    }

    /// Ticks until a pre-candidate repeats its pre-vote; `None` in other roles.
    fn pre_vote_retry_in(&self, raw: &RawNode<Log>) -> Option<usize> {
        let pause = PRE_VOTE_RETRY + self.election_timeout % PRE_VOTE_RETRY;
        (raw.raft.state == StateRole::PreCandidate)
            .then(|| pause.saturating_sub(raw.raft.election_elapsed).max(1))
    }

    /// The next tick that has an effect: a heartbeat, an election timeout or a repeated pre-vote.
    pub(super) fn deadline(&self, raw: &RawNode<Log>) -> Option<Instant> {
        let raft = &raw.raft;
        let left = match raft.state {
            StateRole::Leader => HEARTBEAT - raft.heartbeat_elapsed().min(HEARTBEAT - 1),
            _ if !raft.promotable() && raft.leader_id == 0 => return None,
            _ => self.pre_vote_retry_in(raw).unwrap_or_else(|| {
                self.election_timeout.saturating_sub(raft.election_elapsed).max(1)
            }),
        };
        Some(self.counted.plus_nanos(left as u64 * self.tick))
    }
}
