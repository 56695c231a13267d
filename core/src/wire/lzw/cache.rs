//! A cache of compressed messages, for processes that run many nodes.

use core::hash::BuildHasher as _;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

/// What the tables need for a pair besides its bytes, roughly.
const PAIR_BYTES: usize = 128;

/// Compressed messages that may come again. It keeps nothing until it is given room.
///
/// Only equal bytes are found, and only what was compressed here is kept: nothing comes out that would not come out
/// without it.
#[derive(Debug, Default)]
pub(crate) struct Cache {
    /// Most bytes kept.
    room: usize,
    hasher: FixedState,
    /// Takes half of the room.
    recent: Pairs,
    /// What was recent until that was full. Whatever is found here is recent again.
    older: Pairs,
}

#[derive(Debug)]
struct Pair {
    message: Box<[u8]>,
    compressed: Box<[u8]>,
}

/// By which half a pair is looked for.
#[derive(Clone, Copy)]
enum Half {
    Message,
    Compressed,
}

/// Pairs by the hash of one half.
type Table = HashTable<(u64, Arc<Pair>)>;

#[derive(Debug, Default)]
struct Pairs {
    by_message: Table,
    by_compressed: Table,
    bytes: usize,
}

impl Cache {
    /// Keeps up to `bytes` from now on.
    pub(crate) fn set_room(&mut self, bytes: usize) {
        self.room = bytes;
    }

    /// Whether it keeps anything: whoever gave it room drives many nodes.
    pub(crate) fn is_shared(&self) -> bool {
        self.room > 0
    }

    /// Appends the compressed form of `message` to `out`: the one that is kept, or what `compress` appends. It may append
    /// nothing, which is not kept.
    pub(crate) fn compress(
        &mut self,
        message: &[u8],
        out: &mut Vec<u8>,
        compress: impl FnOnce(&mut Vec<u8>),
    ) {
        if let Some(pair) = self.find(Half::Message, message) {
            out.extend_from_slice(&pair.compressed);
            return;
        }
        let start = out.len();
        compress(out);
        let compressed = out.get(start..).unwrap_or_default();
        if !compressed.is_empty() && bytes_of(message, compressed) <= self.room / 2 {
            let pair = Pair { message: message.into(), compressed: compressed.into() };
            self.keep(&Arc::new(pair));
        }
    }

    /// Appends the message whose compressed form this is to `out`; false if it is not kept, or longer than `limit`.
    pub(crate) fn inflate(&mut self, compressed: &[u8], limit: usize, out: &mut Vec<u8>) -> bool {
        let pair = self.find(Half::Compressed, compressed);
        let Some(pair) = pair.filter(|pair| pair.message.len() <= limit) else { return false };
        out.extend_from_slice(&pair.message);
        true
    }

    fn find(&mut self, half: Half, bytes: &[u8]) -> Option<Arc<Pair>> {
        if self.room == 0 {
            return None;
        }
        let hash = self.hasher.hash_one(bytes);
        if let Some(pair) = self.recent.find(half, hash, bytes) {
            return Some(pair);
        }
        let pair = self.older.find(half, hash, bytes)?;
        self.keep(&pair);
        Some(pair)
    }

    fn keep(&mut self, pair: &Arc<Pair>) {
        let bytes = bytes_of(&pair.message, &pair.compressed);
        if self.recent.bytes + bytes > self.room / 2 {
            self.older = core::mem::take(&mut self.recent);
        }
        self.recent.bytes += bytes;
        let Pairs { by_message, by_compressed, .. } = &mut self.recent;
        for (table, half) in [(by_message, &pair.message), (by_compressed, &pair.compressed)] {
            let hash = self.hasher.hash_one(&**half);
            table.insert_unique(hash, (hash, Arc::clone(pair)), |(hash, _)| *hash);
        }
    }
}

/// What a pair takes.
const fn bytes_of(message: &[u8], compressed: &[u8]) -> usize {
    PAIR_BYTES + message.len() + compressed.len()
}

impl Pairs {
    fn find(&self, half: Half, hash: u64, bytes: &[u8]) -> Option<Arc<Pair>> {
        let found = match half {
            Half::Message => self.by_message.find(hash, |(_, pair)| *pair.message == *bytes),
            Half::Compressed => {
                self.by_compressed.find(hash, |(_, pair)| *pair.compressed == *bytes)
            }
        };
        found.map(|(_, pair)| Arc::clone(pair))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Says the message backwards; whether it had to.
    fn compress(cache: &mut Cache, message: &[u8]) -> (Vec<u8>, bool) {
        let (mut out, mut asked) = (b"before".to_vec(), false);
        cache.compress(message, &mut out, |out| {
            asked = true;
            out.extend(message.iter().rev());
        });
        assert!(out.starts_with(b"before"), "it appends");
        (out.split_off(6), asked)
    }

    fn inflate(cache: &mut Cache, compressed: &[u8], limit: usize) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        cache.inflate(compressed, limit, &mut out).then_some(out)
    }

    #[test]
    fn what_is_kept_is_not_compressed_again() {
        let mut cache = Cache::default();
        cache.set_room(1_000);
        assert_eq!(compress(&mut cache, b"abc"), (b"cba".to_vec(), true));
        assert_eq!(compress(&mut cache, b"abc"), (b"cba".to_vec(), false));
        assert_eq!(inflate(&mut cache, b"cba", 3), Some(b"abc".to_vec()));
        assert_eq!(inflate(&mut cache, b"cba", 2), None, "above the limit");
        assert_eq!(inflate(&mut cache, b"abc", 3), None);
    }

    #[test]
    fn without_room_nothing_is_kept() {
        let mut cache = Cache::default();
        for _ in 0..2 {
            assert_eq!(compress(&mut cache, b"abc"), (b"cba".to_vec(), true));
        }
        assert_eq!(inflate(&mut cache, b"cba", 3), None);
        assert_eq!((cache.recent.bytes, cache.older.bytes), (0, 0));
    }

    #[test]
    fn room_is_kept_to_and_what_is_asked_for_stays() {
        let mut cache = Cache::default();
        cache.set_room(2_000);
        compress(&mut cache, b"used");
        for number in 0..1_000_u32 {
            compress(&mut cache, &number.to_le_bytes());
            assert!(cache.recent.bytes <= 1_000 && cache.older.bytes <= 1_000);
            assert!(!compress(&mut cache, b"used").1, "asked for all the time");
        }
        assert!(compress(&mut cache, &0_u32.to_le_bytes()).1, "forgotten");
        assert!(compress(&mut cache, &[7; 500]).1);
        assert!(compress(&mut cache, &[7; 500]).1, "a pair may take half of the room");
    }
}
