//! Runs each member of foca on a host of turmoil.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;

use anyhow::{Result, anyhow};
use tokio::time::{Instant, sleep_until};
use turmoil::net::UdpSocket;

use crate::member::Member;
use crate::network::Network;
use crate::views::Views;
use crate::world::World;

const PORT: u16 = 7946;
/// The `max_packet_size` of foca's LAN settings.
const DATAGRAM_BYTES_MAX: usize = 1400;

pub struct Turmoil {
    sim: turmoil::Sim<'static>,
    hosts: u16,
}

impl Network for Turmoil {
    fn new(world: World, views: &Rc<RefCell<Views>>) -> Result<Self> {
        let mut sim = turmoil::Builder::new()
            .rng_seed(1)
            .simulation_duration(world.duration)
            .tick_duration(world.tick)
            .min_message_latency(world.tick)
            .max_message_latency(world.tick)
            // The default capacity could drop datagrams, and `sim` loses none.
            .udp_capacity(4096)
            .build();
        for index in 0..world.hosts {
            let views = views.clone();
            sim.host(address(index), move || run_host(index, world.hosts, views.clone()));
        }
        Ok(Self { sim, hosts: world.hosts })
    }

    fn set_cut(&mut self, is_cut: bool) {
        let change = if is_cut { turmoil::Sim::partition } else { turmoil::Sim::repair };
        for a in 0..self.hosts / 2 {
            for b in self.hosts / 2..self.hosts {
                change(&self.sim, address(a), address(b));
            }
        }
    }

    fn step(&mut self) -> Result<()> {
        self.sim.step().map(drop).map_err(|error| anyhow!("{error}"))
    }
}

/// Hosts have fixed addresses, so that no datagram pays for the lookup of a name.
fn address(index: u16) -> IpAddr {
    let [high, low] = index.to_be_bytes();
    Ipv4Addr::new(10, 1, high, low).into()
}

async fn run_host(index: u16, hosts: u16, views: Rc<RefCell<Views>>) -> turmoil::Result {
    let mut member = Member::new(index, hosts, views)?;
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let mut buffer = [0; DATAGRAM_BYTES_MAX];
    // One queue instead of a task for each timer, because foca needs its timers in order.
    let mut timers = BinaryHeap::new();
    loop {
        while let Some((to, datagram)) = member.next_datagram() {
            socket.send_to(&datagram, (address(to), PORT)).await?;
        }
        while let Some((delay, timer)) = member.next_timer() {
            timers.push(Reverse((Instant::now() + delay, timer)));
        }
        let next = timers.peek().map(|Reverse((at, _))| *at);
        tokio::select! {
            // A random choice of the branch would make runs differ.
            biased;
            received = socket.recv_from(&mut buffer) => member.receive(&buffer[..received?.0])?,
            () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {
                let Reverse((_, timer)) = timers.pop().expect("a timer is due");
                member.fire(timer)?;
            }
        }
    }
}
