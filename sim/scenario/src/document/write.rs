//! Writes a document as TOML again, in the order of its file.

use uwasa_core::text::shown;

use super::{Entry, Item, Value};

impl Item {
    /// The value on one line.
    pub(crate) fn inline(&self) -> String {
        match &self.value {
            Value::String(text) => quoted(text),
            Value::Integer(number) => number.to_string(),
            Value::Float(number) => format!("{number:?}"),
            Value::Bool(is) => is.to_string(),
            // No key takes such a value, so it is only in a change that a later one has replaced.
            Value::Other(kind) => quoted(kind),
            Value::Array(items) => {
                format!("[{}]", Vec::from_iter(items.iter().map(Self::inline)).join(", "))
            }
            Value::Table(entries) => {
                format!("{{ {} }}", Vec::from_iter(entries.iter().map(pair)).join(", "))
            }
        }
    }

    /// A table as the text of a file: its plain keys, and then its lists of tables as `[[blocks]]`.
    pub(crate) fn file_text(&self) -> String {
        self.section("")
    }

    /// `prefix` is the path to this table, with a dot at its end.
    fn section(&self, prefix: &str) -> String {
        let Value::Table(entries) = &self.value else { return String::new() };
        let (mut plain, mut blocks) = (String::new(), String::new());
        for entry in entries {
            let is_table = |it: &Self| matches!(it.value, Value::Table(_));
            if let Value::Array(items) = &entry.item.value
                && !items.is_empty()
                && items.iter().all(is_table)
            {
                let path = format!("{prefix}{}", key(&entry.key));
                for item in items {
                    blocks += &format!("\n[[{path}]]\n{}", item.section(&format!("{path}.")));
                }
            } else {
                plain += &format!("{}\n", pair(entry));
            }
        }
        plain + &blocks
    }
}

fn pair(entry: &Entry) -> String {
    format!("{} = {}", key(&entry.key), entry.item.inline())
}

fn key(name: &str) -> String {
    let is_bare =
        !name.is_empty() && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
    if is_bare { name.into() } else { quoted(name) }
}

/// The escapes of [`shown`] are also those of TOML.
fn quoted(text: &str) -> String {
    format!("\"{}\"", shown(&text.replace('\\', r"\\").replace('"', "\\\""), ""))
}
