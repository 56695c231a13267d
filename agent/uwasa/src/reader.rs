//! What waits for one reader of a member's events.

use std::collections::VecDeque;
use std::task::Waker;
use std::time::Duration;

use tokio::time::Instant;
use uwasa_app::Event;
use uwasa_app::budget::{BYTES_MAX, MESSAGE_OVERHEAD};

/// Events other than messages that may wait.
const EVENTS_MAX: usize = 4_096;
/// So many of them overtake the messages, which would otherwise keep them waiting until their queue overflows.
const EVENTS_URGENT: usize = 1_024;
/// A reader with more unread messages is not keeping up. Senders may wait for it well before 56 MiB, because grants count too.
const BEHIND_BYTES: usize = BYTES_MAX / 2;
/// A reader that has taken nothing for so long may have been forgotten, and must not stop the messages of the other readers.
const IDLE: Duration = Duration::from_secs(10);
/// After this time it stops no sender either. Nobody may ever read it, or its task may itself wait in `send` for a member that waits.
const ABANDONED: Duration = Duration::from_secs(60);
/// An empty queue keeps room for this many events.
const KEPT: usize = 16;

/// Messages have a queue and a limit of their own, so that they displace nothing. Numbers keep the order between the two queues.
#[derive(Debug)]
pub(crate) struct Reader {
    events: VecDeque<(u64, Event)>,
    messages: VecDeque<(u64, Event)>,
    next: u64,
    message_bytes: usize,
    /// It has missed an event, and misses all further ones until it has been told.
    lags: bool,
    missed_messages: u64,
    read_at: Instant,
    pub(crate) is_application: bool,
    pub(crate) waker: Option<Waker>,
}

fn cost(event: &Event) -> Option<usize> {
    let Event::Message { payload, .. } = event else { return None };
    Some(payload.len() + MESSAGE_OVERHEAD)
}

impl Reader {
    pub(crate) fn new() -> Self {
        Self {
            events: VecDeque::new(),
            messages: VecDeque::new(),
            next: 0,
            message_bytes: 0,
            lags: false,
            missed_messages: 0,
            read_at: Instant::now(),
            is_application: false,
            waker: None,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.events.len() + self.messages.len()
    }

    pub(crate) const fn is_behind(&self) -> bool {
        self.message_bytes > BEHIND_BYTES
    }

    /// What senders must wait for. `is_last`: no other reader is keeping up with their messages.
    pub(crate) fn backlog(&self, is_last: bool) -> u64 {
        let limit = if is_last { ABANDONED } else { IDLE };
        let slows =
            self.message_bytes > 0 && (self.is_application || self.read_at.elapsed() < limit);
        if slows { self.message_bytes as u64 } else { 0 }
    }

    /// If that makes it miss a message, returns the sender, and how many it has missed so far.
    pub(crate) fn push(&mut self, event: Event) -> Option<(String, u64)> {
        self.next += 1;
        match cost(&event) {
            Some(cost) if self.message_bytes + cost > BYTES_MAX => {
                self.missed_messages += 1;
                let Event::Message { from, .. } = event else { return None };
                return Some((from, self.missed_messages));
            }
            Some(cost) => {
                self.message_bytes += cost;
                self.messages.push_back((self.next, event));
            }
            None if !self.lags && self.events.len() < EVENTS_MAX => {
                self.events.push_back((self.next, event));
            }
            None => self.lags = true,
        }
        None
    }

    /// The next event. `lagged` makes the one that stands for those that were missed.
    pub(crate) fn pop(&mut self, lagged: impl FnOnce() -> Option<Event>) -> Option<Event> {
        self.read_at = Instant::now();
        if self.events.is_empty()
            && std::mem::take(&mut self.lags)
            && let Some(event) = lagged()
        {
            return Some(event);
        }
        let first = |queue: &VecDeque<(u64, Event)>| queue.front().map_or(u64::MAX, |it| it.0);
        let is_urgent = self.events.len() >= EVENTS_URGENT || self.lags;
        let queue = if is_urgent || first(&self.events) < first(&self.messages) {
            &mut self.events
        } else {
            &mut self.messages
        };
        let (_, event) = queue.pop_front()?;
        if queue.is_empty() {
            queue.shrink_to(KEPT);
        }
        self.message_bytes -= cost(&event).unwrap_or(0);
        Some(event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_that_nobody_reads_does_not_stop_its_senders_for_good() {
        let mut reader = Reader { message_bytes: BYTES_MAX, ..Reader::new() };
        assert!(reader.backlog(true) > 0);
        reader.read_at -= IDLE;
        assert!(reader.backlog(true) > 0 && reader.backlog(false) == 0);
        reader.read_at -= ABANDONED - IDLE;
        assert!(reader.backlog(true) == 0);
        reader.is_application = true;
        assert!(reader.backlog(false) > 0);
    }
}
