//! The behavior of Go's standard library that shows in configuration values and their errors.

pub mod base64;
pub mod quote;

pub use uwasa_core::duration;
