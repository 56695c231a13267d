//! The strings and numbers of HCL 1 that JSON lacks.

use serde_json::Value;

/// The offset of the quote that ends the string at the start of `text`, on its line. In HCL, quotes within `${ … }` end none.
pub(super) fn string_end(text: &str, is_hcl: bool) -> Option<usize> {
    let (mut is_escaped, mut depth, mut first) = (false, 0_usize, None);
    let bytes = text.as_bytes();
    for (at, &byte) in
        bytes.iter().enumerate().skip(1).take_while(|(_, byte)| !matches!(byte, b'\n' | b'\r'))
    {
        match byte {
            b'"' if !is_escaped && depth == 0 => return Some(at),
            b'"' if !is_escaped => _ = first.get_or_insert(at),
            b'{' if depth > 0 || is_hcl && bytes[at - 1] == b'$' => depth += 1,
            b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        is_escaped = byte == b'\\' && !is_escaped;
        // A `${` that is never closed is plain text. The bound keeps a line of such strings linear.
        if first.is_some_and(|first| at > first + 256) {
            break;
        }
    }
    first
}

/// The content of a string with the escapes of Go and of JSON; `None` if one is invalid or the result is not UTF-8.
pub(super) fn unescape(mut rest: &str) -> Option<String> {
    let mut out = Vec::new();
    while let Some((plain, after)) = rest.split_once('\\') {
        out.extend(plain.as_bytes());
        let code = |digits: std::ops::Range<usize>, radix| {
            let text = after.get(digits.clone()).filter(|text| !text.starts_with('+'))?;
            Some((u32::from_str_radix(text, radix).ok()?, digits.end))
        };
        let first = *after.as_bytes().first()?;
        let (code, length) = match first {
            b'x' => code(1..3, 16)?,
            b'u' => code(1..5, 16)?,
            b'U' => code(1..9, 16)?,
            b'0'..=b'7' => code(0..3, 8)?,
            _ => (
                b"\x07\x08\x0c\n\r\t\x0b\\\"/"
                    [b"abfnrtv\\\"/".iter().position(|it| *it == first)?]
                .into(),
                1,
            ),
        };
        if matches!(first, b'u' | b'U') {
            out.extend(char::from_u32(code)?.encode_utf8(&mut [0; 4]).as_bytes());
        } else {
            out.push(u8::try_from(code).ok()?);
        }
        rest = &after[length..];
    }
    out.extend(rest.as_bytes());
    String::from_utf8(out).ok()
}

/// A hexadecimal or octal integer, or a float such as `.5` or `1.`.
pub(super) fn number(word: &str) -> Option<Value> {
    let digits = word.strip_prefix('-').unwrap_or(word);
    let radix = match digits.as_bytes() {
        [b'0', b'x' | b'X', b'0'..=b'9' | b'a'..=b'f' | b'A'..=b'F', ..] => {
            Some((&digits[2..], 16))
        }
        [b'0', b'0'..=b'9', ..] if !digits.contains('.') => Some((digits, 8)),
        _ => None,
    };
    if let Some((text, radix)) = radix {
        let number = i64::from_str_radix(text, radix).ok()?;
        return Some(if digits.len() < word.len() { -number } else { number }.into());
    }
    let is_float =
        digits.contains('.') && digits.starts_with(|c: char| c == '.' || c.is_ascii_digit());
    word.parse().ok().filter(|_| is_float).and_then(serde_json::Number::from_f64).map(Value::Number)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::syntax::hcl;

    #[test]
    fn strings_and_numbers_are_read_as_hcl_1_has_them() {
        for (text, value) in [
            (r#""\x41\101\u00e9\U0001F600\a\v""#, json!("AAé😀\u{7}\u{b}")),
            ("\"a\tb\"", json!("a\tb")),
            (r#""${lookup("a")} b""#, json!("${lookup(\"a\")} b")),
            (r#""${open""#, json!("${open")),
            ("0x1F", json!(31)),
            ("-010", json!(-8)),
            (".5", json!(0.5)),
        ] {
            assert_eq!(
                hcl(&format!("a = {text}")).unwrap().to_value(),
                json!({"a": value}),
                "{text}"
            );
        }
        for text in [r#""\xff""#, r#""\q""#, r#""\u12""#, "08", "0x", "1.2.3", "inf"] {
            assert!(hcl(&format!("a = {text}")).is_err(), "{text}");
        }
    }
}
