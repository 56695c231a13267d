//! Loads the service and check definitions of the configuration, at startup and on reload.

use std::path::Path;

use uwasa_agent::log::parse_level;
use uwasa_consul_core::local::{EditError, Local};
use uwasa_core::time::Instant;

use super::DaemonError;
use super::watches::Watches;
use crate::agent::RunningAgent;
use crate::config::{Config, Definitions, InvalidDefinition, load};
use crate::storage::local_state::LocalStateDir;
use crate::storage::{takeover, traces};
use crate::watch;
use crate::{clock, rng};

/// The definitions of the files.
///
/// # Errors
/// The first definition that is not valid.
fn definitions(config: &Config) -> Result<Definitions, DaemonError> {
    let definitions = config.definitions().map_err(|invalid| match invalid {
        InvalidDefinition::Service { name, why } => DaemonError::Service { name, why },
        InvalidDefinition::Check { id, why } => DaemonError::Check { id, why },
    })?;
    definitions.conflicts.iter().for_each(|conflict| tracing::warn!(target: "agent", "{conflict}"));
    Ok(definitions)
}

/// Replaces the earlier definitions, all or none.
fn replace(
    local: &mut Local,
    new: Definitions,
    keep_requests: bool,
    now: Instant,
) -> Result<(), DaemonError> {
    let failed =
        |(id, error): (String, EditError)| DaemonError::Check { id, why: error.to_string() };
    local.load_files(new.services, new.checks, keep_requests, now).map_err(failed)
}

/// The local state at the start: the definitions of the files, and what the data directory holds.
///
/// # Errors
/// A definition is not valid, or the data directory cannot be read.
pub(super) fn restore(config: &Config) -> Result<(Local, Option<LocalStateDir>), DaemonError> {
    let interval = u64::try_from(config.checks.update_interval.as_nanos()).unwrap_or(u64::MAX);
    let mut local = Local::new(&config.node, rng::bytes(), interval);
    if config.checks.discard_output {
        local.discard_output();
    }
    replace(&mut local, definitions(config)?, true, Instant::ZERO)?;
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

/// Reloads services, checks, node metadata, watches, ACL tokens, TLS, DNS options, rate limits and the log level.
///
/// # Errors
/// The configuration is invalid; nothing was changed.
pub(super) async fn reload(
    agent: &std::sync::Arc<RunningAgent>,
    words: &[String],
    watches: &mut Watches,
) -> Result<(), DaemonError> {
    let (words, tls) = (words.to_vec(), agent.tls.settings());
    // File I/O must not block the runtime.
    let read = tokio::task::spawn_blocking(move || {
        let config = load(&words)?.config;
        let tls = tls.reload(&config)?;
        let dns = crate::dns::Options::read(&config)?;
        Ok::<_, DaemonError>((config, tls, dns))
    });
    let (config, tls, dns) = read.await??;
    let definitions = definitions(&config)?;
    let followed = watch::definition::read(config.watch_definitions())?;
    // Without a data directory, a reload forgets what requests have registered.
    agent.with_local(|local, now| replace(local, definitions, agent.persistence.is_some(), now))?;
    agent.driver.with(|agent, now| agent.set_node_meta(config.agent.node_meta.clone(), now));
    let (tokens, driver, configured) =
        (agent.tokens.clone(), agent.driver.clone(), config.acl.settings.tokens.clone());
    let log = tracing::dispatcher::get_default(Clone::clone);
    let reload = move || tokens.reload(&driver, configured);
    tokio::task::spawn_blocking(move || tracing::dispatcher::with_default(&log, reload)).await?;
    agent.driver.with(|agent, _| agent.set_rate_limits(config.limits.rates()));
    agent.tls.replace(&tls)?;
    if let Some(running) = agent.dns.get() {
        running.reload(dns);
    }
    watches.follow(agent, followed);
    if let Some(level) = parse_level(crate::logging::level(&config)) {
        agent.log.set_level(level);
    }
    if let Some(file) = &agent.log_file {
        file.reopen();
    }
    agent.flush().await;
    for note in agent.config.reload_notes(&config) {
        tracing::warn!(target: "agent", "{note}");
    }
    tracing::info!(target: "agent", "configuration reloaded");
    Ok(())
}
