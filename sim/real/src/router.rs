//! Carries IP packets between the hosts, on a thread of its own.
//!
//! Datagrams go through the simulator's `Fabric`, and so suffer exactly what simulated ones do. TCP segments get the link's cuts,
//! loss and delay, and the kernels do the rest. All other packets are dropped.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::sandbox::{Cable, Poller, thread_cpu_time};
use etherparse::{NetSlice, PacketBuilder, SlicedPacket, TransportSlice};
use uwasa_core::time::{MILLISECOND, duration_nanos};
use uwasa_sim_engine::net::{EngineEvent, Fabric, Fate, Posted, draw_delay};
use uwasa_sim_engine::totals::Totals;
use uwasa_sim_engine::world::Setup;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use crate::journal::{Fact, Journal, lock};

/// The router wakes at least this often, to measure its lateness and to report the traffic.
const HEARTBEAT: Nanos = 10 * MILLISECOND;
/// Packets taken from one host before the next one has its turn.
const BURST: usize = 64;
/// Packets that are kept for an agent that starts.
const HELD_MAX: usize = 10_000;
/// The serial number of a stored TCP segment. Those of datagrams begin at 1.
const SEGMENT: u64 = 0;

#[derive(Default)]
struct Port {
    /// `None`: the machine is off.
    cable: Option<Cable>,
    /// While its agent starts, what arrives waits here, so that the runner misses none of its events.
    held: Option<Vec<Vec<u8>>>,
}

struct State {
    fabric: Fabric,
    ports: Vec<Port>,
    hosts: BTreeMap<IpAddr, NodeIndex>,
    /// When stored packets are due. The fabric's queue does not tell.
    wakes: BinaryHeap<Reverse<Nanos>>,
    /// When the last segment from one host to another arrives. Jitter must not reorder them.
    last_segments: BTreeMap<[NodeIndex; 2], Nanos>,
    /// Before time zero and after the end, packets pass at once and are not counted.
    is_measured: bool,
    is_stopped: bool,
    lateness: Nanos,
    unreported: (usize, u64),
}

/// What the router has measured.
pub(crate) struct Load {
    pub(crate) lateness: Nanos,
    /// As a share of one core.
    pub(crate) cpu: f64,
    pub(crate) totals: Totals,
}

pub(crate) struct Router {
    shared: Arc<(Mutex<State>, Poller)>,
    thread: Mutex<Option<JoinHandle<f64>>>,
}

impl Router {
    pub(crate) fn start(scenario: &Scenario, seed: u64, journal: Arc<Journal>) -> io::Result<Self> {
        let shared = Arc::new((Mutex::new(State::new(scenario, seed)), Poller::new()?));
        let own = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("router".into())
            .spawn(move || route(&own.0, &own.1, &journal))?;
        Ok(Self { shared, thread: Mutex::new(Some(thread)) })
    }

    pub(crate) fn plug(&self, host: NodeIndex, cable: Cable) -> io::Result<()> {
        let mut state = lock(&self.shared.0);
        self.shared.1.add(&cable, host)?;
        state.ports[host as usize].cable = Some(cable);
        Ok(())
    }

    /// The machine loses its power: nothing leaves or reaches it any more.
    pub(crate) fn unplug(&self, host: NodeIndex) {
        let mut state = lock(&self.shared.0);
        state.fabric.cut_line(host);
        let port = std::mem::take(&mut state.ports[host as usize]);
        drop(state);
        // The kernel takes tens of milliseconds to remove a device. If no thread starts, this one waits for that.
        let _dropped_here = std::thread::Builder::new().spawn(move || drop(port));
    }

    pub(crate) fn hold(&self, host: NodeIndex) {
        lock(&self.shared.0).ports[host as usize].held = Some(Vec::new());
    }

    pub(crate) fn release(&self, host: NodeIndex) {
        let port = &mut lock(&self.shared.0).ports[host as usize];
        port.held.take().into_iter().flatten().for_each(|packet| port.deliver(&packet));
    }

    pub(crate) fn with_fabric<T>(&self, call: impl FnOnce(&mut Fabric) -> T) -> T {
        call(&mut lock(&self.shared.0).fabric)
    }

    /// Begins or ends the time in which the scenario's network applies.
    pub(crate) fn measure(&self, is_measured: bool) {
        lock(&self.shared.0).is_measured = is_measured;
    }

    pub(crate) fn stop(&self) -> Load {
        lock(&self.shared.0).is_stopped = true;
        let joined = lock(&self.thread).take().map(JoinHandle::join).transpose();
        let cpu =
            joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).unwrap_or_default();
        let state = lock(&self.shared.0);
        Load { lateness: state.lateness, cpu, totals: state.fabric.totals.clone() }
    }
}

/// Returns the share of a core that it has used.
fn route(state: &Mutex<State>, poller: &Poller, journal: &Journal) -> f64 {
    let (began, mut buffer) = (Instant::now(), vec![0; usize::from(u16::MAX)]);
    let (now, mut wake, mut report_at) = (|| duration_nanos(began.elapsed()), 0, 0);
    loop {
        let ready = poller.wait(Duration::from_nanos(Nanos::saturating_sub(wake, now())));
        let mut state = lock(state);
        if state.is_stopped {
            return thread_cpu_time().as_secs_f64() / began.elapsed().as_secs_f64();
        }
        state.fabric.now = now();
        if state.is_measured {
            state.lateness = state.lateness.max(state.fabric.now.saturating_sub(wake));
        }
        for host in ready {
            for _ in 0..BURST {
                let cable = state.ports[host as usize].cable.as_ref();
                let Some(length) = cable.and_then(|it| it.receive(&mut buffer)) else { break };
                state.take(host, &buffer[..length]);
            }
        }
        state.deliver_due();
        if state.fabric.now >= report_at {
            report_at = state.fabric.now + HEARTBEAT;
            if let (bytes @ 1.., datagrams) = std::mem::take(&mut state.unreported) {
                journal.add(0, Fact::Traffic { bytes, datagrams });
            }
        }
        wake = state.wakes.peek().map_or(report_at, |it| it.0.min(report_at));
    }
}

impl Port {
    fn deliver(&mut self, packet: &[u8]) {
        match (&mut self.held, &self.cable) {
            (Some(held), _) => held.extend((held.len() < HELD_MAX).then(|| packet.to_vec())),
            (None, Some(cable)) => cable.send(packet),
            (None, None) => {}
        }
    }
}

impl State {
    fn new(scenario: &Scenario, seed: u64) -> Self {
        Self {
            fabric: Fabric::new(scenario, Setup::new(scenario, seed, 0).key),
            ports: scenario.nodes.iter().map(|_| Port::default()).collect(),
            hosts: scenario.nodes.iter().map(|it| it.addr.ip()).zip(0..).collect(),
            wakes: BinaryHeap::new(),
            last_segments: BTreeMap::new(),
            is_measured: false,
            is_stopped: false,
            lateness: 0,
            unreported: (0, 0),
        }
    }

    fn take(&mut self, from: NodeIndex, packet: &[u8]) {
        let Ok(SlicedPacket { net: Some(NetSlice::Ipv4(ip)), transport, .. }) =
            SlicedPacket::from_ip(packet)
        else {
            return;
        };
        let address = IpAddr::V4(ip.header().destination_addr());
        let Some(&to) = self.hosts.get(&address) else { return };
        if !self.is_measured {
            self.ports[to as usize].deliver(packet);
        } else if let Some(TransportSlice::Udp(udp)) = transport {
            self.send_datagram(
                from,
                SocketAddr::new(address, udp.destination_port()),
                udp.payload(),
            );
        } else if let Some(TransportSlice::Tcp(tcp)) = transport {
            self.unreported.0 += tcp.payload().len();
            self.fabric.totals.stream_bytes += tcp.payload().len() as u64;
            self.send_segment([from, to], packet);
        }
    }

    fn send_datagram(&mut self, from: NodeIndex, to: SocketAddr, payload: &[u8]) {
        self.unreported = (self.unreported.0 + payload.len(), self.unreported.1 + 1);
        let (fate, now) = (self.fabric.send_datagram(from, to, payload).fate, self.fabric.now);
        let departure = now + self.fabric.uplinks.backlog(from, now);
        if let Fate::Once(delay) | Fate::Twice(delay, _) = fate {
            self.wakes.push(Reverse(departure + delay));
        }
        if let Fate::Twice(_, delay) = fate {
            self.wakes.push(Reverse(departure + delay));
        }
    }

    fn send_segment(&mut self, [from, to]: [NodeIndex; 2], packet: &[u8]) {
        let Fabric { topology, uplinks, hazards, packets, queue, now, .. } = &mut self.fabric;
        let (link, burst) =
            (topology.link(from, to), topology.hazards(from, to).and_then(|it| it.burst));
        let mut is_lost = || {
            uplinks.rng(from).chance(link.loss_ppm)
                || burst.is_some_and(|it| hazards.is_lost(from, it))
        };
        if topology.is_stream_blocked(from, to) || link.stream_loss && is_lost() {
            return;
        }
        let departure = uplinks.depart(from, *now, packet.len());
        let last = self.last_segments.entry([from, to]).or_default();
        *last = (departure + draw_delay(&link, uplinks.rng(from))).max(*last);
        let stored = packets.store(
            (from, to),
            packet,
            Posted { serial: SEGMENT, sent_at: *now, departure },
            1,
        );
        queue.push(*last, EngineEvent::Packet(stored));
        self.wakes.push(Reverse(*last));
    }

    fn deliver_due(&mut self) {
        let Fabric { topology, packets, queue, now, totals, .. } = &mut self.fabric;
        while self.wakes.peek().is_some_and(|it| it.0 <= *now) {
            self.wakes.pop();
        }
        while let Some((_, EngineEvent::Packet(index))) = queue.pop_until(*now) {
            let packet = packets.get(index);
            let port = &mut self.ports[packet.to as usize];
            if packet.departed() && packet.serial == SEGMENT {
                port.deliver(&packet.bytes);
            } else if packet.departed() {
                totals.datagrams_delivered += 1;
                port.deliver(&datagram(
                    topology.addr(packet.from),
                    topology.addr(packet.to),
                    &packet.bytes,
                ));
            }
            packets.release(index);
        }
    }
}

/// The fabric may have damaged the payload, so the headers and the checksum are made anew.
fn datagram(from: SocketAddr, to: SocketAddr, payload: &[u8]) -> Vec<u8> {
    let (SocketAddr::V4(from), SocketAddr::V4(to)) = (from, to) else {
        unreachable!("the plan has only IPv4")
    };
    let mut packet = Vec::with_capacity(payload.len() + 28);
    let builder =
        PacketBuilder::ipv4(from.ip().octets(), to.ip().octets(), 64).udp(from.port(), to.port());
    builder.write(&mut packet, payload).expect("the payload came in one datagram");
    packet
}

#[cfg(test)]
mod tests {
    use uwasa_sim_scenario::Spec;

    use super::*;

    /// How many of a datagram and a segment from host1 have reached host2 after 4 ms, and after 6 ms.
    fn arrivals(fault: &str) -> [usize; 2] {
        let spec = Spec::of(&format!(
            "title = 't'\nnodes = 2\nduration = '9s'\nnetwork.latency = '5ms'\nfault = [{fault}]"
        ));
        let (scenario, mut segment) = (spec.root(), Vec::new());
        let mut state = State { is_measured: true, ..State::new(scenario, 1) };
        scenario.faults.iter().for_each(|it| state.fabric.impair(0, &it.kind, 2));
        state.ports[1].held = Some(Vec::new());
        let builder =
            PacketBuilder::ipv4([10, 0, 0, 1], [10, 0, 0, 2], 64).tcp(40_000, 7_946, 1, 1_000);
        builder.write(&mut segment, b"segment").expect("a packet");
        let sent = [datagram(scenario.nodes[0].addr, scenario.nodes[1].addr, b"datagram"), segment];
        sent.iter().for_each(|it| state.take(0, it));
        [4, 6].map(|millis| {
            state.fabric.now = millis * MILLISECOND;
            state.deliver_due();
            state.ports[1].held.iter().flatten().filter(|it| sent.contains(it)).count()
        })
    }

    #[test]
    fn packets_suffer_the_latency_and_the_faults_of_their_link() {
        assert_eq!(arrivals(""), [0, 2]);
        assert_eq!(arrivals("{ at = '1s', partition = [['host1'], ['host2']] }"), [0, 0]);
        assert_eq!(arrivals("{ at = '1s', cut = { from = 'host1', transport = 'tcp' } }"), [0, 1]);
        assert_eq!(
            arrivals("{ at = '1s', degrade = { loss = 1.0, stream_loss = false } }"),
            [0, 1]
        );
        assert_eq!(arrivals("{ at = '1s', degrade = { loss = 1.0, stream_loss = true } }"), [0, 0]);
    }
}
