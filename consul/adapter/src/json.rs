//! Results that the HTTP API shows nearly as a server sends them.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rmpv::Value;
use serde_json::Value as Json;
use uwasa_consul_core::acl::format_time;
use uwasa_consul_core::store::restore::consul::object::{Object, map};
use uwasa_consul_core::store::restore::consul::to_json;
use uwasa_core::duration;

/// Fields that are left out while they are unset.
const OPTIONAL: [&str; 11] = [
    "Policies",
    "Roles",
    "ServiceIdentities",
    "NodeIdentities",
    "TemplatedPolicies",
    "TemplateID",
    "TemplateVariables",
    "AuthMethod",
    "ExpirationTime",
    "Legacy",
    "Datacenters",
];
const INTERNAL: [&str; 3] = ["Syntax", "Type", "ExpirationTTL"];
const SERF_STATUSES: [&str; 5] = ["none", "alive", "leaving", "left", "failed"];

pub(crate) fn is_unset(value: &Value) -> bool {
    matches!(value, Value::Nil | Value::Boolean(false))
        || value.as_slice().is_some_and(<[u8]>::is_empty)
        || value.as_array().is_some_and(Vec::is_empty)
}

/// A list, which a server sends as nil if it is empty.
pub(crate) fn list(value: Json) -> Vec<Json> {
    if let Json::Array(items) = value { items } else { Vec::new() }
}

/// ACL objects and operator reports. They have no maps with users' keys, so the name of a field tells its type.
pub(crate) fn typed(value: &Value) -> Json {
    match value {
        Value::Array(items) => items.iter().map(typed).collect(),
        Value::Map(fields) => {
            let is_token = fields.iter().any(|(name, _)| name.as_slice() == Some(b"AccessorID"));
            let shown = fields.iter().filter_map(|(name, value)| {
                let name = std::str::from_utf8(name.as_slice()?).ok()?;
                let is_optional = OPTIONAL.contains(&name) || is_token && name == "Rules";
                let is_hidden = INTERNAL.contains(&name) || is_optional && is_unset(value);
                (!is_hidden).then(|| (name, field(name, value).unwrap_or_else(|| typed(value))))
            });
            shown.collect()
        }
        scalar => to_json(scalar),
    }
}

fn field(name: &str, value: &Value) -> Option<Json> {
    Some(Json::String(match name {
        "Hash" => BASE64_STANDARD.encode(value.as_slice()?),
        "CreateTime" | "ExpirationTime" | "LastSuccess" | "LastError" | "StableSince" => {
            let time = Object::read(&map([("Time", value.clone())]), |it| it.time("Time")).ok()?;
            time.map_or_else(|| "0001-01-01T00:00:00Z".to_owned(), format_time)
        }
        "LastContact" | "LastContactThreshold" | "ServerStabilizationTime" => {
            duration::format(value.as_i64()?)
        }
        "SerfStatus" => (*SERF_STATUSES.get(usize::try_from(value.as_u64()?).ok()?)?).to_owned(),
        _ => return None,
    }))
}
