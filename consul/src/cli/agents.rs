//! Commands for one agent: `info`, `reload`, `maint`, `monitor`, `validate`.

use std::collections::BTreeMap;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use serde::Deserialize;
use serde_json::Value;

use super::api::id_path;
use super::call::{Call, CommandResult};
use super::error::{ArgumentError, CliError, Context as _, QUERYING};
use super::text::write;
use super::{say, warn};
use crate::config;
use crate::console::one_line;

pub(super) fn info(call: &Call) -> CommandResult {
    #[derive(Deserialize)]
    struct AgentSelf {
        #[serde(rename = "Stats")]
        stats: BTreeMap<String, BTreeMap<String, String>>,
    }
    let agent: AgentSelf = call.api.get("/v1/agent/self", &[]).context("Error querying agent")?;
    for (section, stats) in &agent.stats {
        say(&format!("{section}:"));
        stats.iter().for_each(|(name, value)| say(&format!("\t{name} = {value}")));
    }
    Ok(0)
}

pub(super) fn reload(call: &Call) -> CommandResult {
    call.api
        .request_blocking("PUT", "/v1/agent/reload", &[], Bytes::new())
        .context("Error reloading")?;
    say("Configuration reload triggered");
    Ok(0)
}

pub(super) fn maint(call: &Call) -> CommandResult {
    let (enable, disable, service, reason) =
        (call.is("enable"), call.is("disable"), call.text("service"), call.text("reason"));
    if enable && disable {
        return Err(ArgumentError::EnableAndDisable.into());
    }
    if !reason.is_empty() && !enable {
        return Err(ArgumentError::ReasonWithoutEnable.into());
    }
    if !service.is_empty() && !enable && !disable {
        return Err(ArgumentError::ServiceWithoutAction.into());
    }
    if !enable && !disable {
        return maintenance(call);
    }
    // `maint -enable web` must not take the whole node out.
    call.no_args()?;
    let (doing, done) = if enable { ("enabling", "enabled") } else { ("disabling", "disabled") };
    let (what, shown, endpoint) = if service.is_empty() {
        ("node", String::new(), "/v1/agent/maintenance".to_owned())
    } else {
        (
            "service",
            format!(" for \"{service}\""),
            id_path("/v1/agent/service/maintenance/", service),
        )
    };
    let params = [("enable", if enable { "true" } else { "false" }), ("reason", reason)];
    let changed = call.api.request_blocking("PUT", &endpoint, &params, Bytes::new());
    changed.map_err(|error| CliError::Maintenance { action: doing, subject: what, error })?;
    let title = if service.is_empty() { "Node" } else { "Service" };
    say(&format!("{title} maintenance is now {done}{shown}"));
    Ok(0)
}

/// Lists the node and services that are in maintenance mode.
fn maintenance(call: &Call) -> CommandResult {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Check {
        node: String,
        #[serde(rename = "CheckID")]
        check_id: String,
        #[serde(rename = "ServiceID", default)]
        service_id: String,
        #[serde(default)]
        notes: String,
    }

    let _: Value = call.api.get("/v1/agent/self", &[]).context(QUERYING)?;
    let checks: BTreeMap<String, Check> =
        call.api.get("/v1/agent/checks", &[]).context(QUERYING)?;
    for check in checks.values() {
        let [node, service, notes] =
            [&check.node, &check.service_id, &check.notes].map(|text| one_line(text));
        if check.check_id == "_node_maintenance" {
            say(&format!("Node:\n  Name:   {node}\n  Reason: {notes}\n"));
        } else if check.check_id.starts_with("_service_maintenance:") {
            say(&format!("Service:\n  ID:     {service}\n  Reason: {notes}\n"));
        }
    }
    Ok(0)
}

pub(super) fn monitor(call: &Call) -> CommandResult {
    let mut params = vec![("loglevel", call.text("log-level"))];
    if call.is("log-json") {
        params.push(("logjson", ""));
    }
    call.api.runtime.block_on(async {
        let body = call.api.stream("/v1/agent/monitor", &params).await;
        let mut body = body.context("Error starting monitor")?;
        let mut interrupt = Box::pin(tokio::signal::ctrl_c());
        loop {
            let frame = tokio::select! {
                _ = &mut interrupt => return Ok(0),
                frame = body.frame() => frame,
            };
            match frame {
                Some(Ok(frame)) => write(frame.data_ref().unwrap_or(&Bytes::new())),
                Some(Err(_)) | None => {
                    say("\nRemote side ended the monitor! This usually means that the\nremote side has exited or crashed.");
                    return Ok(1);
                }
            }
        }
    })
}

pub(super) fn validate(call: &Call) -> CommandResult {
    if call.args.is_empty() {
        return Err(ArgumentError::NoConfig.into());
    }
    let format = call.text("config-format");
    config::check_format(format).map_err(CliError::ConfigFormat)?;
    let loaded = config::load_files(&call.args, format, "").map_err(CliError::Validation)?;
    let keyring = crate::gossip::keyring_warning(&loaded.config);
    loaded.warnings.iter().chain(&loaded.config.notes).chain(&keyring).for_each(warn);
    if !call.is("quiet") {
        say("Configuration is valid!");
    }
    Ok(0)
}
