//! The ground floor: small helpers that know nothing of simulations.

pub mod folder;
pub mod input;
mod nodes;
mod number;
pub(crate) mod parallel;
mod prefetch;
mod quantile;
mod text;

pub use nodes::{NodeIndex, NodeSet};
pub use number::{Nanos, nanos_text};
pub(crate) use number::{PPM, count, micros_text, quota, seconds};
pub(crate) use prefetch::{prefetch, prefetch_span};
pub(crate) use quantile::{quantile, quantile_among, reached, sorted};
pub(crate) use text::{counted, grouped, percent, real_time, thousands, trimmed};
pub(crate) use uwasa_platform::quote::shell_word;
