//! `migrate check`: what of a Consul installation works here, has no effect, or blocks the move. It changes nothing.

mod logins;
mod reach;
mod trial;

use std::fmt::Display;
use std::path::Path;

use serde_json::Value;
use tempfile::NamedTempFile;
use uwasa_consul_core::acl::DefaultPolicy;
use uwasa_consul_core::local::Item;
use uwasa_consul_core::store::restore::consul::Inventory;

use super::call::{Call, CommandResult};
use super::error::{ArgumentError, CliError, Context as _, QUERYING};
use super::say;
use super::snapshot::{self, SnapshotError};
use crate::config::{self, Config, Loaded, Warning};
use crate::console::one_line;
use crate::http_client::Proxy;
use crate::storage::takeover;
use crate::tls;
use trial::ALIVE;

/// Stands for a data directory that the agent gets as a flag.
const UNKNOWN_DIR: &str = "-";

#[derive(Default)]
struct Report {
    works: Vec<String>,
    no_effect: Vec<String>,
    blocks: Vec<String>,
    /// The primary datacenter, if this is a secondary one with ACLs.
    primary: Option<String>,
}

impl Report {
    fn block(&mut self, why: impl Display) {
        self.blocks.push(why.to_string());
    }

    fn files(&mut self, Loaded { config, warnings }: &Loaded) {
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
            if matches!(
                warning,
                Warning::Definition(_) | Warning::IgnoredInService { key: "connect" | "proxy", .. }
            ) {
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
        if config.server && config.agent.bootstrap_expect == 0 && !config.agent.bootstrap {
            self.block("the new servers must bootstrap a cluster: set bootstrap_expect to their number, unless a flag does");
        }
        tls::Settings::read(config).err().into_iter().for_each(|error| self.block(error));
        if !config.gossip.start_join.is_empty() || !config.gossip.start_join_wan.is_empty() {
            self.works.push("with a warning: the agent exits if no address of start_join or start_join_wan answers: use retry_join and retry_join_wan".to_owned());
        }
        self.note_primary(config.has_acls(), &config.datacenter, &config.acl.settings.primary);
        if !config.server {
            self.client(config);
        }
        self.data_dir(config);
    }

    /// Applications may register checks at any time, so this does not depend on the checks in the files.
    fn proxy(&mut self) {
        let variables = Proxy::variables();
        if !variables.is_empty() {
            self.works.push(format!(
                "with a warning: the environment has {}. Consul's HTTP checks use that proxy, but Uwasa's connect directly: replace a check that needs the proxy with a script check",
                variables.join(", ")
            ));
        }
    }

    /// What changes for the callers of a client when its servers move.
    fn client(&mut self, config: &Config) {
        if config.has_acls() && config.acl.settings.default_policy == DefaultPolicy::Allow {
            self.works.push("with a warning: this client has ACLs, but acl.default_policy is unset or \"allow\". If the servers have \"deny\", it follows them once they have moved, and refuses calls to /v1/agent/ without a token: give those callers a token, or set acl.tokens.default".to_owned());
        }
        if config.auto_encrypt.tls && config.ports.https > 0 {
            self.works.push("with a warning: the CA of auto_encrypt changes when the servers move: callers of this HTTPS port that trust it must fetch the new one from /v1/agent/connect/ca/roots".to_owned());
        }
    }

    fn note_primary(&mut self, has_acls: bool, own: &str, primary: &str) {
        if has_acls && !primary.is_empty() && !primary.eq_ignore_ascii_case(own) {
            self.primary = Some(primary.to_lowercase());
        }
    }

    /// A new secondary knows no token until it reaches its primary. `wan` has the members of the WAN pool, if they are known.
    fn order(&mut self, wan: &[Value]) {
        let Some(primary) = self.primary.take() else { return };
        let runs_consul = |member: &Value| trial::consul_server(member).is_some();
        let servers: Vec<_> =
            wan.iter().filter(|it| it["Tags"]["dc"] == primary && it["Status"] == ALIVE).collect();
        let finding = if servers.is_empty() {
            "If it has moved, confirm that with the -http-addr of a server here that sees it in the WAN pool"
        } else if servers.into_iter().any(runs_consul) {
            "It still runs Consul"
        } else {
            return self.works.push(format!("the primary datacenter {primary} runs Uwasa already"));
        };
        self.block(format_args!(
            "this is a secondary datacenter with ACLs: move the primary datacenter {primary} first, or no token works here and the restore gets 403. {finding}"
        ));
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
        if config.server && dir.join("server_metadata.json").exists() {
            self.works.push("with a warning: on the way back, Consul refuses to start once it has not run for server_rejoin_age_max (default 168h): raise that key first".to_owned());
        }
        // A flag that the files do not show may make this agent a server.
        let is_due = match takeover::is_due(dir, true) {
            Ok(is_due) => is_due,
            Err(error) => return self.block(error),
        };
        match is_due.then(|| takeover::read(dir)) {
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
        let agent: Value = call.api.get("/v1/agent/self", &[]).context(QUERYING)?;
        let config = &agent["DebugConfig"];
        let text = |field: &str| config[field].as_str().unwrap_or_default();
        self.note_primary(
            config["ACLsEnabled"] == true,
            call.api.datacenter().unwrap_or(text("Datacenter")),
            text("PrimaryDatacenter"),
        );
        let unwritten = |error| SnapshotError::Write {
            path: std::env::temp_dir().display().to_string(),
            error,
        };
        let file = snapshot::download(call, NamedTempFile::new, unwritten)?;
        let Some(inventory) = snapshot::verify(file.as_file())?.inventory else {
            self.works.push("the servers run Uwasa already".to_owned());
            return Ok(());
        };
        let counts: Vec<_> =
            inventory.kept.iter().map(|(what, count)| format!("{what} ({count})")).collect();
        let version = agent["Config"]["Version"].as_str().unwrap_or_default();
        self.works.push(format!(
            "in a backup of Consul {}: {}",
            one_line(version),
            counts.join(", ")
        ));
        self.works.extend(inventory.respelled_policies().iter().map(|name| {
            format!("with a warning: policy {name} has empty levels or capitals. Consul ignores some levels in capitals; here all apply")
        }));
        for (what, count) in &inventory.left_out {
            let section =
                if Inventory::is_needed(what) { &mut self.blocks } else { &mut self.no_effect };
            let names = inventory.names(what).join("\n");
            section.push(format!("a restore leaves out {what} ({count})\n{names}"));
        }
        // A token that cannot read the service gets an empty list, and the warning is not worth failing the check for.
        let daemons = call.api.get::<Vec<Value>>("/v1/catalog/service/consul-snapshot", &[]);
        if daemons.is_ok_and(|it| !it.is_empty()) {
            self.works.push("with a warning: Uwasa's snapshot agent has no cloud storage: upload with -copy-command".to_owned());
        }
        let saved = inventory.kept.iter().find(|(what, _)| **what == "ACL auth methods");
        if let Some((_, saved)) = saved {
            self.auth_methods(call, usize::try_from(*saved).unwrap_or(usize::MAX))?;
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
        Some(Ok(loaded)) => {
            report.files(&loaded);
            call.api.runtime.block_on(report.reach(&loaded.config));
            if has_cluster {
                report.try_servers(call, &loaded.config);
            } else if !loaded.config.server {
                report
                    .no_effect
                    .push("no call to the servers was tried: pass -http-addr".to_owned());
            }
        }
        Some(Err(error)) => report.block(error),
        None => {}
    }
    if let Some(Err(error)) = has_cluster.then(|| report.cluster(call)) {
        report.block(format_args!("the data was not checked; that needs a running agent and, with ACLs, a management token: {error}"));
    }
    report.proxy();
    // A client has no WAN pool, and an agent that cannot be reached is reported above.
    let wan: Option<Vec<Value>> =
        has_cluster.then(|| call.api.get("/v1/agent/members", &[("wan", "1")]).ok()).flatten();
    report.order(&wan.unwrap_or_default());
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_secondary_with_acls_is_blocked_until_its_primary_runs_uwasa() {
        let uwasa = json!({"Status": 1, "Tags": {"role": "consul", "dc": "dc1"}});
        let consul = json!({"Status": 1, "Tags": {"role": "consul", "dc": "dc1", "acls": "1"}});
        for (has_acls, own, wan, blocks) in [
            (true, "dc2", vec![], 1),
            (true, "dc2", vec![uwasa.clone(), consul], 1),
            (true, "dc2", vec![uwasa], 0),
            (true, "dc1", vec![], 0),
            (false, "dc2", vec![], 0),
        ] {
            let mut report = Report::default();
            report.note_primary(has_acls, own, "dc1");
            report.order(&wan);
            assert_eq!(report.blocks.len(), blocks, "{own}: {wan:?}");
        }
    }
}
