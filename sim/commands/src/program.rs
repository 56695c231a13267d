//! What a program hands to the commands.

use crate::run::plugin::Plugin;
use crate::scenario::Library;
use crate::scenario::config_files::{ConfigFiles, Translator};

/// The parts that differ between builds. They lie above the commands, so that a change of one does not rebuild those.
#[derive(Debug)]
pub(crate) struct Program {
    /// The commit that it was built from: 40 hexadecimal digits, or `unknown`.
    pub(crate) commit: &'static str,
    pub(crate) library: &'static Library,
    /// The servers; `None`: it runs only gossip.
    pub(crate) plugin: Option<&'static dyn Plugin>,
    /// For `--config-file`; it comes with the servers.
    pub(crate) translator: Option<&'static dyn Translator>,
}

impl Program {
    /// The loader of scenarios, without any configuration file yet.
    pub(crate) const fn config_files(&self) -> ConfigFiles {
        ConfigFiles { library: self.library, translator: self.translator, sources: Vec::new() }
    }
}
