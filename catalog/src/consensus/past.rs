//! What a server finds on its disk when it begins: an image of the tables, and the log behind it.

use bytes::Bytes;
use raft::eraftpb::{Entry, HardState};
use thiserror::Error;

use super::log::{Log, conf_state};
use super::record::{self, Next};
use super::{Content, Place, wire};
use crate::entry::{self, Peer, ServerId, Servers};
use crate::store::{Applied, Image, Store};

/// The first byte of the content of a record that holds term, vote and commit, but no entry.
const STATE: u8 = 0xf0;

/// Why a log cannot be used.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Damage {
    /// Something in the middle of a file is no whole record.
    #[error("damaged at byte {at}: whole entries follow a broken one")]
    Broken {
        /// Where.
        at: usize,
    },
    /// A record holds what cannot be read.
    #[error("damaged at byte {at}: {why}")]
    Senseless {
        /// Where.
        at: usize,
        /// Why.
        why: String,
    },
    /// Entries are missing.
    #[error("damaged at byte {at}: entry {index} is missing")]
    Missing {
        /// Where.
        at: usize,
        /// The first that is.
        index: u64,
    },
}

/// The past of a server, as it is read file by file.
pub struct Past {
    pub(super) store: Store,
    pub(super) servers: Servers,
    pub(super) log: Log,
    /// Whether the log was written by a server that knew others.
    has_state: bool,
}

/// Appends term, vote and commit: they go before the entries that are written with them.
pub(super) fn put_state(out: &mut Vec<u8>, hard: &HardState) {
    let mut content = [STATE; 17];
    content[1..9].copy_from_slice(&hard.vote.to_le_bytes());
    content[9..].copy_from_slice(&hard.commit.to_le_bytes());
    record::put(out, 0, hard.term, &content);
}

/// Appends an entry.
pub(super) fn put_entry(out: &mut Vec<u8>, entry: &Entry) {
    record::put(out, entry.index, entry.term, &wire::content(entry));
}

impl Past {
    /// Begins with the newest image; without one with nothing.
    #[must_use]
    pub fn new(image: Option<Image>) -> Self {
        let mut log = Log::default();
        let Some(image) = image else {
            let (store, servers) = (Store::default(), Servers::default());
            return Self { store, servers, log, has_state: false };
        };
        let (servers, place) =
            (image.servers.clone(), Place { index: image.index, term: image.term });
        log.restart(place, conf_state(&servers));
        Self { store: image.store(place.index), servers, log, has_state: false }
    }

    /// Tables and servers as they are after an entry, and no log behind it.
    pub(super) fn certain(
        store: Store,
        servers: Servers,
        place: Place,
        (term, vote): (u64, ServerId),
    ) -> Self {
        let mut log = Log::default();
        log.restart(place, conf_state(&servers));
        (log.hard.term, log.hard.vote, log.hard.commit) = (term, vote, place.index);
        Self { store, servers, log, has_state: true }
    }

    /// Whether there is nothing at all.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.log.base.index == 0 && self.log.entries.is_empty() && !self.has_state
    }

    /// The last entry.
    #[must_use]
    pub fn last(&self) -> u64 {
        self.log.base.index + self.log.entries.len() as u64
    }

    /// The last entry with the term in which it was written. Of two logs the one with the later term is newer, then the
    /// longer one.
    #[must_use]
    pub fn written(&self) -> Place {
        let term = self.log.entries.back().map_or(self.log.base.term, |entry| entry.term);
        Place { index: self.last(), term }
    }

    /// The beginning of a cluster of this server alone, for when the others are lost for good. All of the log counts: its end
    /// may have been acknowledged, and nobody is left to ask.
    #[must_use]
    pub fn recover(mut self, me: ServerId, peer: Peer) -> Image {
        self.log.hard.commit = self.last();
        self.finish(me, peer.clone());
        let mut image = Image::of(&self.store);
        (image.index, image.term) = (self.last() + 1, self.log.hard.term + 1);
        image.servers = Servers::voting([(me, peer)]);
        image
    }

    /// Takes the records of a file over, but no entries from `end` on: the next file begins with what took their place.
    ///
    /// Returns how many of its bytes make sense.
    ///
    /// # Errors
    /// [`Damage`]. A torn end is none: nobody was told that it is there.
    pub fn read(&mut self, file: &Bytes, end: u64) -> Result<usize, Damage> {
        let mut at = 0;
        loop {
            let (record, next) = match record::next(file, at) {
                Next::End => return Ok(at),
                Next::Record(record, next) => (record, next),
                Next::Broken => {
                    let known = self.log.base.index;
                    let follows = |later| matches!(record::next(file, later), Next::Record(record, _) if record.index > known);
                    return if (at + 1..file.len()).any(follows) {
                        Err(Damage::Broken { at })
                    } else {
                        Ok(at)
                    };
                }
            };
            if record.index == 0 {
                self.read_state(record.term, record.content);
            } else if record.index < end {
                let content = file.slice_ref(record.content);
                self.read_entry(at, (record.index, record.term), content)?;
            }
            at = next;
        }
    }

    fn read_state(&mut self, term: u64, content: &[u8]) {
        let number = |range| {
            content
                .get(range)
                .and_then(|bytes: &[u8]| bytes.try_into().ok())
                .map(u64::from_le_bytes)
        };
        let (Some(&STATE), Some(vote), Some(commit)) =
            (content.first(), number(1..9), number(9..17))
        else {
            // A later version says something more that is no entry.
            return;
        };
        let hard = &mut self.log.hard;
        if term > hard.term || (term == hard.term && hard.vote == 0) {
            (hard.term, hard.vote) = (term, vote);
        }
        hard.commit = hard.commit.max(commit);
        self.has_state = true;
    }

    fn read_entry(
        &mut self,
        at: usize,
        (index, term): (u64, u64),
        content: Bytes,
    ) -> Result<(), Damage> {
        let last = self.last();
        // What stands behind an image of others and is older than it was given up for it.
        if index <= self.log.base.index || term < self.log.base.term {
            return Ok(());
        }
        if index > last + 1 {
            return Err(Damage::Missing { at, index: last + 1 });
        }
        let senseless = |why: String| Damage::Senseless { at, why };
        if !content.is_empty() && content[0] != wire::SERVERS {
            entry::Entry::decode(&content).map_err(|error| senseless(error.to_string()))?;
        }
        let entry = wire::entry(index, term, content)
            .ok_or_else(|| senseless("a change of servers cannot be read".to_owned()))?;
        self.log.append(&[entry]);
        Ok(())
    }

    /// Makes all changes that were agreed on. A log that one server wrote for itself is its own, and was agreed on whole.
    pub(super) fn finish(&mut self, me: ServerId, peer: Peer) {
        let last = self.last();
        let alone = !self.has_state && last > 0 && self.servers.all().next().is_none();
        if alone {
            let hard = &mut self.log.hard;
            (hard.term, hard.vote, hard.commit) = (1, me, last);
            self.servers = Servers::voting([(me, peer)]);
        }
        let written = self.written();
        let hard = &mut self.log.hard;
        hard.term = hard.term.max(written.term);
        hard.commit = hard.commit.clamp(self.log.base.index, last);
        let agreed = hard.commit - self.log.base.index;
        for entry in self.log.entries.iter().take(usize::try_from(agreed).unwrap_or(usize::MAX)) {
            let meaning = wire::meaning(entry);
            if let Content::Servers(change) = &meaning {
                self.servers.change(change);
            }
            apply(&mut self.store, entry.index, &meaning);
            self.log.applied = Place { index: entry.index, term: entry.term };
        }
        // Nobody waits yet.
        self.store.take_news();
        self.log.servers = conf_state(&self.servers);
        if alone {
            // A newcomer must get the servers with the tables: the log does not tell of the first.
            let applied = self.log.applied;
            self.log.restart(applied, conf_state(&self.servers));
        }
    }
}

/// Makes the change of an agreed entry.
pub(crate) fn apply(store: &mut Store, index: u64, meaning: &Content) -> Option<Applied> {
    if let Content::Entry(bytes) = meaning
        && let Ok(entry) = entry::Entry::decode(bytes)
    {
        return Some(store.apply(index, &entry));
    }
    store.pass(index);
    None
}
