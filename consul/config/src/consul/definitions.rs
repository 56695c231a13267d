//! The service and check definitions of the files, as an agent registers them.

use std::time::Duration;

use thiserror::Error;
use uwasa_consul_core::local::{CheckKind, CheckSpec, LocalCheckDefinition, ServiceSpec};

use super::RawConfig;
use super::keys::CheckConfig;

/// Default timeouts of scripts, and of the other checks.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(10);

/// How long one run of a check may take.
pub fn check_timeout(check: &LocalCheckDefinition) -> Duration {
    match u64::try_from(check.timeout) {
        Ok(nanos @ 1..) => Duration::from_nanos(nanos),
        _ if matches!(check.way, CheckKind::Script { .. }) => SCRIPT_TIMEOUT,
        _ => TIMEOUT,
    }
}

/// The valid definitions of the files.
#[derive(Debug)]
pub struct Definitions {
    pub services: Vec<ServiceSpec>,
    pub checks: Vec<CheckSpec>,
    /// Warnings about checks that name several kinds.
    pub conflicts: Vec<String>,
}

/// A definition that an agent does not start with.
#[derive(Debug, Error)]
pub enum InvalidDefinition {
    #[error("service {name:?}: {why}")]
    Service { name: String, why: String },
    #[error("check {id:?}: {why}")]
    Check { id: String, why: String },
}

impl Definitions {
    /// Validates the definitions, and raises their durations to the minimums.
    ///
    /// # Errors
    /// The first definition that is not valid.
    pub fn of(raw: &RawConfig, config: &CheckConfig) -> Result<Self, InvalidDefinition> {
        let scripts = config.enable_scripts || config.enable_local_scripts;
        let mut conflicts = Vec::new();
        let mut admit = |check: &mut CheckSpec| {
            if check.is_script() && !scripts {
                return Err("Scripts are disabled on this agent; to enable, configure 'enable_script_checks' or 'enable_local_script_checks' to true".to_owned());
            }
            conflicts.extend(check.conflict());
            check.limit_output(config.output_max);
            Ok(())
        };
        let mut services = raw.services.clone();
        for spec in &mut services {
            let name = spec.service.name.clone();
            let failed = |why| InvalidDefinition::Service { name: name.clone(), why };
            if name.is_empty() {
                return Err(failed("Service name missing".to_owned()));
            }
            spec.checks
                .iter_mut()
                .try_for_each(&mut admit)
                .and_then(|()| spec.check())
                .map_err(failed)?;
        }
        let mut checks = raw.checks.clone();
        for spec in &mut checks {
            let id = spec.definition.id.clone();
            let failed = |why| InvalidDefinition::Check { id: id.clone(), why };
            if id.is_empty() {
                return Err(failed("CheckID missing: a check needs a name or an id".to_owned()));
            }
            admit(spec).map_err(failed)?;
            spec.definition.check().map_err(|why| failed(format!("Check is not valid: {why}")))?;
        }
        Ok(Self { services, checks, conflicts })
    }
}
