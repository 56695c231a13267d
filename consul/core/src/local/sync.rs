//! Anti-entropy: brings the catalog in line with the agent's local state.

use std::collections::{BTreeMap, BTreeSet};

use super::state::LocalCheck;
use super::{Item, Local, Source, Stage};
use crate::entry::{
    CRITICAL, Change, Check, Deregistration, Listeners, LocalDetails, Node, PASSING, Registration,
    Service, Timing,
};
use crate::store::{ServiceRow, Store};

/// The check and the service that the servers register for a node themselves.
const SERVER_OWNED: [&str; 2] = ["serfHealth", "consul"];
/// Most bytes of node checks in one registration.
const BATCH_BYTES: usize = 256 << 10;

impl Local {
    /// Schedules a full sync: every local item and every catalog row of this node is compared.
    pub fn compare_all(&mut self, store: &Store) {
        let known = |id: &str| !SERVER_OWNED.contains(&id);
        let services = store.services().of_node(&self.node).map(|row| row.service.id.clone());
        let checks = store.checks().of_node(&self.node).map(|row| row.check.id.clone());
        let there = services.filter(|id| known(id)).map(Item::Service);
        self.unsynced.extend(there.chain(checks.filter(|id| known(id)).map(Item::Check)));
        self.compare_local();
    }

    /// Schedules every local item to be compared.
    pub(crate) fn compare_local(&mut self) {
        self.unsynced.extend(self.services.keys().cloned().map(Item::Service));
        self.unsynced.extend(self.checks.all().map(|own| Item::Check(own.check.id.clone())));
    }

    /// Whether any item waits to be synced.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        !self.unsynced.is_empty()
    }

    /// Takes the changes that bring the catalog up to date: one per service with its checks, and batches for the node
    /// checks. Applied in this order, they never make the catalog offer an instance that is unhealthy here.
    pub fn take_changes(&mut self, store: &Store) -> Vec<Change> {
        self.take_changes_with(store, &BTreeSet::new())
    }

    /// The same, and changes for `pushed` whatever the store has.
    pub(crate) fn take_changes_with(
        &mut self,
        store: &Store,
        pushed: &BTreeSet<Item>,
    ) -> Vec<Change> {
        let mut unsynced = std::mem::take(&mut self.unsynced);
        unsynced.extend(pushed.iter().cloned());
        self.changes(unsynced, store, pushed)
    }

    /// The changes that write or remove these items.
    pub(crate) fn unconditional_changes(&mut self, items: &BTreeSet<Item>) -> Vec<Change> {
        self.changes(items.clone(), &Store::default(), items)
    }

    /// Runs a call, and returns the items that it has changed. The caller must sync them.
    pub(crate) fn track<T>(&mut self, call: impl FnOnce(&mut Self) -> T) -> (T, BTreeSet<Item>) {
        let earlier = std::mem::take(&mut self.unsynced);
        let result = call(self);
        let items = std::mem::replace(&mut self.unsynced, earlier);
        let removes_service =
            items.iter().any(|it| matches!(it, Item::Service(id) if self.service(id).is_none()));
        // Its checks leave the catalog with it. They are compared all the same, because it may return before it is synced.
        let (of_service, items): (BTreeSet<_>, _) = items.into_iter().partition(|it| {
            removes_service && matches!(it, Item::Check(id) if self.checks.get(id).is_none())
        });
        self.unsynced.extend(of_service);
        (result, items)
    }

    fn changes(
        &mut self,
        unsynced: BTreeSet<Item>,
        store: &Store,
        pushed: &BTreeSet<Item>,
    ) -> Vec<Change> {
        let (mut changes, mut unsynced_checks) = (Vec::new(), BTreeSet::new());
        let (mut sent, mut adds_service) = (BTreeSet::new(), false);
        for item in &unsynced {
            let Item::Service(id) = item else { continue };
            let row = store.services().get(&self.node, id).filter(|_| !pushed.contains(item));
            let Some(own) = self.services.get_mut(id) else {
                let is_listed = row.is_some() || pushed.contains(item) || self.is_removed(item);
                changes.extend(is_listed.then(|| self.deregistration(Some(id.clone()), None)));
                continue;
            };
            if let Some(row) = row
                && own.service.enable_tag_override
                && !own.is_new
                && own.service.tags != row.service.tags
            {
                // With `enable_tag_override` the catalog's tags win.
                own.service.tags.clone_from(&row.service.tags);
                self.revision.services += 1;
            }
            own.is_new = false;
            let service = own.service.clone();
            if row.is_none_or(|row| row.service != service || !self.has_listeners_of(row, store)) {
                adds_service |= row.is_none();
                let mut checks = Vec::new();
                for check in self.checks_of(id) {
                    if self.has_token_of_service(check) {
                        sent.insert(Item::Check(check.id.clone()));
                        checks.push(check.clone());
                    } else if check.status != PASSING && self.may_lend_token(check, store) {
                        // The service would be offered until this check follows with its own token.
                        unsynced_checks.insert(Item::Check(check.id.clone()));
                        checks.push(check.clone());
                    }
                }
                changes.push(self.registration(Some(service), checks));
            }
        }
        // The rows may be older than a removal of this node, so these checks are written even if the rows have them.
        let failing = self.checks_of("").filter(|check| adds_service && check.status != PASSING);
        let mut forced = BTreeSet::from_iter(failing.map(|check| Item::Check(check.id.clone())));
        unsynced_checks.extend(unsynced.into_iter().chain(forced.iter().cloned()));
        unsynced_checks.retain(|item| !sent.contains(item));
        forced.extend(pushed.iter().cloned());
        let (mut first, rest) = self.check_changes(unsynced_checks, store, &forced);
        changes.extend(rest);
        changes.sort_by_key(Stage::of);
        first.append(&mut changes);
        first
    }

    /// Whether a check may travel with its service's token. That token must not replace the check of another service.
    fn may_lend_token(&self, check: &Check, store: &Store) -> bool {
        let row = store.checks().get(&self.node, &check.id);
        row.is_none_or(|row| row.check.service_id == check.service_id)
    }

    /// Adds the critical node checks that the catalog lacks to a server's registration of its service `consul`.
    pub(crate) fn add_node_failures(&self, change: &mut Change, store: &Store) {
        let Change::Register(Registration { service: Some(_), checks, .. }) = change else {
            return;
        };
        let failed = self.checks_of("").filter(|check| check.status == CRITICAL);
        let missing = failed.filter(|check| store.checks().get(&self.node, &check.id).is_none());
        checks.splice(..0, missing.cloned());
    }

    /// The changes for checks that do not travel with their service: those that precede the services, and the others.
    fn check_changes(
        &self,
        unsynced: BTreeSet<Item>,
        store: &Store,
        forced: &BTreeSet<Item>,
    ) -> (Vec<Change>, Vec<Change>) {
        let (mut first, mut rest) = (Vec::new(), Vec::new());
        let mut of_node = BTreeMap::<_, Vec<_>>::new();
        for item in unsynced {
            let Item::Check(id) = item.clone() else { continue };
            let (row, is_forced) = (store.checks().get(&self.node, &id), forced.contains(&item));
            match self.checks.get(&id) {
                Some(LocalCheck { check, .. }) if is_forced || !self.is_synced(check, store) => {
                    if check.service_id.is_empty() {
                        let (token, source) = self.token_of(&item);
                        let is_of_file = source == Source::File && self.removed.is_some();
                        // A new row takes nothing away, so even one that passes is known before the services are.
                        let is_first = check.status != PASSING || row.is_none();
                        of_node.entry((is_first, token, is_of_file)).or_default().push(check);
                    } else {
                        rest.push(self.registration(None, vec![check.clone()]));
                    }
                }
                Some(_) => {}
                // Deregistering a service also removes its checks.
                None if is_forced
                    || row.map_or(self.is_removed(&item), |row| self.stays(&row.check)) =>
                {
                    rest.push(self.deregistration(None, Some(id)));
                }
                None => {}
            }
        }
        for ((is_first, ..), checks) in of_node {
            let changes = batches(checks).into_iter().map(|checks| self.registration(None, checks));
            if is_first { &mut first } else { &mut rest }.extend(changes);
        }
        (first, rest)
    }

    /// The listeners that the catalog is to have for a service.
    fn listeners(&self, id: &str) -> Listeners {
        let Some(options) = self.service_options(id) else { return Listeners::default() };
        Listeners { mesh: options.mesh(), ..options.listeners.clone() }
    }

    fn has_listeners_of(&self, row: &ServiceRow, store: &Store) -> bool {
        let stored = store.services().listeners(row).cloned().unwrap_or_default();
        stored == self.listeners(&row.service.id)
    }

    fn is_synced(&self, check: &Check, store: &Store) -> bool {
        store.checks().get(&self.node, &check.id).is_some_and(|row| {
            row.check == *check
                && (self.omits_timings || store.checks().timing(row) == self.timing(&check.id))
        })
    }

    /// The interval and timeout of a check, if it has either.
    pub(crate) fn timing(&self, id: &str) -> Option<Timing> {
        let (definition, _) = self.definition(id)?;
        let timing = Timing { interval: definition.interval, timeout: definition.timeout };
        (timing != Timing::default()).then_some(timing)
    }

    /// What a change of [`Local::take_changes`] has no room for.
    pub(crate) fn details_of(&self, change: &Change) -> Option<LocalDetails> {
        let Change::Register(Registration { service, checks, .. }) = change else { return None };
        let checks = checks.iter().filter(|_| !self.omits_timings);
        let details = LocalDetails {
            listeners: service.as_ref().map(|it| self.listeners(&it.id)).unwrap_or_default(),
            timings: checks.filter_map(|it| Some((it.id.clone(), self.timing(&it.id)?))).collect(),
        };
        (details != LocalDetails::default()).then_some(details)
    }

    /// Schedules the items of a failed change to be synced again.
    pub fn mark_unsynced(&mut self, change: &Change) {
        if let Change::Register(Registration { service: Some(service), .. }) = change
            && let Some(own) = self.services.get_mut(&service.id)
        {
            own.is_new = true;
        }
        self.compare_again(change);
    }

    /// Schedules the items of a change to be compared again.
    pub(crate) fn compare_again(&mut self, change: &Change) {
        match change {
            Change::Register(Registration { service, checks, .. }) => {
                self.unsynced.extend(service.as_ref().map(|it| Item::Service(it.id.clone())));
                self.unsynced.extend(checks.iter().map(|check| Item::Check(check.id.clone())));
            }
            Change::Deregister(Deregistration { service_id, check_id, .. }) => {
                self.unsynced.extend(service_id.clone().map(Item::Service));
                self.unsynced.extend(check_id.clone().map(Item::Check));
            }
            _ => {}
        }
    }

    fn stays(&self, check: &Check) -> bool {
        check.service_id.is_empty() || self.services.contains_key(&check.service_id)
    }

    fn registration(&self, service: Option<Service>, checks: Vec<Check>) -> Change {
        let node = Node { name: self.node.clone(), ..Node::default() };
        Change::Register(Registration { node, skip_node_update: true, service, checks })
    }

    fn deregistration(&self, service_id: Option<String>, check_id: Option<String>) -> Change {
        Change::Deregister(Deregistration { node: self.node.clone(), service_id, check_id })
    }
}

/// Batches node checks. Each registration of them costs the servers a step for every service on the node, and none can
/// fail.
fn batches(checks: Vec<&Check>) -> Vec<Vec<Check>> {
    let (mut batches, mut room) = (Vec::<Vec<Check>>::new(), 0);
    for check in checks {
        let texts = [&check.id, &check.name, &check.status, &check.notes, &check.output];
        let bytes: usize = texts.iter().map(|text| text.len()).sum();
        match batches.last_mut().filter(|_| bytes <= room) {
            Some(batch) => batch.push(check.clone()),
            None => {
                batches.push(vec![check.clone()]);
                room = BATCH_BYTES;
            }
        }
        room = room.saturating_sub(bytes);
    }
    batches
}
