//! Writes `--set` changes for one scenario, and notes which of its values they replace.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value as Json, json};

use crate::document::{self, Item, Value};
use crate::format_duration;
use crate::problem::Problems;

/// The changes so far. Values are held as JSON, which has a macro to build them.
pub struct Changes {
    /// The scenario as its file has it: what the changes are applied to.
    written: Json,
    /// The scenario with the user's changes: what decides whether a key has a meaning.
    planned: Json,
    pub(crate) sets: Vec<String>,
    /// The scenario's keys that got another value, or lost theirs.
    pub(crate) replaced: Vec<String>,
}

impl Changes {
    /// No changes yet; `None` if the text is not TOML.
    pub(crate) fn to(text: &str, file: &Path, sets: &[String]) -> Option<Self> {
        // They are reported when the scenario is parsed.
        let mut problems = Problems::new(file, sets);
        let mut root = document::read(text, &mut problems)?;
        let written = to_json(&root);
        for (index, set) in sets.iter().enumerate() {
            document::set(&mut root, index, set, &mut problems);
        }
        Some(Self { written, planned: to_json(&root), sets: Vec::new(), replaced: Vec::new() })
    }

    /// A top-level value of the scenario's file; `null` if it has none.
    pub fn written(&self, key: &str) -> &Json {
        &self.written[key]
    }

    pub fn has_servers(&self) -> bool {
        !self.planned["servers"].is_null()
    }

    /// The number of servers; `None` if there are none, or it is invalid.
    pub fn servers(&self) -> Option<u64> {
        let servers = &self.planned["servers"];
        servers.get("count").unwrap_or(servers).as_u64()
    }

    pub fn has_coalescable_events(&self) -> bool {
        self.planned["work"]
            .as_array()
            .is_some_and(|all| all.iter().any(|it| it["coalesce"] == true))
    }

    pub fn starts_cold(&self) -> bool {
        let start = &self.planned["start"];
        start.get("kind").unwrap_or(start) == "cold"
    }

    /// Replaces a top-level value.
    pub fn set(&mut self, key: &str, value: &Json) {
        differences(key, &self.written[key], value, &mut self.replaced);
        self.sets.push(format!("{key}={}", to_toml(value)));
    }

    /// Sets a key of a table that the file may have in its short form: `servers = 3` for `{ count = 3 }`.
    pub fn set_in(&mut self, (table, short): (&str, &str), key: &str, value: &Json) {
        let old = &mut self.written[table];
        if !old.is_null() && !old.is_object() {
            *old = json!({ short: old });
            self.sets.push(format!("{table}={}", to_toml(old)));
        }
        let path = format!("{table}.{key}");
        differences(&path, &old[key], value, &mut self.replaced);
        self.sets.push(format!("{path}={}", to_toml(value)));
    }

    /// Sets a key of one block, such as `[[service]]`.
    pub fn set_in_block(&mut self, (list, index): (&str, usize), key: &str, value: &Json) {
        let path = format!("{list}[{index}].{key}");
        differences(&path, &self.written[list][index][key], value, &mut self.replaced);
        self.sets.push(format!("{path}={}", to_toml(value)));
    }
}

/// A duration as scenarios write it.
pub fn duration(time: Duration) -> Json {
    format_duration(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)).into()
}

/// Adds the paths of the values in `old` that `new` does not have.
fn differences(path: &str, old: &Json, new: &Json, found: &mut Vec<String>) {
    match old {
        Json::Null => {}
        Json::Object(entries) => {
            for (key, old) in entries {
                differences(&format!("{path}.{key}"), old, &new[key], found);
            }
        }
        Json::Bool(_) | Json::Number(_) | Json::String(_) | Json::Array(_) => {
            found.extend((old != new).then(|| path.to_owned()));
        }
    }
}

fn to_json(item: &Item) -> Json {
    match &item.value {
        Value::String(text) => text.as_str().into(),
        Value::Integer(number) => (*number).into(),
        Value::Float(number) => (*number).into(),
        Value::Bool(is) => (*is).into(),
        Value::Other(_) => Json::Null,
        Value::Array(items) => items.iter().map(to_json).collect(),
        Value::Table(entries) => {
            entries.iter().map(|entry| (entry.key.clone(), to_json(&entry.item))).collect()
        }
    }
}

/// A value as one line of TOML. A key whose value is `null` is left out.
fn to_toml(value: &Json) -> String {
    match value {
        Json::Array(items) => {
            format!("[{}]", items.iter().map(to_toml).collect::<Vec<_>>().join(","))
        }
        Json::Object(entries) => {
            let entry = |(key, value): (&String, &Json)| {
                let is_bare = !key.is_empty()
                    && key.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
                let key = if is_bare { key.clone() } else { to_toml(&key.as_str().into()) };
                format!("{key}={}", to_toml(value))
            };
            let entries = entries.iter().filter(|(_, value)| !value.is_null());
            format!("{{{}}}", entries.map(entry).collect::<Vec<_>>().join(","))
        }
        // JSON's escapes are TOML's, which also forbids a plain DEL.
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::String(_) => {
            value.to_string().replace('\u{7f}', "\\u007f")
        }
    }
}
