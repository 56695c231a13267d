//! docs/protocol.md, "User events".

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use uwasa_core::command::{OpError, Reply};
use uwasa_core::config::Config;
use uwasa_core::event::UserEvent;
use uwasa_core::msg::serf::UserEventMessage;
use uwasa_core::time::SECOND;
use uwasa_core::trace::Trace;
use uwasa_core::wire::serf;
use uwasa_sim_scenario::Nanos;

use super::process::{Duty, Process, witness};
use super::step::{Effect, Step};
use super::wire::{Message, user_message};
use super::{Stop, Verdict};

/// How long a newcomer holds events after its start, and after an attempt to join.
const HOLD_AFTER_START: Nanos = SECOND;
const HOLD_AFTER_JOIN: Nanos = 10 * SECOND;
const HELD_MAX: usize = 512;
const UNSURE: Stop = Stop::Undecided("events for a newcomer that checks its seeds");

struct Newcomer {
    holds_until: Nanos,
    held: BTreeSet<(u64, Bytes)>,
    /// It may have begun to join by itself.
    is_unsure: bool,
}

pub(super) struct Events {
    pub(super) clock: u64,
    /// Earlier events predate a join or a restart: surely, and perhaps.
    floor: [u64; 2],
    /// The time, name and payload of the events in the buffer.
    pub(super) seen: BTreeSet<(u64, Box<str>, Bytes)>,
    newcomer: Option<Newcomer>,
    /// The commands that have not got their Lamport time.
    waiting: VecDeque<(u64, UserEvent)>,
}

impl Events {
    /// `started_at`: unless the process starts as a member.
    pub(super) fn new(clock: u64, started_at: Option<Nanos>, config: &Config) -> Self {
        let newcomer = started_at.filter(|_| clock == 1).map(|at| Newcomer {
            holds_until: at + HOLD_AFTER_START,
            held: BTreeSet::new(),
            is_unsure: false,
        });
        let floor = [if config.snapshot { clock } else { 0 }; 2];
        Self { clock, floor, seen: BTreeSet::new(), newcomer, waiting: VecDeque::new() }
    }

    pub(super) fn is_waiting(&self, op: u64) -> bool {
        self.waiting.iter().any(|it| it.0 == op)
    }

    /// Whether the node has merged no state yet: surely, and perhaps.
    pub(super) fn is_newcomer(&self) -> [bool; 2] {
        [self.newcomer.as_ref().is_some_and(|it| !it.is_unsure), self.newcomer.is_some()]
    }

    pub(super) fn on_join_attempt(&mut self, now: Nanos) {
        self.newcomer.iter_mut().for_each(|it| it.holds_until = now + HOLD_AFTER_JOIN);
    }

    pub(super) fn on_seed_check(&mut self) -> Verdict {
        let Some(newcomer) = &mut self.newcomer else { return Ok(()) };
        newcomer.is_unsure = true;
        if newcomer.held.is_empty() { Ok(()) } else { Err(UNSURE) }
    }

    /// `ignores`: surely, and perhaps.
    pub(super) fn ignore_before(&mut self, ltime: u64, ignores: [bool; 2]) {
        for (floor, _) in self.floor.iter_mut().zip(ignores).filter(|it| it.1) {
            *floor = ltime.max(*floor);
        }
    }

    /// The oldest time that the buffer has room for.
    pub(super) fn oldest(&self, config: &Config) -> u64 {
        self.clock.saturating_sub(config.event_buffer.into())
    }

    /// The event, if it is new and wanted.
    pub(super) fn accept(
        &mut self,
        message: &UserEventMessage<'_>,
        step: &Step<'_>,
    ) -> Verdict<Option<UserEvent>> {
        let &UserEventMessage { ltime, name, payload, coalesce } = message;
        witness(&mut self.clock, ltime)?;
        let oldest = self.oldest(step.config);
        while self.seen.first().is_some_and(|it| it.0 < oldest) {
            self.seen.pop_first();
        }
        let payload = payload.unwrap_or_default();
        let mut same =
            self.seen.range((ltime, Box::default(), Bytes::new())..).take_while(|it| it.0 == ltime);
        let is_taken = |it: &Effect| matches!(it, Effect::Trace(Trace::EventAccepted { ltime: it, .. }) if *it == ltime);
        if ltime < oldest.max(self.floor[0])
            || same.any(|it| *it.1 == *name && it.2 == payload)
            || ltime < self.floor[1] && !step.has(&is_taken)
        {
            return Ok(None);
        }
        let payload = Bytes::copy_from_slice(payload);
        self.seen.insert((ltime, name.into(), payload.clone()));
        Ok(Some(UserEvent { ltime, name: name.into(), payload, coalesce }))
    }

    pub(super) fn duties(&self, duty: &mut Duty) {
        let holding = self.newcomer.iter().filter(|it| !it.held.is_empty());
        holding.for_each(|it| duty.add(it.holds_until, "deliver the events that it holds"));
    }
}

impl Process {
    pub(super) fn on_event_message(
        &mut self,
        event: &UserEventMessage<'_>,
        bytes: &Bytes,
        step: &mut Step<'_>,
    ) -> Verdict {
        match &mut self.events.newcomer {
            Some(it) if it.is_unsure || it.held.len() >= HELD_MAX => Err(UNSURE),
            Some(it) if step.now < it.holds_until => {
                it.held.insert((event.ltime, bytes.clone()));
                witness(&mut self.events.clock, event.ltime)
            }
            _ => self.take_event(event, bytes, step),
        }
    }

    fn take_event(
        &mut self,
        event: &UserEventMessage<'_>,
        bytes: &Bytes,
        step: &mut Step<'_>,
    ) -> Verdict {
        let Some(event) = self.events.accept(event, step)? else { return Ok(()) };
        self.pass_on(true, bytes, step);
        self.tell_event(event, step)
    }

    pub(super) fn release_events_if_due(&mut self, step: &mut Step<'_>) -> Verdict {
        if self.events.newcomer.as_ref().is_some_and(|it| it.holds_until <= step.now) {
            self.release_events(step)
        } else {
            Ok(())
        }
    }

    fn release_events(&mut self, step: &mut Step<'_>) -> Verdict {
        for (_, bytes) in
            self.events.newcomer.as_mut().map(|it| std::mem::take(&mut it.held)).unwrap_or_default()
        {
            if let Some(Message::Event(event)) = Message::read(&bytes) {
                self.take_event(&event, &bytes, step)?;
            }
        }
        Ok(())
    }

    /// A merged state has told the node which events are old.
    pub(super) fn settle_in(&mut self, step: &mut Step<'_>) -> Verdict {
        self.release_events(step)?;
        self.events.newcomer = None;
        Ok(())
    }

    pub(super) fn on_event_command(
        &mut self,
        op: u64,
        event: UserEvent,
        step: &Step<'_>,
    ) -> Verdict {
        let may_wait =
            step.rules.pace_events && (self.queues.has_events() || !self.events.waiting.is_empty());
        ensure!(
            may_wait || step.has(&|it| matches!(it, Effect::Done(done, _) if *done == op)),
            "holds back the event {:?}, although none is queued",
            event.name
        );
        self.events.waiting.push_back((op, event));
        Ok(())
    }

    /// The command of an event has completed.
    pub(super) fn send_event(
        &mut self,
        op: u64,
        result: &Result<Reply, OpError>,
        step: &mut Step<'_>,
    ) -> Verdict {
        let place = self.events.waiting.iter().position(|it| it.0 == op).expect("it waits");
        let (_, event) = self.events.waiting.remove(place).expect("it waits");
        let ltime = self.events.clock;
        let payload = Some(&*event.payload).filter(|it| !it.is_empty());
        let message =
            UserEventMessage { ltime, name: &event.name, payload, coalesce: event.coalesce };
        let bytes = user_message(|out| serf::encode_user_event(&message, out));
        if bytes.len() - 1 > step.config.user_event_bytes_max {
            ensure!(
                matches!(result, Err(OpError::EventTooLarge { .. })),
                "accepts an event of {} bytes",
                bytes.len() - 1
            );
            return Ok(());
        }
        ensure!(
            place == 0 && *result == Ok(Reply::EventSent { ltime }),
            "answers the event {:?} with {result:?} instead of sending it in turn at time {ltime}",
            event.name
        );
        self.events.clock += 1;
        self.events.seen.insert((ltime, event.name.clone(), event.payload.clone()));
        self.pass_on(true, &bytes, step);
        self.tell_event(UserEvent { ltime, ..event }, step)
    }
}
