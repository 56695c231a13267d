//! `debug`: an agent's state, metrics and log in one archive.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use tokio::time::{Instant, sleep_until, timeout_at};
use uwasa_agent::go::errors::os_text;
use uwasa_platform::fs::create_dir;
use uwasa_platform_runtime::files::{open, restrict};

use super::call::{Call, CommandResult};
use super::error::{CliError, Context as _, QUERYING};
use super::{say, warn};
use crate::clock;

const TARGETS: [&str; 5] = ["agent", "host", "members", "metrics", "logs"];
/// The log is cut at this size.
const LOG_BYTES_MAX: usize = 256 << 20;

#[derive(Debug, thiserror::Error)]
pub(super) enum DebugError {
    #[error("-capture cannot be {0:?}: use {targets}", targets = TARGETS.join(", "))]
    Target(String),
    #[error("-{0} must be at least 1s")]
    TooShort(&'static str),
    #[error("cannot write {path}: {}: choose another -output", os_text(error))]
    Write { path: String, error: io::Error },
}

type Files = Vec<(String, Bytes)>;

fn duration(call: &Call, name: &'static str, default: u64) -> Result<Duration, DebugError> {
    let given = call.number(name).map(|nanos| Duration::from_nanos(nanos.try_into().unwrap_or(0)));
    Some(given.unwrap_or(Duration::from_secs(default)))
        .filter(|it| it.as_secs() > 0)
        .ok_or(DebugError::TooShort(name))
}

async fn get(call: &Call, endpoint: &str) -> Result<Bytes, CliError> {
    Ok(call
        .api
        .request("GET", &format!("/v1/agent/{endpoint}"), &[], Bytes::new())
        .await
        .context(QUERYING)?
        .body)
}

async fn log(call: &Call, end: Instant) -> Result<Bytes, CliError> {
    let mut body =
        call.api.stream("/v1/agent/monitor", &[("loglevel", "debug")]).await.context(QUERYING)?;
    let mut log = Vec::new();
    while log.len() < LOG_BYTES_MAX
        && let Ok(Some(Ok(frame))) = timeout_at(end, body.frame()).await
    {
        log.extend(frame.into_data().unwrap_or_default());
    }
    Ok(log.into())
}

/// A part that fails is left out with a warning: the command is for agents that are in trouble.
async fn collect(call: &Call, targets: &[&str], length: Duration, interval: Duration) -> Files {
    let part = |name: String, result: Result<Bytes, CliError>| {
        result
            .map_err(|error| warn(&format!("{name} is left out: {error}")))
            .ok()
            .map(|bytes| (name, bytes))
    };
    let (mut files, mut next, end) = (Files::new(), Instant::now(), Instant::now() + length);
    for (target, endpoint) in [("agent", "self"), ("host", "host"), ("members", "members")] {
        if targets.contains(&target) {
            files.extend(part(format!("{target}.json"), get(call, endpoint).await));
        }
    }
    let metrics = async {
        while targets.contains(&"metrics") && next <= end {
            sleep_until(next).await;
            files.extend(part(
                format!("metrics-{}.json", clock::wall().as_secs()),
                get(call, "metrics").await,
            ));
            next += interval;
        }
    };
    let logs = async {
        if targets.contains(&"logs") {
            part("consul.log".to_owned(), log(call, end).await)
        } else {
            None
        }
    };
    let ((), logs) = tokio::join!(metrics, logs);
    files.extend(logs);
    files
}

fn pack(out: File, directory: &Path, files: &Files) -> io::Result<()> {
    let mut tar =
        tar::Builder::new(flate2::write::GzEncoder::new(out, flate2::Compression::default()));
    for (name, bytes) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(clock::wall().as_secs());
        tar.append_data(&mut header, directory.join(name), &bytes[..])?;
    }
    tar.into_inner()?.finish()?.flush()
}

pub(super) fn run(call: &Call) -> CommandResult {
    let targets = if call.has("capture") { call.list("capture") } else { TARGETS.to_vec() };
    if let Some(unknown) = targets.iter().find(|it| !TARGETS.contains(it)) {
        return Err(DebugError::Target((*unknown).to_owned()).into());
    }
    let (length, interval) = (duration(call, "duration", 120)?, duration(call, "interval", 30)?);
    let output = match call.text("output") {
        "" => format!("consul-debug-{}", clock::wall().as_secs()),
        name => name.to_owned(),
    };
    call.api.runtime.block_on(get(call, "self"))?;
    let path = if call.is("archive") { format!("{output}.tar.gz") } else { output.clone() };
    let failed = |error| DebugError::Write { path: path.clone(), error };
    let create = |path: &Path| open(File::options().write(true).create_new(true), path, 0o600);
    // The output is created first, so that a bad name does not waste the wait.
    let archive = if call.is("archive") {
        create(path.as_ref()).map(Some)
    } else {
        create_dir(path.as_ref(), 0o700)
            .and_then(|()| restrict(path.as_ref(), 0o700))
            .map(|()| None)
    };
    let archive = archive.map_err(failed)?;
    let files = call.api.runtime.block_on(collect(call, &targets, length, interval));
    let written = match archive {
        Some(file) => {
            pack(file, Path::new(Path::new(&output).file_name().unwrap_or_default()), &files)
        }
        None => files
            .iter()
            .try_for_each(|(name, bytes)| create(&Path::new(&path).join(name))?.write_all(bytes)),
    };
    written.map_err(failed)?;
    say(&format!("Saved debug archive: {path}"));
    Ok(0)
}
