//! Deterministic cluster simulator. [`snapshot`] runs a scenario from a test.
//!
//! This crate plugs the servers and the lab into the commands. The crates in its subdirectories are internal.

#[cfg(not(target_arch = "wasm32"))]
#[doc(hidden)]
pub mod cli;
mod snapshot;
mod whole;

pub use crate::snapshot::{SnapshotError, snapshot};
