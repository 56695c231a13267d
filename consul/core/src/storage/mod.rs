//! What a server keeps on disk: its identity, the WAL and snapshots, and how it recovers them.
//!
//! Every decision about bytes and the order of syncs is made here, over the trait [`Files`]. `consul` implements it with
//! the operating system's files; the simulator and the tests use [`MemoryFiles`]. Slow work is handed to the driver as a
//! [`Job`].

mod data_dir;
mod error;
mod files;
pub mod history;
mod job;
mod memory;
mod set_aside;
mod snapshots;
#[cfg(test)]
mod tests;
mod wal;
mod writer;

pub use data_dir::{RECOVER, last_entry, stored_cluster};
pub(crate) use data_dir::{new_identity, open, recover_in_place};
pub use error::StorageError;
pub(crate) use files::DIR;
pub use files::{Files, ReadFile, WriteFile};
pub(crate) use job::Batch;
pub use job::{Done, Job, Lane};
pub use memory::MemoryFiles;
pub use wal::Compaction;
pub(crate) use writer::{Finished, Writer};

/// An operator creates this file in the data directory to declare that it runs nowhere else.
pub const MOVED: &str = "server/moved";
/// With this content, [`MOVED`] counts only for a server that runs already.
pub const MOVED_NOW: &[u8] = b"for the running server\n";
