//! What a node does only in a large simulated world: it sends most datagrams and states in an abridged form, and tells the simulator
//! which memory to prefetch. No real agent runs this code.
//!
//! The lower layers keep the data that it works on: `wire::sampler` chooses the messages that still get their wire bytes, and
//! `swim::table::baseline` is the member table from which abridged states differ.

pub(crate) mod datagrams;
mod envelope;
mod prefetch;
pub(super) mod states;
