//! Connects one world to the oracle, the expectations, the checkers and the history, and collects their results.

use std::any::Any;
use std::fmt;

use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use super::Options;
use crate::check::oracle::{NodeSet, Oracle};
use crate::check::{Finding, Invariant, Invariants, RareStates, modelled_hosts};
use crate::fact::{Fact, GroundTruth, Moment, ServerFact, WorldView};
use crate::observer::{Io, Monitor, Observer, Observers, Sent};
use crate::results::availability::Availability;
use crate::results::expect::{Checks, Evidence, judge_servers};
use crate::results::history::History;
use crate::results::mass_failures::MassFailures;
use crate::results::member_lists::MemberLists;
use crate::results::metrics::SeedResult;
use crate::results::traffic::Traffic;
use crate::results::{figure_bounds, notes};
use crate::world::guest::Guest;
use crate::world::{FinalState, Setup, World};

/// Everything that measures, judges or records one world.
pub struct PoolMonitor {
    pub oracle: Oracle,
    expectations: Checks,
    availability: Option<Availability>,
    traffic: Option<Traffic>,
    invariants: Option<Invariants>,
    history: Option<History>,
    rare: Option<RareStates>,
    mass_failures: MassFailures,
    /// The region of each host; empty if there is only one.
    zones: Vec<u16>,
}

/// Derived, it would compile `Debug` for all that measures and judges.
impl fmt::Debug for PoolMonitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PoolMonitor").finish_non_exhaustive()
    }
}

/// Builds the world of `setup` with a [`PoolMonitor`].
pub fn start<'a>(
    setup: Setup<'a>,
    options: &Options<'_>,
    extra: Option<Box<dyn Observer + 'a>>,
) -> World<'a> {
    let datacenter = setup.scenario;
    let guest = options.plugin.and_then(|it| it.guest(&setup));
    let monitor = PoolMonitor {
        rare: datacenter.servers().map(|_| RareStates::default()),
        traffic: Traffic::of(datacenter),
        invariants: (!options.unchecked && guest.is_none()).then(|| {
            let wanted = |name: &str| datacenter.checks(name);
            Invariants::of(
                datacenter,
                options.plugin.and_then(|it| it.checkers(datacenter, &wanted)),
                options.plugin.and_then(|it| it.model()),
                &mut setup.sample_rng(),
            )
        }),
        history: options.history.map(|limit| {
            options.about.into_iter().fold(History::of(datacenter, limit), History::only_about)
        }),
        ..PoolMonitor::plain(&setup)
    };
    let application = options.plugin.and_then(|it| it.application(&setup));
    let exact =
        datacenter.samples_bytes().then(|| modelled_hosts(datacenter, &mut setup.sample_rng()));
    let has_cuts = monitor.oracle.has_cuts();
    let mut world = World::new(setup, application, Observers::new(Box::new(monitor), extra));
    if has_cuts {
        world.follow_last_pings();
    }
    exact.into_iter().for_each(|hosts| world.sample_bytes(hosts));
    world.start(guest);
    world
}

fn guest_verdicts(guest: &dyn Guest) -> Vec<Invariant> {
    let verdicts = guest.findings().into_iter().map(|(name, checked)| {
        let mut finding = Finding::default();
        finding.exercised = checked.exercised;
        if let Some((at, text)) = checked.first {
            finding.violate(at, || text);
        }
        finding.verdict(name)
    });
    verdicts.collect()
}

/// Ends a world that [`start`] has built, and judges it.
pub fn finish(world: World<'_>, datacenter: &Scenario, seed: u64) -> SeedResult {
    let (member_events, of_guest) =
        (world.member_events, world.guest.as_ref().map(|it| guest_verdicts(&**it)));
    conclude(world.finish(), datacenter, seed, member_events, of_guest)
}

/// Collects the results. `own_verdicts` replace those of the monitor's checkers.
pub(super) fn conclude(
    state: FinalState<'_>,
    datacenter: &Scenario,
    seed: u64,
    member_events: u64,
    own_verdicts: Option<Vec<Invariant>>,
) -> SeedResult {
    let FinalState { monitor, scenario, nodes, pool, fabric, mut notes, trace_hash } = state;
    let PoolMonitor {
        rare,
        mut oracle,
        expectations,
        availability,
        traffic,
        invariants,
        mut history,
        mass_failures,
        zones: _,
    } = *(monitor as Box<dyn Any>).downcast().expect("`start` has built the world");
    let world = WorldView { scenario: &scenario, nodes: &nodes, pool: &pool, fabric: &fabric };
    let now = fabric.now;
    oracle.sample(now, world);
    oracle.end(now);
    oracle.survey_held_back(now, &fabric.topology);
    add_notes(&oracle, &mass_failures, world, &mut notes);
    let mut verdicts = expectations.finish(evidence(&oracle, world));
    let writes = availability.zip(datacenter.servers()).map(|(availability, plan)| {
        let mut writes = availability.finish(now);
        verdicts.extend(judge_servers(plan, &writes));
        verdicts
            .extend(plan.traffic_bounds.iter().filter_map(|it| Some(traffic.as_ref()?.judge(it))));
        writes.history = history.as_mut().and_then(|it| it.take_servers(now));
        writes.history.iter_mut().for_each(|it| it.impact = writes.impact.clone());
        writes
    });
    let name_of = |node: NodeIndex| datacenter.node_name(node).to_owned();
    let (scalars, recovery) = (oracle.scalars(&nodes), oracle.aftermath());
    let membership = oracle.membership(member_events);
    let (invariants, excuses) = invariants.map(|mut it| it.account(now, world)).unwrap_or_default();
    let mut run = SeedResult {
        seed,
        trace_hash,
        events: oracle.events.spreads(name_of),
        queries: oracle.queries.spreads(datacenter),
        departures: oracle.departures(name_of),
        converged_at: scalars.converged_at,
        false_failures: oracle.false_failures(name_of),
        convergence: oracle.curve.finish(),
        coordinates: oracle.coordinates.finish(),
        bytes_per_node: oracle.bytes.finish(now),
        verdicts,
        invariants: own_verdicts.unwrap_or(invariants),
        notes,
        totals: fabric.totals,
        excuses,
        rare,
        scalars,
        mass_failures,
        recovery,
        membership,
        writes,
        traffic,
        ..SeedResult::default()
    };
    // A large world and its document need not fit into memory together.
    drop((nodes, pool));
    run.history = history.map(|it| it.to_document(datacenter, seed, trace_hash));
    figure_bounds::judge(&mut [(datacenter, &mut run)]);
    run
}

fn add_notes(
    oracle: &Oracle,
    mass_failures: &MassFailures,
    world: WorldView<'_>,
    notes: &mut Vec<String>,
) {
    let scenario = world.scenario;
    scenario.bytes_note().into_iter().for_each(|it| notes.insert(0, it.into()));
    notes::add(oracle, world, notes);
    // Only the handlers of `serf` act on a mass failure.
    if scenario.servers().is_none() && !scenario.is_wan {
        notes.extend(mass_failures.note(world));
    }
}

/// The live members to which a path leads from `from`.
fn reachable(from: NodeIndex, oracle: &Oracle, world: WorldView<'_>) -> NodeSet {
    world.fabric.topology.reachable(from, oracle.matrix().live(), world.scenario.members_len())
}

const fn evidence<'a>(oracle: &'a Oracle, world: WorldView<'a>) -> Evidence<'a> {
    Evidence { scenario: world.scenario, oracle, nodes: world.nodes, pool: world.pool }
}

impl PoolMonitor {
    /// One that only measures, and judges the expectations.
    fn plain(setup: &Setup<'_>) -> Self {
        let datacenter = setup.scenario;
        let has_zones = datacenter.network.regions.len() > 1;
        Self {
            oracle: Oracle::of(datacenter, &mut setup.sample_rng()),
            expectations: Checks::new(datacenter),
            availability: datacenter.servers().map(|plan| Availability::new(datacenter, plan)),
            mass_failures: MassFailures::default(),
            zones: datacenter.nodes.iter().map(|it| it.region).filter(|_| has_zones).collect(),
            traffic: None,
            invariants: None,
            history: None,
            rare: None,
        }
    }

    pub(super) fn of_real_run(setup: &Setup<'_>, lists: MemberLists) -> Self {
        let mut this = Self::plain(setup);
        this.expectations.lists = Some(lists);
        this
    }

    pub(super) fn member_lists(&mut self) -> &mut MemberLists {
        self.expectations.lists.as_mut().expect("it is the monitor of a real run")
    }

    fn next_sample(&self) -> Nanos {
        self.oracle.next_sample().min(self.expectations.next())
    }
}

impl Observer for PoolMonitor {
    fn observe_io(&mut self, moment: Moment, io: Io<'_>, world: WorldView<'_>) {
        self.invariants.iter_mut().for_each(|it| it.observe_io(moment, io, world));
    }

    fn observe(&mut self, moment: Moment, fact: &Fact<'_>, world: WorldView<'_>) {
        if let Some(invariants) = &mut self.invariants {
            invariants.observe(moment, fact, world);
        }
        if let (Fact::FaultBegan(_), Some(rare)) = (fact, &mut self.rare) {
            rare.observe_fault(moment.at);
        }
        if let Some(history) = &mut self.history {
            history.observe(moment, fact, world);
        }
    }

    fn observe_server(&mut self, moment: Moment, fact: &ServerFact, world: WorldView<'_>) {
        if let Some(availability) = &mut self.availability {
            let is_open = |from, to| !world.fabric.topology.stops(from, to)[1];
            availability.observe(moment, fact, &|a, b| is_open(a, b) && is_open(b, a));
        }
        if let Some(invariants) = &mut self.invariants {
            invariants.observe_server(moment, fact);
        }
        self.rare.iter_mut().for_each(|rare| rare.observe(moment, fact));
        if let Some(history) = &mut self.history {
            history.observe_server(moment, fact);
        }
    }
}

impl Monitor for PoolMonitor {
    fn wants_facts(&self) -> bool {
        self.invariants.is_some() || self.history.is_some()
    }

    fn observe_truth(&mut self, fact: GroundTruth<'_>, world: WorldView<'_>) -> Nanos {
        let (Self { oracle, expectations, invariants, .. }, WorldView { scenario, fabric, .. }) =
            (&mut *self, world);
        let (now, packets) = (fabric.now, fabric.totals.datagrams_sent);
        match fact {
            GroundTruth::StartedWarm => oracle.start_warm(),
            GroundTruth::Started { node, life } => oracle.started(now, node, life),
            GroundTruth::Departed { node, state } => {
                let index = oracle.gone().len();
                oracle.departed(now, node, state);
                if index < oracle.gone().len() {
                    oracle.await_leave(index, world.nodes);
                    expectations.departed(scenario, index, &oracle.gone()[index]);
                }
            }
            GroundTruth::Killed(node) => oracle.replaced(now, node),
            GroundTruth::ShutDown(node) => oracle.shut_down(now, node),
            GroundTruth::Disturbed => oracle.disturbed(now),
            GroundTruth::Rewired => oracle.rewired(world),
            GroundTruth::LastPing { observer, subject, is_cut } => {
                oracle.last_ping(observer, subject, is_cut);
            }
            GroundTruth::ClockChanged { .. } | GroundTruth::Stalled { .. } => {
                invariants.iter_mut().for_each(|it| it.observe_truth(now, &fact));
            }
            GroundTruth::FaultResolved(index) => oracle.add_fault(&scenario.faults[index as usize]),
            GroundTruth::Trace { node, trace } => {
                oracle.trace(node, trace, world);
                self.mass_failures.observe(node, trace, world);
            }
            GroundTruth::FaultBegan(index) => expectations.fault_began(scenario, index, now),
            GroundTruth::EventIssued { from, name, payload, is_coalesced } => {
                let audience = oracle.matrix().live().clone();
                let content = (name, payload, is_coalesced);
                let index = oracle.events.begin(now, from, content, audience, packets) as usize;
                oracle.events.set_reachable(index, reachable(from, oracle, world));
                oracle.curve.disturb(now);
                expectations.event_sent(scenario, index, &oracle.events.sent()[index]);
            }
            GroundTruth::EventSubmitted(event) => oracle.events.sending(event),
            GroundTruth::EventDone { from, event, ltime } => {
                oracle.events.answered(now, from, event, ltime)
            }
            GroundTruth::EventDelivered { node, event } => {
                if oracle.is_member(node) {
                    let has_link = |from| fabric.topology.stops(from, node) != [true; 2];
                    oracle.events.delivered_over(now, node, event, packets, &has_link);
                }
            }
            GroundTruth::QueryIssued { from, work, name, audience } => {
                let index = oracle.queries.begin(now, from, (work, name), audience) as usize;
                oracle.queries.set_reachable(index, reachable(from, oracle, world));
                expectations.query_sent(scenario, index, &oracle.queries.asked()[index]);
            }
            GroundTruth::QuerySubmitted { query, op } => oracle.queries.sending(query, op),
            GroundTruth::QueryReply { op, from, is_ack } => {
                let from = world.pool.find(from).map(|id| id.0).filter(|it| oracle.is_member(*it));
                oracle.queries.replied(now, op, from, is_ack);
            }
            GroundTruth::QueryDone { query, is_refused } => {
                oracle.queries.ended(now, query, is_refused);
                let index = query as usize;
                expectations.query_ended(scenario, index, &oracle.queries.asked()[index]);
            }
            GroundTruth::Drained => oracle.end_input(now, packets),
            GroundTruth::Settled => oracle.settle(now),
        }
        self.next_sample()
    }

    fn sample(&mut self, until: Nanos, world: WorldView<'_>) -> Nanos {
        self.oracle.sample(until, world);
        self.expectations.judge_until(until, evidence(&self.oracle, world));
        self.next_sample()
    }

    fn tapped_hosts(&self) -> &[NodeIndex] {
        self.invariants.as_ref().map_or(&[], Invariants::modelled)
    }

    fn is_waiting(&self, world: WorldView<'_>) -> bool {
        self.invariants.as_ref().is_some_and(|it| it.is_waiting(world))
    }

    fn count_bytes(&mut self, now: Nanos, sent: Sent) {
        self.oracle.bytes.add(now, sent.bytes);
        let zone = |host: NodeIndex| self.zones.get(host as usize);
        if sent.to.is_some_and(|to| zone(to) != zone(sent.host)) {
            self.oracle.count_cross_zone(sent.bytes);
        }
        if let Some(traffic) = &mut self.traffic {
            traffic.add(now, sent);
        }
    }
}
