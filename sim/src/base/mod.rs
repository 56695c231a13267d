//! The ground floor: small helpers that know nothing of simulations.

pub mod folder;
pub mod input;
pub(crate) mod machine;
mod nodes;
mod number;
pub(crate) mod parallel;
mod prefetch;

pub use nodes::{NodeIndex, NodeSet};
pub use number::{Nanos, nanos_text};
pub(crate) use number::{PPM, count, micros_text, quota, seconds};
pub(crate) use prefetch::{prefetch, prefetch_span};
