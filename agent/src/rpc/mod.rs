//! Serf's RPC: msgpack over TCP or a Unix socket.

mod answers;
mod backend;
mod batching;
pub mod client;
mod errors;
mod events;
mod filter;
mod inbox;
mod listener;
mod outlet;
mod pace;
mod records;
mod request;
pub(crate) mod server;
mod session;
mod streams;
#[cfg(test)]
mod tests;
