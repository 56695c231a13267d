//! The local state without check options, tokens and staged edits.

use uwasa_core::time::Instant;

use crate::acl::Secret;
use crate::fields::Fields;
use crate::local::definition::{check_service, read_service};
use crate::local::{EditError, Local, LocalCheckDefinition, Operation, ServiceDefinition, Source};
use crate::store::Store;

/// A check that is due to run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Run {
    /// Its definition.
    pub definition: LocalCheckDefinition,
}

impl Local {
    /// Adds or replaces a service with its checks. Existing checks keep their status. `replace` removes the service's
    /// checks that the definition does not list.
    #[doc(hidden)]
    pub fn register(
        &mut self,
        wanted: ServiceDefinition,
        source: Source,
        replace: bool,
        now: Instant,
    ) {
        self.put_service_with_checks(wanted.into(), source, replace, now);
        self.follow(None, now);
    }

    /// Adds or replaces a check.
    ///
    /// # Errors
    /// The check names a service that is not registered.
    #[doc(hidden)]
    pub fn register_check(
        &mut self,
        definition: LocalCheckDefinition,
        source: Source,
        now: Instant,
    ) -> Result<(), String> {
        if !self.has_service_of(&definition) {
            return Err(EditError::CheckWithoutService(definition.service_id).to_string());
        }
        self.put_check(definition.into(), source, now);
        self.follow(None, now);
        Ok(())
    }

    /// Enables or disables maintenance mode for a service, or for the node if `None`.
    ///
    /// # Errors
    /// There is no such service.
    #[doc(hidden)]
    pub fn maintain(
        &mut self,
        service: Option<&str>,
        reason: Option<&str>,
        now: Instant,
    ) -> Result<(), String> {
        let (service, reason) = (service.map(str::to_owned), reason.map(str::to_owned));
        self.apply(Operation::Maintenance { service, reason, token: Secret::NONE }, now)
            .map_err(|it| it.to_string())
    }

    /// Adds a maintenance check. It never runs or expires, and stays until it is removed.
    #[doc(hidden)]
    pub fn put_maintenance(&mut self, definition: LocalCheckDefinition, now: Instant) {
        self.put_maintenance_with(definition, Secret::NONE, now);
    }

    /// [`Self::take_due`] for checks without options; results go to [`Self::ran`].
    #[doc(hidden)]
    pub fn timeout(&mut self, store: &Store, now: Instant) -> Vec<Run> {
        let jobs = self.take_due(store, now).into_iter();
        jobs.map(|job| Run { definition: job.spec.definition }).collect()
    }
}

impl LocalCheckDefinition {
    /// Lowers the output limit to the agent's.
    #[doc(hidden)]
    pub fn keep_at_most(&mut self, bytes: usize) {
        self.output_max = self.output_max.min(bytes);
    }
}

impl ServiceDefinition {
    /// Reads a service. Errors in single fields are collected in `fields`; [`Self::check`] validates the whole.
    #[doc(hidden)]
    pub fn read(fields: &mut Fields) -> Self {
        let (service, _, checks) =
            read_service(fields, |check| LocalCheckDefinition::read(check).into());
        Self { service, checks: checks.into_iter().map(|check| check.definition).collect() }
    }

    /// Validates the service and its checks.
    ///
    /// # Errors
    /// A message that says what is invalid.
    #[doc(hidden)]
    pub fn check(&mut self) -> Result<(), String> {
        check_service(&self.service, self.checks.iter_mut())
    }
}
