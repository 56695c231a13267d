//! Hashes, reports and carries out the outputs of a node after each input.

use uwasa_core::event::Event;
use uwasa_core::internal::wire_len;
use uwasa_core::io::Output;
use uwasa_core::node::Node;
use uwasa_core::note::Note;
use uwasa_core::trace::{MemberStatus, Trace};
use uwasa_core::why::Source;
use uwasa_core::wire::stream::abridged_len;
use uwasa_sim_base::{Nanos, NodeIndex};

use super::World;
use super::anomaly::Held;
use super::guest::Notice;
use super::sampling::for_link;
use crate::fact::{Fact, GroundTruth};
use crate::net::{EngineEvent, Sending};
use crate::observer::{Io, Sent};

impl World<'_> {
    pub(crate) fn after_input(&mut self, node: NodeIndex, source: Source) {
        if !self.evidence.is_empty() {
            self.gather_evidence(node, source);
        }
        let mut lost_events = 0;
        while let Some(note) = self.outbox.take_note() {
            if let Note::EventsLost { count } = note {
                lost_events += count;
            }
            if !self.evidence.is_empty() || self.buggify_driver.is_some() {
                self.observers.emit_io(node, Io::Note(&note), view!(self));
            }
            self.note_last_ping(node, &note);
            self.tap_note(node, &note);
        }
        let mut messages = Vec::new();
        while let Some(message) = self.outbox.take_message() {
            self.observers.emit_io(node, Io::Message(&message), view!(self));
            messages.push(message);
        }
        self.drain(node);
        // A blocked process holds its pings back, so no cut has dropped them.
        self.last_pings.iter_mut().for_each(|it| it.unsent.clear());
        messages.into_iter().for_each(|it| self.notify_guest(node, Notice::Message(it)));
        if lost_events > 0 {
            self.notify_guest(node, Notice::EventsLost(lost_events));
        }
        self.refuse_ping(node);
        if let Some(reason) = self.shut_down.take() {
            self.on_shut_down(node, reason);
        }
        if self.observers.is_unsettled {
            self.emit_truth(GroundTruth::Settled);
        }
        if !self.answers.is_empty() {
            for (op, result) in std::mem::take(&mut self.answers) {
                self.on_answer(op.0, result);
            }
        }
        if !self.requests.is_empty() {
            for (kind, command) in std::mem::take(&mut self.requests) {
                self.issue(node, kind, command);
            }
        }
        if !self.flushes.is_empty() {
            self.end_flush(node);
        }
        self.plan_wake(node);
    }

    /// Hashes and carries out every effect in the outbox. The application acts once everything is drained, so its events wait until then.
    pub(crate) fn drain(&mut self, node: NodeIndex) {
        let (now, local) = (self.fabric.now, self.local_now(node));
        let blocked = self.fabric.presence[node as usize].blocked;
        let (mut events, mut of_guest) = (Vec::new(), Vec::new());
        while let Some(effect) = self.outbox.pop() {
            self.digest.add(now, node, &effect);
            self.observers.emit_io(node, Io::Output(&effect), view!(self));
            if self.observers.wants_facts
                && let Some(fact) = as_fact(&effect)
            {
                self.observers.emit(node, &fact, view!(self));
            }
            self.member_events += member_events(&effect);
            if let (Output::Event(event), Some(_)) = (&effect, &self.guest) {
                of_guest.push(event.clone());
            }
            match effect {
                Output::Datagram { to, bytes } if blocked => {
                    self.hosts[node as usize].held.push(Held::datagram(to, bytes));
                }
                Output::Stream { id, action } if blocked => {
                    self.hosts[node as usize].held.push(Held::stream(id, &action));
                }
                Output::Datagram { to, bytes } => {
                    let parts = (&mut self.fabric, &*self.scenario.config, &self.pool);
                    let bytes = &*for_link(&mut self.sampling, parts, (node, to), bytes);
                    let sending = self.fabric.send_datagram(node, to, bytes);
                    let Sending { to, fate, damage } = sending;
                    let sent = Sent::gossip(node, to, wire_len(bytes));
                    self.observers.monitor.count_bytes(now, sent);
                    let serial = self.fabric.totals.datagrams_sent;
                    let fact = Fact::Sent { serial, to, bytes, fate, damage };
                    self.observers.emit(node, &fact, view!(self));
                    self.follow_datagram(node, sending, serial);
                }
                Output::Stream { id, action } => {
                    if let uwasa_core::io::StreamAction::Send(bytes) = &action {
                        let len = abridged_len(bytes).unwrap_or(bytes.len());
                        let sent = Sent::gossip(node, self.streams.peer(node, id), len);
                        self.observers.monitor.count_bytes(now, sent);
                    }
                    self.streams.act(node, id, &action, &mut self.fabric);
                }
                Output::Event(Event::User(event)) => {
                    self.emit_truth(GroundTruth::EventDelivered { node, event: &event });
                    events.extend(self.application.is_some().then_some(Event::User(event)));
                }
                Output::Event(Event::Members(_)) if self.application.is_none() => {
                    if let Some(changed) = &mut self.changed_views {
                        changed.insert(node);
                    }
                }
                Output::Event(event) => events.push(event),
                Output::Done { op, result } => self.answers.push((op, result)),
                Output::Trace(trace) if is_measured(&trace) => {
                    self.queries.learn_id(&trace);
                    self.emit_truth(GroundTruth::Trace { node, trace: &trace });
                }
                Output::Trace(Trace::ProbeStarted { target, .. }) => {
                    self.buggify_driver.iter_mut().for_each(|it| it.probed = Some(target));
                }
                Output::Trace(_) => {}
                Output::Persist(record) => {
                    let disk = &mut self.hosts[node as usize].disk;
                    disk.iter_mut().for_each(|it| it.record(&record, local));
                }
            }
        }
        self.after_drain(node, &of_guest, events);
    }

    /// Delivers the events that have waited for the outbox to be empty.
    #[inline]
    fn after_drain(&mut self, node: NodeIndex, of_guest: &[Event], events: Vec<Event>) {
        self.observers.emit_io(node, Io::Drained, view!(self));
        of_guest.iter().for_each(|event| self.show_guest(node, event));
        events.into_iter().for_each(|event| self.on_event(node, event));
        if self.observers.is_unsettled {
            self.queries.end_input();
            self.emit_truth(GroundTruth::Drained);
        }
    }

    /// The process has ended: drops the results of its last commands, and its pending responses.
    pub(crate) fn forget_answers(&mut self) {
        for (op, _) in std::mem::take(&mut self.answers) {
            self.operations.remove(&op.0);
        }
        self.requests.clear();
    }

    /// Puts a wake into the queue unless an earlier one is there already.
    pub(crate) fn plan_wake(&mut self, node: NodeIndex) {
        let deadline = self.nodes[node as usize].as_ref().and_then(Node::deadline);
        let now = self.fabric.now;
        let due = deadline.map_or(Nanos::MAX, |(at, _)| {
            let at = at.as_nanos();
            self.clocks.get(node as usize).map_or(at, |clock| clock.virtual_time(at)).max(now)
        });
        let alarm = &mut self.alarms[node as usize];
        alarm.due = due;
        if due < alarm.wake {
            alarm.wake = due;
            self.fabric.queue.push(due, EngineEvent::Wake(node));
        }
    }
}

fn member_events(output: &Output<'_>) -> u64 {
    if let Output::Event(Event::Members(event)) = output { event.members.len() as u64 } else { 0 }
}

/// Whether a trace is a [`GroundTruth::Trace`].
const fn is_measured(trace: &Trace) -> bool {
    use Trace::{Edge, EventAccepted, QueryAccepted, QueryReplied, Status};
    matches!(trace, Edge { .. } | EventAccepted { .. } | QueryAccepted { .. } | QueryReplied { .. })
        || matches!(trace, Status { to: Some(MemberStatus::Left), .. })
}

const fn as_fact<'a>(output: &'a Output<'_>) -> Option<Fact<'a>> {
    match output {
        Output::Trace(trace) => Some(Fact::Trace(trace)),
        Output::Event(event) => Some(Fact::Event(event)),
        Output::Done { op, result } => Some(Fact::Done { op: op.0, result }),
        Output::Datagram { .. } | Output::Stream { .. } | Output::Persist(_) => None,
    }
}
