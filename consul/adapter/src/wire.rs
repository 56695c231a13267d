//! MessagePack as Consul's server port has it: values without a length before them, and bytes as `str`.

use rmp::Marker;
use rmpv::Value;
use uwasa_consul_core::api;

use crate::error::Error;

/// The largest reply.
const BYTES_MAX: u64 = 256 << 20;
/// Most values that are decoded at once, and most rows of a list.
pub(crate) const VALUES_MAX: u64 = 4 << 20;
const DEPTH_MAX: usize = 64;

/// The start of a value.
#[derive(Clone, Copy)]
pub(crate) struct Head {
    pub(crate) kind: Kind,
    /// The bytes of its marker and length.
    pub(crate) size: usize,
    /// The values in a list or map, keys included; otherwise the bytes that follow.
    pub(crate) count: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Nil,
    Scalar,
    Bytes,
    List,
    Map,
}

/// `None`: it is incomplete.
#[inline]
pub(crate) fn head(bytes: &[u8]) -> Option<Head> {
    let (kind, width, count) = match Marker::from_u8(*bytes.first()?) {
        Marker::FixStr(count) => (Kind::Bytes, 0, count),
        Marker::Str8 | Marker::Bin8 => (Kind::Bytes, 1, 0),
        Marker::Str16 | Marker::Bin16 => (Kind::Bytes, 2, 0),
        Marker::Str32 | Marker::Bin32 => (Kind::Bytes, 4, 0),
        Marker::FixArray(count) => (Kind::List, 0, count),
        Marker::Array16 => (Kind::List, 2, 0),
        Marker::Array32 => (Kind::List, 4, 0),
        Marker::FixMap(count) => (Kind::Map, 0, count),
        Marker::Map16 => (Kind::Map, 2, 0),
        Marker::Map32 => (Kind::Map, 4, 0),
        Marker::Null | Marker::Reserved => (Kind::Nil, 0, 0),
        Marker::FixPos(_) | Marker::FixNeg(_) | Marker::True | Marker::False => {
            (Kind::Scalar, 0, 0)
        }
        Marker::U8 | Marker::I8 => (Kind::Scalar, 0, 1),
        Marker::U16 | Marker::I16 | Marker::FixExt1 => (Kind::Scalar, 0, 2),
        Marker::U32 | Marker::I32 | Marker::F32 => (Kind::Scalar, 0, 4),
        Marker::U64 | Marker::I64 | Marker::F64 => (Kind::Scalar, 0, 8),
        Marker::FixExt2 => (Kind::Scalar, 0, 3),
        Marker::FixExt4 => (Kind::Scalar, 0, 5),
        Marker::FixExt8 => (Kind::Scalar, 0, 9),
        Marker::FixExt16 => (Kind::Scalar, 0, 17),
        Marker::Ext8 => (Kind::Scalar, 1, 1),
        Marker::Ext16 => (Kind::Scalar, 2, 1),
        Marker::Ext32 => (Kind::Scalar, 4, 1),
    };
    let length = bytes.get(1..1 + width)?.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
    Some(Head {
        kind,
        size: 1 + width,
        count: (length + u64::from(count)) << u8::from(kind == Kind::Map),
    })
}

/// Finds the end of some values while their bytes arrive, and looks at each byte once.
#[derive(Debug)]
pub struct Scanner {
    at: usize,
    pending: u64,
}

impl Scanner {
    /// For this many values in a row.
    #[must_use]
    pub const fn new(values: u64) -> Self {
        Self { at: 0, pending: values }
    }

    /// Takes all bytes so far. Returns the length of the values once they are complete.
    ///
    /// # Errors
    /// They exceed the limit of a reply.
    pub fn scan(&mut self, bytes: &[u8]) -> Result<Option<usize>, Error> {
        while self.pending > 0 {
            let Some(Head { kind, size, count }) = bytes.get(self.at..).and_then(head) else {
                return Ok(None);
            };
            if (self.at + size) as u64 + self.pending + count > BYTES_MAX {
                return Err(too_large(BYTES_MAX, "bytes"));
            }
            let (values, payload) =
                if matches!(kind, Kind::List | Kind::Map) { (count, 0) } else { (0, count) };
            self.at += size + usize::try_from(payload).unwrap_or(0);
            self.pending = self.pending - 1 + values;
        }
        Ok((self.at <= bytes.len()).then_some(self.at))
    }
}

pub(crate) fn too_large(limit: u64, unit: &str) -> Error {
    api::Error::TooLarge(format!("the reply of the Consul server has more than {limit} {unit}: ask for fewer rows, or ask a server")).into()
}

pub(crate) fn cut_off() -> Error {
    Error::malformed("a value is incomplete")
}

/// Takes the bytes of the next value.
pub(crate) fn take<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], Error> {
    let length = Scanner::new(1).scan(rest)?;
    length.and_then(|length| rest.split_off(..length)).ok_or_else(cut_off)
}

/// Decodes the next value. All strings become bytes.
pub(crate) fn decode(rest: &mut &[u8]) -> Result<Value, Error> {
    decode_within(rest, DEPTH_MAX, &mut { VALUES_MAX })
}

fn decode_within(rest: &mut &[u8], depth: usize, budget: &mut u64) -> Result<Value, Error> {
    let Head { kind, size, count } = head(rest).ok_or_else(cut_off)?;
    let length =
        usize::try_from(count).ok().filter(|it| *it <= rest.len() - size).ok_or_else(cut_off)?;
    if matches!(kind, Kind::Nil | Kind::Scalar) {
        return rmpv::decode::read_value(rest).map_err(|_| cut_off());
    }
    *rest = &rest[size..];
    if kind == Kind::Bytes {
        return Ok(rest.split_off(..length).unwrap_or_default().into());
    }
    let depth = depth.checked_sub(1).ok_or_else(|| too_large(DEPTH_MAX as u64, "levels"))?;
    *budget = budget.checked_sub(count).ok_or_else(|| too_large(VALUES_MAX, "values"))?;
    if kind == Kind::List {
        return (0..length).map(|_| decode_within(rest, depth, budget)).collect();
    }
    let mut fields = Vec::with_capacity(length / 2);
    for _ in 0..length / 2 {
        let name = decode_within(rest, depth, budget)?;
        // Over half of the values in a usual instance are the unset fields of these.
        let is_bulky = matches!(name.as_slice(), Some(b"Definition" | b"Proxy" | b"Connect"));
        match is_bulky.then(|| after_unset(rest, 1)).flatten() {
            Some(after) => *rest = after,
            None => fields.push((name, decode_within(rest, depth, budget)?)),
        }
    }
    Ok(Value::Map(fields))
}

/// What follows a structure, if none of its fields is set.
fn after_unset(bytes: &[u8], depth: usize) -> Option<&[u8]> {
    let Head { size, count, .. } = head(bytes).filter(|it| it.kind == Kind::Map)?;
    (0..count / 2).try_fold(&bytes[size..], |rest, _| {
        let Marker::FixStr(length) = Marker::from_u8(*rest.first()?) else { return None };
        match rest[1..].split_at_checked(length.into())? {
            (b"Expose" | b"MeshGateway", inner) => after_unset(inner, depth.checked_sub(1)?),
            (_, value) => matches!(
                Marker::from_u8(*value.first()?),
                Marker::Null | Marker::False | Marker::FixPos(0) | Marker::FixStr(0)
            )
            .then(|| &value[1..]),
        }
    })
}

/// Appends a value. The library would write bytes that are not UTF-8 as `bin`, which Consul refuses for a key.
pub(crate) fn encode(value: &Value, out: &mut Vec<u8>) {
    let short = |length: usize| u32::try_from(length).unwrap_or(u32::MAX);
    // Writing to memory cannot fail.
    match value {
        Value::Binary(bytes) => {
            let _ = rmp::encode::write_str_len(out, short(bytes.len()));
            out.extend_from_slice(bytes);
        }
        Value::Array(items) => {
            let _ = rmp::encode::write_array_len(out, short(items.len()));
            items.iter().for_each(|item| encode(item, out));
        }
        Value::Map(fields) => {
            let _ = rmp::encode::write_map_len(out, short(fields.len()));
            fields.iter().flat_map(|(name, value)| [name, value]).for_each(|it| encode(it, out));
        }
        scalar => _ = rmpv::encode::write_value(out, scalar),
    }
}
