//! Request bodies. The first JSON value is read, and whatever follows it is ignored.

use serde::Deserialize as _;
use serde_json::Value;

pub(super) use super::tenancy::default_tenancy;
use super::{Ask, Response};
use crate::fields::{Fields, Style};
use crate::footprint;

/// The limit is that of `serde_json`.
const TOO_DEEP: &str = "lists and objects are nested more than 127 levels deep";

impl Ask<'_> {
    /// The first value of the body.
    pub(super) fn value(&self) -> Result<Value, String> {
        footprint::check_json(&self.body).map_err(|error| error.to_string())?;
        let mut values = serde_json::Deserializer::from_slice(&self.body);
        Value::deserialize(&mut values).map_err(|error| match error.classify() {
            serde_json::error::Category::Eof if self.body.trim_ascii().is_empty() => {
                "EOF".to_owned()
            }
            _ => error.to_string().replace("recursion limit exceeded", TOO_DEEP),
        })
    }

    /// Reads the body as an object. `strict`: unknown fields are refused.
    pub(super) fn fields<T>(
        &self,
        strict: bool,
        read: impl FnOnce(&mut Fields) -> T,
    ) -> Result<T, Response> {
        let value = self.value().map_err(|error| undecoded(&error))?;
        let mut fields =
            Fields::new(Style::Request, "", value).map_err(|error| undecoded(&error))?;
        let checks = fields.peek("checks").and_then(Value::as_array).map_or(0, Vec::len);
        let names = ["node", "id", "name", "token"]
            .map(|name| fields.peek(name).and_then(Value::as_str).map_or(0, str::len));
        footprint::check_names(checks, names.iter().sum())
            .map_err(|error| undecoded(&error.to_string()))?;
        let read = read(&mut fields);
        let unknown = |path: &str| format!("json: unknown field \"{path}\"");
        let done = if strict { fields.finish_strictly(unknown) } else { fields.finish() };
        done.map(|()| read).map_err(|problems| undecoded(&problems.join("; ")))
    }
}

/// Whether a value is what client libraries send for a field that the user has not set.
pub(super) fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(set) => !set,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty() || text == "0s",
        Value::Array(values) => values.is_empty(),
        Value::Object(fields) => fields.values().all(is_unset),
    }
}

/// Takes a field of Consul's API that has no effect here, and refuses it if it is set.
pub(super) fn unsupported(fields: &mut Fields, name: &str, remedy: &str) {
    if fields.take(name).is_some_and(|value| !is_unset(&value)) {
        fields.wrong(name, &format!("is not supported: {remedy}"));
    }
}

fn undecoded(error: &str) -> Response {
    Response::text(400, format!("Request decode failed: {error}"))
}
