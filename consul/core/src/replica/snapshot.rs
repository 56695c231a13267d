//! Snapshot transfer to a follower that is behind the compacted log, in acknowledged chunks.

use uwasa_core::time::{Instant, SECOND};

use super::Replica;
use super::frame::{Chunk, Frame};
use crate::entry::{Membership, ServerId};
use crate::raft::LogId;
use crate::store::{Chunks, Snapshot, Store};

/// Most unacknowledged chunks.
const CHUNKS_IN_FLIGHT: u64 = 4;
/// How long a follower may take to store a snapshot: enough for a gigabyte on a very slow disk.
const INSTALL_TIMEOUT: u64 = 300 * SECOND;

/// A snapshot that the leader is sending.
pub(super) struct OutgoingSnapshot {
    pub(super) log_id: LogId,
    term: u64,
    servers: Membership,
    chunks: std::iter::Peekable<Chunks>,
    sent: u64,
    acked: u64,
    /// When a chunk was last acknowledged.
    pub(super) last_progress: Instant,
}

impl OutgoingSnapshot {
    pub(super) fn new(
        store: Store,
        log_id: LogId,
        term: u64,
        servers: Membership,
        now: Instant,
    ) -> Self {
        let chunks = Chunks::new(store).peekable();
        Self { log_id, term, servers, chunks, sent: 0, acked: 0, last_progress: now }
    }

    /// The chunks that fit into the send window.
    pub(super) fn next(&mut self) -> Vec<Chunk> {
        let mut leaving = Vec::new();
        while self.sent < self.acked + CHUNKS_IN_FLIGHT
            && let Some(mut snapshot) = self.chunks.next()
        {
            (snapshot.term, snapshot.servers) = (self.log_id.term, self.servers.clone());
            let is_last = self.chunks.peek().is_none();
            let (term, servers) = (self.term, self.servers.clone());
            leaving.push(Chunk { term, number: self.sent, is_last, servers, snapshot });
            self.sent += 1;
        }
        leaving
    }

    /// Records that `count` chunks are acknowledged. Returns whether the transfer is complete.
    pub(super) fn take(&mut self, count: u64, now: Instant) -> bool {
        if count > self.acked && count <= self.sent {
            (self.acked, self.last_progress) = (count, now);
        }
        self.acked == self.sent && self.chunks.peek().is_none()
    }
}

/// A follower that has received a whole snapshot. The leader keeps the log after it until the follower has caught up;
/// otherwise it could need one snapshot after another.
pub(super) struct CatchUp {
    /// The follower's match index, or the snapshot's index if that is higher.
    pub(super) has: u64,
    last_progress: Instant,
}

impl CatchUp {
    pub(super) fn new(has: u64, now: Instant) -> Self {
        Self { has, last_progress: now }
    }

    /// Records the match index, and returns whether the log must still be kept. Entries from `near` on are kept anyway.
    pub(super) fn is_pending(&mut self, matched: u64, near: u64, now: Instant) -> bool {
        if matched > self.has {
            (self.has, self.last_progress) = (matched, now);
        }
        matched < near.max(self.has) && now.nanos_since(self.last_progress) < INSTALL_TIMEOUT
    }
}

/// A snapshot that a follower is receiving.
pub(super) struct IncomingSnapshot {
    pub(super) from: ServerId,
    pub(super) term: u64,
    pub(super) snapshot: Snapshot,
    pub(super) count: u64,
}

impl IncomingSnapshot {
    /// Starts with the first chunk.
    pub(super) fn new(from: ServerId, chunk: Chunk) -> Self {
        Self { from, term: chunk.term, snapshot: chunk.snapshot, count: 1 }
    }

    /// Whether a chunk is the next one of this snapshot.
    pub(super) fn continues(&self, from: ServerId, chunk: &Chunk) -> bool {
        (self.from, self.term, self.snapshot.index) == (from, chunk.term, chunk.snapshot.index)
            && self.count == chunk.number
    }

    pub(super) fn add(&mut self, chunk: Chunk) {
        self.snapshot.join(chunk.snapshot);
        self.count += 1;
    }
}

impl Replica {
    /// Abandons stalled snapshot transfers, also before the leader is ready, and all transfers when leadership ends.
    pub(super) fn expire_transfers(&mut self, now: Instant) {
        if !self.raft.is_leader() {
            self.outgoing.clear();
            self.catching_up.clear();
        }
        let near = self.raft.last().saturating_sub(self.settings.kept as u64 / 2);
        self.catching_up.retain(|to, catching_up| {
            let progress = self.raft.progress(*to);
            progress.is_some_and(|(matched, _)| catching_up.is_pending(matched, near, now))
        });
        let (timeout, mut late) = (self.stall_timeout(), Vec::new());
        self.outgoing.retain(|to, outgoing| {
            let is_late = now.nanos_since(outgoing.last_progress) >= timeout;
            late.extend(is_late.then_some(*to));
            !is_late
        });
        late.into_iter().for_each(|to| self.raft.report_snapshot(to, false));
    }

    pub(super) fn send_chunks(&mut self, to: ServerId) {
        let chunks = self.outgoing.get_mut(&to).map(OutgoingSnapshot::next).unwrap_or_default();
        for chunk in chunks {
            self.send(to, &Frame::Chunk(Box::new(chunk)));
        }
    }

    pub(super) fn on_chunk_ack(&mut self, to: ServerId, index: u64, count: u64, now: Instant) {
        let Some(outgoing) =
            self.outgoing.get_mut(&to).filter(|outgoing| outgoing.log_id.index == index)
        else {
            return;
        };
        if outgoing.take(count, now) {
            self.outgoing.remove(&to);
            self.catching_up.insert(to, CatchUp::new(index, now));
            self.raft.report_snapshot(to, true);
        } else {
            self.send_chunks(to);
        }
    }

    pub(super) fn on_chunk(&mut self, from: ServerId, chunk: Chunk, now: Instant) {
        let (is_last, index) = (chunk.is_last, chunk.snapshot.index);
        match &mut self.incoming {
            Some(incoming) if incoming.continues(from, &chunk) => incoming.add(chunk),
            _ if chunk.number == 0 => self.incoming = Some(IncomingSnapshot::new(from, chunk)),
            _ => return,
        }
        let count = self.incoming.as_ref().map_or(0, |incoming| incoming.count);
        self.send(from, &Frame::ChunkAck { index, count });
        let Some(IncomingSnapshot { term, snapshot, .. }) = self.incoming.take_if(|_| is_last)
        else {
            return;
        };
        let log_id = LogId { index, term: snapshot.term };
        match self.raft.step_snapshot(from, term, log_id, &snapshot.servers, now) {
            Ok(true) => self.received = Some(snapshot),
            Ok(false) => {}
            Err(refused) => self.refused.push((from, refused)),
        }
    }

    /// Installs a received snapshot once it is synced.
    pub(super) fn install(&mut self, token: u64) {
        let Some((_, snapshot)) = self.installing.take_if(|(wanted, _)| *wanted <= token) else {
            return;
        };
        self.servers = snapshot.servers.clone();
        let log_id = LogId { index: snapshot.index, term: snapshot.term };
        self.store = snapshot.store(log_id.index);
        self.store.replaced();
        self.raft.applied(log_id, None);
    }
}
