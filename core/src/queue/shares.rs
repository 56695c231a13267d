//! Which of the four queues chooses first when a packet is filled: facts, intents, queries or user events.
//!
//! The queue that has recently sent the fewest bytes chooses first. That count is halved with each packet. A queue with little to send
//! thus gets its messages into every packet, and full queues take turns.
//!
//! - The bytes of intents count 32 times, because intents would otherwise slow down a cold start.
//! - If more than 32 user events are queued, their bytes count 8 times, so a flood yields to refutations and queries.
//! - If a gossip round reaches all members, the queues choose in the same order for all packets of that round.

use crate::base::time::Instant;

/// In a cold start every member has an intent, and with an equal share those would halve the speed of joins.
const INTENT_WEIGHT: u32 = 32;
/// More queued events are a flood. It yields to refutations and queries, which have deadlines.
const FLOOD_LEN: usize = 32;
const FLOOD_WEIGHT: u32 = 8;

#[derive(Clone, Debug, Default)]
pub(crate) struct Shares {
    /// What each queue has sent. A packet counts twice as much as the one before it.
    bytes: [u32; 4],
    /// The last order, if it holds for a whole round, and the time of that.
    round: Option<(Instant, [u8; 4])>,
}

impl Shares {
    /// The smallest share first. So a queue with little to send gets it into every packet, and full ones take turns.
    /// Packets with the same `round` get the same order.
    pub(crate) fn order(&mut self, events: usize, round: Option<Instant>) -> [usize; 4] {
        let weights = [1, INTENT_WEIGHT, 1, if events > FLOOD_LEN { FLOOD_WEIGHT } else { 1 }];
        let share = |queue: usize| self.bytes[queue].saturating_mul(weights[queue]);
        let mut order = [0, 1, 2, 3];
        match self.round {
            Some((at, kept)) if round == Some(at) => order = kept,
            _ => order.sort_unstable_by_key(|&queue| (share(queue.into()), queue)),
        }
        self.round = round.map(|at| (at, order));
        order.map(usize::from)
    }

    pub(crate) fn add(&mut self, packet: [usize; 4]) {
        for (share, bytes) in self.bytes.iter_mut().zip(packet) {
            *share = (*share / 2).saturating_add(u32::try_from(bytes).unwrap_or(u32::MAX));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ROOM: usize = 1_398;

    /// Fills a packet from queues with so many messages of one size each.
    fn packet(shares: &mut Shares, queues: [(usize, usize); 4]) -> [usize; 4] {
        let mut sent = [0; 4];
        for queue in shares.order(queues[3].0, None) {
            let (count, size) = queues[queue];
            sent[queue] = size * count.min((ROOM - sent.iter().sum::<usize>()) / size);
        }
        shares.add(sent);
        sent
    }

    proptest! {
        #[test]
        fn no_queue_starves(queues in prop::array::uniform4((1..64_usize, 20..=ROOM))) {
            let mut shares = Shares::default();
            let packets = Vec::from_iter((0..100).map(|_| packet(&mut shares, queues)));
            for run in packets.windows(16) {
                prop_assert!((0..4).all(|queue| run.iter().any(|it| it[queue] > 0)));
            }
        }

        #[test]
        fn a_refutation_is_in_every_packet_of_a_flood(fact in 50..700_usize, event in 20..700_usize) {
            let (mut shares, queues) = (Shares::default(), [(1, fact), (0, 1), (0, 1), (100, event)]);
            prop_assert!((0..16).all(|_| packet(&mut shares, queues)[0] == fact));
        }
    }

    #[test]
    fn the_packets_of_a_round_have_one_order() {
        let mut shares = Shares::default();
        let first = shares.order(1, Some(Instant::ZERO));
        shares.add([ROOM, 0, 0, 0]);
        assert_eq!(shares.order(1, Some(Instant::ZERO)), first);
        assert_eq!(shares.order(1, Some(Instant::from_nanos(1))), [1, 2, 3, 0]);
    }
}
