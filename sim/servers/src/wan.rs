//! A run with several datacenters: the federation, with what judges and measures the WAN.

use uwasa_sim_engine::results::Run;
use uwasa_sim_engine::results::figure_bounds;
use uwasa_sim_engine::results::metrics::SeedResult;
use uwasa_sim_engine::results::routes::Routes;
use uwasa_sim_engine::run::monitor;
use uwasa_sim_engine::run::plugin::Federated;
use uwasa_sim_engine::world::World;
use uwasa_sim_scenario::{Nanos, Spec};
use xxhash_rust::xxh3::Xxh3;

use super::check::wan::WanCheckers;
use super::federation::Federation;

/// A federation, and the observers of what happens between its datacenters.
pub(super) struct Wan<'a> {
    spec: &'a Spec,
    federation: Federation<'a>,
    checkers: Option<WanCheckers<'a>>,
    routes: Routes,
}

impl<'a> Wan<'a> {
    pub(super) fn new(
        spec: &'a Spec,
        datacenters: Vec<World<'a>>,
        wan: World<'a>,
        is_checked: bool,
    ) -> Self {
        let all = &spec.datacenters;
        Self {
            spec,
            federation: Federation::new(all, datacenters, wan),
            checkers: is_checked.then(|| WanCheckers::new(all)),
            routes: Routes::new(all),
        }
    }
}

impl<'a> Federated<'a> for Wan<'a> {
    fn world(&self, pool: usize) -> &World<'a> {
        self.federation.datacenters.get(pool).map_or(&self.federation.wan, |it| &it.world)
    }

    fn wan_mut(&mut self) -> &mut World<'a> {
        &mut self.federation.wan
    }

    fn run_within(&mut self, until: Nanos, budget: &mut u64) -> bool {
        self.federation.run_within(until, budget)
    }

    fn run_until(&mut self, until: Nanos) {
        self.federation.run_until(until);
        for (at, fact) in self.federation.facts.drain(..) {
            self.checkers.iter_mut().for_each(|it| it.observe(at, &fact));
            self.routes.observe(at, &fact);
        }
    }

    /// The result of the WAN pool gets the trace hash, the verdicts and the invariants of the whole run.
    fn finish(self: Box<Self>, seed: u64) -> Run {
        let (spec, now) = (self.spec, self.federation.wan.now());
        let worlds = self.federation.datacenters.into_iter().zip(&spec.datacenters);
        let mut datacenters: Vec<SeedResult> =
            worlds.map(|(site, it)| monitor::finish(site.world, it, seed)).collect();
        let mut wan = monitor::finish(self.federation.wan, spec.root(), seed);
        if let Some(traffic) = wan.traffic.take() {
            traffic.charge_to(datacenters.iter_mut().filter_map(|it| it.traffic.as_mut()));
        }
        datacenters.iter_mut().zip(self.routes.finish()).for_each(|(run, it)| run.routes = it);
        // The traffic on the WAN and the routes count too.
        let runs = datacenters.iter_mut().chain([&mut wan]);
        figure_bounds::judge(&mut Vec::from_iter(spec.pools().zip(runs)));
        let (mut hash, mut invariants) = (Xxh3::new(), Vec::new());
        for result in &datacenters {
            result.rare.iter().for_each(|it| wan.rare.get_or_insert_default().add(it));
            wan.excuses.add(&result.excuses);
            hash.update(&result.trace_hash.to_le_bytes());
            invariants.push(&result.invariants[..]);
            wan.verdicts.extend_from_slice(&result.verdicts);
            wan.totals.engine_events += result.totals.engine_events;
        }
        hash.update(&wan.trace_hash.to_le_bytes());
        wan.trace_hash = hash.digest();
        if let Some(checkers) = self.checkers {
            wan.excuses.add(&checkers.excuses(now));
            invariants.push(&wan.invariants);
            wan.invariants = checkers.verdicts(&invariants);
        }
        Run { datacenters, wan: Some(wan) }
    }
}
