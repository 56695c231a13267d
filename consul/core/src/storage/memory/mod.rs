//! A disk in memory, which knows what is synced and so what a power cut may take.

mod faults;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::{self, Cursor};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::history::FOLDER;
use super::{Files, ReadFile, WriteFile};
use faults::Process;

/// A data directory in memory, for the simulator and tests. Clones share the files.
///
/// It behaves like a journaling file system: a file's content is durable once the file is synced, and changes of the
/// directory become durable in order. Appending and syncing cost no more than the appended bytes.
#[derive(Clone, Default, Debug)]
pub struct MemoryFiles(Arc<Mutex<Disk>>);

/// File names with their inode numbers.
type Names = BTreeMap<String, u64>;

#[derive(Default, Debug)]
struct Disk {
    names: Names,
    /// The directory before each change that is not synced, oldest first.
    earlier_names: Vec<Names>,
    inodes: BTreeMap<u64, Inode>,
    next_inode: u64,
    directory_id: u64,
    capacity: Option<u64>,
    process: Process,
    /// Every sync fails, as on a device that has gone away.
    fails_syncs: bool,
    /// The time of day. Files have no age until it is set.
    now: Option<Duration>,
}

#[derive(Default, Debug)]
struct Inode {
    /// The content as a reader sees it.
    bytes: Vec<u8>,
    /// How many bytes are durable.
    synced: usize,
    /// The length up to which a reader sees zeros behind `bytes`. They take no space, as on a file system that compresses, so a
    /// full disk refuses the very next write.
    prefilled: usize,
    /// The durable value of `prefilled`.
    synced_prefilled: usize,
    /// The durable bytes, if they were overwritten since.
    overwritten: Option<Vec<u8>>,
    /// The content that a power cut has rolled back, until the next write.
    rolled_back: Option<Vec<u8>>,
    /// When the file was created.
    created: Option<Duration>,
}

impl Inode {
    fn sync(&mut self) {
        (self.synced, self.overwritten) = (self.bytes.len(), None);
        self.synced_prefilled = self.prefilled;
    }

    /// Truncation counts as durable at once.
    fn set_len(&mut self, length: usize) {
        self.bytes.resize(length, 0);
        self.synced = self.synced.min(length);
        (self.prefilled, self.synced_prefilled) = (0, 0);
        if let Some(durable) = &mut self.overwritten {
            durable.truncate(length);
        }
        self.rolled_back = None;
    }

    fn write_at(&mut self, offset: usize, bytes: &[u8]) {
        if offset < self.synced && self.overwritten.is_none() {
            self.overwritten = Some(self.bytes[..self.synced].to_vec());
        }
        if self.bytes.len() < offset {
            self.bytes.resize(offset, 0);
        }
        let (inside, beyond) = bytes.split_at(bytes.len().min(self.bytes.len() - offset));
        self.bytes[offset..offset + inside.len()].copy_from_slice(inside);
        self.bytes.extend_from_slice(beyond);
        self.rolled_back = None;
    }
}

fn not_found() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "no such file or directory")
}

fn full() -> io::Error {
    io::Error::new(io::ErrorKind::StorageFull, "no space left on device")
}

fn size(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

impl Disk {
    fn inode(&mut self, number: u64) -> io::Result<&mut Inode> {
        self.inodes.get_mut(&number).ok_or_else(not_found)
    }

    fn file(&mut self, name: &str) -> io::Result<&mut Inode> {
        self.inode(*self.names.get(name).ok_or_else(not_found)?)
    }

    fn used(&self) -> u64 {
        let files = self.names.values().filter_map(|number| self.inodes.get(number));
        files.map(|inode| inode.bytes.len() as u64).sum()
    }

    fn free(&self) -> usize {
        self.capacity.map_or(usize::MAX, |capacity| size(capacity.saturating_sub(self.used())))
    }

    /// The directory, for a change that is not durable yet.
    fn change_names(&mut self) -> &mut Names {
        self.earlier_names.push(self.names.clone());
        &mut self.names
    }

    fn create(&mut self, name: &str) -> u64 {
        self.next_inode += 1;
        let number = self.next_inode;
        self.inodes.insert(number, Inode { created: self.now, ..Inode::default() });
        self.change_names().insert(name.to_owned(), number);
        number
    }

    fn sync_names(&mut self) {
        self.earlier_names.clear();
        self.inodes.retain(|number, _| self.names.values().any(|named| named == number));
    }
}

impl MemoryFiles {
    /// An empty disk without a limit.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// These files, as a server takes them.
    #[must_use]
    pub fn shared(&self) -> Arc<dyn Files> {
        Arc::new(self.clone())
    }

    /// The bytes in all files.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.disk().used()
    }

    /// The content of a file without the zeros with which it is prefilled.
    ///
    /// # Errors
    /// The file does not exist.
    pub fn written(&self, name: &str) -> io::Result<Vec<u8>> {
        Ok(self.disk().file(name)?.bytes.clone())
    }

    /// Limits the bytes in all files; `Some(0)` is a disk that stays full. A write beyond the limit is cut short, and fails.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.disk().capacity = bytes;
    }

    /// Sets the time of day, from which the ages of files follow.
    pub fn set_time(&self, now: Duration) {
        self.disk().now = Some(now);
    }

    /// A live WAL segment or snapshot that a power cut could shorten or remove.
    #[must_use]
    pub fn unsynced_file(&self) -> Option<String> {
        let disk = self.disk();
        let is_unsynced = |(name, number): &(&String, &u64)| {
            disk.inodes.get(number).is_some_and(|inode| inode.synced < inode.bytes.len())
                || disk.earlier_names.first().is_some_and(|names| !names.contains_key(*name))
        };
        let is_live = |name: &str| name.ends_with(char::is_numeric) && !name.contains(FOLDER);
        let mut numbered = disk.names.iter().filter(|it| is_live(it.0));
        numbered.find(is_unsynced).map(|(name, _)| name.clone())
    }

    /// Makes these files a copy of themselves, as after a move to another volume.
    pub fn mark_copied(&self) {
        self.disk().directory_id += 1;
    }

    /// Removes all files, as when the disk is replaced.
    pub fn wipe(&self) {
        let mut disk = self.disk();
        disk.names.clear();
        disk.sync_names();
    }

    fn disk(&self) -> MutexGuard<'_, Disk> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The disk, for an operation that changes it.
    fn changing(&self) -> io::Result<MutexGuard<'_, Disk>> {
        let mut disk = self.disk();
        disk.process.reach_change()?;
        Ok(disk)
    }

    /// The disk, for a sync.
    fn syncing(&self) -> io::Result<MutexGuard<'_, Disk>> {
        let mut disk = self.disk();
        disk.process.reach_sync()?;
        if disk.fails_syncs {
            return Err(io::Error::other("input/output error"));
        }
        Ok(disk)
    }
}

impl Files for MemoryFiles {
    fn path(&self, name: &str) -> PathBuf {
        // Errors with this path travel between simulated agents, so it has the same separator on every system.
        format!("data/{name}").trim_end_matches('/').into()
    }

    fn directory_id(&self, _: &str) -> u64 {
        self.disk().directory_id
    }

    fn age(&self, name: &str) -> Option<Duration> {
        let mut disk = self.disk();
        disk.now?.checked_sub(disk.file(name).ok()?.created?)
    }

    fn exists(&self, name: &str) -> bool {
        self.disk().names.contains_key(name)
    }

    fn create_dir(&self, _: &str) -> io::Result<()> {
        // Directories are implied by the names of their files.
        Ok(())
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let inside = |name: &String| Some(name.strip_prefix(dir)?.strip_prefix('/')?.to_owned());
        Ok(self.disk().names.keys().filter_map(inside).collect())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut disk = self.disk();
        let inode = disk.file(name)?;
        let mut bytes = vec![0; inode.bytes.len().max(inode.prefilled)];
        bytes[..inode.bytes.len()].copy_from_slice(&inode.bytes);
        Ok(bytes)
    }

    fn open_read(&self, name: &str) -> io::Result<Box<dyn ReadFile>> {
        Ok(Box::new(Cursor::new(self.read(name)?)))
    }

    fn open_write(&self, name: &str) -> io::Result<Box<dyn WriteFile>> {
        let mut disk = self.changing()?;
        let inode = disk.names.get(name).copied().unwrap_or_else(|| disk.create(name));
        Ok(Box::new(Handle { files: self.clone(), inode }))
    }

    fn replace(&self, name: &str, content: &[u8]) -> io::Result<()> {
        let mut disk = self.syncing()?;
        if disk.free() < content.len() {
            return Err(full());
        }
        let number = disk.create(name);
        let inode = disk.inode(number)?;
        inode.write_at(0, content);
        inode.sync();
        disk.sync_names();
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut disk = self.changing()?;
        let number = disk.change_names().remove(from).ok_or_else(not_found)?;
        disk.names.insert(to.to_owned(), number);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.changing()?.change_names().remove(name).map(drop).ok_or_else(not_found)
    }

    fn sync(&self, name: &str) -> io::Result<()> {
        let mut disk = self.syncing()?;
        match disk.file(name) {
            Ok(inode) => inode.sync(),
            Err(_) => disk.sync_names(),
        }
        Ok(())
    }
}

/// An open file.
struct Handle {
    files: MemoryFiles,
    inode: u64,
}

impl WriteFile for Handle {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut disk = self.files.changing()?;
        let (offset, free) = (size(offset), disk.free());
        let inode = disk.inode(self.inode)?;
        let room = inode.bytes.len().saturating_add(free).saturating_sub(offset);
        if room > 0 {
            inode.write_at(offset, &bytes[..bytes.len().min(room)]);
        }
        if room < bytes.len() { Err(full()) } else { Ok(()) }
    }

    fn prefill(&mut self, range: std::ops::Range<u64>) -> io::Result<()> {
        let mut disk = self.files.changing()?;
        if disk.free() < size(range.end - range.start) {
            return Err(full());
        }
        disk.inode(self.inode)?.prefilled = size(range.end);
        Ok(())
    }

    fn set_len(&mut self, length: u64) -> io::Result<()> {
        self.files.changing()?.inode(self.inode)?.set_len(size(length));
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        self.files.syncing()?.inode(self.inode)?.sync();
        Ok(())
    }
}
