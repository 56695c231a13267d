//! JSON as Go reads it: the same documents are accepted, and errors have Go's texts, with line and column behind them.
//!
//! A scanner decides what is JSON and finds the error's text; serde_json builds the values. Escapes of half a character
//! (lone surrogates) are refused: Go makes U+FFFD of them, which no name and no tag is meant to hold.

use serde_json::Value;

use crate::go;
use uwasa_core::encoding::position;

/// Deepest nesting that is read; serde_json's limit. Go's is 10,000.
const DEPTH_MAX: usize = 127;

/// Reads the first value of a stream, as Go's `json.Decoder` does: what follows it does not matter.
///
/// # Errors
///
/// Go's text, and the place.
pub fn first_value(text: &str) -> Result<Value, String> {
    let mut scanner = Scanner::new(text);
    scanner.space();
    if scanner.at == text.len() {
        return Err("EOF".into());
    }
    match scanner.value() {
        Ok(()) => build(text, &scanner),
        Err(fault) => Err(scanner.tell(fault, "unexpected EOF")),
    }
}

/// Reads a document, as Go's `json.Unmarshal` does.
///
/// # Errors
///
/// Go's text, and the place.
pub fn document(text: &str) -> Result<Value, String> {
    let mut scanner = Scanner::new(text);
    let scanned = scanner.value().and_then(|()| {
        scanner.space();
        scanner.peek().map_or(Ok(()), |byte| Err(bad(byte, "after top-level value")))
    });
    match scanned {
        Ok(()) => build(text, &scanner),
        Err(fault) => Err(scanner.tell(fault, "unexpected end of JSON input")),
    }
}

/// Go's name for the kind of a value in `json: cannot unmarshal KIND into …`.
#[must_use]
pub fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// The value that the scanner has found.
fn build(text: &str, scanner: &Scanner<'_>) -> Result<Value, String> {
    if let Some(number) = scanner.overflow.clone() {
        let (number, place) = (&text[number.clone()], position(text.as_bytes(), number.start));
        return Err(format!(
            "json: cannot unmarshal number {number} into Go value of type float64 ({place})"
        ));
    }
    serde_json::from_str(&text[..scanner.at]).map_err(|error| error.to_string())
}

enum Fault {
    /// The input ends too early.
    Cut,
    /// Go's text about the byte that was looked at last.
    Bad(String),
}

fn bad(byte: u8, context: &str) -> Fault {
    let character = match byte {
        b'\'' => r"'\''".to_owned(),
        b'"' => "'\"'".to_owned(),
        _ => {
            let quoted = go::quote::quote(&char::from(byte).to_string());
            format!("'{}'", quoted.trim_matches('"'))
        }
    };
    Fault::Bad(format!("invalid character {character} {context}"))
}

struct Scanner<'a> {
    bytes: &'a [u8],
    at: usize,
    /// The byte that was looked at last.
    seen: usize,
    /// The first number beyond the range of a float.
    overflow: Option<std::ops::Range<usize>>,
}

/// What may come next inside an object or array.
enum Next {
    Value,
    ValueOrEnd,
    KeyOrEnd,
    Key,
    CommaOrEnd,
}

impl<'a> Scanner<'a> {
    fn new(text: &'a str) -> Self {
        Self { bytes: text.as_bytes(), at: 0, seen: 0, overflow: None }
    }

    /// A fault in Go's words, `cut` if the input ends too early, and its place.
    fn tell(&self, fault: Fault, cut: &str) -> String {
        let (text, at) = match fault {
            Fault::Cut => (cut.to_owned(), self.bytes.trim_ascii_end().len()),
            Fault::Bad(text) => (text, self.seen),
        };
        format!("{text} ({})", position(self.bytes, at))
    }

    fn space(&mut self) {
        let rest = self.bytes.get(self.at..).unwrap_or_default();
        self.at += rest.iter().take_while(|byte| b" \t\r\n".contains(byte)).count();
    }

    fn peek(&mut self) -> Result<u8, Fault> {
        self.seen = self.at;
        self.bytes.get(self.at).copied().ok_or(Fault::Cut)
    }

    fn take(&mut self) -> Result<u8, Fault> {
        let byte = self.peek()?;
        self.at += 1;
        Ok(byte)
    }

    /// Scans one value. Not recursive, so that no input can exhaust the stack.
    fn value(&mut self) -> Result<(), Fault> {
        let mut open: Vec<u8> = Vec::new();
        let mut next = Next::Value;
        loop {
            self.space();
            next = match next {
                Next::ValueOrEnd if self.peek()? == b']' => self.close(&mut open)?,
                Next::KeyOrEnd if self.peek()? == b'}' => self.close(&mut open)?,
                Next::Value | Next::ValueOrEnd => self.open_or_scalar(&mut open)?,
                Next::Key | Next::KeyOrEnd => self.key()?,
                Next::CommaOrEnd => self.comma_or_end(&mut open)?,
            };
            if open.is_empty() {
                return Ok(());
            }
        }
    }

    fn close(&mut self, open: &mut Vec<u8>) -> Result<Next, Fault> {
        self.take()?;
        open.pop();
        Ok(Next::CommaOrEnd)
    }

    fn open_or_scalar(&mut self, open: &mut Vec<u8>) -> Result<Next, Fault> {
        let byte = self.peek()?;
        match byte {
            b'{' | b'[' => {
                self.take()?;
                open.push(byte);
                if open.len() > DEPTH_MAX {
                    return Err(bad(byte, "exceeded max depth"));
                }
                return Ok(if byte == b'{' { Next::KeyOrEnd } else { Next::ValueOrEnd });
            }
            b'"' => self.string()?,
            b't' => self.literal("true")?,
            b'f' => self.literal("false")?,
            b'n' => self.literal("null")?,
            b'-' | b'0'..=b'9' => self.number()?,
            _ => return Err(bad(byte, "looking for beginning of value")),
        }
        Ok(Next::CommaOrEnd)
    }

    fn key(&mut self) -> Result<Next, Fault> {
        let byte = self.peek()?;
        if byte != b'"' {
            return Err(bad(byte, "looking for beginning of object key string"));
        }
        self.string()?;
        self.space();
        match self.take()? {
            b':' => Ok(Next::Value),
            byte => Err(bad(byte, "after object key")),
        }
    }

    fn comma_or_end(&mut self, open: &mut Vec<u8>) -> Result<Next, Fault> {
        let in_object = open.last() == Some(&b'{');
        match self.peek()? {
            b',' => {
                self.take()?;
                Ok(if in_object { Next::Key } else { Next::Value })
            }
            b'}' if in_object => self.close(open),
            b']' if !in_object => self.close(open),
            byte if in_object => Err(bad(byte, "after object key:value pair")),
            byte => Err(bad(byte, "after array element")),
        }
    }

    fn string(&mut self) -> Result<(), Fault> {
        self.take()?;
        loop {
            match self.take()? {
                b'"' => return Ok(()),
                b'\\' => self.escape()?,
                byte @ 0..=0x1f => return Err(bad(byte, "in string literal")),
                _ => {}
            }
        }
    }

    fn escape(&mut self) -> Result<(), Fault> {
        match self.take()? {
            b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' => Ok(()),
            b'u' => {
                for _ in 0..4 {
                    let byte = self.take()?;
                    if !byte.is_ascii_hexdigit() {
                        return Err(bad(byte, r"in \u hexadecimal character escape"));
                    }
                }
                Ok(())
            }
            byte => Err(bad(byte, "in string escape code")),
        }
    }

    fn literal(&mut self, word: &str) -> Result<(), Fault> {
        self.take()?;
        for expected in word.bytes().skip(1) {
            let byte = self.take()?;
            if byte != expected {
                let context = format!("in literal {word} (expecting '{}')", char::from(expected));
                return Err(bad(byte, &context));
            }
        }
        Ok(())
    }

    fn number(&mut self) -> Result<(), Fault> {
        let start = self.at;
        if self.peek()? == b'-' {
            self.take()?;
        }
        if self.peek()? == b'0' {
            self.take()?;
        } else {
            self.digits("in numeric literal")?;
        }
        if self.peek().ok() == Some(b'.') {
            self.take()?;
            self.digits("after decimal point in numeric literal")?;
        }
        if matches!(self.peek(), Ok(b'e' | b'E')) {
            self.take()?;
            if matches!(self.peek()?, b'+' | b'-') {
                self.take()?;
            }
            self.digits("in exponent of numeric literal")?;
        }
        let text = std::str::from_utf8(&self.bytes[start..self.at]).unwrap_or_default();
        if self.overflow.is_none() && text.parse().is_ok_and(f64::is_infinite) {
            self.overflow = Some(start..self.at);
        }
        Ok(())
    }

    /// At least one digit.
    fn digits(&mut self, context: &str) -> Result<(), Fault> {
        let byte = self.take()?;
        if !byte.is_ascii_digit() {
            return Err(bad(byte, context));
        }
        let rest = self.bytes.get(self.at..).unwrap_or_default();
        self.at += rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_stream_s_first_value_ends_where_it_ends() {
        for text in ["{}{}", "null x", "{\"a\":1}}", "5]", "{} \u{1}", " \n {} "] {
            assert!(first_value(text).is_ok(), "{text}");
        }
        assert_eq!(first_value("01"), Ok(Value::from(0)));
    }

    #[test]
    fn errors_of_streams_are_go_s() {
        let cases: &[(&str, &str)] = &[
            ("", "EOF"),
            (" \n", "EOF"),
            ("{", "unexpected EOF"),
            ("tru", "unexpected EOF"),
            ("-", "unexpected EOF"),
            ("{\"a\":1", "unexpected EOF"),
            ("{\"a\":\"\\u12", "unexpected EOF"),
            ("{\"a\":1,}", "invalid character '}' looking for beginning of object key string"),
            ("{,}", "invalid character ',' looking for beginning of object key string"),
            ("{'a':1}", r"invalid character '\'' looking for beginning of object key string"),
            ("{\"a\" 1}", "invalid character '1' after object key"),
            ("{\"a\":}", "invalid character '}' looking for beginning of value"),
            ("{\"a\":1 \"b\"", "invalid character '\"' after object key:value pair"),
            ("{\"a\":1]", "invalid character ']' after object key:value pair"),
            ("[1 2]", "invalid character '2' after array element"),
            ("[1,]", "invalid character ']' looking for beginning of value"),
            ("{\"a\":tr\"}", "invalid character '\"' in literal true (expecting 'u')"),
            ("{\"a\":01}", "invalid character '1' after object key:value pair"),
            ("{\"a\":1.}", "invalid character '}' after decimal point in numeric literal"),
            ("{\"a\":-}", "invalid character '}' in numeric literal"),
            ("{\"a\":1e+}", "invalid character '}' in exponent of numeric literal"),
            ("{\"a\":\"\\x\"}", "invalid character 'x' in string escape code"),
            ("{\"a\":\"\\u12g4\"}", r"invalid character 'g' in \u hexadecimal character escape"),
            ("{\"a\":\"b\nc\"}", r"invalid character '\n' in string literal"),
            ("{\"a\":\"\u{1}\"}", r"invalid character '\x01' in string literal"),
            ("{\"a\":\\}", r"invalid character '\\' looking for beginning of value"),
            ("\u{feff}{}", "invalid character 'ï' looking for beginning of value"),
            ("{\"a\":1e999}", "json: cannot unmarshal number 1e999 into Go value of type float64"),
        ];
        for (text, error) in cases {
            let told = first_value(text).unwrap_err();
            let (words, place) = told.split_once(" (line ").unwrap_or((&told, ""));
            assert_eq!(words, *error, "{text}");
            assert_eq!(place.is_empty(), *error == "EOF", "{told}");
        }
    }

    #[test]
    fn errors_tell_the_place() {
        let place =
            |text: &str| first_value(text).unwrap_err().split_once(" (").unwrap().1.to_owned();
        assert_eq!(place("{\n  \"a\": \"é\", b\n}"), "line 2, column 13)");
        assert_eq!(place("\n\n {\"a\" 1}"), "line 3, column 7)");
        assert_eq!(place("{\n  \"a\": 1,\n\n"), "line 2, column 10)", "where the text ends");
        assert_eq!(place(" {\"a\": 1e999}"), "line 1, column 8)");
        assert!(document("{}\n x").unwrap_err().ends_with(" (line 2, column 2)"));
    }

    #[test]
    fn documents_end_with_their_value() {
        let error = |text| document(text).unwrap_err();
        assert_eq!(error(""), "unexpected end of JSON input (line 1, column 1)");
        assert_eq!(error("["), "unexpected end of JSON input (line 1, column 2)");
        assert_eq!(error("{}x"), "invalid character 'x' after top-level value (line 1, column 3)");
        assert!(document(" {} \n").is_ok());
    }

    #[test]
    fn half_a_character_is_refused() {
        assert_eq!(first_value(r#""\ud83d\ude00\\ud800""#).unwrap(), Value::from("😀\\ud800"));
        for text in [r#""\ud800x""#, r#""\udc00""#, r#""\ud800\ud800""#] {
            assert!(first_value(text).unwrap_err().contains(" line 1 column "), "{text}");
        }
    }

    #[test]
    fn nesting_is_limited() {
        let nested = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(first_value(&nested(DEPTH_MAX)).is_ok());
        let error = first_value(&nested(DEPTH_MAX + 1)).unwrap_err();
        assert_eq!(error, "invalid character '[' exceeded max depth (line 1, column 128)");
    }

    proptest! {
        #[test]
        fn accepts_exactly_what_serde_json_accepts(text in "[\\[\\]{},:\"a0-9.eE+ tfnrulse\\\\-]{0,24}") {
            let theirs = serde_json::from_str::<Value>(&text);
            let ours = document(&text);
            match ours {
                Ok(value) => prop_assert_eq!(theirs.unwrap(), value),
                Err(error) => prop_assert!(theirs.is_err(), "{}", error),
            }
        }

        #[test]
        fn no_text_panics(text in any::<String>()) {
            let _ = first_value(&text);
            let _ = document(&text);
        }
    }
}
