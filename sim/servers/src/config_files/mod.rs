//! Translates the configuration files of a `serf` or `consul` agent into changes of a scenario.

mod consul;
mod consul_keys;
mod error;
mod gossip;
mod serf;
mod services;
mod sources;
#[cfg(test)]
mod tests;

use std::error::Error;
use std::path::PathBuf;

use error::ConfigError;
use sources::Agent;
use uwasa_sim_scenario::config_files::changes::Changes;
use uwasa_sim_scenario::config_files::{Account, Source, Translator};

/// Reads the files as the agents do.
#[derive(Debug)]
pub struct AgentFiles;

impl Translator for AgentFiles {
    fn read(&self, paths: &[PathBuf]) -> Result<Vec<Source>, Box<dyn Error>> {
        Ok(sources::read(paths)?)
    }

    fn translate(
        &self,
        sources: &[Source],
        changes: &mut Changes,
    ) -> Result<Account, Box<dyn Error>> {
        Ok(translate(sources, changes)?)
    }
}

fn translate(sources: &[Source], changes: &mut Changes) -> Result<Account, ConfigError> {
    match sources::agent(sources)? {
        Some((Agent::Serf, sign)) if changes.has_servers() => {
            Err(ConfigError::SerfWithServers { sign })
        }
        Some((Agent::Consul, _)) => consul::translate(sources, changes),
        None if changes.has_servers() => consul::translate(sources, changes),
        Some((Agent::Serf, _)) | None => serf::translate(sources, changes),
    }
}
