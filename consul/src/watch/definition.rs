//! Parses the watch definitions of the configuration.

use serde_json::Value;
use uwasa_catalog::acl::{HIDDEN, Secret};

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
        .map(|value| {
            one(value).map_err(|error| WatchError::Definition {
                definition: without_secrets(value),
                error: Box::new(error),
            })
        })
        .collect()
}

/// A definition as errors show it.
fn without_secrets(definition: &Value) -> Value {
    let mut shown = definition.clone();
    for pointer in ["/token", "/http_handler_config/header", "/http_handler_config/0/header"] {
        shown.pointer_mut(pointer).into_iter().for_each(|secret| *secret = HIDDEN.into());
    }
    shown
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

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
