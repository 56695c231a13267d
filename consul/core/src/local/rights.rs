//! ACLs on the local state: who may change a service or check, and with which token it reaches the catalog.
#![deny(clippy::wildcard_enum_match_arm, reason = "a new operation must name its right")]

use std::collections::BTreeMap;

use super::definition::CheckKind;
use super::{CheckSpec, Item, Local, Operation, Source};
use crate::acl::Resource::{Node, Service};
use crate::acl::{Authorizer, Denied, Secret};
use crate::entry::{Change, Check, Deregistration, Registration, folded};
use crate::store::Store;

/// A removal that is not synced yet.
#[derive(Debug)]
pub(super) struct Removal {
    token: Secret,
    source: Source,
    /// The name of the service, or the service id of the check.
    owner: String,
}

/// The caller of a request about the local state.
#[derive(Clone, Default, Debug)]
pub struct Caller {
    pub(super) authorizer: Authorizer,
    /// What it registers is synced with this token; if it is empty, with the agent's default token.
    pub(super) token: Secret,
}

impl Caller {
    /// The holder of `token`, with its rights.
    #[must_use]
    pub fn new(authorizer: Authorizer, token: Secret) -> Self {
        Self { authorizer, token }
    }
}

impl Operation {
    /// What a request registers has its caller's token, whatever its body says.
    pub(super) fn set_token(&mut self, Caller { authorizer, token }: &Caller) {
        let pin = |check: &mut CheckSpec| {
            check.options.token.clone_from(token);
            check.options.has_default_token = token.is_empty() && !authorizer.is_open();
        };
        match self {
            Self::RegisterService { spec, .. } => {
                spec.options.token.clone_from(token);
                for check in &mut spec.checks {
                    // The others follow their service, which a stronger token may register again.
                    if matches!(check.definition.way, CheckKind::Alias { .. }) {
                        pin(check);
                        check.options.syncs_with_service = true;
                    } else {
                        check.options.token = Secret::NONE;
                    }
                }
            }
            Self::RegisterCheck(spec) => pin(spec),
            Self::Maintenance { token: own, .. } => own.clone_from(token),
            Self::DeregisterService(_) | Self::DeregisterCheck(_) => {}
        }
    }
}

/// The service or the first check of a change.
pub(crate) fn item_of(change: &Change) -> Option<Item> {
    if let Change::Register(Registration { service, checks, .. }) = change {
        let service = service.as_ref().map(|it| Item::Service(it.id.clone()));
        return service.or_else(|| checks.first().map(|it| Item::Check(it.id.clone())));
    }
    let Change::Deregister(Deregistration { service_id, check_id, .. }) = change else {
        return None;
    };
    service_id.clone().map(Item::Service).or_else(|| check_id.clone().map(Item::Check))
}

impl Local {
    /// Runs the handler of a request for its caller.
    pub fn as_caller<T>(&mut self, caller: Caller, call: impl FnOnce(&mut Self) -> T) -> T {
        self.caller = caller;
        let result = call(self);
        self.caller = Caller::default();
        result
    }

    /// The rights of the current caller.
    pub(crate) const fn authorizer(&self) -> &Authorizer {
        &self.caller.authorizer
    }

    /// Whether the current caller may read a check: by its service, or else by the node.
    pub(crate) fn shows_check(&self, check: &Check) -> bool {
        let right = self
            .service(&check.service_id)
            .map_or(Node.read(&self.node), |it| Service.read(&it.name));
        self.authorizer().allows(right)
    }

    /// The service with this id, or the node for the empty id. If there is no such service, nothing changes.
    fn write_owner(&self, id: &str, caller: &Authorizer) -> Result<(), Denied> {
        match self.service(id) {
            _ if id.is_empty() => caller.require_own(Node.write(&self.node)),
            Some(service) => caller.require_stored(Service.write(&service.name)),
            None => Ok(()),
        }
    }

    /// The check with this id, if there is one.
    pub(crate) fn write_check(&self, id: &str, caller: &Authorizer) -> Result<(), Denied> {
        self.checks.get(id).map_or(Ok(()), |own| self.write_owner(&own.check.service_id, caller))
    }

    /// An alias that could not read its target on another node is refused at once. It is judged again whenever it reads.
    fn write_spec(&self, spec: &CheckSpec, caller: &Authorizer) -> Result<(), Denied> {
        let definition = &spec.definition;
        if let CheckKind::Alias { node, service } = &definition.way
            && !node.is_empty()
            && folded(node) != folded(&self.node)
        {
            caller.require(Node.read(node))?;
            if !service.is_empty() {
                caller.require(Service.read(service))?;
            }
        }
        caller.require_check_id(&self.node, &definition.id, &definition.service_id)?;
        self.write_check(&definition.id, caller)
    }

    pub(super) fn authorize(
        &self,
        operation: &Operation,
        caller: &Authorizer,
    ) -> Result<(), Denied> {
        match operation {
            Operation::RegisterService { spec, .. } => {
                caller.require(Service.write(&spec.service.name))?;
                caller.require_service_id(&spec.service.id, &spec.service.name)?;
                self.write_owner(&spec.service.id, caller)?;
                spec.checks.iter().try_for_each(|check| self.write_spec(check, caller))
            }
            Operation::DeregisterService(id) => self.write_owner(id, caller),
            Operation::RegisterCheck(spec) => {
                self.write_owner(&spec.definition.service_id, caller)?;
                self.write_spec(spec, caller)
            }
            Operation::DeregisterCheck(id) => self.write_check(id, caller),
            Operation::Maintenance { service, .. } => {
                self.write_owner(service.as_deref().unwrap_or_default(), caller)
            }
        }
    }

    /// The token with which an item was registered, also if it has been removed since; and where it was defined.
    pub(crate) fn token_of(&self, item: &Item) -> (Secret, Source) {
        let of_service =
            |id: &str| self.services.get(id).map(|own| (&own.options.token, own.source));
        let found = match item {
            Item::Service(id) => of_service(id),
            Item::Check(id) => self.checks.get(id).map(|own| {
                let inherited = of_service(&own.check.service_id).filter(|_| {
                    let options = &own.spec.options;
                    options.syncs_with_service
                        || options.token.is_empty() && !options.has_default_token
                });
                inherited.unwrap_or((&own.spec.options.token, own.source))
            }),
        };
        let removed = || self.removed.as_ref()?.get(item).map(|it| (it.token.clone(), it.source));
        found
            .map(|(token, source)| (token.clone(), source))
            .or_else(removed)
            .unwrap_or((Secret::default(), Source::Request))
    }

    /// Whether a service check reaches the catalog with the same token as its service.
    pub(crate) fn has_token_of_service(&self, check: &Check) -> bool {
        self.token_of(&Item::Check(check.id.clone())).0
            == self.token_of(&Item::Service(check.service_id.clone())).0
    }

    /// ACLs may hide this node's rows from its agent. From now on a removal is sent even if no row is seen.
    pub(crate) fn expect_hidden_rows(&mut self) {
        if !self.has_acls() {
            self.removed = Some(BTreeMap::new());
            // The aliases that were loaded have read without a token.
            self.checks.mark_dirty("");
        }
    }

    /// Whether this agent or its servers have ACLs on.
    pub(crate) const fn has_acls(&self) -> bool {
        self.removed.is_some()
    }

    /// To be called before an item is removed.
    pub(super) fn note_removal(&mut self, item: Item) {
        let owner = match &item {
            Item::Service(id) => self.service(id).map(|it| it.name.clone()),
            Item::Check(id) => self.checks.get(id).map(|own| own.check.service_id.clone()),
        };
        let (token, source) = self.token_of(&item);
        if let Some((removed, owner)) = self.removed.as_mut().zip(owner) {
            removed.insert(item, Removal { token, source, owner });
        }
    }

    /// Whether a change is a removal that may go with the agent's token. It may not if a caller's item only shared its id with
    /// the row in the catalog. If `store` lacks that row, only an accepted registration shows that it is the caller's.
    pub(crate) fn is_own_removal(
        &self,
        change: &Change,
        store: &Store,
        was_accepted: bool,
    ) -> bool {
        let Some(item) = item_of(change).filter(|_| matches!(change, Change::Deregister(_))) else {
            return false;
        };
        let owner = match &item {
            Item::Service(id) => store.services().get(&self.node, id).map(|row| &row.service.name),
            Item::Check(id) => store.checks().get(&self.node, id).map(|row| &row.check.service_id),
        };
        let removal = self.removed.as_ref().and_then(|removed| removed.get(&item));
        removal.is_none_or(|it| {
            it.source == Source::File || owner.map_or(was_accepted, |owner| it.owner == *owner)
        })
    }

    /// The service id of a check whose removal is not synced yet.
    pub(crate) fn service_of_removed(&self, check: &str) -> Option<&str> {
        Some(&self.removed.as_ref()?.get(&Item::Check(check.to_owned()))?.owner)
    }

    /// The servers have taken or refused the removal of an item.
    pub(crate) fn end_removal(&mut self, item: &Item) {
        if let Some(removed) = self.removed.as_mut().filter(|_| !self.unsynced.contains(item)) {
            removed.remove(item);
        }
    }

    /// Whether the item is registered, or its removal is not synced yet.
    pub(crate) fn knows(&self, item: &Item) -> bool {
        self.is_removed(item)
            || match item {
                Item::Service(id) => self.service(id).is_some(),
                Item::Check(id) => self.checks.get(id).is_some(),
            }
    }

    pub(super) fn is_removed(&self, item: &Item) -> bool {
        self.removed.as_ref().is_some_and(|removed| removed.contains_key(item))
    }
}
