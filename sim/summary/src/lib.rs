//! Reduces the runs of all seeds to a verdict and to figures, which the terminal and the reports show.
//!
//! This code runs once per command, so it is kept out of the optimized engine.

#![allow(
    missing_docs,
    unnameable_types,
    reason = "an internal crate, whose items are public only for the other crates of the workspace"
)]

mod ending;
pub mod figures;
mod occurrences;
pub mod outcome;
pub mod real;
mod summary;

pub use ending::Ending;
pub use occurrences::Occurrence;
pub use summary::{PoolSummary, Summary};
