//! A configured scenario as one document that needs no other file or flag, and can be shared.

use toml::{Table, Value as Toml};

use super::Configured;
use crate::document::{self, Entry, Item, Value};
use crate::field::Field;
use crate::problem::Problems;
use crate::settings;

/// Where a scenario has gossip keys: the table or block, and the key in it.
const SECRETS: [[&str; 2]; 3] = [["config", "encrypt"], ["work", "key"], ["rekey", "keys"]];
/// What has no effect on a run.
const DROPPED: [[&str; 2]; 3] = [["", "seeds"], ["", "expect"], ["datacenter", "expect"]];

impl Configured {
    /// The scenario with all changes applied, stand-ins for its gossip keys, and no comments, seeds or expectations.
    pub fn standalone(&self) -> Table {
        // The scenario has been parsed, so there are none.
        let mut problems = Problems::new(&self.spec.root().file, &self.sets);
        let root = document::read_with(&self.text, &self.sets, &mut problems);
        let Some(Value::Table(entries)) = root.map(|it| it.value) else { return Table::new() };
        let mut table = Copier { is_shared: true, keys: Vec::new(), problems }.table("", &entries);
        if let Toml::Table(config) = table.entry("config").or_insert_with(|| Table::new().into()) {
            // A capsule would otherwise name each rule here, and so override the `rules` of a datacenter.
            config.entry("rules").or_insert_with(|| "uwasa".into());
        }
        table
    }
}

impl crate::Source<'_> {
    /// The scenario with all changes applied and nothing left out but its comments. It is empty if the text is not TOML.
    pub fn document(self) -> Table {
        let mut problems = Problems::new(self.file, self.sets);
        let root = document::read_with(self.text, self.sets, &mut problems);
        let Some(Value::Table(entries)) = root.map(|it| it.value) else { return Table::new() };
        Copier { is_shared: false, keys: Vec::new(), problems }.table("", &entries)
    }
}

struct Copier<'a> {
    /// Whether it leaves out [`DROPPED`], and replaces [`SECRETS`].
    is_shared: bool,
    /// The gossip keys so far.
    keys: Vec<Vec<u8>>,
    problems: Problems<'a>,
}

impl Copier<'_> {
    fn table(&mut self, name: &str, entries: &[Entry]) -> Table {
        let is_shared = self.is_shared;
        let kept = entries.iter().filter(|it| !is_shared || !DROPPED.contains(&[name, &it.key]));
        kept.filter_map(|it| Some((it.key.clone(), self.value([name, &it.key], &it.item)?)))
            .collect()
    }

    fn value(&mut self, place: [&str; 2], item: &Item) -> Option<Toml> {
        Some(match &item.value {
            Value::String(_) if self.is_shared && SECRETS.contains(&place) => {
                self.stand_in(item)?.into()
            }
            Value::String(text) => text.as_str().into(),
            Value::Integer(number) => (*number).into(),
            Value::Float(number) => (*number).into(),
            Value::Bool(is) => (*is).into(),
            Value::Other(_) => return None,
            Value::Array(items) => {
                Toml::Array(items.iter().filter_map(|it| self.value(place, it)).collect())
            }
            Value::Table(entries) => self.table(place[1], entries).into(),
        })
    }

    /// A key of the same length. Equal keys stay equal, and different ones different.
    fn stand_in(&mut self, item: &Item) -> Option<String> {
        let key = settings::key(&Field { item, path: String::new() }, &mut self.problems)?;
        let bytes = key.as_bytes();
        let number = self.keys.iter().position(|known| known == bytes).unwrap_or_else(|| {
            self.keys.push(bytes.to_vec());
            self.keys.len() - 1
        });
        Some(format!("{number:0digits$x}", digits = 2 * bytes.len()))
    }
}
