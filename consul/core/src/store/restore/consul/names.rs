//! The names of the objects that a restore leaves out. They never include a secret.

use rmpv::Value;

use super::object::{Object, decode};

/// The name of a row; empty if it has none. The `ID` of a legacy token is its secret, so that field is not used.
pub(super) fn of_row(row: Object<'_>) -> String {
    let fields = ["Name", "AccessorID", "Key", "Node"];
    fields
        .into_iter()
        .map(|field| row.text(field))
        .find(|name| !name.is_empty())
        .unwrap_or_default()
}

/// The name in a record of an unsupported type; `None` if it has none, or another layout than in Consul 1.8.
pub(super) fn of_record(kind: u8, value: &Value) -> Option<String> {
    match kind {
        12 => Object::read(value, |it| {
            format!("{} => {}", it.text("SourceName"), it.text("DestinationName"))
        }),
        22 => {
            // A string that holds two values: the kind, and a request with the entry.
            let mut bytes = value.as_slice()?;
            let (kind, request) = (decode(&mut bytes).ok()?.0, decode(&mut bytes).ok()?.0);
            let kind = kind.as_str()?;
            Object::read(&request, |it| {
                format!("{kind}/{}", it.object_or_empty("Entry").text("Name"))
            })
        }
        _ => return None,
    }
    .ok()
}
