//! The ground floor: small helpers that know nothing of simulations.

#![allow(
    missing_docs,
    unnameable_types,
    reason = "an internal crate, whose items are public only for the other crates of the workspace"
)]

pub mod csv;
pub mod folder;
pub mod input;
pub mod monte_carlo;
mod nodes;
mod number;
pub mod parallel;
mod prefetch;
mod quantile;
pub mod statistics;
mod text;

pub use nodes::{NodeIndex, NodeSet};
pub use number::{
    Nanos, PPM, count, delay_text, last_micro, limit_text, micros_text, nanos_text, quota, seconds,
    short_seconds,
};
pub use prefetch::{prefetch, prefetch_span};
pub use quantile::{quantile, quantile_among, reached, sorted};
pub use text::{counted, grouped, percent, real_time, thousands, trimmed};
pub use uwasa_platform::quote::shell_word;
