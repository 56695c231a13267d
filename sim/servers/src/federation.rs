//! Several datacenters: one [`World`] for each, and one for the WAN pool of their servers.
//!
//! The worlds advance in lockstep. After each [`TICK`] they exchange what crosses the WAN, so a message between two
//! datacenters is up to two ticks later than its link makes it.

mod observe;
mod pool;
mod renewal;
mod sockets;

use uwasa_core::time::MILLISECOND;
use uwasa_sim_engine::fact::WanFact;
use uwasa_sim_engine::world::World;
use uwasa_sim_scenario::{Nanos, Scenario, Servers};

use super::cluster::site::Site;
use observe::Reported;
use pool::Seat;
use sockets::Sockets;

const TICK: Nanos = MILLISECOND;

pub(crate) struct Federation<'a> {
    plans: Vec<&'a Servers>,
    pub(crate) datacenters: Vec<Site<'a>>,
    pub(crate) wan: World<'a>,
    /// The servers, by their index in the WAN pool.
    seats: Vec<Seat>,
    /// The index of each datacenter's first server.
    first_seats: Vec<u32>,
    sockets: Sockets,
    reported: Reported,
    /// The caller takes them after each [`Self::run_until`].
    pub(crate) facts: Vec<(Nanos, WanFact)>,
}

impl<'a> Federation<'a> {
    /// `datacenters` are the worlds of `specs`, at time zero.
    pub(crate) fn new(specs: &'a [Scenario], datacenters: Vec<World<'a>>, wan: World<'a>) -> Self {
        let plans: Vec<_> = specs.iter().filter_map(Scenario::servers).collect();
        let mut federation = Self {
            reported: Reported::new(wan.scenario, specs, &plans),
            plans,
            datacenters: datacenters.into_iter().map(|world| Site { world }).collect(),
            wan,
            seats: Vec::new(),
            first_seats: Vec::new(),
            sockets: Sockets::new(),
            facts: Vec::new(),
        };
        federation.seat_servers();
        federation.exchange();
        federation
    }

    pub(crate) fn run_until(&mut self, until: Nanos) {
        while self.wan.now() < until {
            let next = (self.wan.now() + 1).next_multiple_of(TICK).min(until);
            self.datacenters.iter_mut().for_each(|it| it.world.run_until(next));
            self.wan.run_until(next);
            // Where a run is interrupted for progress must not change it.
            if next.is_multiple_of(TICK) {
                self.exchange();
            }
        }
    }

    /// Like [`Self::run_until`], but takes events and ticks from `budget`. Returns false if that ran out first.
    pub(crate) fn run_within(&mut self, until: Nanos, budget: &mut u64) -> bool {
        while self.wan.now() < until {
            let next = (self.wan.now() + 1).next_multiple_of(TICK).min(until);
            // Only `run_until` may reach the tick, or its exchange would be skipped.
            let mut worlds =
                self.datacenters.iter_mut().map(|it| &mut it.world).chain(Some(&mut self.wan));
            if !worlds.all(|world| world.step_within(next - 1, budget)) {
                return false;
            }
            self.run_until(next);
            *budget -= 1;
        }
        true
    }

    fn exchange(&mut self) {
        let faults_changed = self.reported.has_wan_changed(self.wan.now());
        if faults_changed {
            self.follow_moves();
        }
        if self.follow_servers() || faults_changed {
            self.follow_paths();
            self.observe_paths();
        }
        self.carry_traffic();
        self.publish_members();
        self.observe();
    }
}
