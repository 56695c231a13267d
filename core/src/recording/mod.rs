//! The flight recorder: a bounded ring of what a node has concluded about its members.
//!
//! A driver shows the outbox of every call to a [`Recorder`], and writes what that returns into a file. [`Recording`] reads the
//! file. It holds no inputs and no state of the node, so any later build can explain it, and it has no keys, tags or payloads.
//! `ring.rs` describes the format.
//!
//! Apart from [`Recorder::observe`] and [`Recorder::deadline`], all functions are `#[inline]`, so that only the programs which write or
//! read recordings compile them.

mod lookup;
mod reader;
mod recorder;
mod ring;

pub use lookup::{Lookup, Recorded, answer};
pub use reader::Recording;
pub use recorder::{Recorder, RecorderOptions};
pub use ring::{RING_BYTES_MAX, RING_BYTES_MIN, RecordingError, VERSION, Write, is_recording};
