//! The macros behind the table in `keys.rs`, and the conversion of raw values to the types of its fields.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use super::RawConfig;

/// What a key takes in a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Type {
    Text,
    /// A bool that is off by default.
    Switch,
    /// A bool that is on by default.
    On,
    Number,
    /// A number that may have a fraction; it is kept in thousandths.
    Rate,
    Duration,
    /// A list of strings.
    List,
    /// A map from strings to strings.
    Map,
    /// Anything: only whether it has content is kept, as a switch.
    Block,
    /// A block of which only `enabled` is kept, as a switch.
    Enabled,
}

impl Type {
    /// Whether a field that is read as `field` finds the values of such a key.
    pub const fn fits(self, field: Self) -> bool {
        self as u8 == field as u8
            || matches!((self, field), (Self::On, Self::Switch) | (Self::Rate, Self::Number))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// It is read when the agent starts.
    Start,
    /// It is read again at each reload.
    Reload,
    /// It has no effect; setting it logs a warning with this reason.
    Ignored(&'static str),
    /// A protection that the agent cannot give: asking for it stops the start.
    Refused(&'static str),
    /// Nothing reads it, and it needs no warning of its own: see its comment.
    Moot,
}

/// A flag of `consul agent`.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    pub name: &'static str,
    /// Its position in the help.
    pub rank: u8,
    pub key: &'static str,
    pub kind: Type,
}

/// The type of a field in a section.
pub(super) trait Field: Sized {
    const TYPE: Type;

    /// `None`: the key is unset or empty, or its value does not fit. `rules` refuses the latter where it is an error.
    fn read(raw: &RawConfig, key: &str, kind: Type) -> Option<Self>;
}

macro_rules! fields {
    ($($ty:ty: $kind:ident, |$raw:ident, $key:ident| $read:expr;)*) => {$(
        impl Field for $ty {
            const TYPE: Type = Type::$kind;

            fn read($raw: &RawConfig, $key: &str, _: Type) -> Option<Self> {
                $read
            }
        }
    )*};
}

fields! {
    String: Text, |raw, key| raw.texts.get(key).filter(|text| !text.is_empty()).cloned();
    IpAddr: Text, |raw, key| raw.text(key).parse().ok();
    i64: Number, |raw, key| raw.numbers.get(key).copied();
    u32: Number, |raw, key| Self::try_from(*raw.numbers.get(key)?).ok();
    u64: Number, |raw, key| Self::try_from(*raw.numbers.get(key)?).ok();
    usize: Number, |raw, key| Self::try_from(*raw.numbers.get(key)?).ok();
    Duration: Duration, |raw, key| u64::try_from(*raw.durations.get(key)?).ok().map(Self::from_nanos);
    Vec<String>: List, |raw, key| raw.lists.get(key).cloned();
    BTreeMap<String, String>: Map, |raw, key| raw.maps.get(key).cloned();
}

impl Field for bool {
    const TYPE: Type = Type::Switch;

    fn read(raw: &RawConfig, key: &str, kind: Type) -> Option<Self> {
        raw.switches.get(key).copied().or((kind == Type::On).then_some(true))
    }
}

impl<T: Field> Field for Option<T> {
    const TYPE: Type = T::TYPE;

    fn read(raw: &RawConfig, key: &str, kind: Type) -> Option<Self> {
        T::read(raw, key, kind).map(Some)
    }
}

/// Declares `KEYS`, `FLAGS` and a struct for each named section. `keys.rs` explains the syntax.
macro_rules! keys {
    ($($(#[$doc:meta])* section $section:tt {$(
        $key:literal, $kind:ident, $effect:expr $(, flag $flag:literal @ $rank:literal)?
        $(=> $field:ident: $ty:ty $(= $default:expr $(, if $counts:path)?)?)?;
    )*})*) => {
        pub const KEYS: &[(&str, Type, Effect)] = &[$($(($key, Type::$kind, $effect),)*)*];
        pub const FLAGS: &[Flag] =
            &[$($($(Flag { name: $flag, rank: $rank, key: $key, kind: Type::$kind },)?)*)*];
        $(section!($section $(#[$doc])* {
            $($($key, $kind, $field: $ty $(= $default $(, if $counts)?)?;)?)*
        });)*
    };
}
pub(super) use keys;

/// The struct of one section, and its reader.
macro_rules! section {
    (_ {}) => {};
    ($section:ident $(#[$doc:meta])* {
        $($key:literal, $kind:ident, $field:ident: $ty:ty $(= $default:expr $(, if $counts:path)?)?;)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub struct $section {$(pub $field: $ty,)*}

        $(const _: () = assert!(Type::$kind.fits(<$ty as Field>::TYPE), $key);)*

        impl $section {
            pub fn read(raw: &RawConfig) -> Self {
                Self {$($field: {
                    let value = <$ty as Field>::read(raw, $key, Type::$kind);
                    $(let value = value$(.filter(|value| $counts(value)))?.or_else(|| Some($default));)?
                    value.unwrap_or_default()
                },)*}
            }
        }
    };
}
pub(super) use section;

/// The name of a key, for the rules that read raw values. An undeclared name does not compile.
#[macro_export]
macro_rules! consul_key {
    ($name:literal) => {{
        const _: () = assert!($crate::consul::declare::is_declared($name), "no such key");
        $name
    }};
}
pub use consul_key as key;

pub const fn is_declared(name: &str) -> bool {
    let (mut keys, mut flags) = (super::keys::KEYS, super::keys::FLAGS_WITHOUT_KEY);
    while let [(key, ..), rest @ ..] = keys {
        if is_same(key, name) {
            return true;
        }
        keys = rest;
    }
    while let [flag, rest @ ..] = flags {
        if is_same(flag.key, name) {
            return true;
        }
        flags = rest;
    }
    false
}

/// `==` on strings is not `const`.
const fn is_same(left: &str, right: &str) -> bool {
    let (mut left, mut right) = (left.as_bytes(), right.as_bytes());
    while let ([a, left_rest @ ..], [b, right_rest @ ..]) = (left, right) {
        if *a != *b {
            return false;
        }
        (left, right) = (left_rest, right_rest);
    }
    left.is_empty() && right.is_empty()
}
