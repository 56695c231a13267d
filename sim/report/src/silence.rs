//! How long a host may be silent before it is declared failed, and how long a real crash stays unknown.
//!
//! Both times grow with the suspicion timeout, and so with the size of the cluster. They come from formulas, and assume that the other
//! hosts and the network are healthy. `sim/tests/it/silence.rs` holds them against simulated pauses, cuts and crashes.

use std::fmt;

use uwasa_core::math::suspicion_timeout;
use uwasa_sim_base::{count, counted, seconds, trimmed};
use uwasa_sim_engine::results::analytic::DetectionFloor;
use uwasa_sim_scenario::{Nanos, Scenario, Spec};

use super::facts::Facts;

/// What the settings of one gossip pool mean at its size.
#[derive(Clone, Copy, Debug)]
pub struct Silence {
    hosts: usize,
    /// The longest pause or cut after which the host is still listed.
    pub tolerated: Nanos,
    /// Whether members ping a suspect before they declare it failed. Without that ping, a host that was cut off may never
    /// learn that it has to refute a suspicion.
    is_verified: bool,
    detection: DetectionFloor,
    /// The seconds in which gossip reaches all members.
    spread: f64,
}

impl Silence {
    /// `None`: no member probes another.
    pub fn of(scenario: &Scenario) -> Option<Self> {
        let (facts, config) = (Facts::new(scenario), &scenario.config);
        let [interval, timeout] = [config.probe_interval, config.probe_timeout]
            .map(|it| Nanos::try_from(it.as_nanos()).unwrap_or(Nanos::MAX));
        if facts.nodes < 2 || interval == 0 {
            return None;
        }
        // At worst a probe begins together with the silence, and fails one interval later. The last ping before the verdict is
        // sent two probe timeouts before the suspicion expires, and the host must be back by then.
        let suspicion = suspicion_timeout(config.suspicion_mult, facts.nodes, interval);
        let tolerated =
            interval.saturating_add(suspicion.saturating_sub(timeout.saturating_mul(2)));
        let nodes = count(facts.nodes);
        let gossip = facts.push(nodes).with_probes(facts.probe);
        Some(Self {
            hosts: facts.nodes,
            tolerated,
            is_verified: config.rules().verify_deaths,
            detection: facts.floor(nodes),
            spread: if facts.gossips() { gossip.time_of_all() } else { 0.0 },
        })
    }

    /// One sentence for each datacenter. In a federation, it begins with the datacenter's name.
    pub fn lines(spec: &Spec) -> Vec<String> {
        let lines = spec.datacenters.iter().filter_map(|it| {
            let place = spec.wan.as_ref().map(|_| format!("in {} ", it.name));
            Some(format!("{}{}", place.unwrap_or_default(), Self::of(it)?))
        });
        lines.collect()
    }

    /// The seconds within which all members know of this share of the crashes.
    pub fn crash_known(&self, share: f64) -> f64 {
        self.detection.time_of(share) + self.spread
    }
}

impl fmt::Display for Silence {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The tolerated time is a promise, so it is rounded down.
        let step: Nanos = if self.tolerated < 1_000_000_000 { 1_000_000 } else { 100_000_000 };
        write!(
            out,
            "at {}, a host may {} for {} s; a crash is known after {:.1} s",
            counted(self.hosts, "host"),
            if self.is_verified { "be silent" } else { "usually pause" },
            trimmed(seconds(self.tolerated / step * step), 3),
            self.crash_known(0.5)
        )
    }
}
