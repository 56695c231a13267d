//! Several datacenters: one [`World`] for each, and one for the WAN pool of their servers.
//!
//! The worlds advance in lockstep. After each [`TICK`] they exchange what crosses the WAN, so a message between two
//! datacenters is up to two ticks later than its link makes it.

mod observe;
mod pool;
mod sockets;

use uwasa_core::time::MILLISECOND;
use xxhash_rust::xxh3::Xxh3;

use super::run::in_steps;
use super::{Recorded, Watchers, World, world_key};
use crate::check::WanCheckers;
use crate::engine::fact::{Listener, WanFact};
use crate::results::history::History;
use crate::results::metrics::{Aftermath, Route, SeedResult, Writes};
use crate::results::routes::Routes;
use crate::scenario::{Nanos, Scenario, Servers};
use observe::Observer;
use pool::Seat;
use sockets::Sockets;

const TICK: Nanos = MILLISECOND;

/// All that comes of one seed of a scenario with several datacenters.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Federated {
    /// The measurements of the WAN pool, with the trace hash, the verdicts and the invariants of the whole run.
    pub whole: Recorded,
    /// Each datacenter, with how its clients fared.
    pub datacenters: Vec<(Recorded, Option<Writes>)>,
    /// For each datacenter, the figures of the groups in its `Servers::remote`.
    pub routes: Vec<Vec<Route>>,
}

type Measured = (SeedResult, Aftermath, Option<Writes>);

struct Federation<'a> {
    plans: &'a [Servers],
    datacenters: Vec<World<'a>>,
    wan: World<'a>,
    /// The servers, by their index in the WAN pool.
    seats: Vec<Seat>,
    /// The index of each datacenter's first server.
    first_seats: Vec<u32>,
    sockets: Sockets,
    observer: Observer,
    /// What nobody has heard yet.
    facts: Vec<(Nanos, WanFact)>,
}

impl<'a> Federation<'a> {
    fn new(
        (pool, seed): (&'a Scenario, u64),
        (scenarios, plans): (&'a [Scenario], &'a [Servers]),
        listeners: impl IntoIterator<Item = Option<Box<dyn Listener + 'a>>>,
    ) -> Self {
        let world = |((salt, scenario), listener)| {
            let mut key = world_key(seed);
            key[8] ^= salt;
            World::keyed(scenario, (seed, key), listener)
        };
        let mut federation = Self {
            plans,
            datacenters: (1_u8..).zip(scenarios).zip(listeners).map(world).collect(),
            wan: World::new(pool, seed),
            seats: Vec::new(),
            first_seats: Vec::new(),
            sockets: Sockets::new(),
            observer: Observer::new(pool, scenarios, plans),
            facts: Vec::new(),
        };
        federation.seat_servers();
        federation.exchange();
        federation
    }

    fn run_until(&mut self, until: Nanos) {
        while self.wan.now() < until {
            let next = (self.wan.now() + 1).next_multiple_of(TICK).min(until);
            self.datacenters.iter_mut().for_each(|world| world.run_until(next));
            self.wan.run_until(next);
            // Where a run is interrupted for progress must not change it.
            if next.is_multiple_of(TICK) {
                self.exchange();
            }
        }
    }

    fn exchange(&mut self) {
        let faults_changed = self.observer.has_wan_changed(self.wan.now());
        if faults_changed {
            self.follow_moves();
        }
        if self.follow_servers() || faults_changed {
            self.follow_paths();
            self.observe_paths();
        }
        self.carry_traffic();
        self.tell_members();
        self.observe();
    }

    /// The WAN pool with the trace hash of the whole run, and each datacenter.
    fn finish(self) -> (Measured, Vec<Measured>) {
        let datacenters: Vec<_> =
            self.datacenters.into_iter().map(World::finish_with_writes).collect();
        let (mut wan, mut hash) = (self.wan.finish_with_writes(), Xxh3::new());
        for (result, ..) in datacenters.iter().chain([&wan]) {
            hash.update(&result.trace_hash.to_le_bytes());
        }
        wan.0.trace_hash = hash.digest();
        (wan, datacenters)
    }
}

fn parts(scenario: &Scenario) -> Option<(Vec<Scenario>, Vec<Servers>)> {
    let datacenters = Some(scenario.datacenters()).filter(|all| !all.is_empty())?;
    let plans = datacenters.iter().map(Scenario::servers).collect::<Option<_>>()?;
    Some((datacenters, plans))
}

/// Runs one seed; `None`: the scenario has no `[[datacenter]]` blocks. With a `history` limit, each datacenter keeps so many
/// records. `progress` hears the virtual time now and then.
pub fn play_federation(
    scenario: &Scenario,
    seed: u64,
    history: Option<usize>,
    progress: &mut dyn FnMut(Nanos),
) -> Option<Federated> {
    let (scenarios, plans) = parts(scenario)?;
    let watch = |it| Watchers::of(it, history.map(|limit| History::new(it, limit)));
    let mut watchers: Vec<Watchers> = scenarios.iter().map(watch).collect();
    let listeners = watchers.iter_mut().map(|it| Some(Box::new(it) as Box<dyn Listener>));
    let mut federation = Federation::new((scenario, seed), (&scenarios, &plans), listeners);
    let (mut checkers, mut routes) = (WanCheckers::new(&scenarios, &plans), Routes::new(&plans));
    in_steps(scenario.duration, |until| {
        federation.run_until(until);
        for (at, fact) in federation.facts.drain(..) {
            checkers.hear(at, &fact);
            routes.hear(at, &fact);
        }
        progress(until);
    });
    let ((mut result, aftermath, _), measured) = federation.finish();
    let each = watchers.into_iter().zip(&scenarios).zip(measured);
    let datacenters: Vec<_> =
        each.map(|((watchers, it), measured)| watchers.finish(it, measured)).collect();
    let results = || datacenters.iter().map(|(recorded, _)| &recorded.result);
    result.invariants =
        checkers.verdicts(&results().map(|it| &it.invariants[..]).collect::<Vec<_>>());
    result.verdicts = results().flat_map(|it| it.verdicts.clone()).collect();
    result.totals.engine_events += results().map(|it| it.totals.engine_events).sum::<u64>();
    Some(Federated {
        whole: Recorded { result, aftermath, history: None },
        datacenters,
        routes: routes.finish(),
    })
}

/// The trace hash of a run to which nobody listens; `None`: the scenario has no `[[datacenter]]` blocks.
pub(super) fn trace_hash(scenario: &Scenario, seed: u64) -> Option<u64> {
    let (scenarios, plans) = parts(scenario)?;
    let mut federation =
        Federation::new((scenario, seed), (&scenarios, &plans), std::iter::repeat_with(|| None));
    federation.run_until(scenario.duration);
    Some(federation.finish().0.0.trace_hash)
}
