//! The files that the flags name, and which agent they are for.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use uwasa_config::consul::file::format_of;
use uwasa_config::consul::{DEFINITION_KEYS, keys::KEYS};
use uwasa_config::{serf, text};
use uwasa_core::collections::Order as _;

use super::ConfigError;
use crate::base::input::{self, InputError};

/// The agents' limit for one file.
const BYTES_MAX: u64 = 16 << 20;

/// The value of one flag. Like the agents, both flags take a file or a directory.
#[derive(Clone, Debug)]
pub(crate) struct ConfigPath {
    pub(crate) path: PathBuf,
    /// It was given with `--config-dir`.
    pub(crate) is_dir_flag: bool,
}

/// One file.
#[derive(Clone, Debug)]
pub(super) struct Source {
    pub(super) path: PathBuf,
    /// Its flag was `--config-dir`.
    pub(super) is_dir_flag: bool,
    /// It was found in a directory, not named itself.
    pub(super) is_found: bool,
    pub(super) text: String,
}

/// Reads the named files, and those in the named directories that either agent would read.
pub(super) fn read(paths: &[ConfigPath]) -> Result<Vec<Source>, ConfigError> {
    let mut sources = Vec::new();
    for ConfigPath { path, is_dir_flag } in paths {
        let is_found = path.is_dir();
        for path in if is_found { files_in(path)? } else { vec![path.clone()] } {
            if path.extension().is_some_and(|extension| extension == "toml") {
                return Err(ConfigError::Toml(path));
            }
            let bytes = input::bytes(&path, BYTES_MAX)
                .map_err(|error| ConfigError::Read { path: path.clone(), error })?;
            let text = text::decode(bytes)
                .map_err(|reason| ConfigError::Encoding { path: path.clone(), reason })?;
            sources.push(Source { path, is_dir_flag: *is_dir_flag, is_found, text });
        }
    }
    let own = own_files(&sources);
    sources.retain(|it| !it.is_found || it.path.file_name().is_none_or(|name| !own.contains(name)));
    Ok(sources)
}

/// The names of the tags file, keyring and snapshot of `serf`, which may lie in its configuration directory. The name
/// alone counts, because the paths are those of another machine.
fn own_files(sources: &[Source]) -> BTreeSet<OsString> {
    let mut names = BTreeSet::new();
    for source in sources {
        let Ok(config) = serf::decode(&source.text) else { continue };
        let paths = [&config.tags_file, &config.keyring_file, &config.snapshot_path];
        let named = paths.into_iter().filter_map(|path| Path::new(path).file_name());
        names.extend(
            named.filter(|name| Some(*name) != source.path.file_name()).map(OsString::from),
        );
    }
    names
}

fn files_in(directory: &Path) -> Result<Vec<PathBuf>, ConfigError> {
    let failed =
        |error| ConfigError::Read { path: directory.into(), error: InputError::System(error) };
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let path = entry.path();
        let is_config = format_of(&path).is_some() || serf::is_config_file(&entry.file_name());
        if is_config && !path.is_dir() {
            files.push(path);
        }
    }
    if files.is_empty() {
        return Err(ConfigError::EmptyDirectory(directory.into()));
    }
    files.order();
    Ok(files)
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Agent {
    Serf,
    Consul,
}

impl Agent {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Serf => "serf",
            Self::Consul => "consul",
        }
    }
}

/// What shows that a file is for one agent.
#[derive(Debug)]
pub(crate) struct Sign {
    path: PathBuf,
    agent: Agent,
    /// A key that only this agent has; `None`: the file is HCL.
    key: Option<&'static str>,
}

impl fmt::Display for Sign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is for {}", self.path.display(), self.agent.name())?;
        match self.key {
            Some(key) => write!(f, " (it sets {key})"),
            None => f.write_str(" (it is HCL)"),
        }
    }
}

/// The agent that the files are for; `None` if they do not show it.
pub(super) fn agent(sources: &[Source]) -> Result<Option<(Agent, Sign)>, ConfigError> {
    let (serf, consul): (Vec<_>, Vec<_>) =
        sources.iter().filter_map(sign).partition(|sign| sign.agent == Agent::Serf);
    match (serf.into_iter().next(), consul.into_iter().next()) {
        (Some(serf), Some(consul)) => Err(ConfigError::TwoAgents { serf, consul }),
        (serf, consul) => Ok(serf.or(consul).map(|sign| (sign.agent, sign))),
    }
}

/// The majority of the keys decides, so that one key of the other agent is reported as unknown.
fn sign(source: &Source) -> Option<Sign> {
    let found = |agent, key| Some(Sign { path: source.path.clone(), agent, key });
    if format_of(&source.path) == Some("hcl") {
        return found(Agent::Consul, None);
    }
    let (mut serf, mut consul) = (Vec::new(), Vec::new());
    for name in serf::json::first_value(&source.text).ok()?.as_object()?.keys() {
        match (serf::key(name), consul_key(name)) {
            (Some(key), None) => serf.push(key),
            (None, Some(key)) => consul.push(key),
            _ => {}
        }
    }
    match serf.len().cmp(&consul.len()) {
        std::cmp::Ordering::Greater => found(Agent::Serf, serf.first().copied()),
        std::cmp::Ordering::Less => found(Agent::Consul, consul.first().copied()),
        std::cmp::Ordering::Equal => None,
    }
}

fn consul_key(name: &str) -> Option<&'static str> {
    let top_level = KEYS.iter().filter_map(|(key, ..)| key.split('.').next());
    top_level.chain(DEFINITION_KEYS).find(|key| key.eq_ignore_ascii_case(name))
}
