//! Cluster agent: HashiCorp Serf's agent, command line and RPC on Uwasa's gossip core.
//!
//! One task (`driver`) owns the node; everything else talks to it through `agent::Agent`. Nothing here knows the
//! gossip protocol, and nothing but the driver touches the node.

#[doc(hidden)]
pub mod agent;
mod answer;
mod cli;
#[doc(hidden)]
pub mod config;
#[doc(hidden)]
pub mod daemon;
#[doc(hidden)]
pub mod descriptors;
#[doc(hidden)]
pub mod file;
#[doc(hidden)]
pub mod go;
#[doc(hidden)]
pub mod handlers;
mod hint;
#[doc(hidden)]
pub mod keyring_file;
#[doc(hidden)]
pub mod log;
#[doc(hidden)]
pub mod manual;
pub mod mdns;
pub mod metrics;
pub mod misread;
#[doc(hidden)]
pub mod release;
pub mod rpc;
#[doc(hidden)]
pub mod sockets;
pub mod swarm;
mod tags_file;

use std::process::ExitCode;

#[doc(inline)]
pub use uwasa_driver::task;
#[doc(hidden)]
pub use uwasa_driver::{driver, event, filter};

/// The whole program: reads the command line and runs it.
#[must_use]
pub fn main() -> ExitCode {
    cli::main(std::env::args_os())
}
