//! A scenario as a tree of TOML that can be built, changed and written out as a person would write it.

use toml::{Table, Value};
use uwasa_core::collections::Order as _;
use uwasa_sim_scenario::{Nanos, format_duration};

/// Keys whose values are blocks of their own, in the order in which they are written.
const BLOCKS: [&str; 6] = ["link", "node", "service", "fault", "work", "expect"];
/// Keys that come first in the file and in each block, where they are there.
const FIRST: [&str; 9] =
    ["title", "description", "duration", "nodes", "start", "phase", "at", "for", "until"];

/// A scenario document.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Document(pub Table);

impl Document {
    /// Reads a text.
    ///
    /// # Errors
    /// What the TOML parser says.
    pub fn parse(text: &str) -> Result<Self, String> {
        text.parse().map(Self).map_err(|error: toml::de::Error| error.to_string())
    }

    /// The text of the document. Equal documents have equal texts.
    #[must_use]
    pub fn render(&self) -> String {
        let mut text = String::new();
        self.write("", &mut text);
        text
    }

    /// `prefix`: the name of the table that it is, with a dot.
    fn write(&self, prefix: &str, text: &mut String) {
        let is_blocks =
            |value: &Value| value.as_array().is_some_and(|all| all.iter().all(Value::is_table));
        let has_header = |key: &str, value: &Value| match key {
            "wan" => value.is_table(),
            _ => (key == "datacenter" || BLOCKS.contains(&key)) && is_blocks(value),
        };
        let plain = self.0.iter().filter(|(key, value)| !has_header(key, value));
        lines(&plain.collect::<Vec<_>>(), text);
        for key in BLOCKS {
            for block in self.blocks(key) {
                text.push_str(&format!("\n[[{prefix}{key}]]\n"));
                lines(&block.iter().collect::<Vec<_>>(), text);
            }
        }
        if let Some(wan) = self.0.get("wan").and_then(Value::as_table) {
            text.push_str("\n[wan]\n");
            Self(wan.clone()).write("wan.", text);
        }
        for datacenter in self.blocks("datacenter") {
            text.push_str("\n[[datacenter]]\n");
            Self(datacenter.clone()).write("datacenter.", text);
        }
    }

    /// The tables that hold faults and work: the document itself, then `wan` and each datacenter.
    pub fn parts(&self) -> Vec<Self> {
        let inner = self
            .0
            .get("wan")
            .and_then(Value::as_table)
            .into_iter()
            .chain(self.blocks("datacenter"));
        std::iter::once(&self.0).chain(inner).cloned().map(Self).collect()
    }

    /// The document in which `change` has edited each of its [`Self::parts`], given with its position.
    pub fn with_parts(&self, change: impl Fn(usize, &mut Self)) -> Self {
        let mut parts = self.parts();
        parts.iter_mut().enumerate().for_each(|(index, part)| change(index, part));
        let (mut whole, mut inner) = (parts.remove(0), parts.into_iter().map(|part| part.0));
        if let Some(wan) = whole.0.get_mut("wan").and_then(Value::as_table_mut) {
            *wan = inner.next().unwrap_or_default();
        }
        whole.set_blocks("datacenter", inner.collect());
        whole
    }

    /// Lets all seeds share one draw of the random faults, unless the document decides that itself.
    pub fn share_draws(&mut self) {
        if self.has_block("fault", &|it| it.contains_key("cycle")) {
            self.0.entry("draw_per_seed").or_insert_with(|| false.into());
        }
    }

    /// The document with these choices written out wherever it leaves them open. They were the defaults up to 0.1.7:
    ///
    /// - all seeds share one draw of the random faults;
    /// - a restarted process has lost its snapshot;
    /// - nodes have no coalescer.
    pub fn with_plain_choices(&self) -> Self {
        let keeps_snapshots = self.parts().iter().any(|it| {
            it.0.get("config").and_then(|it| it.get("snapshot")?.as_bool()) == Some(true)
        });
        let mut document = self.with_parts(|_, part| {
            let faults =
                part.0.get_mut("fault").and_then(Value::as_array_mut).filter(|_| keeps_snapshots);
            for fault in faults.into_iter().flatten().filter_map(Value::as_table_mut) {
                let has = |keys: &[&str]| keys.iter().any(|it| fault.contains_key(*it));
                let reboots = has(&["crash"]) && has(&["for", "until", "cycle"]);
                if (reboots || has(&["restart", "move", "rekey"]))
                    && !has(&["snapshot", "keep_state"])
                {
                    fault.insert("snapshot".into(), "none".into());
                }
            }
        });
        document.share_draws();
        if self.has_block("work", &|it| it.get("coalesce").and_then(Value::as_bool) == Some(true))
            && let Value::Table(config) =
                document.0.entry("config").or_insert_with(|| Table::new().into())
        {
            for key in ["user_coalesce_period", "user_quiescent_period"] {
                config.entry(key).or_insert_with(|| span(0));
            }
        }
        document
    }

    fn has_block(&self, key: &str, is_wanted: &dyn Fn(&Table) -> bool) -> bool {
        self.parts().iter().any(|part| part.blocks(key).any(is_wanted))
    }

    /// The blocks under `key`, such as `fault`.
    pub fn blocks<'a>(&'a self, key: &str) -> impl Iterator<Item = &'a Table> + use<'a> {
        let all = self.0.get(key).and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        all.iter().filter_map(Value::as_table)
    }

    /// Replaces the blocks under `key`; none takes the key away.
    pub fn set_blocks(&mut self, key: &str, blocks: Vec<Table>) {
        if blocks.is_empty() {
            self.0.remove(key);
        } else {
            let values = blocks.into_iter().map(Value::Table).collect();
            self.0.insert(key.into(), Value::Array(values));
        }
    }
}

/// `key = value` for each, the usual keys first.
fn lines(pairs: &[(&String, &Value)], text: &mut String) {
    let rank = |key: &str| FIRST.iter().position(|first| *first == key).unwrap_or(FIRST.len());
    let mut pairs = pairs.to_vec();
    pairs.order_by_key(|(key, _)| rank(key));
    for (key, value) in pairs {
        text.push_str(&format!("{key} = {value}\n"));
    }
}

/// A table of these pairs.
pub fn table<const N: usize>(pairs: [(&str, Value); N]) -> Table {
    pairs.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// A duration as scenarios write it.
pub fn span(nanos: Nanos) -> Value {
    Value::String(format_duration(nanos))
}

/// A whole number.
pub fn whole(number: u64) -> Value {
    Value::Integer(i64::try_from(number).unwrap_or(i64::MAX))
}

/// A share of so many millionths.
pub fn share(ppm: u32) -> Value {
    Value::Float(f64::from(ppm) / 1_000_000.0)
}

/// A list of texts.
pub fn texts<T: Into<String>>(all: impl IntoIterator<Item = T>) -> Value {
    Value::Array(all.into_iter().map(|text| Value::String(text.into())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_survives_its_own_text() {
        let text = "title = \"T\"\nduration = \"10s\"\nnodes = 3\n\n[network]\nloss = 0.25\n\n[[fault]]\nfor = \"1s\"\n\
                    at = \"2s\"\ndegrade = { loss = 0.5 }\n";
        let document = Document::parse(text).expect("valid TOML");
        let rendered = document.render();
        assert_eq!(Document::parse(&rendered), Ok(document));
        assert_eq!(
            rendered,
            "title = \"T\"\nduration = \"10s\"\nnodes = 3\nnetwork = { loss = 0.25 }\n\n[[fault]]\nat = \"2s\"\n\
             for = \"1s\"\ndegrade = { loss = 0.5 }\n"
        );
    }
}
