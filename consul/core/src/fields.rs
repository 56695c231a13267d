//! Reads user-written JSON objects field by field, with case-insensitive names and errors that name the field.

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use uwasa_core::collections::CollectTree as _;
use uwasa_core::text::start;

/// Most problems, and most unknown names of inner objects, that are reported.
const PROBLEMS_MAX: usize = 100;
/// Bytes of a name or value that a message shows.
const SHOWN_BYTES: usize = 200;

/// Truncates a string for an error message.
fn brief(text: &str) -> String {
    let shown = start(text, SHOWN_BYTES);
    if shown.len() < text.len() { format!("{shown}...") } else { text.to_owned() }
}

/// How names of fields are compared, and what their values may be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Style {
    /// Files: `snake_case` in any case; durations have a unit.
    File,
    /// Requests: `CamelCase` or `snake_case` in any case; durations may be numbers of nanoseconds.
    Request,
}

impl Style {
    pub(crate) fn is_same(self, key: &str, name: &str) -> bool {
        fn letters(text: &str) -> impl Iterator<Item = u8> {
            text.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
        }
        match self {
            Self::File => key.eq_ignore_ascii_case(name),
            Self::Request => letters(key).eq(letters(name)),
        }
    }
}

/// A field that is invalid or unknown, and where it is in the document.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FieldError {
    /// Its path, such as `services.checks.ttl`; empty for the document itself.
    pub path: String,
    /// The index in each list of objects on that path, outermost first.
    pub indexes: Vec<usize>,
    /// What is wrong with its value; `None` if the field is unknown.
    pub reason: Option<String>,
    /// The reason without the value that it quotes, if it quotes one.
    redacted: Option<String>,
}

impl FieldError {
    fn new(path: String, reason: Option<String>) -> Self {
        Self { path, indexes: Vec::new(), reason, redacted: None }
    }

    /// Removes a misplaced value from the reason: it may be a secret.
    pub fn redact(&mut self) {
        self.reason = self.redacted.take().or_else(|| self.reason.take());
    }
}

impl std::fmt::Display for FieldError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.path.as_str(), &self.reason) {
            (path, None) => write!(f, "invalid config key {path}"),
            ("", Some(reason)) => write!(f, "the document {reason}"),
            (path, Some(reason)) => write!(f, "'{path}' {reason}"),
        }
    }
}

impl std::error::Error for FieldError {}

/// An object whose fields are taken one by one. Those left at the end are unknown fields.
#[derive(Debug)]
pub struct Fields {
    style: Style,
    /// The object's path: empty at the top level, or such as `service.check`.
    path: String,
    rest: Vec<(String, Value)>,
    /// The unknown fields of nested objects.
    unknown: Vec<FieldError>,
    problems: Vec<FieldError>,
}

/// Go's name for the kind of a value.
fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "list",
        Value::Object(_) => "object",
    }
}

/// A string in a list or a map. As in Consul, `null` is the empty string: JSON encoders write it for a variable that is not set.
fn element(value: &Value) -> Option<String> {
    if value.is_null() { Some(String::new()) } else { value.as_str().map(str::to_owned) }
}

/// An integer, also if it is written as `8080.0` or `1e3`: some generators of JSON have only floats.
#[expect(clippy::cast_possible_truncation, reason = "it is whole and in range")]
pub(crate) fn whole(value: &Value) -> Option<i64> {
    /// From 2^53 on, a float may not be the number that was written.
    const INEXACT: f64 = 9_007_199_254_740_992.0;
    let exact = || value.as_f64().filter(|it| it.fract() == 0.0 && it.abs() < INEXACT);
    value.as_i64().or_else(|| exact().map(|it| it as i64))
}

impl Fields {
    /// The fields of an object; `null` is an empty one. Of a name that is given twice the last value counts.
    ///
    /// # Errors
    /// The value is not an object.
    pub fn new(style: Style, path: &str, value: Value) -> Result<Self, String> {
        Self::open(style, path, value).map_err(|error| error.to_string())
    }

    /// [`Fields::new`] with a typed error.
    ///
    /// # Errors
    /// The value is not an object.
    pub fn open(style: Style, path: &str, value: Value) -> Result<Self, FieldError> {
        let object = match value {
            Value::Object(object) => object,
            Value::Null => Map::new(),
            other => {
                let reason = format!("expected an object, got a {}", kind(&other));
                return Err(FieldError::new(path.to_owned(), Some(reason)));
            }
        };
        Ok(Self {
            style,
            path: path.to_owned(),
            rest: object.into_iter().collect(),
            unknown: Vec::new(),
            problems: Vec::new(),
        })
    }

    /// How names are compared.
    #[must_use]
    pub fn style(&self) -> Style {
        self.style
    }

    /// The path of a field.
    #[must_use]
    pub fn at(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { format!("{}.{name}", self.path) }
    }

    /// The value of a field, which is not taken.
    #[must_use]
    pub fn peek(&self, name: &str) -> Option<&Value> {
        let mut fields = self.rest.iter().rev();
        fields.find(|(key, _)| self.style.is_same(key, name)).map(|(_, value)| value)
    }

    /// Takes a field, by its name in `snake_case`; `null` counts as absent.
    pub fn take(&mut self, name: &str) -> Option<Value> {
        let style = self.style;
        let found = self.rest.extract_if(.., |(key, _)| style.is_same(key, name)).last();
        found.map(|(_, value)| value).filter(|value| !value.is_null())
    }

    /// Records an error in a field.
    pub fn wrong(&mut self, name: &str, why: &str) {
        self.misplaced(name, why, "");
    }

    /// Records an error whose message ends with `quote`, which [`FieldError::redact`] removes.
    pub fn misplaced(&mut self, name: &str, why: &str, quote: &str) {
        if self.problems.len() < PROBLEMS_MAX {
            let error = FieldError::new(self.at(name), Some(format!("{why}{quote}")));
            let redacted = (!quote.is_empty()).then(|| why.to_owned());
            self.problems.push(FieldError { redacted, ..error });
        }
    }

    fn expected<T>(&mut self, name: &str, wanted: &str, value: &Value) -> Option<T> {
        let shown = brief(&value.to_string());
        let article = if wanted == "object" { "an" } else { "a" };
        let why = format!("expected {article} {wanted}, got a {}", kind(value));
        self.misplaced(name, &why, &format!(": {shown}"));
        None
    }

    /// Takes an optional string.
    pub fn text(&mut self, name: &str) -> Option<String> {
        match self.take(name)? {
            Value::String(text) => Some(text),
            other => self.expected(name, "string", &other),
        }
    }

    /// Takes a string; empty if absent.
    pub fn text_or_empty(&mut self, name: &str) -> String {
        self.text(name).unwrap_or_default()
    }

    /// Takes an optional integer.
    pub fn integer(&mut self, name: &str) -> Option<i64> {
        let value = self.take(name)?;
        match whole(&value) {
            Some(number) => Some(number),
            None => self.expected(name, "whole number", &value),
        }
    }

    /// Takes an optional non-negative integer.
    pub fn natural(&mut self, name: &str) -> Option<u64> {
        let value = self.take(name)?;
        match value.as_u64().or_else(|| whole(&value)?.try_into().ok()) {
            Some(number) => Some(number),
            None => self.expected(name, "natural number", &value),
        }
    }

    /// Takes an optional boolean.
    pub fn boolean(&mut self, name: &str) -> Option<bool> {
        match self.take(name)? {
            Value::Bool(value) => Some(value),
            other => self.expected(name, "bool", &other),
        }
    }

    /// Takes a duration in nanoseconds; `None` if it is absent or an empty string.
    pub fn duration(&mut self, name: &str) -> Option<i64> {
        match self.take(name)? {
            Value::String(text) if text.is_empty() => None,
            Value::String(text) => match uwasa_core::duration::parse(&text) {
                Ok(duration) => Some(duration),
                Err(error) => {
                    self.wrong(name, &format!("is an invalid duration: {error}"));
                    None
                }
            },
            number if self.style == Style::Request && whole(&number).is_some() => whole(&number),
            other => self.expected(name, "string with a unit, as \"10s\"", &other),
        }
    }

    /// Takes an optional list.
    pub fn list(&mut self, name: &str) -> Option<Vec<Value>> {
        match self.take(name)? {
            Value::Array(values) => Some(values),
            other => self.expected(name, "list", &other),
        }
    }

    /// Takes a list of strings; empty if absent.
    pub fn texts(&mut self, name: &str) -> Vec<String> {
        let mut texts = Vec::new();
        for (at, value) in self.list(name).unwrap_or_default().into_iter().enumerate() {
            match element(&value) {
                Some(text) => texts.push(text),
                None => drop(self.expected::<String>(&format!("{name}[{at}]"), "string", &value)),
            }
        }
        texts
    }

    /// Takes a map of strings; empty if absent.
    pub fn map(&mut self, name: &str) -> BTreeMap<String, String> {
        let mut map = BTreeMap::new();
        for (key, value) in self.object(name).unwrap_or_default() {
            match element(&value) {
                Some(text) => drop(map.insert(key, text)),
                None => drop(self.expected::<String>(&format!("{name}[{key}]"), "string", &value)),
            }
        }
        map
    }

    /// Takes an optional object whose keys the user chooses.
    pub fn object(&mut self, name: &str) -> Option<Map<String, Value>> {
        match self.take(name)? {
            Value::Object(object) => Some(object),
            other => self.expected(name, "object", &other),
        }
    }

    /// Takes an optional nested object, and reads it with `read`.
    pub fn inner<T>(&mut self, name: &str, read: impl FnOnce(&mut Self) -> T) -> Option<T> {
        let value = self.take(name)?;
        self.read_inner(self.at(name), value, read)
    }

    /// Takes a list of nested objects; empty if absent.
    pub fn inners<T>(&mut self, name: &str, mut read: impl FnMut(&mut Self) -> T) -> Vec<T> {
        let values = self.list(name).unwrap_or_default();
        let at = self.at(name);
        let one = |(index, value)| {
            let (problems, unknown) = (self.problems.len(), self.unknown.len());
            let inner = self.read_inner(at.clone(), value, &mut read);
            for error in self.problems[problems..].iter_mut().chain(&mut self.unknown[unknown..]) {
                error.indexes.insert(0, index);
            }
            inner
        };
        values.into_iter().enumerate().filter_map(one).collect()
    }

    /// Takes a map of nested objects, and reads each with `read`; empty if absent.
    pub fn inner_map<T>(
        &mut self,
        name: &str,
        mut read: impl FnMut(&mut Self) -> T,
    ) -> BTreeMap<String, T> {
        let (object, at) = (self.object(name).unwrap_or_default(), self.at(name));
        let one = |(key, value): (String, Value)| {
            let inner = self.read_inner(format!("{at}.{}", brief(&key)), value, &mut read)?;
            Some((key, inner))
        };
        object.into_iter().filter_map(one).collect_tree()
    }

    /// Takes a map of string lists; empty if absent.
    pub fn lists(&mut self, name: &str) -> BTreeMap<String, Vec<String>> {
        let mut map = BTreeMap::new();
        for (key, value) in self.object(name).unwrap_or_default() {
            let list =
                if value.is_null() { Some(&[][..]) } else { value.as_array().map(|it| &**it) };
            match list.and_then(|list| list.iter().map(element).collect()) {
                Some(texts) => drop(map.insert(key, texts)),
                None => {
                    let at = format!("{name}[{key}]");
                    let _: Option<()> = self.expected(&at, "list of strings", &value);
                }
            }
        }
        map
    }

    /// Whether a field is a number.
    #[must_use]
    pub fn is_number(&self, name: &str) -> bool {
        self.rest.iter().any(|(key, value)| self.style.is_same(key, name) && value.is_number())
    }

    fn read_inner<T>(
        &mut self,
        at: String,
        value: Value,
        read: impl FnOnce(&mut Self) -> T,
    ) -> Option<T> {
        let (read, problems) = match Self::open(self.style, &at, value) {
            Ok(mut fields) => {
                let read = read(&mut fields);
                let room = PROBLEMS_MAX.saturating_sub(self.unknown.len());
                self.unknown.extend(fields.unknown_fields().take(room));
                (Some(read), fields.problems)
            }
            Err(problem) => (None, vec![problem]),
        };
        let room = PROBLEMS_MAX.saturating_sub(self.problems.len());
        self.problems.extend(problems.into_iter().take(room));
        read
    }

    /// Takes the remaining fields of this object, so that they are no errors. Returns their paths.
    pub fn take_rest(&mut self) -> Vec<String> {
        let rest = std::mem::take(&mut self.rest);
        rest.iter().take(PROBLEMS_MAX).map(|(key, _)| self.at(&brief(key))).collect()
    }

    /// The fields not taken, here and in nested objects.
    fn unknown_fields(&self) -> impl Iterator<Item = FieldError> {
        let own = self.rest.iter().map(|(key, _)| FieldError::new(self.at(&brief(key)), None));
        own.chain(self.unknown.iter().cloned()).take(PROBLEMS_MAX)
    }

    /// Finishes reading, and ignores unknown fields.
    ///
    /// # Errors
    /// One message per error.
    pub fn finish(self) -> Result<(), Vec<String>> {
        let messages: Vec<_> = self.problems.iter().map(ToString::to_string).collect();
        if messages.is_empty() { Ok(()) } else { Err(messages) }
    }

    /// Finishes reading, and treats unknown fields as errors.
    ///
    /// # Errors
    /// One message per error. `unknown` formats those for unknown fields.
    pub fn finish_strictly(self, unknown: impl Fn(&str) -> String) -> Result<(), Vec<String>> {
        let message = |error: &FieldError| match error.reason {
            Some(_) => error.to_string(),
            None => unknown(&error.path),
        };
        self.close().map_err(|errors| errors.iter().map(message).collect())
    }

    /// [`Fields::finish_strictly`] with typed errors.
    ///
    /// # Errors
    /// The invalid fields, then the unknown ones.
    pub fn close(mut self) -> Result<(), Vec<FieldError>> {
        let mut errors = std::mem::take(&mut self.problems);
        errors.extend(self.unknown_fields());
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_are_found_in_any_case() {
        let object =
            json!({"ServiceID": "a", "lockdelay": 5, "enable_tag_override": true, "Odd": 1});
        let mut fields = Fields::new(Style::Request, "", object).unwrap();
        assert_eq!(fields.text("service_id").as_deref(), Some("a"));
        assert_eq!(fields.duration("lock_delay"), Some(5));
        assert_eq!(fields.boolean("enable_tag_override"), Some(true));
        assert_eq!(fields.finish_strictly(str::to_owned), Err(vec!["Odd".to_owned()]));
        let mut fields = Fields::new(
            Style::File,
            "",
            json!({"Service": {"EnableTagOverride": true, "ID": "x"}}),
        )
        .unwrap();
        let read = fields.inner("service", |service| {
            (service.text("id"), service.boolean("enable_tag_override"))
        });
        assert_eq!(read, Some((Some("x".to_owned()), None)));
        assert_eq!(
            fields.finish_strictly(str::to_owned),
            Err(vec!["service.EnableTagOverride".to_owned()])
        );
    }

    #[test]
    fn a_whole_float_is_an_integer() {
        let object = json!({"a": 8080.0, "b": 1e3, "c": 1e10, "d": 80.5, "e": 1e18, "f": -1.0});
        let mut fields = Fields::new(Style::Request, "", object).unwrap();
        assert_eq!((fields.integer("a"), fields.natural("b")), (Some(8_080), Some(1_000)));
        assert_eq!(fields.duration("c"), Some(10_000_000_000));
        assert_eq!(
            (fields.integer("d"), fields.integer("e"), fields.natural("f")),
            (None, None, None)
        );
        assert_eq!(fields.finish().unwrap_err().len(), 3);
    }

    #[test]
    fn messages_about_a_huge_document_stay_small() {
        let unknown: Map<String, Value> = (0..5_000).map(|n| (format!("u{n}"), json!(1))).collect();
        let object = json!({"addresses": {"k".repeat(100_000): unknown}, "tags": vec![0; 5_000]});
        let mut fields = Fields::new(Style::Request, "", object).unwrap();
        fields.inner_map("addresses", |_| ());
        fields.texts("tags");
        let problems = fields.finish_strictly(str::to_owned).unwrap_err();
        assert_eq!(problems.len(), 2 * PROBLEMS_MAX);
        assert!(problems.iter().all(|problem| problem.len() < 2 * SHOWN_BYTES));
    }

    #[test]
    fn all_that_is_wrong_is_told_at_once() {
        let object = json!({"port": "80", "tags": [1, "a"], "interval": 10, "ttl": "5"});
        let mut fields = Fields::new(Style::File, "check", object).unwrap();
        assert_eq!((fields.integer("port"), fields.texts("tags")), (None, vec!["a".to_owned()]));
        assert_eq!((fields.duration("interval"), fields.duration("ttl")), (None, None));
        let problems = fields.finish().unwrap_err();
        assert_eq!(problems.len(), 4, "{problems:?}");
        assert_eq!(problems[0], "'check.port' expected a whole number, got a string: \"80\"");
        assert_eq!(problems[1], "'check.tags[0]' expected a string, got a number: 1");
    }
}
