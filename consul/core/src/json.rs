//! JSON as Go writes it: `<`, `>`, `&`, U+2028 and U+2029 are escaped in strings.

use std::io;

use serde::Serialize;
use uwasa_core::text::escape_json_like_go;

/// Serializes a value. `pretty` indents by four spaces and appends a newline.
#[must_use]
pub fn write<T: Serialize>(value: &T, pretty: bool) -> Vec<u8> {
    finish(compact(value), pretty)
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
    finish(out, pretty)
}

fn finish(mut out: Vec<u8>, pretty: bool) -> Vec<u8> {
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
    serde_json::to_writer(&mut out, value).expect("a Vec cannot fail, and all keys are strings");
    escape_json_like_go(out)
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
