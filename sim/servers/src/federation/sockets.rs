//! The links between servers of different datacenters, on the network of the WAN pool.

use std::collections::BTreeMap;

use uwasa_consul_core::agent::{Input, LinkId};
use uwasa_core::rng::Rng;
use uwasa_sim_engine::world::host::ProcessId;
use uwasa_sim_engine::world::workload::OperationKind;
use uwasa_sim_scenario::{Nanos, NodeIndex};

use super::super::cluster::gateway::{Inbound, Outbound};
use super::super::queue::Queue;
use super::super::tcp::{DIALLER, Hosts, LISTENER, Links, Readable, Tcp, TcpEvent};
use super::Federation;
use super::pool::Seat;

pub(super) struct Sockets {
    links: Links,
    queue: Queue<TcpEvent>,
    /// The link and the side behind each id of a server, by its index in the pool and its life.
    ids: BTreeMap<(NodeIndex, u32, LinkId), (u32, u8)>,
    readable: Vec<(NodeIndex, Readable)>,
}

impl Sockets {
    pub(super) fn new() -> Self {
        Self {
            links: Links::default(),
            queue: Queue::new(),
            ids: BTreeMap::new(),
            readable: Vec::new(),
        }
    }
}

struct Wan<'a> {
    seats: &'a mut [Seat],
    queue: &'a mut Queue<TcpEvent>,
    readable: &'a mut Vec<(NodeIndex, Readable)>,
}

impl Hosts for Wan<'_> {
    fn rng(&mut self, host: NodeIndex) -> &mut Rng {
        &mut self.seats[host as usize].rng
    }

    fn process(&self, host: NodeIndex) -> Option<(u32, bool)> {
        Some((self.seats[host as usize].life()?, true))
    }

    fn plan(&mut self, at: Nanos, event: TcpEvent) {
        self.queue.push(at, event);
    }

    fn deliver(&mut self, host: NodeIndex, readable: Readable) {
        self.readable.push((host, readable));
    }
}

impl Federation<'_> {
    fn tcp(&mut self) -> Tcp<'_, Wan<'_>> {
        let Sockets { links, queue, readable, .. } = &mut self.sockets;
        Tcp {
            links,
            fabric: &mut self.wan.fabric,
            hosts: Wan { seats: &mut self.seats, queue, readable },
        }
    }

    /// Brings the links in line with the processes and the faults.
    pub(super) fn follow_paths(&mut self) {
        self.tcp().follow_hosts();
        self.sockets
            .ids
            .retain(|(node, life, _), _| self.seats[*node as usize].life() == Some(*life));
    }

    pub(super) fn carry_traffic(&mut self) {
        while self.sockets.queue.next() <= self.wan.now() {
            if let Some(event) = self.sockets.queue.pop() {
                self.tcp().handle(event);
            }
        }
        for (node, readable) in std::mem::take(&mut self.sockets.readable) {
            self.deliver(node, readable);
        }
        for datacenter in 0..self.datacenters.len() {
            let outbound =
                self.datacenters[datacenter].gateway().map(|it| std::mem::take(&mut it.outbound));
            for (ProcessId { host, life }, outbound) in outbound.unwrap_or_default() {
                let node = self.first_seats[datacenter] + host;
                // What a process sent in the tick in which it ended is lost with it.
                if self.seats[node as usize].life() == Some(life) {
                    self.carry_out(ProcessId { host: node, life }, outbound);
                }
            }
        }
    }

    fn carry_out(&mut self, ProcessId { host: node, life }: ProcessId, outbound: Outbound) {
        match outbound {
            Outbound::Dial(id, to, greeting) => {
                let link = self.tcp().dial(ProcessId { host: node, life }, id, to, *greeting);
                self.sockets.ids.insert((node, life, id), (link, DIALLER));
            }
            Outbound::Accepted(link, id, greeting)
                if self.sockets.links.is_open(link, LISTENER) =>
            {
                self.sockets.ids.insert((node, life, id), (link, LISTENER));
                self.tcp().accept(link, id, *greeting);
            }
            Outbound::Accepted(_, id, _) => self.pass_in(node, Inbound::closed(id)),
            Outbound::Send(id, message) => {
                let Some(&(link, side)) = self.sockets.ids.get(&(node, life, id)) else { return };
                let Some((to, _)) = self.sockets.links.peer(link, side, &self.wan.fabric) else {
                    return;
                };
                let size = (message.size() as u64).to_le_bytes();
                self.wan.digest.add_server(self.wan.fabric.now, node, to.into(), &size);
                self.tcp().send(link, side, message);
                for sent in self.sockets.links.sent.drain(..) {
                    self.wan.observers.monitor.count_bytes(self.wan.fabric.now, sent);
                }
            }
            Outbound::Close(id) => {
                if let Some((link, side)) = self.sockets.ids.remove(&(node, life, id)) {
                    self.tcp().release(link, side);
                }
            }
            Outbound::Join(to) => self.join(node, to),
            Outbound::Leave => self.wan.leave_gossip(node, OperationKind::Unattended),
        }
    }

    fn deliver(&mut self, node: NodeIndex, readable: Readable) {
        if let Readable::Receive(link, side, Some(_)) = readable
            && let Some((sender, _)) = self.sockets.links.peer(link, side, &self.wan.fabric)
        {
            self.observe_arrival(node, sender);
        }
        let Sockets { links, ids, .. } = &mut self.sockets;
        let inbound = match readable {
            Readable::Accept(link, peer) => Some(Inbound::Accept(link, peer)),
            Readable::Connected(id, input) => Some(Inbound::Link(id, input)),
            Readable::Receive(link, side, Some(message)) => links
                .id(link, side)
                .map(|id| Inbound::Link(id, Box::new(Input::Message(id, message)))),
            Readable::Receive(link, side, None) => links.finish(link, side).map(|id| {
                ids.remove(&(node, self.seats[node as usize].seen.life, id));
                Inbound::closed(id)
            }),
        };
        if let Some(inbound) = inbound {
            self.pass_in(node, inbound);
        }
    }

    fn pass_in(&mut self, node: NodeIndex, inbound: Inbound) {
        let seat = &self.seats[node as usize];
        self.datacenters[seat.datacenter]
            .pass_in(ProcessId { host: seat.host, life: seat.seen.life }, inbound);
    }
}
