//! One call of a node: its input, and its outputs, for each of which the model must find a reason.

use std::net::SocketAddr;

use bytes::Bytes;
use uwasa_core::command::{Command, OpError, Reply};
use uwasa_core::config::{Config, StateRules};
use uwasa_core::event::Event;
use uwasa_core::io::{Control, Input, Output, StreamAction, StreamFailure, StreamId, StreamInput};
use uwasa_core::node::Node;
use uwasa_core::note::{Note, StreamPing};
use uwasa_core::pool::{NodeId, Pool};
use uwasa_core::snapshot::Record;
use uwasa_core::trace::Trace;
use uwasa_sim_scenario::Nanos;

use super::pipeline::Told;
use super::wire::Message;

pub(super) enum Cause {
    Start,
    Timeout,
    Datagram(SocketAddr, Bytes),
    Accepted(StreamId),
    Connected(StreamId),
    Data(StreamId, Bytes),
    /// The peer has ended its direction in order.
    Finished(StreamId),
    Failed(StreamId),
    /// The host has refused the dial.
    Refused(StreamId),
    Command(u64, Command),
    RejoinSeeds(u64, Vec<SocketAddr>),
    Message(String, Vec<u8>),
    /// A message that the node may queue.
    Send(String, Vec<u8>),
    Drained,
    TestPath(NodeId),
    PingUnsent,
    MoveTo(SocketAddr),
}

impl Cause {
    pub(super) const fn name(&self) -> &'static str {
        match self {
            Self::Start => "its start",
            Self::Timeout => "a timeout",
            Self::Datagram(..) => "a datagram",
            Self::Accepted(_) | Self::Connected(_) => "a new stream",
            Self::Data(..) => "data on a stream",
            Self::Finished(_) | Self::Failed(_) | Self::Refused(_) => "the end of a stream",
            Self::Command(..) => "a command",
            Self::RejoinSeeds(..) => "a check of its seeds",
            Self::Message(..) | Self::Send(..) => "a message of its application",
            Self::Drained => "progress on a stream",
            Self::TestPath(_) => "a path test",
            Self::PingUnsent => "a refused ping",
            Self::MoveTo(_) => "a change of its address",
        }
    }
}

pub(super) enum Effect {
    /// Its position in [`Outputs::datagrams`].
    Datagram(usize),
    Dial(StreamId, SocketAddr),
    Send(StreamId, Bytes),
    Finish(StreamId),
    Reset(StreamId),
    Event(Event),
    Done(u64, Result<Reply, OpError>),
    Trace(Trace),
}

pub(super) struct Datagram {
    pub(super) to: SocketAddr,
    pub(super) bytes: Bytes,
    pub(super) messages: Vec<Bytes>,
    /// How many of the first messages the model has a reason for. The others must be broadcasts.
    pub(super) explained: usize,
    /// It was sent before the rest of the input was read, as the ack of a ping is.
    pub(super) is_early: bool,
    /// It is of a kind that carries no broadcasts.
    pub(super) is_bare: bool,
}

#[derive(Default)]
pub(super) struct Outputs {
    /// In order. `None`: the model has dealt with it.
    pub(super) effects: Vec<Option<Effect>>,
    pub(super) datagrams: Vec<Datagram>,
    pub(super) dials: Vec<SocketAddr>,
    pub(super) lines: Vec<Record>,
    /// What the application gets from others, with their names.
    pub(super) messages: Vec<(String, Vec<u8>)>,
    /// The members whose messages the node gives up, with their number, and whether it names a failure.
    pub(super) given_up: Vec<(Box<str>, usize, bool)>,
    /// The number of events that the node reports as lost.
    pub(super) lost_events: u64,
    /// The pings that the node reports as answered.
    pub(super) acked: Vec<(Transport, NodeId)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Transport {
    Udp,
    Tcp,
}

pub(super) struct Call {
    pub(super) now: Nanos,
    pub(super) cause: Cause,
    pub(super) outputs: Outputs,
}

#[derive(Default)]
pub(super) struct Recording(Option<Call>);

impl Recording {
    /// `None`: the process starts.
    pub(super) fn begin(&mut self, now: Nanos, input: Option<&Input<'_>>) {
        let cause = match input {
            None => Cause::Start,
            Some(Input::Timeout) => Cause::Timeout,
            Some(Input::Control(control)) => return self.begin_call(now, *control),
            Some(Input::Datagram { from, bytes }) => {
                Cause::Datagram(*from, Bytes::copy_from_slice(bytes))
            }
            Some(Input::Command { op, command }) => Cause::Command(op.0, command.clone()),
            Some(Input::Stream { id, event }) => match event {
                StreamInput::Accepted { .. } => Cause::Accepted(*id),
                StreamInput::Connected => Cause::Connected(*id),
                StreamInput::Data(bytes) => Cause::Data(*id, Bytes::copy_from_slice(bytes)),
                StreamInput::Finished => Cause::Finished(*id),
                StreamInput::Failed(StreamFailure::Refused) => Cause::Refused(*id),
                StreamInput::Failed(_) => Cause::Failed(*id),
            },
        };
        self.0 = Some(Call { now, cause, outputs: Outputs::default() });
    }

    pub(super) fn begin_rejoin(&mut self, now: Nanos, op: u64, seeds: &[SocketAddr]) {
        let cause = Cause::RejoinSeeds(op, seeds.to_vec());
        self.0 = Some(Call { now, cause, outputs: Outputs::default() });
    }

    pub(super) fn begin_call(&mut self, now: Nanos, call: Control<'_>) {
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "the world reports the others by themselves"
        )]
        let cause = match call {
            Control::SendDatagram { to, payload } => Cause::Message(to.into(), payload.into()),
            Control::SendMessage { to, payload } => Cause::Send(to.into(), payload[..].into()),
            Control::Drained(_) => Cause::Drained,
            Control::TestPath(member) => Cause::TestPath(member),
            Control::PingUnsent => Cause::PingUnsent,
            Control::MoveTo(addr) => Cause::MoveTo(addr),
            other => unreachable!("the model has no rule for {other:?}"),
        };
        self.0 = Some(Call { now, cause, outputs: Outputs::default() });
    }

    pub(super) fn add_note(&mut self, note: &Note) {
        let Some(Call { outputs, .. }) = &mut self.0 else { return };
        match *note {
            Note::EventsLost { count } => outputs.lost_events += count,
            Note::MessagesGivenUp { ref to, count, ref failure } => {
                outputs.given_up.push((to.clone(), count, failure.is_some()));
            }
            Note::PathAcked { node } => outputs.acked.push((Transport::Udp, node)),
            Note::StreamPinged { node, outcome: StreamPing::Acked } => {
                outputs.acked.push((Transport::Tcp, node))
            }
            _ => {}
        }
    }

    pub(super) fn add_message(&mut self, message: &uwasa_core::io::Message) {
        if let Some(call) = &mut self.0 {
            call.outputs.messages.push((message.from.clone(), message.payload.clone()));
        }
    }

    pub(super) fn add(&mut self, output: &Output<'_>) {
        let Some(Call { outputs, .. }) = &mut self.0 else { return };
        let effect = match *output {
            Output::Datagram { to, bytes } => {
                let bytes = Bytes::copy_from_slice(bytes);
                outputs.datagrams.push(Datagram {
                    to,
                    bytes,
                    messages: Vec::new(),
                    explained: 0,
                    is_early: false,
                    is_bare: false,
                });
                Effect::Datagram(outputs.datagrams.len() - 1)
            }
            Output::Stream { id, ref action } => match *action {
                StreamAction::Dial { to } => {
                    outputs.dials.push(to);
                    Effect::Dial(id, to)
                }
                StreamAction::Send(bytes) => Effect::Send(id, Bytes::copy_from_slice(bytes)),
                StreamAction::Finish => Effect::Finish(id),
                StreamAction::Reset => Effect::Reset(id),
            },
            Output::Event(ref event) => Effect::Event(event.clone()),
            Output::Done { op, ref result } => Effect::Done(op.0, result.clone()),
            Output::Persist(ref record) => return outputs.lines.push(record.clone()),
            Output::Trace(ref trace) => Effect::Trace(*trace),
        };
        outputs.effects.push(Some(effect));
    }

    pub(super) const fn is_active(&self) -> bool {
        self.0.is_some()
    }

    pub(super) const fn end(&mut self) -> Option<Call> {
        self.0.take()
    }
}

/// A call while the model follows it.
pub(super) struct Step<'a> {
    /// On the clock of the host.
    pub(super) now: Nanos,
    pub(super) is_timeout: bool,
    pub(super) config: &'a Config,
    pub(super) rules: StateRules,
    pub(super) pool: &'a Pool,
    /// As it is after the call.
    pub(super) node: &'a Node,
    pub(super) outputs: Outputs,
    /// What the application must get.
    pub(super) told: Vec<Told>,
    /// The node has answered a join, and so must not gossip at once.
    pub(super) has_answered_join: bool,
}

impl<'a> Step<'a> {
    pub(super) fn name(&self, id: NodeId) -> &'a str {
        self.pool.name(id)
    }

    /// Explains the first unexplained datagram to `to` whose first message `reads` accepts.
    pub(super) fn take_datagram<T>(
        &mut self,
        to: Option<SocketAddr>,
        reads: impl Fn(Message<'_>) -> Option<T>,
    ) -> Option<(T, &mut Datagram)> {
        let open = self.outputs.datagrams.iter_mut().filter(|it| it.explained == 0);
        let mut open = open.filter(|it| to.is_none_or(|to| it.to == to));
        let (found, datagram) =
            open.find_map(|it| Some((reads(Message::read(it.messages.first()?)?)?, it)))?;
        datagram.explained = 1;
        Some((found, datagram))
    }

    /// Takes the first effect that `is_it` accepts.
    pub(super) fn take(&mut self, is_it: &dyn Fn(&Effect) -> bool) -> Option<Effect> {
        self.outputs.effects.iter_mut().find_map(|it| it.take_if(|it| is_it(it)))
    }

    pub(super) fn take_trace(&mut self, is_it: &dyn Fn(&Trace) -> bool) -> Option<Trace> {
        match self.take(&|it| matches!(it, Effect::Trace(trace) if is_it(trace)))? {
            Effect::Trace(trace) => Some(trace),
            _ => None,
        }
    }

    pub(super) fn take_done(&mut self, op: u64) -> Option<Result<Reply, OpError>> {
        match self.take(&|it| matches!(it, Effect::Done(done, _) if *done == op))? {
            Effect::Done(_, result) => Some(result),
            _ => None,
        }
    }

    /// Whether the probe with this sequence number is still to be followed in this call.
    pub(super) fn starts_probe(&self, ping: u32) -> bool {
        self.has(&|it| matches!(it, Effect::Trace(Trace::ProbeStarted { seq_no, .. }) if *seq_no == ping))
    }

    pub(super) fn has_any_probe(&self) -> bool {
        self.has(&|it| matches!(it, Effect::Trace(Trace::ProbeStarted { .. })))
    }

    /// Whether a change of this member's record is still to be followed in this call.
    pub(super) fn changes(&self, id: NodeId) -> bool {
        self.has(&|it| matches!(it, Effect::Trace(Trace::Edge { subject, .. } | Trace::Record { subject, .. }) if *subject == id))
    }

    pub(super) fn has(&self, is_it: &dyn Fn(&Effect) -> bool) -> bool {
        self.outputs.effects.iter().flatten().any(is_it)
    }
}
