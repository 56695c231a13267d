//! The queue of the server's inputs. A thread that adds some may take them itself, so that the Raft thread sleeps on.

use std::any::Any;
use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use uwasa_consul_core::server::{Failed, Input, Output};

/// Most inputs queued for the Raft thread; further requests are refused and Raft messages dropped.
const QUEUED_MAX: usize = 16_384;
/// Most inputs in one batch.
const BATCH_MAX: usize = 1_024;

/// An input, or the panic of another thread that has worked for the server. `None` only makes the Raft thread look at the
/// server again.
pub(super) type Event = Result<Option<Input>, Box<dyn Any + Send>>;

thread_local! {
    /// Within [`Inbox::hold`]: how many events this thread has queued.
    static HELD: Cell<Option<usize>> = const { Cell::new(None) };
}

#[derive(Default)]
struct State {
    events: VecDeque<Event>,
    /// The Raft thread waits, and nobody has woken it yet.
    is_asleep: bool,
    is_closed: bool,
}

#[derive(Default)]
pub(super) struct Inbox {
    state: Mutex<State>,
    arrival: Condvar,
}

/// Events for which the Raft thread was not woken. Dropping this wakes it, if any event is left.
pub(super) struct Held<'a>(&'a Inbox, usize);

impl Held<'_> {
    /// Takes these events, if no others wait and each is an input that `accepts` takes. Only the holder of the server may
    /// call this, so that inputs keep their order.
    pub(super) fn take(&self, accepts: impl Fn(&Input) -> bool) -> Option<Vec<Event>> {
        let events = &mut self.0.lock().events;
        let is_accepted = |event: &Event| matches!(event, Ok(Some(input)) if accepts(input));
        (events.len() == self.1 && events.iter().all(is_accepted))
            .then(|| events.drain(..).collect())
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        HELD.set(None);
        self.0.wake(self.0.lock());
    }
}

impl Inbox {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wake(&self, mut state: MutexGuard<'_, State>) {
        if !state.events.is_empty() && std::mem::take(&mut state.is_asleep) {
            drop(state);
            self.arrival.notify_one();
        }
    }

    /// Queues an input. Returns the answer to a request that cannot be queued.
    pub(super) fn push(&self, input: Input) -> Option<Output> {
        let id = if let Input::Request(id, _) = &input { Some(*id) } else { None };
        let may_be_lost = id.is_some() || matches!(input, Input::Raft(..));
        let failed = if may_be_lost && self.lock().events.len() >= QUEUED_MAX {
            Failed::Overloaded
        } else if self.send(Ok(Some(input))) {
            return None;
        } else {
            Failed::Unavailable
        };
        id.map(|id| Output::Answer(id, Err(failed)))
    }

    /// Returns whether the Raft thread still runs.
    pub(super) fn send(&self, event: Event) -> bool {
        let mut state = self.lock();
        if state.is_closed {
            return false;
        }
        state.events.push_back(event);
        match HELD.get() {
            Some(count) => HELD.set(Some(count + 1)),
            None => self.wake(state),
        }
        true
    }

    /// Runs `queue`, and returns the events that it has queued, if any.
    pub(super) fn hold(&self, queue: impl FnOnce()) -> Option<Held<'_>> {
        let mut held = Held(self, 0);
        HELD.set(Some(0));
        queue();
        held.1 = HELD.take().unwrap_or(0);
        (held.1 > 0).then_some(held)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lock().events.is_empty()
    }

    /// Waits until an event is queued, but at most for this time.
    pub(super) fn wait(&self, time: Duration) {
        let mut state = self.lock();
        if state.events.is_empty() {
            state.is_asleep = true;
            let waited = self.arrival.wait_timeout(state, time);
            waited.unwrap_or_else(PoisonError::into_inner).0.is_asleep = false;
        }
    }

    /// The oldest events. Only the holder of the server may call this.
    pub(super) fn take_batch(&self) -> Vec<Event> {
        let events = &mut self.lock().events;
        events.drain(..events.len().min(BATCH_MAX)).collect()
    }

    /// Refuses all further events.
    pub(super) fn close(&self) {
        *self.lock() = State { is_closed: true, ..State::default() };
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]

    use std::thread;

    use super::*;

    #[test]
    fn held_inputs_do_not_overtake_an_earlier_one() {
        let inbox = Inbox::default();
        let hold = || inbox.hold(|| _ = inbox.push(Input::Leave)).unwrap();
        assert_eq!(hold().take(|_| true).unwrap().len(), 1);
        inbox.push(Input::SeedsTried);
        assert!(hold().take(|_| true).is_none());
        let batch = inbox.take_batch();
        assert!(matches!(batch[..], [Ok(Some(Input::SeedsTried)), Ok(Some(Input::Leave))]));
    }

    #[test]
    fn held_inputs_that_are_not_taken_wake_the_raft_thread() {
        let inbox = Inbox::default();
        thread::scope(|scope| {
            scope.spawn(|| inbox.wait(Duration::from_secs(3600)));
            while !inbox.lock().is_asleep {
                thread::yield_now();
            }
            let held = inbox.hold(|| _ = inbox.push(Input::Leave)).unwrap();
            assert!(held.take(|_| false).is_none());
        });
        assert_eq!(inbox.take_batch().len(), 1);
    }
}
