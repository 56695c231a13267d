//! What happens to messages on the server port beyond TCP: their encoding, firewalls, and Raft frames
//! that are late or wait for a busy thread.

use std::collections::BTreeMap;

use bytes::Bytes;
use uwasa_consul_core::agent::{Input, LinkId};
use uwasa_consul_core::entry::ServerId;
use uwasa_consul_core::rpc::Message;
use uwasa_sim_engine::fact::ServerFact;
use uwasa_sim_scenario::{ActionKind, Nanos, NodeIndex};

use super::host::Task;
use super::{Cluster, Context, Event};

/// Delays spread over this many powers of two, so that short and long ones are equally likely.
const DELAY_OCTAVES: u64 = 8;

/// The Raft frames that are on their way outside their connections.
#[derive(Default)]
pub(super) struct LateFrames {
    frames: BTreeMap<u32, (ServerId, Bytes)>,
    sent: u32,
}

/// A message as its receiver decodes it.
pub(super) fn transcode(message: Message) -> Message {
    if matches!(message, Message::Raft(_)) {
        return message;
    }
    let mut frame = Vec::with_capacity(message.size());
    message.encode(&mut frame);
    let kind = frame[Message::HEADER_BYTES - 1];
    let decoded = Message::decode(kind, Bytes::from(frame).slice(Message::HEADER_BYTES..));
    decoded.expect("an agent's frame is well-formed").expect("its kind is known")
}

impl Cluster {
    pub(super) fn impair(&mut self, host: NodeIndex, action: u32, begins: bool) {
        let actions = &mut self.hosts[host as usize].impairments;
        actions.retain(|it| *it != action);
        actions.extend(begins.then_some(action));
        self.facts.emit(host, ServerFact::Impaired(begins));
        self.run_batch(host, action);
    }

    fn impairments(&self, host: NodeIndex) -> impl Iterator<Item = (u32, ActionKind)> {
        let actions = self.hosts.get(host as usize).into_iter().flat_map(|it| &it.impairments);
        actions.map(|action| (*action, self.plan.actions[*action as usize].kind))
    }

    pub(super) fn is_firewalled(&self, one: NodeIndex, other: NodeIndex) -> bool {
        let walls = |host| self.impairments(host).filter(|it| it.1 == ActionKind::Firewall);
        walls(one).ne(walls(other))
    }

    /// A busy Raft thread takes the inputs that wait for it.
    pub(super) fn run_batch(&mut self, host: NodeIndex, action: u32) {
        let ActionKind::BusyRaft(interval) = self.plan.actions[action as usize].kind else {
            return;
        };
        let stays_busy = self.hosts[host as usize].impairments.contains(&action);
        self.give(host, Task::Batch { stays_busy });
        if stays_busy {
            self.queue.push(self.facts.now.saturating_add(interval), Event::Batch { host, action });
        }
    }

    /// Returns whether a `delay_raft` has taken this frame out of its connection.
    pub(super) fn delay_frame(
        &mut self,
        (from, to): (NodeIndex, NodeIndex),
        link: LinkId,
        bytes: &Bytes,
        context: &mut Context<'_>,
    ) -> bool {
        let as_delay =
            |(_, kind)| if let ActionKind::DelayRaft(it) = kind { Some(it) } else { None };
        let Some(delay) = self.impairments(from).chain(self.impairments(to)).find_map(as_delay)
        else {
            return false;
        };
        let (life, sender) = (self.hosts[to as usize].life, &mut self.hosts[from as usize]);
        if !sender.rng.chance(delay.share) {
            return false;
        }
        let longest: Nanos = delay.longest >> sender.rng.below(DELAY_OCTAVES);
        let due = self.facts.now.saturating_add(1 + sender.rng.below(longest.max(1)));
        let (late, id) = (&mut self.late_frames, sender.agent().map_or(0, |it| it.hello().id));
        late.sent += 1;
        late.frames.insert(late.sent, (id, bytes.clone()));
        self.queue.push(due, Event::LateFrame { host: to, life, frame: late.sent });
        if delay.reconnect {
            self.close(from, link, context);
            self.give(from, Task::Input(Input::Closed(link)));
        }
        delay.reconnect || !delay.duplicate
    }

    pub(super) fn deliver_frame(&mut self, host: NodeIndex, life: u32, frame: u32) {
        let frame = self.late_frames.frames.remove(&frame);
        if let Some((from, bytes)) = frame.filter(|_| self.hosts[host as usize].life == life) {
            self.facts.emit(host, ServerFact::LateFrame);
            self.give(host, Task::LateFrame(from, bytes));
        }
    }
}
