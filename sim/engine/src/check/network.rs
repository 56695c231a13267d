//! How reliable a scenario's network is between faults, and how many attempts the protocol may need on it.

use uwasa_core::time::duration_nanos;
use uwasa_sim_scenario::{Latency, Link, Nanos, Scenario};

use crate::net::{CONNECT_RTO, DATA_RTO};

/// The accepted chance that a correct protocol misses one deadline. A run with 1,000 deadlines stays below 10^-6.
const RISK: f64 = 1e-9;
const LOSS_PPM_MAX: u32 = 200_000;
const FAILURE_MAX: f64 = 0.5;

/// The worst of all links.
#[derive(Clone, Copy, Debug)]
pub(super) struct Quality {
    loss_ppm: u32,
    /// Every ack that is not lost arrives within the probe timeout.
    pub(super) is_punctual: bool,
    /// An upper bound of the chance that a push/pull takes longer than `tcp_timeout`.
    failure: f64,
}

impl Quality {
    pub(super) fn of(scenario: &Scenario) -> Self {
        let (links, config) = (&scenario.network.links, &scenario.config);
        let loss_ppm = links.iter().map(|it| it.loss_ppm).max().unwrap_or(0);
        let delay = links.iter().map(slowest).max().unwrap_or(0);
        // SYN, SYN-ACK and the two states get a quarter of the timeout each; k losses cost 2^k - 1 retransmission timeouts.
        let spare = (duration_nanos(config.tcp_timeout) / 4).checked_sub(delay);
        let late = |rto: Nanos| {
            let losses = spare.map_or(0, |spare| (spare / rto + 1).ilog2() + 1);
            libm::pow(f64::from(loss_ppm) / 1e6, losses.into())
        };
        Self {
            loss_ppm,
            is_punctual: delay.saturating_mul(2) < duration_nanos(config.probe_timeout),
            failure: 2.0 * (late(CONNECT_RTO) + late(DATA_RTO)),
        }
    }

    /// Whether the probe of a live member can fail.
    pub(super) const fn is_lossy(self) -> bool {
        self.loss_ppm > 0 || !self.is_punctual
    }

    /// Why no deadline can be given.
    pub(super) fn obstacle(self) -> Option<&'static str> {
        if self.loss_ppm > LOSS_PPM_MAX {
            return Some("more than 20 % packet loss");
        }
        (self.is_lossy() && self.failure > FAILURE_MAX)
            .then_some("links too slow for `tcp_timeout`")
    }

    /// The periods in which push/pull alone takes news from one member to all.
    pub(super) fn push_pull_rounds(self, members: usize) -> u64 {
        rounds(members, self.failure.min(FAILURE_MAX))
    }

    /// The reconnect intervals in which one node reaches a given failed member. It sends each SYN only once.
    pub(super) fn reconnect_rounds(self, members: usize) -> u64 {
        let arrives = 1.0 - f64::from(self.loss_ppm.min(LOSS_PPM_MAX)) / 1e6;
        let success = arrives * arrives * (1.0 - self.failure.min(FAILURE_MAX));
        attempts(1.0 - success / members.clamp(1, super::PAIRS_NODES_MAX) as f64)
    }
}

/// The informed members double in each round, unless it stalls. A stall is most likely if one member is left and its exchange
/// fails, or if two pairs each choose their partner. A test compares this with the exact distribution.
fn rounds(members: usize, failure: f64) -> u64 {
    let stall = failure.max(libm::pow((1.0 + 2.0 * failure) / 3.0, 4.0));
    u64::from(members.next_power_of_two().ilog2()) + attempts(stall)
}

/// So many independent attempts do not all miss, except with [`RISK`].
fn attempts(miss: f64) -> u64 {
    std::iter::successors(Some(1.0), |all| Some(all * miss)).take_while(|all| *all > RISK).count()
        as u64
}

fn slowest(link: &Link) -> Nanos {
    let latency = match &link.latency {
        Latency::Constant(nanos) => *nanos,
        Latency::Uniform { high, .. } => *high,
        Latency::LogNormal { median, table, .. } => table.last().copied().unwrap_or(*median),
    };
    let held_back = if link.reorder_ppm > 0 { link.reorder_delay } else { 0 };
    latency.saturating_add(link.jitter).saturating_add(held_back)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Moves each count one down, with the chance that `hit` gives for it.
    fn step(counts: &mut [f64], hit: impl Fn(usize) -> f64) {
        for count in 1..counts.len() {
            let moved = counts[count] * hit(count);
            counts[count] -= moved;
            counts[count - 1] += moved;
        }
    }

    /// The distribution of the number of uninformed members after one round that begins with `left` of them.
    fn round(members: usize, left: usize, failure: f64) -> Vec<f64> {
        let meets = |peers: usize| (1.0 - failure) * peers as f64 / (members - 1) as f64;
        let mut counts = vec![0.0; members];
        counts[left] = 1.0;
        (0..left).for_each(|_| step(&mut counts, |_| meets(members - left)));
        (left..members).for_each(|_| step(&mut counts, meets));
        counts
    }

    #[test]
    fn the_rounds_of_push_pull_suffice_by_the_exact_markov_chain() {
        for members in [2, 3, 4, 5, 8, 16, 32, 64] {
            for failure in [0.0, 0.001, 0.01, 0.03, 0.1, FAILURE_MAX] {
                let next: Vec<_> = (0..members).map(|left| round(members, left, failure)).collect();
                let mut now = next[members - 1].clone();
                for _ in 1..rounds(members, failure) {
                    let to =
                        |left: usize| now.iter().zip(&next).map(|(p, row)| p * row[left]).sum();
                    now = (0..members).map(to).collect();
                }
                let missed: f64 = now[1..].iter().sum();
                assert!(missed < RISK, "{members} members, failure {failure}: {missed}");
            }
        }
    }
}
