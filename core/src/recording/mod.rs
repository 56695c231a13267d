//! The flight recorder: a bounded ring of a node's inputs, of what the node has concluded from them, and of checkpoints.
//!
//! A driver passes every input through a [`Recorder`] and writes what that returns into a file. [`Recording`] reads the file. Any
//! later build can explain it from the conclusions, so a change of the gossip rules needs no path for old recordings. The build
//! that wrote it can also run the inputs through a node that it restores from a checkpoint. `ring.rs` describes the format.

mod batch;
mod entry;
mod listing;
mod recorder;
mod replay;
mod ring;

pub use recorder::{Recorder, RecorderOptions, TooLarge};
pub use replay::{Divergence, ListedPeriod, Recording, Replayed};
pub use ring::{
    RING_BYTES_MAX, RING_BYTES_MIN, RecordingError, START_BYTES, VERSION, Write, is_blank,
    is_recording,
};
