//! Keeps the catalog from offering a dead service whose check may no longer be written, as after the deletion of its token.
//!
//! | refused | what stands in |
//! |---|---|
//! | a node check | the agent's token writes it, because the right to a node covers its checks |
//! | a service check with a token of its own | the service's token writes it |
//! | a service check with the service's token | the agent's token removes the service |
//!
//! Without the service's token nobody can undo a removal, so it waits until the failure has lasted.

use std::collections::{BTreeMap, BTreeSet};

use uwasa_core::time::Instant;

use crate::entry::{CRITICAL, Change, Check, Deregistration, PASSING, Registration, Service};
use crate::local::{Failure, Item, Local};
use crate::store::Store;

/// Whose token sends a change in place of a refused one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Deputy {
    Agent,
    /// The service with this id.
    Service(String),
}

/// What the agent does about a refused change.
#[expect(clippy::large_enum_variant, reason = "it is returned once and never stored")]
pub(super) enum Remedy {
    Send(Change, Deputy),
    /// It tries the change again at this time, when the failure of its check may have lasted long enough.
    Wait(Instant),
}

#[derive(Default)]
pub(super) struct Withdrawals {
    /// The name under which the catalog has last taken each service id. ACLs may hide the row from the agent.
    listed: BTreeMap<String, String>,
    /// The ids of the services whose removal has been logged.
    removed: BTreeSet<String>,
    /// The service checks that the catalog may have as failing by their service's token. ACLs may hide their rows too.
    lowered: BTreeSet<String>,
    /// The changes that wait because the catalog lacks a critical node check.
    held: Vec<Change>,
    /// The last round that compared has held changes back, and that has been logged.
    was_holding: bool,
}

/// Whether the catalog has a check with its present status.
fn is_reported(check: &Check, local: &Local, store: &Store) -> bool {
    store.checks().get(local.node(), &check.id).is_some_and(|it| it.check.status == check.status)
}

/// Whether a change has a critical node check that the catalog does not have as such, and for which new services must wait.
/// A host may have tokens only for its services, for good. So after a denial they wait only for its maintenance.
pub(super) fn has_unreported_node_failure(
    change: &Change,
    is_denied: bool,
    (local, store): (&Local, &Store),
) -> bool {
    let Change::Register(Registration { checks, .. }) = change else { return false };
    let mut failed = checks.iter().filter(|it| it.service_id.is_empty() && it.status == CRITICAL);
    failed.any(|it| (!is_denied || it.id == "_node_maintenance") && !is_reported(it, local, store))
}

/// The failures of node checks, and the recoveries from them. A row that only shares its id with a local check is left alone.
fn node_results(refused: &Registration, store: &Store) -> Option<Remedy> {
    let results = refused.checks.iter().filter(|it| it.id != "serfHealth").filter_map(|it| {
        let Some(row) = store.checks().get(&refused.node.name, &it.id).map(|row| &row.check) else {
            return (it.status == CRITICAL).then(|| it.clone());
        };
        let is_own = row.service_id.is_empty() && row.name == it.name;
        (is_own && row.status != it.status && (it.status == CRITICAL || row.status != PASSING))
            .then(|| Check { status: it.status.clone(), output: it.output.clone(), ..row.clone() })
    });
    let checks = Vec::from_iter(results);
    (!checks.is_empty()).then(|| {
        Remedy::Send(Change::Register(Registration { checks, ..refused.clone() }), Deputy::Agent)
    })
}

impl Withdrawals {
    pub(super) fn note_listed(&mut self, service: &Service) {
        self.listed.insert(service.id.clone(), service.name.clone());
        self.removed.remove(&service.id);
    }

    pub(super) fn forget_removed(&mut self, local: &Local) {
        self.lowered.retain(|id| local.knows(&Item::Check(id.clone())));
        self.listed.retain(|id, _| local.service(id).is_some());
        self.removed.retain(|id| local.service(id).is_some());
    }

    /// Whether the catalog has a local service, and not just a row that shares its id.
    fn is_listed(&self, id: &str, local: &Local, store: &Store) -> bool {
        let row = store.services().get(local.node(), id).map(|row| &row.service.name);
        local.service(id).is_some_and(|own| row.or(self.listed.get(id)) == Some(&own.name))
    }

    /// The remedy for a change that ACLs have refused. `deputy` has sent it, if it stood in for another one.
    pub(super) fn remedy(
        &mut self,
        (refused, deputy): (&Change, Option<&Deputy>),
        local: &Local,
        store: &Store,
        now: Instant,
    ) -> Option<Remedy> {
        if let Change::Deregister(Deregistration { check_id: Some(id), .. }) = refused {
            // The service's token may have written this check as failing.
            let service = local.service_of_removed(id).filter(|_| deputy.is_none())?;
            let deputy = Deputy::Service(service.to_owned());
            let is_listed = self.is_listed(service, local, store);
            return is_listed.then(|| Remedy::Send(refused.clone(), deputy));
        }
        let Change::Register(refused) = refused else { return None };
        let first = refused.checks.first().filter(|_| deputy != Some(&Deputy::Agent))?;
        let service = &first.service_id;
        if service.is_empty() {
            return node_results(refused, store);
        }
        if !self.is_listed(service, local, store) {
            return None;
        }
        let lacks_deputy = |check: &&Check| deputy.is_some() || local.has_token_of_service(check);
        if refused.service.is_none() && !lacks_deputy(&first) {
            let change = Change::Register(refused.clone());
            let is_news = self.is_news(first, local, store, now);
            return is_news.then(|| Remedy::Send(change, Deputy::Service(service.clone())));
        }
        let unwritable = refused.checks.iter().filter(lacks_deputy);
        let (failure, check) = unwritable
            .filter(|check| !is_reported(check, local, store))
            .filter_map(|check| Some((local.failure(&check.id, now)?, &check.id)))
            .min()?;
        if let Failure::RecentUntil(at) = failure {
            return Some(Remedy::Wait(at));
        }
        if self.removed.insert(service.clone()) {
            tracing::warn!(target: "agent", "service {service:?} is taken out of the catalog: its check {check:?} stays critical, and its token cannot report that; register it with another token");
        }
        let (node, service_id) = (refused.node.name.clone(), Some(service.clone()));
        let removal = Deregistration { node, service_id, check_id: None };
        Some(Remedy::Send(Change::Deregister(removal), Deputy::Agent))
    }

    /// Whether the status of a service check is a failure or a recovery that the catalog lacks.
    fn is_news(&mut self, check: &Check, local: &Local, store: &Store, now: Instant) -> bool {
        // A check that does not pass also travels with its service.
        self.lowered.extend((check.status != PASSING).then(|| check.id.clone()));
        let row = store.checks().get(local.node(), &check.id).map(|row| &row.check);
        match row {
            Some(row) if row.service_id != check.service_id || row.status == check.status => false,
            _ if check.status == CRITICAL => local.failure(&check.id, now).is_some(),
            Some(row) => row.status != PASSING,
            // If the service's row is hidden, so is a failure that an earlier process has written.
            None => {
                self.lowered.contains(&check.id)
                    || store.services().get(local.node(), &check.service_id).is_none()
            }
        }
    }

    /// Keeps the registrations of services that `store` lacks for a later round, and returns the other changes.
    pub(super) fn hold_back(
        &mut self,
        changes: Vec<Change>,
        local: &Local,
        store: &Store,
    ) -> Vec<Change> {
        let mut rest = Vec::new();
        for change in changes {
            let Change::Register(wanted @ Registration { service: Some(service), .. }) = &change
            else {
                rest.push(change);
                continue;
            };
            if store.services().get(local.node(), &service.id).is_some() {
                rest.push(change);
                continue;
            }
            // ACLs may only be hiding the row, and then the catalog must still learn that the service fails.
            let own = wanted.checks.iter().filter(|it| local.has_token_of_service(it));
            let checks = Vec::from_iter(own.filter(|it| it.status != PASSING).cloned());
            if !checks.is_empty() {
                rest.push(Change::Register(Registration {
                    service: None,
                    checks,
                    ..wanted.clone()
                }));
            }
            self.held.push(change);
        }
        if self.is_holding() && !std::mem::replace(&mut self.was_holding, true) {
            tracing::warn!(target: "agent", "new services of this host stay out of the catalog while it refuses a critical node check; if ACLs are the cause, set acl.tokens.agent");
        }
        rest
    }

    pub(super) fn is_holding(&self) -> bool {
        !self.held.is_empty()
    }

    /// Hands what was held back to the next comparison.
    pub(super) fn release(&mut self, local: &mut Local) {
        self.was_holding = self.is_holding();
        self.held.drain(..).for_each(|change| local.compare_again(&change));
    }
}
