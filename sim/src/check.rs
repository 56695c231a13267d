//! Invariants of the protocol, checked during a run. The table of checkers is docs/internals/invariants.md.

pub use uwasa_sim_engine::check::{
    Finding, Invariant, Kind, PAIRS_NODES_MAX, Stage, Standing, Violation, limits, names, phase,
};

#[doc(hidden)]
pub use crate::compat::check::*;
