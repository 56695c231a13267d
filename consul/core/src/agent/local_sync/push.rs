//! Requests that change the local state wait until the catalog has the change, so that their caller reads its own write.
//!
//! Their changes are pushed: sent without fetching or comparing this node's rows. A fetch for each request would make a series of
//! registrations quadratic, and rows that lag would hide a removal. The local state is the authority, so the wait is bounded, and
//! the request succeeds however it ends.

use std::collections::BTreeSet;

use uwasa_core::time::{Instant, SECOND};

use super::LocalSync;
use crate::agent::io::{Output, RequestId};
use crate::agent::shared::Timer;
use crate::local::Item;
use crate::rpc::RpcResponse;

/// The longest that a request waits for the catalog.
const WAIT_MAX: u64 = 3 * SECOND;

#[derive(Default)]
pub(super) struct Pushes {
    /// What the next round of anti-entropy sends without a comparison.
    items: BTreeSet<Item>,
    /// The waiting requests with their deadlines, the oldest first.
    waiting: Vec<(RequestId, Instant)>,
    /// How many of them have their changes in the current round.
    sent: usize,
    /// A request has waited in vain. No other waits until a round succeeds.
    is_stalled: bool,
}

impl Pushes {
    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Hands the items to a round.
    pub(super) fn take(&mut self) -> BTreeSet<Item> {
        self.sent = self.waiting.len();
        std::mem::take(&mut self.items)
    }
}

impl LocalSync<'_> {
    /// Whether a request that arrives at `now` can expect the catalog to take its changes soon.
    pub(in crate::agent) fn may_wait_for_catalog(&self, now: Instant) -> bool {
        let has_server = if self.shared.is_server() {
            self.shared.view.status.leader.is_some()
        } else {
            self.shared.links.any(now).is_some()
        };
        has_server && self.shared.members.is_started && !self.anti_entropy.pushes.is_stalled
    }

    /// Sends the items that a request has changed, and returns the id with which its wait ends.
    pub(in crate::agent) fn push(&mut self, items: BTreeSet<Item>) -> RequestId {
        let (id, deadline) = (self.requests.tasks.next_id(), self.now.plus_nanos(WAIT_MAX));
        self.anti_entropy.pushes.items.extend(items);
        self.anti_entropy.pushes.waiting.push((id, deadline));
        self.shared.timers.advance(Timer::Push, deadline);
        self.begin_push();
        id
    }

    /// The servers have taken or refused all changes of a round.
    pub(super) fn confirm_pushes(&mut self) {
        self.anti_entropy.pushes.is_stalled = false;
        self.end_waits(self.anti_entropy.pushes.sent);
    }

    /// The servers fail or are too slow.
    pub(in crate::agent) fn abandon_waits(&mut self) {
        let count = self.anti_entropy.pushes.waiting.len();
        self.anti_entropy.pushes.is_stalled |= count > 0;
        self.end_waits(count);
    }

    fn end_waits(&mut self, count: usize) {
        let pushes = &mut self.anti_entropy.pushes;
        let done = |(id, _)| Output::Done(id, Ok(RpcResponse::Done(Ok(())).into()));
        self.shared.outputs.extend(pushes.waiting.drain(..count).map(done));
        pushes.sent = 0;
        self.shared
            .timers
            .set(Timer::Push, pushes.waiting.first().map_or(Instant::MAX, |(_, at)| *at));
    }
}
