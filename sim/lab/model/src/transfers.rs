//! docs/protocol.md, "Application messages": what a node sends on the connections that it dials, and when it gives up.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use uwasa_core::internal::frames::{Frame, Framing, LONG, SHORT, Welcome, cost};
use uwasa_core::io::StreamId;
use uwasa_core::time::{MILLISECOND, duration_nanos};
use uwasa_core::trace::MemberStatus;
use uwasa_core::wire::stream::StreamReader;
use uwasa_core::wire::swim::decode_ack;
use uwasa_sim_scenario::Nanos;

use super::messages::{self, Messaging, decode_greeting};
use super::process::Duty;
use super::step::Step;
use super::wire::Codec;
use super::{Stop, Verdict};

const CONNECTIONS_MAX: usize = 256;
/// From this number on, a member may have to wait for a slot.
const POOL_MIN: usize = 64;
const ATTEMPTS: u32 = 5;
const BUSY_PAUSE: Nanos = 100 * MILLISECOND;
/// A deadline may be kept this much later.
const TICK: Nanos = 5 * MILLISECOND;

const fn lane_of(payload: &[u8]) -> usize {
    if payload.len() <= 1_024 { SHORT } else { LONG }
}

#[derive(Default)]
struct Queue {
    /// Oldest first.
    payloads: VecDeque<Vec<u8>>,
    /// The connections that have ended since the receiver last took a message.
    failures: u32,
    /// When the queue began, or its last connection ended.
    idle_from: Nanos,
}

impl Queue {
    /// Whether this message may follow the `sent` ones of its lane. Short ones may also leave in datagrams, and so in any order.
    fn is_next(&self, payload: &[u8], sent: usize) -> bool {
        let mut lane = self.payloads.iter().filter(|it| lane_of(it) == lane_of(payload));
        if lane_of(payload) == SHORT {
            lane.clone().count() > sent && lane.any(|it| it == payload)
        } else {
            lane.nth(sent).is_some_and(|it| it == payload)
        }
    }

    fn remove(&mut self, payload: &[u8]) {
        let place = self.payloads.iter().position(|it| it == payload);
        place.into_iter().for_each(|it| _ = self.payloads.remove(it));
    }
}

#[derive(Default)]
struct Lane {
    limit: u64,
    begun: u64,
    taken: u64,
    /// The whole messages that are sent and have no receipt.
    sent: VecDeque<Vec<u8>>,
}

enum Phase {
    /// The node is to send its greeting.
    Dialed,
    Greeted(StreamReader),
    Open {
        sent: Framing,
        received: Framing,
        partial: (Vec<u8>, usize),
    },
}

struct Connection {
    to: String,
    phase: Phase,
    lanes: [Lane; 2],
}

#[derive(Default)]
pub(super) struct Transfers {
    queues: BTreeMap<String, Queue>,
    open: BTreeMap<StreamId, Connection>,
    /// The members whose messages have arrived while they were not alive. The node may know better addresses for them.
    pub(super) strangers: BTreeSet<String>,
}

impl Transfers {
    pub(super) fn has(&self, id: StreamId) -> bool {
        self.open.contains_key(&id)
    }

    pub(super) fn accept(&mut self, to: String, payload: Vec<u8>, now: Nanos) {
        let queue = self.queues.entry(to).or_default();
        if queue.payloads.is_empty() {
            queue.idle_from = now;
        }
        queue.payloads.push_back(payload);
    }

    /// A connection carries the oldest messages, and only what its receiver has granted.
    pub(super) fn check_sent(
        &mut self,
        id: StreamId,
        mut bytes: &[u8],
        codec: &Codec,
        step: &Step<'_>,
    ) -> Verdict {
        let Some(Connection { to, phase, lanes }) = self.open.get_mut(&id) else { return Ok(()) };
        let queue = &*self.queues.entry(to.clone()).or_default();
        if let Phase::Dialed = phase {
            let read = codec.read(&mut StreamReader::inbound(), bytes, true, step.config);
            let message = read.ok().flatten();
            let names = message.as_ref().and_then(decode_greeting);
            ensure!(names == Some([step.name(step.node.id()), to]), "does not greet {to} by name");
            *phase = Phase::Greeted(StreamReader::outbound());
            return Ok(());
        }
        let Phase::Open { sent, partial, .. } = phase else {
            return Err(Stop::broken(format!("sends frames to {to} without a welcome")));
        };
        let mut buffer = Vec::new();
        while !bytes.is_empty() {
            let frame = codec.read_frame(sent, &mut bytes, &mut buffer, true, step.config);
            let (lane, len) = match frame {
                Some(Frame::Short(payload)) => (SHORT, Some(payload.len())),
                Some(Frame::Begin { len, .. }) => (LONG, Some(len as usize)),
                Some(Frame::More(_)) => (LONG, None),
                Some(Frame::From(_) | Frame::Want { .. }) => continue,
                Some(Frame::Grant(_)) | None => {
                    return Err(Stop::broken(format!("sends {to} a frame that it cannot read")));
                }
            };
            lanes[lane].begun += len.map_or(0, cost);
            ensure!(lanes[lane].begun <= lanes[lane].limit, "sends {to} more than it has granted");
            if let Some(payload) = frame.and_then(|it| messages::assemble(&it, partial)) {
                let sent = &mut lanes[lane_of(&payload)].sent;
                ensure!(
                    queue.is_next(&payload, sent.len()),
                    "does not send {to} the oldest messages"
                );
                sent.push_back(payload);
            }
        }
        Ok(())
    }

    pub(super) fn on_data(
        &mut self,
        id: StreamId,
        mut bytes: &[u8],
        codec: &Codec,
        step: &Step<'_>,
    ) {
        let Some(Connection { to, phase, lanes }) = self.open.get_mut(&id) else { return };
        let (queue, mut buffer) = (self.queues.entry(to.clone()).or_default(), Vec::new());
        match phase {
            Phase::Greeted(reader) => {
                let reply = codec.read(reader, bytes, false, step.config).ok().flatten();
                let ack = reply.as_ref().and_then(|it| decode_ack(it.body()).ok());
                let Some(Welcome { token, grant }) =
                    ack.and_then(|it| Welcome::decode(it.payload?))
                else {
                    return;
                };
                *lanes = grant.limits.map(|limit| Lane { limit, ..Lane::default() });
                let (sent, received) = (Framing::of_sender(token), Framing::of_receiver(token));
                *phase = Phase::Open { sent, received, partial: Default::default() };
            }
            Phase::Open { received, .. } => {
                while let Some(Frame::Grant(grant)) =
                    codec.read_frame(received, &mut bytes, &mut buffer, false, step.config)
                {
                    for (index, lane) in lanes.iter_mut().enumerate() {
                        lane.limit = grant.limits[index];
                        while lane.taken < grant.taken[index]
                            && let Some(payload) = lane.sent.pop_front()
                        {
                            lane.taken += cost(payload.len());
                            queue.remove(&payload);
                            queue.failures = 0;
                        }
                    }
                }
            }
            Phase::Dialed => {}
        }
    }

    pub(super) fn on_closed(&mut self, id: StreamId, now: Nanos) {
        if let Some(queue) = self.open.remove(&id).and_then(|it| self.queues.get_mut(&it.to)) {
            (queue.failures, queue.idle_from) = (queue.failures + 1, now);
        }
    }

    /// Short messages that no connection can carry leave in datagrams.
    pub(super) fn follow_datagrams(&mut self, step: &mut Step<'_>) {
        for (to, queue) in &mut self.queues {
            let before = queue.payloads.len();
            queue
                .payloads
                .retain(|it| lane_of(it) == LONG || messages::take_sent(to, it, step).is_none());
            if queue.payloads.len() < before {
                queue.idle_from = step.now;
            }
        }
    }

    pub(super) fn duties(&self, duty: &mut Duty, step: &Step<'_>) {
        let pause = (duration_nanos(step.config.tcp_timeout) / 2).max(BUSY_PAUSE) + TICK;
        for (to, queue) in self.queues.iter().filter(|_| self.open.len() < POOL_MIN) {
            let is_listed =
                step.pool.find(to).is_some_and(|it| step.node.member_status(it).is_some());
            if !queue.payloads.is_empty() && is_listed && self.open.values().all(|it| it.to != *to)
            {
                duty.add(queue.idle_from + pause, "send its application's messages");
            }
        }
    }
}

impl Messaging<'_> {
    pub(super) fn status_of(&self, name: &str, step: &Step<'_>) -> Option<MemberStatus> {
        self.table.get(step.pool.find(name)?)?.status
    }

    /// Whether the messages for this member may go to this address.
    pub(super) fn is_route(&self, name: &str, to: SocketAddr, step: &Step<'_>) -> bool {
        let listed = step.pool.find(name).and_then(|it| step.node.member(it, step.pool));
        listed.is_some_and(|it| it.profile.socket_addr() == to)
            || listed.is_none_or(|it| it.status != MemberStatus::Alive)
                && self.transfers.strangers.contains(name)
    }

    pub(super) fn on_transfer_dial(
        &mut self,
        id: StreamId,
        name: &str,
        to: SocketAddr,
        step: &Step<'_>,
    ) -> Verdict {
        let is_route = self.is_route(name, to, step);
        let Transfers { queues, open, .. } = &mut *self.transfers;
        ensure!(
            is_route && queues.get(name).is_some_and(|it| !it.payloads.is_empty()),
            "dials {to} for {name}, although no message waits for a member there"
        );
        ensure!(open.values().all(|it| it.to != name), "has two connections to {name}");
        ensure!(open.len() < CONNECTIONS_MAX, "dials more than {CONNECTIONS_MAX} connections");
        open.insert(
            id,
            Connection { to: name.into(), phase: Phase::Dialed, lanes: Default::default() },
        );
        Ok(())
    }

    /// A node gives up messages only after its last attempt, when their receiver is no longer listed, or when it shuts down.
    pub(super) fn check_given_up(&mut self, step: &Step<'_>) -> Verdict {
        for (name, count, has_failed) in &step.outputs.given_up {
            let (status, transfers) = (self.status_of(name, step), &mut *self.transfers);
            let queue = transfers.queues.entry(name.to_string()).or_default();
            let is_alive = status == Some(MemberStatus::Alive);
            let attempts = if is_alive { ATTEMPTS } else { status.is_some().into() };
            ensure!(
                (*has_failed && queue.failures >= attempts
                    || status.is_none()
                    || step.node.deadline().is_none())
                    && *count <= queue.payloads.len(),
                "gives up {count} messages to {name} after {} failed attempts",
                queue.failures
            );
            if !has_failed {
                // It is all of them, or only a new one while the older ones wait for the event of the reap.
                queue.payloads.truncate(queue.payloads.len() - count);
                continue;
            }
            let has_short = queue.payloads.iter().any(|it| lane_of(it) == SHORT);
            if has_short && !is_alive && transfers.strangers.contains(&**name) {
                return Err(Stop::Undecided(
                    "short messages to a stranger that takes no connection",
                ));
            }
            let mut left = *count;
            queue.payloads.retain(|it| {
                let is_dropped = left > 0 && (!is_alive || lane_of(it) == LONG);
                left -= usize::from(is_dropped);
                !is_dropped
            });
            queue.failures = 0;
        }
        Ok(())
    }
}
