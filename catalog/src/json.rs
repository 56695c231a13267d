//! JSON as Go writes it: `<`, `>`, `&`, U+2028 and U+2029 are escaped in strings.

use std::io;

use serde::Serialize;
use serde_json::ser::{CharEscape, CompactFormatter, Formatter, PrettyFormatter, Serializer};

/// Serializes a value. `pretty` indents by four spaces and appends a newline.
#[must_use]
pub fn write<T: Serialize>(value: &T, pretty: bool) -> Vec<u8> {
    if pretty {
        let mut out = indented(value, b"    ");
        out.push(b'\n');
        return out;
    }
    format(value, CompactFormatter)
}

/// Serializes a value with indentation, but without a final newline.
#[must_use]
pub fn indented<T: Serialize>(value: &T, indent: &[u8]) -> Vec<u8> {
    format(value, PrettyFormatter::with_indent(indent))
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

fn format<T: Serialize>(value: &T, formatter: impl Formatter) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    let written = value.serialize(&mut Serializer::with_formatter(&mut out, Escaping(formatter)));
    written.expect("memory takes it, and all keys are texts");
    out
}

/// Escapes what Go escapes, and leaves the rest to another formatter.
struct Escaping<F>(F);

/// Characters that could end a script element or a JavaScript line.
const ESCAPED: [(&str, &[u8]); 5] = [
    ("<", b"\\u003c"),
    (">", b"\\u003e"),
    ("&", b"\\u0026"),
    ("\u{2028}", b"\\u2028"),
    ("\u{2029}", b"\\u2029"),
];

macro_rules! pass_on {
    ($($name:ident($($argument:ident: $kind:ty),*);)*) => {
        $(fn $name<W: ?Sized + io::Write>(&mut self, writer: &mut W, $($argument: $kind),*) -> io::Result<()> {
            self.0.$name(writer, $($argument),*)
        })*
    };
}

impl<F: Formatter> Formatter for Escaping<F> {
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
            other => self.0.write_char_escape(writer, other),
        }
    }

    pass_on! {
        begin_array();
        end_array();
        begin_array_value(first: bool);
        end_array_value();
        begin_object();
        end_object();
        begin_object_key(first: bool);
        end_object_key();
        begin_object_value();
        end_object_value();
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
    fn pretty_means_four_blanks_and_a_newline() {
        assert_eq!(
            write(&json!([{"a": 1}, [], {}]), true),
            b"[\n    {\n        \"a\": 1\n    },\n    [],\n    {}\n]\n"
        );
        assert_eq!(write(&true, true), b"true\n");
    }
}
