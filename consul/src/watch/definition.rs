//! Parses the watch definitions of the configuration.

use serde_json::Value;
use uwasa_agent::handlers::Script;
use uwasa_consul_core::acl::{HIDDEN, Secret};

use super::handler::Handler;
use crate::watch::keys::text;
use crate::watch::{Watch, WatchError};

/// A watch of the configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct WatchDefinition {
    pub(crate) watch: Watch,
    pub(crate) handler: Handler,
    pub(crate) datacenter: Option<String>,
    /// Empty for the agent's default token.
    pub(crate) token: Secret,
}

/// Parses the watches of a configuration.
///
/// # Errors
/// A watch is invalid.
pub(crate) fn read(all: &[Value]) -> Result<Vec<WatchDefinition>, WatchError> {
    let one = |value: &Value| {
        let mut keys = value.as_object().cloned().ok_or(WatchError::NotAnObject)?;
        let datacenter = text(&mut keys, "datacenter")?;
        let token = keys.get("token").and_then(Value::as_str).unwrap_or_default().into();
        let handler = Handler::take(&mut keys);
        // Errors in the watch itself are reported before those in its handler.
        let mut watch = Watch::new(keys)?;
        if let Some(datacenter) = &datacenter {
            watch = watch.with("dc", datacenter);
        }
        Ok(WatchDefinition { watch, handler: handler?, datacenter, token })
    };
    all.iter()
        .enumerate()
        .map(|(index, value)| {
            one(value).map_err(|error| WatchError::Definition {
                index,
                definition: without_secrets(value),
                error: Box::new(error),
            })
        })
        .collect()
}

/// A definition as errors show it.
fn without_secrets(definition: &Value) -> Value {
    let mut shown = definition.clone();
    let http = ["/http_handler_config", "/http_handler_config/0"];
    let http = http.iter().flat_map(|block| ["header", "path"].map(|key| format!("{block}/{key}")));
    for pointer in http.chain(["/token".to_owned()]) {
        shown.pointer_mut(&pointer).into_iter().for_each(|secret| *secret = HIDDEN.into());
    }
    if let Some(Value::String(line)) = shown.get_mut("handler") {
        *line = Script::new(line).to_string();
    }
    if let Some(Value::Array(args)) = shown.get_mut("args") {
        args.iter_mut().skip(1).for_each(|secret| *secret = HIDDEN.into());
    }
    shown
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_invalid_watch_is_shown_without_its_handler_s_secrets() {
        for watch in [
            json!({"type": "typo", "handler_type": "http", "http_handler_config": {"path": "https://chat/hush"}}),
            json!({"type": "typo", "handler": "TOKEN=hush notify"}),
            json!({"type": "typo", "args": ["notify", "hush"]}),
        ] {
            let error = read(&[watch]).expect_err("no such type").to_string();
            assert!(error.contains("typo") && !error.contains("hush"), "{error}");
        }
    }

    #[test]
    fn a_watch_needs_something_to_run() {
        let error = read(&[json!({"type": "nodes"})]).expect_err("nothing runs").to_string();
        assert!(
            error
                .ends_with("Must define a watch handler: args, or http_handler_config with a path"),
            "{error}"
        );
        let error =
            read(&[json!({"handler": "true"})]).expect_err("nothing is watched").to_string();
        assert!(error.ends_with("Watch type must be specified"), "{error}");
    }
}
