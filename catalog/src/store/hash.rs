//! The hash by which servers compare their states.

use std::io;

use xxhash_rust::xxh3::Xxh3Default;

use super::{Snapshot, Store};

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
        rows.check_timings.clear();
        rows.lock_delays.clear();
        let mut hasher = Hasher(Xxh3Default::new());
        // Hashing cannot fail.
        let _ = rows.write(&mut hasher);
        hasher.0.digest()
    }
}
