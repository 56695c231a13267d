//! Small files that users may have written by hand: read within bounds, replaced as a whole.

mod leftovers;
mod read;
mod replace;

pub use leftovers::remove_leftovers;
pub use read::{Kind, ReadError, read_bytes, read_text};
pub use replace::write_atomically;
pub use uwasa_core::encoding::decode as decode_text;
pub use uwasa_platform::fs::sync;
