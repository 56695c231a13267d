//! Backup and restore. Both are streamed: no agent holds an archive in memory, and Raft never waits for one.

pub(crate) mod archive;
mod consul;
mod gzip;
mod restore;
mod save;
mod transfer;

pub(crate) use restore::{DATACENTER_HEADER, datacenter_in, restore};
pub(crate) use save::{Download, Downloads, save};
