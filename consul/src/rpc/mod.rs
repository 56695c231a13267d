//! The connections of the server port (8300): TLS, greetings, framing and the listener. `uwasa_consul_core::rpc` has the messages.

pub(crate) mod consul;
pub(crate) mod frame;
mod handshake;
pub(crate) mod listener;
mod watched;

pub(crate) use handshake::{connect, connect_to_consul, connect_to_signer};
