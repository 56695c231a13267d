//! The large replies that wait for one link. Its peer can pause them, except for deltas.

use std::collections::VecDeque;

use uwasa_core::time::{Instant, SECOND};

/// Most replies that wait. The render queue refuses reads before this is reached.
pub const BEHIND_MAX: usize = 32_768;
/// After a pause of this length, the backlog may be for callers that do not read.
const LONG_PAUSE: u64 = SECOND;
/// How long a peer may pause while its replies hold up others. It ends its own stalled connections well before.
const PAUSE_MAX: u64 = 5 * SECOND;

/// Replies with their call numbers.
pub struct Backlog<T> {
    deltas: VecDeque<(u64, T)>,
    others: VecDeque<(u64, T)>,
    sent_delta: bool,
    /// Since when the peer takes no large replies.
    paused: Option<Instant>,
}

impl<T> Default for Backlog<T> {
    fn default() -> Self {
        Self { deltas: VecDeque::new(), others: VecDeque::new(), sent_delta: false, paused: None }
    }
}

impl<T> Backlog<T> {
    /// Adds a reply.
    ///
    /// # Errors
    /// The backlog is full.
    pub fn push(&mut self, number: u64, reply: T, is_delta: bool) -> Result<(), T> {
        let queue = if is_delta { &mut self.deltas } else { &mut self.others };
        if queue.len() >= BEHIND_MAX {
            return Err(reply);
        }
        queue.push_back((number, reply));
        Ok(())
    }

    /// Whether [`Self::pop`] has a reply.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        !self.deltas.is_empty() || self.paused.is_none() && !self.others.is_empty()
    }

    /// The next reply to send. Deltas and other replies take turns.
    pub fn pop(&mut self) -> Option<(u64, T)> {
        let has_other = self.paused.is_none() && !self.others.is_empty();
        self.sent_delta = !has_other || !self.sent_delta && !self.deltas.is_empty();
        if self.sent_delta { self.deltas.pop_front() } else { self.others.pop_front() }
    }

    /// The peer has cancelled a call.
    pub fn cancel(&mut self, number: u64) {
        self.deltas.retain(|(its, _)| *its != number);
        self.others.retain(|(its, _)| *its != number);
    }

    /// The peer has sent [`Message::Pause`](crate::rpc::Message::Pause).
    pub fn set_paused(&mut self, is_paused: bool, now: Instant) {
        // The newest reply need not outwait the backlog.
        if self.paused.is_some_and(|since| now.nanos_since(since) >= LONG_PAUSE) {
            self.others.rotate_right(self.others.len().min(1));
        }
        self.paused = is_paused.then(|| self.paused.unwrap_or(now));
    }

    /// When [`Self::review`] is due.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.paused.filter(|_| !self.others.is_empty()).map(|since| since.plus_nanos(PAUSE_MAX))
    }

    /// Returns the replies to drop if the peer pauses at the cost of others. The link stays, because it may carry Raft.
    pub fn review(&mut self, holds_up_others: bool) -> VecDeque<(u64, T)> {
        self.paused = self.paused.map(|since| since.plus_nanos(LONG_PAUSE));
        if holds_up_others { std::mem::take(&mut self.others) } else { VecDeque::new() }
    }
}
