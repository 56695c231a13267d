//! Splits the input into tokens. Nothing here depends on the decoded type.

use std::io::{self, Read as _};

use rmp::Marker;
use serde::de::{Error as _, Expected, Unexpected};

use super::Error;

/// Deepest nesting of arrays, maps and enum variants.
const DEPTH_MAX: u16 = 256;

/// A scalar, or the header of a value with this length.
#[derive(Clone, Copy)]
pub(super) enum Token {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Negative(i64),
    Float(f64),
    Str(u32),
    Bin(u32),
    Array(u32),
    Map(u32),
}

/// The deserializer. It reads no byte beyond a value, and allocates only for bytes that have arrived.
pub(crate) struct Reader<'a> {
    slice: &'a [u8],
    stream: Option<&'a mut dyn io::Read>,
    buffer: Vec<u8>,
    pub(super) peeked: Option<Token>,
    /// Bytes that remain of a binary which is read as an array.
    raw: u32,
    depth_left: u16,
}

#[cold]
fn cut_short() -> Error {
    Error::custom("unexpected end of the data")
}

impl Token {
    #[cold]
    pub(super) fn mismatch(self, expected: &dyn Expected) -> Error {
        let found = match self {
            Self::Nil => Unexpected::Unit,
            Self::Bool(it) => Unexpected::Bool(it),
            Self::Unsigned(it) => Unexpected::Unsigned(it),
            Self::Negative(it) => Unexpected::Signed(it),
            Self::Float(it) => Unexpected::Float(it),
            Self::Str(_) => Unexpected::Other("string"),
            Self::Bin(_) => Unexpected::Other("bytes"),
            Self::Array(_) => Unexpected::Seq,
            Self::Map(_) => Unexpected::Map,
        };
        Error::invalid_type(found, expected)
    }

    fn signed(number: i64) -> Self {
        u64::try_from(number).map_or(Self::Negative(number), Self::Unsigned)
    }
}

impl<'a> Reader<'a> {
    /// Reads from memory.
    #[must_use]
    pub(crate) const fn new(slice: &'a [u8]) -> Self {
        Self {
            slice,
            stream: None,
            buffer: Vec::new(),
            peeked: None,
            raw: 0,
            depth_left: DEPTH_MAX,
        }
    }

    /// Reads from a stream, which should be buffered.
    pub(crate) fn streaming(stream: &'a mut dyn io::Read, depth_max: u16) -> Self {
        Self { stream: Some(stream), depth_left: depth_max, ..Self::new(&[]) }
    }

    fn fixed<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        if let Some((bytes, rest)) = self.slice.split_first_chunk() {
            self.slice = rest;
            return Ok(*bytes);
        }
        let mut bytes = [0; N];
        self.stream
            .as_mut()
            .ok_or_else(cut_short)?
            .read_exact(&mut bytes)
            .map_err(Error::custom)?;
        Ok(bytes)
    }

    pub(super) fn take(&mut self, length: u32) -> Result<&[u8], Error> {
        let Some(stream) = &mut self.stream else {
            return self.slice.split_off(..length as usize).ok_or_else(cut_short);
        };
        if let Some(known) = self.buffer.get_mut(..length as usize) {
            stream.read_exact(known).map_err(Error::custom)?;
        } else {
            self.buffer.clear();
            stream.take(length.into()).read_to_end(&mut self.buffer).map_err(Error::custom)?;
        }
        self.buffer.get(..length as usize).ok_or_else(cut_short)
    }

    #[inline(never)]
    pub(super) fn token(&mut self) -> Result<Token, Error> {
        macro_rules! number {
            ($kind:ty) => {
                <$kind>::from_be_bytes(self.fixed()?)
            };
        }
        if let Some(token) = self.peeked.take() {
            return Ok(token);
        }
        let first = number!(u8);
        if self.raw > 0 {
            self.raw -= 1;
            return Ok(Token::Unsigned(first.into()));
        }
        Ok(match Marker::from_u8(first) {
            Marker::Null => Token::Nil,
            Marker::False => Token::Bool(false),
            Marker::True => Token::Bool(true),
            Marker::FixPos(it) => Token::Unsigned(it.into()),
            Marker::U8 => Token::Unsigned(number!(u8).into()),
            Marker::U16 => Token::Unsigned(number!(u16).into()),
            Marker::U32 => Token::Unsigned(number!(u32).into()),
            Marker::U64 => Token::Unsigned(number!(u64)),
            Marker::FixNeg(it) => Token::Negative(it.into()),
            Marker::I8 => Token::signed(number!(i8).into()),
            Marker::I16 => Token::signed(number!(i16).into()),
            Marker::I32 => Token::signed(number!(i32).into()),
            Marker::I64 => Token::signed(number!(i64)),
            Marker::F32 => Token::Float(number!(f32).into()),
            Marker::F64 => Token::Float(number!(f64)),
            Marker::FixStr(it) => Token::Str(it.into()),
            Marker::Str8 => Token::Str(number!(u8).into()),
            Marker::Str16 => Token::Str(number!(u16).into()),
            Marker::Str32 => Token::Str(number!(u32)),
            Marker::Bin8 => Token::Bin(number!(u8).into()),
            Marker::Bin16 => Token::Bin(number!(u16).into()),
            Marker::Bin32 => Token::Bin(number!(u32)),
            Marker::FixArray(it) => Token::Array(it.into()),
            Marker::Array16 => Token::Array(number!(u16).into()),
            Marker::Array32 => Token::Array(number!(u32)),
            Marker::FixMap(it) => Token::Map(it.into()),
            Marker::Map16 => Token::Map(number!(u16).into()),
            Marker::Map32 => Token::Map(number!(u32)),
            Marker::Reserved
            | Marker::Ext8
            | Marker::Ext16
            | Marker::Ext32
            | Marker::FixExt1
            | Marker::FixExt2
            | Marker::FixExt4
            | Marker::FixExt8
            | Marker::FixExt16 => {
                return Err(Error::custom(format_args!("no value begins with {first:#x}")));
            }
        })
    }

    /// Consumes the next token if it is nil.
    #[inline(never)]
    pub(super) fn is_nil(&mut self) -> Result<bool, Error> {
        self.peeked = Some(self.token()?).filter(|token| !matches!(token, Token::Nil));
        Ok(self.peeked.is_none())
    }

    #[inline(never)]
    pub(super) fn text(&mut self) -> Result<&str, Error> {
        let token = self.token()?;
        let (Token::Str(length) | Token::Bin(length)) = token else {
            return Err(token.mismatch(&"a string"));
        };
        str::from_utf8(self.take(length)?).map_err(Error::custom)
    }

    /// A binary, a string, or an array of bytes.
    #[inline(never)]
    pub(super) fn bytes(&mut self) -> Result<&[u8], Error> {
        let token = self.token()?;
        if let Token::Str(length) | Token::Bin(length) = token {
            return self.take(length);
        }
        self.peeked = Some(token);
        self.buffer = serde::Deserialize::deserialize(&mut *self)?;
        Ok(&self.buffer)
    }

    /// Begins an array, and returns its length.
    #[inline(never)]
    pub(super) fn array(&mut self) -> Result<u32, Error> {
        let token = self.token()?;
        let (Token::Array(length) | Token::Bin(length)) = token else {
            return Err(token.mismatch(&"an array"));
        };
        if matches!(token, Token::Bin(_)) {
            self.raw = length;
        }
        self.enter().map(|()| length)
    }

    pub(super) fn enter(&mut self) -> Result<(), Error> {
        let left = self.depth_left.checked_sub(1);
        self.depth_left = left.ok_or_else(|| Error::custom("depth limit exceeded"))?;
        Ok(())
    }

    pub(super) const fn leave(&mut self) {
        self.depth_left += 1;
    }

    #[inline(never)]
    pub(super) fn skip(&mut self) -> Result<(), Error> {
        let mut values = 1_u64;
        while values > 0 {
            let inner = match self.token()? {
                Token::Str(length) | Token::Bin(length) => self.take(length).map(|_| 0)?,
                Token::Array(length) => length.into(),
                Token::Map(length) => 2 * u64::from(length),
                Token::Nil
                | Token::Bool(_)
                | Token::Unsigned(_)
                | Token::Negative(_)
                | Token::Float(_) => 0,
            };
            values = (values - 1).saturating_add(inner);
        }
        Ok(())
    }
}
