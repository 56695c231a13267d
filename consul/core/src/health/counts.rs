//! The number of instances of each service by health, for the gauges.

use std::collections::BTreeMap;

use super::Health;
use crate::acl::{Authorizer, Resource};
use crate::entry::folded;
use crate::store::Store;

/// The instances of all services, counted by health.
#[derive(Default, Debug)]
pub struct ServiceCounts {
    /// The passing, warning and critical instances of each service that the caller may read.
    pub readable: BTreeMap<String, [u64; 3]>,
    /// How many services have instances of which DNS offers none. ACLs do not filter this count.
    pub without_healthy_instance: u64,
}

/// Counts the instances in a store. `only_passing`: DNS leaves out an instance with a warning.
#[must_use]
pub fn count_instances(store: &Store, caller: &Authorizer, only_passing: bool) -> ServiceCounts {
    let mut spelled: BTreeMap<&str, [u64; 3]> = BTreeMap::new();
    for (row, health) in store.health_of_instances() {
        spelled.entry(&row.service.name).or_default()[health as usize] += 1;
    }
    // DNS ignores case, so `Web` and `web` are one service there.
    let mut is_offered: BTreeMap<String, bool> = BTreeMap::new();
    let mut counts = ServiceCounts::default();
    for (name, of_name) in spelled {
        let has = |health: Health| health.is_offered(only_passing) && of_name[health as usize] > 0;
        *is_offered.entry(folded(name)).or_default() |=
            has(Health::Passing) || has(Health::Warning);
        if caller.allows(Resource::Service.read(name)) {
            counts.readable.insert(name.to_owned(), of_name);
        }
    }
    counts.without_healthy_instance = is_offered.values().filter(|it| !**it).count() as u64;
    counts
}
