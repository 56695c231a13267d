//! Reloads the configuration: when an operator asks for it, and with `auto_reload_config` when its files change.

use std::sync::Arc;

use tokio::task::spawn_blocking;
use uwasa_agent::daemon::service;
use uwasa_agent::log::parse_level;

use super::DaemonError;
use super::definitions::{definitions, replace};
use super::file_changes::FileChanges;
use super::watches::Watches;
use crate::agent::RunningAgent;
use crate::agent::tokens::Tokens;
use crate::config::fault::Fault;
use crate::config::{self, Config, load};
use crate::{dns, tls, watch};

/// How the line about a failed reload begins.
const NOTHING: &str = "nothing was reloaded";
const ONLY_TLS: &str = "only certificates were reloaded";

/// A configuration, and its recursors as they have resolved.
struct Read {
    config: Config,
    dns: dns::Options,
}

impl Read {
    fn new(config: Config) -> Result<Self, DaemonError> {
        Ok(Self { dns: dns::Options::read(&config)?, config })
    }
}

/// What an automatic reload has read. The TLS files do not depend on the rest, so that a broken file lets no certificate expire.
struct Changed {
    rest: Result<Read, DaemonError>,
    tls: tls::Settings,
    tls_config: Config,
    withheld: tls::Withheld,
}

/// Who has begun a reload.
enum Trigger {
    /// An operator, whose reload also replaces the TLS settings with these.
    Operator(Box<tls::Settings>),
    ChangedFiles,
}

/// What outlives a reload.
pub(super) struct Reloader {
    agent: Arc<RunningAgent>,
    words: Vec<String>,
    pub(super) watches: Watches,
    /// `None` without `auto_reload_config`.
    changes: Option<FileChanges>,
    /// The configuration whose TLS settings are in force.
    tls_config: Config,
}

/// Runs `work` on a thread that may block, with the log of this one.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, DaemonError> {
    let log = tracing::dispatcher::get_default(Clone::clone);
    Ok(spawn_blocking(move || tracing::dispatcher::with_default(&log, work)).await?)
}

fn load_again(words: &[String], running: &Config) -> Result<Config, DaemonError> {
    let mut config = load(words)?.config;
    config.keep_role(running);
    Ok(config)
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
            tls_config: agent.config.clone(),
        }
    }

    /// Reloads because an operator has asked for it.
    ///
    /// # Errors
    /// The configuration is invalid; nothing was changed. The error may quote values, so it is not for the log.
    pub(super) async fn reload(&mut self) -> Result<(), DaemonError> {
        service::reloading();
        let changes = self.changes.clone();
        let done = async {
            self.check_files(FileChanges::skip_change).await?;
            let (words, agent) = (self.words.clone(), Arc::clone(&self.agent));
            let read = blocking(move || {
                let config = load_again(&words, &agent.config)?;
                let tls = agent.tls.settings().reload(&config)?;
                Ok::<_, DaemonError>((Read::new(config)?, Box::new(tls)))
            });
            let (read, tls) = read.await??;
            self.apply(read, Trigger::Operator(tls)).await
        };
        let done = done.await;
        if done.is_err() {
            // The automatic reload can still load a renewed certificate.
            self.changes = changes;
        }
        service::ready();
        done
    }

    /// Reloads for an operator who gets no answer, and logs a failure.
    pub(super) async fn reload_or_log(&mut self) {
        if let Err(error) = self.reload().await {
            self.log_failure(NOTHING, Vec::new(), Some(error)).await;
        }
    }

    /// Reloads if the files have changed and come to rest, and logs a failure.
    pub(super) async fn reload_if_changed(&mut self) {
        let Changed { rest, tls, tls_config, withheld } = match self.read_changes().await {
            Ok(Some(changed)) => changed,
            Ok(None) => return,
            Err(error) => return self.log_failure(NOTHING, Vec::new(), Some(error)).await,
        };
        let is_renewed = !tls.has_files_of(&self.agent.tls.settings());
        if let Err(error) = self.replace_tls(&tls, tls_config) {
            return self.log_failure(NOTHING, Vec::new(), Some(error)).await;
        }
        for warning in withheld.warnings {
            tracing::warn!(target: "agent", "{warning}");
        }
        if let Some(changes) = &mut self.changes {
            changes.retry_at(withheld.starts.into_iter().min());
        }
        let faults = withheld.faults;
        let error = match rest {
            Ok(read) if faults.is_empty() => self.apply(read, Trigger::ChangedFiles).await.err(),
            Ok(_) => None,
            Err(error) => Some(error),
        };
        if !faults.is_empty() || error.is_some() {
            self.log_failure(if is_renewed { ONLY_TLS } else { NOTHING }, faults, error).await;
        }
    }

    /// Reads all files if they have changed and come to rest.
    async fn read_changes(&mut self) -> Result<Option<Changed>, DaemonError> {
        if self.check_files(FileChanges::is_reload_due).await? != Some(true) {
            return Ok(None);
        }
        let (words, agent) = (self.words.clone(), Arc::clone(&self.agent));
        let mut tls_config = self.tls_config.clone();
        let changed = blocking(move || {
            let config = load_again(&words, &agent.config);
            let mut withheld = tls::Withheld::default();
            let tls =
                agent.tls.settings().renew(&mut tls_config, config.as_ref().ok(), &mut withheld)?;
            Ok(Changed { rest: config.and_then(Read::new), tls, tls_config, withheld })
        });
        let changed = changed.await?;
        // If a file has changed meanwhile, it may have been read half-written.
        if self.check_files(FileChanges::take_change).await? != Some(true) {
            return Ok(None);
        }
        changed.map(Some)
    }

    /// Logs the places of `faults` and of those of `error`, whose own text may quote a secret.
    async fn log_failure(
        &self,
        outcome: &'static str,
        mut faults: Vec<Fault>,
        error: Option<DaemonError>,
    ) {
        faults.extend(error.iter().flat_map(DaemonError::faults));
        // `consul reload` would quote any error, but is no advice: if it succeeds, it applies all that was held back.
        let is_within_file =
            matches!(error, Some(DaemonError::Config(error)) if error.is_within_file());
        let hint = if is_within_file { " (`consul validate` says more)" } else { "" };
        let words = self.words.clone();
        let log = move || {
            config::locate(&words, &mut faults);
            let faults = Vec::from_iter(faults.iter().map(Fault::to_string)).join("; ");
            tracing::error!(target: "agent", "{outcome}: {faults}{hint}");
        };
        // The thread fails only if the agent is ending.
        let _ = blocking(log).await;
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

    fn replace_tls(&mut self, tls: &tls::Settings, config: Config) -> Result<(), DaemonError> {
        self.agent.tls.replace(tls)?;
        if let Some(changes) = &mut self.changes {
            changes.set_in_force(&config);
        }
        self.tls_config = config;
        Ok(())
    }

    /// Applies services, checks, node metadata, watches, ACL tokens, TLS, DNS options, rate limits and the log level.
    async fn apply(
        &mut self,
        Read { config, dns }: Read,
        trigger: Trigger,
    ) -> Result<(), DaemonError> {
        let agent = &Arc::clone(&self.agent);
        let is_automatic = matches!(trigger, Trigger::ChangedFiles);
        let definitions = definitions(&config)?;
        let followed = watch::definition::read(config.watch_definitions())?;
        // Without a data directory, an operator's reload forgets what requests have registered.
        agent.with_local(|local, now| {
            replace(local, definitions, is_automatic || agent.persistence.is_some(), now)
        })?;
        agent.driver.with(|agent, now| agent.set_node_meta(config.agent.node_meta.clone(), now));
        let (tokens, driver, configured) =
            (agent.tokens.clone(), agent.driver.clone(), config.acl.settings.tokens.clone());
        let take_tokens = if is_automatic { Tokens::follow } else { Tokens::reload };
        blocking(move || take_tokens(&tokens, &driver, configured)).await?;
        agent.driver.with(|agent, _| agent.set_rate_limits(config.limits.rates()));
        if let Trigger::Operator(tls) = trigger {
            self.replace_tls(&tls, config.clone())?;
        }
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
