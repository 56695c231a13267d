//! When TCP sends a lost segment again.

use uwasa_core::rng::Rng;
use uwasa_sim_scenario::{Link, Nanos};

use super::link::draw_delay;

/// First wait for an answer to a connection request.
pub(crate) const CONNECT_RTO: Nanos = 1_000_000_000;
/// First wait for an acknowledgement of data.
pub(crate) const DATA_RTO: Nanos = 200_000_000;
/// Longest wait between two tries.
const RTO_MAX: Nanos = 120_000_000_000;
/// Tries before the kernel gives a connection request up, as Linux does (about two minutes).
pub(super) const CONNECT_TRIES: u32 = 6;
/// Tries before the kernel gives data up, as Linux does (about a quarter of an hour).
pub(super) const DATA_TRIES: u32 = 15;

/// The delay of one segment: each loss costs one more timeout, doubling. Faster recovery by duplicate acknowledgements
/// is left out, because a push/pull message is mostly one chunk and its loss is a loss at the tail.
pub(super) fn segment_delay(
    link: &Link,
    rto: Nanos,
    rng: &mut Rng,
    mut in_burst: impl FnMut() -> bool,
) -> Nanos {
    let mut delay = draw_delay(link, rng);
    if link.stream_loss {
        let mut tries = 0;
        while tries < DATA_TRIES && (rng.chance(link.loss_ppm) || in_burst()) {
            delay = delay.saturating_add(backoff(rto, tries));
            tries += 1;
        }
    }
    delay
}

/// How long the losses among the segments of `bytes` hold up a long transfer. Later segments reveal a loss, so its repair takes one
/// round trip. Timeouts follow only while the repair or its acknowledgement is lost too.
pub(super) fn recovery_time(
    link: &Link,
    bytes: usize,
    rng: &mut Rng,
    mut in_burst: impl FnMut() -> bool,
) -> Nanos {
    const SEGMENT_BYTES: usize = 1_448;
    let mut time: Nanos = 0;
    for _ in 0..bytes.div_ceil(SEGMENT_BYTES).max(1) {
        if link.stream_loss && (rng.chance(link.loss_ppm) || in_burst()) {
            time = time.saturating_add(draw_delay(link, rng).saturating_mul(2));
            let mut tries = 0;
            while tries < DATA_TRIES
                && (rng.chance(link.loss_ppm) || rng.chance(link.loss_ppm) || in_burst())
            {
                time = time.saturating_add(backoff(DATA_RTO, tries));
                tries += 1;
            }
        }
    }
    time
}

pub(super) fn backoff(rto: Nanos, tries: u32) -> Nanos {
    (rto << tries.min(16)).min(RTO_MAX)
}
