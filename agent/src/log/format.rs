//! From an event to text: Serf's line, one JSON object, and the rest that goes to syslog.

use std::borrow::Cow;
use std::fmt::{Debug, Write as _};

use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Level};
use uwasa_core::text::shown;

use super::clock::Wall;

/// The field `lines = true` says that a record may have several lines; it is not written. In all others a line break came
/// with somebody's name or payload, and would forge a record.
const LINES: &str = "lines";

/// Fields that JSON has besides the message, which names them too where Serf's does. Those after the first two are of the
/// lines about `consul`'s HTTP requests.
const MENTIONED: [&str; 7] =
    ["member", "address", "action", "object", "object_node", "object_datacenter", "detail"];

/// Serf's name of a level.
pub(crate) fn level_name(level: Level) -> &'static str {
    match level {
        Level::ERROR => "ERR",
        Level::WARN => "WARN",
        Level::INFO => "INFO",
        Level::DEBUG => "DEBUG",
        Level::TRACE => "TRACE",
    }
}

/// The buffers in which records are put together, kept between records.
#[derive(Default)]
pub(crate) struct Scratch {
    message: String,
    fields: String,
    line: String,
    stamp: Stamp,
}

/// Beyond this a buffer is given back after the record.
const KEPT_BYTES: usize = 4096;

/// The local time as text; it is the same for all records of one second.
#[derive(Default)]
struct Stamp {
    second: Option<i64>,
    text: String,
}

impl Stamp {
    fn at(&mut self, now: Wall) -> &str {
        if self.second != Some(now.seconds) {
            self.second = Some(now.seconds);
            self.text.clear();
            now.local().log(&mut self.text);
        }
        &self.text
    }
}

impl Scratch {
    /// Serf's line without its final newline, and where the part for syslog begins in it.
    pub(crate) fn serf(&mut self, event: &Event<'_>, now: Wall) -> (&str, usize) {
        self.message.clear();
        self.fields.clear();
        let mut text = Text { message: &mut self.message, fields: &mut self.fields, lines: false };
        event.record(&mut text);
        let lines = text.lines;
        let metadata = event.metadata();
        self.line.clear();
        self.line.push_str(self.stamp.at(now));
        let _ = write!(self.line, " [{}] ", level_name(*metadata.level()));
        let rest = self.line.len();
        if !metadata.target().is_empty() {
            self.line.push_str(metadata.target());
            self.line.push_str(": ");
        }
        self.line.push_str(&self.message);
        self.line.push_str(&self.fields);
        if self.line.ends_with('\n') {
            self.line.pop();
        }
        if let Cow::Owned(plain) = plain(self.line.get(rest..).unwrap_or_default(), lines) {
            self.line.truncate(rest);
            self.line.push_str(&plain);
        }
        (&self.line, rest)
    }

    /// Gives back what one long record needed.
    pub(crate) fn shrink(&mut self) {
        for buffer in [&mut self.message, &mut self.fields, &mut self.line] {
            if buffer.capacity() > KEPT_BYTES {
                *buffer = String::new();
            }
        }
    }
}

/// The text of a record, with nothing in it that a terminal or a reader of the log would take for something else.
fn plain(text: &str, lines: bool) -> Cow<'_, str> {
    if !lines {
        return shown(text, "\t");
    }
    let text = shown(text, "\t\n");
    if !text.split('\n').skip(1).any(is_like_a_record) {
        return text;
    }
    let mut out = String::with_capacity(text.len() + 16);
    for (number, line) in text.split('\n').enumerate() {
        match number {
            0 => {}
            _ if is_like_a_record(line) => out.push_str("\\n"),
            _ => out.push('\n'),
        }
        out.push_str(line);
    }
    Cow::Owned(out)
}

/// Whether a line begins like one that the agent writes itself: `2026/11/22 …` or `==> …`.
fn is_like_a_record(line: &str) -> bool {
    let line = line.trim_start();
    let year = line.split_once('/').map_or("", |(year, _)| year);
    line.starts_with("==>") || year.len() == 4 && year.bytes().all(|byte| byte.is_ascii_digit())
}

/// A record as one JSON object, without a newline. Fields named like its own members do not replace them.
pub(crate) fn json(event: &Event<'_>, now: Wall) -> String {
    let mut fields = Members::default();
    event.record(&mut fields);
    let metadata = event.metadata();
    object(now, *metadata.level(), metadata.target(), &fields.message, fields.others)
}

/// One JSON object, without a newline: time, level, subsystem and message, then the `others`.
pub(crate) fn object(
    now: Wall,
    level: Level,
    subsystem: &str,
    message: &str,
    mut others: Map<String, Value>,
) -> String {
    let mut time = String::new();
    now.local().rfc3339(&mut time);
    let mut out = String::from("{");
    let own = [
        ("time", time.as_str()),
        ("level", level_name(level)),
        ("subsystem", subsystem),
        ("message", message),
    ];
    for (name, value) in own {
        let _ = write!(out, "{}:{},", Value::from(name), Value::from(value));
        others.remove(name);
    }
    for (name, value) in &others {
        let _ = write!(out, "{}:{value},", Value::from(name.as_str()));
    }
    out.pop();
    out.push('}');
    out
}

/// That lines are missing, in Serf's form.
pub(crate) fn serf_note(now: Wall, lost: u64) -> String {
    let mut out = String::new();
    now.local().log(&mut out);
    out.push_str(" [WARN] agent: ");
    out + &missing(lost)
}

/// That lines are missing, as a JSON object.
pub(crate) fn json_note(now: Wall, lost: u64) -> String {
    object(now, Level::WARN, "agent", &missing(lost), Map::new())
}

fn missing(lost: u64) -> String {
    format!("{lost} lines could not be written")
}

/// Collects the message, and the other fields as ` key=value`.
struct Text<'a> {
    message: &'a mut String,
    fields: &'a mut String,
    lines: bool,
}

impl Visit for Text<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name if MENTIONED.contains(&name) => Ok(()),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        if field.name() == LINES {
            self.lines = value;
        } else {
            self.record_debug(field, &value);
        }
    }
}

/// Collects the message, and the other fields as JSON values.
#[derive(Default)]
struct Members {
    message: String,
    others: Map<String, Value>,
}

impl Members {
    fn member(&mut self, field: &Field, value: Value) {
        self.others.insert(field.name().to_owned(), value);
    }
}

impl Visit for Members {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == "message" {
            let _ = write!(self.message, "{value:?}");
        } else {
            self.member(field, Value::from(format!("{value:?}")));
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "message" {
            self.message.push_str(value);
        } else if !value.is_empty() || !MENTIONED.contains(&field.name()) {
            // Not every address has a known member.
            self.member(field, Value::from(value));
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.member(field, Value::from(value));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.member(field, Value::from(value));
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.member(field, Value::from(value));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        if field.name() != LINES {
            self.member(field, Value::from(value));
        }
    }
}
