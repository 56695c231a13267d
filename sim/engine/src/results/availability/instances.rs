//! The fewest passing instances that each watcher of a service saw.

use std::collections::BTreeMap;

use uwasa_sim_scenario::{Nanos, NodeIndex, Servers};

use super::outages::Collector;
use crate::fact::{Moment, ServerFact};

#[derive(Debug)]
struct View {
    fewest: usize,
    /// It has seen every instance pass, so registration is over.
    is_settled: bool,
}

#[derive(Debug)]
pub(super) struct Instances {
    /// How many instances each service has.
    sizes: Vec<usize>,
    /// By host, client and service.
    views: BTreeMap<(NodeIndex, u32, u32), View>,
}

impl Instances {
    pub(super) fn new(plan: &Servers) -> Self {
        Self { sizes: plan.services.iter().map(|it| it.on.len()).collect(), views: BTreeMap::new() }
    }

    pub(super) fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
        first_fault: Nanos,
    ) {
        let ServerFact::WatcherSaw { client, service, passing } = *fact else { return };
        let new = View { fewest: passing, is_settled: false };
        let view = self.views.entry((node, client, service)).or_insert(new);
        // Of the answers during startup, only the last counts.
        view.fewest =
            if view.is_settled || at >= first_fault { view.fewest.min(passing) } else { passing };
        view.is_settled |= passing >= self.sizes[service as usize];
    }

    /// `services`: their names.
    pub(super) fn finish(self, services: &[String], collector: &mut Collector) {
        for ((host, _, service), view) in self.views {
            let all = &mut collector.zone_of(host).fewest_instances;
            let fewest = all.entry(services[service as usize].clone()).or_insert(u64::MAX);
            *fewest = (view.fewest as u64).min(*fewest);
        }
    }
}
