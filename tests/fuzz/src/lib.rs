//! What the targets `http` and `rpc` share.

pub mod input;
pub mod server;
