//! Decides when an event stream batches its writes.
//!
//! A write costs as much as all other work for an event. So queued events share one write, and during a burst the stream
//! waits briefly for more. A single event never waits.

use std::time::Duration;

use tokio::time::Instant;

/// How long a stream waits for more events. The runtime's timer may double it.
pub(super) const BATCH_DELAY: Duration = Duration::from_millis(1);
/// The longest gap within a burst. It must exceed the delay.
const BURST_GAP: Duration = Duration::from_millis(5);
/// The length of a burst from which a stream batches.
const BURST_MIN: usize = 8;

/// The current burst of one stream.
#[derive(Debug)]
pub(super) struct Batching {
    burst: usize,
    last: Instant,
}

impl Batching {
    pub(super) fn new() -> Self {
        Self { burst: 0, last: Instant::now() }
    }

    /// Records a write of `count` events, and returns whether to wait before the next one.
    pub(super) fn wrote(&mut self, count: usize) -> bool {
        let now = Instant::now();
        let close = now.saturating_duration_since(self.last) < BURST_GAP;
        self.burst = if close { self.burst.saturating_add(count) } else { count };
        self.last = now;
        self.burst > BURST_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn only_bursts_are_batched() {
        let mut batching = Batching::new();
        for _ in 0..100 {
            sleep(BURST_GAP).await;
            assert!(!batching.wrote(1));
        }
        let gathered: Vec<bool> = (0..BURST_MIN + 1).map(|_| batching.wrote(1)).collect();
        assert_eq!(gathered.iter().position(|gathers| *gathers), Some(BURST_MIN - 1));
        sleep(2 * BATCH_DELAY).await;
        assert!(batching.wrote(1), "it goes on until they are further apart");
        sleep(BURST_GAP).await;
        assert!(!batching.wrote(1));
    }
}
