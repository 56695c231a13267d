//! The daemon's service and its two TTL checks.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::warn;

use super::backups::now;
use super::schedule::next_due;
use super::settings::Settings;
use crate::cli::api::{Api, ApiError, id_path};
use crate::clock;

const ALIVE: &str = "Consul Snapshot Agent Alive";
const SAVING: &str = "Consul Snapshot Agent Saving Snapshots";
/// The key in the service's metadata that says when the next backup must be complete. The catalog keeps a check's last status
/// while the agent cannot write to it, so only a time lets the alert notice that. A check's output would reach it too late.
const DUE: &str = "next_backup_due";
/// Both checks have this TTL, whatever the interval is, so that a killed daemon soon stops reporting success.
const TTL: &str = "30s";
/// The time between reports, and the timeout of each.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// How the backups of the lock's holder stand.
pub(super) enum Saving {
    First,
    Done { id: u64, path: PathBuf },
    Failed(String),
}

/// What the agent is told about the backups.
struct Report {
    /// The status and the output of the check [`SAVING`].
    status: &'static str,
    output: String,
    /// The value of [`DUE`].
    due: Option<u64>,
}

impl Saving {
    fn report(&self, now: u64, interval: u64) -> Report {
        let (status, output, due) = match self {
            Self::First => ("warning", "The first backup is under way".to_owned(), None),
            Self::Done { id, path } => {
                let (due, path) = (next_due(*id, interval), path.display());
                if now < due {
                    ("passing", format!("Saved {path}"), Some(due))
                } else {
                    ("warning", format!("The backup after {path} is still under way"), Some(due))
                }
            }
            Self::Failed(error) => ("critical", error.clone(), None),
        };
        Report { status, output, due }
    }
}

pub(super) struct Health<'a> {
    api: &'a Api,
    settings: &'a Settings,
    /// The service's ID. It is random, because several daemons may use one agent.
    id: String,
    /// `None` on a standby, which has no such check.
    pub(super) saving: watch::Sender<Option<Saving>>,
}

impl<'a> Health<'a> {
    pub(super) fn new(api: &'a Api, settings: &'a Settings) -> Self {
        let id = format!("{}:{}", settings.service, crate::rng::id());
        Self { api, settings, id, saving: watch::Sender::new(None) }
    }

    fn check_id(&self, suffix: &str) -> String {
        format!("{}:{suffix}", self.id)
    }

    /// Registers the service with the check of a standby.
    pub(super) async fn register_standby(&self) -> Result<(), ApiError> {
        self.register(None).await
    }

    async fn register(&self, saving: Option<&Report>) -> Result<(), ApiError> {
        let check = |suffix, name, status| json!({"CheckID": self.check_id(suffix), "Name": name, "TTL": TTL, "Status": status});
        let mut checks = vec![check("alive", ALIVE, "passing")];
        if self.settings.deregister_after > 0 {
            checks[0]["DeregisterCriticalServiceAfter"] =
                format!("{}ns", self.settings.deregister_after).into();
        }
        checks.extend(saving.map(|it| check("saving", SAVING, it.status)));
        let mut service = json!({"ID": self.id, "Name": self.settings.service, "Checks": checks});
        if let Some(due) = saving.and_then(|it| it.due) {
            service["Meta"] = json!({DUE: clock::rfc3339(UNIX_EPOCH + Duration::from_nanos(due))});
        }
        let params = [("replace-existing-checks", "true")];
        let body = service.to_string().into();
        self.api.request("PUT", "/v1/agent/service/register", &params, body).await.map(drop)
    }

    async fn update(&self, suffix: &str, status: &str, output: &str) -> Result<(), ApiError> {
        let path = id_path("/v1/agent/check/update/", &self.check_id(suffix));
        let report: Value = json!({"Status": status, "Output": output});
        self.api.request("PUT", &path, &[], report.to_string().into()).await.map(drop)
    }

    /// Reports both checks regularly, and at once when [`Self::saving`] changes.
    pub(super) async fn keep(&self) -> Infallible {
        let mut changes = self.saving.subscribe();
        // Whether the agent has the second check, and which due time. After a failure this is unknown: the agent may have lost
        // the service.
        let mut registered = Some((false, None));
        loop {
            let saving = changes
                .borrow_and_update()
                .as_ref()
                .map(|it| it.report(now(), self.settings.interval));
            let wanted = (saving.is_some(), saving.as_ref().and_then(|it| it.due));
            let report = async {
                if registered != Some(wanted) {
                    self.register(saving.as_ref()).await?;
                }
                if let Some(Report { status, output, .. }) = &saving {
                    self.update("saving", status, output).await?;
                }
                self.update("alive", "passing", "").await
            };
            let result = timeout(REPORT_INTERVAL, report).await;
            registered = matches!(result, Ok(Ok(()))).then_some(wanted);
            match result {
                Ok(Ok(())) => {}
                Ok(Err(error)) => {
                    warn!(target: "agent", "Cannot update the health checks: {error}")
                }
                Err(_) => {
                    warn!(target: "agent", "Cannot update the health checks: the agent does not answer")
                }
            }
            let _ = timeout(REPORT_INTERVAL, changes.changed()).await;
        }
    }

    pub(super) async fn deregister(&self) {
        let path = id_path("/v1/agent/service/deregister/", &self.id);
        let request = self.api.request("PUT", &path, &[], Bytes::new());
        if !matches!(timeout(REPORT_INTERVAL, request).await, Ok(Ok(_))) {
            warn!(target: "agent", "The service is still registered: remove it with consul services deregister -id={}", self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use uwasa_core::time::SECOND;

    use super::*;

    #[test]
    fn a_backup_that_hangs_does_not_leave_the_check_passing() {
        let day = 86_400 * SECOND;
        let done = Saving::Done { id: day + SECOND, path: PathBuf::new() };
        let times = [0, 2 * day - 1, 2 * day + 299 * SECOND, 2 * day + 300 * SECOND];
        let statuses = times.map(|now| done.report(now, day).status);
        assert_eq!(statuses, ["passing", "passing", "passing", "warning"]);
    }
}
