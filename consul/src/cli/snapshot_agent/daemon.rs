//! The daemon: contends for the lock, and makes one backup in each interval while it holds the lock.

use std::io::ErrorKind;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};
use uwasa_consul_core::lock::{Error, Event};
use uwasa_platform_runtime::service::{self, State};

use super::backups::{Backups, now};
use super::health::{Health, Saving};
use super::settings::Settings;
use super::{SnapshotAgentError, schedule, until};
use crate::cli::api::{Api, ApiError};
use crate::cli::error::CliError;
use crate::cli::lock::Driver;
use crate::cli::session::Session;
use crate::http_client;
use crate::process::signals::Shutdown;
use crate::tls::TlsError;

/// The pause before the daemon tries again to reach its agent or to get the lock. A standby takes a released lock within it.
const PAUSE: Duration = Duration::from_secs(5);
/// The longest sleep between two readings of the wall clock, which jumps when it is set or the host is suspended.
const CLOCK_INTERVAL: Duration = Duration::from_secs(10);

struct Daemon<'a> {
    api: &'a Api,
    backups: &'a Backups<'a>,
    settings: &'a Settings,
    health: &'a Health<'a>,
    /// Backups that have failed in a row, also in earlier terms.
    failures: u32,
}

/// Runs until a signal ends it. `api` makes consistent reads in the local datacenter.
pub(super) async fn run(api: &Api, backups: &Backups<'_>) -> Result<(), CliError> {
    let (settings, datacenter) = (backups.settings, backups.api.datacenter());
    let mut shutdown = Shutdown::listen()?;
    let health = &Health::new(api, settings);
    let mut daemon = Daemon { api, backups, settings, health, failures: 0 };
    let Some(started) = until(&mut shutdown, daemon.start(datacenter)).await else { return Ok(()) };
    started?;
    // Without a service manager, nobody waits for this.
    let _ = service::notify(State::Ready);
    let result = tokio::select! {
        result = daemon.contend(&mut shutdown) => result,
        never = health.keep() => match never {},
    };
    health.deregister().await;
    Ok(result?)
}

/// Whether the settings cause this error, so that waiting for the agent would not help.
fn is_refusal(error: &ApiError) -> bool {
    if let ApiError::Send { error, .. } = error
        && let http_client::Error::Tls(error) = &**error
    {
        // An agent that stops during the handshake causes another kind of error than a wrong certificate.
        return !matches!(error, TlsError::Handshake { error, .. } if error.kind() != ErrorKind::InvalidData);
    }
    matches!(error, ApiError::Status(it) if matches!(it.status, 400 | 403))
}

impl Daemon<'_> {
    /// Registers the service. It waits for an agent that is not ready, but a refusal stops the start.
    async fn start(&self, datacenter: Option<&str>) -> Result<(), SnapshotAgentError> {
        loop {
            let attempt = async {
                if let Some(name) = datacenter {
                    // The agent's own is first, and unlike `agent/self` this needs no right.
                    let all: Vec<String> = self.api.read("/v1/catalog/datacenters", &[]).await?;
                    if !all.first().is_some_and(|own| own.eq_ignore_ascii_case(name)) {
                        return Ok(Err(SnapshotAgentError::OtherDatacenter(name.to_owned())));
                    }
                }
                self.health.register_standby().await.map(Ok)
            };
            match attempt.await {
                Ok(result) => return result,
                Err(error) if is_refusal(&error) => {
                    return Err(SnapshotAgentError::Register {
                        service: self.settings.service.clone(),
                        error,
                    });
                }
                Err(error) => warn!(target: "agent", "Waiting for the agent: {error}"),
            }
            sleep(PAUSE).await;
        }
    }

    /// Serves one term after another, each with a session of its own.
    async fn contend(&mut self, shutdown: &mut Shutdown) -> Result<(), SnapshotAgentError> {
        loop {
            let session = Session::start(self.api, "Consul Snapshot Agent", "release");
            match until(shutdown, session).await {
                None => return Ok(()),
                Some(Err(error)) => error!(target: "agent", "Cannot create a session: {error}"),
                Some(Ok(session)) => {
                    let mut lock = Driver::for_key(&session, &self.settings.lock_key);
                    let term = until(shutdown, self.term(&mut lock)).await;
                    if !lock.release().await {
                        warn!(target: "agent", "The lock is freed only when its session expires");
                    }
                    let Some(result) = term else { return Ok(()) };
                    result?;
                }
            }
            if until(shutdown, sleep(PAUSE)).await.is_none() {
                return Ok(());
            }
        }
    }

    /// Waits for the lock, and makes backups until the lock is lost or too many have failed.
    async fn term(&mut self, lock: &mut Driver<'_>) -> Result<(), SnapshotAgentError> {
        let (saving, key) = (&self.health.saving, &self.settings.lock_key);
        info!(target: "agent", "Waiting to obtain leadership");
        // A daemon that has given up keeps its critical check, unless another one has taken over.
        let event = match timeout(PAUSE, lock.next()).await {
            Ok(event) => event,
            Err(_) => {
                saving.send_replace(None);
                lock.next().await
            }
        };
        match event {
            Event::Failed(Error::WrongFlags { .. }) => {
                return Err(SnapshotAgentError::NotALock(key.clone()));
            }
            Event::Failed(error) => {
                error!(target: "agent", "Cannot acquire the lock {key}: {error}");
                return Ok(());
            }
            Event::Acquired => info!(target: "agent", "Obtained leadership"),
            Event::Lost(_) | Event::Released | Event::ReleaseTimedOut => return Ok(()),
        }
        if saving.borrow().is_none() {
            saving.send_replace(Some(Saving::First));
        }
        tokio::select! {
            biased;
            _ = lock.next() => {
                warn!(target: "agent", "Lost leadership");
                saving.send_replace(None);
            }
            () = self.lead() => {
                warn!(target: "agent", "Giving up leadership after {} failures in a row", self.failures);
            }
        }
        Ok(())
    }

    /// Returns after `max_failures` failures in a row.
    async fn lead(&mut self) {
        let interval = self.settings.interval;
        // The last backup of this term. Only the first may be one that the directory has already: after the clock has been
        // set back, later intervals have backups too, but of an older state.
        let mut saved = None;
        loop {
            let attempt = async {
                // A backup whose copy has failed is copied again, so that retries do not push out older backups.
                let id = match saved {
                    Some(id) if schedule::is_same_interval(id, now(), interval) => id,
                    last => self.backups.save(last.is_none()).await?,
                };
                saved = Some(id);
                self.backups.copy(id).await?;
                Ok::<_, CliError>(id)
            };
            match attempt.await {
                Ok(id) => {
                    self.failures = 0;
                    let path = self.backups.directory.path(id);
                    self.health.saving.send_replace(Some(Saving::Done { id, path }));
                    while schedule::is_same_interval(id, now(), interval) {
                        let rest = schedule::rest_of_interval(now(), interval);
                        sleep(Duration::from_nanos(rest).min(CLOCK_INTERVAL)).await;
                    }
                }
                Err(error) => {
                    error!(target: "agent", "{error}");
                    self.health.saving.send_replace(Some(Saving::Failed(error.to_string())));
                    self.failures = self.failures.wrapping_add(1);
                    if self.failures.is_multiple_of(self.settings.max_failures) {
                        return;
                    }
                    sleep(Duration::from_nanos(schedule::retry_delay(self.failures, interval)))
                        .await;
                }
            }
        }
    }
}
