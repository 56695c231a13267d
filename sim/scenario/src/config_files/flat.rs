//! A configured scenario as a flat list of its settings.

use toml::Value;

use super::Configured;

impl Configured {
    /// Each key that affects a run, as `--set` names it, with its value. Gossip keys have stand-ins.
    pub fn settings(&self) -> Vec<(String, String)> {
        let (table, mut all) = (self.standalone(), Vec::new());
        for (key, value) in table.iter().filter(|it| !["title", "description"].contains(&&**it.0)) {
            flatten(key, value, &mut all);
        }
        all
    }
}

fn flatten(path: &str, value: &Value, all: &mut Vec<(String, String)>) {
    match value {
        Value::Table(entries) if !entries.is_empty() => {
            entries.iter().for_each(|(key, it)| flatten(&format!("{path}.{key}"), it, all));
        }
        Value::Array(items) if items.iter().any(Value::is_table) => {
            (0..).zip(items).for_each(|(index, it)| flatten(&format!("{path}[{index}]"), it, all));
        }
        Value::String(_)
        | Value::Integer(_)
        | Value::Float(_)
        | Value::Boolean(_)
        | Value::Datetime(_)
        | Value::Array(_)
        | Value::Table(_) => all.push((path.into(), inline(value))),
    }
}

fn inline(value: &Value) -> String {
    match value {
        Value::String(text) => format!("{text:?}"),
        Value::Integer(number) => number.to_string(),
        Value::Float(number) => number.to_string(),
        Value::Boolean(is) => is.to_string(),
        Value::Datetime(time) => time.to_string(),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(inline)).join(", ")),
        Value::Table(entries) => {
            let pairs = entries.iter().map(|(key, it)| format!("{key} = {}", inline(it)));
            format!("{{{}}}", Vec::from_iter(pairs).join(", "))
        }
    }
}
