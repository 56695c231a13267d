//! Estimates the memory that a JSON or MessagePack document takes once it is decoded, without decoding it.
//!
//! One byte of input can become a string of 24 bytes, and two a struct of a thousand, so a limit on bytes bounds little.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// What each value counts, without its text.
const VALUE_BYTES: usize = 64;
/// What a list counts, and a map of MessagePack, which is a struct.
const LIST_BYTES: usize = 256;
/// What a JSON object counts: a node of a B-tree, and the struct that it becomes.
const OBJECT_BYTES: usize = 1_024;
/// What any JSON document may take. A call may take twice that, because it spells out the defaults.
const FREE_BYTES: usize = 8 << 20;
/// What each byte of a document adds to that, up to a total: only a single value has a reason to be longer.
const BYTES_PER_BYTE: usize = 8;
const ADDED_BYTES_MAX: usize = 32 << 20;
/// Above the limit of `serde_json`, and far below that of a thread's stack.
const DEPTH_MAX: usize = 160;
/// A document up to this size is not scanned.
const HARMLESS_BYTES: usize = 384;

/// A document would take too much memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("too many values for a request of {0} bytes: split it into several requests")]
pub(crate) struct TooManyValues(usize);

/// Checks the first value of a JSON text. Errors of syntax are left to the parser, which stops at the same byte.
pub(crate) fn check_json(text: &[u8]) -> Result<(), TooManyValues> {
    let mut budget = Budget::new(FREE_BYTES, text.len(), OBJECT_BYTES);
    if text.len() > HARMLESS_BYTES {
        let _ = budget.deserialize(&mut serde_json::Deserializer::from_slice(text));
    }
    budget.left.map(drop).ok_or(TooManyValues(text.len()))
}

/// Checks a value of MessagePack. What cannot be scanned is refused, because a decoder may skip it and go on.
pub(crate) fn check_msgpack(bytes: &[u8]) -> Result<(), TooManyValues> {
    if bytes.len() <= HARMLESS_BYTES {
        return Ok(());
    }
    let mut budget = Budget::new(2 * FREE_BYTES, bytes.len(), LIST_BYTES);
    budget
        .deserialize(&mut rmp_serde::Deserializer::from_read_ref(bytes))
        .map_err(|_| TooManyValues(bytes.len()))
}

struct Budget {
    /// `None` once it is exceeded.
    left: Option<usize>,
    map_bytes: usize,
    depth: usize,
}

impl Budget {
    fn new(free: usize, length: usize, map_bytes: usize) -> Self {
        let added = length.saturating_mul(BYTES_PER_BYTE).min(ADDED_BYTES_MAX);
        Self { left: Some(free + added), map_bytes, depth: 0 }
    }

    fn spend<E: Error>(&mut self, bytes: usize) -> Result<(), E> {
        self.left =
            self.left.and_then(|left| left.checked_sub(bytes)).filter(|_| self.depth <= DEPTH_MAX);
        self.left.map(drop).ok_or_else(|| E::custom("over budget"))
    }
}

impl<'de> DeserializeSeed<'de> for &mut Budget {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<(), D::Error> {
        self.depth += 1;
        input.deserialize_any(&mut *self)?;
        self.depth -= 1;
        Ok(())
    }
}

impl<'de> Visitor<'de> for &mut Budget {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<(), E> {
        Ok(())
    }

    fn visit_bytes<E: Error>(self, _: &[u8]) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        self.spend(LIST_BYTES)?;
        while list.next_element_seed(&mut *self)?.is_some() {
            self.spend(VALUE_BYTES)?;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        self.spend(self.map_bytes)?;
        while map.next_key_seed(&mut *self)?.is_some() {
            map.next_value_seed(&mut *self)?;
            self.spend(VALUE_BYTES)?;
        }
        Ok(())
    }
}

/// Every check holds the name of its node, or the name and id of its service.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0} checks would each repeat {1} bytes of names: use shorter names or fewer Checks")]
pub(crate) struct RepeatedNames(usize, usize);

pub(crate) const fn check_names(checks: usize, name_bytes: usize) -> Result<(), RepeatedNames> {
    if checks.saturating_sub(1).saturating_mul(name_bytes) > FREE_BYTES / 4 {
        return Err(RepeatedNames(checks, name_bytes));
    }
    Ok(())
}
