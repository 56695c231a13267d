//! A serde deserializer for the MessagePack that `rmp_serde` writes.
//!
//! The deserializer of `rmp_serde` is generic over its input, and instantiates every method of every visitor. This one has one
//! type for slices and streams, calls the one method that a type asks for, and leaves the parsing to non-generic code.

mod access;
mod reader;
#[cfg(test)]
mod tests;

use std::fmt;

pub(crate) use reader::Reader;
use serde::de::DeserializeOwned;

/// Why the input is not a value of the type. It is one word, because every decoder passes it on.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
#[expect(clippy::box_collection, reason = "a thin pointer")]
pub(crate) struct Error(Box<String>);

impl serde::de::Error for Error {
    #[cold]
    #[inline(never)]
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self(Box::new(message.to_string()))
    }
}

/// Decodes the value with which `bytes` begin.
///
/// # Errors
/// They are cut short, or hold another type.
pub(crate) fn from_slice<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    T::deserialize(&mut Reader::new(bytes))
}
