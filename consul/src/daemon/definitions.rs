//! Loads the service and check definitions of the configuration, at startup and on reload.

use std::path::Path;

use uwasa_consul_core::local::{EditError, Local};
use uwasa_core::time::Instant;

use super::DaemonError;
use crate::config::{Config, Definitions, InvalidDefinition};
use crate::storage::local_state::LocalStateDir;
use crate::storage::{takeover, traces};
use crate::{clock, rng};

/// The definitions of the files.
///
/// # Errors
/// The first definition that is not valid.
pub(super) fn definitions(config: &Config) -> Result<Definitions, DaemonError> {
    let definitions = config.definitions().map_err(|invalid| match invalid {
        InvalidDefinition::Service { index, name, why } => {
            DaemonError::Service { index, name, why }
        }
        InvalidDefinition::Check { index, id, why } => DaemonError::Check { index, id, why },
    })?;
    definitions.conflicts.iter().for_each(|conflict| tracing::warn!(target: "agent", "{conflict}"));
    Ok(definitions)
}

/// Replaces the earlier definitions, all or none.
pub(super) fn replace(
    local: &mut Local,
    new: Definitions,
    keep_requests: bool,
    now: Instant,
) -> Result<(), DaemonError> {
    let ids = Vec::from_iter(new.checks.iter().map(|check| check.definition.id.clone()));
    let failed = |(id, error): (String, EditError)| {
        let index = ids.iter().position(|known| *known == id).unwrap_or_default();
        DaemonError::Check { index, id, why: error.to_string().into() }
    };
    local.load_files(new.services, new.checks, keep_requests, now).map_err(failed)
}

/// A local state with only the definitions of the files.
///
/// # Errors
/// A definition is not valid.
pub(super) fn of_files(config: &Config) -> Result<Local, DaemonError> {
    let interval = u64::try_from(config.checks.update_interval.as_nanos()).unwrap_or(u64::MAX);
    let mut local = Local::new(&config.node, rng::bytes(), interval);
    if config.checks.discard_output {
        local.discard_output();
    }
    replace(&mut local, definitions(config)?, true, Instant::ZERO)?;
    Ok(local)
}

/// The local state at the start: the definitions of the files, and what the data directory holds.
///
/// # Errors
/// A definition is not valid, or the data directory cannot be read.
pub(super) fn restore(config: &Config) -> Result<(Local, Option<LocalStateDir>), DaemonError> {
    let mut local = of_files(config)?;
    if !config.data_dir.is_empty() {
        takeover::run(Path::new(&config.data_dir), config.server)?;
    }
    let mut from_disk = || {
        let dir = LocalStateDir::open(Path::new(&config.data_dir))?;
        let wall = clock::wall();
        let orphans = local.restore(dir.load()?, Instant::ZERO, wall);
        dir.set_orphans_aside(&orphans).map(|()| dir)
    };
    let dir = (!config.data_dir.is_empty()).then(&mut from_disk).transpose()?;
    if dir.is_some()
        && !config.server
        && let Err(error) = traces::begin_signing(Path::new(&config.data_dir), &config.node)
    {
        // An agent must be able to restart on a full disk.
        tracing::warn!(target: "agent", "{error}");
    }
    local.begin();
    Ok((local, dir))
}
