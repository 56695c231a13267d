//! The member list, and the queues of those who read its changes.

use std::collections::{BTreeMap, VecDeque};
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};
use std::time::SystemTime;

use tokio::sync::watch;
use tokio::task::coop;
use uwasa_app::boots::Boots;
use uwasa_app::runtime::View;
use uwasa_app::{Event, Member};
use uwasa_core::internal::STRANGERS_MAX;
use uwasa_core::io::Message;
use uwasa_core::pool::Pool;
use uwasa_driver::driver::Listener;

use crate::reader::Reader;

/// One lock covers members and queues, so that a new queue continues exactly where its list of members ends.
#[derive(Debug, Default)]
pub(crate) struct Hub {
    state: Mutex<State>,
    /// It notifies the watches of each change of a member, and holds whether the member has stopped.
    /// Without the wrapper, Tokio's feature `parking_lot` would take `UnwindSafe` and `RefUnwindSafe` from [`Events`].
    pub(crate) changes: AssertUnwindSafe<watch::Sender<bool>>,
}

#[derive(Debug, Default)]
struct State {
    members: BTreeMap<String, Member>,
    /// The latest senders of messages that were not among the members. The node has their addresses.
    strangers: VecDeque<String>,
    readers: BTreeMap<u64, Reader>,
    /// The key of the latest reader.
    subscriptions: u64,
    boots: Boots,
    has_stopped: bool,
}

impl State {
    fn observe(&mut self, event: &Event) {
        if let Event::Message { from, .. } = event
            && !self.members.contains_key(from)
            && self.strangers.back() != Some(from)
        {
            self.strangers.retain(|it| it != from);
            self.strangers.drain(..usize::from(self.strangers.len() == STRANGERS_MAX));
            self.strangers.push_back(from.clone());
        }
        if let Event::Reaped(member) = event {
            self.members.remove(member.name());
            self.strangers.retain(|it| it != member.name());
        } else if let Some(member) = event.member() {
            self.members.insert(member.name().into(), member.clone());
        }
    }

    fn take_wakers(&mut self) -> Vec<Waker> {
        self.readers.values_mut().filter_map(|it| it.waker.take()).collect()
    }
}

impl Hub {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn publish(&self, event: Event) {
        let mut state = self.lock();
        state.observe(&event);
        let is_member_change = event.is_member_change();
        let (restarted, mut missed) = (state.boots.observe(&event), Vec::new());
        for event in [event].into_iter().chain(restarted) {
            // The last reader gets the original, so that a message to a single reader is not copied.
            let copies = std::iter::repeat_n(event, state.readers.len());
            missed.extend(
                state.readers.values_mut().zip(copies).filter_map(|(it, copy)| it.push(copy)),
            );
        }
        // Wakers and subscribers of the log are foreign code, which may come back for the lock.
        let wakers = state.take_wakers();
        drop(state);
        wakers.into_iter().for_each(Waker::wake);
        if is_member_change {
            self.changes.send_replace(false);
        }
        for (from, count) in missed {
            metrics::counter!("uwasa.messages.missed").increment(1);
            if count.is_power_of_two() {
                tracing::warn!(target: "uwasa", "A reader that is 64 MiB behind misses a message from {from}. It has missed {count} so far");
            }
        }
    }

    pub(crate) fn subscribe(self: &Arc<Self>) -> Events {
        let mut state = self.lock();
        state.subscriptions += 1;
        let id = state.subscriptions;
        state.readers.insert(id, Reader::new());
        let live = state.members.values().filter(|it| it.is_alive() && !state.has_stopped);
        Events { hub: Arc::clone(self), first: live.cloned().collect(), id }
    }
}

impl View for Hub {
    fn wall_clock(&self) -> SystemTime {
        SystemTime::now()
    }

    fn members(&self) -> Vec<Member> {
        self.lock().members.values().cloned().collect()
    }

    fn member(&self, name: &str) -> Option<Member> {
        self.lock().members.get(name).cloned()
    }

    fn can_address(&self, name: &str) -> bool {
        let state = self.lock();
        state.members.contains_key(name) || state.strangers.iter().any(|it| it == name)
    }
}

/// The driver's end of the hub.
pub(crate) struct Publisher(pub(crate) Arc<Hub>);

impl Listener for Publisher {
    fn on_event(&mut self, event: &uwasa_core::event::Event, pool: &Pool) {
        Event::convert(
            event,
            |it| Member::new(pool.profile(it.profile), pool),
            |it| self.0.publish(it),
        );
    }

    fn on_message(&mut self, message: Message) {
        self.0.publish(Event::of_message(message));
    }

    fn on_events_lost(&mut self, count: u64) {
        self.0.publish(Event::of_loss(count));
    }

    fn backlog(&self) -> u64 {
        let state = self.0.lock();
        let are_all_behind = state.readers.values().all(Reader::is_behind);
        state.readers.values().map(|it| it.backlog(are_all_behind)).max().unwrap_or(0)
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.has_stopped = true;
        let wakers = state.take_wakers();
        drop(state);
        wakers.into_iter().for_each(Waker::wake);
        self.0.changes.send_replace(true);
    }
}

/// The events of a member, beginning with an [`Event::Joined`] for each live member.
///
/// It never delays gossip, and does not keep the member running. A reader that is 4,096 events behind gets those, and then
/// [`Event::Lagged`] in place of the rest. Messages do not count for that. Their senders wait while a reader is 56 MiB behind, so
/// drop an `Events` that you do not read. A reader that has stopped for a minute, or for 10 s while another goes on, misses
/// messages instead.
#[derive(Debug)]
pub struct Events {
    hub: Arc<Hub>,
    first: VecDeque<Member>,
    /// The key of its reader in the hub.
    id: u64,
}

impl Drop for Events {
    fn drop(&mut self) {
        // Its queues are freed outside the lock.
        let reader = self.hub.lock().readers.remove(&self.id);
        drop(reader);
    }
}

impl Events {
    pub(crate) fn queued(&self) -> usize {
        self.first.len() + self.hub.lock().readers.get(&self.id).map_or(0, Reader::len)
    }

    /// Makes senders wait for this reader, however long it pauses.
    pub(crate) fn never_miss_messages(&self) {
        self.hub.lock().readers.entry(self.id).and_modify(|it| it.is_application = true);
    }

    /// The next event; `None` once the member has stopped. Cancelling the call loses no event.
    pub async fn next(&mut self) -> Option<Event> {
        std::future::poll_fn(|cx| self.poll_next(cx)).await
    }

    /// For a `Stream`: `futures::stream::poll_fn(move |cx| events.poll_next(cx))`.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Event>> {
        if let Some(member) = self.first.pop_front() {
            return Poll::Ready(Some(Event::Joined(member)));
        }
        let budget = ready!(coop::poll_proceed(cx));
        let State { members, readers, has_stopped, .. } = &mut *self.hub.lock();
        let Some(reader) = readers.get_mut(&self.id) else { return Poll::Ready(None) };
        let lagged = || (!*has_stopped).then(|| Event::Lagged(members.values().cloned().collect()));
        let event = reader.pop(lagged);
        if event.is_none() && !*has_stopped {
            reader.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        budget.made_progress();
        Poll::Ready(event)
    }
}
