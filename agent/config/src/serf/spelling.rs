//! What an unknown key of a configuration file was probably meant to be.

use serde_json::{Map, Value};

use super::decode::folded;
use super::fields::{FIELDS, Field, Kind};
use crate::nearest::nearest;

/// The flags of the agent whose keys differ from them by more than hyphens, each with its key.
pub const RENAMED_FLAGS: [(&str, &str); 11] = [
    ("encrypt", "encrypt_key"),
    ("event-handler", "event_handlers"),
    ("iface", "interface"),
    ("join", "start_join"),
    ("node", "node_name"),
    ("rejoin", "rejoin_after_leave"),
    ("replay", "replay_on_join"),
    ("retry-max", "retry_max_attempts"),
    ("snapshot", "snapshot_path"),
    ("syslog", "enable_syslog"),
    ("tag", "tags"),
];

/// The unknown keys of a file that resemble a known one, each with that key.
#[must_use]
pub fn misspelled_keys(text: &str) -> Vec<(String, &'static str)> {
    let Ok(Value::Object(object)) = super::json::first_value(text) else { return Vec::new() };
    misspelled(FIELDS, &object)
}

fn misspelled(fields: &[Field], object: &Map<String, Value>) -> Vec<(String, &'static str)> {
    let keys: Vec<_> = fields.iter().map(|field| field.key).collect();
    let mut found = Vec::new();
    for (name, value) in object {
        let field = fields.iter().find(|field| folded(name).eq(field.key.chars()));
        match (field.map(|field| &field.kind), value) {
            (Some(Kind::Section(inner)), Value::Object(object)) => {
                found.extend(misspelled(inner, object));
            }
            (Some(_), _) => {}
            (None, _) => found.extend(meant(name, &keys).map(|key| (name.clone(), key))),
        }
    }
    found
}

/// The name of a flag counts first: "node" stands for `node_name`, although `role` is nearer.
fn meant(name: &str, keys: &[&'static str]) -> Option<&'static str> {
    let as_flag = name.replace('_', "-");
    let renamed = RENAMED_FLAGS.iter().find(|(flag, key)| *flag == as_flag && keys.contains(key));
    renamed.map(|(_, key)| *key).or_else(|| nearest(&name.replace('-', "_"), keys))
}
