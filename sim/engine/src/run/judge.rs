//! Measures and judges a run of real programs with the monitor of a simulated one. It is told what happened, in order of time.

use std::borrow::Cow;

use uwasa_core::pool::{NodeId, Pool};
use uwasa_core::time::SECOND;
use uwasa_core::trace::{Cause, MemberStatus, Trace};
use uwasa_sim_scenario::{FaultKind, Nanos, NodeIndex, Scenario};

use super::monitor::{self, PoolMonitor};
use crate::check::{Finding, ServerCheckers, excuses, names_for};
use crate::fact::{GroundTruth, Moment, ServerFact, WorldView};
use crate::net::{Fabric, Power};
use crate::observer::{Monitor as _, Observer as _};
use crate::results::member_lists::MemberLists;
use crate::results::metrics::SeedResult;
use crate::results::real::NEEDS_INSIDE;
use crate::totals::Totals;
use crate::world::{FinalState, Setup};

/// Member events carry no incarnation. Verdicts about one member that follow each other within this time count as one accusation.
const ACCUSATION: Nanos = 3 * SECOND;

pub struct Judge<'a> {
    datacenter: &'a Scenario,
    /// With the roles of its faults resolved so far.
    scenario: Scenario,
    seed: u64,
    monitor: Box<PoolMonitor>,
    checkers: Option<Box<dyn ServerCheckers>>,
    fabric: Fabric,
    pool: Pool,
    next_sample: Nanos,
    member_events: u64,
    /// For each member, how often it was accused, and when it was last declared failed.
    accusations: Vec<(u32, Nanos)>,
}

/// Borrows only the fields that the monitor sees. The nodes are out of sight.
macro_rules! view {
    ($it:expr) => {
        WorldView { scenario: &$it.scenario, nodes: &[], pool: &$it.pool, fabric: &$it.fabric }
    };
}

impl<'a> Judge<'a> {
    pub fn new(
        datacenter: &'a Scenario,
        seed: u64,
        checkers: Option<Box<dyn ServerCheckers>>,
    ) -> Self {
        let (setup, hosts) = (Setup::new(datacenter, seed, 0), datacenter.nodes.len());
        let mut pool = Pool::new(seed);
        for spec in datacenter.members() {
            pool.intern(&spec.name);
        }
        Self {
            datacenter,
            scenario: datacenter.clone(),
            seed,
            monitor: Box::new(PoolMonitor::of_real_run(&setup, MemberLists::new(hosts))),
            checkers,
            fabric: Fabric::new(datacenter, setup.key),
            pool,
            next_sample: 0,
            member_events: 0,
            accusations: vec![(0, 0); hosts],
        }
    }

    /// What follows happens at this time.
    pub fn advance(&mut self, at: Nanos) {
        if at > self.next_sample {
            self.next_sample = self.monitor.sample(at - 1, view!(self));
        }
        self.fabric.now = at;
    }

    pub fn observe(&mut self, fact: GroundTruth<'_>) {
        self.announce(fact);
        self.observe_settled();
    }

    /// Tells of a change whose effect follows. Until then the old state must not count as a recovery from it.
    pub fn announce(&mut self, fact: GroundTruth<'_>) {
        self.next_sample = self.monitor.observe_truth(fact, view!(self));
    }

    fn observe_settled(&mut self) {
        self.announce(GroundTruth::Settled);
    }

    /// The hosts that do not arrive later run, and know each other.
    pub fn start_warm(&mut self) {
        let hosts = 0..self.scenario.members_len();
        let present = Vec::from_iter(hosts.filter(|it| !self.datacenter.arrivals.contains_key(it)));
        for &host in &present {
            self.set_power(host, Power::Up);
            let lists = self.monitor.member_lists();
            present.iter().for_each(|other| lists.set(host, *other, Some(MemberStatus::Alive)));
        }
        self.observe(GroundTruth::StartedWarm);
    }

    /// A process that starts has an empty member list.
    pub fn set_power(&mut self, host: NodeIndex, power: Power) {
        let presence = &mut self.fabric.presence[host as usize];
        let was_up = presence.is_up();
        presence.power = power;
        if !presence.is_up() {
            self.monitor.member_lists().stop(host);
        } else if !was_up {
            self.monitor.member_lists().start(host);
        }
    }

    /// A fault begins on these hosts, which its roles have named.
    pub fn begin_fault(&mut self, index: u32, kind: &FaultKind) {
        if self.datacenter.servers().is_some_and(|it| it.role_fault(index).is_some()) {
            self.scenario.faults[index as usize].kind = kind.clone();
            self.announce(GroundTruth::FaultResolved(index));
        }
        self.announce(GroundTruth::Disturbed);
        if kind.nature().nodes.is_none() {
            self.announce(GroundTruth::Rewired);
            self.fabric.impair(index, kind, self.scenario.members_len());
        }
        if !matches!(kind, FaultKind::Crash { .. } | FaultKind::Restart { .. }) {
            self.observe_settled();
        }
    }

    pub fn end_fault(&mut self, index: u32) {
        self.announce(GroundTruth::Disturbed);
        let kind = self.scenario.faults[index as usize].kind.clone();
        if kind.nature().nodes.is_none() {
            self.announce(GroundTruth::Rewired);
            self.fabric.repair(index, &kind);
        }
        if !matches!(kind, FaultKind::Crash { .. }) {
            self.observe_settled();
        }
    }

    /// An agent reports a member event, after which it gives the member this status.
    pub fn observe_member(
        &mut self,
        node: NodeIndex,
        member: NodeIndex,
        status: Option<MemberStatus>,
    ) {
        let (now, lists) = (self.fabric.now, self.monitor.member_lists());
        let (before, from) = (lists.status(node, member), lists.state(node, member));
        lists.set(node, member, status);
        let (to, subject) = (lists.state(node, member), NodeId(member));
        self.member_events += 1;
        let (incarnation, failed_at) = &mut self.accusations[member as usize];
        if status == Some(MemberStatus::Failed) {
            *incarnation += u32::from(now - std::mem::replace(failed_at, now) > ACCUSATION);
        }
        let (incarnation, cause) = (*incarnation, Cause::Gossip { from: None });
        if from != to {
            let edge = Trace::Edge { subject, from, to, incarnation, cause };
            let status = Trace::Status { subject, from: before, to: status, ltime: 0 };
            self.observe(GroundTruth::Trace { node, trace: &edge });
            self.observe(GroundTruth::Trace { node, trace: &status });
        }
    }

    pub fn observe_server(&mut self, node: NodeIndex, fact: &ServerFact) {
        self.monitor.observe_server(Moment { at: self.fabric.now, node }, fact, view!(self));
        self.check(node, fact);
    }

    /// Only the checkers get this fact, so it counts for no metric.
    pub fn check(&mut self, node: NodeIndex, fact: &ServerFact) {
        let moment = Moment { at: self.fabric.now, node };
        self.checkers.iter_mut().for_each(|it| it.observe_server(moment, fact));
    }

    /// The hosts have sent so many bytes of payload, and so many datagrams.
    pub fn count_traffic(&mut self, bytes: usize, datagrams: u64) {
        self.fabric.totals.datagrams_sent += datagrams;
        self.monitor.oracle.bytes.add(self.fabric.now, bytes);
    }

    /// Ends the run. `totals` are the counters of the router, and `findings` those of the runner's own checks.
    pub fn finish(
        mut self,
        totals: Totals,
        notes: Vec<String>,
        mut findings: Vec<(&'static str, Finding)>,
    ) -> SeedResult {
        let (datacenter, end) = (self.datacenter, self.datacenter.duration);
        self.advance(end);
        self.fabric.totals = totals;
        findings.extend(self.checkers.map(|mut it| it.findings(end)).unwrap_or_default());
        let (mut verdicts, mut off) = (Vec::new(), excuses::Excuses::default());
        for name in names_for(datacenter) {
            let finding = findings.iter().find(|it| it.0 == name).map(|it| &it.1);
            match finding {
                Some(finding) => off.record(name, finding, end),
                None if datacenter.checks(name) => off.record_off(name, NEEDS_INSIDE, end),
                None => off.record_off(name, excuses::UNCHECKED, end),
            }
            verdicts.push(finding.cloned().unwrap_or_else(Finding::default).verdict(name));
        }
        let Self { monitor, scenario, pool, fabric, .. } = self;
        let (scenario, nodes) = (Cow::Owned(scenario), Vec::new());
        let state = FinalState { monitor, scenario, nodes, pool, fabric, notes, trace_hash: 0 };
        let mut run =
            monitor::conclude(state, datacenter, self.seed, self.member_events, Some(verdicts));
        // A real agent shows an event only when it leaves the coalescer.
        run.events.iter_mut().flat_map(|it| &mut it.coalescing).for_each(|it| it.received = None);
        SeedResult { excuses: off, ..run }
    }
}
