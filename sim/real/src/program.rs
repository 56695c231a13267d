//! A program that `--real` names, and what its `version` command says about it.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use crate::sandbox::{Signal, signal_group, spawn_group};
use uwasa_sim_scenario::short;

use crate::error::Error;

const VERSION_TIMEOUT: Duration = Duration::from_secs(30);
const VERSION_BYTES_MAX: u64 = 4_096;

#[derive(Clone, Debug)]
pub(crate) struct Program {
    /// As the user wrote it.
    pub(crate) name: String,
    /// It is valid in any working directory.
    pub(crate) path: PathBuf,
    pub(crate) version: String,
    /// Only Uwasa's programs have Uwasa's rules and settings.
    pub(crate) is_uwasa: bool,
    pub(crate) is_consul: bool,
}

impl Program {
    pub(crate) fn identify(path: &Path) -> Result<Self, Error> {
        let name = path.display().to_string();
        let is_bare = path.components().count() == 1;
        let failed = |error: io::Error| {
            let reason = if is_bare && error.kind() == io::ErrorKind::NotFound {
                format!(
                    "it is not in PATH, where a name without a slash is looked up (./{name} names a file)"
                )
            } else {
                error.to_string()
            };
            Error::Program { name: name.clone(), reason }
        };
        let path =
            if is_bare { path.to_owned() } else { std::path::absolute(path).map_err(failed)? };
        let mut text = version_text(&path, false).map_err(failed)?;
        if !text.starts_with("Consul") {
            text = version_text(&path, true).unwrap_or(text);
        }
        Ok(Self::described(name, path, &text))
    }

    pub(crate) fn described(name: String, path: PathBuf, text: &str) -> Self {
        let own = text.lines().find(|line| line.starts_with("Uwasa v"));
        let line = own.or(text.lines().next()).unwrap_or_default();
        let version = short(line.split([',', '(']).next().unwrap_or_default().trim(), 40);
        Self { name, path, version, is_uwasa: own.is_some(), is_consul: text.starts_with("Consul") }
    }
}

fn version_text(path: &Path, is_verbose: bool) -> io::Result<String> {
    let mut command = Command::new(path);
    // In a pipe, Uwasa's `serf` names itself only with this flag. HashiCorp's programs ignore it or refuse it.
    command.arg("version").args(is_verbose.then_some("-verbose"));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = spawn_group(&mut command)?;
    let (group, (sender, result)) = (child.id(), mpsc::channel());
    std::thread::Builder::new().spawn(move || {
        let mut bytes = Vec::new();
        let read = child.stdout.take().map(|it| it.take(VERSION_BYTES_MAX).read_to_end(&mut bytes));
        let _too_late =
            sender.send(read.transpose().and_then(|_| child.wait()).map(|it| (it, bytes)));
    })?;
    let Ok(result) = result.recv_timeout(VERSION_TIMEOUT) else {
        signal_group(group, Signal::Kill);
        return Err(io::Error::other("its command `version` does not end"));
    };
    match result? {
        (status, bytes) if status.success() => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        (status, _) => Err(io::Error::other(format!("its command `version` fails ({status})"))),
    }
}
