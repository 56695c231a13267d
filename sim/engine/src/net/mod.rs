//! The network below UDP and TCP: what happens to a datagram, and the state both transports share.
//!
//! Every draw is an integer draw from the sender's own stream, so the fate of one node's packets never depends on how
//! many packets another one sends.

mod backlog;
pub(crate) mod cells;
pub mod echo;
mod event;
mod fabric;
mod frames;
pub mod hazards;
mod link;
mod packets;
mod presence;
pub mod queue;
mod retransmit;
mod step;
pub mod streams;
pub mod topology;

pub use backlog::{Backlog, Waiting};
pub use event::EngineEvent;
pub use fabric::{Fabric, LOOPBACK_DELAY, Sending};
pub use link::{Fate, Uplinks, draw_delay, draw_fate, draw_latency};
pub use packets::{Packet, Packets, Posted};
pub use presence::{Power, Presence};
pub(crate) use retransmit::{CONNECT_RTO, DATA_RTO};
