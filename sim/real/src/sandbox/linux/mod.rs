//! The sandbox on Linux.

mod netlink;
mod network;
mod process;

pub use network::{Cable, Network, Poller};
pub use process::{is_ended_by, isolate, signal_group, spawn_group, thread_cpu_time};
