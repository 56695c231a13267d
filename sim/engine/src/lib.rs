//! The discrete-event engine: hosts, network and disks in virtual time. It applies faults and emits facts.
//!
//! Above it, `check` judges the facts, `results` measures them, and `run` connects both to a world.

#![allow(
    missing_docs,
    unnameable_types,
    reason = "an internal crate, whose items are public only for the other crates of the workspace"
)]

pub mod check;
pub(crate) mod clock;
pub mod digest;
pub mod fact;
pub mod net;
pub mod observer;
pub mod results;
pub mod run;
pub mod totals;
pub mod world;
