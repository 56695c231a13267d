//! JSON as Go writes it: `<`, `>`, `&`, U+2028 and U+2029 are escaped in strings.

use std::io;

use serde::Serialize;
use serde_json::ser::{CharEscape, CompactFormatter, Formatter, Serializer};

/// Serializes a value. `pretty` indents by four spaces and appends a newline.
#[must_use]
pub fn write<T: Serialize>(value: &T, pretty: bool) -> Vec<u8> {
    let mut out = compact(value);
    if pretty {
        out = indent(&out, b"    ");
        out.push(b'\n');
    }
    out
}

/// Serializes a value with indentation, but without a final newline.
#[must_use]
pub fn indented<T: Serialize>(value: &T, indent: &[u8]) -> Vec<u8> {
    self::indent(&compact(value), indent)
}

/// Indents compact JSON. A second formatter would compile every serializer twice.
fn indent(json: &[u8], unit: &[u8]) -> Vec<u8> {
    let (mut out, mut depth, mut rest) = (Vec::with_capacity(json.len() * 2), 0_usize, json);
    let new_line = |out: &mut Vec<u8>, depth| {
        out.push(b'\n');
        (0..depth).for_each(|_| out.extend_from_slice(unit));
    };
    while !rest.is_empty() {
        let mut length = 1;
        if rest[0] == b'"' {
            while rest[length] != b'"' {
                length += if rest[length] == b'\\' { 2 } else { 1 };
            }
        }
        length += usize::from(matches!(rest, [b'"', ..] | [b'[' | b'{', b']' | b'}', ..]));
        let token;
        (token, rest) = rest.split_at(length);
        if matches!(token, b"]" | b"}") {
            depth -= 1;
            new_line(&mut out, depth);
        }
        out.extend_from_slice(token);
        match token {
            b"[" | b"{" => {
                depth += 1;
                new_line(&mut out, depth);
            }
            b"," => new_line(&mut out, depth),
            b":" => out.push(b' '),
            _ => {}
        }
    }
    out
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

fn compact<T: Serialize>(value: &T) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    let written = value.serialize(&mut Serializer::with_formatter(&mut out, Escaping));
    written.expect("memory takes it, and all keys are texts");
    out
}

/// Escapes what Go escapes.
struct Escaping;

/// Characters that could end a script element or a JavaScript line.
const ESCAPED: [(&str, &[u8]); 5] = [
    ("<", b"\\u003c"),
    (">", b"\\u003e"),
    ("&", b"\\u0026"),
    ("\u{2028}", b"\\u2028"),
    ("\u{2029}", b"\\u2029"),
];

impl Formatter for Escaping {
    fn write_string_fragment<W: ?Sized + io::Write>(
        &mut self,
        writer: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        // The first bytes of the characters in `ESCAPED`. Without an early exit, the compiler vectorizes the scan.
        let is_suspect = |byte| matches!(byte, b'<' | b'>' | b'&' | 0xe2);
        if !fragment.bytes().fold(false, |found, byte| found | is_suspect(byte)) {
            return writer.write_all(fragment.as_bytes());
        }
        let mut rest = fragment;
        // The characters in `ESCAPED`.
        while let Some(at) = rest.find(['<', '>', '&', '\u{2028}', '\u{2029}']) {
            let (before, after) = rest.split_at(at);
            writer.write_all(before.as_bytes())?;
            let Some((plain, escaped)) = ESCAPED.iter().find(|(plain, _)| after.starts_with(plain))
            else {
                break;
            };
            writer.write_all(escaped)?;
            rest = &after[plain.len()..];
        }
        writer.write_all(rest.as_bytes())
    }

    fn write_char_escape<W: ?Sized + io::Write>(
        &mut self,
        writer: &mut W,
        escape: CharEscape,
    ) -> io::Result<()> {
        match escape {
            CharEscape::Backspace => writer.write_all(b"\\u0008"),
            CharEscape::FormFeed => writer.write_all(b"\\u000c"),
            other => CompactFormatter.write_char_escape(writer, other),
        }
    }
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
    fn pretty_means_four_blanks_and_a_newline() {
        assert_eq!(
            write(&json!([{"a": 1}, [], {}]), true),
            b"[\n    {\n        \"a\": 1\n    },\n    [],\n    {}\n]\n"
        );
        assert_eq!(write(&true, true), b"true\n");
    }
}
