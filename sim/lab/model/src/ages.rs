//! The ages that a node tells: docs/protocol.md, "Ages".

use bytes::Bytes;
use uwasa_core::msg::serf::UserEventMessage;
use uwasa_core::time::{Instant, Moment};
use uwasa_core::wire::serf;

use super::Verdict;
use super::events::Events;
use super::gossip::room;
use super::process::Process;
use super::step::Step;
use super::wire::{Message, OVERHEAD, user_message};

/// The message of an event with this age.
pub(super) fn with_age(event: &UserEventMessage<'_>, age: Option<u64>) -> Bytes {
    user_message(|out| serf::encode_user_event(&UserEventMessage { age, ..*event }, out))
}

/// Sets the age of each gossiped event to 0, as it is in the model's queue. Returns the messages as they were.
pub(super) fn take_ages(step: &mut Step<'_>) -> Vec<Bytes> {
    let mut told = Vec::new();
    let datagrams = step.outputs.datagrams.iter_mut().filter(|_| step.rules.catch_up_events);
    for message in datagrams.flat_map(|it| &mut it.messages) {
        if let Some(Message::Event(event)) = Message::read(message)
            && event.age.is_some()
        {
            let queued = with_age(&event, Some(0));
            told.push(std::mem::replace(message, queued));
        }
    }
    told
}

impl Process {
    pub(super) const fn moment(&self) -> Moment {
        Moment::of(Instant::from_nanos(self.now), self.lost_time)
    }

    /// When an event of this age was sent, if the node's rules know ages.
    pub(super) fn sent_at(&self, age: Option<u64>, step: &Step<'_>) -> Option<Moment> {
        age.filter(|_| step.rules.catch_up_events).map(|age| self.moment().before(age))
    }

    /// Queues an event. It gets an age if it has a date, and still fits a packet then.
    pub(super) fn gossip_event(
        &mut self,
        event: &UserEventMessage<'_>,
        bytes: &Bytes,
        is_dated: bool,
        step: &Step<'_>,
    ) -> Bytes {
        let message = match with_age(event, Some(0)) {
            _ if !is_dated => bytes.clone(),
            aged if aged.len() + OVERHEAD <= room(step) => aged,
            _ => with_age(event, None),
        };
        self.pass_on(true, &message, step);
        message
    }
}

impl Events {
    /// Each event that the node has gossiped must have its present age, unless the buffer has lost it.
    pub(super) fn check_ages(&self, told: &[Bytes], now: Moment, step: &Step<'_>) -> Verdict {
        for message in told {
            let Some(Message::Event(event)) = Message::read(message) else { continue };
            let payload = Bytes::copy_from_slice(event.payload.unwrap_or_default());
            if event.ltime >= self.oldest(step.config)
                && let Some(sent) = self.seen.get(&(event.ltime, event.name.into(), payload))
            {
                let age = sent.map(|it| now.age_of(it).min(u32::MAX.into()));
                let (name, found) = (event.name, event.age);
                ensure!(
                    found == age,
                    "gives the event {name:?} the age {found:?} instead of {age:?}"
                );
            }
        }
        Ok(())
    }
}
