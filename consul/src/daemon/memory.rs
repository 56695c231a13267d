//! Fits the agent to the memory that this process can have.

use uwasa_consul_core::cache_sizes::CacheSizes;
use uwasa_platform_runtime::limits;

use crate::config::Config;

/// From this memory on, the reserve for responses covers what the allocator keeps of large buffers.
const AMPLE_BYTES: u64 = 2 << 30;

/// Makes the allocator of a small agent return large buffers at once. Call this before threads start.
pub(super) fn tune_allocator() {
    if limits::unthrottled_memory() < AMPLE_BYTES {
        uwasa_allocator::map_large_buffers();
    }
}

/// The sizes of the caches of an agent whose [`limit`] is `memory`.
pub(super) fn cache_sizes(memory: u64, is_server: bool) -> CacheSizes {
    CacheSizes::within(memory.min(limits::unthrottled_memory()), is_server)
}

/// In bytes: `limits.memory_mb`, unless that is 0.
pub(super) fn limit(config: &Config) -> u64 {
    // A client may share its configuration file with the servers, whose limit says nothing about its own host.
    let memory_mb = if config.server { config.limits.memory_mb } else { 0 };
    let (detected, configured) = (limits::memory(), memory_mb.saturating_mul(1 << 20));
    if configured > detected {
        tracing::warn!(
            target: "agent",
            "limits.memory_mb = {memory_mb} exceeds the {} MiB that this process can have: it may run out of memory before it refuses data",
            detected >> 20
        );
    }
    if configured == 0 { detected } else { configured }
}
