//! The result of a call. Its lists are decoded row by row, because a decoded value takes ten times its bytes.

use bytes::Bytes;
use rmpv::Value;
use uwasa_consul_core::api::QueryMeta;
use uwasa_consul_core::store::restore::consul::object::{Cause, Object};
use uwasa_core::time::MILLISECOND;

use crate::error::Error;
use crate::wire::{self, Head, Kind, VALUES_MAX};

/// A result has about ten fields.
const FIELDS_MAX: u64 = 256;

pub(crate) struct Answer {
    bytes: Bytes,
    fields: Vec<(Bytes, Bytes)>,
}

impl Answer {
    pub(crate) fn new(bytes: Bytes) -> Result<Self, Error> {
        let mut fields = Vec::new();
        if let Some(Head { kind: Kind::Map, size, count }) = wire::head(&bytes) {
            let mut rest = &bytes[size..];
            for _ in 0..(count / 2).min(FIELDS_MAX) {
                let (name, value) = (wire::take(&mut rest)?, wire::take(&mut rest)?);
                let name = &name[wire::head(name).map_or(0, |it| it.size)..];
                fields.push((bytes.slice_ref(name), bytes.slice_ref(value)));
            }
        }
        Ok(Self { bytes, fields })
    }

    /// Servers send empty fields too. So one that is missing has another name in their version, and must not read as empty.
    fn raw(&self, name: &'static str) -> Result<&[u8], Error> {
        let found = self.fields.iter().find(|(known, _)| known == name);
        Ok(&found.ok_or(Cause::Field(name))?.1)
    }

    pub(crate) fn whole(&self) -> Result<Value, Error> {
        wire::decode(&mut &self.bytes[..])
    }

    pub(crate) fn field(&self, name: &'static str) -> Result<Value, Error> {
        wire::decode(&mut self.raw(name)?)
    }

    pub(crate) fn text(&self, name: &'static str) -> Result<String, Error> {
        Ok(String::from_utf8_lossy(self.field(name)?.as_slice().unwrap_or_default()).into_owned())
    }

    pub(crate) fn number(&self, name: &'static str) -> u64 {
        self.field(name).ok().and_then(|it| it.as_u64()).unwrap_or(0)
    }

    pub(crate) fn is(&self, name: &'static str) -> bool {
        matches!(self.field(name), Ok(Value::Boolean(true)))
    }

    /// Reads the objects in a field: none, one, or a list.
    pub(crate) fn each(
        &self,
        name: &'static str,
        read: &mut dyn FnMut(Object<'_>),
    ) -> Result<(), Error> {
        let bytes = self.raw(name)?;
        let (mut rest, count) = match wire::head(bytes).ok_or_else(wire::cut_off)? {
            Head { kind: Kind::List | Kind::Nil, size, count } => (&bytes[size..], count),
            _ => (bytes, 1),
        };
        if count > VALUES_MAX {
            return Err(wire::too_large(VALUES_MAX, "rows"));
        }
        (0..count).try_for_each(|_| Ok(Object::read(&wire::decode(&mut rest)?, &mut *read)?))
    }

    /// At least 1, because a query with index 0 does not block.
    pub(crate) fn index(&self) -> u64 {
        self.number("Index").max(1)
    }

    pub(crate) fn meta(&self) -> QueryMeta {
        QueryMeta {
            has_leader: self.is("KnownLeader"),
            last_contact: self.number("LastContact") / MILLISECOND,
        }
    }
}
