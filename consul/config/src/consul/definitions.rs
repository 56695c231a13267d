//! The service and check definitions of the files, as an agent registers them.

use std::borrow::Cow;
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

/// A definition that an agent does not start with. `index` is its place in the merged configuration. Only an owned `why` may quote a
/// value.
#[derive(Debug, Error)]
pub enum InvalidDefinition {
    #[error("service {name:?}: {why}")]
    Service { index: usize, name: String, why: Cow<'static, str> },
    #[error("check {id:?}: {why}")]
    Check { index: usize, id: String, why: Cow<'static, str> },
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
                return Err("Scripts are disabled on this agent; to enable, configure 'enable_script_checks' or 'enable_local_script_checks' to true".into());
            }
            conflicts.extend(check.conflict());
            check.limit_output(config.output_max);
            Ok(())
        };
        let mut services = raw.services.clone();
        for (index, spec) in services.iter_mut().enumerate() {
            let name = spec.service.name.clone();
            let failed = |why| InvalidDefinition::Service { index, name: name.clone(), why };
            if name.is_empty() {
                return Err(failed("Service name missing".into()));
            }
            spec.checks
                .iter_mut()
                .try_for_each(&mut admit)
                .and_then(|()| spec.check().map_err(Cow::Owned))
                .map_err(failed)?;
        }
        let mut checks = raw.checks.clone();
        for (index, spec) in checks.iter_mut().enumerate() {
            let id = spec.definition.id.clone();
            let failed = |why| InvalidDefinition::Check { index, id: id.clone(), why };
            if id.is_empty() {
                return Err(failed("CheckID missing: a check needs a name or an id".into()));
            }
            admit(spec).map_err(failed)?;
            spec.definition
                .check()
                .map_err(|why| failed(format!("Check is not valid: {why}").into()))?;
        }
        Ok(Self { services, checks, conflicts })
    }
}
