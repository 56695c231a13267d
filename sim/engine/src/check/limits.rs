//! The deadlines of the gossip checkers in a calm world, derived from the protocol's formulas.
//!
//! | symbol | meaning |
//! |---|---|
//! | N | the number of members |
//! | T, g | the probe and gossip intervals |
//! | R | the reconnect interval. If a node lacks `heal_partitions`, also the `tcp_timeout` of a silent attempt before it |
//! | P, P₀ | the push/pull period at this size, and its base interval |
//! | B | the longest suspicion timeout, which applies without confirmations |
//! | L | the transmit limit |
//! | M | the limit of the health score |
//!
//! ```text
//! spread        = (L + ⌊log₂ N⌋ + 3) g
//! dissemination = 2 spread + P₀ + 2 P + 2 s
//! detection     = (min(2 N − 1, 30) + 1) h T + M T + B + dissemination
//! convergence   = detection + R + dissemination
//! window        = (M + 1) T + 2 s
//! drain         = 4 spread + 2 s
//! ```
//!
//! - Push/pull brings what gossip has missed. The first exchange comes after a period and a random part of P₀. A second period is for a
//!   node whose partner had missed the message too.
//! - A single observer probes a member within 2 N − 1 rounds (SWIM 4.3). That nobody at all probes it in 30 rounds has a chance of e⁻³⁰.
//! - A round takes T times the health multiplier h. With at most one member down, relays still send their nacks, so h is 2. Otherwise it
//!   is M. Scores that are left over from before are gone after M rounds.
//! - A node that holds all others as failed dials one of them within R.
//!
//! If links lose packets, or an ack can take longer than `probe_timeout`, the bounds rely on push/pull alone. `network.rs` gives the
//! number of rounds, and the reconnect intervals that are added while a live member is shown as failed:
//!
//! ```text
//! dissemination = (rounds + 1) (P + tcp_timeout)
//! convergence   = detection + gossip_to_the_dead
//! ```
//!
//! For five hosts with LAN settings and 5% loss, dissemination is due after six minutes.
//!
//! A side that has only s of the N members gets the bounds for loss. The members that are cut off count as down, and somebody probes such
//! a member within min(2 N − 1, 30 N / s) rounds.

use uwasa_core::math::{push_pull_interval, retransmit_limit, suspicion_timeout};
use uwasa_sim_scenario::{Nanos, Scenario};

use super::network::Quality;

/// Rounds after which some node has probed a given member, whatever the size of the cluster.
const ROUNDS_MAX: u64 = 30;
/// Time for the last datagrams, streams and queues on top of every bound.
const SLACK: Nanos = 2_000_000_000;

/// Bounds of one scenario, in nanoseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    probe: Nanos,
    rounds: u64,
    health: u64,
    suspicion: Nanos,
    spread: Nanos,
    /// The transmit limit in ticks of gossip, and the datagrams of one tick.
    repetition: Nanos,
    fan_out: usize,
    push_pull_first: Nanos,
    push_pull: Nanos,
    reconnect: Nanos,
    /// Gossip and the choice of members to reconnect to are not relied on.
    pub(super) is_lossy: bool,
    /// The longest time from writing a state to merging it.
    pub(super) exchange: Nanos,
    /// Until push/pull alone has taken news to all members.
    pub(super) repair: Nanos,
    /// Until a node has reached a live member that it holds as failed, under loss.
    pub(super) reunion: Nanos,
    /// How long a dead member's record can keep its new address out.
    forget: Nanos,
}

impl Limits {
    /// The bounds of a scenario; `None`: it switches off a part of the protocol that they need, or does not let all members
    /// in.
    #[must_use]
    pub fn of(scenario: &Scenario) -> Option<Self> {
        Self::on_side(scenario, Quality::of(scenario), None)
    }

    /// `part` is for a side that lacks some running members: its size, and that of its component.
    pub(super) fn on_side(
        scenario: &Scenario,
        quality: Quality,
        part: Option<(u32, u32)>,
    ) -> Option<Self> {
        let config = &scenario.config;
        let nanos = |duration: std::time::Duration| Nanos::try_from(duration.as_nanos()).ok();
        let (probe, gossip) = (nanos(config.probe_interval)?, nanos(config.gossip_interval)?);
        let base = nanos(config.push_pull_interval)?;
        let members = scenario.members().len();
        let complete = config.cidrs_allowed.is_empty() && config.members_max >= members;
        if probe == 0 || gossip == 0 || base == 0 || config.gossip_nodes == 0 || !complete {
            return None;
        }
        let shortest = suspicion_timeout(config.suspicion_mult, members, probe);
        let limit = u64::from(retransmit_limit(config.retransmit_mult, members));
        let doublings = u64::from(usize::BITS - members.leading_zeros());
        let timeout = nanos(config.tcp_timeout)?;
        // Fewer members probe, and partners in push/pull may be of no use.
        let (probe_rounds, useful) = part.map_or((ROUNDS_MAX, 1.0), |(side, component)| {
            let useful = f64::from(side.max(2) - 1) / f64::from(component.max(2) - 1);
            ((ROUNDS_MAX * members as u64).div_ceil(side.into()), useful)
        });
        let (push_pull, mut reconnect) =
            (push_pull_interval(base, members), nanos(config.reconnect_interval)?);
        let waits = |name| !config.rules_of(name).heal_partitions;
        if reconnect > 0 && scenario.members().iter().any(|it| waits(&it.name)) {
            reconnect = reconnect.saturating_add(timeout);
        }
        // One more round for the random start of the schedule.
        let rounds = quality.push_pull_rounds(members, useful) + 1;
        Some(Self {
            probe,
            rounds: probe_rounds.min((members as u64 * 2).saturating_sub(1).max(1)),
            health: u64::from(config.awareness_max_multiplier).max(1),
            suspicion: shortest.saturating_mul(config.suspicion_max_timeout_mult.into()),
            spread: gossip.saturating_mul(limit + doublings + 2),
            repetition: gossip.saturating_mul(limit),
            fan_out: usize::try_from(config.gossip_nodes).unwrap_or(1),
            push_pull_first: base,
            push_pull,
            reconnect,
            is_lossy: quality.is_lossy() || part.is_some(),
            exchange: timeout.saturating_mul(2),
            repair: push_pull.saturating_add(timeout).saturating_mul(rounds),
            reunion: reconnect.saturating_mul(quality.reconnect_rounds(members)),
            forget: nanos(config.gossip_to_the_dead)?,
        })
    }

    /// Longest round of a probe.
    #[must_use]
    pub const fn window(&self) -> Nanos {
        self.probe.saturating_mul(self.health + 1).saturating_add(SLACK)
    }

    /// Until nobody takes one of the `dead` members for alive.
    #[must_use]
    pub fn detection(&self, dead: usize) -> Nanos {
        let multiplier = if dead <= 1 { self.health.min(2) } else { self.health };
        let rounds = (self.rounds + 1).saturating_mul(multiplier).saturating_add(self.health);
        let found = self.probe.saturating_mul(rounds).saturating_add(self.suspicion);
        found.saturating_add(self.dissemination())
    }

    /// The time until a broadcast has reached all nodes.
    #[must_use]
    pub const fn dissemination(&self) -> Nanos {
        if self.is_lossy {
            return self.repair;
        }
        let rounds = self.push_pull.saturating_mul(2).saturating_add(self.push_pull_first);
        self.spread.saturating_mul(2).saturating_add(rounds).saturating_add(SLACK)
    }

    /// Until all views are equal to the truth, `dead` members being away. Under loss it counts from the last change of a view.
    #[must_use]
    pub fn convergence(&self, dead: usize) -> Nanos {
        if self.is_lossy {
            return self.detection(dead).saturating_add(self.forget);
        }
        self.detection(dead).saturating_add(self.reconnect).saturating_add(self.dissemination())
    }

    /// Until a node with so many peers has sent so many full datagrams as often as the transmit limit says.
    pub(super) fn sending(&self, datagrams: usize, peers: usize) -> Nanos {
        self.repetition.saturating_mul(datagrams.div_ceil(self.fan_out.min(peers).max(1)) as u64)
    }

    /// Until a queue to which nothing is added is empty, apart from the time that its size takes.
    #[must_use]
    pub const fn drain(&self) -> Nanos {
        self.spread.saturating_mul(4).saturating_add(SLACK)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use uwasa_sim_scenario::Spec;

    use super::*;

    fn limits(config: &str, nodes: usize) -> Option<Limits> {
        let text =
            format!("title = \"t\"\nnodes = {nodes}\nduration = \"9s\"\nconfig = {config}\n");
        Limits::of(
            &Spec::parse(&text, Path::new("t.toml"), &[])
                .map(|it| it.root().clone())
                .expect("a valid scenario"),
        )
    }

    #[test]
    fn five_nodes_with_lan_settings() {
        let limits = limits("{}", 5).expect("everything is on");
        // (9 + 1) rounds of at most 2 s, 8 s for old scores, 24 s of suspicion, then 94.4 s at most to spread it.
        let spread = 2 * 9 * 200 + 2_000 + 90_000;
        assert_eq!(limits.dissemination() / 1_000_000, spread);
        assert_eq!(limits.detection(1) / 1_000_000, 20_000 + 8_000 + 24_000 + spread);
        assert!(limits.detection(2) > limits.detection(1));
        assert!(limits.convergence(0) > limits.detection(0));
    }

    #[test]
    fn nothing_is_due_without_the_parts_that_bring_it() {
        assert_eq!(limits("{ probe_interval = \"0s\" }", 5), None);
        assert_eq!(limits("{ gossip_nodes = 0 }", 5), None);
        assert_eq!(limits("{ push_pull_interval = \"0s\" }", 5), None);
    }
}
