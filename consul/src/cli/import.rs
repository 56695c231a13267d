//! `kv import`: the whole input is checked before the first key is written.

use std::collections::BTreeSet;
use std::fmt;

use bytes::Bytes;
use serde_json::Value;
use uwasa_agent::go::base64;
use uwasa_consul_core::http::target::clean;
use uwasa_core::text::start;

use super::api::{ApiError, path, successful};
use super::call::{Call, CommandResult};
use super::text::{DataError, decoded};
use super::{say, warn};
use crate::config::syntax::{self, Entry, Kind, Node, Position, SyntaxError};
use crate::console::one_line;

/// Most problems that are shown.
const SHOWN_MAX: usize = 20;
/// Bytes of a name that a problem quotes.
const QUOTED_MAX: usize = 200;
/// A request target has at most 64 KiB; this leaves room for its path and parameters.
const ENCODED_KEY_BYTES_MAX: usize = 65_000;
/// Fields of `GET /v1/kv/?recurse` that describe a key in its old cluster.
const METADATA: [&str; 4] = ["createindex", "modifyindex", "lockindex", "session"];

/// A key to write.
#[derive(Default)]
pub(super) struct Row {
    pub(super) key: String,
    pub(super) flags: u64,
    pub(super) value: Bytes,
}

/// Says what a key must not do or be, if the command cannot write it.
type KeyRule = fn(&str) -> Option<&'static str>;

/// Why `kv import` fails.
#[derive(Debug, thiserror::Error)]
pub(super) enum ImportError {
    #[error("Error! Missing DATA argument")]
    NoData,
    #[error("Error! {0}")]
    Data(#[from] DataError),
    #[error("Cannot unmarshal data: {0}")]
    Syntax(#[from] SyntaxError),
    #[error("{0}")]
    Entries(Problems),
    #[error("Error! Failed writing data for key {key}: {error}\nNothing was imported.")]
    Probe { key: String, error: ApiError },
    #[error(
        "Error! Failed writing data for key {key}: {error}\n{done} of {total} keys were imported."
    )]
    Write { key: String, error: Box<ApiError>, done: usize, total: usize },
}

/// What is wrong in one entry of the input.
#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error("Error! Expected an object with key, flags and value")]
    NoObject,
    #[error("Error! Unknown field {0:?}: the fields are key, flags and value")]
    UnknownField(String),
    #[error("Error! Field {0:?} appears twice in one entry")]
    RepeatedField(String),
    #[error("Error! Field {0:?} must be {1}")]
    WrongType(String, &'static str),
    #[error("Error! This entry has no key")]
    NoKey,
    #[error("Error! Invalid key {0:?}: it must not {1}")]
    InvalidKey(String, &'static str),
    #[error("Error base 64 decoding value for key {0}: {1}")]
    Base64(String, String),
}

/// The first problems with their positions, and the number of all.
#[derive(Debug)]
pub(super) struct Problems {
    first: Vec<(Position, Problem)>,
    count: usize,
}

impl Problems {
    /// The first problem alone, for another command's message.
    pub(super) fn first(&self) -> String {
        let Some((position, problem)) = self.first.first() else { return String::new() };
        format!("{} ({position})", problem.to_string().trim_start_matches("Error! "))
    }
}

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // This names the key and the byte, and is Consul's text byte for byte.
        if let [(_, problem @ Problem::Base64(..))] = self.first.as_slice() {
            return problem.fmt(f);
        }
        for (position, problem) in &self.first {
            writeln!(f, "{problem} ({position})")?;
        }
        match self.count - self.first.len() {
            0 => write!(f, "Nothing was imported."),
            more => write!(f, "And {more} more problems. Nothing was imported."),
        }
    }
}

/// Collects the problems of a text.
struct Checker<'a> {
    text: &'a str,
    key_rule: KeyRule,
    found: Problems,
}

impl Checker<'_> {
    fn add(&mut self, at: usize, problem: Problem) {
        self.found.count += 1;
        if self.found.first.len() < SHOWN_MAX {
            self.found.first.push((Position::of(self.text, at), problem));
        }
    }
}

pub(super) fn run(call: &Call) -> CommandResult {
    let arg = call.only(ImportError::NoData)?;
    let rows = read(&decoded(arg).map_err(ImportError::Data)?, call.text("prefix"), key_problem)?;
    check_sizes(call, &rows)?;
    let mut written = BTreeSet::new();
    for (done, Row { key, flags, value }) in rows.iter().enumerate() {
        let flags = flags.to_string();
        let response = call.api.request_blocking(
            "PUT",
            &path("/v1/kv/", key),
            &[("flags", &flags)],
            value.clone(),
        );
        response.map_err(|error| ImportError::Write {
            key: key.clone(),
            error: Box::new(error),
            done,
            total: rows.len(),
        })?;
        say(&format!("Imported: {}", one_line(key)));
        if !written.insert(key) {
            warn(&format!("Key {key:?} is repeated in the input: the last value is used"));
        }
    }
    Ok(0)
}

/// Parses the JSON of `kv export`, and puts `prefix` before each key.
pub(super) fn read(text: &str, prefix: &str, key_rule: KeyRule) -> Result<Vec<Row>, ImportError> {
    let mut checker = Checker { text, key_rule, found: Problems { first: Vec::new(), count: 0 } };
    let mut rows = Vec::new();
    let each = |item| {
        let row = row(item, prefix, &mut checker);
        rows.extend((checker.found.count == 0).then_some(row));
    };
    syntax::json_items(text, each)?;
    if checker.found.count == 0 { Ok(rows) } else { Err(ImportError::Entries(checker.found)) }
}

fn row(item: Node, prefix: &str, checker: &mut Checker<'_>) -> Row {
    let mut row = Row::default();
    let Kind::Object(entries) = item.kind else {
        checker.add(item.at, Problem::NoObject);
        return row;
    };
    let quoted = |name: &str| start(name, QUOTED_MAX).to_owned();
    let (mut seen, mut key, mut value) = (BTreeSet::new(), None, None);
    for Entry { key: field, at, node } in entries {
        let name = field.to_ascii_lowercase();
        let mut expects = |what| checker.add(at, Problem::WrongType(quoted(&field), what));
        match (name.as_str(), node.kind) {
            ("key", Kind::Scalar(Value::String(text))) => key = Some((at, text)),
            ("value", Kind::Scalar(Value::String(text))) => value = Some((at, text)),
            ("flags", Kind::Scalar(flags)) if flags.is_u64() => {
                row.flags = flags.as_u64().unwrap_or(0)
            }
            ("value" | "flags", Kind::Scalar(Value::Null)) => {}
            ("key", _) => expects("a string"),
            ("value", _) => expects("a string in base64"),
            ("flags", _) => expects("a whole number from 0 to 18446744073709551615"),
            ("namespace" | "partition", Kind::Scalar(it)) if it == "" || it == "default" => {}
            ("namespace" | "partition", _) => expects("empty or \"default\": there are no others"),
            (name, _) if METADATA.contains(&name) => {}
            _ => checker.add(at, Problem::UnknownField(quoted(&field))),
        }
        if !seen.insert(name) {
            checker.add(at, Problem::RepeatedField(quoted(&field)));
        }
    }
    match key {
        Some((at, key)) => {
            row.key = format!("{prefix}{key}");
            if let Some(why) = (checker.key_rule)(&row.key) {
                checker.add(at, Problem::InvalidKey(quoted(&row.key), why));
            }
        }
        None if seen.contains("key") => {}
        None => checker.add(item.at, Problem::NoKey),
    }
    if let Some((at, value)) = value {
        match base64::decode(&value) {
            Ok(bytes) => row.value = bytes.into(),
            Err(why) => checker.add(at, Problem::Base64(quoted(&row.key), why)),
        }
    }
    row
}

/// Why `PUT /v1/kv/KEY` would not write this key.
pub(super) fn key_problem(key: &str) -> Option<&'static str> {
    if key.is_empty() {
        Some("be empty")
    } else if key.starts_with('/') {
        Some("begin with a '/'")
    } else if key.contains(char::is_control) {
        Some("contain control characters")
    } else if path("", key).len() > ENCODED_KEY_BYTES_MAX {
        Some("be too long for a URL")
    } else if clean(key.as_bytes())[1..] != *key.as_bytes() {
        Some("contain '//', or '.' or '..' between slashes")
    } else {
        None
    }
}

/// Asks whether the agent takes the largest value, by a check-and-set that cannot succeed.
fn check_sizes(call: &Call, rows: &[Row]) -> Result<(), ImportError> {
    let largest = rows.iter().max_by_key(|row| row.value.len());
    let Some(Row { key, value, .. }) = largest.filter(|_| rows.len() > 1) else { return Ok(()) };
    let (path, never) = (path("/v1/kv/", key), u64::MAX.to_string());
    let response =
        call.api.runtime.block_on(call.api.send("PUT", &path, &[("cas", &never)], value.clone()));
    response
        .and_then(successful)
        .map(drop)
        .map_err(|error| ImportError::Probe { key: key.clone(), error })
}
