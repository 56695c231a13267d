//! Which own events of an embedded member are not sent yet.

use crate::queue::Ticket;
use crate::serf::Serf;

#[derive(Clone, Debug, Default)]
pub(super) struct Unsent {
    /// The events that have ended their wait for room, and how many were accepted when the last flush began.
    count: usize,
    mark: usize,
    /// With their numbers. Some have left the queue.
    queued: Vec<(usize, Ticket)>,
}

impl Serf {
    /// `None`: the event was refused.
    pub(super) fn note_own_event(&mut self, ticket: Option<Ticket>) {
        let (unsent, queue) =
            (self.pace.unsent.get_or_insert_default(), self.outgoing.events_mut());
        if unsent.queued.len() >= 2 * queue.len() {
            unsent.queued.retain(|it| queue.holds(it.1));
        }
        unsent.count += 1;
        unsent.queued.extend(ticket.map(|it| (unsent.count, it)));
    }

    /// An event was queued anew. If it is an own one, a flush waits for the new transmissions.
    pub(super) fn renew_own_event(&mut self, old: Ticket, new: Ticket) {
        let own = self.pace.unsent.iter_mut().flat_map(|it| &mut it.queued);
        own.filter(|it| it.1 == old).for_each(|it| it.1 = new);
    }

    /// The events from before the flush that lack transmissions.
    pub(crate) fn flush_events(&mut self, begins: bool) -> usize {
        let delayed = self.pace.delayed.len();
        let (unsent, queue) =
            (self.pace.unsent.get_or_insert_default(), self.outgoing.events_mut());
        if begins {
            unsent.mark = unsent.count + delayed;
        }
        let queued = unsent.queued.iter().filter(|it| it.0 <= unsent.mark && queue.holds(it.1));
        queued.count() + unsent.mark.saturating_sub(unsent.count)
    }
}
