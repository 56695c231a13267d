//! Requests that change the local state wait until the catalog has the change, so that their caller reads its own write.
//!
//! Their changes are pushed: sent without fetching or comparing this node's rows. A fetch for each request would make a series of
//! registrations quadratic, and rows that lag would hide a removal. The local state is the authority, so the wait is bounded, and
//! the request succeeds however it ends.

use std::collections::BTreeSet;

use uwasa_core::time::{Instant, SECOND};

use super::timers::Timer;
use super::{Agent, Output, RequestId};
use crate::local::{Item, Local};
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

impl Agent {
    /// [`Self::with_local`] for a request. If it returns an id, the response is to wait for [`Output::Done`] with that id.
    #[doc(hidden)]
    pub fn edit_local<T>(
        &mut self,
        now: Instant,
        call: impl FnOnce(&mut Local) -> T,
    ) -> (T, Option<RequestId>) {
        let has_server = if self.is_server() {
            self.view.status.leader.is_some()
        } else {
            self.links.any(now).is_some()
        };
        if !has_server || !self.members.is_started || self.anti_entropy.pushes.is_stalled {
            return (self.with_local(now, call), None);
        }
        let (result, items) = self.with_local(now, |local| local.track(call));
        if items.is_empty() {
            return (result, None);
        }
        let (id, deadline) = (self.tasks.next_id(), now.plus_nanos(WAIT_MAX));
        self.anti_entropy.pushes.items.extend(items);
        self.anti_entropy.pushes.waiting.push((id, deadline));
        self.timers.advance(Timer::Push, deadline);
        self.begin_push();
        self.settle();
        (result, Some(id))
    }

    /// The servers have taken or refused all changes of a round.
    pub(super) fn confirm_pushes(&mut self) {
        self.anti_entropy.pushes.is_stalled = false;
        self.end_waits(self.anti_entropy.pushes.sent);
    }

    /// The servers fail or are too slow.
    pub(super) fn abandon_waits(&mut self) {
        let count = self.anti_entropy.pushes.waiting.len();
        self.anti_entropy.pushes.is_stalled |= count > 0;
        self.end_waits(count);
    }

    fn end_waits(&mut self, count: usize) {
        let pushes = &mut self.anti_entropy.pushes;
        let done = |(id, _)| Output::Done(id, Ok(RpcResponse::Done(Ok(())).into()));
        self.outputs.extend(pushes.waiting.drain(..count).map(done));
        pushes.sent = 0;
        self.timers.set(Timer::Push, pushes.waiting.first().map_or(Instant::MAX, |(_, at)| *at));
    }
}
