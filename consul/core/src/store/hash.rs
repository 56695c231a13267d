//! The hash by which servers compare their states.

use std::io;

use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3Default;

use super::{Row, Snapshot, Store};

/// The key by which a simulation makes one replica differ from the others.
static STRAY_KEY: Bytes = Bytes::from_static(b"\0diverged");

struct Hasher(Xxh3Default);

impl io::Write for Hasher {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Store {
    /// A hash of all rows. It follows the snapshot's encoding, so only servers of one protocol level may compare it.
    pub(crate) fn state_hash(&self) -> u64 {
        let mut rows = Snapshot::of(self);
        // Replicas may differ in these after a rolling upgrade, since earlier releases skip them or keep them otherwise.
        (rows.at, rows.restored, rows.staged) = (0, None, None);
        rows.origins.clear();
        rows.check_timings.clear();
        rows.lock_delays.clear();
        let mut hasher = Hasher(Xxh3Default::new());
        // Hashing cannot fail.
        let _ = rows.write(&mut hasher);
        hasher.0.digest()
    }

    /// Adds or removes a key outside the log, as a bug or bad memory would.
    pub fn set_stray_key(&mut self, is_present: bool) {
        let (value, session) = (Bytes::new(), None);
        let row = Row { value, flags: 0, session, lock_index: 0, create_index: 1, modify_index: 1 };
        if is_present {
            self.keys.rows.insert(&STRAY_KEY, row);
        } else {
            self.keys.rows.remove(&STRAY_KEY);
        }
    }

    /// Whether it has the key of [`Self::set_stray_key`].
    #[must_use]
    pub fn has_stray_key(&self) -> bool {
        self.keys.get(&STRAY_KEY).is_some()
    }
}
