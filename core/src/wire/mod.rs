//! Bytes to messages and back: the only code that knows the wire format.
//!
//! | module | owns |
//! |---|---|
//! | [`msgpack`] | the msgpack dialect |
//! | [`swim`] | one encoder and one decoder per memberlist message |
//! | [`serf`] | one encoder and one decoder per Serf message |
//! | [`tags`] | tags in a member's metadata |
//! | [`coordinate`] | the coordinate in the payload of an ack |
//! | [`lzw`], [`seal`] | compression and AES-GCM |
//! | [`packet`] | the datagram pipeline: label, seal, checksum, compression, compound |
//! | [`stream`] | framing of the one message a stream carries |
//! | `frames` | the frames on a connection for application messages |
//! | `sampler` | which messages of a large simulation get their wire bytes |
//! | `told` | a cache of encoded member lists, shared by the nodes of one process |
//!
//! Nothing here keeps protocol state, and nothing read from the network can panic, recurse or allocate beyond a
//! stated limit.

#![cfg_attr(not(test), deny(clippy::indexing_slicing))]

pub mod coordinate;
#[doc(hidden)]
pub mod frames;
pub mod lzw;
pub mod msgpack;
pub mod packet;
#[allow(clippy::indexing_slicing, reason = "it reads nothing from the network")]
pub(crate) mod sampler;
pub mod seal;
pub mod serf;
pub(crate) mod standing;
pub mod stream;
pub mod swim;
pub mod tags;
pub(crate) mod told;
