//! A configured scenario as one document that needs no other file or flag, and can be shared.

use toml::{Table, Value as Toml};

use super::Configured;
use crate::document::{Entry, Item, Value};
use crate::{ScenarioErrors, Spec};

/// What has no effect on a run.
const DROPPED: [[&str; 2]; 3] = [["", "seeds"], ["", "expect"], ["datacenter", "expect"]];

impl Configured {
    /// The scenario with all changes applied, stand-ins for its gossip keys, and no comments, seeds or expectations.
    pub fn standalone(&self) -> Table {
        let mut table = self.spec.root().source().without(&DROPPED);
        if let Toml::Table(config) = table.entry("config").or_insert_with(|| Table::new().into()) {
            // A capsule would otherwise name each rule here, and so override the `rules` of a datacenter.
            config.entry("rules").or_insert_with(|| "uwasa".into());
        }
        table
    }

    /// The same scenario with stand-ins for its gossip keys.
    pub fn with_stand_ins(self) -> Result<Self, ScenarioErrors> {
        let source = self.spec.root().source();
        let sets = source.sets_with_stand_ins();
        Ok(Self { spec: Spec::parse(source.text, source.file, &sets)?, sets, ..self })
    }
}

impl crate::Source<'_> {
    /// The scenario with all changes applied, stand-ins for its gossip keys, and no comments. It is empty if the text is not TOML.
    pub fn document(self) -> Table {
        self.without(&[])
    }

    fn without(self, dropped: &[[&str; 2]]) -> Table {
        match self.with_stand_ins().map(|(root, _)| root.value) {
            Some(Value::Table(entries)) => table("", &entries, dropped),
            _ => Table::new(),
        }
    }
}

fn table(name: &str, entries: &[Entry], dropped: &[[&str; 2]]) -> Table {
    let kept = entries.iter().filter(|it| !dropped.contains(&[name, &it.key]));
    kept.filter_map(|it| Some((it.key.clone(), value(&it.key, &it.item, dropped)?))).collect()
}

fn value(name: &str, item: &Item, dropped: &[[&str; 2]]) -> Option<Toml> {
    Some(match &item.value {
        Value::String(text) => text.as_str().into(),
        Value::Integer(number) => (*number).into(),
        Value::Float(number) => (*number).into(),
        Value::Bool(is) => (*is).into(),
        Value::Other(_) => return None,
        Value::Array(items) => {
            Toml::Array(items.iter().filter_map(|it| value(name, it, dropped)).collect())
        }
        Value::Table(entries) => table(name, entries, dropped).into(),
    })
}
