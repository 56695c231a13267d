//! Reads of the KV store.

use std::borrow::Cow;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde::{Serialize, Serializer};

use super::{Body, Error, Format};
use crate::json::{self, Lazy};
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
    let Some(row) = store.keys().get(key) else { return Body::Absent };
    if format.pretty {
        return format.json(&[KeyShape::new(key, row, true)]);
    }
    let mut out = Vec::with_capacity(2 + usual_length_max(key, row));
    out.push(b'[');
    push_entry(&mut out, key, row);
    out.push(b']');
    Body::Json(out.into())
}

/// A bound on the length of what [`push_usual_entry`] writes: names, numbers of 20 digits, the key, and the value in Base64.
fn usual_length_max(key: &[u8], row: &Row) -> usize {
    160 + key.len() + row.value.len().div_ceil(3) * 4
}

/// Appends the compact JSON of an entry.
fn push_entry(out: &mut Vec<u8>, key: &Bytes, row: &Row) {
    if is_usual(key, row) {
        push_usual_entry(out, key, row);
    } else {
        out.extend(json::write(&KeyShape::new(key, row, true), false));
    }
}

/// Whether an entry is unlocked, and its key needs no escapes.
fn is_usual(key: &[u8], row: &Row) -> bool {
    let is_plain = |byte: &u8| {
        byte.is_ascii_alphanumeric() || matches!(byte, b'/' | b'-' | b'_' | b'.' | b':')
    };
    row.session.is_none() && key.iter().all(is_plain)
}

/// Serde would look for escapes in every name and value, which takes a fifth of a read and half of a long list.
fn push_usual_entry(out: &mut Vec<u8>, key: &[u8], row: &Row) {
    let number = |out: &mut Vec<u8>, before: &str, value: u64| {
        out.extend_from_slice(before.as_bytes());
        out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
    };
    number(out, r#"{"LockIndex":"#, row.lock_index);
    out.extend_from_slice(br#","Key":""#);
    out.extend_from_slice(key);
    number(out, r#"","Flags":"#, row.flags);
    if row.value.is_empty() {
        out.extend_from_slice(br#","Value":null"#);
    } else {
        out.extend_from_slice(br#","Value":""#);
        let start = out.len();
        out.resize(start + row.value.len().div_ceil(3) * 4, 0);
        BASE64_STANDARD.encode_slice(&row.value, &mut out[start..]).expect("it has room");
        out.push(b'"');
    }
    number(out, r#","CreateIndex":"#, row.create_index);
    number(out, r#","ModifyIndex":"#, row.modify_index);
    out.push(b'}');
}

pub(super) fn value(store: &Store, key: &Bytes) -> Body {
    store.keys().get(key).map_or(Body::Absent, |row| Body::Value(row.value.clone()))
}

pub(super) fn tree(store: &Store, prefix: &Bytes, format: Format<'_>) -> Result<Body, Error> {
    let rows = || store.keys().all(prefix);
    if rows().next().is_none() {
        return Ok(Body::Absent);
    }
    if format.pretty {
        return format.large_json(&Lazy(|| rows().map(|(key, row)| KeyShape::new(key, row, true))));
    }
    let (mut out, mut entry) = (vec![b'['], Vec::new());
    for (key, row) in rows() {
        push_entry(&mut entry, key, row);
        entry.push(b',');
        format.headroom.reserve(&mut out, entry.len())?;
        out.append(&mut entry);
    }
    out.pop();
    out.push(b']');
    Ok(Body::Json(out.into()))
}

pub(super) fn keys(
    store: &Store,
    prefix: &Bytes,
    separator: &str,
    format: Format<'_>,
) -> Result<Body, Error> {
    if !prefix.is_empty() && store.keys().all(prefix).next().is_none() {
        return Ok(Body::Absent);
    }
    format.large_json(&Lazy(|| names(store, prefix, separator.as_bytes())))
}

/// Lists keys, each cut after the first separator that follows the prefix.
fn names<'a>(
    store: &'a Store,
    prefix: &'a [u8],
    separator: &'a [u8],
) -> impl Iterator<Item = Cow<'a, str>> {
    let mut after = prefix.to_vec();
    let all = std::iter::from_fn(move || {
        let key = store.keys().first_from(&after).filter(|key| key.starts_with(prefix))?;
        let rest = &key[prefix.len()..];
        let cut = rest.windows(separator.len().max(1)).position(|part| part == separator);
        let end = cut.map_or(key.len(), |at| prefix.len() + at + separator.len());
        key[..end].clone_into(&mut after);
        match after.last_mut().filter(|_| cut.is_some()) {
            // Skips the remaining keys under this prefix. The separator is UTF-8, so its last byte is below 255.
            Some(last) => *last += 1,
            None => after.push(0),
        }
        Some(String::from_utf8_lossy(&key[..end]))
    });
    // Keys that are not UTF-8 can have the same name.
    let mut last = None;
    all.filter(move |name| last.replace(name.clone()).as_ref() != Some(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_usual_entry_is_written_as_its_shape_is() {
        let usual = (0..=u8::MAX).filter(|&byte| {
            let key = Bytes::from(vec![b'a', byte]);
            let row = Row {
                value: vec![byte; usize::from(byte % 50)].into(),
                flags: u64::MAX,
                session: None,
                lock_index: u64::MAX,
                create_index: u64::MAX - 1,
                modify_index: u64::MAX - 2,
            };
            let mut out = Vec::new();
            push_entry(&mut out, &key, &row);
            assert_eq!(out, json::write(&KeyShape::new(&key, &row, true), false));
            assert!(!is_usual(&key, &row) || out.len() <= usual_length_max(&key, &row));
            is_usual(&key, &row)
        });
        assert_eq!(usual.count(), 67);
    }
}
