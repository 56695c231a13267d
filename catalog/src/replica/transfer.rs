//! Tables on their way to a server that lags behind: piece by piece, each acknowledged.

use uwasa_core::time::{Instant, SECOND};

use super::frame::Piece;
use crate::consensus::Place;
use crate::entry::{ServerId, Servers};
use crate::store::{Image, Pieces, Store};

/// Pieces on their way at once.
const AHEAD: u64 = 4;
/// How long a server may take to store the tables: a gigabyte on a very slow disk.
const STORING: u64 = 300 * SECOND;

/// Tables that are sent.
pub(super) struct Sending {
    pub(super) place: Place,
    term: u64,
    servers: Servers,
    pieces: std::iter::Peekable<Pieces>,
    sent: u64,
    taken: u64,
    /// When a piece was acknowledged last.
    pub(super) moved: Instant,
}

impl Sending {
    pub(super) fn new(
        store: Store,
        place: Place,
        term: u64,
        servers: Servers,
        now: Instant,
    ) -> Self {
        let pieces = Pieces::new(store).peekable();
        Self { place, term, servers, pieces, sent: 0, taken: 0, moved: now }
    }

    /// The pieces that may leave now.
    pub(super) fn next(&mut self) -> Vec<Piece> {
        let mut leaving = Vec::new();
        while self.sent < self.taken + AHEAD
            && let Some(mut image) = self.pieces.next()
        {
            (image.term, image.servers) = (self.place.term, self.servers.clone());
            let is_last = self.pieces.peek().is_none();
            let (term, servers) = (self.term, self.servers.clone());
            leaving.push(Piece { term, number: self.sent, is_last, servers, image });
            self.sent += 1;
        }
        leaving
    }

    /// So many pieces have come. Returns whether these are all.
    pub(super) fn take(&mut self, count: u64, now: Instant) -> bool {
        if count > self.taken && count <= self.sent {
            (self.taken, self.moved) = (count, now);
        }
        self.taken == self.sent && self.pieces.peek().is_none()
    }
}

/// A server that has all pieces. It needs the log behind them until it has caught up, or it would get tables for ever.
pub(super) struct Loading {
    /// The last entry that it has, or will have with the tables.
    pub(super) has: u64,
    moved: Instant,
}

impl Loading {
    pub(super) fn new(has: u64, now: Instant) -> Self {
        Self { has, moved: now }
    }

    /// It has acknowledged up to `matched`; from `near` on the log is kept anyway. Whether it is still waited for.
    pub(super) fn goes_on(&mut self, matched: u64, near: u64, now: Instant) -> bool {
        if matched > self.has {
            (self.has, self.moved) = (matched, now);
        }
        matched < near.max(self.has) && now.nanos_since(self.moved) < STORING
    }
}

/// Tables that arrive.
pub(super) struct Arriving {
    pub(super) from: ServerId,
    pub(super) term: u64,
    pub(super) image: Image,
    pub(super) count: u64,
}

impl Arriving {
    /// Begins with the first piece.
    pub(super) fn new(from: ServerId, piece: Piece) -> Self {
        Self { from, term: piece.term, image: piece.image, count: 1 }
    }

    /// Whether a piece goes on with these tables, and is not another answer to the same.
    pub(super) fn continues(&self, from: ServerId, piece: &Piece) -> bool {
        (self.from, self.term, self.image.index) == (from, piece.term, piece.image.index)
            && self.count == piece.number
    }

    pub(super) fn add(&mut self, piece: Piece) {
        self.image.join(piece.image);
        self.count += 1;
    }
}
