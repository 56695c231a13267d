//! The user events and queries that a node sends again when a search gets its first answer: docs/protocol.md, "Cut off".

use std::collections::VecDeque;

use bytes::Bytes;
use uwasa_core::collections::Order as _;
use uwasa_core::msg::serf::{QUERY_FLAG_RESENT, QueryMessage};
use uwasa_core::time::duration_nanos;
use uwasa_core::wire::serf;
use uwasa_sim_scenario::Nanos;

use super::process::Process;
use super::queries::INTERNAL;
use super::step::Step;
use super::wire::{Message, user_message};

const KEPT_INTERVALS: u64 = 10;
const KEPT_MAX: usize = 256;
const KEPT_BYTES_MAX: usize = 32 * 1_024;
const BURST_BYTES: usize = 700;

#[derive(Default)]
pub(super) struct Recent {
    /// Each message with the time at which it was queued, oldest first.
    messages: VecDeque<(Nanos, Bytes)>,
    /// When the node last saw a member join.
    pub(super) joined_at: Option<Nanos>,
    /// This call has brought the first answer of a search.
    pub(super) is_due: bool,
}

impl Recent {
    pub(super) fn keep(&mut self, message: &Bytes, step: &Step<'_>) {
        if step.rules.ring_gossip {
            self.messages.push_back((step.now, message.clone()));
            // The byte that says "user message" does not count.
            while self.messages.len() > KEPT_MAX
                || self.messages.iter().map(|it| it.1.len() - 1).sum::<usize>() > KEPT_BYTES_MAX
            {
                self.messages.pop_front();
            }
        }
    }

    pub(super) fn is_burst(&self, step: &Step<'_>) -> bool {
        let age_max = KEPT_INTERVALS * duration_nanos(step.config.probe_interval);
        let recent = self.messages.iter().filter(|it| step.now - it.0 <= age_max);
        recent.map(|it| it.1.len() - 1).sum::<usize>() > BURST_BYTES
    }
}

impl Process {
    pub(super) fn resend_if_due(&mut self, step: &Step<'_>) {
        if !std::mem::take(&mut self.recent.is_due) {
            return;
        }
        let age_max = KEPT_INTERVALS * duration_nanos(step.config.probe_interval);
        let mut copies = Vec::new();
        for (at, message) in std::mem::take(&mut self.recent.messages) {
            if step.now - at <= age_max && Some(at) > self.recent.joined_at {
                copies.extend(copy_of(&message, step.now - at).map(|it| (it, message)));
            }
        }
        copies.order_by_key(|((ltime, _), _)| *ltime);
        for ((_, copy), original) in copies {
            self.queues.remove(&original);
            self.events.end_pacing_of(&original);
            self.enqueue(&copy, step);
        }
    }
}

/// The Lamport time of a message, and what is sent in its place after `age`.
fn copy_of(message: &Bytes, age: Nanos) -> Option<(u64, Bytes)> {
    match Message::read(message)? {
        Message::Event(event) => Some((event.ltime, message.clone())),
        Message::Query(query) if !query.name.starts_with(INTERNAL) => {
            let timeout = query.timeout.checked_sub_unsigned(age).filter(|it| *it > 0)?;
            let copy = QueryMessage { timeout, flags: query.flags | QUERY_FLAG_RESENT, ..query };
            Some((copy.ltime, user_message(|out| serf::encode_query(&copy, out))))
        }
        _ => None,
    }
}
