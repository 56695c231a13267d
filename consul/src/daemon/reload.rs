//! Reloads the configuration: when an operator asks for it, and with `auto_reload_config` when its files change.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::task::spawn_blocking;
use uwasa_agent::daemon::service;
use uwasa_agent::log::parse_level;

use super::DaemonError;
use super::definitions::{definitions, replace};
use super::file_changes::FileChanges;
use super::watches::Watches;
use crate::agent::RunningAgent;
use crate::config::{Config, PortTls, Warning, load};
use crate::{dns, tls, watch};

/// A configuration, and what was read from the files that it names.
struct Read {
    config: Config,
    tls: tls::Settings,
    dns: dns::Options,
}

/// What outlives a reload.
pub(super) struct Reloader {
    agent: Arc<RunningAgent>,
    words: Vec<String>,
    pub(super) watches: Watches,
    /// `None` without `auto_reload_config`.
    changes: Option<FileChanges>,
    /// The TLS settings in force, of the server port and of HTTPS.
    ports_tls: [PortTls; 2],
}

impl Reloader {
    pub(super) fn new(
        agent: &Arc<RunningAgent>,
        words: &[String],
        changes: Option<FileChanges>,
    ) -> Self {
        Self {
            agent: Arc::clone(agent),
            words: words.to_vec(),
            watches: Watches::default(),
            changes,
            ports_tls: [agent.config.rpc_tls.clone(), agent.config.https_tls.clone()],
        }
    }

    /// Reloads because an operator has asked for it.
    ///
    /// # Errors
    /// The configuration is invalid; nothing was changed.
    pub(super) async fn reload(&mut self) -> Result<(), DaemonError> {
        service::reloading();
        let done = async {
            self.check_files(FileChanges::skip_change).await?;
            let read = self.read(None).await?;
            self.apply(read).await
        };
        let done = done.await;
        service::ready();
        done
    }

    /// Reloads if the files have changed and come to rest.
    ///
    /// # Errors
    /// The changed configuration is invalid; nothing was changed.
    pub(super) async fn reload_if_changed(&mut self) -> Result<(), DaemonError> {
        if self.check_files(FileChanges::is_reload_due).await? != Some(true) {
            return Ok(());
        }
        // A file that was deleted by accident must not switch the verification of peers off.
        let read = self.read(Some(self.ports_tls.clone())).await;
        // If a file has changed meanwhile, it may have been read half-written.
        if self.check_files(FileChanges::take_change).await? != Some(true) {
            return Ok(());
        }
        self.apply(read?).await
    }

    /// Calls `check` on a thread that may block. `None` without `auto_reload_config`.
    async fn check_files<T: Send + 'static>(
        &mut self,
        check: fn(&mut FileChanges) -> T,
    ) -> Result<Option<T>, DaemonError> {
        let Some(mut changes) = self.changes.clone() else { return Ok(None) };
        let (result, changes) = spawn_blocking(move || (check(&mut changes), changes)).await?;
        self.changes = Some(changes);
        Ok(Some(result))
    }

    /// Reads all files. With `kept`, the settings that decide who is trusted stay as they are there.
    async fn read(&self, kept: Option<[PortTls; 2]>) -> Result<Read, DaemonError> {
        let (words, tls) = (self.words.clone(), self.agent.tls.settings());
        let log = tracing::dispatcher::get_default(Clone::clone);
        let read = spawn_blocking(move || {
            let mut config = load(&words)?.config;
            if let Some([rpc, https]) = &kept {
                let mut keys = config.rpc_tls.keep_trust(rpc);
                keys.extend(config.https_tls.keep_trust(https));
                let keys = BTreeSet::from_iter(keys);
                config.notes.extend(keys.into_iter().map(|key| Warning::NeedsReload { key }));
            }
            let tls = tls.reload(&config).inspect_err(|_| {
                // The error may name a path that was kept, and that no file names any more.
                let kept =
                    config.notes.iter().filter(|it| matches!(it, Warning::NeedsReload { .. }));
                tracing::dispatcher::with_default(&log, || {
                    kept.for_each(|note| tracing::warn!(target: "agent", "{note}"));
                });
            })?;
            Ok(Read { tls, dns: dns::Options::read(&config)?, config })
        });
        read.await?
    }

    /// Applies services, checks, node metadata, watches, ACL tokens, TLS, DNS options, rate limits and the log level.
    async fn apply(&mut self, Read { config, tls, dns }: Read) -> Result<(), DaemonError> {
        let agent = &self.agent;
        let definitions = definitions(&config)?;
        let followed = watch::definition::read(config.watch_definitions())?;
        // Without a data directory, a reload forgets what requests have registered.
        agent.with_local(|local, now| {
            replace(local, definitions, agent.persistence.is_some(), now)
        })?;
        agent.driver.with(|agent, now| agent.set_node_meta(config.agent.node_meta.clone(), now));
        let (tokens, driver, configured) =
            (agent.tokens.clone(), agent.driver.clone(), config.acl.settings.tokens.clone());
        let log = tracing::dispatcher::get_default(Clone::clone);
        let reload = move || tokens.reload(&driver, configured);
        spawn_blocking(move || tracing::dispatcher::with_default(&log, reload)).await?;
        agent.driver.with(|agent, _| agent.set_rate_limits(config.limits.rates()));
        agent.tls.replace(&tls)?;
        self.ports_tls = [config.rpc_tls.clone(), config.https_tls.clone()];
        if let Some(running) = agent.dns.get() {
            running.reload(dns);
        }
        self.watches.follow(agent, followed);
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
}
