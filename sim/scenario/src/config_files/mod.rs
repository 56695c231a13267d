//! `--config-file` and `--config-dir`: the files of a `serf` or `consul` agent as `--set` changes of a scenario.
//!
//! Hashes, reports, sweeps and replay commands carry such changes already. The files describe the whole agent, so its
//! defaults replace the scenario's agent settings too. Nothing that the files name is opened, resolved or run, and no
//! secret enters a change.

pub mod account;
pub mod changes;
mod flat;
mod standalone;

use std::error::Error;
use std::fmt::Debug;
use std::path::{Path, PathBuf};

pub use account::Account;
use changes::Changes;

use super::{Library, ScenarioErrors, Spec};

/// Knows the formats of the agents. It comes with the servers, since that of `consul` needs the catalog.
pub trait Translator: Debug + Sync {
    /// Reads the named files, and those in the named directories that either agent would read.
    fn read(&self, paths: &[PathBuf]) -> Result<Vec<Source>, Box<dyn Error>>;

    /// Adds the changes that stand for the files.
    fn translate(
        &self,
        sources: &[Source],
        changes: &mut Changes,
    ) -> Result<Account, Box<dyn Error>>;
}

/// One file.
#[derive(Clone, Debug)]
pub struct Source {
    pub path: PathBuf,
    /// It was found in a directory, not named itself.
    pub is_found: bool,
    pub text: String,
}

/// The configuration files of a command, each read once; there may be none.
#[derive(Debug)]
pub struct ConfigFiles {
    pub library: &'static Library,
    /// Required as soon as there is a file.
    pub translator: Option<&'static dyn Translator>,
    pub sources: Vec<Source>,
}

/// A scenario with configuration files applied.
#[derive(Debug)]
pub struct Configured {
    pub spec: Spec,
    /// The changes that stand for the files, then those of the user.
    pub sets: Vec<String>,
    /// What became of each key; `None` without files.
    pub account: Option<Account>,
}

impl ConfigFiles {
    /// These files, followed by more files or directories that override them, in the order of the command line.
    ///
    /// # Errors
    /// One cannot be read, or a directory holds no configuration.
    pub fn and(&self, more: &[PathBuf]) -> Result<Self, Box<dyn Error>> {
        let mut sources = self.sources.clone();
        if !more.is_empty() {
            sources.extend(self.translator().read(more)?);
        }
        Ok(Self { sources, ..*self })
    }

    /// Loads a scenario, applies the files, and then the user's `sets`.
    ///
    /// # Errors
    /// The problems of the files, or else those of the changed scenario.
    pub fn load(&self, file: &Path, sets: &[String]) -> Result<Configured, ScenarioErrors> {
        self.parse(&self.library.read(file)?, file, sets)
    }

    /// [`Self::load`] for a scenario that has been read.
    ///
    /// # Errors
    /// Those of [`Self::load`].
    pub fn parse(
        &self,
        text: &str,
        file: &Path,
        sets: &[String],
    ) -> Result<Configured, ScenarioErrors> {
        let source = super::Source { text, file, sets };
        // `parse` reports a scenario that is not TOML.
        let changes = (!self.sources.is_empty()).then(|| Changes::to(text, file, sets)).flatten();
        let Some(mut changes) = changes else {
            let spec = source.parse()?;
            return Ok(Configured { spec, sets: sets.to_vec(), account: None });
        };
        let mut account = self
            .translator()
            .translate(&self.sources, &mut changes)
            .map_err(|error| ScenarioErrors { file: file.to_owned(), messages: lines(&*error) })?;
        account.replaced = changes.replaced;
        let all = [changes.sets.as_slice(), sets].concat();
        let origin = format!("{} with {}", file.display(), account.file_names());
        let spec = Spec::read(super::Source { sets: &all, ..source }).map_err(|it| {
            it.into_errors(&|at, _| (at < changes.sets.len()).then(|| origin.clone()))
        })?;
        Ok(Configured { spec, sets: all, account: Some(account) })
    }

    fn translator(&self) -> &'static dyn Translator {
        self.translator.expect("configuration files need a translator")
    }
}

/// The message line by line, without the tabs and blank lines of the agents' lists.
fn lines(error: &dyn Error) -> Vec<String> {
    let text = error.to_string();
    text.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect()
}
