//! Deterministic cluster simulator.
//!
//! The rooms stand in one chain: each imports only rooms that are listed before it in `sim/tests/it/tidy.rs`.

pub mod analytic;
mod audit;
mod base;
pub mod capsule;
pub mod check;
pub mod cli;
pub mod compare;
pub mod digest;
pub mod expect;
pub mod fact;
pub mod history;
pub mod metrics;
pub mod net;
pub mod oracle;
pub mod outcome;
pub mod papers;
pub mod report;
pub mod runner;
pub mod scenario;
pub mod shrink;
pub mod swarm;
pub mod sweep;
mod tally;
pub mod tune;
pub mod why;
pub mod world;

pub use base::{folder, input};
pub use net::{echo, hazards, queue, streams, topology};
pub use world::disk;

/// Older paths of what another room has. The room that had it shows it as its own, and uses nothing of it.
mod moved {
    pub(crate) mod check {
        pub use crate::world::replay;
    }
    pub(crate) mod fact {
        pub use crate::world::Watchers;
    }
}
