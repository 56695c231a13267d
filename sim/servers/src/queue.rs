//! A small event queue for what happens above gossip.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use uwasa_sim_scenario::Nanos;

/// Events in order of time, and then of creation.
pub(super) struct Queue<E> {
    heap: BinaryHeap<Reverse<(Nanos, u64, E)>>,
    pushed: u64,
}

impl<E: Ord> Queue<E> {
    pub(super) const fn new() -> Self {
        Self { heap: BinaryHeap::new(), pushed: 0 }
    }

    pub(super) fn push(&mut self, at: Nanos, event: E) {
        self.pushed += 1;
        self.heap.push(Reverse((at, self.pushed, event)));
    }

    /// When something is due next.
    pub(super) fn next(&self) -> Nanos {
        self.heap.peek().map_or(Nanos::MAX, |Reverse((at, ..))| *at)
    }

    pub(super) fn pop(&mut self) -> Option<E> {
        self.heap.pop().map(|Reverse((.., event))| event)
    }
}
