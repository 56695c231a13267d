//! The protocol's messages, borrowed from their packet. [`wire`](crate::wire) encodes and decodes them.

pub mod serf;
pub mod swim;
