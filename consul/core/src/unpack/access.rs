//! Serde's traits. Each function here is compiled once per decoded type, so it does as little as it can.

use std::slice;

use serde::de::value::StrDeserializer;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};

use super::Error;
use super::reader::{Reader, Token};

type Names = &'static [&'static str];

/// Keeps the decoder of a type out of those of the types that contain it.
#[inline(never)]
fn value<'de, S: DeserializeSeed<'de>>(
    reader: &mut Reader<'_>,
    seed: S,
) -> Result<S::Value, Error> {
    seed.deserialize(reader)
}

/// The rest of an array or map.
struct Items<'r, 'a> {
    reader: &'r mut Reader<'a>,
    left: u32,
}

impl<'r, 'a> Items<'r, 'a> {
    #[inline(never)]
    fn of_map(reader: &'r mut Reader<'a>) -> Result<Self, Error> {
        let token = reader.token()?;
        let Token::Map(left) = token else { return Err(token.mismatch(&"a map")) };
        reader.enter()?;
        Ok(Self { reader, left })
    }

    #[inline(never)]
    fn end(&mut self) -> Result<(), Error> {
        self.reader.leave();
        match self.left {
            0 => Ok(()),
            left => Err(Error::custom(format_args!("{left} values too many"))),
        }
    }
}

impl<'de> SeqAccess<'de> for Items<'_, '_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        match value(self.reader, seed) {
            Ok(value) => Ok(Some(value)),
            Err(error) => Err(error),
        }
    }

    /// Some collections reserve as much as this says, and the input may lie.
    fn size_hint(&self) -> Option<usize> {
        Some(self.left.min(4096) as usize)
    }
}

impl<'de> MapAccess<'de> for Items<'_, '_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        value(self.reader, seed)
    }

    fn size_hint(&self) -> Option<usize> {
        SeqAccess::size_hint(self)
    }
}

/// The rest of a struct. One that is written as an array is presented as a map too, so its fields must have no aliases.
struct Fields<'r, 'a> {
    items: Items<'r, 'a>,
    positional: Option<slice::Iter<'static, &'static str>>,
}

impl<'r, 'a> Fields<'r, 'a> {
    #[inline(never)]
    fn begin(reader: &'r mut Reader<'a>, names: Names) -> Result<Self, Error> {
        let token = reader.token()?;
        let (Token::Map(left) | Token::Array(left)) = token else {
            return Err(token.mismatch(&"a struct"));
        };
        reader.enter()?;
        let positional = matches!(token, Token::Array(_)).then(|| names.iter());
        Ok(Self { items: Items { reader, left }, positional })
    }

    /// The visitor of a struct asks until this returns `None`.
    #[inline(never)]
    fn name(&mut self) -> Result<Option<&str>, Error> {
        if self.items.left == 0 || self.positional.as_ref().is_some_and(|names| names.len() == 0) {
            return self.items.end().map(|()| None);
        }
        self.items.left -= 1;
        match &mut self.positional {
            Some(names) => Ok(names.next().copied()),
            None => self.items.reader.text().map(Some),
        }
    }
}

impl<'de> MapAccess<'de> for Fields<'_, '_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        let Some(name) = self.name()? else { return Ok(None) };
        match seed.deserialize(StrDeserializer::new(name)) {
            Ok(field) => Ok(Some(field)),
            Err(error) => Err(error),
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        value(self.items.reader, seed)
    }
}

/// A variant of an enum: its name, or a map from its name to its content.
struct Variant<'r, 'a> {
    reader: &'r mut Reader<'a>,
    has_content: bool,
}

impl<'r, 'a> Variant<'r, 'a> {
    #[inline(never)]
    fn begin(reader: &'r mut Reader<'a>) -> Result<Self, Error> {
        reader.peeked = Some(reader.token()?).filter(|token| !matches!(token, Token::Map(1)));
        reader.enter()?;
        Ok(Self { has_content: reader.peeked.is_none(), reader })
    }

    #[inline(never)]
    fn content(self) -> Result<&'r mut Reader<'a>, Error> {
        if self.has_content {
            Ok(self.reader)
        } else {
            Err(Error::custom("a variant lacks its content"))
        }
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, '_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        match seed.deserialize(StrDeserializer::new(self.reader.text()?)) {
            Ok(variant) => Ok((variant, self)),
            Err(error) => Err(error),
        }
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, '_> {
    type Error = Error;

    #[inline(never)]
    fn unit_variant(self) -> Result<(), Error> {
        if self.has_content { serde::Deserialize::deserialize(self.reader) } else { Ok(()) }
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        value(self.content()?, seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.content()?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, names: Names, visitor: V) -> Result<V::Value, Error> {
        self.content()?.deserialize_struct("", names, visitor)
    }
}

macro_rules! forward {
    ($($method:ident($($unused:ty),*) => $target:ident;)*) => {
        $(fn $method<V: Visitor<'de>>(self, $(_: $unused,)* visitor: V) -> Result<V::Value, Error> {
            self.$target(visitor)
        })*
    };
}

/// A number of 128 bits is written as 16 bytes.
macro_rules! wide {
    ($method:ident, $visit:ident, $kind:ty) => {
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.peeked = Some(self.token()?);
            if !matches!(self.peeked, Some(Token::Bin(_))) {
                return self.deserialize_any(visitor);
            }
            visitor.$visit(<$kind>::from_be_bytes(self.bytes()?.try_into().map_err(Error::custom)?))
        }
    };
}

impl<'de> Deserializer<'de> for &mut Reader<'_> {
    type Error = Error;

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.token()? {
            Token::Nil => visitor.visit_unit(),
            Token::Bool(it) => visitor.visit_bool(it),
            Token::Unsigned(it) => visitor.visit_u64(it),
            Token::Negative(it) => visitor.visit_i64(it),
            Token::Float(it) => visitor.visit_f64(it),
            Token::Bin(length) => visitor.visit_bytes(self.take(length)?),
            Token::Str(length) => {
                let bytes = self.take(length)?;
                match str::from_utf8(bytes) {
                    Ok(text) => visitor.visit_str(text),
                    Err(_) => visitor.visit_bytes(bytes),
                }
            }
            token @ Token::Array(_) => {
                self.peeked = Some(token);
                self.deserialize_seq(visitor)
            }
            token @ Token::Map(_) => {
                self.peeked = Some(token);
                self.deserialize_map(visitor)
            }
        }
    }

    // There are few scalar types, so their visitors may be instantiated in full.
    serde::forward_to_deserialize_any!(bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char unit identifier);
    wide!(deserialize_i128, visit_i128, i128);
    wide!(deserialize_u128, visit_u128, u128);
    forward! {
        deserialize_string() => deserialize_str;
        deserialize_byte_buf() => deserialize_bytes;
        deserialize_tuple(usize) => deserialize_seq;
        deserialize_tuple_struct(&'static str, usize) => deserialize_seq;
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str(self.text()?)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bytes(self.bytes()?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.is_nil()? { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        let token = self.token()?;
        if matches!(token, Token::Nil | Token::Array(0)) {
            visitor.visit_unit()
        } else {
            Err(token.mismatch(&visitor))
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut items = Items { left: self.array()?, reader: self };
        let result = visitor.visit_seq(&mut items);
        if result.is_ok() {
            items.end()?;
        }
        result
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut items = Items::of_map(self)?;
        let result = visitor.visit_map(&mut items);
        if result.is_ok() {
            items.end()?;
        }
        result
    }

    #[inline(never)]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_map(Fields::begin(self, names)?)
    }

    #[inline(never)]
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        let result = visitor.visit_enum(Variant::begin(self)?);
        self.leave();
        result
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.skip()?;
        visitor.visit_unit()
    }
}
