//! The memory that an agent has left for large responses. Every buffer that holds a whole response grows through [`Headroom`].
//!
//! The use of memory is measured, not derived from the size of the state. So it includes the other responses, a restore in
//! progress, and what the allocator has not given back, and nothing has to be released when a response ends.

/// A buffer up to this size is never refused, and causes no measurement. The budget of [`crate::egress`] bounds their sum.
pub const UNCHECKED_BYTES: usize = 8 << 20;
/// This fraction of the memory stays free for Raft, writes and small responses.
const RESERVE_DIVISOR: u64 = 8;
/// The unchecked buffers do not shrink with the memory, so a small agent keeps this much free, or else a quarter of its memory.
const RESERVE_MIN: u64 = 64 << 20;
/// A buffer grows by this fraction of its length. Capacity is not resident before it is written, so a measurement may miss it,
/// but the unwritten capacity of all buffers fits into the reserve.
const STEP_DIVISOR: usize = 16;

/// A response does not fit into the memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "overloaded: the response does not fit into the free memory of an agent. Read less at once, or give the agents more memory. \
     A write may have taken effect"
)]
pub struct NoMemory;

/// Decides whether a buffer may grow.
#[derive(Clone, Copy, Debug)]
pub struct Headroom {
    memory: u64,
    used: fn() -> u64,
}

impl Headroom {
    /// For simulated agents, and for results whose size is bounded.
    pub const UNLIMITED: Self = Self::new(u64::MAX, || 0);

    /// For a process that may have `memory` bytes. `used` measures how many it has now.
    #[must_use]
    pub const fn new(memory: u64, used: fn() -> u64) -> Self {
        Self { memory, used }
    }

    /// Checks an allocation that the caller makes itself.
    ///
    /// # Errors
    /// It is large, and would use the reserve.
    pub fn admit(self, bytes: usize) -> Result<(), NoMemory> {
        if bytes <= UNCHECKED_BYTES || self.has(bytes) { Ok(()) } else { Err(NoMemory) }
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
        if length <= UNCHECKED_BYTES {
            buffer.reserve_exact(
                (2 * buffer.capacity()).clamp(length, UNCHECKED_BYTES) - buffer.len(),
            );
            return Ok(());
        }
        let step = more.max(buffer.len() / STEP_DIVISOR).max(UNCHECKED_BYTES / 2);
        if self.has(step) {
            buffer.try_reserve_exact(step).map_err(|_| NoMemory)
        } else {
            Err(NoMemory)
        }
    }

    fn has(self, bytes: usize) -> bool {
        let reserve = (self.memory / RESERVE_DIVISOR).max(RESERVE_MIN.min(self.memory / 4));
        (self.used)().saturating_add(bytes as u64) <= self.memory - reserve
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_buffer_is_refused_and_only_if_it_would_use_the_reserve() {
        let unmeasured = Headroom::new(0, || unreachable!("a small response costs no measurement"));
        let mut buffer = vec![0; UNCHECKED_BYTES - 1];
        assert_eq!(unmeasured.reserve(&mut buffer, 1), Ok(()));
        assert_eq!(buffer.capacity(), UNCHECKED_BYTES);
        let headroom = Headroom::new(800 << 20, || 680 << 20);
        assert_eq!(headroom.reserve(&mut Vec::new(), 20 << 20), Ok(()));
        assert_eq!(headroom.reserve(&mut Vec::new(), 21 << 20), Err(NoMemory));
    }
}
