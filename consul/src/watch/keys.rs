//! Typed access to the keys of a watch. Each function takes its key out, so that what is left over is unknown.

use serde_json::{Map, Value};

use super::WatchError;

/// A string; an empty one and `null` leave the key unset.
pub(crate) fn text(
    keys: &mut Map<String, Value>,
    name: &str,
) -> Result<Option<String>, WatchError> {
    match keys.remove(name) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text).filter(|text| !text.is_empty())),
        Some(other) => Err(WatchError::wrong_type(name, "a string", &other)),
    }
}

/// A boolean that is false unless it is set.
pub(crate) fn switch(keys: &mut Map<String, Value>, name: &str) -> Result<bool, WatchError> {
    match keys.remove(name) {
        None | Some(Value::Null) => Ok(false),
        Some(Value::Bool(value)) => Ok(value),
        Some(other) => Err(WatchError::wrong_type(name, "a boolean", &other)),
    }
}

/// The value of `name` as a list of strings; a single string is a list of one.
pub(crate) fn strings(name: &str, value: &Value) -> Result<Vec<String>, WatchError> {
    if value.is_null() {
        return Ok(Vec::new());
    }
    let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    let strings: Option<_> = items.iter().map(|item| item.as_str().map(str::to_owned)).collect();
    strings.ok_or_else(|| WatchError::wrong_type(name, "a list of strings", value))
}

/// Refuses the keys that nobody has taken.
pub(crate) fn refuse_rest(keys: &Map<String, Value>) -> Result<(), WatchError> {
    if keys.is_empty() {
        return Ok(());
    }
    Err(WatchError::UnknownKeys(keys.keys().cloned().collect()))
}
