//! Reads of the KV store.

use std::borrow::Cow;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde::{Serialize, Serializer};

use super::{Body, Format};
use crate::store::{Row, Store};

/// The JSON form of a KV entry.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct KeyShape<'a> {
    lock_index: u64,
    key: Cow<'a, str>,
    flags: u64,
    value: Option<Base64<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
    create_index: u64,
    modify_index: u64,
}

impl<'a> KeyShape<'a> {
    /// Without `with_value`, the value is `null`.
    pub(super) fn new(key: &'a Bytes, row: &'a Row, with_value: bool) -> Self {
        Self {
            lock_index: row.lock_index,
            key: String::from_utf8_lossy(key),
            flags: row.flags,
            value: (with_value && !row.value.is_empty()).then(|| Base64(&row.value)),
            session: row.session.map(|session| session.to_string()),
            create_index: row.create_index,
            modify_index: row.modify_index,
        }
    }
}

/// A value that is encoded only when it is written, so that a long list is not in memory twice.
struct Base64<'a>(&'a [u8]);

impl Serialize for Base64<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(self.0))
    }
}

pub(super) fn entry(store: &Store, key: &Bytes, format: Format<'_>) -> Body {
    store.keys().get(key).map_or(Body::Absent, |row| format.json(&[KeyShape::new(key, row, true)]))
}

pub(super) fn value(store: &Store, key: &Bytes) -> Body {
    store.keys().get(key).map_or(Body::Absent, |row| Body::Value(row.value.clone()))
}

pub(super) fn tree(store: &Store, prefix: &Bytes, format: Format<'_>) -> Body {
    let rows: Vec<_> =
        store.keys().all(prefix).map(|(key, row)| KeyShape::new(key, row, true)).collect();
    if rows.is_empty() { Body::Absent } else { format.json(&rows) }
}

/// Lists keys, each cut after the first separator that follows the prefix.
pub(super) fn keys(store: &Store, prefix: &Bytes, separator: &str, format: Format<'_>) -> Body {
    let separator = separator.as_bytes();
    let mut names: Vec<String> = Vec::new();
    let mut next = store.keys().first_from(prefix);
    while let Some(key) = next.filter(|key| key.starts_with(prefix)) {
        let rest = &key[prefix.len()..];
        let cut = rest.windows(separator.len().max(1)).position(|part| part == separator);
        let end = cut.map_or(key.len(), |at| prefix.len() + at + separator.len());
        let mut after = key[..end].to_vec();
        let name = String::from_utf8_lossy(&key[..end]);
        if names.last().is_none_or(|last| *last != name) {
            names.push(name.into_owned());
        }
        match after.last_mut().filter(|_| cut.is_some()) {
            // Skips the remaining keys under this prefix. The separator is UTF-8, so its last byte is below 255.
            Some(last) => *last += 1,
            None => after.push(0),
        }
        next = store.keys().first_from(&after);
    }
    if names.is_empty() && !prefix.is_empty() { Body::Absent } else { format.json(&names) }
}
