//! The log on disk: a row of append-only segments, and an image of the tables that makes old ones unnecessary.
//!
//! A record counts when it is synced. What a crash has torn off at the end was acknowledged to nobody, and is dropped;
//! anything else that is missing stops the start.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use uwasa_agent::file::{sync, write_atomically};
use uwasa_agent::go::errors::os_text;
use uwasa_catalog::consensus::Past;
use uwasa_catalog::replica::Moment;
use uwasa_catalog::store::Image;

/// A segment is closed when it has so many bytes.
const SEGMENT_BYTES: u64 = 64 << 20;
/// An image is made after so many batches or bytes.
const IMAGE_BATCHES: u64 = 16_384;
const IMAGE_BYTES: u64 = 64 << 20;
/// Only the owner reads keys of others.
const MODE: u32 = 0o600;

/// The log of one server.
pub(super) struct Journal {
    dir: PathBuf,
    segment: Segment,
    /// Segments that are full, with the index of their first entry.
    full: Vec<(u64, PathBuf)>,
    /// The last write failed: the next one begins a new segment.
    failed: bool,
    /// Batches and bytes since the last image.
    since_image: (u64, u64),
    image: Arc<Progress>,
}

/// An image that is made beside the log.
#[derive(Default)]
struct Progress {
    busy: AtomicBool,
    /// What the last one holds.
    index: AtomicU64,
}

/// The segment that grows.
struct Segment {
    path: PathBuf,
    file: File,
    first: u64,
    len: u64,
}

fn failed(what: &str, path: &Path, error: &io::Error) -> String {
    format!("{what} {}: {}", path.display(), os_text(error))
}

impl Segment {
    /// The segment that begins with this entry. If it is there already, votes may stand in it: its first `len` bytes stay.
    fn open(dir: &Path, first: u64, len: u64) -> Result<Self, String> {
        let path = path_of(dir, first);
        let mut options = OpenOptions::new();
        let file = options.create(true).append(true).mode(MODE).open(&path);
        let file = file.and_then(|file| file.set_len(len).map(|()| file));
        let file = file.map_err(|error| failed("cannot create", &path, &error))?;
        sync_dir(dir)?;
        Ok(Self { path, file, first, len })
    }
}

fn path_of(dir: &Path, first: u64) -> PathBuf {
    dir.join(format!("log-{first:020}"))
}

/// Makes new names in a folder last.
pub(super) fn sync_dir(dir: &Path) -> Result<(), String> {
    let synced = File::open(dir).and_then(|folder| sync(&folder));
    synced.map_err(|error| failed("cannot sync", dir, &error))
}

/// Files whose names begin so, with the number behind it, in order.
fn numbered(dir: &Path, prefix: &str) -> Result<Vec<(u64, PathBuf)>, String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).map_err(|error| failed("cannot read", dir, &error))? {
        let path = entry.map_err(|error| failed("cannot read", dir, &error))?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let number = name.strip_prefix(prefix).and_then(|number| number.parse().ok());
        found.extend(number.map(|number| (number, path.clone())));
    }
    found.sort();
    Ok(found)
}

/// The newest whole image.
fn restore(dir: &Path) -> Result<Option<Image>, String> {
    for (_, path) in numbered(dir, "image-")?.into_iter().rev() {
        let bytes = fs::read(&path).map_err(|error| failed("cannot read", &path, &error))?;
        let (sum, image) = bytes.split_at_checked(4).unwrap_or_default();
        let whole = sum == crc32fast::hash(image).to_le_bytes();
        match Image::decode(image).map_err(|error| error.to_string()) {
            Ok(image) if whole => return Ok(Some(image)),
            Ok(_) => {
                tracing::warn!(target: "agent", "{} is damaged, an older image is looked for", path.display())
            }
            Err(error) => {
                tracing::warn!(target: "agent", "{} cannot be read, an older image is looked for: {error}", path.display())
            }
        }
    }
    Ok(None)
}

/// What a folder holds.
pub(super) struct Found {
    pub(super) past: Past,
    /// The last entry in the image.
    imaged: u64,
    segments: Vec<(u64, PathBuf)>,
    /// Bytes of the last segment that make sense.
    whole: usize,
}

/// Reads the log of a folder, and writes nothing.
pub(super) fn read(dir: &Path) -> Result<Found, String> {
    let image = restore(dir)?;
    let imaged = image.as_ref().map_or(0, |image| image.index);
    let mut past = Past::new(image);
    let segments = numbered(dir, "log-")?;
    let mut whole = 0;
    for (number, (_, path)) in segments.iter().enumerate() {
        // What a failed write has left behind was refused, and others took its place in the next segment.
        let end = segments.get(number + 1).map_or(u64::MAX, |(first, _)| *first);
        let bytes = fs::read(path).map_err(|error| failed("cannot read", path, &error))?;
        whole = past.read(&bytes.into(), end).map_err(|damage| {
                format!(
                    "{} is {damage}. Restore a backup, or move the file away to go on without what follows",
                    path.display()
                )
            })?;
    }
    Ok(Found { past, imaged, segments, whole })
}

impl Journal {
    /// Opens the log of a folder, and tells what it holds.
    pub(super) fn open(dir: &Path) -> Result<(Self, Past), String> {
        fs::create_dir_all(dir).map_err(|error| failed("cannot create", dir, &error))?;
        let Found { past, imaged, segments, whole } = read(dir)?;
        // A new segment, so that nothing is written behind a torn end; the last one again if it brought nothing new.
        let (first, last) = (past.last() + 1, segments.last().map_or(0, |(last, _)| *last));
        let segment = if first > last {
            Segment::open(dir, first, 0)?
        } else {
            Segment::open(dir, last, whole as u64)?
        };
        let full = segments.into_iter().filter(|(_, path)| *path != segment.path).collect();
        let image =
            Arc::new(Progress { busy: AtomicBool::new(false), index: AtomicU64::new(imaged) });
        let since_image = (past.last() - imaged, 0);
        let journal =
            Self { dir: dir.to_owned(), segment, full, failed: false, since_image, image };
        Ok((journal, past))
    }

    /// Puts records on disk; `first`: the first entry among them, or the one that will come next.
    ///
    /// # Errors
    /// None of them is there.
    pub(super) fn append(&mut self, first: u64, records: &[u8]) -> Result<(), String> {
        if self.failed || self.segment.len >= SEGMENT_BYTES {
            self.begin_segment(first)?;
            self.failed = false;
        }
        let Segment { path, file, len, .. } = &mut self.segment;
        if let Err(error) = file.write_all(records).and_then(|()| sync(file)) {
            self.failed = true;
            let _ = file.set_len(*len);
            return Err(failed("nothing was changed: cannot write", path, &error));
        }
        *len += records.len() as u64;
        self.since_image.0 += 1;
        self.since_image.1 += records.len() as u64;
        Ok(())
    }

    /// Names grow with time, also when entries take the place of older ones: the next start reads them in that order.
    fn begin_segment(&mut self, first: u64) -> Result<(), String> {
        let is_same = first == self.segment.first;
        let (first, len) = if is_same {
            (first, self.segment.len)
        } else {
            (first.max(self.segment.first + 1), 0)
        };
        let next = Segment::open(&self.dir, first, len)?;
        let old = std::mem::replace(&mut self.segment, next);
        if !is_same {
            self.full.push((old.first, old.path));
        }
        Ok(())
    }

    /// An image takes the place of all that was written before.
    pub(super) fn replace(&mut self, image: &Image) -> Result<(), String> {
        write_image(&self.dir, image)?;
        self.image.index.store(image.index, Ordering::Release);
        self.begin_segment(image.index + 1)
    }

    /// Whether the log has grown so much that an image should take its place.
    pub(super) fn is_long(&self) -> bool {
        let (batches, bytes) = self.since_image;
        let is_long = batches >= IMAGE_BATCHES || bytes >= IMAGE_BYTES;
        is_long && !self.image.busy.load(Ordering::Acquire)
    }

    /// Makes an image of what is told, and drops segments that one has made unnecessary.
    pub(super) fn keep_short(&mut self, moment: Option<Moment>) {
        let imaged = self.image.index.load(Ordering::Acquire);
        while let Some((_, path)) = self.full.first() {
            // All entries of a segment come before the first of the next one.
            let next = self.full.get(1).map_or(self.segment.first, |(first, _)| *first);
            if next > imaged + 1 || fs::remove_file(path).is_err() {
                break;
            }
            self.full.remove(0);
        }
        let Some(moment) = moment else { return };
        self.image.busy.store(true, Ordering::Release);
        self.since_image = (0, 0);
        let (dir, progress) = (self.dir.clone(), Arc::clone(&self.image));
        let log = tracing::dispatcher::get_default(Clone::clone);
        let make = move || {
            tracing::dispatcher::with_default(&log, || {
                let image = moment.image();
                match write_image(&dir, &image) {
                    Ok(()) => progress.index.store(image.index, Ordering::Release),
                    Err(error) => tracing::warn!(target: "agent", "the log stays long: {error}"),
                }
            });
            progress.busy.store(false, Ordering::Release);
        };
        if thread::Builder::new().name("image".to_owned()).spawn(make).is_err() {
            self.image.busy.store(false, Ordering::Release);
        }
    }
}

fn write_image(dir: &Path, image: &Image) -> Result<(), String> {
    let bytes = image.encode();
    let path = dir.join(format!("image-{:020}", image.index));
    let bytes = [&crc32fast::hash(&bytes).to_le_bytes(), &bytes[..]].concat();
    write_atomically(&path, &bytes, MODE).map_err(|error| failed("cannot write", &path, &error))?;
    for (_, old) in numbered(dir, "image-")?.into_iter().filter(|(_, old)| *old != path) {
        // It is only in the way.
        let _ = fs::remove_file(old);
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;
    use std::time::Duration;

    use bytes::Bytes;
    use uwasa_catalog::consensus::record;
    use uwasa_catalog::entry::Peer;
    use uwasa_catalog::entry::{Change, Entry, KeyChange};
    use uwasa_catalog::replica::{Replica, Settings};
    use uwasa_catalog::store::Store;
    use uwasa_core::time::Instant;

    use super::*;

    /// Writes an entry as a server does that knows no others.
    fn put(journal: &mut Journal, store: &mut Store, key: &str) {
        let change = Change::Key {
            key: Bytes::copy_from_slice(key.as_bytes()),
            change: KeyChange::Set { value: Bytes::from_static(b"v"), flags: 0 },
        };
        let entry = Entry { at: 0, change };
        let (mut bytes, mut records) = (Vec::new(), Vec::new());
        entry.encode(&mut bytes);
        let index = store.index() + 1;
        record::put(&mut records, index, 1, &bytes);
        journal.append(index, &records).unwrap();
        store.apply(index, &entry);
    }

    /// The log, and the tables that a server makes of it.
    fn open(dir: &Path) -> (Journal, Store) {
        let (journal, past) = Journal::open(dir).unwrap();
        let settings = Settings {
            me: 1,
            peer: Peer::default(),
            cluster: 1,
            election: Duration::from_secs(1),
            voters_min: 1,
            kept: 0,
        };
        let replica = Replica::open(settings, past, [0; 32], Instant::ZERO).unwrap();
        (journal, replica.store().clone())
    }

    fn keys(store: &Store) -> usize {
        store.keys().len()
    }

    #[test]
    fn what_was_acknowledged_is_there_wherever_the_last_write_was_cut() {
        let dir = tempfile::tempdir().unwrap();
        let (mut journal, mut store) = open(dir.path());
        for number in 0..5 {
            put(&mut journal, &mut store, &format!("k{number}"));
        }
        let (path, whole) = (journal.segment.path.clone(), journal.segment.len);
        put(&mut journal, &mut store, "torn");
        let bytes = fs::read(&path).unwrap();
        for end in usize::try_from(whole).unwrap()..bytes.len() {
            let copy = tempfile::tempdir().unwrap();
            fs::write(copy.path().join(path.file_name().unwrap()), &bytes[..end]).unwrap();
            let (_, restored) = open(copy.path());
            assert_eq!((keys(&restored), restored.index()), (5, 5), "{end}");
        }
    }

    #[test]
    fn values_of_keys_are_for_the_owner_alone() {
        let dir = tempfile::tempdir().unwrap();
        let (mut journal, mut store) = open(dir.path());
        put(&mut journal, &mut store, "secret");
        write_image(dir.path(), &Image::of(&store)).unwrap();
        for entry in fs::read_dir(dir.path()).unwrap() {
            let entry = entry.unwrap();
            let mode = entry.metadata().unwrap().permissions().mode();
            assert_eq!(mode & 0o077, 0, "{}: {mode:o}", entry.path().display());
        }
    }

    #[test]
    fn damage_in_the_middle_stops_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let (mut journal, mut store) = open(dir.path());
        for number in 0..5 {
            put(&mut journal, &mut store, &format!("k{number}"));
        }
        let path = journal.segment.path.clone();
        let mut bytes = fs::read(&path).unwrap();
        bytes[100] ^= 1;
        fs::write(&path, bytes).unwrap();
        let error = Journal::open(dir.path()).err().unwrap();
        assert!(error.contains("is damaged at byte"), "{error}");
    }

    /// Entries that were never agreed on give way to older places in the log, also when a segment is full just then.
    #[test]
    fn what_took_the_place_of_others_counts_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let (mut journal, _) = open(dir.path());
        let write = |journal: &mut Journal, index: u64, term: u64, key: &str| {
            let change = Change::Key {
                key: Bytes::copy_from_slice(key.as_bytes()),
                change: KeyChange::Set { value: Bytes::new(), flags: 0 },
            };
            let (mut bytes, mut records) = (Vec::new(), Vec::new());
            Entry { at: 0, change }.encode(&mut bytes);
            record::put(&mut records, index, term, &bytes);
            journal.append(index, &records).unwrap();
        };
        for index in 1..=9 {
            if index == 6 {
                journal.segment.len = SEGMENT_BYTES;
            }
            write(&mut journal, index, 1, &format!("old{index}"));
        }
        journal.segment.len = SEGMENT_BYTES;
        write(&mut journal, 3, 2, "new3");
        write(&mut journal, 4, 2, "new4");
        let (_, restored) = open(dir.path());
        let keys: Vec<_> = restored.keys().all(b"").map(|(key, _)| key.clone()).collect();
        assert_eq!(keys, ["new3", "new4", "old1", "old2"]);
    }

    #[test]
    fn an_image_makes_old_segments_unnecessary() {
        let dir = tempfile::tempdir().unwrap();
        let (mut journal, mut store) = open(dir.path());
        put(&mut journal, &mut store, "a");
        drop(journal);
        let (mut journal, mut store) = open(dir.path());
        put(&mut journal, &mut store, "b");
        write_image(dir.path(), &Image::of(&store)).unwrap();
        journal.image.index.store(store.index(), Ordering::Release);
        put(&mut journal, &mut store, "c");
        journal.keep_short(None);
        assert_eq!(numbered(dir.path(), "log-").unwrap().len(), 1);
        let (_, restored) = open(dir.path());
        assert_eq!((keys(&restored), restored.index()), (3, 3));
    }
}
