//! The configuration files of real agents. They get each setting in which the scenario differs from the agent's defaults.

mod consul;
mod serf;

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use uwasa_core::config::{Options, StateRules};
use uwasa_core::keyring::Keyring;
use uwasa_sim_scenario::{Nanos, NodeIndex, Scenario};

use crate::program::Program;

pub(crate) use consul::SERVICE_PORT;
pub(crate) use serf::{KEYRING, SNAPSHOT};

/// The settings of a host, by the names that scenarios have for them.
type Named = BTreeMap<String, Value>;

/// The configuration of a host's agent. Each setting that its program lacks adds a problem.
pub(crate) fn of_host(
    scenario: &Scenario,
    host: NodeIndex,
    program: &Program,
    preset: &str,
    problems: &mut Vec<String>,
) -> Value {
    let (file, lacking) = match scenario.servers() {
        Some(servers) => consul::of_host(scenario, servers, host, program),
        None => serf::of_host(scenario, host, program, preset),
    };
    for key in lacking {
        let text = format!(
            "{key}: {} has no setting for this: remove it, or run without --real",
            program.name
        );
        if !problems.contains(&text) {
            problems.push(text);
        }
    }
    file
}

/// A duration as Go writes it.
pub(crate) fn duration(time: Nanos) -> Value {
    uwasa_core::duration::format(i64::try_from(time).unwrap_or(i64::MAX)).into()
}

/// The keys in base64, the primary one first.
pub(crate) fn keys(keyring: &Keyring) -> Vec<String> {
    let others = keyring.keys().iter().filter(|it| Some(*it) != keyring.primary());
    keyring.primary().into_iter().chain(others).map(|it| STANDARD.encode(it.as_bytes())).collect()
}

fn named(value: Value, prefix: &str) -> Named {
    let Value::Object(fields) = value else { return Named::new() };
    let flat = fields.into_iter().flat_map(|(key, value)| {
        match value["secs"].as_u64().zip(value["nanos"].as_u64()) {
            Some((seconds, nanos)) => Named::from([(
                key,
                duration(seconds.saturating_mul(1_000_000_000).saturating_add(nanos)),
            )]),
            None if key == "lifeguard" => named(value, "lifeguard."),
            None => Named::from([(format!("{prefix}{key}"), value)]),
        }
    });
    flat.collect()
}

/// The gossip settings and rules of a host that the scenario has changed. `own` are the agent's defaults, which differ from `preset`
/// in a few settings, such as coalescing. The scenario may have either value.
fn changes(
    scenario: &Scenario,
    host: NodeIndex,
    program: &Program,
    [preset, own]: [&Options; 2],
) -> Named {
    let of_options =
        |it: &Options| named(json!(Options { keyring: Keyring::default(), ..it.clone() }), "");
    let (mut changed, preset, own) =
        (of_options(&scenario.config), of_options(preset), of_options(own));
    changed.retain(|key, value| {
        key != "trace" && key != "snapshot" && preset[key] != *value && own[key] != *value
    });
    let rules = scenario.config.rules_of(scenario.node_name(host));
    // A program that is not Uwasa's has Serf's rules, and needs no switches for them.
    if program.is_uwasa || rules != StateRules::serf() {
        let usual = named(json!(StateRules::default()), "");
        changed.extend(
            named(json!(rules), "").into_iter().filter(|(key, value)| usual[key] != *value),
        );
    }
    changed
}
