//! `Kind`, `Proxy` and `Connect.Native` in Consul's state, in both directions.

use rmpv::Value;
use serde_json::Value as Json;

use super::object::{Object, map};
use crate::entry::Mesh;
use crate::proxy::Normalizer;

pub(super) fn read(service: Object<'_>) -> Option<Box<Mesh>> {
    let proxy = service.field("Proxy", |it| Some(to_json(it)));
    let proxy = proxy.and_then(|it| Normalizer::known_fields().run(it));
    Mesh::new(&service.text("Kind"), proxy, service.object_or_empty("Connect").is("Native"))
}

/// The fields to add to a service, and whether some of its proxy are left out.
pub(super) fn write(mesh: &Mesh) -> ([(&'static str, Value); 3], bool) {
    let proxy = mesh.proxy();
    let known = proxy.clone().and_then(|it| Normalizer::known_fields().run(it.into()));
    let is_partial = known != proxy;
    let fields = [
        ("Kind", (*mesh.kind).into()),
        ("Proxy", from_json(&known.unwrap_or_default().into())),
        ("Connect", map([("Native", mesh.is_native.into())])),
    ];
    (fields, is_partial)
}

/// A value as JSON. Bytes become text.
pub fn to_json(value: &Value) -> Json {
    let text =
        |value: &Value| String::from_utf8_lossy(value.as_slice().unwrap_or_default()).into_owned();
    match value {
        Value::Nil | Value::Ext(..) => Json::Null,
        Value::Boolean(value) => (*value).into(),
        Value::Integer(number) => {
            number.as_i64().map_or_else(|| number.as_u64().into(), Json::from)
        }
        // Consul holds every number of `Config` as a float, and shows a whole one without a fraction.
        Value::F32(_) | Value::F64(_) => {
            let number = value.as_f64().into();
            crate::fields::whole(&number).map_or(number, Json::from)
        }
        Value::String(_) | Value::Binary(_) => text(value).into(),
        Value::Array(items) => items.iter().map(to_json).collect(),
        Value::Map(fields) => {
            fields.iter().map(|(key, value)| (text(key), to_json(value))).collect()
        }
    }
}

pub(super) fn from_json(value: &Json) -> Value {
    match value {
        Json::Null => Value::Nil,
        Json::Bool(value) => (*value).into(),
        Json::Number(number) => {
            number.as_i64().map_or_else(|| number.as_f64().unwrap_or_default().into(), Value::from)
        }
        Json::String(text) => text.as_str().into(),
        Json::Array(items) => items.iter().map(from_json).collect(),
        Json::Object(fields) => map(fields.iter().map(|(key, value)| (&**key, from_json(value)))),
    }
}
