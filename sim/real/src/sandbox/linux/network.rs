//! A network namespace whose only way out is a TUN device.

use std::fs::File;
use std::net::Ipv4Addr;
use std::os::fd::AsFd as _;
use std::time::Duration;
use std::{fmt, io, thread};

use nix::net::if_::if_nametoindex;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use tun_rs::{DeviceBuilder, SyncDevice};

use super::netlink;

const DEVICE: &str = "eth0";
/// Packets that may wait for the router.
const QUEUE: u32 = 10_000;

/// The network namespace of one host.
#[derive(Debug)]
pub struct Network(File);

/// The other end of a host's TUN device. It carries IP packets, and never blocks.
pub struct Cable(SyncDevice);

impl fmt::Debug for Cable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cable").finish_non_exhaustive()
    }
}

impl Network {
    /// Creates a namespace with loopback and this address. Packets to all other addresses go into the cable.
    pub fn new(address: Ipv4Addr) -> io::Result<(Self, Cable)> {
        let create = move || {
            unshare(CloneFlags::CLONE_NEWNET)?;
            // With the largest MTU no datagram is fragmented. The route keeps TCP's segments at their usual size.
            let device = DeviceBuilder::new().name(DEVICE).ipv4(address, 32, None).mtu(u16::MAX);
            let device = device.build_sync()?;
            device.set_nonblocking(true)?;
            netlink::set_up(if_nametoindex("lo")?)?;
            let interface = if_nametoindex(DEVICE)?;
            netlink::set_queue_length(interface, QUEUE)?;
            netlink::add_default_route(interface)?;
            Ok((Self(File::open("/proc/thread-self/ns/net")?), Cable(device)))
        };
        // The caller's thread stays in its namespace.
        let thread = thread::Builder::new().spawn(create)?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// The sockets and processes that the calling thread creates from now on are in this namespace.
    pub fn enter(&self) -> io::Result<()> {
        Ok(setns(&self.0, CloneFlags::CLONE_NEWNET)?)
    }
}

impl Cable {
    /// Takes the next packet that the host has sent, and returns its length.
    pub fn receive(&self, buffer: &mut [u8]) -> Option<usize> {
        self.0.recv(buffer).ok()
    }

    /// Hands a packet to the host. One that its kernel refuses is lost.
    pub fn send(&self, packet: &[u8]) {
        let _lost = self.0.send(packet);
    }
}

/// Waits for packets on many cables. A cable is removed when it is dropped.
#[derive(Debug)]
pub struct Poller(Epoll);

impl Poller {
    /// A poller without cables.
    pub fn new() -> io::Result<Self> {
        Ok(Self(Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?))
    }

    /// Watches a cable, which [`Self::wait`] names by this token.
    pub fn add(&self, cable: &Cable, token: u32) -> io::Result<()> {
        Ok(self.0.add(cable.0.as_fd(), EpollEvent::new(EpollFlags::EPOLLIN, token.into()))?)
    }

    /// Returns the tokens of cables that have packets; none after the timeout or a signal.
    pub fn wait(&self, timeout: Duration) -> Vec<u32> {
        // The timeout of epoll counts milliseconds, which is longer than the latency of most scenarios.
        let mut own = [PollFd::new(self.0.0.as_fd(), PollFlags::POLLIN)];
        if ppoll(&mut own, Some(timeout.into()), None) != Ok(1) {
            return Vec::new();
        }
        let mut events = [EpollEvent::empty(); 64];
        let count = self.0.wait(&mut events, EpollTimeout::ZERO).unwrap_or(0);
        events[..count].iter().filter_map(|it| u32::try_from(it.data()).ok()).collect()
    }
}
