//! The TCP connections between agents: ordered and lossless until they break.
//!
//! A lost segment delays all behind it. A cut holds segments back until it heals, and each end gives up by itself when it has
//! had no acknowledgement for [`USER_TIMEOUT`]. A paused process's kernel still accepts and acknowledges.

use std::collections::VecDeque;
use std::net::SocketAddr;

use uwasa_catalog::agent::{Input, LinkId};
use uwasa_catalog::replica;
use uwasa_catalog::rpc::{Hello, Message};
use uwasa_core::time::Instant;

use super::host::Task;
use super::{Around, Cluster, Event, MILLISECOND, SECOND};
use crate::fact::ServerFact;
use crate::net::{Fabric, Power};
use crate::scenario::{Nanos, NodeIndex};

/// The socket options of `consul`.
const DIAL_TIMEOUT: Nanos = 5 * SECOND;
const KEEPALIVE_IDLE: Nanos = 2 * SECOND;
const USER_TIMEOUT: Nanos = 4 * SECOND;
/// Linux's first retransmission timeouts, which double each time.
const SYN_RTO: Nanos = SECOND;
const DATA_RTO: Nanos = 200 * MILLISECOND;
/// Since Linux 6.5, so many SYN timeouts pass before they begin to double.
const SYN_LINEAR_TIMEOUTS: u8 = 4;
/// Linux counts the user timeout from the first retransmission timeout, which follows a tail loss probe.
const FIRST_RTO: Nanos = 440 * MILLISECOND;
const HEADER_BYTES: usize = 64;

/// The sides of a link.
const DIALLER: u8 = 0;
const LISTENER: u8 = 1;

enum Segment {
    Hello(Box<Hello>),
    Data(Message),
    /// A FIN or RST.
    End,
}

/// One end of a link, with what it has sent.
#[derive(Default)]
struct End {
    host: NodeIndex,
    /// The life of the process that has the socket.
    life: u32,
    /// The agent's name for it; on the listener, set when it accepts.
    id: Option<LinkId>,
    is_open: bool,
    in_flight: VecDeque<Segment>,
    last_arrival: Nanos,
    /// Segments that a cut holds back, with the time at which the first was sent.
    stalled: Vec<Segment>,
    stalled_since: Nanos,
    /// When it gives up; `None`: segments are acknowledged.
    gives_up: Option<Nanos>,
}

pub(super) struct Link {
    ends: [End; 2],
    to: SocketAddr,
    /// The dialler's greeting, until the listener's arrives.
    greeting: Option<Box<Hello>>,
    is_established: bool,
    is_cut: bool,
    /// When a segment was last sent.
    active: Nanos,
}

fn passes(fabric: &Fabric, from: NodeIndex, to: NodeIndex) -> bool {
    let is_on = |node| fabric.presence(node).power != Power::Off;
    is_on(from) && is_on(to) && (from == to || !fabric.topology.is_stream_blocked(from, to))
}

/// Whether TCP works between two hosts.
pub(super) fn is_path(fabric: &Fabric, one: NodeIndex, other: NodeIndex) -> bool {
    passes(fabric, one, other) && passes(fabric, other, one)
}

impl Cluster {
    pub(super) fn dial(
        &mut self,
        host: NodeIndex,
        id: LinkId,
        to: SocketAddr,
        around: &mut Around<'_>,
    ) {
        self.links_dialled += 1;
        let (link, life) = (self.links_dialled, self.hosts[host as usize].life);
        let Some(process) = self.process(host) else { return };
        process.links.insert(id, (link, DIALLER));
        let greeting = Some(Box::new(process.agent.hello().clone()));
        let dialler = End { host, life, id: Some(id), is_open: true, ..End::default() };
        let (ends, now) = ([dialler, End::default()], around.fabric.now);
        let new = Link { ends, to, greeting, is_established: false, is_cut: false, active: now };
        self.links.insert(link, new);
        self.queue.push(now + DIAL_TIMEOUT, Event::DialTimeout(link));
        self.send_syn(link, 0, around);
    }

    pub(super) fn send_syn(&mut self, link: u32, attempt: u8, around: &mut Around<'_>) {
        let Some(it) = self.links.get_mut(&link) else { return };
        let (from, fabric) = (it.ends[0].host, &mut *around.fabric);
        let to = fabric.topology.resolve(from, it.to).map(|destination| destination.node);
        let rng = &mut self.hosts[from as usize].rng;
        let round_trip = to.filter(|to| is_path(fabric, from, *to)).and_then(|to| {
            let there = fabric.carry((from, to), HEADER_BYTES, rng)?;
            Some((to, there + fabric.carry((to, from), HEADER_BYTES, rng)? - fabric.now))
        });
        let Some((to, answered)) = round_trip else {
            let again = Event::Syn { link, attempt: attempt + 1 };
            return self.queue.push(
                fabric.now + (SYN_RTO << attempt.saturating_sub(SYN_LINEAR_TIMEOUTS)),
                again,
            );
        };
        let listener = self.hosts.get(to as usize).filter(|host| host.server().is_some());
        it.is_established = true;
        it.ends[1] = End { host: to, is_open: listener.is_some(), ..End::default() };
        if let Some((listener, hello)) = listener.zip(it.greeting.clone()) {
            it.ends[1].life = listener.life;
            self.transmit(link, DIALLER, Segment::Hello(hello), answered - fabric.now, around);
        } else {
            it.ends[1].in_flight.push_back(Segment::End);
            self.queue.push(answered, Event::Arrival { link, side: LISTENER });
        }
    }

    pub(super) fn time_out_dial(&mut self, link: u32, around: &mut Around<'_>) {
        if self.links.get(&link).is_some_and(|it| it.greeting.is_some()) {
            self.break_end(link, DIALLER, around);
        }
    }

    /// The listener's process takes a connection.
    pub(super) fn accept(
        &mut self,
        host: NodeIndex,
        link: u32,
        peer: Hello,
        around: &mut Around<'_>,
    ) {
        let end = self.links.get_mut(&link).map(|it| &mut it.ends[1]).filter(|end| end.is_open);
        let Some((end, process)) = end.zip(self.hosts[host as usize].process.as_mut()) else {
            return;
        };
        let sent = process.agent.hello().clone();
        let id = process.agent.accept(&sent, peer, around.local(host));
        end.id = Some(id);
        process.links.insert(id, (link, LISTENER));
        self.transmit(link, LISTENER, Segment::Hello(Box::new(sent)), 0, around);
    }

    pub(super) fn send(
        &mut self,
        host: NodeIndex,
        id: LinkId,
        message: Message,
        around: &mut Around<'_>,
    ) {
        let Some(&(link, side)) = self.process(host).and_then(|it| it.links.get(&id)) else {
            return;
        };
        let Some(it) = self.links.get(&link).filter(|it| it.ends[usize::from(side)].is_open) else {
            return;
        };
        let (to, now) = (it.ends[usize::from(1 - side)].host, around.fabric.now);
        if let Message::Raft(bytes) = &message {
            around.digest.add_server(now, host, to.into(), bytes);
            if let Some(vote) = replica::vote_in(bytes) {
                let arrives = !it.is_cut || passes(around.fabric, host, to);
                self.facts.tell(host, ServerFact::Votes { to, vote, arrives });
            }
        } else {
            around.digest.add_server(now, host, to.into(), &(message.size() as u64).to_le_bytes());
        }
        self.transmit(link, side, Segment::Data(message), 0, around);
    }

    /// Sends a segment from one end after `wait`, or holds it back while the path is cut.
    fn transmit(
        &mut self,
        link: u32,
        side: u8,
        segment: Segment,
        wait: Nanos,
        around: &mut Around<'_>,
    ) {
        let Some(it) = self.links.get_mut(&link) else { return };
        let (to, fabric) = (it.ends[usize::from(1 - side)].host, &mut *around.fabric);
        let (end, now) = (&mut it.ends[usize::from(side)], fabric.now);
        let bytes = match &segment {
            Segment::Data(message) => message.size(),
            Segment::Hello(_) | Segment::End => HEADER_BYTES,
        };
        let departure = fabric.uplinks.depart(end.host, now, 0);
        let is_held = !end.stalled.is_empty() || (it.is_cut && !passes(fabric, end.host, to));
        let rng = &mut self.hosts[end.host as usize].rng;
        let arrival = if is_held { None } else { fabric.carry((end.host, to), bytes, rng) };
        let Some(arrival) = arrival else {
            if end.stalled.is_empty() {
                end.stalled_since = now;
                if it.is_cut && end.gives_up.is_some() {
                    // Unacknowledged data suspends the keepalive probes, and starts the timeout anew.
                    let at = now + FIRST_RTO + USER_TIMEOUT;
                    end.gives_up = Some(at);
                    self.queue.push(at, Event::LinkTimeout { link, side });
                }
            }
            return end.stalled.push(segment);
        };
        it.active = now;
        if arrival.saturating_sub(departure) > USER_TIMEOUT && end.gives_up.is_none() {
            // Every retransmission within the timeout is lost too.
            end.gives_up = Some(now + USER_TIMEOUT);
            self.queue.push(now + USER_TIMEOUT, Event::LinkTimeout { link, side });
        }
        end.last_arrival = end.last_arrival.max(arrival.saturating_add(wait));
        let is_late_end = matches!(segment, Segment::End) && end.last_arrival > now + USER_TIMEOUT;
        end.in_flight.push_back(segment);
        self.queue.push(end.last_arrival, Event::Arrival { link, side });
        if is_late_end {
            // The other end's keepalive probes are reset or go unanswered, so it does not wait for the FIN.
            it.ends[usize::from(1 - side)].gives_up = Some(now + USER_TIMEOUT);
            self.queue.push(now + USER_TIMEOUT, Event::LinkTimeout { link, side: 1 - side });
        }
    }

    /// The oldest segment that `side` has sent reaches the other end.
    pub(super) fn arrive(&mut self, link: u32, side: u8) {
        let Some(it) = self.links.get_mut(&link) else { return };
        let Some(segment) = it.ends[usize::from(side)].in_flight.pop_front() else { return };
        let side = 1 - side;
        let end = &mut it.ends[usize::from(side)];
        if !end.is_open {
            return;
        }
        let host = end.host;
        let task = match (segment, end.id) {
            (Segment::Data(message), _) => Task::Receive(link, side, Some(message)),
            (Segment::Hello(peer), None) => Task::Accept(link, peer),
            (Segment::Hello(peer), Some(id)) => {
                let sent = it.greeting.take().unwrap_or_default();
                Task::Input(Input::Connected { link: id, sent: *sent, peer: *peer })
            }
            (Segment::End, _) => {
                end.is_open = false;
                Task::Receive(link, side, None)
            }
        };
        self.give(host, task);
    }

    /// A process reads a message, or the end of the link.
    pub(super) fn receive(
        &mut self,
        host: NodeIndex,
        (link, side): (u32, u8),
        message: Option<Message>,
        now: Instant,
    ) {
        let Some(it) = self.links.get_mut(&link) else { return };
        let end = &mut it.ends[usize::from(side)];
        let Some(process) = &mut self.hosts[host as usize].process else { return };
        match (message, end.id) {
            (Some(message), Some(id)) => process.agent.handle(Input::Message(id, message), now),
            (Some(_), None) => {}
            (None, _) => {
                if let Some(id) = end.id.take() {
                    process.links.remove(&id);
                    process.agent.handle(Input::Closed(id), now);
                }
                self.forget_if_unused(link);
            }
        }
    }

    /// An agent closes a link.
    pub(super) fn close(&mut self, host: NodeIndex, id: LinkId, around: &mut Around<'_>) {
        if let Some((link, side)) = self.process(host).and_then(|it| it.links.remove(&id)) {
            self.release(link, side, around);
        }
    }

    /// The socket of one end is gone. The other end hears so when the path allows.
    fn release(&mut self, link: u32, side: u8, around: &mut Around<'_>) {
        self.shut(link, side, around);
        if let Some(it) = self.links.get_mut(&link) {
            it.ends[usize::from(side)].id = None;
        }
        self.forget_if_unused(link);
    }

    fn shut(&mut self, link: u32, side: u8, around: &mut Around<'_>) {
        let Some(it) = self.links.get_mut(&link) else { return };
        let was_open = std::mem::take(&mut it.ends[usize::from(side)].is_open);
        if was_open && it.ends[usize::from(1 - side)].is_open {
            self.transmit(link, side, Segment::End, 0, around);
        }
    }

    /// The kernel gives up one end, and its process will find out.
    fn break_end(&mut self, link: u32, side: u8, around: &mut Around<'_>) {
        let end = self.links.get_mut(&link).map(|it| &mut it.ends[usize::from(side)]);
        let Some(end) = end.filter(|end| end.is_open) else { return };
        end.stalled.clear();
        end.in_flight.clear();
        let host = end.host;
        self.shut(link, side, around);
        self.give(host, Task::Receive(link, side, None));
    }

    pub(super) fn time_out_link(&mut self, link: u32, side: u8, around: &mut Around<'_>) {
        let end = self.links.get(&link).map(|it| &it.ends[usize::from(side)]);
        if end.is_some_and(|end| end.gives_up == Some(around.fabric.now)) {
            self.break_end(link, side, around);
        }
    }

    fn forget_if_unused(&mut self, link: u32) {
        let is_unused = |end: &End| !end.is_open && end.id.is_none();
        if self.links.get(&link).is_some_and(|it| it.ends.iter().all(is_unused)) {
            self.links.remove(&link);
        }
    }

    /// Brings all links in line with the processes that have ended, and with the paths that were cut or healed.
    pub(super) fn follow_links(&mut self, around: &mut Around<'_>) {
        for link in self.links.keys().copied().collect::<Vec<_>>() {
            self.follow_path(link, around);
            for side in [DIALLER, LISTENER] {
                let Some(it) = self.links.get_mut(&link) else { break };
                let end = &mut it.ends[usize::from(side)];
                if !end.is_open && end.id.is_none() {
                    continue;
                }
                let host = &self.hosts[end.host as usize];
                if host.process.is_none() || host.life != end.life {
                    if around.fabric.presence(end.host).power == Power::Off {
                        end.stalled.clear();
                    }
                    self.release(link, side, around);
                }
            }
        }
    }

    fn follow_path(&mut self, link: u32, around: &mut Around<'_>) {
        let Some(it) = self.links.get_mut(&link).filter(|it| it.is_established) else { return };
        let (is_cut, now) =
            (!is_path(around.fabric, it.ends[0].host, it.ends[1].host), around.fabric.now);
        if std::mem::replace(&mut it.is_cut, is_cut) == is_cut {
            return;
        }
        // An idle link was last acknowledged at its last keepalive probe.
        let acknowledged = now - now.saturating_sub(it.active) % KEEPALIVE_IDLE;
        let mut held = Vec::new();
        for (side, end) in (0..).zip(&mut it.ends) {
            end.gives_up = is_cut.then_some(acknowledged + USER_TIMEOUT);
            if let Some(at) = end.gives_up {
                self.queue.push(at, Event::LinkTimeout { link, side });
            } else {
                let wait = next_retransmission(now.saturating_sub(end.stalled_since));
                held.extend(end.stalled.drain(..).map(|segment| (side, segment, wait)));
            }
        }
        for (side, segment, wait) in held {
            self.transmit(link, side, segment, wait, around);
        }
    }
}

/// How long until a segment is sent again that was first sent `age` ago. Keepalive probes bound the wait.
fn next_retransmission(age: Nanos) -> Nanos {
    let mut times =
        (1..).map(|tries| DATA_RTO * ((1 << tries) - 1)).take_while(|at| *at < USER_TIMEOUT);
    times.find(|at| *at >= age).map_or(DATA_RTO, |at| at - age)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retransmissions_back_off() {
        let waits = [0, 200, 201, 1_500, 3_500].map(|age| next_retransmission(age * MILLISECOND));
        assert_eq!(waits.map(|wait| wait / MILLISECOND), [200, 0, 399, 1_500, 200]);
    }
}
