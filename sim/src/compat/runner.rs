//! The released module `runner`.

pub use crate::run::runner::*;
