//! The released module `expect`.

pub use crate::results::expect::*;
