//! Which queue chooses first when a packet is filled: docs/protocol.md, "Broadcast queue".
//!
//! Each packet halves what the queues have sent before, also one that stays empty and is never sent. The model cannot see those, so
//! it keeps a lower and an upper bound of each share.

use uwasa_sim_scenario::Nanos;

const INTENT_WEIGHT: u64 = 32;
/// More queued user events are a flood.
const FLOOD_LEN: usize = 32;
const FLOOD_WEIGHT: u64 = 8;

type Bounds = [[u64; 2]; 4];

#[derive(Default)]
pub(super) struct Shares {
    bytes: Bounds,
    /// The weighted shares by which the current packet may have been filled, and its time.
    weighted: (Nanos, Bounds),
}

impl Shares {
    /// A packet is filled, while the number of queued user events lies within `events`. If it `is_of_round` whose packets have one
    /// order, an earlier packet of this instant may have set that.
    pub(super) fn begin(&mut self, now: Nanos, events: [usize; 2], is_of_round: bool) {
        let flood = events.map(|it| if it > FLOOD_LEN { FLOOD_WEIGHT } else { 1 });
        let weights = [[1; 2], [INTENT_WEIGHT; 2], [1; 2], flood];
        let is_kept = std::mem::replace(&mut self.weighted.0, now) == now && is_of_round;
        for ((bounds, bytes), weights) in self.weighted.1.iter_mut().zip(self.bytes).zip(weights) {
            let [low, high] = [0, 1].map(|it| bytes[it] * weights[it]);
            *bounds = if is_kept { [bounds[0].min(low), bounds[1].max(high)] } else { [low, high] };
        }
    }

    /// Whether one queue is sure to choose before another. Ties go by the order in which a packet lists them.
    pub(super) fn precedes(&self, one: usize, other: usize) -> bool {
        (self.weighted.1[one][1], one) < (self.weighted.1[other][0], other)
    }

    /// A packet has taken so many bytes of each queue. If it has taken none, the queues may not have been asked.
    pub(super) fn add(&mut self, packet: [usize; 4]) {
        let was_asked = packet != [0; 4];
        for ([low, high], bytes) in self.bytes.iter_mut().zip(packet) {
            *low = *low / 2 + bytes as u64;
            *high = (*high >> u32::from(was_asked)) + bytes as u64;
        }
    }

    /// Any number of packets may have stayed empty.
    pub(super) fn doubt(&mut self) {
        self.bytes.iter_mut().chain(&mut self.weighted.1).for_each(|it| it[0] = 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_weighted_share_goes_first_unless_empty_packets_may_have_erased_the_others() {
        let mut shares = Shares::default();
        shares.add([1_000, 40, 0, 200]);
        shares.begin(1, [5, 5], false);
        assert!(shares.precedes(2, 3) && shares.precedes(3, 0) && shares.precedes(0, 1));
        shares.begin(2, [33, 33], false);
        assert!(shares.precedes(1, 3));
        shares.doubt();
        assert!(shares.precedes(2, 3) && !shares.precedes(0, 1) && !shares.precedes(1, 0));
    }
}
