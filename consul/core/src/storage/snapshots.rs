//! Snapshot files: `image-INDEX` holds a CRC-32 of the rest, then the encoded state as of that log index.

use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write};

use crc32fast::Hasher;

use super::StorageError;
use super::files::{DIR, Files, ReadFile, WriteFile, failed, numbered, numbers, sync};
use crate::raft::LogId;
use crate::store::Snapshot;

pub(super) const PREFIX: &str = "image-";
/// The prefix of a snapshot that is still being written.
const PARTIAL: &str = "partial-";
const BUFFER_BYTES: usize = 256 << 10;
const CHECKSUM_BYTES: u64 = 4;

/// The last entry and the size of a snapshot file. The newer file is the greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub(super) struct Saved {
    pub(super) last: LogId,
    pub(super) bytes: u64,
}

impl Saved {
    fn new(snapshot: &Snapshot, bytes: u64) -> Self {
        Self { last: LogId { index: snapshot.index, term: snapshot.term }, bytes }
    }
}

/// The newest snapshot that can be read.
#[derive(Default)]
pub(super) struct Newest {
    pub(super) snapshot: Option<Snapshot>,
    pub(super) saved: Saved,
    /// A newer one that is damaged, with its index. The WAL may make up for it.
    pub(super) damaged: Option<(u64, StorageError)>,
}

/// Reads the newest snapshot.
pub(super) fn newest(files: &dyn Files) -> Result<Newest, StorageError> {
    let mut damaged = None;
    for index in numbers(files, PREFIX)?.into_iter().rev() {
        match read(files, &numbered(PREFIX, index)) {
            Ok((snapshot, saved)) => {
                return Ok(Newest { snapshot: Some(snapshot), saved, damaged });
            }
            Err(error @ StorageError::Corrupt { .. }) => {
                damaged.get_or_insert((index, error));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(Newest { damaged, ..Newest::default() })
}

fn read(files: &dyn Files, name: &str) -> Result<(Snapshot, Saved), StorageError> {
    decode(files, name, files.open_read(name).map_err(failed(files, "read", name))?)
}

/// Verifies and decodes the open snapshot file that has this name.
pub(super) fn decode(
    files: &dyn Files,
    name: &str,
    file: Box<dyn ReadFile>,
) -> Result<(Snapshot, Saved), StorageError> {
    let corrupt =
        |problem| StorageError::Corrupt { path: files.path(name), problem, is_salvageable: false };
    let mut file = BufReader::with_capacity(BUFFER_BYTES, file);
    // Verified first: a damaged length must not be allocated.
    let bytes = verify(&mut file)
        .map_err(failed(files, "read", name))?
        .ok_or_else(|| corrupt("is damaged: its checksum does not match".to_owned()))?;
    let snapshot =
        Snapshot::read(file).map_err(|error| corrupt(format!("cannot be read: {error}")))?;
    let saved = Saved::new(&snapshot, bytes);
    Ok((snapshot, saved))
}

/// Returns the size of a file and seeks to its content; `None` if the checksum does not match.
fn verify(file: &mut BufReader<Box<dyn ReadFile>>) -> io::Result<Option<u64>> {
    let mut stated = Vec::new();
    file.by_ref().take(CHECKSUM_BYTES).read_to_end(&mut stated)?;
    let (mut checksum, mut bytes) = (Hasher::new(), CHECKSUM_BYTES);
    loop {
        let buffer = file.fill_buf()?;
        let length = buffer.len();
        if length == 0 {
            break;
        }
        checksum.update(buffer);
        file.consume(length);
        bytes += length as u64;
    }
    file.seek(io::SeekFrom::Start(CHECKSUM_BYTES))?;
    Ok((stated == checksum.finalize().to_le_bytes()).then_some(bytes))
}

/// Appends to a file, and computes the checksum of what it appends.
struct Appender {
    file: Box<dyn WriteFile>,
    end: u64,
    checksum: Hasher,
}

impl Write for Appender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_at(self.end, bytes)?;
        self.checksum.update(bytes);
        self.end += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes and syncs a file, and returns its size.
fn write_file(files: &dyn Files, name: &str, snapshot: &Snapshot) -> io::Result<u64> {
    let mut file = files.open_write(name)?;
    file.set_len(0)?;
    let appender = Appender { file, end: CHECKSUM_BYTES, checksum: Hasher::new() };
    let mut out = BufWriter::with_capacity(BUFFER_BYTES, appender);
    snapshot.write(&mut out)?;
    let Appender { mut file, end, checksum } =
        out.into_inner().map_err(io::IntoInnerError::into_error)?;
    file.write_at(0, &checksum.finalize().to_le_bytes())?;
    file.sync()?;
    Ok(end)
}

/// Writes a snapshot, and removes all before the newest intact one.
///
/// A slow snapshot of the own state may end after a later one from the leader, so the newest need not be this one.
pub(super) fn write(files: &dyn Files, snapshot: &Snapshot) -> Result<Saved, StorageError> {
    let (partial, name) = (numbered(PARTIAL, snapshot.index), numbered(PREFIX, snapshot.index));
    let written = write_file(files, &partial, snapshot)
        .and_then(|bytes| files.rename(&partial, &name).map(|()| bytes));
    if written.is_err() {
        // If this fails too, the next start removes it.
        let _ = files.remove(&partial);
    }
    let bytes = written.map_err(failed(files, "write", &name))?;
    sync(files, DIR)?;
    // A server may run from an older snapshot because a newer one is damaged. That one must not displace this one.
    let mut newer = numbers(files, PREFIX)?.into_iter().rev().filter(|it| *it > snapshot.index);
    remove_before(files, newer.find(|it| is_intact(files, *it)).unwrap_or(snapshot.index));
    Ok(Saved::new(snapshot, bytes))
}

fn is_intact(files: &dyn Files, index: u64) -> bool {
    let file = files.open_read(&numbered(PREFIX, index));
    matches!(
        file.and_then(|it| verify(&mut BufReader::with_capacity(BUFFER_BYTES, it))),
        Ok(Some(_))
    )
}

/// Removes the snapshots before the one at this index, whose name must be synced.
pub(super) fn remove_before(files: &dyn Files, index: u64) {
    for older in numbers(files, PREFIX).into_iter().flatten().rev().filter(|it| *it < index) {
        // It only takes space, and the next snapshot tries again.
        let _ = files.remove(&numbered(PREFIX, older));
    }
}

/// Removes what a crash has left of snapshots that were being written.
pub(super) fn remove_partial(files: &dyn Files) {
    for name in files.list(DIR).into_iter().flatten().filter(|name| name.starts_with(PARTIAL)) {
        // It only takes space.
        let _ = files.remove(&format!("{DIR}/{name}"));
    }
}
