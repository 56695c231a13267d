//! Decodes the text that users write: configuration, scenarios, rules, tokens and imports.
//!
//! Editors and shells of Windows save a byte order mark, and often UTF-16. KV values, payloads and backups are bytes, and never pass here.

use std::{error, fmt, io};

/// The bytes of a file are no text in a supported encoding. The caller names the file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotText {
    /// The first line with an invalid character, counted from 1.
    line: usize,
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "line {} is not valid text: save the file as UTF-8, or as UTF-16 with a byte order mark",
            self.line
        )
    }
}

impl error::Error for NotText {}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> Self {
        Self::other(error)
    }
}

/// Decodes UTF-8, or the encoding that a byte order mark names, and drops the mark.
///
/// # Errors
///
/// The bytes are malformed, or the text has a NUL. No format that we read allows NUL, and UTF-16 without its mark is full of them.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    let malformed = if is_malformed { text.find(char::REPLACEMENT_CHARACTER) } else { None };
    match malformed.or_else(|| text.find('\0')) {
        Some(at) => Err(NotText { line: text[..at].matches('\n').count() + 1 }),
        None => Ok(text.into_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "{\"node_name\": \"噂é😀\u{fffd}\"}\r\n";

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn text_is_read_as_editors_save_it() {
        let marked = format!("\u{feff}{TEXT}");
        let (little, big) = (utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes));
        for bytes in [TEXT.as_bytes(), marked.as_bytes(), &little, &big] {
            assert_eq!(decode(bytes).as_deref(), Ok(TEXT));
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
        assert_eq!(decode(b"\xff\xfe").as_deref(), Ok(""));
    }

    #[test]
    fn other_encodings_are_refused_with_their_line() {
        for (encoding, bytes, line) in [
            ("Latin-1", &b"{\n  \"ort\": \"K\xf6ln\"\n}"[..], 2),
            ("UTF-16 without its mark", &utf16("token\n", u16::to_le_bytes), 1),
            ("UTF-16 that is cut short", b"\xff\xfea\0\n\0b", 2),
            ("UTF-32", b"\xff\xfe\0\0a\0\0\0", 1),
        ] {
            assert_eq!(decode(bytes), Err(NotText { line }), "{encoding}");
        }
    }
}
