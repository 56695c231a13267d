//! Small helpers that know nothing of the protocol's messages: time, ids, containers, formulas and text.

pub mod collections;
pub mod duration;
pub(crate) mod idmap;
pub(crate) mod ids;
pub mod math;
pub mod paged;
pub mod rng;
pub mod text;
pub mod time;
pub mod timers;
