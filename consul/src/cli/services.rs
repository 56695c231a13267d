//! `services register` and `services deregister`.

use bytes::Bytes;
use serde_json::{Map, Value, json};
use uwasa_agent::go::address::split_host_port;

use super::api::{ApiError, id_path};
use super::call::{Call, CommandResult};
use super::error::CliError;
use super::{say, warn};
use crate::config::{self, ConfigError};
use crate::console::one_line;

/// Objects whose keys are the user's own.
const OWN_KEYS: [&str; 4] = ["meta", "header", "tagged_addresses", "config"];

/// Why `services register` or `services deregister` fails.
#[derive(Debug, thiserror::Error)]
pub(super) enum ServiceError {
    #[error("Service registration requires at least one argument or flags.")]
    NothingToRegister,
    #[error("Service registration requires arguments or -name, not both.")]
    FilesAndName,
    #[error("Service deregistration requires at least one argument or -id.")]
    NothingToDeregister,
    #[error("Service deregistration requires arguments or -id, not both.")]
    FilesAndId,
    #[error("-{flag} needs -name: it does not apply to services in files")]
    FlagWithoutName { flag: &'static str },
    #[error("-port cannot be {0}: use 0 to 65535")]
    Port(i64),
    #[error("-tagged-address cannot be {0:?}: use name=host:port, with a port up to 65535")]
    TaggedPort(String),
    #[error("Error: {0}")]
    Files(ConfigError),
    #[error("Error registering service \"{name}\": {error}")]
    Register { name: String, error: ApiError },
    #[error("Error deregistering service \"{id}\": {error}")]
    Deregister { id: String, error: ApiError },
}

/// Converts keys from the file style (`enable_tag_override`) to the API style (`EnableTagOverride`, in any case).
fn request(value: Value) -> Value {
    match value {
        Value::Array(values) => values.into_iter().map(request).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .map(|(key, value)| {
                let value = if OWN_KEYS.contains(&key.to_lowercase().as_str()) {
                    value
                } else {
                    request(value)
                };
                (key.replace('_', ""), value)
            })
            .collect::<Map<_, _>>()
            .into(),
        other @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_)) => other,
    }
}

/// The services of the files that the command line names.
fn services(call: &Call) -> Result<Vec<Map<String, Value>>, ServiceError> {
    let mut warnings = Vec::new();
    let found = config::services(&call.args, &mut warnings);
    warnings.iter().for_each(warn);
    found.map_err(ServiceError::Files)
}

fn text(service: &Map<String, Value>, name: &str) -> String {
    let found = service.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
    found.and_then(|(_, value)| value.as_str()).unwrap_or_default().to_owned()
}

/// `-tagged-address`. Its port may be left out.
fn tagged_addresses(call: &Call) -> Result<Map<String, Value>, CliError> {
    let mut addresses = Map::new();
    for (tag, text) in call.pairs("tagged-address")? {
        let (host, port) = split_host_port(text).unwrap_or((text, "0"));
        let port: u16 = port.parse().map_err(|_| ServiceError::TaggedPort(text.to_owned()))?;
        addresses.insert(tag.to_owned(), json!({"Address": host, "Port": port}));
    }
    Ok(addresses)
}

pub(super) fn register(call: &Call) -> CommandResult {
    let name = call.text("name");
    let definitions = match (name.is_empty(), call.args.is_empty()) {
        (true, true) => return Err(ServiceError::NothingToRegister.into()),
        (false, false) => return Err(ServiceError::FilesAndName.into()),
        (true, false) => {
            let flags = ["id", "address", "port", "tag", "meta", "kind", "tagged-address"];
            if let Some(flag) = flags.into_iter().find(|flag| call.has(flag)) {
                return Err(ServiceError::FlagWithoutName { flag }.into());
            }
            services(call)?
        }
        (false, true) => {
            let port = call.number("port").unwrap_or(0);
            if u16::try_from(port).is_err() {
                return Err(ServiceError::Port(port).into());
            }
            let meta: Map<String, Value> = call
                .pairs("meta")?
                .iter()
                .map(|(key, value)| ((*key).to_owned(), json!(value)))
                .collect();
            let service = json!({
                "name": name, "id": call.text("id"), "address": call.text("address"),
                "port": port, "tags": call.list("tag"), "meta": meta,
                "kind": call.text("kind"), "tagged_addresses": tagged_addresses(call)?,
            });
            service.as_object().into_iter().cloned().collect()
        }
    };
    for service in definitions {
        let name = text(&service, "name");
        let registered = call.api.request_blocking(
            "PUT",
            "/v1/agent/service/register",
            &[],
            request(service.into()).to_string(),
        );
        registered.map_err(|error| ServiceError::Register { name: name.clone(), error })?;
        say(&format!("Registered service: {}", one_line(&name)));
    }
    Ok(0)
}

pub(super) fn deregister(call: &Call) -> CommandResult {
    let id = call.text("id");
    let ids = match (id.is_empty(), call.args.is_empty()) {
        (true, true) => return Err(ServiceError::NothingToDeregister.into()),
        (false, false) => return Err(ServiceError::FilesAndId.into()),
        (false, true) => vec![id.to_owned()],
        (true, false) => {
            let id = |service: &Map<String, Value>| {
                let id = text(service, "id");
                if id.is_empty() { text(service, "name") } else { id }
            };
            services(call)?.iter().map(id).collect()
        }
    };
    for id in ids {
        let path = id_path("/v1/agent/service/deregister/", &id);
        let result = call.api.request_blocking("PUT", &path, &[], Bytes::new());
        result.map_err(|error| ServiceError::Deregister { id: id.clone(), error })?;
        say(&format!("Deregistered service: {}", one_line(&id)));
    }
    Ok(0)
}
