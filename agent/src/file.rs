//! Small files that users may have written by hand: read within bounds, replaced as a whole.

mod read;

pub use read::{ReadError, read_bytes, read_text};
pub use uwasa_driver::file::{Kind, remove_leftovers, write_atomically, write_secret};
pub use uwasa_platform::fs::sync;
