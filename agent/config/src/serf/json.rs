//! Reads Serf's JSON files. Syntax errors are those of `serde_json`, which name the line and the column.

use serde_json::{Deserializer, Value};

/// Reads the first value of a text, and ignores what follows it, as Serf does in a configuration file.
///
/// # Errors
///
/// The syntax error, with its position.
pub fn first_value(text: &str) -> Result<Value, String> {
    let first = Deserializer::from_str(text).into_iter().next();
    // Go's message for a text without any value.
    first.ok_or("EOF")?.map_err(|error| explain(&error, text))
}

/// Reads a text that is exactly one value.
///
/// # Errors
///
/// The syntax error, with its position.
pub fn document(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| explain(&error, text))
}

/// The error, and its cause if the parser has stopped at a comment or at a character that looks like a space.
fn explain(error: &serde_json::Error, text: &str) -> String {
    let message = error.to_string();
    let line = text.split('\n').nth(error.line().saturating_sub(1));
    // The column counts bytes from 1.
    let rest = line.and_then(|it| it.get(error.column().checked_sub(1)?..));
    // An invalid escape stops the parser inside a string, where these characters are only text.
    let cause = match rest.filter(|_| !message.contains("escape")).unwrap_or_default() {
        rest if rest.starts_with("//") || rest.starts_with("/*") || rest.starts_with('#') => {
            ": JSON has no comments, so remove this one"
        }
        rest if rest.starts_with('\u{a0}') => ": replace this no-break space by an ordinary one",
        _ => "",
    };
    message + cause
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_document_must_end_with_its_value() {
        for text in ["{}{}", "null x", "{\"a\":1}}", "{} \u{1}"] {
            assert!(first_value(text).is_ok(), "{text}");
            assert!(document(text).unwrap_err().starts_with("trailing characters"), "{text}");
        }
    }

    #[test]
    fn errors_name_the_position() {
        let error = first_value("{\n  \"a\": 1, b\n}").unwrap_err();
        assert_eq!(error, "key must be a string at line 2 column 11");
        assert_eq!(first_value(" \n").unwrap_err(), "EOF");
    }

    #[test]
    fn a_comment_and_a_no_break_space_are_named() {
        for (text, cause) in [
            ("// Seeds\n{}", "JSON has no comments"),
            ("{\r\n  \"噂\": 1, // Seeds\r\n}", "JSON has no comments"),
            ("{\"a\": [1 /* two */]}", "JSON has no comments"),
            ("{\n# Seeds\n}", "JSON has no comments"),
            ("{\"a\":\u{a0}1}", "no-break space"),
        ] {
            for error in [first_value(text), document(text)].map(Result::unwrap_err) {
                assert!(error.contains(cause), "{text}: {error}");
            }
        }
        for text in [r#"{"a": "http://b" 1}"#, r##"{"a": "\#"}"##] {
            assert!(!first_value(text).unwrap_err().contains("comment"), "{text}");
        }
    }

    /// Go reads a lone surrogate as U+FFFD, which would change a name or a tag silently.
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
        assert!(first_value(&nested(127)).is_ok());
        assert!(first_value(&nested(128)).unwrap_err().starts_with("recursion limit exceeded"));
    }
}
