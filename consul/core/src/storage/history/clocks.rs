//! What the wall times in the history say about the leaders' clocks, and so how far each time can be trusted.
//!
//! An entry has a wall time, which jumps when the leader's clock is set, and a cluster time, which never jumps. Their
//! difference is the *offset*. With correct clocks it is constant within a term, and grows from one term to the next,
//! because the cluster time leaves out the pause between two leaders.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use uwasa_core::time::SECOND;

/// Clocks that differ by no more than this many nanoseconds count as equal.
pub(super) const TOLERANCE: u64 = SECOND;

/// The times of one entry.
#[derive(Clone, Copy)]
pub(super) struct Stamp {
    pub(super) term: u64,
    pub(super) cluster: u64,
    pub(super) wall: u64,
}

impl Stamp {
    fn offset(self) -> i128 {
        i128::from(self.wall) - i128::from(self.cluster)
    }
}

#[derive(Default)]
pub(super) struct Clocks {
    /// The last offset of each term.
    offsets: BTreeMap<u64, i128>,
    /// The first offset of the latest term. Many small steps away from it add up to a jump.
    first: i128,
    has_jumped_in_a_term: bool,
}

fn differs(one: i128, other: i128) -> bool {
    one.abs_diff(other) > u128::from(TOLERANCE)
}

fn falls(earlier: i128, later: i128) -> bool {
    later < earlier && differs(earlier, later)
}

impl Clocks {
    pub(super) fn observe(&mut self, stamp: Stamp) {
        if self.offsets.insert(stamp.term, stamp.offset()).is_none() {
            self.first = stamp.offset();
        }
        self.has_jumped_in_a_term |= differs(self.first, stamp.offset());
    }

    /// Whether any observed time is in doubt.
    pub(super) fn have_jumped(&self) -> bool {
        let mut pairs = self.offsets.values().zip(self.offsets.values().skip(1));
        self.has_jumped_in_a_term || pairs.any(|(earlier, later)| falls(*earlier, *later))
    }

    /// The times at which an entry may have been written. Nothing says which of two clocks was right, so the range covers:
    ///
    /// - the entry's own time;
    /// - its time by the clock with which its term ended;
    /// - its times by the clocks of both adjacent terms, if the offset falls between its term and one of them.
    pub(super) fn possible_times(&self, stamp: Stamp) -> RangeInclusive<i128> {
        let own = stamp.offset();
        let last = self.offsets.get(&stamp.term).copied().unwrap_or(own);
        let previous = self.offsets.range(..stamp.term).next_back().map_or(last, |it| *it.1);
        let next = self.offsets.range(stamp.term..).nth(1).map_or(last, |it| *it.1);
        let is_disputed = falls(previous, last) || falls(last, next);
        let others = if is_disputed { [previous, last, next] } else { [last; 3] };
        let others = others.into_iter().filter(|it| differs(own, *it));
        let (low, high) = others.fold((own, own), |(low, high), it| (low.min(it), high.max(it)));
        let cluster = i128::from(stamp.cluster);
        cluster + low..=cluster + high
    }
}
