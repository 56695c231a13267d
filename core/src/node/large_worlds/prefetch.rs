//! Where a node's next input will read, for a driver that runs thousands of nodes and prefetches.

use core::ops::Range;

use crate::node::Node;
use crate::pool::Pool;

/// The addresses of a value.
fn span<T: ?Sized>(value: &T) -> Range<usize> {
    let start = core::ptr::from_ref(value).addr();
    start..start + size_of_val(value)
}

impl Node {
    /// Calls `hint` with the addresses outside the node itself that most inputs touch. It reads only the node.
    #[doc(hidden)]
    pub fn hot_memory(&self, pool: &Pool, mut hint: impl FnMut(Range<usize>)) {
        self.serf.coordinates.as_deref().map(span).into_iter().for_each(&mut hint);
        self.serf.outgoing.queues_in_use().map(span).into_iter().for_each(&mut hint);
        if self.swim.has_broadcasts() {
            let (buckets, pages, subjects) = self.swim.facts().directories();
            hint(span(buckets));
            hint(span(pages));
            let (suspicions, confirmed) = self.swim.suspicion_directories();
            [span(subjects), span(suspicions), span(confirmed)].into_iter().for_each(&mut hint);
        }
        let (name, profile) = pool.likely_slots(self.swim.me());
        name.map(span).into_iter().chain(profile.map(span)).for_each(hint);
    }
}
