//! Reports what checkers need to know about a federation. Nothing here affects the run.

use uwasa_core::collections::Order as _;
use uwasa_core::time::{MILLISECOND, SECOND};
use uwasa_sim_engine::fact::{HostState, Knowledge, Moment, WanFact, WanPath};
use uwasa_sim_engine::net::Fabric;
use uwasa_sim_scenario::{FaultKind, Latency, Link, Nanos, NodeIndex, Scenario, Servers};

use super::super::cluster::gateway::Constellation;
use super::super::tcp::is_path;
use super::Federation;
use crate::cluster::site::Site;

/// The time between two looks at whether datacenters are stable.
const SAMPLE: Nanos = 20 * MILLISECOND;
/// A slower link counts as impaired.
const ROUND_TRIP_MAX: Nanos = SECOND;
/// The time between two looks at the members of the WAN pool.
const MEMBERS_SAMPLE: Nanos = 10 * SAMPLE;

/// What was last reported of a datacenter.
struct Seen {
    /// From when to when its faults and operations last.
    disturbances: Vec<(Nanos, Nanos)>,
    stable: Option<Constellation>,
    oldest_server: Nanos,
    paths: Vec<WanPath>,
    knowledge: Vec<Knowledge>,
    lacks_tokens: bool,
}

pub(super) struct Reported {
    /// When faults of the WAN begin and end, the latest first.
    wan_changes: Vec<Nanos>,
    datacenters: Vec<Seen>,
}

/// The longest delay of a link that loses nothing.
fn longest_delay(link: &Link) -> Option<Nanos> {
    let latency = match &link.latency {
        Latency::Constant(time) | Latency::Uniform { high: time, .. } => *time,
        Latency::LogNormal { p99, table, .. } => table.last().copied().unwrap_or(*p99),
    };
    (link.loss_ppm == 0).then_some(latency.saturating_add(link.jitter))
}

fn disturbances(scenario: &Scenario, plan: &Servers) -> Vec<(Nanos, Nanos)> {
    let faults = scenario.faults.iter().map(|fault| {
        use FaultKind::{Clock, Crash, Move, Rekey};
        let is_instant = fault.kind.restarted().is_some()
            || matches!(
                fault.kind,
                Clock { drift_ppm: 0, .. } | Crash { .. } | Move { .. } | Rekey { .. }
            );
        (fault.at, if is_instant { fault.at } else { fault.until.unwrap_or(Nanos::MAX) })
    });
    let actions = plan.actions.iter().map(|action| (action.at, action.until.unwrap_or(action.at)));
    let is_bad = |link| longest_delay(link).is_none_or(|delay| delay > 100 * MILLISECOND);
    let always = scenario.network.links.iter().any(is_bad).then_some((0, Nanos::MAX));
    faults.chain(actions).chain(always).collect()
}

impl Reported {
    pub(super) fn new(pool: &Scenario, scenarios: &[Scenario], plans: &[&Servers]) -> Self {
        let mut wan_changes: Vec<Nanos> =
            pool.faults.iter().flat_map(|it| [Some(it.at), it.until]).flatten().collect();
        wan_changes.order_by(|one, other| other.cmp(one));
        let seen = |(scenario, plan): (&Scenario, &&Servers)| Seen {
            disturbances: disturbances(scenario, plan),
            stable: None,
            oldest_server: Nanos::MAX,
            paths: vec![WanPath::Cut; plans.len()],
            knowledge: vec![Knowledge::Missing; plans.len()],
            lacks_tokens: false,
        };
        Self { wan_changes, datacenters: scenarios.iter().zip(plans).map(seen).collect() }
    }

    /// Whether a fault of the WAN has begun or ended since the last call.
    pub(super) fn has_wan_changed(&mut self, now: Nanos) -> bool {
        let (pending, all) =
            (self.wan_changes.partition_point(|at| *at > now), self.wan_changes.len());
        self.wan_changes.truncate(pending);
        pending < all
    }
}

/// The state of the path between two servers that run.
fn path(fabric: &Fabric, one: NodeIndex, other: NodeIndex) -> WanPath {
    if !is_path(fabric, one, other) {
        return WanPath::Cut;
    }
    let delay = |from, to| {
        let is_clean =
            !fabric.topology.is_blocked(from, to) && fabric.topology.hazards(from, to).is_none();
        longest_delay(&fabric.topology.link(from, to)).filter(|_| is_clean)
    };
    let round_trip =
        delay(one, other).zip(delay(other, one)).map(|(there, back)| there.saturating_add(back));
    round_trip
        .filter(|it| *it <= ROUND_TRIP_MAX)
        .map_or(WanPath::Impaired, |round_trip| WanPath::Clear { round_trip })
}

const fn combined(one: WanPath, other: WanPath) -> WanPath {
    match (one, other) {
        (WanPath::Cut, WanPath::Cut) => WanPath::Cut,
        (WanPath::Clear { round_trip: first }, WanPath::Clear { round_trip: second }) => {
            if first < second { other } else { one }
        }
        _ => WanPath::Impaired,
    }
}

impl Federation<'_> {
    pub(super) fn observe_paths(&mut self) {
        let now = self.wan.now();
        let running = |datacenter| {
            (0..)
                .zip(&self.seats)
                .filter(move |(_, it)| it.datacenter == datacenter && it.life().is_some())
        };
        let up = |datacenter| {
            running(datacenter)
                .filter(|(_, it)| it.seen.state == HostState::Up)
                .map(|(node, _)| node)
        };
        for (from, seen) in self.reported.datacenters.iter_mut().enumerate() {
            for (to, known) in seen.paths.iter_mut().enumerate().filter(|(to, _)| *to != from) {
                let pairs = up(from).flat_map(|one| up(to).map(move |other| (one, other)));
                let paths = pairs.map(|(one, other)| path(&self.wan.fabric, one, other));
                let path = paths.reduce(combined).unwrap_or(WanPath::Cut);
                if std::mem::replace(known, path) != path {
                    self.facts.push((now, WanFact::Path { from, to, path }));
                }
            }
            let since = running(from).map(|(_, it)| it.started).min().unwrap_or(Nanos::MAX);
            if std::mem::replace(&mut seen.oldest_server, since) != since {
                self.facts.push((now, WanFact::OldestServer { datacenter: from, since }));
            }
        }
    }

    /// A message of `sender` has reached `receiver`. Across a cut, the silence begins anew: it was in flight, or the cut is
    /// one-way.
    pub(super) fn observe_arrival(&mut self, receiver: NodeIndex, sender: NodeIndex) {
        let [from, to] = [receiver, sender].map(|node| self.seats[node as usize].datacenter);
        if self.reported.datacenters[from].paths[to] == WanPath::Cut {
            self.facts.push((self.wan.now(), WanFact::Heard { from, to }));
        }
    }

    pub(super) fn observe(&mut self) {
        let now = self.wan.now();
        if now.is_multiple_of(MEMBERS_SAMPLE) {
            self.observe_knowledge();
        }
        // Also before a call is judged, so that a fault in the last moment counts.
        if now.is_multiple_of(SAMPLE)
            || self
                .datacenters
                .iter_mut()
                .filter_map(Site::gateway)
                .any(|it| !it.calls.is_empty() || !it.acl_facts.is_empty())
        {
            (0..self.datacenters.len()).for_each(|datacenter| self.observe_stability(datacenter));
            (0..self.datacenters.len()).for_each(|datacenter| self.observe_tokens(datacenter));
        }
        for (datacenter, gateway) in
            self.datacenters.iter_mut().filter_map(Site::gateway).enumerate()
        {
            for (Moment { at, node }, fact) in gateway.acl_facts.drain(..) {
                self.facts.push((now, WanFact::Acl { datacenter, at, node, fact }));
            }
        }
        for datacenter in 0..self.datacenters.len() {
            let Some(gateway) = self.datacenters[datacenter].gateway() else { continue };
            let applied = gateway.applied.drain(..);
            self.facts.extend(
                applied.map(|(entry, write)| (now, WanFact::Applied { datacenter, entry, write })),
            );
            let calls = std::mem::take(&mut gateway.calls);
            for call in calls {
                let group = &self.plans[datacenter].remote[call.group];
                if let Some(access) = call.key {
                    self.datacenters[group.datacenters[0]].on_remote(
                        &group.names[access.name],
                        call.began,
                        access,
                    );
                }
                self.facts.push((now, WanFact::Call { from: datacenter, call }));
            }
        }
    }

    fn observe_knowledge(&mut self) {
        for from in 0..self.datacenters.len() {
            for to in (0..self.datacenters.len()).filter(|to| *to != from) {
                let knowledge = self.knowledge(from, to);
                if std::mem::replace(&mut self.reported.datacenters[from].knowledge[to], knowledge)
                    != knowledge
                {
                    self.facts.push((self.wan.now(), WanFact::Knows { from, to, knowledge }));
                }
            }
        }
    }

    /// Reports whether a secondary datacenter has no way to check the management token.
    fn observe_tokens(&mut self, datacenter: usize) {
        let (plan, all) = (self.plans[datacenter], &mut self.reported.datacenters);
        let primary = plan.acls().primary;
        let has_primary = all[primary].stable.is_some()
            && matches!(all[datacenter].paths[primary], WanPath::Clear { .. })
            && all[datacenter].knowledge[primary] == Knowledge::Known;
        let lacks = plan.is_secondary()
            && !has_primary
            && !self.datacenters[datacenter].has_copied_tokens();
        if std::mem::replace(&mut all[datacenter].lacks_tokens, lacks) != lacks {
            self.datacenters[datacenter].report_lack_of_tokens(lacks);
        }
    }

    fn observe_stability(&mut self, datacenter: usize) {
        let is_renewing = self.is_renewing(datacenter);
        let (now, seen) = (self.wan.now(), &mut self.reported.datacenters[datacenter]);
        let is_disturbed = seen
            .disturbances
            .iter()
            .any(|(from, until)| *from <= now && now <= until.saturating_add(SAMPLE));
        let stable =
            self.datacenters[datacenter].constellation().filter(|_| !is_disturbed && !is_renewing);
        if std::mem::replace(&mut seen.stable, stable) != stable {
            self.facts.push((now, WanFact::Stable { datacenter, is_stable: stable.is_some() }));
        }
    }
}
