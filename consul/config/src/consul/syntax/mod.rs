//! The syntax tree of a configuration file: where a key stands in it, and what a repeated key means.

mod locate;
mod repeated;

pub(super) use locate::locate;
pub(super) use repeated::join_repeated;
pub use uwasa_consul_core::syntax::{Cause, Entry, Kind, Node, Position, SyntaxError, json_items};
pub(super) use uwasa_consul_core::syntax::{hcl, json};

#[cfg(test)]
mod tests;
