//! Measures the requests to other datacenters.

use std::collections::BTreeMap;

use uwasa_sim_scenario::{Datacenter, Nanos, Servers};

use crate::fact::{CallResult, RemoteCall, WanFact, WanPath};
use crate::results::metrics::Route;

#[derive(Debug)]
pub struct Routes {
    /// By datacenter and group: the datacenters that it asks, and its figures.
    groups: Vec<Vec<(Vec<usize>, Route)>>,
    /// When each path that is not cut last ceased to be.
    healed: BTreeMap<(usize, usize), Nanos>,
    /// By datacenter and client: when the first of its requests began that have failed in a row.
    failing: BTreeMap<(usize, u32), Nanos>,
}

impl Routes {
    pub fn new(datacenters: &[Datacenter]) -> Self {
        let groups = |plan: &Servers| {
            plan.remote.iter().map(|it| (it.datacenters.clone(), Route::default())).collect()
        };
        Self {
            groups: datacenters.iter().filter_map(Datacenter::servers).map(groups).collect(),
            healed: BTreeMap::new(),
            failing: BTreeMap::new(),
        }
    }

    pub fn observe(&mut self, at: Nanos, fact: &WanFact) {
        match *fact {
            WanFact::Path { from, to, path: WanPath::Cut } => drop(self.healed.remove(&(from, to))),
            WanFact::Path { from, to, .. } => drop(self.healed.entry((from, to)).or_insert(at)),
            WanFact::Call { from, ref call } => self.observe_call(from, call),
            WanFact::Applied { .. }
            | WanFact::Heard { .. }
            | WanFact::Knows { .. }
            | WanFact::Acl { .. }
            | WanFact::Stable { .. }
            | WanFact::OldestServer { .. } => {}
        }
    }

    fn observe_call(&mut self, from: usize, call: &RemoteCall) {
        let (targets, route) = &mut self.groups[from][call.group];
        let (client, took) = ((from, call.client), Some(call.ended - call.began));
        if call.result == CallResult::Interrupted {
            self.failing.remove(&client);
            return;
        }
        route.requests += 1;
        if call.result != CallResult::Ok {
            route.failed += 1;
            route.slowest_failure = route.slowest_failure.max(took);
            let since = *self.failing.entry(client).or_insert(call.began);
            route.add_outage(since, call.ended);
            return;
        }
        route.slowest_answer = route.slowest_answer.max(took);
        if let Some(since) = self.failing.remove(&client) {
            route.add_outage(since, call.ended);
            let healed = targets.iter().filter_map(|to| self.healed.get(&(from, *to)));
            let first = healed.filter(|at| since < **at).min();
            route.recovery = route.recovery.max(first.map(|at| call.ended.saturating_sub(*at)));
        }
    }

    /// By datacenter and group.
    pub fn finish(self) -> Vec<Vec<Route>> {
        self.groups
            .into_iter()
            .map(|groups| groups.into_iter().map(|(_, route)| route).collect())
            .collect()
    }
}
