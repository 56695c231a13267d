//! Calls the codec of checkpoints for the engine.
//!
//! `core` marks the codec's entry points `#[inline]`, so the crate that calls them compiles it. Optimizing it with the engine costs
//! a tenth of the first build, and a run uses it at most a few times. This crate is the only unoptimized one below the engine.

use uwasa_core::recording::{Recorder, RecorderOptions, Recording, RecordingError, Replayed};

/// [`Recorder::new`].
#[must_use]
#[inline(never)]
pub fn recorder(options: &RecorderOptions, seed: [u8; 32]) -> Recorder {
    Recorder::new(options, seed)
}

/// Reads the file of a flight recording, and replays it.
///
/// # Errors
/// Those of [`Recording::read`] and [`Recording::replay`].
#[inline(never)]
pub fn replay(file: &[u8]) -> Result<Replayed, RecordingError> {
    Recording::read(file)?.replay()
}
