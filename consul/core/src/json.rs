//! JSON as Go writes it: `<`, `>`, `&`, U+2028 and U+2029 are escaped in strings.

use std::io;

use serde::{Serialize, Serializer};
use uwasa_core::text::escape_json_like_go;

use crate::headroom::{Headroom, NoMemory};

/// The indentation of `?pretty`.
const PRETTY: &[u8] = b"    ";
/// A long document is escaped and indented in pieces of this size, so that it is in memory only once.
const PIECE_BYTES: usize = 256 << 10;

/// Serializes a value. `pretty` indents by four spaces and appends a newline.
#[must_use]
pub fn write<T: Serialize>(value: &T, pretty: bool) -> Vec<u8> {
    write_within(value, pretty, Headroom::UNLIMITED).expect("the system has memory")
}

/// [`write()`] for a value that grows with the state.
pub(crate) fn write_within<T: Serialize>(
    value: &T,
    pretty: bool,
    headroom: Headroom,
) -> Result<Vec<u8>, NoMemory> {
    let mut writer = Writer {
        piece: Vec::with_capacity(256),
        done: Vec::new(),
        indenter: pretty.then(|| Indenter::new(PRETTY)),
        headroom,
    };
    if let Err(error) = serde_json::to_writer(&mut writer, value) {
        assert!(error.is_io(), "all keys are strings: {error}");
        return Err(NoMemory);
    }
    writer.finish()
}

/// A list whose items are made while it is written, so that they are never in memory together.
pub(crate) struct Lazy<F>(pub(crate) F);

impl<F: Fn() -> I, I: Iterator<Item: Serialize>> Serialize for Lazy<F> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0())
    }
}

/// Takes compact JSON from Serde, which splits neither a character nor an escape between two writes.
struct Writer {
    /// The output that is not yet escaped and indented.
    piece: Vec<u8>,
    done: Vec<u8>,
    indenter: Option<Indenter<'static>>,
    headroom: Headroom,
}

impl Writer {
    fn convert_piece(&mut self) {
        self.piece = escape_json_like_go(std::mem::take(&mut self.piece));
        if let Some(indenter) = &mut self.indenter {
            self.piece = indenter.indent(&self.piece);
        }
    }

    fn append_piece(&mut self) -> Result<(), NoMemory> {
        self.headroom.reserve(&mut self.done, self.piece.len())?;
        self.done.append(&mut self.piece);
        Ok(())
    }

    #[cold]
    fn end_piece(&mut self) -> io::Result<()> {
        self.convert_piece();
        self.append_piece().map_err(io::Error::other)
    }

    fn finish(mut self) -> Result<Vec<u8>, NoMemory> {
        self.convert_piece();
        if self.indenter.is_some() {
            self.piece.push(b'\n');
        }
        if self.done.is_empty() {
            return Ok(self.piece);
        }
        self.append_piece()?;
        Ok(self.done)
    }
}

impl io::Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.piece.len() >= PIECE_BYTES {
            self.end_piece()?;
        }
        self.piece.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// [`write()`] for a list of values that are already written compactly.
pub(crate) fn list(values: &[&[u8]], pretty: bool) -> Vec<u8> {
    let mut out = Vec::with_capacity(1 + values.iter().map(|it| it.len() + 1).sum::<usize>());
    out.push(b'[');
    for value in values {
        if out.len() > 1 {
            out.push(b',');
        }
        out.extend_from_slice(value);
    }
    out.push(b']');
    if pretty {
        out = Indenter::new(PRETTY).indent(&out);
        out.push(b'\n');
    }
    out
}

/// Serializes a value with indentation, but without a final newline.
#[must_use]
pub fn indented<T: Serialize>(value: &T, indent: &[u8]) -> Vec<u8> {
    Indenter::new(indent).indent(&write(value, false))
}

/// Indents compact JSON. A second formatter would compile every serializer twice.
struct Indenter<'a> {
    unit: &'a [u8],
    depth: usize,
    is_in_string: bool,
    /// The last byte has opened a list or an object. An empty one stays on its line.
    has_opened: bool,
}

impl<'a> Indenter<'a> {
    const fn new(unit: &'a [u8]) -> Self {
        Self { unit, depth: 0, is_in_string: false, has_opened: false }
    }

    /// Indents the next piece of a document. The piece may end anywhere but within an escape.
    fn indent(&mut self, mut rest: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(rest.len() * 2);
        while let [first, ..] = *rest {
            let mut length = 1;
            if self.is_in_string {
                let special = rest.iter().position(|byte| matches!(byte, b'"' | b'\\'));
                length = if first == b'\\' { 2 } else { special.unwrap_or(rest.len()).max(1) };
                self.is_in_string = first != b'"';
                out.extend_from_slice(&rest[..length]);
            } else {
                self.push_outside_string(first, &mut out);
            }
            rest = &rest[length..];
        }
        out
    }

    fn push_outside_string(&mut self, byte: u8, out: &mut Vec<u8>) {
        let closes = matches!(byte, b']' | b'}');
        self.depth -= usize::from(closes);
        if std::mem::take(&mut self.has_opened) != closes {
            self.new_line(out);
        }
        out.push(byte);
        match byte {
            b'[' | b'{' => (self.depth, self.has_opened) = (self.depth + 1, true),
            b',' => self.new_line(out),
            b':' => out.push(b' '),
            b'"' => self.is_in_string = true,
            _ => {}
        }
    }

    fn new_line(&self, out: &mut Vec<u8>) {
        out.push(b'\n');
        for _ in 0..self.depth {
            out.extend_from_slice(self.unit);
        }
    }
}

/// The length of a value as compact JSON, without the escapes that Go adds.
pub(crate) fn size<T: Serialize>(value: &T) -> usize {
    struct Count(usize);
    impl io::Write for Count {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let mut count = Count(0);
    serde_json::to_writer(&mut count, value).expect("counting cannot fail, and all keys are texts");
    count.0
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn texts_are_escaped_as_go_escapes_them() {
        let value = json!(["a<b>&\u{2028}c\u{8}\n\"", {"<": null}]);
        assert_eq!(
            write(&value, false),
            br#"["a\u003cb\u003e\u0026\u2028c\u0008\n\"",{"\u003c":null}]"#
        );
    }

    #[test]
    fn punctuation_in_strings_is_not_indented() {
        let value = json!({"a\\": ["", "\"[,:{", "}\\\"", [[], [-1.5e30, null]]], "": {"]": {}}});
        assert_eq!(indented(&value, b"  "), serde_json::to_vec_pretty(&value).unwrap());
    }

    #[test]
    fn a_piece_may_end_at_any_write() {
        let tail = json!({"<\u{2028}\\": ["\"[,\u{8}", [], {"a": [1]}]});
        for length in PIECE_BYTES - 48..PIECE_BYTES {
            let (text, short) = ("x".repeat(length), write(&("x", &tail), true));
            let expected = String::from_utf8(short).unwrap().replacen('x', &text, 1);
            assert!(write(&(text, &tail), true) == expected.as_bytes(), "{length}");
        }
    }

    #[test]
    fn pretty_means_four_blanks_and_a_newline() {
        assert_eq!(
            write(&json!([{"a": 1}, [], {}]), true),
            b"[\n    {\n        \"a\": 1\n    },\n    [],\n    {}\n]\n"
        );
        assert_eq!(write(&true, true), b"true\n");
    }
}
