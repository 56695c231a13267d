//! Released methods.

mod engine;
mod scenario;
pub(super) mod sweep;
