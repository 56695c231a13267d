//! Deterministic cluster simulator. [`snapshot`] runs a scenario from a test.
//!
//! Each module imports only those before it: `base`, `scenario`, `engine`, `check`, `results`, `run`, `report`, `search`,
//! `study`, `play`, `cli`, `compat`.
#![cfg_attr(
    target_arch = "wasm32",
    allow(dead_code, unused_imports, reason = "only the commands use them")
)]

mod base;
pub mod check;
#[cfg(not(target_arch = "wasm32"))]
pub mod cli;
pub mod command_line;
mod compat;
#[doc(hidden)]
pub mod engine;
#[doc(hidden)]
pub mod play;
mod program;
pub mod report;
mod results;
#[doc(hidden)]
pub mod run;
pub mod scenario;
mod search;
mod servers;
mod snapshot;
mod study;
#[cfg(test)]
mod testing;
mod whole;

#[doc(hidden)]
pub use crate::compat::{
    analytic, capsule, compare, digest, disk, echo, expect, fact, folder, hazards, history, input,
    metrics, net, oracle, outcome, papers, queue, runner, shrink, streams, swarm, sweep, topology,
    tune, why, world,
};
pub use crate::snapshot::{SnapshotError, snapshot};
