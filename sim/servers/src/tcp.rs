//! The TCP connections between agents: ordered and lossless until they break.
//!
//! A lost segment delays all behind it. A cut holds segments back until it heals, and each end gives up by itself when it has
//! had no acknowledgement for [`USER_TIMEOUT`]. A paused process's kernel still accepts and acknowledges.

mod recovery;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use uwasa_consul_core::agent::{Input, LinkId};
use uwasa_consul_core::rpc::{Hello, Message};
use uwasa_core::rng::Rng;
use uwasa_core::time::{MILLISECOND, SECOND};
use uwasa_sim_engine::net::{Fabric, Power};
use uwasa_sim_engine::observer::{Protocol, Sent};
use uwasa_sim_engine::world::host::ProcessId;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use self::recovery::Recovery;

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
pub(super) const DIALLER: u8 = 0;
pub(super) const LISTENER: u8 = 1;

/// Something that is due on a link.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TcpEvent {
    /// A dial sends its SYN.
    Syn { link: u32, attempt: u8 },
    /// A dial has had its time.
    DialTimeout(u32),
    /// The oldest segment that this end has sent arrives.
    Arrival { link: u32, side: u8 },
    /// This end may have gone unacknowledged for too long.
    LinkTimeout { link: u32, side: u8 },
    /// This end may send a lost segment again.
    Retransmit { link: u32, side: u8 },
}

/// What a process can read from its sockets.
#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation per frame")]
pub(super) enum Readable {
    /// A peer has connected and greeted.
    Accept(u32, Box<Hello>),
    /// The [`Input::Connected`] of a link that it has dialled.
    Connected(LinkId, Box<Input>),
    /// Something has arrived at this end of a link; `None`: the link has ended.
    Receive(u32, u8, Option<Message>),
}

/// The hosts of one network.
pub(super) trait Hosts {
    fn rng(&mut self, host: NodeIndex) -> &mut Rng;
    /// The life of the agent's process, if one runs, and whether it is a server.
    fn process(&self, host: NodeIndex) -> Option<(u32, bool)>;
    /// Calls [`Tcp::handle`] at this time.
    fn plan(&mut self, at: Nanos, event: TcpEvent);
    fn deliver(&mut self, host: NodeIndex, readable: Readable);
}

/// All links of one network.
#[derive(Default)]
pub(super) struct Links {
    /// Boxed, so that the tree stays small and an insertion moves little.
    open: BTreeMap<u32, Box<Link>>,
    dialled: u32,
    /// The messages that the monitor has not counted yet.
    pub(super) sent: Vec<Sent>,
    /// Before a warm start, nothing takes time and nothing is lost.
    pub(super) is_instant: bool,
}

/// The links, with what they need in order to act.
pub(super) struct Tcp<'a, H> {
    pub(super) links: &'a mut Links,
    pub(super) fabric: &'a mut Fabric,
    pub(super) hosts: H,
}

#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation per frame")]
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
    /// A lost segment, and those behind it.
    recovery: Option<Recovery>,
    /// Segments that a cut holds back, with the time at which the first was sent.
    stalled: Vec<Segment>,
    stalled_since: Nanos,
    /// When it gives up; `None`: segments are acknowledged.
    gives_up: Option<Nanos>,
}

struct Link {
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

impl<H: Hosts> Tcp<'_, H> {
    pub(super) fn handle(&mut self, event: TcpEvent) {
        match event {
            TcpEvent::Syn { link, attempt } => self.send_syn(link, attempt),
            TcpEvent::DialTimeout(link) => self.time_out_dial(link),
            TcpEvent::Arrival { link, side } => self.arrive(link, side),
            TcpEvent::LinkTimeout { link, side } => self.time_out_link(link, side),
            TcpEvent::Retransmit { link, side } => self.retransmit(link, side),
        }
    }

    /// The process of `host` in this life dials. Returns the new link, of which it is the [`DIALLER`].
    pub(super) fn dial(
        &mut self,
        ProcessId { host, life }: ProcessId,
        id: LinkId,
        to: SocketAddr,
        greeting: Hello,
    ) -> u32 {
        self.links.dialled += 1;
        let (link, greeting) = (self.links.dialled, Some(Box::new(greeting)));
        let dialler = End { host, life, id: Some(id), is_open: true, ..End::default() };
        let (ends, now) = ([dialler, End::default()], self.fabric.now);
        let new = Link { ends, to, greeting, is_established: false, is_cut: false, active: now };
        self.links.open.insert(link, Box::new(new));
        self.hosts.plan(now + DIAL_TIMEOUT, TcpEvent::DialTimeout(link));
        self.send_syn(link, 0);
        link
    }

    fn send_syn(&mut self, link: u32, attempt: u8) {
        let Some(it) = self.links.open.get_mut(&link) else { return };
        let (from, fabric) = (it.ends[0].host, &mut *self.fabric);
        let to = fabric.topology.resolve(from, it.to).map(|destination| destination.node);
        let (rng, is_instant) = (self.hosts.rng(from), self.links.is_instant);
        let round_trip = to.filter(|to| is_path(fabric, from, *to)).and_then(|to| {
            if is_instant {
                return Some((to, fabric.now));
            }
            let there = fabric.carry((from, to), HEADER_BYTES, rng)?;
            Some((to, there + fabric.carry((to, from), HEADER_BYTES, rng)? - fabric.now))
        });
        let Some((to, answered)) = round_trip else {
            let again = TcpEvent::Syn { link, attempt: attempt + 1 };
            return self.hosts.plan(
                fabric.now + (SYN_RTO << attempt.saturating_sub(SYN_LINEAR_TIMEOUTS)),
                again,
            );
        };
        let listener = self.hosts.process(to).filter(|(_, is_server)| *is_server);
        it.is_established = true;
        it.ends[1] = End { host: to, is_open: listener.is_some(), ..End::default() };
        if let Some(((life, _), hello)) = listener.zip(it.greeting.clone()) {
            it.ends[1].life = life;
            let wait = answered - fabric.now;
            self.transmit(link, DIALLER, Segment::Hello(hello), wait);
        } else {
            it.ends[1].in_flight.push_back(Segment::End);
            self.hosts.plan(answered, TcpEvent::Arrival { link, side: LISTENER });
        }
    }

    fn time_out_dial(&mut self, link: u32) {
        if self.links.open.get(&link).is_some_and(|it| it.greeting.is_some()) {
            self.break_end(link, DIALLER);
        }
    }

    /// The listener's process has taken a connection whose end is open, and greets.
    pub(super) fn accept(&mut self, link: u32, id: LinkId, greeting: Hello) {
        if let Some(it) = self.links.open.get_mut(&link) {
            it.ends[usize::from(LISTENER)].id = Some(id);
        }
        self.transmit(link, LISTENER, Segment::Hello(Box::new(greeting)), 0);
    }

    /// Sends a message from an end that is open.
    pub(super) fn send(&mut self, link: u32, side: u8, message: Message) {
        let Some(host) = self.links.end(link, side).map(|end| end.host) else { return };
        let protocol =
            if matches!(message, Message::Raft(_)) { Protocol::Raft } else { Protocol::Rpc };
        let to = self.links.open.get(&link).map(|it| it.ends[usize::from(1 - side)].host);
        self.links.sent.push(Sent { host, to, protocol, bytes: message.size() });
        self.transmit(link, side, Segment::Data(message), 0);
    }

    /// Sends a segment from one end after `wait`, or holds it back while the path is cut.
    fn transmit(&mut self, link: u32, side: u8, segment: Segment, wait: Nanos) {
        let Some(it) = self.links.open.get_mut(&link) else { return };
        let (to, fabric) = (it.ends[usize::from(1 - side)].host, &mut *self.fabric);
        let (end, now) = (&mut it.ends[usize::from(side)], fabric.now);
        let bytes = match &segment {
            Segment::Data(message) => message.size(),
            Segment::Hello(_) | Segment::End => HEADER_BYTES,
        };
        let is_held = !end.stalled.is_empty() || (it.is_cut && !passes(fabric, end.host, to));
        if is_held || (end.host != to && fabric.topology.is_stream_blocked(end.host, to)) {
            if end.stalled.is_empty() {
                end.stalled_since = now;
                if it.is_cut && end.gives_up.is_some() {
                    // Unacknowledged data suspends the keepalive probes, and starts the timeout anew.
                    let at = now + FIRST_RTO + USER_TIMEOUT;
                    end.gives_up = Some(at);
                    self.hosts.plan(at, TcpEvent::LinkTimeout { link, side });
                }
            }
            return end.stalled.push(segment);
        }
        it.active = now;
        if self.links.is_instant {
            return self.schedule_arrival(link, side, segment, now);
        }
        let departure =
            if end.host == to { now } else { fabric.uplinks.depart_message(end.host, now, bytes) };
        let departure = departure.saturating_add(wait);
        if end.recovery.is_some() {
            return self.send_behind_loss(link, side, segment, departure);
        }
        let flight = fabric.draw_flight(end.host, to, self.hosts.rng(end.host));
        if flight.delay > USER_TIMEOUT && end.gives_up.is_none() {
            // No acknowledgement can come in time.
            end.gives_up = Some(now + USER_TIMEOUT);
            self.hosts.plan(now + USER_TIMEOUT, TcpEvent::LinkTimeout { link, side });
        }
        if flight.is_lost {
            let recovery = end.recovery.insert(Recovery::new(segment, departure, flight.delay));
            return self.hosts.plan(recovery.timer, TcpEvent::Retransmit { link, side });
        }
        self.schedule_arrival(link, side, segment, departure.saturating_add(flight.delay));
    }

    /// A segment reaches the other end at `arrival`, or with those before it.
    fn schedule_arrival(&mut self, link: u32, side: u8, segment: Segment, arrival: Nanos) {
        let Some(it) = self.links.open.get_mut(&link) else { return };
        let (end, now) = (&mut it.ends[usize::from(side)], self.fabric.now);
        end.last_arrival = end.last_arrival.max(arrival);
        let is_late_end = matches!(segment, Segment::End) && end.last_arrival > now + USER_TIMEOUT;
        end.in_flight.push_back(segment);
        self.hosts.plan(end.last_arrival, TcpEvent::Arrival { link, side });
        if is_late_end {
            // The other end's keepalive probes are reset or go unanswered, so it does not wait for the FIN.
            it.ends[usize::from(1 - side)].gives_up = Some(now + USER_TIMEOUT);
            self.hosts.plan(now + USER_TIMEOUT, TcpEvent::LinkTimeout { link, side: 1 - side });
        }
    }

    /// The oldest segment that `side` has sent reaches the other end.
    fn arrive(&mut self, link: u32, side: u8) {
        let Some(it) = self.links.open.get_mut(&link) else { return };
        let Some(segment) = it.ends[usize::from(side)].in_flight.pop_front() else { return };
        let side = 1 - side;
        let end = &mut it.ends[usize::from(side)];
        if !end.is_open {
            return;
        }
        let host = end.host;
        let readable = match (segment, end.id) {
            (Segment::Data(message), _) => Readable::Receive(link, side, Some(message)),
            (Segment::Hello(peer), None) => Readable::Accept(link, peer),
            (Segment::Hello(peer), Some(id)) => {
                let sent = it.greeting.take().unwrap_or_default();
                Readable::Connected(
                    id,
                    Box::new(Input::Connected { link: id, sent: *sent, peer: *peer }),
                )
            }
            (Segment::End, _) => {
                end.is_open = false;
                Readable::Receive(link, side, None)
            }
        };
        self.hosts.deliver(host, readable);
    }

    /// The socket of one end is closed. The other end notices when the path allows.
    pub(super) fn release(&mut self, link: u32, side: u8) {
        self.shut(link, side);
        if let Some(it) = self.links.open.get_mut(&link) {
            it.ends[usize::from(side)].id = None;
        }
        self.links.forget_if_unused(link);
    }

    fn shut(&mut self, link: u32, side: u8) {
        let Some(it) = self.links.open.get_mut(&link) else { return };
        let was_open = std::mem::take(&mut it.ends[usize::from(side)].is_open);
        if was_open && it.ends[usize::from(1 - side)].is_open {
            self.transmit(link, side, Segment::End, 0);
        }
    }

    /// The kernel gives up one end, and its process will find out.
    fn break_end(&mut self, link: u32, side: u8) {
        let end = self.links.open.get_mut(&link).map(|it| &mut it.ends[usize::from(side)]);
        let Some(end) = end.filter(|end| end.is_open) else { return };
        end.stalled.clear();
        end.in_flight.clear();
        end.recovery = None;
        let host = end.host;
        self.shut(link, side);
        self.hosts.deliver(host, Readable::Receive(link, side, None));
    }

    fn time_out_link(&mut self, link: u32, side: u8) {
        let end = self.links.open.get(&link).map(|it| &it.ends[usize::from(side)]);
        if end.is_some_and(|end| end.gives_up.is_some_and(|at| at <= self.fabric.now)) {
            self.break_end(link, side);
        }
    }

    /// Brings all links in line with the processes that have ended, and with the paths that were cut or healed.
    pub(super) fn follow_hosts(&mut self) {
        for link in self.links.open.keys().copied().collect::<Vec<_>>() {
            self.follow_path(link);
            for side in [DIALLER, LISTENER] {
                let Some(it) = self.links.open.get_mut(&link) else { break };
                let end = &mut it.ends[usize::from(side)];
                if !end.is_open && end.id.is_none() {
                    continue;
                }
                if self.hosts.process(end.host).is_none_or(|(life, _)| life != end.life) {
                    if self.fabric.presence(end.host).power == Power::Off {
                        end.stalled.clear();
                        end.recovery = None;
                    }
                    self.release(link, side);
                }
            }
        }
    }

    fn follow_path(&mut self, link: u32) {
        let Some(it) = self.links.open.get_mut(&link).filter(|it| it.is_established) else {
            return;
        };
        let (is_cut, now) =
            (!is_path(self.fabric, it.ends[0].host, it.ends[1].host), self.fabric.now);
        if std::mem::replace(&mut it.is_cut, is_cut) == is_cut {
            return;
        }
        // An idle link was last acknowledged at its last keepalive probe.
        let acknowledged = now - now.saturating_sub(it.active) % KEEPALIVE_IDLE;
        let mut held = Vec::new();
        for (side, end) in (0..).zip(&mut it.ends) {
            end.gives_up = is_cut.then_some(acknowledged + USER_TIMEOUT);
            if let Some(at) = end.gives_up {
                self.hosts.plan(at, TcpEvent::LinkTimeout { link, side });
            } else {
                let wait = next_retransmission(now.saturating_sub(end.stalled_since));
                held.extend(end.stalled.drain(..).map(|segment| (side, segment, wait)));
            }
        }
        for (side, segment, wait) in held {
            self.transmit(link, side, segment, wait);
        }
    }
}

impl Links {
    fn end(&self, link: u32, side: u8) -> Option<&End> {
        Some(&self.open.get(&link)?.ends[usize::from(side)])
    }

    pub(super) fn is_open(&self, link: u32, side: u8) -> bool {
        self.end(link, side).is_some_and(|end| end.is_open)
    }

    /// Whether the dialler has the greeting of the listener.
    pub(super) fn is_greeted(&self, link: u32) -> bool {
        self.open.get(&link).is_some_and(|it| it.greeting.is_none())
    }

    pub(super) fn dialled_address(&self, link: u32) -> Option<SocketAddr> {
        self.open.get(&link).map(|it| it.to)
    }

    /// The agent's name for this end.
    pub(super) fn id(&self, link: u32, side: u8) -> Option<LinkId> {
        self.end(link, side)?.id
    }

    /// The host at the other end of one that is open, and whether a message that is sent now gets there.
    pub(super) fn peer(&self, link: u32, side: u8, fabric: &Fabric) -> Option<(NodeIndex, bool)> {
        let (it, end) = (self.open.get(&link)?, self.end(link, side).filter(|end| end.is_open)?);
        let to = it.ends[usize::from(1 - side)].host;
        Some((to, !it.is_cut || passes(fabric, end.host, to)))
    }

    /// A process has read the end of a link. Returns the name that its agent had for it.
    pub(super) fn finish(&mut self, link: u32, side: u8) -> Option<LinkId> {
        let id = self.open.get_mut(&link)?.ends[usize::from(side)].id.take();
        self.forget_if_unused(link);
        id
    }

    fn forget_if_unused(&mut self, link: u32) {
        let is_unused = |end: &End| !end.is_open && end.id.is_none();
        if self.open.get(&link).is_some_and(|it| it.ends.iter().all(is_unused)) {
            self.open.remove(&link);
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
