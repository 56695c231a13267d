//! The released module `world`.

pub use crate::engine::world::*;
