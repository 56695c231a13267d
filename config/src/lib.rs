//! The configuration formats of `serf` and `consul`: from the text of a file to the settings of the protocols.
//!
//! The agents and the simulator share this crate, so a file means the same to all of them. Its only I/O is to list
//! directories. Flags, and checks that need the machine (addresses, certificates, users), are in the agents.
//! Nothing here is a stable API.

#[cfg(feature = "consul")]
#[doc(hidden)]
pub mod consul;

#[doc(hidden)]
pub use uwasa_config_serf::{files, go, nearest, serf};
