//! What a program hands to the commands.

use uwasa_sim_engine::run::plugin::Plugin;
use uwasa_sim_engine::run::real::RealRunner;
use uwasa_sim_scenario::Library;
use uwasa_sim_scenario::config_files::{ConfigFiles, Translator};

/// The parts that differ between builds. They lie above the commands, so that a change of one does not rebuild those.
#[derive(Debug)]
pub struct Program {
    /// The commit that it was built from: 40 hexadecimal digits, or `unknown`.
    pub commit: &'static str,
    pub library: &'static Library,
    /// The servers; `None`: it runs only gossip.
    pub plugin: Option<&'static dyn Plugin>,
    /// The servers with the model of gossip, for the swarm, capsules and `--model`; it comes with the lab.
    pub with_model: Option<&'static dyn Plugin>,
    /// For `--config-file`; it comes with the servers.
    pub translator: Option<&'static dyn Translator>,
    /// For `--real`; it comes with the servers.
    pub real: Option<&'static dyn RealRunner>,
}

impl Program {
    /// The plugin of a command that has the flag `--model`.
    pub(crate) const fn plugin_for(&self, wants_model: bool) -> Option<&'static dyn Plugin> {
        if wants_model { self.with_model } else { self.plugin }
    }

    /// The loader of scenarios, without any configuration file yet.
    pub const fn config_files(&self) -> ConfigFiles {
        ConfigFiles { library: self.library, translator: self.translator, sources: Vec::new() }
    }
}
