//! The released module `metrics`.

pub use crate::results::metrics::*;
