//! The agent's side of `consul exec`. Command and output travel as KV entries.
//!
//! A command that has begun runs to its end, even if the caller or the agent goes away: it may be an upgrade, or the
//! restart of this agent.

mod report;

use std::io;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Deserialize;
use tokio::time::{Instant, timeout_at};
use uwasa_agent::go::base64;
use uwasa_agent::go::errors::os_text;
use uwasa_agent::task;
use uwasa_consul_core::http::target::encode;

use crate::agent::RunningAgent;
use crate::process::shell::{self, Script};
use crate::process::{self, Input, Job, Spec, StartError};
use report::{Report, ReportError, ask};

/// The default time for which the caller waits for further output.
pub(crate) const DEFAULT_WAIT: Duration = Duration::from_secs(2);
/// How long output is gathered before it is written. Also the shortest time between heartbeats.
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);
/// The exit code of a command that does not start, as in a shell.
const NOT_STARTED: i32 = 127;
/// The exit code of a command that a signal ended, as in Consul.
const SIGNALED: i32 = -1;

/// The KV prefix and session under which the job is stored.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct JobLocation {
    prefix: String,
    session: String,
}

/// The job to run.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Request {
    command: Option<String>,
    args: Option<Vec<String>>,
    /// In base64.
    script: Option<String>,
    /// Silence in nanoseconds after which the caller stops listening.
    wait: Option<u64>,
    /// Set by a caller that deletes an entry once it has read so many bytes after it.
    window: Option<usize>,
}

/// Why a command was not run or not reported.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("its job cannot be fetched: status {0} from the KV store")]
    Fetch(u16),
    // The parser's own message may quote the command.
    #[error("its job cannot be read: it is invalid at column {}", .0.column())]
    Decode(#[from] serde_json::Error),
    #[error(transparent)]
    Report(#[from] ReportError),
}

/// Why a command did not start. The caller gets it as output.
#[derive(Debug, thiserror::Error)]
enum LaunchError {
    #[error("the script is not base64: {reason}")]
    Encoding { reason: String },
    #[error("cannot write the script to {}: {}", std::env::temp_dir().display(), os_text(.0))]
    Script(#[from] io::Error),
    #[error(transparent)]
    Start(#[from] StartError),
}

/// Runs what an event asks for.
pub(crate) fn start(agent: &Arc<RunningAgent>, payload: &[u8]) {
    if agent.config.agent.disable_remote_exec {
        tracing::warn!(target: "agent", "a remote command is ignored: disable_remote_exec is not false");
        return;
    }
    let Ok(location) = serde_json::from_slice::<JobLocation>(payload) else {
        tracing::warn!(target: "agent", "a remote command is ignored: its event cannot be read (invalid JSON payload)");
        return;
    };
    let agent = Arc::clone(agent);
    task::spawn(async move {
        if let Err(error) = run(&agent, &location).await {
            tracing::error!(target: "agent", "remote command of session {}: {error}", location.session);
        }
    });
}

async fn run(agent: &RunningAgent, location: &JobLocation) -> Result<(), Error> {
    let tree = format!("{}/{}", location.prefix, location.session);
    let tree = format!("/v1/kv/{}", encode(tree.as_bytes(), false));
    let found = ask(agent, "GET", &format!("{tree}/job?raw"), Bytes::new()).await;
    if found.status != 200 {
        return Err(Error::Fetch(found.status));
    }
    let request: Request = serde_json::from_slice(&found.body)?;
    let mut report = Report::new(agent, &tree, &location.session, request.window);
    report.acknowledge().await?;
    let code = match launch(&request, &location.session) {
        Ok((mut job, _script)) => {
            let wait = request.wait.map_or(DEFAULT_WAIT, Duration::from_nanos);
            let streamed = stream(&mut job, &mut report, (wait / 2).max(FLUSH_INTERVAL)).await;
            // If the caller is gone, the rest of the output is discarded.
            let status = job.wait().await;
            job.finish().await;
            streamed?;
            match status.as_ref().ok().and_then(ExitStatus::code) {
                Some(code) => code,
                None => {
                    report.line(&process::failure(status).unwrap_or_default()).await?;
                    SIGNALED
                }
            }
        }
        Err(error) => {
            report.line(&error.to_string()).await?;
            NOT_STARTED
        }
    };
    Ok(report.exit(code).await?)
}

/// Starts the command. A script's file must be kept until it has ended.
fn launch(request: &Request, session: &str) -> Result<(Job, Option<Script>), LaunchError> {
    let script = base64::decode(request.script.as_deref().unwrap_or_default());
    let script = script.map_err(|reason| LaunchError::Encoding { reason })?;
    let script = (!script.is_empty()).then(|| Script::write(&script)).transpose()?;
    let args = match (&request.args, &script) {
        (Some(args), _) if !args.is_empty() => args.clone(),
        (_, Some(script)) => script.args.clone(),
        (_, None) => shell::command(request.command.as_deref().unwrap_or_default()),
    };
    // The arguments may be secrets, and more callers can read the log than the job's key.
    tracing::info!(target: "agent", "remote command of session {session}: {:?}", process::shown(&args));
    let input = Input::Null;
    let spec = Spec { args: &args, environment: &[], input, capture: true, supervised: false };
    Ok((Job::start(spec)?, script))
}

/// Reports output until the job ends. While it is silent, an empty chunk every `heartbeat` says that it still runs.
async fn stream(
    job: &mut Job,
    report: &mut Report<'_>,
    heartbeat: Duration,
) -> Result<(), ReportError> {
    let mut output = Vec::new();
    loop {
        let mut due = Instant::now() + heartbeat;
        while output.len() < report.chunk_max() {
            match timeout_at(due, job.step(&mut output)).await {
                Ok(None) => due = due.min(Instant::now() + FLUSH_INTERVAL),
                Ok(Some(_)) => return report.output(&output).await,
                Err(_) => break,
            }
        }
        if output.is_empty() {
            report.heartbeat().await?;
        }
        report.output(&output).await?;
        output.clear();
    }
}
