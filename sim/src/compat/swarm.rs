//! The released module `swarm`.

pub use crate::search::swarm::*;
