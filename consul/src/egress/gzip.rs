//! Compresses bodies, and one that callers share only once.

use std::collections::VecDeque;
use std::io::Write as _;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use uwasa_consul_core::headroom::Headroom;
use uwasa_core::time::Instant;

/// The fastest level.
const LEVEL: u32 = 1;
/// The memory is checked after each piece of a body.
const PIECE_BYTES: usize = 1 << 20;
/// The bodies that are remembered, apart from the latest, take this fraction of the budget for responses.
const RECENT_DIVISOR: usize = 4;
/// The watchers of one change come in quick succession.
const RECENT_TIME: Duration = Duration::from_secs(2);

/// `None`: the result does not fit into the memory.
pub(crate) fn compress(body: &[u8], headroom: Headroom) -> Option<Bytes> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::new(LEVEL));
    for (number, piece) in body.chunks(PIECE_BYTES).enumerate() {
        if number > 0 {
            // The encoder may still hold output, and data that it cannot compress grows a little.
            headroom.reserve(encoder.get_mut(), 2 * PIECE_BYTES).ok()?;
        }
        encoder.write_all(piece).ok()?;
    }
    Some(encoder.finish().ok()?.into())
}

/// The compressed form of a body, once it is known.
type Slot = Arc<OnceLock<Option<Bytes>>>;

struct Entry {
    /// Keeps its address from being used for another body.
    body: Bytes,
    compressed: Slot,
    used: Instant,
}

/// The bodies that were compressed last, the latest first.
#[derive(Default)]
pub(super) struct Recent(VecDeque<Entry>);

impl Recent {
    /// The place for the compressed form of a body.
    pub(super) fn slot(&mut self, body: Bytes, budget_bytes: usize, now: Instant) -> Slot {
        // Remembering a huge body would take the memory that the next one needs.
        if body.len() > budget_bytes {
            return Slot::default();
        }
        let known = self.0.iter().position(|it| std::ptr::eq::<[u8]>(&*it.body, &*body));
        let compressed =
            known.and_then(|at| self.0.remove(at)).map(|it| it.compressed).unwrap_or_default();
        self.trim(budget_bytes / RECENT_DIVISOR, now);
        self.0.push_front(Entry { body, compressed: Arc::clone(&compressed), used: now });
        compressed
    }

    fn trim(&mut self, bytes_max: usize, now: Instant) {
        let mut bytes = 0;
        self.expire(now);
        self.0.retain(|it| {
            bytes += it.body.len();
            bytes <= bytes_max
        });
    }

    pub(super) fn expire(&mut self, now: Instant) {
        self.0.retain(|it| now < it.used + RECENT_TIME);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
