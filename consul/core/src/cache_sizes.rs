//! Divides an agent's memory among its three caches: the views, the response cache, and the past of services.

/// What the process needs without any cache or state.
const BASE_BYTES: u64 = 32 << 20;
/// The caches may take this fraction of the remaining memory. The state of a server has another such fraction, and the rest is for
/// responses, snapshots and what the allocator wastes.
const BUDGET_DIVISOR: u64 = 3;
/// A smaller budget would not hold the DNS answers of a small cluster, and saves too little to matter.
const BUDGET_MIN: u64 = 4 << 20;

/// The most bytes that each cache of an agent may take.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CacheSizes {
    /// All views together.
    pub views: usize,
    /// The response cache.
    pub responses: usize,
    /// The changes of instances that a server keeps for `consul health`.
    pub past: usize,
}

impl CacheSizes {
    /// The sizes of an agent that has enough memory.
    pub const FULL: Self = Self { views: 192 << 20, responses: 48 << 20, past: 56 << 20 };

    /// The sizes for an agent that should stay within `memory` bytes. All shrink by the same factor.
    #[must_use]
    pub fn within(memory: u64, is_server: bool) -> Self {
        let mut full = Self::FULL;
        if !is_server {
            full.past = 0;
        }
        let wanted = (full.views + full.responses + full.past) as u64;
        let budget = (memory.saturating_sub(BASE_BYTES) / BUDGET_DIVISOR).clamp(BUDGET_MIN, wanted);
        let share = |bytes: usize| usize::try_from(bytes as u64 * budget / wanted).unwrap_or(bytes);
        Self { views: share(full.views), responses: share(full.responses), past: share(full.past) }
    }

    /// The largest snapshot or delta that a view takes. Its rows are several times as large once they are decoded.
    pub(crate) const fn encoded_view(self) -> usize {
        self.views / 6
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_with_a_gibibyte_or_without_a_limit_has_the_full_sizes() {
        // The last is a machine of 1 GiB, of which the kernel keeps some.
        for memory in [u64::MAX, 1 << 30, 950 << 20] {
            assert_eq!(CacheSizes::within(memory, true), CacheSizes::FULL);
            assert_eq!(
                CacheSizes::within(memory, false),
                CacheSizes { past: 0, ..CacheSizes::FULL }
            );
        }
    }

    #[test]
    fn the_caches_of_a_small_agent_share_a_third_of_its_memory() {
        let mebibytes =
            |sizes: CacheSizes| [sizes.views, sizes.responses, sizes.past].map(|it| it >> 20);
        assert_eq!(mebibytes(CacheSizes::within(100 << 20, false)), [18, 4, 0]);
        assert_eq!(mebibytes(CacheSizes::within(200 << 20, true)), [36, 9, 10]);
        assert_eq!(mebibytes(CacheSizes::within(0, false)), [3, 0, 0]);
    }
}
