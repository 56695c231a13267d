//! The request target: the path, cleaned as Go's server does it, and the query string.

use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Whether the listener percent-encodes this byte of a target. Go's server accepts these bytes, and hyper refuses or cuts a target
/// at them.
#[inline]
#[must_use]
pub const fn is_escaped(byte: u8) -> bool {
    matches!(byte, b'"' | b'#' | b'<' | b'>' | b'`' | 0x80..)
}

/// Percent-decodes a string. Invalid escapes stay as they are.
#[must_use]
pub fn decode(text: &str) -> Vec<u8> {
    let bytes = text.as_bytes();
    let mut decoded = Vec::with_capacity(bytes.len());
    let mut at = 0;
    while let Some(&byte) = bytes.get(at) {
        let digits = bytes.get(at + 1..at + 3).filter(|_| byte == b'%');
        let number = digits.and_then(|digits| std::str::from_utf8(digits).ok());
        match number.and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(number) => {
                decoded.push(number);
                at += 3;
            }
            None => {
                decoded.push(byte);
                at += 1;
            }
        }
    }
    decoded
}

/// Percent-encodes bytes for a path or, with `query`, for a query value.
#[must_use]
pub fn encode(bytes: &[u8], query: bool) -> String {
    let mut text = String::new();
    for &byte in bytes {
        let plain = byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte);
        if plain || !query && b"/$&+,:;=@!*'()".contains(&byte) {
            text.push(char::from(byte));
        } else {
            // Writing to a string cannot fail.
            let _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

/// Removes empty, `.` and `..` segments from a path. A trailing slash stays.
#[must_use]
pub fn clean(path: &[u8]) -> Vec<u8> {
    let mut parts: Vec<&[u8]> = Vec::new();
    for part in path.split(|&byte| byte == b'/') {
        match part {
            b"" | b"." => {}
            b".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    let mut cleaned = vec![b'/'];
    cleaned.extend(parts.join(&b'/'));
    let is_folder = path.ends_with(b"/") || path.ends_with(b"/.") || path.ends_with(b"/..");
    if is_folder && cleaned.len() > 1 {
        cleaned.push(b'/');
    }
    cleaned
}

/// The query parameters.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Params(BTreeMap<String, Vec<String>>);

impl Params {
    /// Parses a query string such as `a=1&b`.
    #[must_use]
    pub fn parse(query: &str) -> Self {
        let text =
            |part: &str| String::from_utf8_lossy(&decode(&part.replace('+', " "))).into_owned();
        let mut params = Self::default();
        for pair in query.split(['&', ';']).filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            params.0.entry(text(name)).or_default().push(text(value));
        }
        params
    }

    /// Whether a parameter is present, with any value.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// The first value of a parameter.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).and_then(|values| values.first()).map(String::as_str)
    }

    /// All values of a parameter.
    #[must_use]
    pub fn all(&self, name: &str) -> &[String] {
        self.0.get(name).map_or(&[], Vec::as_slice)
    }
}

impl std::fmt::Display for Params {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let pairs =
            self.0.iter().flat_map(|(name, values)| values.iter().map(move |value| (name, value)));
        for (at, (name, value)) in pairs.enumerate() {
            let [name, value] = [name, value].map(|text| encode(text.as_bytes(), true));
            write!(f, "{}{name}={value}", if at > 0 { "&" } else { "" })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_cleaned_as_go_s_server_does() {
        for (path, cleaned) in [
            ("/v1/kv/a", "/v1/kv/a"),
            ("//v1/kv/a", "/v1/kv/a"),
            ("/v1/kv/dbl//x", "/v1/kv/dbl/x"),
            ("/v1/kv/a/../b", "/v1/kv/b"),
            ("/v1/kv/a/./b", "/v1/kv/a/b"),
            ("/v1/kv/dir/", "/v1/kv/dir/"),
            ("/v1/kv/x..", "/v1/kv/x.."),
            ("/../..", "/"),
            ("/", "/"),
        ] {
            assert_eq!(clean(path.as_bytes()), cleaned.as_bytes(), "{path}");
        }
    }

    #[test]
    fn what_is_encoded_comes_back() {
        let all: Vec<u8> = (0..=255).collect();
        for query in [false, true] {
            assert_eq!(decode(&encode(&all, query)), all);
        }
        assert_eq!(decode("100%"), b"100%");
        assert_eq!(decode("%zz%4"), b"%zz%4");
    }

    #[test]
    fn parameters_may_lack_a_value_and_come_twice() {
        let params = Params::parse("recurse&tag=a&tag=b%20c+d&=x");
        assert!(params.has("recurse") && !params.has("keys"));
        assert_eq!(
            (params.get("recurse"), params.all("tag")),
            (Some(""), &["a".to_owned(), "b c d".to_owned()][..])
        );
        assert_eq!(Params::parse("cas=0&acquire=a b").to_string(), "acquire=a%20b&cas=0");
    }
}
