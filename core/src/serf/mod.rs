//! The Serf layer over SWIM: members as applications see them, user events, queries, keys, coordinates, snapshot.
//!
//! `Serf` decides, `Swim` is told: every function that needs it takes `&mut Swim`. Effects are pushed as
//! [`Action`](crate::layer::Action)s in causal order.

mod absent;
pub(crate) mod clock;
pub(crate) mod coalesce;
pub(crate) mod coordinates;
pub(crate) mod events;
pub(crate) mod filter;
mod flush;
mod forced;
mod heal;
pub(crate) mod intents;
mod internal;
mod leave;
mod mass_failure;
pub(crate) mod members;
pub(crate) mod order;
pub(crate) mod outgoing;
mod pace;
mod pipeline;
pub(crate) mod query;
mod resend;
pub(crate) mod seeds;
pub(crate) mod state;

use bytes::Bytes;

use crate::base::rng::Rng;
use crate::base::time::{Moment, duration_nanos};
use crate::base::timers::TimerKind;
use crate::command::OpError;
use crate::config::{Config, Mutant, TimerPhase};
use crate::event::UserEvent;
use crate::keyring::Keyring;
use crate::layer::{Action, SwimCx, Upcall};
use crate::msg::serf::UserEventMessage;
use crate::snapshot::Clocks;
use crate::swim::Swim;
use crate::trace::{EventPath, QueueKind};
use crate::wire::serf::encode_user_event;
use clock::LamportClock;
use coordinates::Coordinates;
use events::UserEvents;
use events::admit::Offer;
use events::catch_up::CatchUp;
use events::newcomer::Newcomer;
use intents::Intents;
use internal::Internal;
use leave::Waiting;
use members::Departed;
use outgoing::Outgoing;
use pipeline::Pipeline;
use query::Queries;

/// Where this node stands in its own life.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Life {
    Alive,
    /// The leave is announced; intents about ourselves are not refuted any more.
    Leaving,
    /// Left for good; the node answers until it is dropped.
    Left,
}

/// Serf state of one node.
#[derive(Clone, Debug)]
pub(crate) struct Serf {
    pub(crate) life: Life,
    /// Orders join and leave intents.
    pub(crate) member_clock: LamportClock,
    pub(crate) departed: Box<Departed>,
    pub(crate) intents: Intents,
    pub(crate) outgoing: Outgoing,
    pub(crate) events: UserEvents,
    /// Until the first state exchange.
    newcomer: Option<Box<Newcomer>>,
    pub(crate) queries: Box<Queries>,
    internal: Box<Internal>,
    /// The keys in use; they change at run time.
    pub(crate) keyring: Keyring,
    /// `None` when coordinates are switched off.
    pub(crate) coordinates: Option<Box<Coordinates>>,
    pipeline: Pipeline,
    waiting: Waiting,
    reconnect_phase: u64,
    /// While members are absent.
    heal: Option<Box<heal::Heal>>,
    pace: pace::Pace,
    pub(crate) catch_up: CatchUp,
    /// The digest of the seed list.
    seed_list: Option<u32>,
    /// The application has told this node to join another one.
    has_joined_other: bool,
    /// Once the driver has named any.
    seeds: Option<Box<seeds::Seeds>>,
    mass_failure: Option<Box<mass_failure::MassFailure>>,
    recent: resend::Recent,
}

impl Serf {
    /// `restored`: clocks of the snapshot, as they were last used. Absurd ones are not believed.
    pub(crate) fn new(config: &Config, restored: Clocks, rng: &mut Rng) -> Self {
        let reconnect = duration_nanos(config.reconnect_interval);
        let (mut events, mut queries) =
            (UserEvents::new(config.event_buffer), Queries::new(config.query_buffer));
        let (mut member_clock, mut recorded) = (LamportClock::default(), Clocks::default());
        if config.snapshot && !config.is_mutant(Mutant::SnapshotForgetsClock) {
            recorded.member = member_clock.restore(restored.member);
            recorded.event = events.restore(restored.event);
            recorded.query = queries.restore(restored.query);
        }
        Self {
            life: Life::Alive,
            member_clock,
            departed: Box::default(),
            intents: Intents::default(),
            outgoing: Outgoing::default(),
            events,
            newcomer: None,
            queries: Box::new(queries),
            internal: Box::default(),
            keyring: config.keyring.clone(),
            coordinates: config.coordinates.then(|| Box::new(Coordinates::new())),
            pipeline: Pipeline::new(config, recorded),
            waiting: Waiting::default(),
            heal: None,
            pace: pace::Pace::default(),
            seeds: None,
            seed_list: None,
            has_joined_other: false,
            catch_up: CatchUp::new(recorded.event > 0),
            mass_failure: None,
            recent: resend::Recent::default(),
            reconnect_phase: match config.timer_phase {
                TimerPhase::Random => rng.stagger(reconnect),
                TimerPhase::Aligned => 0,
            },
        }
    }

    /// News from SWIM.
    pub(crate) fn on_upcall(&mut self, upcall: Upcall, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        match upcall {
            Upcall::Joined(id) => self.on_joined(id, swim, cx),
            Upcall::Departed(id) => self.on_departed(id, swim, cx),
            Upcall::Updated(id) => self.on_updated(id, swim, cx),
            Upcall::Conflict { existing, rival } => self.on_conflict(existing, rival, swim, cx),
        }
    }

    /// Handles one timer of this layer.
    pub(crate) fn on_timer(&mut self, kind: TimerKind, swim: &mut Swim, cx: &mut SwimCx<'_>) {
        match kind {
            TimerKind::Reap => self.on_reap(swim, cx),
            TimerKind::Reconnect if self.is_healing() => self.on_heal_timer(swim, cx),
            TimerKind::Reconnect => self.on_reconnect(swim, cx),
            TimerKind::QueueCheck => self.outgoing.on_check(swim, cx),
            TimerKind::Coalesce => self.on_coalesce_timer(cx),
            TimerKind::UserCoalesce => self.on_user_coalesce_timer(cx),
            TimerKind::SnapshotClock => self.on_snapshot_clock(cx),
            TimerKind::Leave if self.life == Life::Alive => self.on_contest_timer(swim, cx),
            TimerKind::Leave => self.on_leave_timer(swim, cx),
            TimerKind::Broadcast(op) => self.on_broadcast_timer(op, swim, cx),
            TimerKind::Prune(id) => self.on_forced_timer(id, swim, cx),
            TimerKind::QueryEnd(query) => self.on_query_end(query, swim, cx),
            TimerKind::QueryExpiry(query) => {
                self.on_query_expiry(query);
                self.release_query(query, swim, cx);
                self.on_held_events_due(query, swim, cx);
            }
            TimerKind::ProbeWindow
            | TimerKind::ProbeTick
            | TimerKind::Gossip
            | TimerKind::PushPull
            | TimerKind::Rejoin
            | TimerKind::Suspicion(_)
            | TimerKind::Relay(_)
            | TimerKind::Stream(_) => unreachable!("{kind:?} belongs to another layer"),
        }
    }

    /// A user event arrived. `is_joining`: a join without replay is under way.
    pub(crate) fn on_user_event_message(
        &mut self,
        event: &UserEventMessage<'_>,
        message: &[u8],
        is_joining: bool,
        swim: &Swim,
        cx: &mut SwimCx<'_>,
    ) {
        if !self.holds_event(event, message, is_joining, cx) {
            // Serf's agents gossip an event only while it is fresh.
            let sent = [event.age, Some(0)].map(|age| self.sent_at(age, cx));
            self.take_user_event(event, message, sent, swim, cx);
        }
    }

    /// Judges a user event; `message` is passed on if it is to run. It is dated `assumed` unless `sent` is known.
    fn take_user_event(
        &mut self,
        event: &UserEventMessage<'_>,
        message: &[u8],
        [sent, assumed]: [Option<Moment>; 2],
        swim: &Swim,
        cx: &mut SwimCx<'_>,
    ) {
        let offer = Offer { ltime: event.ltime, sent, is_in_cluster_state: false };
        if let Some(event) = self.take_offer(event, offer, assumed, EventPath::Gossip, cx) {
            let mut message = Bytes::copy_from_slice(message);
            if cx.config.is_mutant(Mutant::EventForwardedChanged) {
                message = renamed(&event);
            }
            self.broadcast(QueueKind::Event, message, swim, cx);
            self.deliver_user(event, EventPath::Gossip, cx);
        }
    }

    /// The node stops: tells what is held back, and answers every command that waits.
    pub(crate) fn stop(&mut self, cx: &mut SwimCx<'_>) {
        self.flush(cx);
        self.abort_waits(cx);
        for op in
            self.queries.abort().into_iter().chain(self.internal.abort()).chain(self.pace.abort())
        {
            cx.actions.push(Action::Done { op, result: Err(OpError::ShutDown) });
        }
    }
}

/// The message of an event under another name, for a mutant.
fn renamed(event: &UserEvent) -> Bytes {
    let name = format!("{}!", event.name);
    let mut message = Vec::new();
    let payload = Some(&*event.payload).filter(|bytes| !bytes.is_empty());
    let UserEvent { ltime, coalesce, .. } = *event;
    encode_user_event(
        &UserEventMessage { ltime, name: &name, payload, coalesce, age: None },
        &mut message,
    );
    message.into()
}
