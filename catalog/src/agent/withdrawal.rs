//! Keeps the catalog from offering a dead service whose check may no longer be written, as after the deletion of its token.
//!
//! The right to a node covers its node checks, and the removal of its services. So the agent's token does only those two.

use std::collections::{BTreeMap, BTreeSet};

use crate::acl::Secret;
use crate::entry::{CRITICAL, Change, Check, Deregistration, Registration, Service};
use crate::local::{Item, Local};
use crate::store::Store;

#[derive(Default)]
pub(super) struct Withdrawals {
    /// The failed checks whose services are kept out of the catalog, each with the token that was refused.
    failed: BTreeMap<String, Secret>,
    /// The name under which the catalog has last taken each service id. ACLs may hide the row from the agent.
    listed: BTreeMap<String, String>,
    /// The node checks that the agent has set to critical. It lets no other pass.
    lowered: BTreeSet<String>,
}

fn token(local: &Local, check: &str) -> Secret {
    local.token_of(&Item::Check(check.to_owned())).0
}

impl Withdrawals {
    pub(super) fn note_listed(&mut self, service: &Service) {
        self.listed.insert(service.id.clone(), service.name.clone());
    }

    pub(super) fn forget_removed(&mut self, local: &Local) {
        self.lowered.retain(|id| local.knows(&Item::Check(id.clone())));
        self.listed.retain(|id, _| local.service(id).is_some());
    }

    /// What the agent sends in place of a refused change. A row that only shares its id with a local item is left alone.
    pub(super) fn replace(
        &mut self,
        refused: &Change,
        local: &Local,
        store: &Store,
    ) -> Option<Change> {
        let Change::Register(refused) = refused else { return None };
        let node = &refused.node.name;
        let mut failed = refused.checks.iter().filter_map(|it| local.failed_check(&it.id));
        if let Some((check, service)) =
            failed.find_map(|it| Some((it, local.service(&it.service_id)?)))
        {
            let row = store.services().get(node, &service.id);
            let is_listed = row.map(|it| &it.service.name).or(self.listed.get(&service.id))
                == Some(&service.name);
            let is_known = store
                .checks()
                .get(node, &check.id)
                .is_some_and(|it| it.check.status == check.status);
            (is_listed && !is_known).then_some(())?;
            if self.failed.insert(check.id.clone(), token(local, &check.id)).is_none() {
                tracing::warn!(target: "agent", "service {:?} is taken out of the catalog: its check {:?} is critical, and its token cannot report that; register it with another token", service.id, check.id);
            }
            return Some(Change::Deregister(Deregistration {
                node: node.clone(),
                service_id: Some(service.id.clone()),
                check_id: None,
            }));
        }
        let results =
            refused.checks.iter().filter(|it| it.service_id.is_empty()).filter_map(|it| {
                let row = &store.checks().get(node, &it.id)?.check;
                let is_own =
                    row.service_id.is_empty() && row.name == it.name && it.id != "serfHealth";
                if is_own && it.status == CRITICAL && row.status != CRITICAL {
                    self.lowered.insert(it.id.clone());
                }
                (is_own && row.status != it.status && self.lowered.contains(&it.id)).then(|| {
                    Check { status: it.status.clone(), output: it.output.clone(), ..row.clone() }
                })
            });
        let checks = Vec::from_iter(results);
        (!checks.is_empty())
            .then(|| Change::Register(Registration { service: None, checks, ..refused.clone() }))
    }

    /// Drops each registration of a service that would return without its failed check, because that has another token.
    pub(super) fn hold_back(&mut self, changes: &mut Vec<Change>, local: &Local) {
        self.failed
            .retain(|id, refused| local.failed_check(id).is_some() && token(local, id) == *refused);
        changes.retain(|change| {
            let Change::Register(Registration { service: Some(service), checks, .. }) = change
            else {
                return true;
            };
            local
                .checks_of(&service.id)
                .all(|it| !self.failed.contains_key(&it.id) || checks.contains(it))
        });
    }
}
