//! The way of an event from the protocol to the application: snapshot, then coalescing.
//!
//! docs/protocol.md, "Event pipeline". The snapshot hears everything before it is coalesced, internal queries too.

use crate::base::time::Instant;
use crate::base::timers::TimerKind;
use crate::config::{Config, Mutant};
use crate::event::{Event, EventMember, MemberEvent, MemberEventKind, QueryEvent, UserEvent};
use crate::layer::{Action, SwimCx};
use crate::note::Note;
use crate::pool::{NodeId, ProfileId};
use crate::serf::Serf;
use crate::serf::coalesce::{MemberCoalescer, UserCoalescer};
use crate::snapshot::{CLOCK_INTERVAL, Clocks, Record, Recorder};
use crate::stats::bump;
use crate::trace::{EventPath, Trace};

/// What events pass through. Each part is there only if the settings ask for it.
#[derive(Clone, Debug)]
pub(crate) struct Pipeline {
    recorder: Option<Box<Recorder>>,
    members: Option<Box<MemberCoalescer>>,
    users: Option<Box<UserCoalescer>>,
}

impl Pipeline {
    /// `recorded`: what the snapshot says already.
    pub(crate) fn new(config: &Config, recorded: Clocks) -> Self {
        let members = MemberCoalescer::new(config.coalesce_period, config.quiescent_period);
        let users = UserCoalescer::new(config.user_coalesce_period, config.user_quiescent_period);
        Self {
            recorder: config.snapshot.then(|| Box::new(Recorder::new(recorded))),
            members: members.map(Box::new),
            users: users.map(Box::new),
        }
    }
}

impl Serf {
    /// The profiles in events that are held back.
    pub(crate) fn profiles(&self) -> impl Iterator<Item = ProfileId> {
        self.pipeline.members.iter().flat_map(|members| members.profiles())
    }

    /// Adds the ids that it holds without a profile.
    pub(crate) fn hold_names(&self, held: &mut Vec<NodeId>) {
        self.heal.iter().for_each(|it| it.hold_names(held));
        self.seeds.iter().for_each(|it| it.hold_names(held));
        self.mass_failure.iter().for_each(|it| it.hold_names(held));
        self.coordinates.iter().for_each(|it| it.hold_names(held));
        self.departed.forced.hold_names(held);
    }

    /// A member event for the snapshot.
    pub(super) fn record_member(
        &mut self,
        kind: MemberEventKind,
        id: NodeId,
        profile: ProfileId,
        cx: &mut SwimCx<'_>,
    ) {
        let Some(recorder) = &mut self.pipeline.recorder else { return };
        let (clock, name) = (self.member_clock.time(), cx.pool.name(id));
        let emit = |record| cx.actions.push(Action::Persist(record));
        match kind {
            MemberEventKind::Join => {
                let addr = cx.pool.profile(profile).socket_addr();
                recorder.joined(name, addr, clock, emit);
            }
            MemberEventKind::Leave | MemberEventKind::Failed => recorder.gone(name, clock, emit),
            MemberEventKind::Update | MemberEventKind::Reap => {
                recorder.other_member_event(clock, emit);
            }
        }
    }

    /// A member that is gone without a record here, for the snapshot.
    pub(super) fn record_gone(&mut self, name: &str, cx: &mut SwimCx<'_>) {
        let clock = self.member_clock.time();
        self.record(cx, |recorder, emit| recorder.gone(name, clock, emit));
    }

    /// A query that passed its filters, for the snapshot.
    pub(super) fn record_query(&mut self, ltime: u64, cx: &mut SwimCx<'_>) {
        self.record(cx, |recorder, emit| recorder.query(ltime, emit));
    }

    /// The events that a join has skipped, for the snapshot.
    pub(super) fn record_skipped_events(
        &mut self,
        ltime: u64,
        is_first: bool,
        cx: &mut SwimCx<'_>,
    ) {
        let first = (is_first, self.catch_up.foreign_clock);
        self.record(cx, |recorder, emit| recorder.skipped_events(ltime, first, emit));
    }

    /// The own leave for the snapshot.
    pub(super) fn record_leave(&mut self, cx: &mut SwimCx<'_>) {
        self.record(cx, |recorder, emit| recorder.leave(emit));
    }

    /// The member clock may have moved: have it recorded before long.
    pub(super) fn arm_snapshot_clock(&self, cx: &mut SwimCx<'_>) {
        let Some(recorder) = &self.pipeline.recorder else { return };
        if recorder.clock_is_due(self.member_clock.time())
            && !cx.timers.is_set(TimerKind::SnapshotClock)
        {
            cx.timers.set(TimerKind::SnapshotClock, cx.now + CLOCK_INTERVAL);
        }
    }

    /// The member clock for the snapshot.
    pub(super) fn on_snapshot_clock(&mut self, cx: &mut SwimCx<'_>) {
        cx.timers.clear(TimerKind::SnapshotClock);
        let clock = self.member_clock.time();
        self.record(cx, |recorder, emit| recorder.clock_tick(clock, emit));
    }

    fn record(
        &mut self,
        cx: &mut SwimCx<'_>,
        what: impl FnOnce(&mut Recorder, &mut dyn FnMut(Record)),
    ) {
        if let Some(recorder) = &mut self.pipeline.recorder {
            what(recorder, &mut |record| cx.actions.push(Action::Persist(record)));
        }
    }

    /// A member event on its way to the application.
    pub(super) fn deliver_member(
        &mut self,
        kind: MemberEventKind,
        member: EventMember,
        cx: &mut SwimCx<'_>,
    ) {
        let event = MemberEvent { kind, members: [member].into_iter().collect() };
        match &mut self.pipeline.members {
            None => cx.actions.push(Action::Event(Event::Members(event))),
            Some(coalescer) => {
                coalescer.push(&event, cx.now);
                set_deadline(TimerKind::Coalesce, coalescer.deadline(), cx);
            }
        }
    }

    /// A new user event on its way to the application.
    pub(super) fn deliver_user(&mut self, event: UserEvent, path: EventPath, cx: &mut SwimCx<'_>) {
        let ltime = event.ltime;
        cx.trace(Trace::EventAccepted { ltime, path });
        if cx.config.rejoin_after_leave && cx.config.rules().catch_up_events {
            // Otherwise the next process would repeat an event that arrives during the leave.
            self.record(cx, |recorder, emit| recorder.event_clock(ltime, emit));
        } else {
            self.record(cx, |recorder, emit| recorder.user_event(ltime, emit));
        }
        match &mut self.pipeline.users {
            None => {
                if cx.config.is_mutant(Mutant::EventDeliveredTwice) {
                    cx.actions.push(Action::Event(Event::User(event.clone())));
                }
                cx.actions.push(Action::Event(Event::User(event)));
            }
            Some(coalescer) => {
                if cx.config.rules().ordered_events {
                    if ltime < self.catch_up.added_below && self.events.is_superseded(&event, path)
                    {
                        cx.note(|| Note::EventSuperseded { name: event.name, ltime });
                        return;
                    }
                    cx.actions.extend(
                        coalescer.take_overtaken(&event).map(Event::User).map(Action::Event),
                    );
                }
                cx.actions.extend(coalescer.push(event, cx.now).into_iter().map(Action::Event));
                set_deadline(TimerKind::UserCoalesce, coalescer.deadline(), cx);
            }
        }
    }

    /// A query on its way to the application.
    pub(super) fn deliver_query(query: QueryEvent, cx: &mut SwimCx<'_>) {
        bump(&mut cx.stats.queries_delivered);
        cx.actions.push(Action::Event(Event::Query(Box::new(query))));
    }

    /// Collected member events are due.
    pub(super) fn on_coalesce_timer(&mut self, cx: &mut SwimCx<'_>) {
        cx.timers.clear(TimerKind::Coalesce);
        if let Some(coalescer) = &mut self.pipeline.members {
            cx.actions.extend(coalescer.flush().into_iter().map(Action::Event));
        }
    }

    /// Collected user events are due.
    pub(super) fn on_user_coalesce_timer(&mut self, cx: &mut SwimCx<'_>) {
        cx.timers.clear(TimerKind::UserCoalesce);
        if let Some(coalescer) = &mut self.pipeline.users {
            cx.actions.extend(coalescer.flush().into_iter().map(Action::Event));
        }
    }

    /// The node stops: what is held back is told now.
    pub(super) fn flush(&mut self, cx: &mut SwimCx<'_>) {
        self.on_user_coalesce_timer(cx);
        self.on_coalesce_timer(cx);
        self.on_snapshot_clock(cx);
    }
}

fn set_deadline(kind: TimerKind, deadline: Option<Instant>, cx: &mut SwimCx<'_>) {
    match deadline {
        Some(at) => cx.timers.set(kind, at),
        None => cx.timers.clear(kind),
    }
}
