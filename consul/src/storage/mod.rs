//! The data directory: its lock, the files of a server, and those of the local state.

mod directory;
mod fingerprints;
pub(crate) mod local_state;
mod lock;
pub(crate) mod takeover;
pub(crate) mod traces;

pub(crate) use directory::{Directory, last_entry, sync_dir};
pub(crate) use lock::DataDirLock;
