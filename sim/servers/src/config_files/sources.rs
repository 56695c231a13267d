//! The files that the flags name, and which agent they are for.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use uwasa_consul_config::consul::file::format_of;
use uwasa_consul_config::consul::{DEFINITION_KEYS, keys::KEYS};
use uwasa_consul_config::files::{self, Select, Unread};
use uwasa_consul_config::serf;
use uwasa_sim_base::input;
use uwasa_sim_scenario::config_files::Source;

use super::ConfigError;

/// Reads the named files, and those in the named directories that either agent would read.
pub(super) fn read(paths: &[PathBuf]) -> Result<Vec<Source>, ConfigError> {
    let either = Select::Matching(|path| {
        format_of(path).is_some() || path.file_name().is_some_and(serf::is_config_file)
    });
    let mut sources = Vec::new();
    for named in paths {
        if named.extension().is_some_and(|extension| extension == "toml") && !named.is_dir() {
            return Err(ConfigError::Toml(named.clone()));
        }
        let before = sources.len();
        let read = |path: &Path| input::text_within(path, files::BYTES_MAX);
        for files::Source { path, is_found, text } in files::load(&[named], either, read) {
            match text {
                Ok(text) => sources.push(Source { path, is_found, text }),
                Err(Unread::Skipped) => {}
                Err(Unread::Open(error) | Unread::List(error)) => {
                    return Err(ConfigError::Read { path, error: error.into() });
                }
                Err(Unread::Read(error)) => return Err(ConfigError::Read { path, error }),
            }
        }
        if sources.len() == before {
            return Err(ConfigError::EmptyDirectory(named.clone()));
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
