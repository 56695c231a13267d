//! Follows what is injected, keeps the [`Sides`] up to date with it, and counts the node time that is exempt.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::time::duration_nanos;
use uwasa_sim_scenario::{FaultKind, Nanos, NodeIndex, Scenario};

use super::Finding;
use super::network::queue_max;
use super::sides::{Conditions, Exemption, Sides};
use crate::fact::{Moment, WorldView};

/// The drift of a clock, in millionths, that the slack of the bounds absorbs.
const DRIFT_PPM_MAX: u32 = 1_000;
/// A shorter fault lets no suspicion time out.
const SPLIT_MIN: Nanos = 2_000_000_000;
/// A survey visits every host, so the least time between two grows with their number.
const PAUSE_PER_HOST: Nanos = 10_000;

/// The state of the processes, as a survey needs it.
pub(super) struct Census<'a> {
    pub(super) is_up: &'a dyn Fn(NodeIndex) -> bool,
    pub(super) is_live: &'a dyn Fn(NodeIndex) -> bool,
    pub(super) down: usize,
    pub(super) is_merged: bool,
}

#[derive(Debug)]
pub(super) struct Exemptions {
    /// The lasting faults that are open, and since when.
    open: BTreeMap<u32, Nanos>,
    /// Nodes of the WAN pool whose hosts are paused or blocked.
    stalled: BTreeSet<NodeIndex>,
    /// The hosts whose line has had a queue, and when last.
    congested: BTreeMap<NodeIndex, Nanos>,
    pub(super) has_rekeyed: bool,
    /// When a fault or a process last began or ended on each host, and when links or keys last changed.
    touched_at: Vec<Nanos>,
    pub(super) network_at: Nanos,
    /// When a fault last ended that was long enough to split the cluster.
    pub(super) healed_at: Nanos,
    /// The latest of all these.
    pub(super) changed_at: Nanos,
    /// Since when `sides` is out of date.
    stale_since: Option<Nanos>,
    next_survey: Nanos,
    sides: Option<Sides>,
    /// Counts the surveys.
    pub(super) version: u64,
    /// The exempt time until `counted_until`.
    past: Finding,
    counted_until: Nanos,
}

impl Exemptions {
    pub(super) fn new(scenario: &Scenario) -> Self {
        Self {
            open: BTreeMap::new(),
            stalled: BTreeSet::new(),
            congested: BTreeMap::new(),
            has_rekeyed: false,
            touched_at: vec![0; scenario.nodes.len()],
            network_at: 0,
            healed_at: 0,
            changed_at: 0,
            stale_since: Some(0),
            next_survey: 0,
            sides: None,
            version: 0,
            past: Finding::default(),
            counted_until: 0,
        }
    }

    /// `None` between a change and the next survey.
    pub(super) fn sides(&self) -> Option<&Sides> {
        self.sides.as_ref().filter(|_| self.stale_since.is_none())
    }

    /// Whether the last survey found one side, without loss or exemptions.
    pub(super) fn was_whole(&self) -> bool {
        self.sides.as_ref().is_some_and(|it| {
            it.exempt.is_empty() && matches!(&it.all[..], [only] if !only.is_lossy)
        })
    }

    pub(super) fn has_open_fault(&self) -> bool {
        !self.open.is_empty() || !self.stalled.is_empty()
    }

    /// Whether no open fault does anything but cut links, and all hosts have their first keys.
    pub(super) fn has_only_cuts(&self, scenario: &Scenario) -> bool {
        use FaultKind::{Cut, Partition, Ring};
        let mut kinds = self.open.keys().map(|index| &scenario.faults[*index as usize].kind);
        !self.has_rekeyed
            && kinds.all(|it| matches!(it, Partition { .. } | Ring { .. } | Cut { .. }))
    }

    /// Since when nothing has happened to a host or to any link.
    pub(super) fn steady_since(&self, host: NodeIndex) -> Nanos {
        self.touched_at[host as usize].max(self.network_at)
    }

    pub(super) fn touch(&mut self, host: NodeIndex, at: Nanos) {
        (self.touched_at[host as usize], self.changed_at) = (at, at);
        self.stale_since.get_or_insert(at);
    }

    pub(super) fn touch_network(&mut self, at: Nanos) {
        (self.network_at, self.changed_at) = (at, at);
        self.stale_since.get_or_insert(at);
    }

    pub(super) fn on_fault(&mut self, index: u32, kind: &FaultKind, begins: bool, at: Nanos) {
        let nature = kind.nature();
        // After a jump, a clock measures intervals correctly again.
        let is_steady = matches!(kind, FaultKind::Clock { drift_ppm, .. } if drift_ppm.unsigned_abs() <= DRIFT_PPM_MAX)
            || matches!(kind, FaultKind::WallClock { .. });
        if self.open.remove(&index).is_some_and(|since| at - since >= SPLIT_MIN) {
            self.healed_at = at;
        }
        self.open.extend((begins && nature.lasts() && !is_steady).then_some((index, at)));
        match nature.nodes {
            Some(hosts) => hosts.iter().for_each(|host| self.touch(*host, at)),
            None => self.touch_network(at),
        }
    }

    /// Returns whether that is a change.
    pub(super) fn set_stalled(&mut self, host: NodeIndex, is_stalled: bool, at: Nanos) -> bool {
        let is_news =
            if is_stalled { self.stalled.insert(host) } else { self.stalled.remove(&host) };
        if is_news {
            self.touch(host, at);
        }
        is_news
    }

    /// Looks at the queue of a host's line. Returns whether the host has become congested, or is so no longer.
    pub(super) fn watch_line(&mut self, Moment { at, node }: Moment, world: WorldView<'_>) -> bool {
        let is_news = if world.fabric.uplinks.backlog(node, at) > queue_max(world.scenario) {
            self.congested.insert(node, at).is_none()
        } else {
            let timeout = duration_nanos(world.scenario.config.tcp_timeout);
            self.congested.get(&node).is_some_and(|last| at - last > timeout)
                && self.congested.remove(&node).is_some()
        };
        if is_news {
            self.touch(node, at);
        }
        is_news
    }

    pub(super) fn is_survey_due(&self, at: Nanos) -> bool {
        self.stale_since.is_some() && at >= self.next_survey
    }

    /// Works out the sides anew, if anything has changed.
    pub(super) fn survey(&mut self, at: Nanos, census: &Census<'_>, world: WorldView<'_>) {
        let Some(changed) = self.stale_since.take() else { return };
        let mut past = Finding::default();
        self.excuse(changed, &mut past);
        (self.past, self.counted_until) = (past, changed);
        let scenario = world.scenario;
        let hosts = (0..).take(scenario.nodes.len());
        let running =
            Vec::from_iter(hosts.filter(|&it| (census.is_up)(it) && !scenario.is_stranger(it)));
        let mut impaired =
            vec![census.is_merged.then_some(Exemption::MergedClusters); scenario.nodes.len()];
        let mut exempt = |hosts: &[NodeIndex], why| {
            hosts.iter().for_each(|it| impaired[*it as usize] = Some(why))
        };
        let mut degradations = Vec::new();
        for kind in self.open.keys().map(|index| &scenario.faults[*index as usize].kind) {
            match kind {
                FaultKind::Degrade(degradation) => degradations.push(degradation),
                FaultKind::Clock { nodes, .. } => exempt(nodes, Exemption::Clock),
                _ => exempt(kind.nature().nodes.unwrap_or_default(), Exemption::Stalled),
            }
        }
        self.stalled.iter().for_each(|host| exempt(&[*host], Exemption::Stalled));
        self.congested.keys().for_each(|host| exempt(&[*host], Exemption::Congested));
        for &host in &running {
            if let Some(claim) = scenario.nodes[host as usize].claim {
                exempt(&[host, claim.owner], Exemption::NameConflict);
            } else if world.fabric.topology.addr(host) != world.fabric.topology.advertise(host) {
                exempt(&[host], Exemption::WrongAddress);
            }
        }
        let conditions = Conditions {
            running: &running,
            is_live: census.is_live,
            impaired: &impaired,
            degradations: &degradations,
            has_rekeyed: self.has_rekeyed,
            down: census.down,
        };
        self.sides = Some(Sides::survey(&conditions, world));
        self.version += 1;
        self.next_survey = at + PAUSE_PER_HOST * scenario.nodes.len() as u64;
    }

    /// Reports the exempt time until `at`, weighted by the share of the live members.
    pub(super) fn excuse(&self, at: Nanos, finding: &mut Finding) {
        self.past.excused.iter().for_each(|(reason, time)| finding.excuse(reason, *time));
        for (reason, share) in self.sides.iter().flat_map(|it| &it.exempt) {
            finding.excuse_share(reason.words(), at.saturating_sub(self.counted_until), *share);
        }
    }
}
