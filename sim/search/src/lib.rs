//! The search for bugs: random faults for a given scenario, shrinking, and capsules that reproduce a failure.

#![allow(
    missing_docs,
    unnameable_types,
    reason = "an internal crate, whose items are public only for the other crates of the workspace"
)]

pub mod capsule;
pub mod shrink;
pub mod swarm;
