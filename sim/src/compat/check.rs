//! Released items of `check`.

pub use crate::engine::world::replay;
