//! Habits of Go's standard library that users of Serf see: addresses, names, flags, durations, JSON, quoted text, columns.

pub mod address;
pub mod columns;
mod dns;
pub mod errors;
pub mod flags;
pub mod integer;
pub mod json;
pub mod names;
pub mod regexp;

pub use uwasa_agent_config::go::{base64, quote};
pub use uwasa_core::duration;
pub(crate) use uwasa_driver::codec;
