//! Sans-IO gossip core of Uwasa: memberlist's SWIM with Lifeguard, and the Serf layer over it, as one state machine.
//!
//! A cluster member is a value: [`node::Node`]. Hand it one [`io::Input`] and the time; it changes itself and pushes
//! effects into an [`io::Outbox`] you own. It has no socket, thread, clock, logger or global, so an agent can feed one
//! from real sockets and a simulator ten thousand from a virtual network.
//!
//! The run loop of a driver:
//!
//! 1. call [`node::Node::handle`] with one input,
//! 2. pop every effect from the outbox and carry it out,
//! 3. read [`node::Node::deadline`] and wait until then or for the next input.
//!
//! ```
//! use std::sync::Arc;
//! use uwasa_core::command::Command;
//! use uwasa_core::config::{Identity, Options};
//! use uwasa_core::event::Event;
//! use uwasa_core::io::{Cx, Input, OpId, Outbox, Output};
//! use uwasa_core::node::Node;
//! use uwasa_core::pool::Pool;
//! use uwasa_core::time::Instant;
//!
//! let config = Arc::new(Options::lan().validate()?);
//! let me = Identity::new("host1", "192.168.33.10:7946".parse()?)?;
//! let (mut pool, mut out) = (Pool::new(1), Outbox::new());
//! let mut cx = Cx { now: Instant::ZERO, pool: &mut pool, out: &mut out };
//! let mut node = Node::new(config, me, [7; 32], &mut cx);
//! // The first event is the join of the node itself.
//! assert!(matches!(cx.out.pop(), Some(Output::Event(Event::Members(_)))));
//! assert!(cx.out.pop().is_none());
//!
//! let seeds = vec!["192.168.33.11:7946".parse()?];
//! let command = Command::Join { seeds, replay_events: false };
//! node.handle(Input::Command { op: OpId(1), command }, &mut cx);
//! // The driver is to open a stream to the seed.
//! let effect = format!("{:?}", cx.out.pop());
//! assert_eq!(effect, "Some(Stream { id: StreamId(2), action: Dial { to: 192.168.33.11:7946 } })");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The package's `examples` directory has complete drivers: `udp.rs` on the standard library's sockets, and `pair.rs` in memory
//! and virtual time.
// The program in the README is compiled and run like those above.
#![cfg_attr(doctest, doc = include_str!("../README.md"))]

mod base;
#[cfg(feature = "bench")]
#[doc(hidden)]
pub mod bench {
    //! What `uwasa-benches` measures although it is no part of the API: the broadcast queue is private to a node, and
    //! through a node its cost drowns in that of packets. Behind a feature, so that nobody depends on it by accident.

    pub use crate::queue::bench::Queue;
}
pub mod command;
pub mod config;
pub mod coordinate;
pub mod event;
#[doc(hidden)]
pub mod internal;
pub mod io;
pub mod keyring;
mod layer;
#[doc(hidden)]
pub mod msg;
pub mod node;
pub mod note;
#[doc(hidden)]
pub mod pattern {
    //! Regular expressions with Go's semantics and bounded cost.

    pub use crate::serf::filter::{Limits, PatternError, Refusal, TagPattern};
}
pub mod pool;
mod queue;
#[doc(hidden)]
pub mod recording;
pub mod retry;
mod serf;
pub mod snapshot;
pub mod stats;
mod sweeps;
mod swim;
pub mod tags;
#[cfg(test)]
mod testing;
pub mod trace;
#[doc(hidden)]
pub mod why;
#[doc(hidden)]
pub mod wire;

#[doc(hidden)]
pub use base::{collections, duration, math, paged, rng};
pub use base::{text, time, timers};
