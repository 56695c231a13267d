//! A replicated map whose entries expire. The last write wins, and anti-entropy repairs what was lost.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use uwasa::{Application, Context, Event};
use xxhash_rust::xxh3::xxh3_64;

pub const TTL_MAX: Duration = Duration::from_secs(3_600);
/// An expired entry stays as a tombstone. All stay equally long, so an older version never outlives it.
const KEPT_MS: u64 = 2 * TTL_MAX.as_millis() as u64;
/// Below the 4 MiB of a store, to leave room for what the others have accepted meanwhile.
const BYTES_MAX: usize = 3 << 20;
const BUCKETS: usize = 64;
const SYNC: u64 = 0;
/// An answer ends with the bucket that takes it beyond this size. The asker then asks for the rest, so nothing piles up on a slow line.
const PAGE_BYTES: usize = 64 << 10;
/// How long a member waits for the next page before it turns to another peer.
const PAGE_TIMEOUT: Duration = Duration::from_secs(3);

/// The greater one wins. Times are Unix milliseconds.
#[derive(Clone, Debug, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Entry {
    written: u64,
    expires: u64,
    value: String,
}

#[derive(Serialize, Deserialize)]
enum Message {
    /// Asks for the buckets from this one on whose hashes differ.
    Digest(usize, Vec<u64>),
    Entries(Vec<(String, Entry)>),
    /// The answer to a digest. It covers these buckets.
    Page(Range<usize>, Vec<(String, Entry)>),
}

pub struct Map {
    pub entries: BTreeMap<String, Entry>,
    digest: [u64; BUCKETS],
    bytes: usize,
    is_saved: bool,
    /// The page that it waits for: from which peer, from which bucket on, and until when.
    awaited: Option<(String, usize, Duration)>,
}

impl Default for Map {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            digest: [0; BUCKETS],
            bytes: 0,
            is_saved: true,
            awaited: None,
        }
    }
}

fn now(cx: &Context) -> u64 {
    cx.wall_clock().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

fn encode(it: &impl Serialize) -> Vec<u8> {
    rmp_serde::to_vec(it).expect("plain data")
}

fn bucket(key: &str) -> usize {
    xxh3_64(key.as_bytes()) as usize % BUCKETS
}

fn peers(cx: &Context) -> Vec<uwasa::Member> {
    cx.members().into_iter().filter(|it| it.is_alive() && it.name() != cx.name()).collect()
}

impl Map {
    pub fn get(&self, key: &str, cx: &Context) -> Option<String> {
        self.entries.get(key).filter(|it| now(cx) < it.expires).map(|it| it.value.clone())
    }

    /// False if the map is full. The entry is durable after the next [`Map::save`].
    pub fn put(&mut self, key: String, value: String, ttl: Duration, cx: &mut Context) -> bool {
        let old = self.entries.get(&key);
        let grows = old.is_none_or(|it| it.value.len() < value.len());
        if grows && self.bytes + key.len() + value.len() > BYTES_MAX {
            return false;
        }
        // It must win even if this clock is behind.
        let written = now(cx).max(old.map_or(0, |it| it.written + 1));
        let entry =
            Entry { written, expires: now(cx) + ttl.min(TTL_MAX).as_millis() as u64, value };
        let message = encode(&Message::Entries(vec![(key.clone(), entry.clone())]));
        peers(cx).iter().for_each(|it| _ = cx.send(it.name(), &message));
        self.set(&key, Some(entry));
        true
    }

    /// One call saves all earlier changes. False if they do not fit.
    pub fn save(&mut self, cx: &mut Context) -> bool {
        self.is_saved = self.is_saved || cx.store(encode(&self.entries)).is_ok();
        self.is_saved
    }

    fn set(&mut self, key: &str, new: Option<Entry>) {
        for (entry, sign) in [(&self.entries.remove(key), -1), (&new, 1)] {
            let Some(bytes) = entry.as_ref().map(|it| encode(&(key, it))) else { continue };
            self.digest[bucket(key)] ^= xxh3_64(&bytes);
            self.bytes = self.bytes.saturating_add_signed(sign * bytes.len() as isize);
        }
        self.entries.extend(new.map(|it| (key.into(), it)));
        self.is_saved = false;
    }

    fn merge(&mut self, entries: impl IntoIterator<Item = (String, Entry)>, cx: &Context) {
        let oldest = now(cx).saturating_sub(KEPT_MS);
        for (key, entry) in entries {
            if entry.written >= oldest && self.entries.get(&key) < Some(&entry) {
                self.set(&key, Some(entry));
            }
        }
    }

    fn ask(&self, peer: &str, first: usize, cx: &mut Context) {
        // If the queue is full, the timer asks again.
        _ = cx.send(peer, encode(&Message::Digest(first, self.digest.into())));
    }

    fn page(&self, first: usize, theirs: &[u64]) -> Message {
        let mut buckets = vec![Vec::new(); BUCKETS];
        self.entries.iter().for_each(|it| buckets[bucket(it.0)].push(it));
        let (mut end, mut bytes, mut entries) = (first, 0, Vec::new());
        while end < BUCKETS && bytes < PAGE_BYTES {
            if theirs.get(end) != Some(&self.digest[end]) {
                bytes += encode(&buckets[end]).len();
                entries.extend(buckets[end].iter().map(|it| (it.0.clone(), it.1.clone())));
            }
            end += 1;
        }
        Message::Page(first..end, entries)
    }
}

impl Application for Map {
    fn on_start(&mut self, cx: &mut Context) {
        // The others have what a damaged file has lost.
        self.merge(rmp_serde::from_slice::<BTreeMap<_, _>>(cx.stored()).unwrap_or_default(), cx);
        cx.set_timer(SYNC, Duration::from_millis(200));
    }

    fn on_timer(&mut self, _: u64, cx: &mut Context) {
        let (oldest, peers) = (now(cx).saturating_sub(KEPT_MS), peers(cx));
        let old = self.entries.iter().filter(|it| it.1.written < oldest);
        Vec::from_iter(old.map(|it| it.0.clone())).iter().for_each(|key| self.set(key, None));
        self.save(cx);
        self.awaited.take_if(|it| it.2 <= cx.now());
        let peer = peers.get(cx.random() as usize % peers.len().max(1));
        if let (Some(peer), None) = (peer, &self.awaited) {
            self.ask(peer.name(), 0, cx);
        }
        cx.set_timer(SYNC, Duration::from_millis(500));
    }

    fn on_event(&mut self, event: &Event, cx: &mut Context) {
        let Event::Message { from, payload, .. } = event else { return };
        match rmp_serde::from_slice(payload) {
            Ok(Message::Entries(entries)) => self.merge(entries, cx),
            Ok(Message::Digest(first, theirs)) if first > 0 || theirs != self.digest => {
                _ = cx.send(from, encode(&self.page(first, &theirs)));
            }
            Ok(Message::Page(buckets, entries)) => {
                self.merge(entries, cx);
                // It follows one peer at a time. Two would send the same buckets.
                if self.awaited.as_ref().is_none_or(|it| (&it.0, it.1) == (from, buckets.start)) {
                    let next = (from.clone(), buckets.end, cx.now() + PAGE_TIMEOUT);
                    self.awaited = (buckets.end < BUCKETS).then_some(next);
                    if self.awaited.is_some() {
                        self.ask(from, buckets.end, cx);
                    }
                }
            }
            _ => {}
        }
    }
}
