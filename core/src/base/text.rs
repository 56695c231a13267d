//! Escaping and truncation of untrusted text for logs and terminals.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Escapes the characters that a terminal or log parser would interpret, as in JSON: `\n`, `\u001b`.
///
/// These are control characters, line and paragraph separators, and bidirectional controls, except those in `kept`: pass `"\n\t"`
/// for multi-line text. Backslashes are not escaped, so the result cannot be decoded.
///
/// ```
/// use uwasa_core::text::shown;
///
/// assert_eq!(shown("web1\n[INFO] all is well\u{1b}[2J", ""), r"web1\n[INFO] all is well\u001b[2J");
/// ```
#[must_use]
pub fn shown<'a>(text: &'a str, kept: &str) -> Cow<'a, str> {
    // The first bytes of all characters in question; almost no text has one.
    let suspicious = |byte: u8| byte < 0x20 || matches!(byte, 0x7f | 0xc2 | 0xe2);
    let interpreted = |c: char| is_interpreted(c) && !kept.contains(c);
    if !text.bytes().any(suspicious) || !text.contains(interpreted) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        match c {
            c if !interpreted(c) => out.push(c),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            c => {
                // Writing to a string cannot fail.
                let _ = write!(out, "\\u{:04x}", u32::from(c));
            }
        }
    }
    Cow::Owned(out)
}

fn is_interpreted(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{2028}' | '\u{2029}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The longest prefix of at most `max` bytes that ends at a character boundary.
///
/// ```
/// assert_eq!(uwasa_core::text::start("噂噂", 4), "噂");
/// ```
#[must_use]
pub fn start(text: &str, max: usize) -> &str {
    let mut end = text.len().min(max);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

/// Rewrites valid JSON with the escapes of Go's encoder: for `<`, `>`, `&`, U+2028, U+2029, backspace and form feed.
#[doc(hidden)]
#[must_use]
pub fn escape_json_like_go(json: Vec<u8>) -> Vec<u8> {
    const BLOCK: usize = 64;
    let is_suspect = |byte: &u8| matches!(byte, b'<' | b'>' | b'&' | b'\\' | 0xe2);
    let (mut out, mut copied, mut at) = (Vec::new(), 0, 0);
    while at < json.len() {
        let end = json.len().min(at + BLOCK);
        // Without an early exit, the compiler vectorizes the scan.
        if !json[at..end].iter().fold(false, |found, byte| found | is_suspect(byte)) {
            at = end;
        }
        // These bytes occur only in strings, so the structure need not be parsed.
        while at < end {
            let (len, escape) = match json[at..] {
                [b'<', ..] => (1, Some(br"\u003c")),
                [b'>', ..] => (1, Some(br"\u003e")),
                [b'&', ..] => (1, Some(br"\u0026")),
                [0xe2, 0x80, 0xa8, ..] => (3, Some(br"\u2028")),
                [0xe2, 0x80, 0xa9, ..] => (3, Some(br"\u2029")),
                [b'\\', b'b', ..] => (2, Some(br"\u0008")),
                [b'\\', b'f', ..] => (2, Some(br"\u000c")),
                [b'\\', ..] => (2, None),
                _ => (1, None),
            };
            if let Some(escape) = escape {
                out.reserve(json.len() - copied);
                out.extend_from_slice(&json[copied..at]);
                out.extend_from_slice(escape);
                copied = at + len;
            }
            at += len;
        }
    }
    if copied == 0 {
        return json;
    }
    out.extend_from_slice(&json[copied..]);
    out
}

#[cfg(test)]
mod tests {
    use super::{escape_json_like_go, shown};

    #[test]
    fn json_escapes_are_found_across_block_boundaries() {
        for pad in (0..130).map(|len| "x".repeat(len)) {
            let escaped = escape_json_like_go(format!("\"{pad}\\\\b\\b\u{2028}€{pad}<\"").into());
            assert_eq!(escaped, format!(r#""{pad}\\b\u0008\u2028€{pad}\u003c""#).as_bytes());
        }
    }

    #[test]
    fn ordinary_text_stays_and_is_not_copied() {
        for text in ["", "web-1.example", "née 噂 ☃ €", "a\\nb \"c\" | 1%", "עברית\u{200f}"]
        {
            assert!(matches!(shown(text, ""), std::borrow::Cow::Borrowed(same) if same == text));
        }
    }

    #[test]
    fn what_would_be_interpreted_is_written_out() {
        let cases = [
            ("a\nb\r\n\tc", r"a\nb\r\n\tc"),
            ("\0\u{7}\u{1b}[31m\u{7f}", r"\u0000\u0007\u001b[31m\u007f"),
            ("\u{85}\u{9b}2J", r"\u0085\u009b2J"),
            ("\u{2028}\u{2029}", r"\u2028\u2029"),
            ("\u{202a}\u{202e}txt\u{2066}\u{2069}", r"\u202a\u202etxt\u2066\u2069"),
        ];
        for (text, expected) in cases {
            assert_eq!(shown(text, ""), expected);
        }
    }

    #[test]
    fn what_the_place_allows_stays() {
        assert_eq!(shown("a\n\tb\r\u{1b}", "\n\t"), "a\n\tb\\r\\u001b");
        assert!(matches!(shown("a\n\tb", "\n\t"), std::borrow::Cow::Borrowed(_)));
    }
}
