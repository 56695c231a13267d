//! How a filter reads a row: field by field, as its JSON form would show them, but without building that.

use std::collections::BTreeMap;

use serde_json::Value;

/// The value at the end of a path.
#[derive(Clone, Copy)]
pub(crate) enum Leaf<'a> {
    Null,
    Text(&'a str),
    Number(f64),
    Bool(bool),
    Words(&'a [String]),
    Texts(&'a BTreeMap<String, String>),
    Values(&'a [Value]),
    Object(&'a serde_json::Map<String, Value>),
    /// A list of objects, of which a filter can only ask whether it is empty.
    Rows(usize),
}

/// A condition. It gets `None` for a field that the answer leaves out.
pub(crate) type Fits<'a> = &'a mut dyn FnMut(Option<Leaf<'_>>) -> bool;

pub(crate) trait Fields {
    /// Whether a value at a path of the schema satisfies `fits`; in a list, one element is enough.
    fn any(&self, path: &[String], fits: Fits<'_>) -> bool;
}

/// Implements [`Fields`] for an object. A field whose `if` fails is left out.
macro_rules! fields {
    ($shape:ty, |$it:ident| { $($name:literal $(if $is_shown:expr)? => $value:expr,)* }) => {
        impl $crate::filter::Fields for $shape {
            fn any(&self, path: &[String], fits: $crate::filter::Fits<'_>) -> bool {
                let ($it, [name, rest @ ..]) = (self, path) else { return false };
                match name.as_str() {
                    $($name $(if $is_shown)? => $value.any(rest, fits),)*
                    _ => fits(None),
                }
            }
        }
    };
}
pub(crate) use fields;

/// [`Fields::any`] for a list of objects.
pub(crate) fn any_row<T: Fields>(
    mut rows: impl ExactSizeIterator<Item = T>,
    path: &[String],
    fits: Fits<'_>,
) -> bool {
    if path.is_empty() {
        fits(Some(Leaf::Rows(rows.len())))
    } else {
        rows.any(|row| row.any(path, fits))
    }
}

impl Fields for Leaf<'_> {
    fn any(&self, path: &[String], fits: Fits<'_>) -> bool {
        let [name, rest @ ..] = path else { return fits(Some(*self)) };
        let found = match self {
            Self::Values(values) => return values.iter().any(|it| it.any(path, fits)),
            Self::Texts(map) => map.get(name).map(|it| it.any(rest, fits)),
            Self::Object(map) => map.get(name).map(|it| it.any(rest, fits)),
            _ => None,
        };
        found.unwrap_or_else(|| fits(None))
    }
}

macro_rules! leaves {
    ($($kind:ty: |$it:ident| $leaf:expr;)*) => {$(
        impl Fields for $kind {
            fn any(&self, path: &[String], fits: Fits<'_>) -> bool {
                let $it = self;
                $leaf.any(path, fits)
            }
        }
    )*};
}

leaves! {
    str: |it| Leaf::Text(it);
    i64: |it| Leaf::Number(*it as f64);
    u64: |it| Leaf::Number(*it as f64);
    bool: |it| Leaf::Bool(*it);
    [String]: |it| Leaf::Words(it);
    BTreeMap<String, String>: |it| Leaf::Texts(it);
    Value: |it| match it {
        Value::Null => Leaf::Null,
        Value::Bool(it) => Leaf::Bool(*it),
        Value::Number(it) => Leaf::Number(it.as_f64().unwrap_or_default()),
        Value::String(it) => Leaf::Text(it),
        Value::Array(it) => Leaf::Values(it),
        Value::Object(it) => Leaf::Object(it),
    };
}

impl<T: Fields + ?Sized> Fields for &T {
    fn any(&self, path: &[String], fits: Fits<'_>) -> bool {
        T::any(self, path, fits)
    }
}

impl<T: Fields> Fields for Option<T> {
    fn any(&self, path: &[String], fits: Fits<'_>) -> bool {
        match self {
            Some(value) => value.any(path, fits),
            None => Leaf::Null.any(path, fits),
        }
    }
}

impl<T: Fields> Fields for Vec<T> {
    fn any(&self, path: &[String], fits: Fits<'_>) -> bool {
        any_row(self.iter(), path, fits)
    }
}
