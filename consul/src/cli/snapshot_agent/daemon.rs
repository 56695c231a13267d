//! The daemon: contends for the lock, and makes one backup in each interval while it holds the lock.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};
use uwasa_catalog::lock::{Error, Event};
use uwasa_platform_runtime::service::{self, State};

use super::backups::{Backups, now};
use super::health::Health;
use super::settings::Settings;
use super::{SnapshotAgentError, schedule, until};
use crate::cli::api::{Api, ApiError};
use crate::cli::error::CliError;
use crate::cli::lock::Driver;
use crate::cli::session::Session;
use crate::process::signals::Shutdown;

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

/// Runs until a signal ends it. `datacenter` is the one that the operator has named, if any.
pub(super) async fn run(
    api: &Api,
    datacenter: Option<&str>,
    backups: &Backups<'_>,
    settings: &Settings,
) -> Result<(), CliError> {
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
                self.health.register(None).await.map(Ok)
            };
            match attempt.await {
                Ok(result) => return result,
                Err(error) if matches!(&error, ApiError::Status(it) if matches!(it.status, 400 | 403)) =>
                {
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
            saving.send_replace(Some(("warning", "The first backup is under way".to_owned())));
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
        loop {
            match self.backups.complete_interval().await {
                Ok(id) => {
                    self.failures = 0;
                    let output = format!("Saved {}", self.backups.path(id).display());
                    self.health.saving.send_replace(Some(("passing", output)));
                    while schedule::is_same_interval(id, now(), interval) {
                        let rest = schedule::rest_of_interval(now(), interval);
                        sleep(Duration::from_nanos(rest).min(CLOCK_INTERVAL)).await;
                    }
                }
                Err(error) => {
                    error!(target: "agent", "{error}");
                    self.health.saving.send_replace(Some(("critical", error.to_string())));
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
