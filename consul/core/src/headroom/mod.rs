//! The memory that an agent has left for large responses and uploads. Every buffer that holds a whole response grows through [`Headroom`].
//!
//! The use of memory is measured, not derived from the size of the state. So it includes the other responses, a restore in
//! progress, and what the allocator has not given back, and nothing has to be released when a response ends. Before a buffer is
//! refused, the process returns its free pages, and then drops the caches that nobody uses.

#[cfg(test)]
pub(crate) mod tests;

use std::fmt;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

/// A larger buffer must leave the whole reserve free. A smaller one may use a part of it.
pub const LARGE_BYTES: usize = 8 << 20;
/// A buffer up to this fraction of the memory is never refused, and causes no measurement. The budget of [`crate::egress`] bounds
/// the sum of such buffers.
const UNCHECKED_DIVISOR: u64 = 128;
/// No agent checks a buffer up to this size, which holds any single KV value of the default size.
pub(crate) const UNCHECKED_MIN: usize = 1 << 20;
/// A smaller request is never refused for lack of memory, so that locks and changes of health go on.
pub const UPLOAD_BYTES: usize = 64 << 10;
/// This fraction of the memory stays free for Raft, writes and small responses.
const RESERVE_DIVISOR: u64 = 8;
/// Large buffers leave at least this much free, or else a quarter of the memory.
const RESERVE_MIN: u64 = 64 << 20;
/// A buffer grows by this fraction of its length. Capacity is not resident before it is written, so a measurement may miss it,
/// but the unwritten capacity of all buffers fits into the reserve.
const STEP_DIVISOR: usize = 16;
/// An agent whose memory stays full makes room again only after its use has grown by this fraction of its limit.
const REGROWTH_DIVISOR: u64 = 32;

/// A response does not fit into the memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "overloaded: the response does not fit into the free memory of an agent. Read less at once, or give the agents more memory. \
     A write may have taken effect"
)]
pub struct NoMemory;

/// The process in which an agent runs.
pub trait Process: Send + Sync {
    /// Measures how many bytes the process has now.
    fn used(&self) -> u64;
    /// Returns the pages that the allocator keeps for later to the operating system.
    fn release_free_pages(&self);
    /// Empties the response cache, and passes [`Input::MemoryPressure`](crate::agent::Input::MemoryPressure) to the agent.
    fn drop_caches(&self);
}

/// Decides whether a buffer may grow.
#[derive(Clone, Copy)]
pub struct Headroom(Option<&'static Gauge>);

struct Gauge {
    process: Box<dyn Process>,
    /// The bytes within which the operator wants the agent to stay.
    memory: u64,
    /// The bytes at which the system ends the process.
    limit: u64,
    /// The bytes that have arrived from other agents since the last measurement for them.
    received: AtomicUsize,
    /// The least use that was measured since the process last made room as a precaution.
    least_used: AtomicU64,
}

impl fmt::Debug for Headroom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Headroom").field(&self.0.map(|gauge| gauge.memory)).finish()
    }
}

/// The use of memory above which the reserve begins.
fn below_reserve(memory: u64) -> u64 {
    memory - (memory / RESERVE_DIVISOR).max(RESERVE_MIN.min(memory / 4))
}

impl Headroom {
    /// For simulated agents, and for results whose size is bounded.
    pub const UNLIMITED: Self = Self(None);

    /// For a process that should stay within `memory` bytes, and that the system ends at `limit` bytes. Call it once for a process,
    /// because the result is never freed.
    #[must_use]
    pub fn new(memory: u64, limit: u64, process: Box<dyn Process>) -> Self {
        Self(Some(Box::leak(Box::new(Gauge {
            process,
            memory,
            // An operator who configures more than was detected knows better.
            limit: limit.max(memory),
            received: AtomicUsize::new(0),
            least_used: AtomicU64::new(0),
        }))))
    }

    /// The bytes at which the system ends the process.
    #[must_use]
    pub fn limit(self) -> u64 {
        self.0.map_or(u64::MAX, |gauge| gauge.limit)
    }

    /// Checks an allocation that the caller makes itself.
    ///
    /// # Errors
    /// It is large, and would use the reserve.
    pub fn admit(self, bytes: usize) -> Result<(), NoMemory> {
        if bytes <= self.unchecked_bytes() { Ok(()) } else { self.make_room(bytes, bytes) }
    }

    /// Checks that a buffer of this length would fit if the process had nothing else. What can never fit must not cost the caches.
    ///
    /// # Errors
    /// It would not.
    pub fn could_hold(self, length: usize) -> Result<(), NoMemory> {
        let fits = self.0.is_none_or(|gauge| length as u64 <= gauge.ceiling(length));
        if fits || length <= self.unchecked_bytes() { Ok(()) } else { Err(NoMemory) }
    }

    /// Checks that the agent may take another [`UPLOAD_BYTES`] of a request. Unlike responses, requests have no budget that bounds
    /// their sum.
    ///
    /// # Errors
    /// The process has begun to use its reserve.
    pub fn admit_upload(self) -> Result<(), NoMemory> {
        let Some(gauge) = self.0 else { return Ok(()) };
        // The whole reserve stays free, because each accepted write is copied into the log, the WAL and the messages of Raft.
        let allowed = below_reserve(gauge.limit);
        if gauge.shrink_to(allowed) <= allowed { Ok(()) } else { Err(NoMemory) }
    }

    /// Makes a buffer's capacity suffice for `more` bytes.
    ///
    /// # Errors
    /// The buffer is large and would use the reserve, or the system refuses the memory.
    pub fn reserve(self, buffer: &mut Vec<u8>, more: usize) -> Result<(), NoMemory> {
        let length = buffer.len() + more;
        if length <= buffer.capacity() {
            return Ok(());
        }
        let unchecked = self.unchecked_bytes();
        if length <= unchecked {
            buffer.reserve_exact((2 * buffer.capacity()).clamp(length, unchecked) - buffer.len());
            return Ok(());
        }
        let step = more.max(buffer.len() / STEP_DIVISOR).max(unchecked / 2);
        self.make_room(step, length)?;
        buffer.try_reserve_exact(step).map_err(|_| NoMemory)
    }

    /// Counts bytes that have arrived from another agent. Many small messages can fill the memory too, with views or with the state,
    /// so the process makes room now and then although no buffer asks for it.
    pub fn note_received(self, bytes: usize) {
        let Some(gauge) = self.0 else { return };
        if gauge.received.fetch_add(bytes, Relaxed) + bytes < self.unchecked_bytes() / 4 {
            return;
        }
        gauge.received.store(0, Relaxed);
        let used = gauge.process.used();
        let least = gauge.least_used.fetch_min(used, Relaxed);
        let ceiling = below_reserve(gauge.limit);
        if used > ceiling && used > least.saturating_add(gauge.limit / REGROWTH_DIVISOR) {
            gauge.least_used.store(gauge.shrink_to(ceiling), Relaxed);
        }
    }

    fn unchecked_bytes(self) -> usize {
        let share = usize::try_from(self.limit() / UNCHECKED_DIVISOR).unwrap_or(usize::MAX);
        share.clamp(UNCHECKED_MIN, LARGE_BYTES)
    }

    /// Checks that `more` bytes fit, for a buffer that then has this `length`.
    fn make_room(self, more: usize, length: usize) -> Result<(), NoMemory> {
        let Some(gauge) = self.0 else { return Ok(()) };
        self.could_hold(length)?;
        let allowed = gauge.ceiling(length).saturating_sub(more as u64);
        if gauge.shrink_to(allowed) <= allowed { Ok(()) } else { Err(NoMemory) }
    }
}

impl Gauge {
    /// The most that the process may use while it has a buffer of this length.
    fn ceiling(&self, length: usize) -> u64 {
        if length > LARGE_BYTES {
            below_reserve(self.memory)
        } else {
            self.limit - self.limit / RESERVE_DIVISOR
        }
    }

    /// Gives up as little as it takes to use no more than `allowed` bytes. Returns the use afterwards, which may still be higher.
    fn shrink_to(&self, allowed: u64) -> u64 {
        let mut used = self.process.used();
        if used > allowed {
            self.process.release_free_pages();
            used = self.process.used();
        }
        if used > allowed {
            self.process.drop_caches();
            self.process.release_free_pages();
            used = self.process.used();
        }
        used
    }
}
