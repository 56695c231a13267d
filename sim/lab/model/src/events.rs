//! docs/protocol.md, "User events".

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use uwasa_core::command::{OpError, Reply};
use uwasa_core::config::Config;
use uwasa_core::event::UserEvent;
use uwasa_core::internal::{Offer, Receipt};
use uwasa_core::msg::serf::{EventMark, UserEventMessage};
use uwasa_core::time::{Moment, SECOND};
use uwasa_sim_scenario::Nanos;

use super::ages::with_age;
use super::gossip::{queue_depth, room};
use super::process::{Duty, Process, witness};
use super::step::{Effect, Step};
use super::wire::Message;
use super::{Stop, Verdict};

/// How long a newcomer holds events after its start, and after an attempt to join.
const HOLD_AFTER_START: Nanos = SECOND;
const HOLD_AFTER_JOIN: Nanos = 10 * SECOND;
/// Events of one Lamport time.
const SAME_TIME_MAX: usize = 256;
const HELD_MAX: usize = 512;
const TWO_DIALS: &str = "held events after two dials of one seed";
/// A flood is over after so long without an event that waits. Even then one event is sent per `PACE_MIN`.
const FLOOD_PAUSE: Nanos = 5 * SECOND;
const PACE_MIN: Nanos = SECOND;

struct Newcomer {
    holds_until: Nanos,
    /// It may hold events until then, because a dial may have been an attempt to join.
    may_hold_until: Nanos,
    /// When each event was sent, and whether it first arrived a second or more after the start.
    held: BTreeMap<(u64, Bytes), (Option<Moment>, bool)>,
}

pub(super) struct Events {
    pub(super) clock: u64,
    /// Earlier events predate a join or a restart.
    pub(super) floor: u64,
    /// The time, name and payload of the events in the buffer, and when each was sent.
    pub(super) seen: BTreeMap<(u64, Box<str>, Bytes), Option<Moment>>,
    newcomer: Option<Newcomer>,
    /// The commands that have not got their Lamport time.
    waiting: VecDeque<(u64, UserEvent)>,
    /// The own events from the oldest one that may be queued on, and when the last was sent.
    sent: VecDeque<Bytes>,
    sent_at: Nanos,
    waited_at: Option<Nanos>,
}

impl Events {
    /// `started_at`: unless the process starts as a member.
    pub(super) fn new(clock: u64, started_at: Option<Nanos>, config: &Config) -> Self {
        let newcomer = started_at.filter(|_| clock == 1).map(|at| Newcomer {
            holds_until: at + HOLD_AFTER_START,
            may_hold_until: 0,
            held: BTreeMap::new(),
        });
        let floor = if config.snapshot { clock } else { 0 };
        Self {
            clock,
            floor,
            seen: BTreeMap::new(),
            newcomer,
            waiting: VecDeque::new(),
            sent: VecDeque::new(),
            sent_at: 0,
            waited_at: None,
        }
    }

    /// An own event that is sent again holds back no further ones.
    pub(super) fn end_pacing_of(&mut self, message: &Bytes) {
        self.sent.iter_mut().filter(|it| *it == message).for_each(Bytes::clear);
    }

    pub(super) fn is_waiting(&self, op: u64) -> bool {
        self.waiting.iter().any(|it| it.0 == op)
    }

    /// Whether the node has merged no state yet.
    pub(super) const fn is_newcomer(&self) -> bool {
        self.newcomer.is_some()
    }

    pub(super) fn on_join_attempt(&mut self, now: Nanos) {
        self.newcomer.iter_mut().for_each(|it| it.holds_until = now + HOLD_AFTER_JOIN);
    }

    /// The node has dialed a seed of a join again, and the model cannot tell which of the two dials was the attempt.
    pub(super) fn on_possible_attempt(&mut self, now: Nanos) -> Verdict {
        let Some(it) = &mut self.newcomer else { return Ok(()) };
        it.may_hold_until = now + HOLD_AFTER_JOIN;
        if it.held.is_empty() { Ok(()) } else { Err(Stop::Undecided(TWO_DIALS)) }
    }

    pub(super) fn note_wait(&mut self, now: Nanos) {
        if !self.waiting.is_empty() {
            self.waited_at = Some(now);
        }
    }

    pub(super) fn ignore_before(&mut self, ltime: u64) {
        self.floor = ltime.max(self.floor);
    }

    /// The oldest time that the buffer has room for.
    pub(super) fn oldest(&self, config: &Config) -> u64 {
        self.clock.saturating_sub(config.event_buffer.into())
    }

    /// The event, if it is new and wanted.
    pub(super) fn accept(
        &mut self,
        message: &UserEventMessage<'_>,
        sent: Option<Moment>,
        step: &Step<'_>,
    ) -> Verdict<Option<UserEvent>> {
        let &UserEventMessage { ltime, name, payload, coalesce, .. } = message;
        witness(&mut self.clock, ltime)?;
        let oldest = self.oldest(step.config);
        while self.seen.keys().next().is_some_and(|it| it.0 < oldest) {
            self.seen.pop_first();
        }
        let payload = payload.unwrap_or_default();
        let later = self.seen.range((ltime, Box::default(), Bytes::new())..).map(|it| it.0);
        let mut same = later.take_while(|it| it.0 == ltime);
        if ltime < oldest.max(self.floor)
            || same.clone().count() >= SAME_TIME_MAX
            || same.any(|it| *it.1 == *name && it.2 == payload)
        {
            return Ok(None);
        }
        let payload = Bytes::copy_from_slice(payload);
        self.seen.insert((ltime, name.into(), payload.clone()), sent);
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
        let [sent, fresh] = [event.age, Some(0)].map(|age| self.sent_at(age, step));
        let may_wait = sent.is_none() || self.commands.has_join(true);
        let is_late = self.moment().nanos_since(self.arrival.started()) >= HOLD_AFTER_START;
        match self.events.newcomer.as_mut().filter(|_| may_wait) {
            Some(it) if it.held.len() >= HELD_MAX => Err(Stop::Undecided("512 held events")),
            Some(it) if step.now < it.may_hold_until && it.holds_until < it.may_hold_until => {
                Err(Stop::Undecided(TWO_DIALS))
            }
            Some(it) if step.now < it.holds_until => {
                let bytes = if sent.is_some() { with_age(event, None) } else { bytes.clone() };
                it.held.entry((event.ltime, bytes)).or_insert((sent, is_late));
                witness(&mut self.events.clock, event.ltime)
            }
            _ => self.take_event(event, bytes, [sent, fresh], step),
        }
    }

    fn take_event(
        &mut self,
        event: &UserEventMessage<'_>,
        bytes: &Bytes,
        [sent, assumed]: [Option<Moment>; 2],
        step: &mut Step<'_>,
    ) -> Verdict {
        let offer = Offer { ltime: event.ltime, sent, is_in_cluster_state: false };
        let Some(new) = self.take_offer(event, offer, assumed, Receipt::Gossip, step)? else {
            return Ok(());
        };
        self.gossip_event(event, bytes, sent.or(assumed).is_some(), step);
        self.tell_event(new, false, step)
    }

    pub(super) fn release_events_if_due(&mut self, step: &mut Step<'_>) -> Verdict {
        if self.events.newcomer.as_ref().is_some_and(|it| it.holds_until <= step.now) {
            self.release_events(false, step)
        } else {
            Ok(())
        }
    }

    pub(super) fn release_events(&mut self, only_late: bool, step: &mut Step<'_>) -> Verdict {
        let Some(newcomer) = &mut self.events.newcomer else { return Ok(()) };
        let mut released = newcomer.held.clone();
        released.retain(|_, (_, is_late)| *is_late || !only_late);
        newcomer.held.retain(|key, _| !released.contains_key(key));
        for ((_, bytes), (sent, _)) in released {
            if let Some(Message::Event(event)) = Message::read(&bytes) {
                self.take_event(&event, &bytes, [sent, None], step)?;
            }
        }
        Ok(())
    }

    /// A merged state has told the node which events are old.
    pub(super) fn settle_in(&mut self, step: &mut Step<'_>) -> Verdict {
        self.release_events(false, step)?;
        self.events.newcomer = None;
        Ok(())
    }

    pub(super) fn on_event_command(
        &mut self,
        op: u64,
        event: UserEvent,
        step: &Step<'_>,
    ) -> Verdict {
        let (events, config, queues) = (&mut self.events, step.config, &self.queues);
        while events.sent.front().is_some_and(|it| queues.is_queued(it) == Some(false)) {
            events.sent.pop_front();
        }
        let is_done = step.has(&|it| matches!(it, Effect::Done(done, _) if *done == op));
        let is_sent = step.has(&|it| matches!(it, Effect::Done(done, Ok(_)) if *done == op));
        let window = (config.event_buffer as usize).min(queue_depth(config));
        let is_flood = events.waited_at.is_some_and(|at| step.now <= at + FLOOD_PAUSE);
        let may_wait = !events.waiting.is_empty()
            || queues.has_events() && (is_flood || events.sent.len() >= window);
        ensure!(
            is_done || step.rules.pace_events && may_wait,
            "holds back the event {:?}, although its burst fits `event_buffer`",
            event.name
        );
        let queued = events.sent.iter().position(|it| queues.is_queued(it) == Some(true));
        let is_full = queued
            .is_some_and(|it| events.sent.len() - it >= config.event_buffer as usize)
            && step.now < events.sent_at + PACE_MIN
            && events.sent_at > self.table.changed_at;
        ensure!(
            !is_sent || !is_full || !self.is_paced(step),
            "sends the event {:?} at once, although its burst exceeds `event_buffer`",
            event.name
        );
        self.events.waiting.push_back((op, event));
        Ok(())
    }

    fn is_paced(&self, step: &Step<'_>) -> bool {
        step.rules.pace_events
            && self.has_peers()
            && self.commands.is_alive()
            && step.config.gossip_nodes > 0
            && !step.config.gossip_interval.is_zero()
    }

    /// Events that wait are sent one per second at least.
    pub(super) fn check_pace(&self, step: &Step<'_>) -> Verdict {
        ensure!(
            self.events.waiting.is_empty()
                || !step.is_timeout
                || step.now < self.events.sent_at + PACE_MIN,
            "holds back its events for more than a second"
        );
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
        let message = UserEventMessage {
            ltime,
            name: &event.name,
            payload,
            coalesce: event.coalesce,
            age: None,
        };
        let bytes = with_age(&message, None);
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
        self.events.sent_at = step.now;
        let is_alone = self.arrival.is_new() && !self.has_peers();
        let sent =
            self.sent_at(Some(0), step).map(|now| if is_alone { Moment::NOT_YET } else { now });
        let bytes = self.gossip_event(&message, &bytes, sent.is_some(), step);
        if self.is_paced(step) && bytes.len() + 2 <= room(step) {
            self.events.sent.push_back(bytes);
            self.events
                .sent
                .drain(..usize::from(self.events.sent.len() > step.config.event_buffer as usize));
        }
        self.events.seen.insert((ltime, event.name.clone(), event.payload.clone()), sent);
        if step.rules.catch_up_events {
            self.arrival.losses.on_sent(EventMark::of(ltime, &event.name, &event.payload));
        }
        self.tell_event(UserEvent { ltime, ..event }, false, step)
    }
}
