//! Changes of the local state by API requests. An agent with a data directory stages each change, writes its records,
//! and only then commits it, so a change that cannot be persisted never takes effect.

use std::time::Duration;

use uwasa_core::time::Instant;

use super::definition::{CheckKind, LocalCheckDefinition, OUTPUT_MAX};
use super::record::Record;
use super::spec::{CheckSpec, ServiceSpec};
use super::{Item, Local, Source, maintenance_id};
use crate::acl::{Authorizer, Denied, Secret};
use crate::action::Action;
use crate::entry::CRITICAL;

#[derive(Clone, Debug)]
pub(crate) enum Operation {
    /// `replace`: checks of the service that are not named are removed.
    RegisterService {
        spec: ServiceSpec,
        replace: bool,
    },
    DeregisterService(String),
    RegisterCheck(CheckSpec),
    DeregisterCheck(String),
    /// `service`: `None` for the node. `reason`: `None` ends the maintenance.
    Maintenance {
        service: Option<String>,
        reason: Option<String>,
        token: Secret,
    },
}

impl Operation {
    /// Its line in the log of the agent of `node`.
    fn action(&self, node: &str) -> Action {
        match self {
            Self::RegisterService { spec, .. } => {
                Action::new("service registered", &spec.service.id).with("name", &spec.service.name)
            }
            Self::DeregisterService(id) => Action::new("service deregistered", id),
            Self::RegisterCheck(CheckSpec { definition: it, .. }) => {
                Action::new("check registered", &it.id).with("service", &it.service_id)
            }
            Self::DeregisterCheck(id) => Action::new("check deregistered", id),
            Self::Maintenance { service, reason, .. } => {
                let name = match (service, reason) {
                    (Some(_), Some(_)) => "service maintenance enabled",
                    (Some(_), None) => "service maintenance disabled",
                    (None, Some(_)) => "node maintenance enabled",
                    (None, None) => "node maintenance disabled",
                };
                Action::new(name, service.as_deref().unwrap_or(node))
                    .with("reason", reason.as_deref().unwrap_or_default())
            }
        }
    }
}

/// A staged change of services or checks. It is judged again when its turn comes.
#[derive(Clone, Debug)]
pub struct Edit(Operation, Authorizer);

/// Why a change cannot be made.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum EditError {
    /// A check names a service that is not registered.
    #[error("ServiceID \"{0}\" does not exist")]
    CheckWithoutService(String),
    /// Maintenance names a service that is not registered.
    #[error("No service registered with ID \"{0}\"")]
    UnknownService(String),
    /// A deregistration names a check that is not registered.
    #[error("Unknown check ID {0:?}. Ensure that the check ID is passed, not the check name.")]
    UnknownCheck(String),
    /// The caller lacks a right.
    #[error(transparent)]
    Denied(#[from] Denied),
}

impl Local {
    /// Runs a request's handler. A registration, deregistration or maintenance change that it submits is returned, not
    /// applied.
    pub fn stage<T>(&mut self, call: impl FnOnce(&mut Self) -> T) -> (T, Option<Edit>) {
        self.is_staging = true;
        let result = call(self);
        self.is_staging = false;
        (result, self.staged.take())
    }

    /// Takes the log line for the request that was just applied. A request that has changed nothing has none.
    pub fn take_action(&mut self) -> Option<Action> {
        self.action.take()
    }

    /// Applies a request's change, or stages it.
    pub(crate) fn submit(
        &mut self,
        mut operation: Operation,
        now: Instant,
    ) -> Result<(), EditError> {
        self.authorize(&operation, self.authorizer())?;
        // Not in `validate`: a check that goes while its removal waits for the disk is no error.
        if let Operation::DeregisterCheck(id) = &operation
            && self.checks.get(id).is_none()
            && !self.unsaved.contains(&Item::Check(id.clone()))
        {
            return Err(EditError::UnknownCheck(id.clone()));
        }
        operation.set_token(&self.caller);
        if !self.is_staging {
            return self.apply(operation, now);
        }
        self.validate(&operation)?;
        self.staged = Some(Edit(operation, self.authorizer().clone()));
        Ok(())
    }

    /// The records as they will be after an edit, in write order: whichever prefix reaches the disk, no service is left
    /// without its checks. `wall` is the Unix time.
    ///
    /// # Errors
    /// The edit is no longer possible.
    pub fn preview(
        &self,
        edit: &Edit,
        now: Instant,
        wall: Duration,
    ) -> Result<Vec<(Item, Option<Record>)>, EditError> {
        self.authorize(&edit.0, &edit.1)?;
        let mut copy = self.excerpt(&edit.0);
        copy.apply(edit.0.clone(), now)?;
        // An item that was just removed from memory may still be on disk.
        match &edit.0 {
            Operation::DeregisterService(id) => copy.mark_unsaved(Item::Service(id.clone())),
            Operation::DeregisterCheck(id) => copy.mark_unsaved(Item::Check(id.clone())),
            _ => {}
        }
        let items = copy.take_unsaved();
        Ok(copy.records(items, now, wall))
    }

    /// Applies an edit whose records, those of `saved`, are on disk.
    ///
    /// # Errors
    /// The edit is no longer possible; `saved` is then to be written again.
    pub fn commit(&mut self, edit: Edit, saved: &[Item], now: Instant) -> Result<(), EditError> {
        let current: Vec<&Item> =
            saved.iter().filter(|item| !self.unsaved.contains(item)).collect();
        let done = self.apply(edit.0, now);
        match done {
            Ok(()) => current.into_iter().for_each(|item| _ = self.unsaved.remove(item)),
            Err(_) => saved.iter().for_each(|item| self.mark_unsaved(item.clone())),
        }
        done
    }

    /// A copy with only the service and checks that an operation reads or changes.
    fn excerpt(&self, operation: &Operation) -> Self {
        let (service, with_checks, mut checks) = match operation {
            Operation::RegisterService { spec, replace } => {
                let named = spec.checks.iter().map(|check| check.definition.id.clone());
                (spec.service.id.as_str(), *replace, named.collect())
            }
            Operation::DeregisterService(id) => (id.as_str(), true, Vec::new()),
            Operation::RegisterCheck(CheckSpec { definition, .. }) => {
                (definition.service_id.as_str(), false, vec![definition.id.clone()])
            }
            Operation::DeregisterCheck(id) => ("", false, vec![id.clone()]),
            Operation::Maintenance { service, .. } => {
                let service = service.as_deref();
                (service.unwrap_or_default(), false, vec![maintenance_id(service)])
            }
        };
        if with_checks {
            checks.extend(self.checks_of(service).map(|check| check.id.clone()));
        }
        let mut copy = Self::new(&self.node, [0; 32], self.output_interval);
        copy.services
            .extend(self.services.get(service).map(|own| (service.to_owned(), own.clone())));
        for own in checks.iter().filter_map(|id| self.checks.get(id)) {
            copy.checks.insert(own.clone());
        }
        copy
    }

    fn validate(&self, operation: &Operation) -> Result<(), EditError> {
        match operation {
            Operation::RegisterCheck(spec) if !self.has_service_of(&spec.definition) => {
                Err(EditError::CheckWithoutService(spec.definition.service_id.clone()))
            }
            Operation::Maintenance { service: Some(id), .. } if !self.services.contains_key(id) => {
                Err(EditError::UnknownService(id.clone()))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn apply(&mut self, operation: Operation, now: Instant) -> Result<(), EditError> {
        self.validate(&operation)?;
        let (action, changes) = (operation.action(&self.node), self.changes);
        match operation {
            Operation::RegisterService { spec, replace } => {
                self.put_service_with_checks(spec, Source::Request, replace, now);
            }
            Operation::DeregisterService(id) => _ = self.deregister(&id),
            Operation::RegisterCheck(spec) => self.put_check(spec, Source::Request, now),
            Operation::DeregisterCheck(id) => _ = self.deregister_check(&id),
            Operation::Maintenance { service, reason, token } => {
                let id = maintenance_id(service.as_deref());
                match reason {
                    None => _ = self.deregister_check(&id),
                    Some(_) if self.checks.get(&id).is_some() => {}
                    Some(reason) => {
                        let definition = maintenance_check(id, service.as_deref(), &reason);
                        self.put_maintenance_with(definition, token, now);
                    }
                }
            }
        }
        self.action = (self.changes != changes).then_some(action);
        self.follow(None, now);
        Ok(())
    }
}

/// The check that marks a service or the node as under maintenance.
fn maintenance_check(id: String, service: Option<&str>, reason: &str) -> LocalCheckDefinition {
    let (name, what) = match service {
        Some(_) => ("Service Maintenance Mode", "service"),
        None => ("Node Maintenance Mode", "node"),
    };
    let notes = if reason.is_empty() {
        format!(
            "Maintenance mode is enabled for this {what}, but no reason was provided. This is a default message."
        )
    } else {
        reason.to_owned()
    };
    LocalCheckDefinition {
        id,
        name: name.to_owned(),
        notes,
        service_id: service.unwrap_or_default().to_owned(),
        status: CRITICAL.to_owned(),
        way: CheckKind::Ttl,
        interval: 0,
        timeout: 0,
        ttl: 0,
        success_before_passing: 0,
        failures_before_critical: 0,
        failures_before_warning: 0,
        deregister_after: 0,
        output_max: OUTPUT_MAX,
    }
}
