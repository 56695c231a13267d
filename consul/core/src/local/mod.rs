//! The local state of an agent: its services and checks, the check schedule, and what is not yet synced to the catalog
//! or saved to disk.

mod alias;
pub(crate) mod definition;
mod early;
mod edit;
mod listeners;
mod outcome;
mod probe;
mod record;
mod rights;
mod schedule;
mod spec;
mod stage;
mod state;
mod sync;
mod table;
pub mod takeover;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

pub use uwasa_consul_types::Item;
use uwasa_core::collections::{CollectTree as _, Order as _};
use uwasa_core::rng::Rng;
use uwasa_core::time::Instant;

use crate::acl::{Authorizer, Secret};
use crate::action::Action;
pub use crate::entry::check_meta;
use crate::entry::{Check, Service};
pub(crate) use alias::{AliasRead, Reader};
pub(crate) use definition::service_of;
pub use definition::{CheckKind, LocalCheckDefinition, OUTPUT_MAX, ServiceDefinition};
use early::EarlyRuns;
pub(crate) use edit::Operation;
pub use edit::{Edit, EditError};
pub(crate) use listeners::{read_listeners, read_mesh};
pub use outcome::{Diagnosis, Outcome};
pub use probe::Probe;
pub use record::{Record, RecordError};
pub use rights::Caller;
pub(crate) use rights::item_of;
pub use schedule::{Job, Notice};
pub use spec::{CheckOptions, CheckSpec, Protocol, ServiceOptions, ServiceSpec};
pub(crate) use stage::Stage;
pub(crate) use state::Failure;
pub use state::Source;
use state::{LocalCheck, MAINTENANCE, nanos, worst};
use table::CheckTable;

#[derive(Clone, PartialEq, Eq, Debug)]
struct LocalService {
    /// With `enable_tag_override`, its tags are those last seen in the catalog.
    service: Service,
    /// The tags of its definition.
    defined_tags: Vec<String>,
    options: ServiceOptions,
    source: Source,
    /// The service was registered after the last sync, so its tags override those in the catalog.
    is_new: bool,
}

/// Counters that tell a driver what a call has changed.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Revision {
    /// Increases when a service changes.
    pub services: u64,
    /// Increases when something must be saved.
    pub unsaved: u64,
}

/// The services and checks of one agent.
#[derive(Debug)]
pub struct Local {
    node: String,
    rng: Rng,
    services: BTreeMap<String, LocalService>,
    checks: CheckTable,
    early_runs: EarlyRuns,
    /// Items to sync to the catalog.
    unsynced: BTreeSet<Item>,
    /// Items to write to disk.
    unsaved: BTreeSet<Item>,
    notices: BTreeMap<Item, Notice>,
    revision: Revision,
    /// How long a change of output alone waits before it is synced, in nanoseconds.
    output_interval: u64,
    next_alias_round: Instant,
    /// The number of check runs started so far.
    jobs: u64,
    /// `discard_check_output`.
    discards_output: bool,
    /// Consul's servers do not store the timings of checks, so those are neither sent nor compared.
    pub(crate) omits_timings: bool,
    is_staging: bool,
    staged: Option<Edit>,
    /// Counts the changes of services and checks.
    changes: u64,
    /// What the last request that was applied has changed, if anything.
    action: Option<Action>,
    /// The caller of the request that is being handled.
    caller: Caller,
    /// With ACLs: the items whose removal is not synced yet, with their tokens.
    removed: Option<BTreeMap<Item, rights::Removal>>,
    /// With ACLs: the rights of the aliases that follow something on this node.
    alias_rights: BTreeMap<Reader, Authorizer>,
}

/// The id of the maintenance check of a service, or of the node for `None`.
fn maintenance_id(service: Option<&str>) -> String {
    service
        .map_or_else(|| "_node_maintenance".to_owned(), |id| format!("_service_maintenance:{id}"))
}

impl Local {
    /// An empty local state. `output_interval`: how long a change of output alone waits before it is synced.
    #[must_use]
    pub fn new(node: &str, seed: [u8; 32], output_interval: u64) -> Self {
        Self {
            node: node.to_owned(),
            rng: Rng::from_seed(seed),
            services: BTreeMap::new(),
            checks: CheckTable::new(node),
            early_runs: EarlyRuns::default(),
            unsynced: BTreeSet::new(),
            unsaved: BTreeSet::new(),
            notices: BTreeMap::new(),
            revision: Revision::default(),
            output_interval,
            next_alias_round: Instant::ZERO,
            jobs: 0,
            discards_output: false,
            omits_timings: false,
            is_staging: false,
            staged: None,
            changes: 0,
            action: None,
            caller: Caller::default(),
            removed: None,
            alias_rights: BTreeMap::new(),
        }
    }

    /// Ends loading. The services so far predate this start, so with `enable_tag_override` the catalog's tags win.
    pub fn begin(&mut self) {
        self.services.values_mut().for_each(|own| own.is_new = false);
    }

    /// From now on the output of checks is dropped, so that it causes no write to the catalog.
    pub fn discard_output(&mut self) {
        self.discards_output = true;
    }

    /// The node name.
    #[must_use]
    pub fn node(&self) -> &str {
        &self.node
    }

    /// All services, ordered by id.
    pub fn services(&self) -> impl Iterator<Item = &Service> {
        self.services.values().map(|own| &own.service)
    }

    /// The service with this id.
    #[must_use]
    pub fn service(&self, id: &str) -> Option<&Service> {
        self.services.get(id).map(|own| &own.service)
    }

    pub(crate) fn service_options(&self, id: &str) -> Option<&ServiceOptions> {
        self.services.get(id).map(|own| &own.options)
    }

    /// All checks, ordered by id.
    pub fn checks(&self) -> impl Iterator<Item = &Check> {
        self.checks.all().map(|own| &own.check)
    }

    /// The checks of a service.
    pub fn checks_of(&self, service: &str) -> impl Iterator<Item = &Check> {
        self.checks.of_service(service).map(|own| &own.check)
    }

    /// The checks that determine a service's health, ordered by id: its own and the node's.
    pub(crate) fn checks_for(&self, service: &str) -> Vec<&Check> {
        let own = self.checks.of_service(service).filter(|_| !service.is_empty());
        let mut checks: Vec<&Check> =
            self.checks.of_service("").chain(own).map(|own| &own.check).collect();
        checks.order_by_key(|check| &check.id);
        checks
    }

    /// The definition of a check, and its source.
    #[must_use]
    pub fn definition(&self, id: &str) -> Option<(&LocalCheckDefinition, Source)> {
        self.checks.get(id).map(|own| (&own.spec.definition, own.source))
    }

    /// The source of a service's definition.
    #[must_use]
    pub fn source(&self, service: &str) -> Option<Source> {
        self.services.get(service).map(|own| own.source)
    }

    /// The worst status of a service's and the node's checks, or `maintenance`.
    #[must_use]
    pub fn aggregated(&self, service: &str) -> &'static str {
        let checks = self.checks_for(service);
        if checks.iter().any(|check| check.kind == MAINTENANCE) {
            return MAINTENANCE;
        }
        worst(checks)
    }

    /// The current change counters.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Takes the items that must be written to disk.
    pub fn take_unsaved(&mut self) -> BTreeSet<Item> {
        std::mem::take(&mut self.unsaved)
    }

    /// Marks an item to be written, or written again.
    pub fn mark_unsaved(&mut self, item: Item) {
        self.revision.unsaved += 1;
        self.unsaved.insert(item);
    }

    fn changed(&mut self, item: Item) {
        self.changes += 1;
        if let Item::Service(id) = &item {
            self.revision.services += 1;
            self.checks.mark_dirty(id);
        }
        self.unsynced.insert(item.clone());
        self.mark_unsaved(item);
    }

    /// Replaces the definitions from configuration files; of two with one id, the later wins. Unchanged checks keep
    /// their state and TTL. `keep_requests` keeps what was registered through the API.
    ///
    /// # Errors
    /// The id of a check that names an unknown service. Nothing has changed.
    pub fn load_files(
        &mut self,
        services: Vec<ServiceSpec>,
        checks: Vec<CheckSpec>,
        keep_requests: bool,
        now: Instant,
    ) -> Result<(), (String, EditError)> {
        let (mut new_services, mut new_checks) = (BTreeMap::new(), BTreeMap::new());
        let mut displaced = Vec::new();
        for ServiceSpec { service, options, checks } in services {
            for check in checks {
                displaced.extend(new_checks.insert(check.definition.id.clone(), (check, false)));
            }
            new_services.insert(service.id.clone(), (service, options));
        }
        for check in checks {
            let LocalCheckDefinition { id, service_id, .. } = &check.definition;
            if !service_id.is_empty() && !new_services.contains_key(service_id) {
                return Err((id.clone(), EditError::CheckWithoutService(service_id.clone())));
            }
            displaced.extend(new_checks.insert(id.clone(), (check, true)));
        }
        for (CheckSpec { definition: lost, .. }, _) in displaced {
            let winner = &new_checks[&lost.id].0.definition;
            if lost != *winner {
                self.note_displaced(&lost.id, &lost.service_id, &winner.service_id);
            }
        }
        let is_replaced = |source| source == Source::File || !keep_requests;
        let gone = self.services.iter().filter(|(_, own)| is_replaced(own.source));
        let gone = gone.map(|(id, _)| id).filter(|id| !new_services.contains_key(*id));
        let gone_services: Vec<String> = gone.cloned().collect();
        let gone = self.checks.all().filter(|own| is_replaced(own.source));
        let gone = gone.map(|own| &own.check.id).filter(|id| !new_checks.contains_key(*id));
        let gone_checks: Vec<String> = gone.cloned().collect();
        for (service, options) in new_services.into_values() {
            self.put_service(service, options, Source::File);
        }
        for (id, (check, is_standalone)) in new_checks {
            self.put_check(check, Source::File, now);
            if is_standalone {
                self.hide_kind(&id);
            }
        }
        gone_services.iter().for_each(|id| _ = self.deregister(id));
        gone_checks.iter().for_each(|id| _ = self.deregister_check(id));
        self.follow(None, now);
        Ok(())
    }

    /// Whether the service that a check names exists, if it names one.
    pub(crate) fn has_service_of(&self, check: &LocalCheckDefinition) -> bool {
        check.service_id.is_empty() || self.services.contains_key(&check.service_id)
    }

    pub(crate) fn put_service_with_checks(
        &mut self,
        ServiceSpec { service, options, checks }: ServiceSpec,
        source: Source,
        replace: bool,
        now: Instant,
    ) {
        if replace {
            let named: BTreeSet<&String> = checks.iter().map(|it| &it.definition.id).collect_tree();
            let gone = self.checks_of(&service.id).filter(|check| !named.contains(&check.id));
            let gone: Vec<String> = gone.map(|check| check.id.clone()).collect();
            gone.iter().for_each(|check| _ = self.deregister_check(check));
        }
        self.put_service(service, options, source);
        let last: BTreeMap<String, usize> =
            checks.iter().map(|it| it.definition.id.clone()).zip(0..).collect_tree();
        for (at, check) in checks.into_iter().enumerate() {
            let LocalCheckDefinition { id, service_id, .. } = &check.definition;
            if last[id] == at {
                self.put_check(check, source, now);
            } else {
                self.note_displaced(id, service_id, service_id);
            }
        }
    }

    fn put_service(&mut self, service: Service, options: ServiceOptions, source: Source) {
        let (id, defined_tags) = (service.id.clone(), service.tags.clone());
        let mut own = LocalService { service, defined_tags, options, source, is_new: true };
        if let Some(old) = self.services.get(&id) {
            // Reloading a file must not reset tags that the catalog may override.
            if [old.source, source] == [Source::File; 2]
                && own.service.enable_tag_override
                && own.defined_tags == old.defined_tags
            {
                own.service.tags.clone_from(&old.service.tags);
                own.is_new = old.is_new;
            }
            if *old == (LocalService { is_new: old.is_new, ..own.clone() }) {
                return;
            }
        }
        self.services.insert(id.clone(), own);
        self.changed(Item::Service(id));
    }

    pub(crate) fn put_check(&mut self, spec: CheckSpec, source: Source, now: Instant) {
        let id = spec.definition.id.clone();
        let old = self.checks.get(&id);
        if let Some(old) = old.filter(|old| old.source == source && old.is_defined_as(&spec)) {
            // A request shows that the service is alive; a reload does not.
            if source == Source::Request && old.has_ttl() {
                self.restart_ttl(&id, now);
            }
            return;
        }
        let spread = self.rng.stagger(nanos(spec.definition.interval));
        let mut own = LocalCheck::new(spec, source, now, spread);
        if let Some(old) = old {
            own.inherit(old, now);
            let former = old.check.service_id.clone();
            if former != own.check.service_id {
                self.note_displaced(&id, &former, &own.check.service_id);
            }
        }
        if let Some((target, earliest)) = own.plan_early_run(now, spread) {
            self.early_runs.push(target, id.clone(), earliest);
        }
        self.checks.insert(own);
        self.changed(Item::Check(id.clone()));
        self.follow_local(&id, now);
    }

    /// Clears a check's `Type`, as Consul does for a check that a file defines outside a service.
    pub fn hide_kind(&mut self, id: &str) {
        self.checks.update(id, |own| own.check.kind.clear());
    }

    /// Removes a service with its checks. Returns whether it existed.
    pub fn deregister(&mut self, id: &str) -> bool {
        if !self.services.contains_key(id) {
            return false;
        }
        self.note_removal(Item::Service(id.to_owned()));
        self.services.remove(id);
        let checks: Vec<String> = self.checks_of(id).map(|check| check.id.clone()).collect();
        // In the catalog they go with their service.
        checks.iter().for_each(|check| _ = self.remove_check(check));
        self.changed(Item::Service(id.to_owned()));
        true
    }

    /// Removes a check. Returns whether it existed.
    pub fn deregister_check(&mut self, id: &str) -> bool {
        if self.checks.get(id).is_some() {
            self.note_removal(Item::Check(id.to_owned()));
        }
        self.remove_check(id)
    }

    fn remove_check(&mut self, id: &str) -> bool {
        let was_there = self.checks.remove(id).is_some();
        if was_there {
            self.changed(Item::Check(id.to_owned()));
        }
        was_there
    }

    /// Adds a maintenance check. It never runs or expires, and stays until it is removed.
    pub(crate) fn put_maintenance_with(
        &mut self,
        definition: LocalCheckDefinition,
        token: Secret,
        now: Instant,
    ) {
        let id = definition.id.clone();
        let mut spec = CheckSpec::from(LocalCheckDefinition { way: CheckKind::Ttl, ..definition });
        spec.options.token = token;
        let mut own = LocalCheck::new(spec, Source::Request, now, 0);
        own.due = Instant::MAX;
        MAINTENANCE.clone_into(&mut own.check.kind);
        self.checks.insert(own);
        self.changed(Item::Check(id));
    }
}
