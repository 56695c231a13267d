//! One object that Consul has stored, with typed access to its fields. A field that is absent or nil is empty.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io::{self, Read};

use bytes::Bytes;
use rmpv::Value;
use uuid::Uuid;
use uwasa_core::time::SECOND;

/// Largest record, as for a row of Uwasa's own backups.
const BYTES_MAX: usize = 120 << 20;
/// Each value takes at least one read, so this bounds the memory of a decoded record.
const READS_MAX: usize = 4 << 20;
const DEPTH_MAX: usize = 128;
/// The seconds from the year 1 to 1970.
const UNIX_EPOCH: i64 = 62_135_596_800;

/// What is wrong with a record.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Cause {
    #[error("it is cut off or damaged: {0}")]
    Undecodable(String),
    #[error("its field {0} is invalid")]
    Field(&'static str),
    #[error("the restore has ended")]
    Stopped,
}

struct Bounded<R> {
    input: R,
    bytes: usize,
    reads: usize,
}

impl<R: Read> Read for Bounded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.bytes > BYTES_MAX || self.reads > READS_MAX {
            return Err(io::Error::other(format!(
                "it has more than {BYTES_MAX} bytes or {READS_MAX} values"
            )));
        }
        let read = self.input.read(buffer)?;
        (self.bytes, self.reads) = (self.bytes + read, self.reads + 1);
        Ok(read)
    }
}

/// Decodes one value, and returns it with its size.
pub(crate) fn decode(input: impl Read) -> Result<(Value, usize), Cause> {
    let mut input = Bounded { input, bytes: 0, reads: 0 };
    let value = rmpv::decode::read_value_with_max_depth(&mut input, DEPTH_MAX);
    Ok((value.map_err(|error| Cause::Undecodable(error.to_string()))?, input.bytes))
}

/// A map of a record. An invalid field reads as empty, and makes [`Object::read`] fail.
#[derive(Clone, Copy)]
pub struct Object<'a> {
    fields: &'a [(Value, Value)],
    invalid: &'a Cell<Option<&'static str>>,
}

impl<'a> Object<'a> {
    /// Reads a value that must be a map.
    pub fn read<T>(value: &Value, read: impl FnOnce(Object<'_>) -> T) -> Result<T, Cause> {
        let invalid = &Cell::new(None);
        let fields = value.as_map().ok_or_else(|| Cause::Undecodable("it is no map".to_owned()))?;
        let found = read(Object { fields, invalid });
        invalid.get().map_or(Ok(found), |name| Err(Cause::Field(name)))
    }

    pub const fn fields(self) -> &'a [(Value, Value)] {
        self.fields
    }

    /// Notes that a field is invalid unless there is a value.
    pub fn require<T>(self, name: &'static str, value: Option<T>) -> Option<T> {
        if value.is_none() && self.invalid.get().is_none() {
            self.invalid.set(Some(name));
        }
        value
    }

    pub(super) fn field<T>(
        self,
        name: &'static str,
        convert: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Option<T> {
        let (_, value) = self
            .fields
            .iter()
            .find(|(key, value)| key.as_slice() == Some(name.as_bytes()) && !value.is_nil())?;
        self.require(name, convert(value))
    }

    fn list<T>(self, name: &'static str, convert: impl Fn(&'a Value) -> Option<T>) -> Vec<T> {
        self.field(name, |value| list(value, convert)).unwrap_or_default()
    }

    fn map<T>(
        self,
        name: &'static str,
        convert: impl Fn(&'a Value) -> Option<T>,
    ) -> BTreeMap<String, T> {
        let pair = |(key, value): &'a (Value, Value)| text(key).zip(convert(value));
        self.field(name, |value| value.as_map()?.iter().map(pair).collect()).unwrap_or_default()
    }

    fn inner(self, value: &'a Value) -> Option<Self> {
        Some(Self { fields: value.as_map()?, ..self })
    }

    /// Consul cuts the output of checks within characters, so invalid UTF-8 is replaced.
    pub fn text(self, name: &'static str) -> String {
        self.field(name, text).unwrap_or_default()
    }

    pub fn bytes(self, name: &'static str) -> Bytes {
        self.field(name, Value::as_slice).map(Bytes::copy_from_slice).unwrap_or_default()
    }

    pub fn is(self, name: &'static str) -> bool {
        self.field(name, Value::as_bool).unwrap_or(false)
    }

    pub fn natural(self, name: &'static str) -> u64 {
        self.field(name, Value::as_u64).unwrap_or(0)
    }

    pub fn integer(self, name: &'static str) -> i64 {
        self.field(name, Value::as_i64).unwrap_or(0)
    }

    pub fn float(self, name: &'static str) -> f64 {
        self.field(name, float).unwrap_or(0.0)
    }

    pub fn floats(self, name: &'static str) -> Vec<f64> {
        self.list(name, float)
    }

    /// `None` if it is empty.
    pub fn optional_id(self, name: &'static str) -> Option<Uuid> {
        let text = Some(self.text(name)).filter(|text| !text.is_empty())?;
        self.require(name, Uuid::try_parse(&text).ok())
    }

    pub fn id(self, name: &'static str) -> Uuid {
        self.require(name, self.optional_id(name)).unwrap_or_default()
    }

    /// Nanoseconds since 1970; `None` for Go's zero time.
    pub fn time(self, name: &'static str) -> Option<u64> {
        let (seconds, nanos) = self.field(name, |value| {
            let ([1 | 2, seconds @ ..], rest) = value.as_slice()?.split_first_chunk::<9>()? else {
                return None;
            };
            Some((i64::from_be_bytes(*seconds), u32::from_be_bytes(*rest.first_chunk()?)))
        })?;
        let unix = u64::try_from(seconds.saturating_sub(UNIX_EPOCH)).unwrap_or(0);
        (seconds != 0).then(|| unix.saturating_mul(SECOND).saturating_add(nanos.into()))
    }

    pub fn texts(self, name: &'static str) -> Vec<String> {
        self.list(name, text)
    }

    pub fn text_map(self, name: &'static str) -> BTreeMap<String, String> {
        self.map(name, text)
    }

    pub fn list_map(self, name: &'static str) -> BTreeMap<String, Vec<String>> {
        self.map(name, |value| if value.is_nil() { Some(Vec::new()) } else { list(value, text) })
    }

    pub fn object(self, name: &'static str) -> Option<Self> {
        self.field(name, |value| self.inner(value))
    }

    pub fn object_or_empty(self, name: &'static str) -> Self {
        self.object(name).unwrap_or(Self { fields: &[], ..self })
    }

    pub fn objects(self, name: &'static str) -> Vec<Self> {
        self.list(name, |value| self.inner(value))
    }

    pub fn object_map(self, name: &'static str) -> BTreeMap<String, Self> {
        self.map(name, |value| self.inner(value))
    }

    /// Whether it belongs to another namespace or partition, or was imported from a cluster peer.
    pub fn is_foreign(self) -> bool {
        ["Namespace", "Partition"]
            .into_iter()
            .any(|name| !matches!(&*self.text(name), "" | "default"))
            || !self.text("PeerName").is_empty()
    }
}

fn text(value: &Value) -> Option<String> {
    value.as_slice().map(|bytes| String::from_utf8_lossy(bytes).into_owned())
}

fn float(value: &Value) -> Option<f64> {
    value.as_f64().filter(|number| number.is_finite())
}

fn list<'a, T>(value: &'a Value, convert: impl Fn(&'a Value) -> Option<T>) -> Option<Vec<T>> {
    value.as_array()?.iter().map(convert).collect()
}

/// Nanoseconds since 1970 in Go's binary form, in UTC.
pub fn time(nanos: u64) -> Value {
    let seconds = nanos / SECOND + UNIX_EPOCH.unsigned_abs();
    Value::Binary(
        [&[1], &seconds.to_be_bytes()[..], &(nanos % SECOND).to_be_bytes()[4..], &[0xff; 2]]
            .concat(),
    )
}

/// A map with these fields.
pub fn map<'a>(fields: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    Value::Map(fields.into_iter().map(|(name, value)| (name.into(), value)).collect())
}

pub fn texts(texts: &[String]) -> Value {
    texts.iter().map(String::as_str).collect()
}

pub fn text_map(texts: &BTreeMap<String, String>) -> Value {
    map(texts.iter().map(|(key, value)| (&**key, value.as_str().into())))
}

/// A row: its fields and its indexes.
pub(super) fn row<'a>(
    fields: impl IntoIterator<Item = (&'a str, Value)>,
    created: u64,
    modified: u64,
) -> Value {
    map(fields
        .into_iter()
        .chain([("CreateIndex", created.into()), ("ModifyIndex", modified.into())]))
}
