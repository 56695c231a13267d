//! The service and check definitions of `consul` as those of a scenario. Only names and timing are taken: targets,
//! arguments and headers may hold secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value as Json, json};
use uwasa_consul_config::consul::RawConfig;
use uwasa_consul_config::consul::definitions::{Definitions, check_timeout};
use uwasa_consul_config::consul::keys::CheckConfig;
use uwasa_consul_core::local::{CheckKind, CheckSpec};
use uwasa_core::collections::CollectTree as _;
use uwasa_sim_scenario::config_files::account::Account;
use uwasa_sim_scenario::config_files::changes::{Changes, duration};

use super::ConfigError;
use super::consul_keys::{ANSWERS, RESULTS};

/// The keys of services and checks that are simulated, or only tie the two together.
const SIMULATED: [&str; 11] = [
    "name",
    "id",
    "check_id",
    "service_id",
    "interval",
    "timeout",
    "ttl",
    "failures_before_critical",
    "failures_before_warning",
    "success_before_passing",
    "deregister_critical_service_after",
];

/// Adds `services` and `checks` to the `agent` table. `documents` are the files as they were written.
pub(super) fn translate(
    (raw, documents): (&RawConfig, &[Json]),
    agent: &mut Json,
    changes: &mut Changes,
    account: &mut Account,
) -> Result<(), ConfigError> {
    // No script is run, and a flag of the real agent may allow them.
    let config = CheckConfig { enable_local_scripts: true, ..CheckConfig::read(raw) };
    let Definitions { services, checks, conflicts } = Definitions::of(raw, &config)
        .map_err(|error| ConfigError::Definition { files: account.file_names(), error })?;
    account.notes.extend(conflicts);
    // As on an agent, the last definition of an id counts.
    let mut by_id: BTreeMap<_, _> =
        services.into_iter().map(|it| (it.service.id.clone(), it)).collect_tree();
    let checks: BTreeMap<_, _> =
        checks.into_iter().map(|it| (it.definition.id.clone(), it)).collect_tree();
    let mut of_node = Vec::new();
    for (id, check) in checks {
        match by_id.get_mut(&check.definition.service_id) {
            Some(service) => service.checks.push(check),
            None if !check.definition.service_id.is_empty() => {
                account.add(format!("check {id}"), Some("no file defines its service"));
            }
            None => {
                let timing = timing(&check, account);
                account.simulated.extend(timing.is_some().then(|| format!("check {id}")));
                of_node.extend(timing);
            }
        }
    }
    let mut by_name = BTreeMap::new();
    for (id, spec) in by_id {
        if by_name.contains_key(&spec.service.name) {
            account.add(format!("service {id}"), Some("a host has one instance of each service"));
            continue;
        }
        let checks: Vec<Json> = spec.checks.iter().filter_map(|it| timing(it, account)).collect();
        account.add(format!("service {}", spec.service.name), None);
        by_name.insert(
            spec.service.name,
            if checks.is_empty() { json!(false) } else { checks.into() },
        );
    }
    replace_checks(&by_name, changes);
    list_keys(documents, account);
    let services: Vec<Json> =
        by_name.iter().map(|(name, check)| json!({ "name": name, "check": check })).collect();
    agent["services"] = json!((!services.is_empty()).then_some(services));
    agent["checks"] = json!((!of_node.is_empty()).then_some(of_node));
    Ok(())
}

/// A check as scenarios write it; `None` for an alias, which is listed.
fn timing(spec: &CheckSpec, account: &mut Account) -> Option<Json> {
    let check = &spec.definition;
    let time =
        |nanos: i64| (nanos > 0).then(|| duration(Duration::from_nanos(nanos.unsigned_abs())));
    let count = |count: i64| (count > 0).then_some(count);
    let deregister = time(check.deregister_after);
    match check.way {
        CheckKind::Alias { .. } => {
            account.add(
                format!("check {}", check.id),
                Some("write it as the `alias` of a [[service]] block"),
            );
            None
        }
        CheckKind::Ttl => {
            Some(json!({ "ttl": time(check.ttl), "deregister_critical_service_after": deregister }))
        }
        CheckKind::Script { .. }
        | CheckKind::Http { .. }
        | CheckKind::Tcp(_)
        | CheckKind::Udp(_) => Some(json!({
            "interval": time(check.interval),
            "timeout": duration(check_timeout(check)),
            "failures_before_critical": count(check.failures_before_critical),
            "failures_before_warning": count(check.failures_before_warning),
            "success_before_passing": count(check.success_before_passing),
            "deregister_critical_service_after": deregister,
        })),
    }
}

/// A `[[service]]` block keeps its hosts, but checks that it states would override those of the files.
fn replace_checks(by_name: &BTreeMap<String, Json>, changes: &mut Changes) {
    let blocks = changes.written("service").as_array().cloned().unwrap_or_default();
    for (index, block) in blocks.iter().enumerate().filter(|(_, it)| !it["check"].is_null()) {
        if let Some(checks) = block["name"].as_str().and_then(|name| by_name.get(name)) {
            let one = checks.as_array().filter(|all| all.len() == 1).and_then(|all| all.first());
            changes.set_in_block(("service", index), "check", one.unwrap_or(checks));
        }
    }
}

/// Lists the keys that definitions set beyond [`SIMULATED`].
fn list_keys(documents: &[Json], account: &mut Account) {
    let services: Vec<&Json> = documents.iter().flat_map(|it| blocks(it, "service")).collect();
    let checks: Vec<&Json> = documents
        .iter()
        .chain(services.iter().copied())
        .flat_map(|it| blocks(it, "check"))
        .collect();
    for (kind, all, reason) in [("service", services, ANSWERS), ("check", checks, RESULTS)] {
        let keys = all.iter().filter_map(|it| it.as_object()).flat_map(|it| it.keys());
        let keys: BTreeSet<String> = keys.map(|key| key.to_ascii_lowercase()).collect_tree();
        for key in
            keys.iter().filter(|key| !SIMULATED.contains(&key.as_str()) && !is_block(key, "check"))
        {
            account.add(format!("{kind}.{key}"), Some(reason));
        }
    }
}

/// Whether a key is `name` or its plural.
fn is_block(key: &str, name: &str) -> bool {
    key.strip_suffix(['s', 'S']).unwrap_or(key).eq_ignore_ascii_case(name)
}

/// The objects under `name` and its plural.
fn blocks<'a>(parent: &'a Json, name: &'a str) -> impl Iterator<Item = &'a Json> {
    let entries = parent.as_object().into_iter().flatten();
    entries
        .filter(move |(key, _)| is_block(key, name))
        .flat_map(|(_, value)| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice))
}
