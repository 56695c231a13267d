//! The configuration formats of `serf` and `consul`: from the text of a file to the settings of the protocols.
//!
//! The agents and the simulator share this crate, so a file means the same to all of them. Its only I/O is to list
//! directories. Flags, and checks that need the machine (addresses, certificates, users), are in the agents.
//! Nothing here is a stable API.

#![allow(
    missing_docs,
    reason = "an internal crate, whose items are public only for the other crates of the workspace"
)]

#[cfg(feature = "consul")]
pub mod consul;

pub use uwasa_agent_config::{files, go, nearest, serf};
