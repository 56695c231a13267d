//! Compresses datagrams in batches on idle threads of the pool, and hashes all effects in their original order.
//!
//! The world's thread compresses any batch that no other has taken in time. So it needs no idle thread, and seeds come first.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};

use uwasa_core::io::Output;
use uwasa_core::wire::packet::Packer;
use uwasa_sim_base::{Nanos, NodeIndex};

use crate::digest::{Digest, encode};

/// About a millisecond of work: much more than waking a thread, and it fits the L2 cache.
const BATCH_BYTES: usize = 128 << 10;
/// Enough to go on while a helper waits several time slices for its CPU.
const QUEUED_BYTES_MAX: usize = 2 << 20;
/// Keeps the queue below a tenth of a small world's memory.
const QUEUED_BYTES_PER_NODE: usize = 2 << 10;

/// Offers a job to another thread, which may run it at any time or never.
pub(crate) type Spawn = fn(Box<dyn FnOnce() + Send>);

#[derive(Debug)]
struct Datagram {
    sent_at: Nanos,
    from: NodeIndex,
    to: SocketAddr,
    /// Its place in [`Batch::effects`].
    plain: Range<usize>,
    /// Its place in [`Batch::compressed`], and by how much it has shrunk.
    encoded: Range<usize>,
    saved: usize,
}

#[derive(Debug, Default)]
struct Batch {
    /// Encoded effects, with the uncompressed datagrams between them.
    effects: Vec<u8>,
    datagrams: Vec<Datagram>,
    /// The encoded effects of the datagrams; empty until they are compressed.
    compressed: Vec<u8>,
    packer: Packer,
}

impl Batch {
    fn is_compressed(&self) -> bool {
        self.datagrams.is_empty() || !self.compressed.is_empty()
    }

    fn compress(&mut self) {
        if self.is_compressed() {
            return;
        }
        let Self { effects, datagrams, compressed, packer } = self;
        let plain = |it: &Datagram| &effects[it.plain.clone()];
        // A round of gossip often sends the same bytes to all its targets.
        for copies in datagrams.chunk_by_mut(|a, b| plain(a) == plain(b)) {
            let bytes = packer.complete(plain(&copies[0]));
            for it in copies {
                let (start, effect) = (compressed.len(), Output::Datagram { to: it.to, bytes });
                encode(it.sent_at, it.from, &effect, |part| compressed.extend_from_slice(part));
                (it.encoded, it.saved) = (start..compressed.len(), it.plain.len() - bytes.len());
            }
        }
    }

    fn drain(&mut self, digest: &mut Digest, on_saved: &mut dyn FnMut(Nanos, usize)) {
        self.compress();
        let mut start = 0;
        for it in self.datagrams.drain(..) {
            digest.add_encoded(&self.effects[start..it.plain.start]);
            digest.add_encoded(&self.compressed[it.encoded]);
            on_saved(it.sent_at, it.saved);
            start = it.plain.end;
        }
        digest.add_encoded(&self.effects[start..]);
        self.compressed.clear();
        self.effects.clear();
        // A push/pull can have megabytes.
        self.effects.shrink_to(4 * BATCH_BYTES);
    }
}

fn lock(batch: &Mutex<Batch>) -> MutexGuard<'_, Batch> {
    batch.lock().unwrap_or_else(|poisoned| {
        // A helper has panicked. The world's thread repeats its work, and so reports the same panic with its seed.
        let mut batch = poisoned.into_inner();
        batch.compressed.clear();
        batch
    })
}

#[derive(Debug, Default)]
pub(super) struct Pipeline {
    spawn: Option<Spawn>,
    open: Batch,
    queue: VecDeque<Arc<Mutex<Batch>>>,
    queued_bytes: usize,
    queued_bytes_max: usize,
    spare: Vec<Arc<Mutex<Batch>>>,
}

impl Pipeline {
    pub(super) fn new(spawn: Option<Spawn>, nodes: usize) -> Self {
        let queued_bytes_max =
            (nodes * QUEUED_BYTES_PER_NODE).clamp(3 * BATCH_BYTES, QUEUED_BYTES_MAX);
        Self { spawn, queued_bytes_max, ..Self::default() }
    }

    pub(super) fn add(&mut self, now: Nanos, node: NodeIndex, effect: &Output<'_>) {
        let Batch { effects, datagrams, .. } = &mut self.open;
        if let Output::Datagram { to, bytes } = *effect
            && Packer::is_deferred(bytes)
        {
            let plain = effects.len()..effects.len() + bytes.len();
            effects.extend_from_slice(bytes);
            datagrams.push(Datagram {
                sent_at: now,
                from: node,
                to,
                plain,
                encoded: 0..0,
                saved: 0,
            });
        } else {
            encode(now, node, effect, |part| effects.extend_from_slice(part));
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.open.effects.len() >= BATCH_BYTES
    }

    /// Closes the open batch, and hashes those that are ready, or all if it `is_last`. `on_saved` gets the time of each datagram
    /// and the bytes that compression has saved.
    pub(super) fn submit(
        &mut self,
        is_last: bool,
        digest: &mut Digest,
        on_saved: &mut dyn FnMut(Nanos, usize),
    ) {
        let spawn = self.spawn.filter(|_| !is_last);
        let (shared, has_work) = (self.spare.pop().unwrap_or_default(), !self.open.is_compressed());
        self.queued_bytes += self.open.effects.len();
        std::mem::swap(&mut self.open, &mut lock(&shared));
        // While all threads run seeds, the job of this batch's last use is still in the pool.
        if let Some(spawn) = spawn
            && has_work
            && Arc::strong_count(&shared) == 1
        {
            let shared = Arc::clone(&shared);
            spawn(Box::new(move || lock(&shared).compress()));
        }
        self.queue.push_back(shared);
        while let Some(oldest) = self.queue.front() {
            let is_due = spawn.is_none() || self.queued_bytes > self.queued_bytes_max;
            if !is_due && !oldest.try_lock().is_ok_and(|it| it.is_compressed()) {
                return;
            }
            let mut batch = lock(oldest);
            self.queued_bytes -= batch.effects.len();
            batch.drain(digest, on_saved);
            drop(batch);
            self.spare.extend(self.queue.pop_front());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add_gossip(pipeline: &mut Pipeline) {
        let mut bytes = vec![uwasa_core::msg::swim::MessageType::Compound as u8];
        bytes.resize(1_000, 0);
        let to = SocketAddr::from(([10, 0, 0, 1], 7946));
        while !pipeline.is_full() {
            pipeline.add(0, 0, &Output::Datagram { to, bytes: &bytes });
        }
    }

    #[test]
    fn a_small_world_queues_few_batches_while_no_thread_is_idle() {
        let (mut pipeline, mut digest) = (Pipeline::new(Some(drop), 200), Digest::new());
        for _ in 0..20 {
            add_gossip(&mut pipeline);
            pipeline.submit(false, &mut digest, &mut |_, _| {});
        }
        assert_eq!((pipeline.queue.len(), pipeline.spare.len()), (3, 1));
    }

    #[test]
    fn the_partial_work_of_a_helper_that_panics_is_discarded() {
        let mut pipeline = Pipeline::new(None, 200);
        add_gossip(&mut pipeline);
        let batch = Mutex::new(pipeline.open);
        let helper = std::panic::catch_unwind(|| {
            let mut batch = lock(&batch);
            batch.compressed.push(1);
            panic!("in the encoder");
        });
        assert!(helper.is_err() && !lock(&batch).is_compressed());
    }
}
