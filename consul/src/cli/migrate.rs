//! `migrate check`: what of a Consul installation works here, has no effect, or blocks the move. It changes nothing.

use std::fmt::Display;
use std::path::Path;

use serde_json::Value;
use tempfile::NamedTempFile;
use uwasa_catalog::local::Item;
use uwasa_catalog::store::restore::consul::Inventory;

use super::call::{Call, CommandResult};
use super::error::{ArgumentError, CliError, Context as _, QUERYING};
use super::say;
use super::snapshot::{self, SnapshotError};
use crate::config::{self, Config, Loaded, Warning, is_cloud_join};
use crate::console::one_line;
use crate::storage::takeover;
use crate::tls;

/// Stands for a data directory that the agent gets as a flag.
const UNKNOWN_DIR: &str = "-";

#[derive(Default)]
struct Report {
    works: Vec<String>,
    no_effect: Vec<String>,
    blocks: Vec<String>,
}

impl Report {
    fn block(&mut self, why: impl Display) {
        self.blocks.push(why.to_string());
    }

    fn files(&mut self, Loaded { config, warnings }: Loaded) {
        let role = if config.server { "server" } else { "client" };
        self.works.push(format!(
            "the configuration of {role} {} in datacenter {}",
            config.node, config.datacenter
        ));
        match config.definitions() {
            Ok(found) => self.works.push(format!(
                "in the files: services ({}), node checks ({}), watches ({})",
                found.services.len(),
                found.checks.len(),
                config.watch_definitions().len()
            )),
            Err(error) if !warnings.iter().any(|it| matches!(it, Warning::Definition(_))) => {
                self.block(error)
            }
            Err(_) => {}
        }
        for warning in warnings.iter().chain(&config.notes) {
            if matches!(warning, Warning::Definition(_)) {
                self.block(warning);
            } else if matches!(
                warning,
                Warning::Ignored { .. }
                    | Warning::IgnoredInService { .. }
                    | Warning::UnknownKey(_)
                    | Warning::SkippedFile(_)
            ) {
                self.no_effect.push(warning.to_string());
            } else {
                self.works.push(format!("with a warning: {warning}"));
            }
        }
        let seeds = &config.gossip.retry_join;
        if !seeds.is_empty()
            && seeds.iter().all(|seed| is_cloud_join(seed))
            && config.gossip.start_join.is_empty()
        {
            self.block("retry_join has only cloud auto-join: add the addresses or DNS names of the servers");
        }
        if config.server && config.agent.bootstrap_expect == 0 && !config.agent.bootstrap {
            self.block("the new servers must bootstrap a cluster: set bootstrap_expect to their number, unless a flag does");
        }
        tls::Settings::read(&config).err().into_iter().for_each(|error| self.block(error));
        self.data_dir(&config);
    }

    fn data_dir(&mut self, config: &Config) {
        let dir = Path::new(&config.data_dir);
        if config.data_dir == UNKNOWN_DIR {
            return self.no_effect.push(
                "the files name no data_dir, so none was checked: pass -data-dir".to_owned(),
            );
        }
        if let Err(error) = std::fs::read_dir(dir) {
            return self
                .no_effect
                .push(format!("data_dir {} was not checked: {error}", dir.display()));
        }
        if let Some(log) = takeover::consul_log(&config.data_dir) {
            self.no_effect
                .push(format!("{} is not read: the data moves in a backup", log.display()));
        }
        match takeover::is_due(dir).then(|| takeover::read(dir)) {
            None => self.no_effect.push(format!(
                "{} has nothing to take over, or Uwasa has used it already",
                dir.display()
            )),
            Some(Err(error)) => self.block(error),
            Some(Ok(found)) => {
                let services = found
                    .records
                    .iter()
                    .filter(|(item, _)| matches!(item, Item::Service(_)))
                    .count();
                let checks = found.records.len() - services;
                self.works.push(format!("in {}: node ID, keyring, saved tokens, services ({services}), checks ({checks})", dir.display()));
                found.problems.iter().for_each(|(path, problem)| {
                    self.block(format_args!("{}: {problem}", path.display()))
                });
            }
        }
    }

    fn cluster(&mut self, call: &Call) -> Result<(), CliError> {
        let datacenters: Vec<String> =
            call.api.get("/v1/catalog/datacenters", &[]).context(QUERYING)?;
        if datacenters.len() > 1 {
            self.no_effect.push(format!(
                "the federation of {} is broken until all of them have moved",
                datacenters.join(", ")
            ));
        }
        let unwritten = |error| SnapshotError::Write {
            path: std::env::temp_dir().display().to_string(),
            error,
        };
        let file = snapshot::download(call, NamedTempFile::new, unwritten)?;
        let agent: Value = call.api.get("/v1/agent/self", &[]).context(QUERYING)?;
        let Some(Inventory { kept, left_out, .. }) = snapshot::verify(file.as_file())?.inventory
        else {
            self.works.push("the servers run Uwasa already".to_owned());
            return Ok(());
        };
        let counts: Vec<_> = kept.iter().map(|(what, count)| format!("{what} ({count})")).collect();
        let version = agent["Config"]["Version"].as_str().unwrap_or_default();
        self.works.push(format!(
            "in a backup of Consul {}: {}",
            one_line(version),
            counts.join(", ")
        ));
        for (what, count) in left_out {
            let section =
                if Inventory::is_needed(&what) { &mut self.blocks } else { &mut self.no_effect };
            section.push(format!("a restore leaves out {what} ({count})"));
        }
        Ok(())
    }
}

pub(super) fn check(call: &Call) -> CommandResult {
    let named = [call.list("config-file"), call.list("config-dir")].concat();
    let paths: Vec<String> =
        named.into_iter().map(str::to_owned).chain(call.args.clone()).collect();
    let has_cluster = call.has("http-addr")
        || std::env::var_os("CONSUL_HTTP_ADDR").is_some_and(|it| !it.is_empty());
    if paths.is_empty() && !has_cluster {
        return Err(ArgumentError::NoConfig.into());
    }
    let mut report = Report::default();
    let data_dir = Some(call.text("data-dir")).filter(|dir| !dir.is_empty()).unwrap_or(UNKNOWN_DIR);
    match (!paths.is_empty()).then(|| config::load_files(&paths, "", data_dir)) {
        Some(Ok(loaded)) => report.files(loaded),
        Some(Err(error)) => report.block(error),
        None => {}
    }
    if let Some(Err(error)) = has_cluster.then(|| report.cluster(call)) {
        report.block(format_args!("the data was not checked; that needs a running agent and, with ACLs, a management token: {error}"));
    }
    for (title, lines) in [
        ("Works", &report.works),
        ("Has no effect", &report.no_effect),
        ("Blocks the move", &report.blocks),
    ] {
        say(&format!("{title}:{}", if lines.is_empty() { " nothing" } else { "" }));
        lines
            .iter()
            .for_each(|line| say(&format!("  - {}", line.trim_end().replace('\n', "\n    "))));
    }
    Ok(u8::from(!report.blocks.is_empty()))
}
