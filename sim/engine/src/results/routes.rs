//! Measures the requests to other datacenters.

use std::collections::BTreeMap;

use uwasa_sim_scenario::{Nanos, Scenario, Servers};

use crate::fact::{CallResult, RemoteCall, WanFact, WanPath};
use crate::results::metrics::Route;

#[derive(Debug)]
pub struct Routes {
    /// By datacenter and group: the datacenters that it asks, and its figures.
    groups: Vec<Vec<(Vec<usize>, Route)>>,
    /// When each path that is not cut last ceased to be.
    healed: BTreeMap<(usize, usize), Nanos>,
    /// By datacenter and client: its group, and when the first of its requests began that have failed in a row.
    failing: BTreeMap<(usize, u32), (usize, Nanos)>,
}

impl Routes {
    pub fn new(datacenters: &[Scenario]) -> Self {
        let groups = |plan: &Servers| {
            plan.remote.iter().map(|it| (it.datacenters.clone(), Route::default())).collect()
        };
        Self {
            groups: datacenters.iter().filter_map(Scenario::servers).map(groups).collect(),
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
        let (client, took) = ((from, call.client), Some(call.ended - call.began));
        if call.result == CallResult::Interrupted {
            if let Some(failing) = self.failing.remove(&client) {
                self.abandon(from, failing);
            }
            return;
        }
        let route = &mut self.groups[from][call.group].1;
        route.requests += 1;
        if call.result != CallResult::Ok {
            route.failed += 1;
            route.slowest_failure = route.slowest_failure.max(took);
            let (_, since) = *self.failing.entry(client).or_insert((call.group, call.began));
            route.add_outage(since, call.ended);
            return;
        }
        route.slowest_answer = route.slowest_answer.max(took);
        if let Some((group, since)) = self.failing.remove(&client) {
            let healed = self.healed_after(from, (group, since));
            let route = &mut self.groups[from][group].1;
            route.add_outage(since, call.ended);
            route.recovery = route.recovery.max(healed.map(|at| call.ended.saturating_sub(at)));
        }
    }

    /// When a cut on the paths of this group first ended after this time.
    fn healed_after(&self, from: usize, (group, since): (usize, Nanos)) -> Option<Nanos> {
        let healed =
            self.groups[from][group].0.iter().filter_map(|to| self.healed.get(&(from, *to)));
        healed.copied().filter(|at| since < *at).min()
    }

    /// A client stops while its requests fail.
    fn abandon(&mut self, from: usize, failing: (usize, Nanos)) {
        let has_healed = self.healed_after(from, failing).is_some();
        let route = &mut self.groups[from][failing.0].1;
        route.is_unresolved = true;
        route.never_recovered |= has_healed;
    }

    /// By datacenter and group.
    pub fn finish(mut self) -> Vec<Vec<Route>> {
        for ((from, _), failing) in std::mem::take(&mut self.failing) {
            self.abandon(from, failing);
        }
        self.groups
            .into_iter()
            .map(|groups| groups.into_iter().map(|(_, route)| route).collect())
            .collect()
    }
}
