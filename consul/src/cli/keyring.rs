//! `keygen` and `keyring`.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;
use uwasa_agent::go::base64;

use super::api::parse;
use super::call::{Call, CommandResult};
use super::error::{ArgumentError, Context as _, UsageError};
use super::say;
use crate::rng;

const PATH: &str = "/v1/operator/keyring";

pub(super) fn generate(_: &Call) -> CommandResult {
    say(&base64::encode(&rng::bytes::<32>()));
    Ok(0)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Keyring {
    #[serde(rename = "WAN")]
    wan: bool,
    datacenter: String,
    keys: BTreeMap<String, u32>,
    #[serde(default)]
    primary_keys: BTreeMap<String, u32>,
    num_nodes: u32,
}

pub(super) fn run(call: &Call) -> CommandResult {
    let given = ["install", "use", "remove"].into_iter().filter(|name| !call.text(name).is_empty());
    let listed = ["list", "list-primary"].into_iter().filter(|name| call.is(name));
    let actions: Vec<&str> = given.chain(listed).collect();
    let action = match actions.as_slice() {
        [] => return Err(UsageError::NoKeyringAction.into()),
        [action] => *action,
        _ => return Err(ArgumentError::SeveralKeyringActions.into()),
    };
    let factor = call.number("relay-factor").unwrap_or(0);
    if !(0..=5).contains(&factor) {
        return Err(ArgumentError::RelayFactor.into());
    }
    let factor = factor.to_string();
    let mut params = Vec::from_iter((factor != "0").then_some(("relay-factor", factor.as_str())));
    if call.is("local-only") {
        if !action.starts_with("list") {
            return Err(ArgumentError::LocalOnly.into());
        }
        params.push(("local-only", "true"));
    }
    let (text, method) = match action {
        "list" => ("Gathering installed encryption keys", "GET"),
        "list-primary" => ("Gathering installed primary encryption keys", "GET"),
        "install" => ("Installing new gossip encryption key", "POST"),
        "use" => ("Changing primary gossip encryption key", "PUT"),
        _ => ("Removing gossip encryption key", "DELETE"),
    };
    say(&format!("==> {text}..."));
    let body =
        if method == "GET" { String::new() } else { json!({"Key": call.text(action)}).to_string() };
    let response = call.api.request_blocking(method, PATH, &params, body).context("error")?;
    if method != "GET" {
        return Ok(0);
    }
    let keyrings: Vec<Keyring> = parse(PATH, &response).context("error")?;
    for keyring in keyrings {
        say(&if keyring.wan {
            "\nWAN:".to_owned()
        } else {
            format!("\n{} (LAN):", keyring.datacenter)
        });
        let keys = if action == "list" { &keyring.keys } else { &keyring.primary_keys };
        keys.iter()
            .for_each(|(key, count)| say(&format!("  {key} [{count}/{}]", keyring.num_nodes)));
    }
    Ok(0)
}
