//! HCL and JSON as a tree that remembers the position of each value, so that errors can name line and column.

mod literal;
mod parser;

use serde::de::IgnoredAny;
use serde_json::Value;

use parser::Parser;

/// A value, and the byte offset at which it begins.
#[derive(Clone, Debug)]
pub struct Node {
    pub at: usize,
    pub kind: Kind,
}

#[derive(Clone, Debug)]
pub enum Kind {
    Scalar(Value),
    List(Vec<Node>),
    /// In the order of the file; a key may occur several times.
    Object(Vec<Entry>),
}

/// A key, its byte offset and its value.
#[derive(Clone, Debug)]
pub struct Entry {
    pub key: String,
    pub at: usize,
    pub node: Node,
}

impl Node {
    pub fn to_value(&self) -> Value {
        match &self.kind {
            Kind::Scalar(value) => value.clone(),
            Kind::List(items) => items.iter().map(Self::to_value).collect(),
            Kind::Object(entries) => {
                entries.iter().map(|entry| (entry.key.clone(), entry.node.to_value())).collect()
            }
        }
    }
}

/// Why a text is not valid HCL or JSON.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SyntaxError {
    #[error("{cause} ({position})")]
    At { cause: Cause, position: Position },
    /// Nothing follows the first bracket. Consul's text, byte for byte.
    #[error("{}", Cause::UnexpectedEnd)]
    NoContent,
}

/// What is wrong at a position. A `reason` is the message of `serde_json`.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Cause {
    #[error("unexpected end of JSON input")]
    UnexpectedEnd,
    #[error("JSON has no comments")]
    JsonComment,
    #[error("trailing comma")]
    TrailingComma,
    #[error("{reason}, found {found:?}")]
    JsonCharacter { reason: String, found: char },
    #[error("{reason}")]
    Json { reason: String },
    #[error("unexpected text after the closing brace")]
    TrailingText,
    #[error("expected a list in square brackets")]
    NotAList,
    #[error("nested deeper than {0} levels")]
    TooDeep(usize),
    #[error("more than {0} values: split the file")]
    TooManyValues(usize),
    #[error("this comment is not closed")]
    UnclosedComment,
    #[error("this string is not closed on its line")]
    UnclosedString,
    /// A block, list or heredoc.
    #[error("the file ends before this {0} is closed")]
    Unclosed(&'static str),
    #[error("{reason} in this string")]
    InvalidString { reason: String },
    #[error("expected a key, found {0:?}")]
    NoKey(char),
    #[error("{0:?} needs = and a value, or a block in braces")]
    KeyWithoutValue(String),
    #[error("expected = before {0:?}, or a block in braces after it")]
    LabelWithoutBlock(String),
    #[error("expected a value: strings need double quotes")]
    NoValue,
    #[error("{0:?} is not a valid value: strings need double quotes")]
    BareWord(String),
}

impl SyntaxError {
    fn at(text: &str, offset: usize, cause: Cause) -> Self {
        Self::At { cause, position: Position::of(text, offset) }
    }
}

/// Line and column, counted from 1, in characters. LF, CRLF and CR each end a line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    line: usize,
    column: usize,
}

impl Position {
    pub fn of(text: &str, offset: usize) -> Self {
        let before = uwasa_core::text::start(text, offset);
        let ends = before.matches('\n').count() + before.matches('\r').count();
        let start = before.rfind(['\n', '\r']).map_or(0, |end| end + 1);
        Self {
            line: ends - before.matches("\r\n").count() + 1,
            column: before[start..].chars().count() + 1,
        }
    }
}

impl std::fmt::Display for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "line {}, column {}", self.line, self.column)
    }
}

/// Reads HCL.
///
/// # Errors
/// The first syntax error, or a limit is exceeded.
pub fn hcl(text: &str) -> Result<Node, SyntaxError> {
    Parser::new(text).document()
}

/// Reads JSON; a blank text is `null`.
///
/// # Errors
/// The first syntax error, or a limit is exceeded.
pub fn json(text: &str) -> Result<Node, SyntaxError> {
    if text.trim().is_empty() {
        return Ok(Node { at: 0, kind: Kind::Scalar(Value::Null) });
    }
    check_json(text)?;
    Parser::new(text).value(0)
}

/// Reads a JSON list item by item, without keeping the whole tree.
///
/// # Errors
/// The first syntax error, a limit is exceeded within an item, or the text is no list.
pub fn json_items(text: &str, each: impl FnMut(Node)) -> Result<(), SyntaxError> {
    check_json(text)?;
    Parser::new(text).items(each)
}

/// The parser reads HCL, a superset of JSON. Whether a text is strict JSON is left to `serde_json`.
fn check_json(text: &str) -> Result<(), SyntaxError> {
    let Err(error) = serde_json::from_str::<IgnoredAny>(text) else { return Ok(()) };
    if error.is_eof() {
        return Err(match text.trim() {
            "{" | "[" => SyntaxError::NoContent,
            _ => SyntaxError::at(text, text.trim_end().len(), Cause::UnexpectedEnd),
        });
    }
    // It counts bytes, and only LF as a line end.
    let lines = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    let offset = (lines.map(str::len).sum::<usize>() + error.column()).saturating_sub(1);
    let (before, after) = text.split_at(uwasa_core::text::start(text, offset).len());
    let cause = if after.starts_with(['/', '#']) {
        Cause::JsonComment
    } else if after.starts_with(['}', ']']) && before.trim_end().ends_with(',') {
        Cause::TrailingComma
    } else if let Some(found) = after.chars().next().filter(|c| *c != '\\') {
        Cause::JsonCharacter { reason: reason(&error), found }
    } else {
        Cause::Json { reason: reason(&error) }
    };
    Err(SyntaxError::at(text, offset, cause))
}

/// The message of `serde_json` without its own position.
fn reason(error: &serde_json::Error) -> String {
    let (text, position) =
        (error.to_string(), format!(" at line {} column {}", error.line(), error.column()));
    text.strip_suffix(&position).unwrap_or(&text).to_owned()
}
