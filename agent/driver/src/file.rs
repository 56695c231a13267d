//! Replaces small files atomically.

mod kind;
mod leftovers;
mod replace;

pub use kind::Kind;
pub use leftovers::remove_leftovers;
pub use replace::{replace, write_atomically, write_secret};
pub use uwasa_platform::fs::sync;
