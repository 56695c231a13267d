//! Results that are computed once for all callers: bodies, snapshots, and the prepared rows of large services.
//!
//! A value is a pure function of its key, so no answer depends on what the memo holds. Values own their data and pin no store.

mod instances;
#[cfg(test)]
mod tests;

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use uwasa_core::collections::Order as _;
use uwasa_core::time::{Instant, SECOND};

use crate::acl::{Audit, Authorizer};
use crate::cache_sizes::CacheSizes;
use crate::store::Version;
pub(crate) use instances::{OnNode, refresh};

/// The size to report for a value that only the callers who already wait for it may get.
pub(crate) const NOT_KEPT: usize = CacheSizes::FULL.responses + 1;
/// The least that an entry counts, which also bounds their number.
const ENTRY_BYTES: usize = 4 << 10;
/// Versions of one result. Readers of several may be queued at once.
const VERSIONS_MAX: usize = 3;
/// An entry goes when it was not used between two sweeps.
const SWEEP_INTERVAL: u64 = 300 * SECOND;

/// The shared results of one agent.
pub struct Memo {
    state: Mutex<State>,
    bytes_max: usize,
}

impl Default for Memo {
    fn default() -> Self {
        Self::new(CacheSizes::FULL.responses)
    }
}

#[derive(Default)]
struct State {
    /// The versions of each result, latest first.
    entries: BTreeMap<Vec<u8>, Vec<Entry>>,
    bytes: usize,
    /// Counts the lookups.
    clock: u64,
    /// The time and the clock of the last sweep.
    swept: (u64, u64),
}

type Value = Arc<dyn Any + Send + Sync>;
type Cell = Arc<OnceLock<Value>>;
/// Takes another version of a value, and returns the value with its size.
type Compute<'a> = &'a dyn Fn(Option<(Version, Value)>) -> (Value, usize);

struct Entry {
    version: Version,
    cell: Cell,
    /// 0 while it is computed.
    bytes: usize,
    used: u64,
}

/// All that a result depends on.
#[derive(Clone)]
pub(crate) struct Key {
    name: Vec<u8>,
    version: Version,
}

impl Key {
    /// `kind` stands for the type of the value.
    pub(crate) fn new(kind: &str, version: Version) -> Self {
        let mut name = Vec::with_capacity(160);
        name.extend(version.family.to_le_bytes());
        Self { name, version }.and(kind.as_bytes())
    }

    pub(crate) fn and(mut self, part: &[u8]) -> Self {
        self.name.extend((part.len() as u64).to_le_bytes());
        self.name.extend(part);
        self
    }

    /// Adds the ACL view: the rules and the default policy.
    pub(crate) fn seen_by(self, caller: &Authorizer) -> Self {
        let Some(identity) = &caller.identity else { return self.and(b"") };
        self.and(&[identity.default as u8]).and(caller.rules_id().as_bytes())
    }
}

/// The same bytes without spare capacity, which their length would not account for.
pub(crate) fn trimmed(bytes: Bytes) -> Bytes {
    Vec::from(bytes).into_boxed_slice().into()
}

impl Memo {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { state: Mutex::default(), bytes_max }
    }

    /// The size of the largest snapshot or table. Each caller would compute a value again that the memo cannot keep.
    pub(crate) const fn value_bytes_max(&self) -> usize {
        self.bytes_max / 3 * 2
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The value of a key. One caller computes it and its size, perhaps from another version; concurrent ones wait for that.
    pub(crate) fn get<T: Any + Send + Sync>(
        &self,
        key: &Key,
        compute: impl Fn(Option<(&Version, &T)>) -> (T, usize),
    ) -> Arc<T> {
        let value = self.get_any(key, &|other| {
            let (value, bytes) = compute(
                other.as_ref().and_then(|(version, it)| Some((version, it.downcast_ref()?))),
            );
            (Arc::new(value), bytes)
        });
        value.downcast().expect("a kind of key has one type of value")
    }

    /// The value of a key that is [seen by](Key::seen_by) this caller. The ACL audit counts each use as it would the computation.
    pub(crate) fn get_as<T: Any + Clone + Send + Sync>(
        &self,
        key: &Key,
        caller: &Authorizer,
        compute: impl Fn(&Authorizer) -> (T, usize),
    ) -> T {
        let found = self.get(key, |_| {
            let audit = Arc::new(Audit::muted());
            let (value, bytes) =
                compute(&Authorizer { audit: Some(Arc::clone(&audit)), ..caller.clone() });
            ((value, audit), bytes)
        });
        if let Some((audit, identity)) = caller.audit.as_ref().zip(caller.identity.as_ref()) {
            audit.repeat(identity.subject, &found.1);
        }
        found.0.clone()
    }

    /// The value of a key, if it is ready.
    pub(crate) fn peek<T: Any + Send + Sync>(&self, key: &Key) -> Option<Arc<T>> {
        Arc::clone(self.lock().find(key)?.cell.get()?).downcast().ok()
    }

    /// The same for a value of [`Self::get_as`].
    pub(crate) fn peek_as<T: Any + Clone + Send + Sync>(&self, key: &Key) -> Option<T> {
        self.peek::<(T, Arc<Audit>)>(key).map(|found| found.0.clone())
    }

    fn get_any(&self, key: &Key, compute: Compute<'_>) -> Value {
        // Entries are freed outside the lock.
        let (cell, mut dropped, mut size) = (self.lock().claim(key), Vec::new(), None);
        let value = cell.get_or_init(|| {
            let other = self.lock().latest(key);
            let (value, bytes) = compute(other);
            size = Some(ENTRY_BYTES.max(bytes + key.name.len()));
            value
        });
        if let Some(bytes) = size {
            self.lock().account(key, bytes, self.bytes_max, &mut dropped);
        }
        Arc::clone(value)
    }

    /// Frees all values, because the process is short of memory.
    pub fn clear(&self) {
        // Entries are freed outside the lock.
        let mut dropped = Vec::new();
        self.lock().remove(&|_| true, &mut dropped);
    }

    /// Frees what has not been used for some minutes. The driver calls it now and then.
    pub fn expire(&self, now: Instant) {
        let mut dropped = Vec::new();
        let mut state = self.lock();
        let (at, clock) = state.swept;
        if now.as_nanos() >= at + SWEEP_INTERVAL {
            state.swept = (now.as_nanos(), state.clock);
            state.remove(&|(_, used)| used <= clock, &mut dropped);
        }
    }
}

/// Whether an entry is the latest version, and its last use. The lowest is evicted first.
type Rank = (bool, u64);

impl State {
    fn find(&mut self, key: &Key) -> Option<&mut Entry> {
        self.clock += 1;
        let entry =
            self.entries.get_mut(&key.name)?.iter_mut().find(|it| it.version == key.version)?;
        entry.used = self.clock;
        Some(entry)
    }

    fn claim(&mut self, key: &Key) -> Cell {
        if let Some(entry) = self.find(key) {
            return Arc::clone(&entry.cell);
        }
        let cell = Cell::default();
        let entry = Entry {
            version: key.version.clone(),
            cell: Arc::clone(&cell),
            bytes: 0,
            used: self.clock,
        };
        self.entries.entry(key.name.clone()).or_default().insert(0, entry);
        cell
    }

    fn latest(&self, key: &Key) -> Option<(Version, Value)> {
        self.entries
            .get(&key.name)?
            .iter()
            .find_map(|it| Some((it.version.clone(), Arc::clone(it.cell.get()?))))
    }

    fn account(&mut self, key: &Key, bytes: usize, bytes_max: usize, dropped: &mut Vec<Entry>) {
        let Some(entry) = self.find(key).filter(|it| it.bytes == 0) else { return };
        entry.bytes = bytes;
        let own = entry.used;
        self.bytes += bytes;
        if let Some(versions) = self.entries.get_mut(&key.name) {
            dropped.extend(
                versions
                    .drain(VERSIONS_MAX.min(versions.len())..)
                    .inspect(|it| self.bytes -= it.bytes),
            );
        }
        if bytes > bytes_max {
            self.remove(&|(_, used)| used == own, dropped);
        } else if self.bytes > bytes_max {
            let all = self.entries.values().flat_map(|versions| versions.iter().enumerate());
            let mut ranks: Vec<_> = all.map(|(at, it)| ((at == 0, it.used), it.bytes)).collect();
            ranks.order();
            // An eighth goes at once, so that the scan is rare.
            let mut left = self.bytes;
            let last = ranks.into_iter().find_map(|(rank, size)| {
                left -= size;
                (left <= bytes.max(bytes_max / 8 * 7)).then_some(rank)
            });
            self.remove(&|rank| Some(rank) <= last, dropped);
        }
    }

    fn remove(&mut self, goes: &dyn Fn(Rank) -> bool, dropped: &mut Vec<Entry>) {
        self.entries.retain(|_, versions| {
            for at in (0..versions.len()).rev() {
                if versions[at].bytes > 0 && goes((at == 0, versions[at].used)) {
                    self.bytes -= versions[at].bytes;
                    dropped.push(versions.remove(at));
                }
            }
            !versions.is_empty()
        });
    }
}
