//! The released module `fact`.

pub use crate::engine::fact::*;
pub use crate::engine::world::Watchers;
