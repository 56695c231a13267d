//! Deterministic cluster simulator. [`snapshot`] runs a scenario from a test.
//!
//! This crate plugs the servers into the commands, and offers the API. The crates in its subdirectories are internal.

pub mod check;
#[cfg(not(target_arch = "wasm32"))]
pub mod cli;
mod compat;
pub mod report;
pub mod scenario;
mod snapshot;
mod whole;

#[doc(hidden)]
pub use crate::compat::{
    analytic, capsule, compare, digest, disk, echo, engine, expect, fact, folder, hazards, history,
    input, metrics, net, oracle, outcome, papers, play, queue, run, runner, shrink, streams, swarm,
    sweep, topology, tune, why, world,
};
pub use crate::snapshot::{SnapshotError, snapshot};
