//! The flight recorder: a bounded ring of a node's inputs with checkpoints, and its replay.
//!
//! A driver passes every input through a [`Recorder`] and writes what that returns into a file. [`Recording`] reads the file, and
//! runs the same inputs through a node that it restores from a checkpoint. `ring.rs` describes the format.

mod batch;
mod entry;
mod recorder;
mod replay;
mod ring;

pub use recorder::{Recorder, RecorderOptions, TooLarge};
pub use replay::{Divergence, Recording, Replayed};
pub use ring::{
    RING_BYTES_MAX, RING_BYTES_MIN, RecordingError, START_BYTES, VERSION, Write, is_blank,
    is_recording,
};
