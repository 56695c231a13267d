//! Hands timeouts, datagrams, stream data and commands to a node.

use uwasa_core::command::Command;
use uwasa_core::io::{Control, Cx, Input, OpId, StreamId, StreamInput};
use uwasa_core::why::Source;
use uwasa_sim_base::{Nanos, NodeIndex};

use super::World;
use crate::fact::{Arrived, Fact, Refusal};
use crate::net::streams::{Delivered, Delivery, Step};
use crate::net::{EngineEvent, Power, Waiting};
use crate::observer::Io;

impl World<'_> {
    pub(super) fn on_wake(&mut self, node: NodeIndex) {
        let now = self.fabric.now;
        let alarm = &mut self.alarms[node as usize];
        if alarm.wake != now {
            // A wake that was overtaken by an earlier one.
            return;
        }
        alarm.wake = Nanos::MAX;
        if alarm.due > now {
            // The deadline has moved since: an ack came, say.
            if alarm.due < Nanos::MAX {
                alarm.wake = alarm.due;
                self.fabric.queue.push(alarm.due, EngineEvent::Wake(node));
            }
        } else if self.fabric.presence[node as usize].power == Power::Up {
            self.on_deadline(node);
        }
    }

    pub(super) fn on_packet(&mut self, packet: u32) {
        let (to, departed) = {
            let packet = self.fabric.packets.get(packet);
            (packet.to, packet.departed())
        };
        if !departed {
            self.refuse(packet, Refusal::Cut);
            return;
        }
        let presence = self.fabric.presence[to as usize];
        match presence.power {
            Power::Up if presence.takes_input() => self.feed_packet(packet),
            Power::Up | Power::Paused => {
                let (bytes, limit) =
                    (self.buffered_len(packet), self.scenario.network.receive_buffer);
                if !self.hosts[to as usize].backlog.push_packet(packet, bytes, limit) {
                    self.refuse(packet, Refusal::Full);
                } else if presence.slow {
                    self.work(to);
                }
            }
            Power::Off | Power::Down => self.refuse(packet, Refusal::Down),
        }
    }

    /// A datagram arrives and is not taken.
    pub(crate) fn refuse(&mut self, index: u32, why: Refusal) {
        let totals = &mut self.fabric.totals;
        match why {
            Refusal::Full => totals.datagrams_overflowed += 1,
            Refusal::Cut | Refusal::Down => totals.datagrams_unreachable += 1,
        }
        let packet = self.fabric.packets.get(index);
        let (serial, from, to) = (packet.serial, packet.from, packet.to);
        self.last_pings.iter_mut().for_each(|it| _ = it.take(serial));
        self.emit(to, &Fact::Dropped { serial, from, why });
        self.fabric.packets.release(index);
    }

    /// Hands a datagram to its receiver, borrowing the bytes where they lie.
    pub(crate) fn feed_packet(&mut self, index: u32) {
        self.fabric.totals.datagrams_delivered += 1;
        self.follow_ack(index);
        let packet = self.fabric.packets.get(index);
        let (to, from) = (packet.to, self.fabric.topology.addr(packet.from));
        let arrived = Arrived::Datagram {
            from: packet.from,
            serial: packet.serial,
            sent_at: packet.sent_at,
            damaged: packet.damaged,
            replayed: packet.replayed,
        };
        self.emit(to, &Fact::Input(arrived));
        let now = self.time_of_input(to);
        let input = Input::Datagram { from, bytes: &self.fabric.packets.get(index).bytes };
        self.observers.emit_io(to, Io::Input { now: now.as_nanos(), input: &input }, view!(self));
        if let Some(node) = self.nodes[to as usize].as_mut() {
            node.handle(input, &mut Cx { now, pool: &mut self.pool, out: &mut self.outbox });
        }
        self.fabric.packets.release(index);
        self.after_input(to, Source::Datagram(from));
    }

    pub(super) fn on_stream(&mut self, connection: u32, step: Step) {
        let delivery = self.streams.step(connection, step, &mut self.fabric);
        if let Some((node, id)) = self.streams.take_drained() {
            self.report_drained(connection, node, id);
        }
        let Some(delivery) = delivery else { return };
        let presence = self.fabric.presence[delivery.node as usize];
        if presence.is_up() && !presence.takes_input() {
            let node = delivery.node;
            self.hosts[node as usize].backlog.push(Waiting::Stream(delivery));
            self.work(node);
        } else {
            self.feed_stream(delivery);
        }
    }

    /// The line has taken all of a transfer. A process that does not run learns that when it runs again.
    fn report_drained(&mut self, connection: u32, node: NodeIndex, id: StreamId) {
        if !self.node(node).is_some_and(|it| it.messages().awaits_drain(id)) {
            return;
        }
        if self.fabric.presence(node).power == Power::Up {
            self.call(node, Control::Drained(id));
        } else {
            self.streams.repeat_drained(connection, &mut self.fabric);
        }
    }

    /// Hands progress on a stream to its node.
    pub(crate) fn feed_stream(&mut self, delivery: Delivery) {
        let Delivery { node, id, what } = delivery;
        let mut buffer = Vec::new();
        let event = match what {
            Delivered::Accepted(from) => StreamInput::Accepted { from },
            Delivered::Connected => {
                if self.node(node).is_some_and(|it| it.messages().receiver_on(id).is_some()) {
                    self.streams.mark_transfer(node, id);
                }
                StreamInput::Connected
            }
            Delivered::Data(bytes) => {
                buffer = bytes;
                StreamInput::Data(&buffer)
            }
            Delivered::Finished => StreamInput::Finished,
            Delivered::Failed(failure) => StreamInput::Failed(failure),
        };
        self.name_stream_peer(node, id);
        self.feed(node, Input::Stream { id, event });
        if buffer.capacity() > 0 {
            self.streams.recycle(buffer);
        }
    }

    /// Hands a control input to a running node, and leaves its outputs in the outbox. Returns whether the node runs.
    pub(crate) fn tell(&mut self, node: NodeIndex, control: Control<'_>) -> bool {
        let now = self.local_now(node);
        let Some(state) = &mut self.nodes[node as usize] else { return false };
        let mut cx = Cx { now, pool: &mut self.pool, out: &mut self.outbox };
        state.handle(Input::Control(control), &mut cx);
        true
    }

    /// Hands a command to its node.
    pub(crate) fn feed_command(&mut self, node: NodeIndex, op: u64, command: Command) {
        self.feed(node, Input::Command { op: OpId(op), command });
    }

    /// Hands any input to a node and carries out what it answers.
    pub(crate) fn feed(&mut self, node: NodeIndex, input: Input<'_>) {
        if self.observers.wants_facts && self.nodes[node as usize].is_some() {
            let arrived = match &input {
                Input::Timeout | Input::Control(_) => Arrived::Timeout,
                Input::Stream { id, .. } => Arrived::Stream { peer: self.streams.peer(node, *id) },
                Input::Command { op, .. } => Arrived::Command { op: op.0 },
                Input::Datagram { .. } => unreachable!("datagrams are fed where they lie"),
            };
            self.emit(node, &Fact::Input(arrived));
            if let Input::Command { op, command } = &input {
                self.emit(node, &Fact::Asked { op: op.0, command });
            }
        }
        let source = if let Input::Stream { id, .. } = &input
            && !self.evidence.is_empty()
            && let Some(peer) = self.streams.peer(node, *id)
        {
            Source::Stream(self.fabric.topology.addr(peer))
        } else {
            Source::Own
        };
        let now = self.time_of_input(node);
        self.describe_application(node);
        self.observers.emit_io(node, Io::Input { now: now.as_nanos(), input: &input }, view!(self));
        if let Some(state) = self.nodes[node as usize].as_mut() {
            state.handle(input, &mut Cx { now, pool: &mut self.pool, out: &mut self.outbox });
            self.after_input(node, source);
        }
    }
}
