//! The released module `history`.

pub use crate::results::history::*;
