//! Lets a client agent work under the servers of HashiCorp's Consul. This crate is internal to Uwasa.
//!
//! To the agent, such a server is one more link: [`serve`] turns each of its calls into Consul's, loads the rows of the results into
//! a small state store, and answers from that. Only `connection`, `link`, `backup` and `sign` do I/O; the rest is written against [`Server`].
//! Uwasa's servers use `sign` too, because they issue certificates by Consul's call.
//!
//! Because the ordinary reads run on that store, forwarding, retries, anti-entropy and views have no second path. Consul's protocol is known
//! only from recorded traffic. Both ends skip unknown fields, so the tests compare each argument with the one that Consul's client sends.
#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "most code picks one kind of value or request, and treats the others alike"
)]

mod acl;
mod answer;
pub mod backup;
mod caller;
mod connection;
mod error;
mod extract;
pub mod gossip;
mod json;
pub mod link;
mod operator;
mod read;
mod rows;
mod serve;
pub mod sign;
mod sync;
#[cfg(test)]
mod tests;
mod trial;
mod txn;
mod views;
mod wire;
mod write;

pub use caller::{Adapter, Server, Settings};
pub use connection::{TLS_BYTE, Transport, connect};
pub use error::Error;
pub use serve::serve;
pub use trial::{TESTED_VERSION, parse, try_reads};
pub use wire::Scanner;
