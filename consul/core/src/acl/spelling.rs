//! Spellings of rules that only one of Consul and [`parse_rules`] reads.
//!
//! Servers authorize log entries while they apply them, so a laxer parser would let releases diverge. Instead, such rules are
//! stored in plain HCL, which every release and Consul read alike, below the author's text as a comment.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::parse::parse_edited;
use super::{RuleError, parse_rules};
use crate::syntax::{Entry, Kind, Node};

/// Begins each line of the author's text.
const QUOTE: &str = "#> ";
/// The depth of names in the syntax tree: below the kinds, above the fields.
const NAMES: usize = 1;

/// The text to store. Kinds, fields and levels may have any case, and an empty level stands for no rule.
pub(crate) fn to_stored(text: &str) -> Result<String, RuleError> {
    if parse_rules(text).is_ok() { Ok(text.to_owned()) } else { respell(text) }
}

/// The author's text, if the stored one was made of it. It is verified, so a comment cannot hide the rules that apply.
pub(crate) fn as_written(stored: &str) -> Option<String> {
    stored.starts_with(QUOTE).then_some(())?;
    let lines: Vec<_> = stored.split('\n').map_while(|line| line.strip_prefix(QUOTE)).collect();
    Some(lines.join("\n")).filter(|text| respell(text).is_ok_and(|again| again == stored))
}

/// Another text for stored rules, if they may have syntax that Consul refuses.
pub(crate) fn for_consul(stored: &str) -> Option<String> {
    /// Spaces, comments, words, braces, and strings without escapes.
    static PLAIN_HCL: LazyLock<Option<Regex>> = LazyLock::new(|| {
        Regex::new(r#"^(?:[ \t\r\n={]|(?:#|//)[^\n\x00]*(?:\n|$)|/\*[^*\x00]*\*/|[A-Za-z_][A-Za-z0-9_-]*|(?:\}|"[^"\\\n\x00]*"),?)*$"#).ok()
    });
    let is_plain = if stored.trim_start().starts_with('{') {
        !stored.contains('\\') && serde_json::from_str::<Value>(stored).is_ok()
    } else {
        PLAIN_HCL.as_ref().is_some_and(|plain| plain.is_match(stored))
    };
    let is_doubtful = !is_plain || stored.contains("${");
    // Rules that deny everything here must not come alive there.
    (is_doubtful && parse_rules(stored).is_ok() && as_written(stored).is_none())
        .then(|| respell(stored).ok())?
}

fn respell(text: &str) -> Result<String, RuleError> {
    let (_, root) = parse_edited(text, |root| normalize(root, 0))?;
    // Consul refuses NUL even in a comment.
    let text = text.replace('\0', "\\u0000");
    let mut out: String = text.split('\n').map(|line| format!("{QUOTE}{line}\n")).collect();
    let assignment = |it: &Entry| format!("{} = {}\n", it.key, it.node.to_value());
    for kind in entries(&root) {
        if matches!(kind.node.kind, Kind::Scalar(_)) {
            out += &assignment(kind);
        }
        for named in entries(&kind.node) {
            let name = Value::from(&*named.key).to_string().replace("${", "\\u0024{");
            let fields: Vec<_> = entries(&named.node).into_iter().map(assignment).collect();
            out += &format!("{} {name} {{\n  {}}}\n", kind.key, fields.join("  "));
        }
    }
    // It has grown, and may be too long now.
    parse_rules(&out).map(|_| out)
}

fn entries(node: &Node) -> Vec<&Entry> {
    match &node.kind {
        Kind::Scalar(_) => Vec::new(),
        Kind::List(items) => items.iter().flat_map(entries).collect(),
        Kind::Object(entries) => entries.iter().collect(),
    }
}

fn normalize(node: &mut Node, depth: usize) {
    match &mut node.kind {
        Kind::Scalar(Value::String(level)) => level.make_ascii_lowercase(),
        Kind::Scalar(_) => {}
        Kind::List(items) => items.iter_mut().for_each(|item| normalize(item, depth)),
        Kind::Object(entries) => {
            entries.iter_mut().for_each(|entry| normalize(&mut entry.node, depth + 1));
            if depth != NAMES {
                entries.iter_mut().for_each(|entry| entry.key.make_ascii_lowercase());
                keep_last_levels(entries);
            }
        }
    }
}

/// As in Consul, the last level of a key counts, even an empty one.
fn keep_last_levels(entries: &mut Vec<Entry>) {
    let mut seen = BTreeSet::new();
    entries.reverse();
    entries.retain(|entry| {
        let Kind::Scalar(level) = &entry.node.kind else { return true };
        seen.insert(entry.key.clone()) && !level.is_null() && level != ""
    });
    entries.reverse();
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]
mod tests {
    use super::*;

    const PLAIN: &str = r#"service_prefix "A" { policy = "read" }"#;

    #[test]
    fn empty_levels_and_capitals_are_stored_as_every_release_reads_them() {
        for text in [
            "SERVICE_Prefix \"A\" {\r\n Policy = \"READ\"\r\n}\r\n",
            r#"service_prefix "A" { policy = "read" intentions = "" } acl = "write" acl = """#,
            r#"{"service_prefix": [{"A": {"policy": "read"}}], "operator": null}"#,
        ] {
            let stored = to_stored(text).unwrap();
            assert_eq!(parse_rules(&stored), parse_rules(PLAIN), "{stored}");
            assert_eq!(as_written(&stored).unwrap(), text);
            assert_eq!(as_written(&(stored + "acl = \"write\"")), None);
        }
        assert_eq!(to_stored(PLAIN).unwrap(), PLAIN);
        for wrong in [r#"key "a" { policy = "" }"#, r#"Keys "a" { policy = "deny" }"#] {
            let error = to_stored(&format!("acl = \"\"\n{wrong}")).unwrap_err();
            assert!(error.to_string().contains("line 2"), "{error}");
        }
    }

    #[test]
    fn syntax_that_consul_refuses_is_exported_as_plain_hcl() {
        let text = for_consul(r#"{"key": {"a\/${b": {"policy": "read"}}}"#).unwrap();
        assert!(text.ends_with("\nkey \"a/\\u0024{b\" {\n  policy = \"read\"\n}\n"), "{text}");
        for odd in [
            "\u{feff}acl = \"read\"",
            r#"{acl = "read"}"#,
            r#"acl = "read",,"#,
            r#"key 1a { policy = "read" }"#,
        ] {
            assert_eq!(parse_rules(&for_consul(odd).unwrap()), parse_rules(odd));
        }
        assert_eq!([for_consul(PLAIN), for_consul(&text)], [None, None]);
    }
}
