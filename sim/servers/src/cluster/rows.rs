//! Finds what has changed in the services and checks of a node.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_consul_core::entry::{Check, Service};
use uwasa_consul_core::local::Item;
use uwasa_core::collections::CollectTree as _;
use uwasa_sim_engine::fact::Health;

use super::ledger::SERF_HEALTH;
use super::service::health;

/// What was last seen of a node, without the rows that the servers own.
#[derive(Default)]
pub(super) struct Rows {
    services: BTreeMap<String, Health>,
    checks: BTreeMap<String, Health>,
}

impl Rows {
    /// Takes the present rows, and reports the differences, those of services first.
    pub(super) fn update<'a>(
        &mut self,
        services: impl Iterator<Item = &'a Service>,
        checks: impl Iterator<Item = &'a Check>,
        mut report: impl FnMut(Item, Option<Health>),
    ) {
        let services = services.filter(|it| it.id != "consul").map(|it| (&*it.id, Health::Passing));
        update(&mut self.services, services.collect(), &mut |id, it| report(Item::Service(id), it));
        let checks =
            checks.filter(|it| it.id != SERF_HEALTH).map(|it| (&*it.id, health(&it.status)));
        update(&mut self.checks, checks.collect(), &mut |id, it| report(Item::Check(id), it));
    }
}

fn update(
    known: &mut BTreeMap<String, Health>,
    rows: Vec<(&str, Health)>,
    report: &mut dyn FnMut(String, Option<Health>),
) {
    for &(id, health) in &rows {
        if known.get(id) != Some(&health) {
            known.insert(id.to_owned(), health);
            report(id.to_owned(), Some(health));
        }
    }
    if known.len() > rows.len() {
        let ids: BTreeSet<&str> = rows.into_iter().map(|(id, _)| id).collect_tree();
        known
            .keys()
            .filter(|id| !ids.contains(id.as_str()))
            .for_each(|id| report(id.clone(), None));
        known.retain(|id, _| ids.contains(id.as_str()));
    }
}
