//! What the application and the snapshot get: docs/protocol.md, "Event pipeline" and "Snapshot".

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use uwasa_core::collections::Order as _;
use uwasa_core::event::{Event, MemberEventKind, UserEvent};
use uwasa_core::pool::{NodeId, Profile};
use uwasa_core::snapshot::{Clocks, Record};
use uwasa_core::time::{MILLISECOND, duration_nanos};
use uwasa_core::trace::MemberStatus;
use uwasa_sim_scenario::Nanos;

use super::members::is_replaced;
use super::process::{Duty, Process};
use super::step::{Effect, Step};
use super::{Stop, Verdict};

/// How long after the member clock has advanced the snapshot has it.
const CLOCK_LINE_AFTER: Nanos = 500 * MILLISECOND;

#[derive(PartialEq)]
pub(super) enum Told {
    Member(MemberEventKind, MemberStatus, Profile),
    User(UserEvent),
    /// An ack of a command's query, or a response.
    Reply(u64, Box<str>, Option<Bytes>),
}

impl Told {
    /// Only events of one class have an order.
    const fn class(&self) -> u8 {
        match self {
            Self::Member(..) => 0,
            Self::User(_) => 1,
            Self::Reply(..) => 2,
        }
    }

    fn describe(&self, step: &Step<'_>) -> String {
        match self {
            Self::Member(kind, status, profile) => {
                format!(
                    "the member event {kind:?} of {} as {}",
                    step.name(profile.node),
                    status.as_str()
                )
            }
            Self::User(it) => format!("the event {:?} of time {}", it.name, it.ltime),
            Self::Reply(_, from, None) => format!("the ack of {from}"),
            Self::Reply(_, from, Some(_)) => format!("the response of {from}"),
        }
    }
}

/// The time in which a coalescer collects.
#[derive(Default)]
struct Window {
    /// The end of its period, and of the silence.
    ends: Option<[Nanos; 2]>,
    /// It has flushed during this call.
    has_flushed: bool,
}

impl Window {
    /// Returns whether events are coalesced.
    fn extend(&mut self, period: Duration, silence: Duration, now: Nanos) -> Verdict<bool> {
        if self.has_flushed {
            return Err(Stop::Undecided("a coalescer's timer that fires together with another"));
        }
        if !period.is_zero() && !silence.is_zero() {
            self.ends = Some([
                self.ends.map_or(now + duration_nanos(period), |it| it[0]),
                now + duration_nanos(silence),
            ]);
        }
        Ok(self.ends.is_some())
    }

    fn flush(&mut self, now: Nanos) -> bool {
        self.has_flushed = self.ends.take_if(|it| it[0].min(it[1]) <= now).is_some();
        self.has_flushed
    }
}

#[derive(Default)]
pub(super) struct Pipeline {
    is_warm: bool,
    windows: [Window; 2],
    members: BTreeMap<NodeId, Vec<Told>>,
    /// The last event that the coalescer has emitted about each member.
    emitted: BTreeMap<NodeId, MemberEventKind>,
    events: Vec<UserEvent>,
    /// By name: the time of the newest event, and of the newest that asked to be coalesced.
    newest: BTreeMap<Box<str>, [u64; 2]>,
    /// The lines about members that this call must write.
    lines: Vec<Record>,
    /// The clocks that the snapshot has, and those that it needs.
    recorded: Clocks,
    needed: Clocks,
    clock_line_by: Option<Nanos>,
    has_left: bool,
    /// This call must write an event clock, even one of 0.
    needs_event_line: bool,
    has_event_line: bool,
}

impl Pipeline {
    /// An event supersedes older ones even if it is withheld. Returns the newest times of its name.
    pub(super) fn note_arrival(&mut self, event: &UserEvent) -> [u64; 2] {
        let newest = self.newest.entry(event.name.clone()).or_default();
        newest[..=usize::from(event.coalesce)].iter_mut().for_each(|it| *it = event.ltime.max(*it));
        *newest
    }

    pub(super) fn new(recorded: Clocks, is_warm: bool) -> Self {
        Self { is_warm, recorded, ..Self::default() }
    }

    pub(super) fn record_query(&mut self, ltime: u64) {
        self.needed.query = if self.has_left { 0 } else { ltime.max(self.needed.query) };
    }

    /// A join has skipped the events up to this time.
    pub(super) fn record_skipped(&mut self, ltime: u64, is_first: bool) {
        if !self.has_left {
            self.needed.event = ltime.max(self.needed.event);
            self.needs_event_line = is_first && !self.has_event_line;
        }
    }

    pub(super) fn record_leave(&mut self) {
        self.lines.push(Record::Leave);
        self.has_left = true;
    }

    pub(super) fn duties(&self, duty: &mut Duty) {
        self.windows
            .iter()
            .flat_map(|it| it.ends)
            .flatten()
            .for_each(|at| duty.add(at, "flush a coalescer"));
        self.clock_line_by
            .iter()
            .for_each(|at| duty.add(*at, "write its member clock to the snapshot"));
    }
}

impl Process {
    pub(super) fn on_start(&mut self, step: &mut Step<'_>) -> Verdict {
        if self.pipeline.is_warm {
            return Ok(());
        }
        ensure!(
            self.own().incarnation == 1 && self.table.len() == 1,
            "does not start alone at incarnation 1"
        );
        self.broadcast_alive(self.me, step);
        self.tell_member(MemberEventKind::Join, self.me, true, step)
    }

    pub(super) fn tell_member(
        &mut self,
        kind: MemberEventKind,
        id: NodeId,
        is_recorded: bool,
        step: &mut Step<'_>,
    ) -> Verdict {
        let (row, pipeline, name) = (self.table.row(id), &mut self.pipeline, step.name(id));
        match kind {
            _ if !is_recorded || pipeline.has_left || !step.config.snapshot => {}
            MemberEventKind::Join => {
                pipeline.lines.push(Record::Alive { name: name.into(), addr: row.addr() })
            }
            MemberEventKind::Leave | MemberEventKind::Failed => {
                pipeline.lines.push(Record::NotAlive { name: name.into() })
            }
            MemberEventKind::Update | MemberEventKind::Reap => {}
        }
        let tell =
            |kind| Told::Member(kind, row.status.expect("it has a record"), row.profile.clone());
        if pipeline.windows[0].extend(
            step.config.coalesce_period,
            step.config.quiescent_period,
            step.now,
        )? {
            // A join stays before an update, and shows what the update does.
            let held = pipeline.members.entry(id).or_default();
            let is_join = |it: &Told| matches!(it, Told::Member(MemberEventKind::Join, ..));
            let join = (kind == MemberEventKind::Update && held.iter().any(is_join))
                .then(|| tell(MemberEventKind::Join));
            *held = join.into_iter().chain([tell(kind)]).collect();
        } else {
            step.told.push(tell(kind));
        }
        Ok(())
    }

    pub(super) fn tell_event(
        &mut self,
        event: UserEvent,
        is_merged: bool,
        step: &mut Step<'_>,
    ) -> Verdict {
        let (config, pipeline) = (step.config, &mut self.pipeline);
        let is_recorded =
            !pipeline.has_left || config.rejoin_after_leave && step.rules.catch_up_events;
        pipeline.needed.event =
            if is_recorded { event.ltime.max(pipeline.needed.event) } else { 0 };
        if step.rules.ordered_events
            && !config.user_coalesce_period.min(config.user_quiescent_period).is_zero()
        {
            let newest = pipeline.note_arrival(&event);
            let is_late =
                event.coalesce && event.ltime < newest[0] || is_merged && event.ltime < newest[1];
            let is_added = event.ltime < self.arrival.added_below;
            if is_late && is_added {
                return Ok(());
            }
            let older = pipeline
                .events
                .extract_if(.., |it| it.name == event.name && it.ltime < event.ltime);
            for it in older.filter(|_| !event.coalesce) {
                step.told.push(Told::User(it));
            }
        }
        if event.coalesce
            && pipeline.windows[1].extend(
                config.user_coalesce_period,
                config.user_quiescent_period,
                step.now,
            )?
        {
            pipeline.events.retain(|it| it.name != event.name || it.ltime >= event.ltime);
            if pipeline.events.iter().all(|it| it.name != event.name || it.ltime == event.ltime) {
                pipeline.events.push(event);
            }
        } else {
            step.told.push(Told::User(event));
        }
        Ok(())
    }

    pub(super) fn flush_coalescers(&mut self, step: &mut Step<'_>) {
        let pipeline = &mut self.pipeline;
        if pipeline.windows[0].flush(step.now) {
            for told in std::mem::take(&mut pipeline.members).into_values().flatten() {
                let Told::Member(kind, _, Profile { node: id, .. }) = told else { continue };
                if pipeline.emitted.insert(id, kind) != Some(kind)
                    || kind == MemberEventKind::Update
                {
                    step.told.push(told);
                }
            }
        }
        if pipeline.windows[1].flush(step.now) {
            step.told.extend(pipeline.events.drain(..).map(Told::User));
        }
    }

    pub(super) fn check_pipeline(&mut self, step: &mut Step<'_>) -> Verdict {
        self.pipeline.windows.iter_mut().for_each(|it| it.has_flushed = false);
        let mut found = Vec::new();
        while let Some(Effect::Event(event)) = step.take(&|it| matches!(it, Effect::Event(_))) {
            match event {
                Event::Members(event) => found.extend(event.members.iter().map(|it| {
                    Told::Member(event.kind, it.status, step.pool.profile(it.profile).clone())
                })),
                Event::User(event) => found.push(Told::User(event)),
                Event::QueryAck { op, from } => found.push(Told::Reply(op.0, from, None)),
                Event::QueryResponse { op, from, payload } => {
                    found.push(Told::Reply(op.0, from, Some(payload)))
                }
                Event::ShutDown(_) => {
                    return Err(Stop::broken(
                        "shuts down without having lost a name conflict".into(),
                    ));
                }
                Event::Query(_) | Event::KeyringChanged { .. } => {}
            }
        }
        let mut expected = std::mem::take(&mut step.told);
        expected.order_by_key(Told::class);
        found.order_by_key(Told::class);
        // Timers that are due together have no order.
        let is_ordered = step.is_timeout || found == expected;
        for told in &found {
            let place = expected.iter().position(|it| it == told);
            ensure!(place.is_some(), "delivers {} without a reason", told.describe(step));
            place.into_iter().for_each(|place| drop(expected.remove(place)));
        }
        ensure!(expected.is_empty(), "does not deliver {}", expected[0].describe(step));
        ensure!(
            is_ordered,
            "delivers {} and what follows it out of order",
            found[0].describe(step)
        );
        self.check_snapshot(step)
    }

    fn check_snapshot(&mut self, step: &Step<'_>) -> Verdict {
        let pipeline = &mut self.pipeline;
        let mut expected = std::mem::take(&mut pipeline.lines).into_iter().peekable();
        if !step.config.snapshot {
            return Ok(());
        }
        for line in &step.outputs.lines {
            self.journal.append(line, step.now);
            let (recorded, ltime, clock) = match *line {
                Record::Clock(ltime) => (&mut pipeline.recorded.member, ltime, self.members.clock),
                Record::EventClock(ltime) => {
                    (pipeline.needs_event_line, pipeline.has_event_line) = (false, true);
                    (&mut pipeline.recorded.event, ltime, self.events.clock)
                }
                Record::QueryClock(ltime) => {
                    (&mut pipeline.recorded.query, ltime, self.queries.clock)
                }
                _ if expected.next_if_eq(line).is_some() => continue,
                // A silent member of the snapshot whose leave intent is buffered, or whose address is taken.
                Record::NotAlive { ref name }
                    if self.restart.addr_of(name).is_some_and(|at| {
                        self.members.has_leave_of(name) || is_replaced(at, &self.table, step)
                    }) =>
                {
                    self.restart.forget(name);
                    continue;
                }
                _ => {
                    return Err(Stop::broken(format!(
                        "writes {line:?} to its snapshot without a reason"
                    )));
                }
            };
            ensure!(
                (*recorded..clock).contains(&ltime),
                "writes {line:?} to its snapshot, with the clock at {clock}"
            );
            *recorded = ltime;
        }
        ensure!(expected.peek().is_none(), "does not write {:?} to its snapshot", expected.next());
        let (recorded, needed) = (pipeline.recorded, pipeline.needed);
        ensure!(
            recorded.event >= needed.event
                && recorded.query >= needed.query
                && !pipeline.needs_event_line,
            "does not write the time of an event or a query to its snapshot"
        );
        let has_written = step.outputs.lines.iter().any(|it| matches!(it, Record::Clock(_)));
        let planned =
            pipeline.clock_line_by.filter(|_| !has_written).unwrap_or(step.now + CLOCK_LINE_AFTER);
        pipeline.clock_line_by = (self.members.clock - 1 > recorded.member).then_some(planned);
        Ok(())
    }
}
