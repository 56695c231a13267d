//! The way of one datagram: what is drawn for it, and the line of its sender.

use uwasa_core::rng::Rng;
use uwasa_sim_base::prefetch;
pub use uwasa_sim_scenario::draw_latency;
use uwasa_sim_scenario::{Link, Nanos, NodeIndex};

/// Number of the first link stream; one per sender follows. Node streams lie below.
const LINK_STREAMS: u64 = 2 << 32;
/// A longer message between agents takes several segments, and other packets get between them.
const BULK_BYTES: usize = 4_096;
const NANOS_PER_SECOND: u128 = 1_000_000_000;

/// What the network does with one datagram.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fate {
    /// Nobody has the address.
    Nowhere,
    /// A partition or a cut stops it.
    Blocked,
    /// It is lost by itself.
    Lost,
    /// It is lost in a burst.
    Burst,
    /// It is too long for the way.
    TooLong,
    /// It arrives after this delay.
    Once(Nanos),
    /// It arrives twice.
    Twice(Nanos, Nanos),
}

/// Draws the fate of one datagram on `link`.
pub fn draw_fate(link: &Link, rng: &mut Rng) -> Fate {
    if rng.chance(link.loss_ppm) {
        return Fate::Lost;
    }
    let mut first = draw_delay(link, rng);
    if rng.chance(link.reorder_ppm) {
        first = first.saturating_add(link.reorder_delay);
    }
    if rng.chance(link.duplicate_ppm) {
        return Fate::Twice(first, draw_delay(link, rng));
    }
    Fate::Once(first)
}

/// Draws a one-way delay on `link`: latency plus jitter.
pub fn draw_delay(link: &Link, rng: &mut Rng) -> Nanos {
    let jitter = if link.jitter == 0 { 0 } else { rng.below(link.jitter.saturating_add(1)) };
    draw_latency(&link.latency, rng).saturating_add(jitter)
}

/// The sending side of every host: its link draws and its line.
#[derive(Debug)]
pub struct Uplinks {
    rngs: Vec<Rng>,
    busy_until: Vec<Nanos>,
    /// When the bulk transfers of each host end; empty without a limit.
    bulk_until: Vec<Nanos>,
    bandwidth: u64,
}

impl Uplinks {
    /// Uplinks of `nodes` hosts; `bandwidth` in bytes per second, 0: unlimited.
    #[must_use]
    pub fn new(key: [u8; 32], nodes: usize, bandwidth: u64) -> Self {
        Self {
            rngs: (0..nodes as u64)
                .map(|node| Rng::from_seed_stream(key, LINK_STREAMS + node))
                .collect(),
            busy_until: vec![0; nodes],
            bulk_until: vec![0; if bandwidth == 0 { 0 } else { nodes }],
            bandwidth,
        }
    }

    /// How long a packet of `from` would wait for its line.
    pub fn backlog(&self, from: NodeIndex, now: Nanos) -> Nanos {
        self.busy_until[from as usize].saturating_sub(now)
    }

    /// The link draws of `from`.
    pub fn rng(&mut self, from: NodeIndex) -> &mut Rng {
        &mut self.rngs[from as usize]
    }

    /// When the last of `bytes` bytes has left `from`, behind everything it sent before.
    pub fn depart(&mut self, from: NodeIndex, now: Nanos, bytes: usize) -> Nanos {
        if self.bandwidth == 0 {
            return now;
        }
        let nanos = self.time_for(bytes);
        for until in [&mut self.busy_until[from as usize], &mut self.bulk_until[from as usize]] {
            *until = now.max(*until).saturating_add(nanos);
        }
        self.busy_until[from as usize]
    }

    /// The same for a message on a TCP connection. A large one gets the bandwidth that small packets leave, as under fair queueing.
    pub fn depart_message(&mut self, from: NodeIndex, now: Nanos, bytes: usize) -> Nanos {
        if self.bandwidth == 0 || bytes <= BULK_BYTES {
            return self.depart(from, now, bytes);
        }
        let until = now.max(self.bulk_until[from as usize]).saturating_add(self.time_for(bytes));
        self.bulk_until[from as usize] = until;
        until
    }

    fn time_for(&self, bytes: usize) -> Nanos {
        let nanos = bytes as u128 * NANOS_PER_SECOND / u128::from(self.bandwidth);
        Nanos::try_from(nanos).unwrap_or(Nanos::MAX)
    }

    /// The line of `from` has nothing to send any more; false: it had nothing at `now` anyway.
    pub(super) fn clear(&mut self, from: NodeIndex, now: Nanos) -> bool {
        if let Some(until) = self.bulk_until.get_mut(from as usize) {
            *until = 0;
        }
        std::mem::take(&mut self.busy_until[from as usize]) > now
    }

    pub(crate) fn prefetch(&self, node: NodeIndex) {
        prefetch(&self.rngs[node as usize]);
    }
}

#[cfg(test)]
mod tests {
    use uwasa_sim_scenario::Latency;

    use super::*;
    use crate::net::{Packets, Posted};

    fn link(latency: Latency) -> Link {
        Link {
            latency,
            jitter: 0,
            loss_ppm: 0,
            duplicate_ppm: 0,
            reorder_ppm: 0,
            reorder_delay: 0,
            stream_loss: false,
        }
    }

    #[test]
    fn latencies_stay_in_range_and_repeat() {
        let table: std::sync::Arc<[Nanos]> = (1..=4_096).collect();
        for (latency, range) in [
            (Latency::Constant(7), 7..=7),
            (Latency::Uniform { low: 3, high: 9 }, 3..=9),
            (Latency::LogNormal { median: 2_048, p99: 4_055, table }, 1..=4_096),
        ] {
            let draw = || {
                let mut rng = Rng::from_seed([5; 32]);
                (0..500).map(|_| draw_latency(&latency, &mut rng)).collect::<Vec<_>>()
            };
            assert!(draw().iter().all(|nanos| range.contains(nanos)), "{latency:?}");
            assert_eq!(draw(), draw());
        }
    }

    #[test]
    fn loss_and_duplication_come_at_their_rates() {
        let lossy =
            Link { loss_ppm: 250_000, duplicate_ppm: 100_000, ..link(Latency::Constant(1)) };
        let mut rng = Rng::from_seed([1; 32]);
        let (mut lost, mut twice) = (0, 0);
        for _ in 0..10_000 {
            match draw_fate(&lossy, &mut rng) {
                Fate::Lost => lost += 1,
                Fate::Twice(..) => twice += 1,
                Fate::Once(_) | Fate::Nowhere | Fate::Blocked | Fate::Burst | Fate::TooLong => {}
            }
        }
        assert!((2_300..2_700).contains(&lost), "{lost} of 10,000 lost at 25 %");
        assert!((600..900).contains(&twice), "{twice} of 7,500 duplicated at 10 %");
    }

    #[test]
    fn reordering_holds_a_datagram_back() {
        let slow = Link { reorder_ppm: 1_000_000, reorder_delay: 50, ..link(Latency::Constant(7)) };
        assert_eq!(draw_fate(&slow, &mut Rng::from_seed([1; 32])), Fate::Once(57));
    }

    #[test]
    fn a_line_sends_one_thing_after_the_other() {
        let mut uplinks = Uplinks::new([0; 32], 2, 1_000);
        assert_eq!(uplinks.depart(0, 0, 500), 500_000_000);
        assert_eq!(uplinks.depart(0, 0, 500), 1_000_000_000);
        assert_eq!(uplinks.depart(1, 0, 1), 1_000_000);
        assert_eq!(uplinks.depart(0, 5_000_000_000, 0), 5_000_000_000);
    }

    #[test]
    fn what_waits_for_a_line_dies_with_its_machine() {
        let mut uplinks = Uplinks::new([0; 32], 2, 1_000);
        let mut packets = Packets::default();
        let sent: Vec<_> = [(0, 1), (0, 1), (1, 0)]
            .into_iter()
            .map(|ends| {
                let departure = uplinks.depart(ends.0, 0, 500);
                packets.store(ends, &[0; 500], Posted { departure, ..Posted::default() }, 1)
            })
            .collect();
        assert!(uplinks.clear(0, 600_000_000));
        packets.cut(0, 600_000_000);
        let departed: Vec<_> = sent.iter().map(|&it| packets.get(it).departed()).collect();
        assert_eq!(departed, [true, false, true]);
        assert_eq!(uplinks.depart(0, 700_000_000, 100), 800_000_000, "the line is free again");
        packets.release(sent[1]);
        let reused = packets.store((0, 1), b"x", Posted::default(), 1);
        assert!(reused == sent[1] && packets.get(reused).departed());
        assert!(!uplinks.clear(1, 600_000_000));
    }
}
