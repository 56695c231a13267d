use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

fn joined(node: Result<Node, SyntaxError>) -> Result<Value, String> {
    let mut node = node.map_err(|error| error.to_string())?;
    join_repeated(&mut node, true);
    Ok(node.to_value())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_text_is_read_or_refused(text in r##"([a-z]|[ \r\n={}\[\],:"#/*\\]|<<|<<-|1|true|噂|\PC){0,60}"##) {
        let _ = (joined(hcl(&text)), joined(json(&text)), json_items(&text, drop));
    }

    #[test]
    fn json_and_hcl_round_trip(name in "x[a-z_]{1,9}", value in ".{0,20}", number in any::<i64>()) {
        let expected = json!({&name: {"a": value, "b": number}});
        let text = format!("{name} {{ a = {} b = {number} }}", json!(value));
        prop_assert_eq!(joined(hcl(&text)), Ok(expected.clone()));
        prop_assert_eq!(joined(json(&expected.to_string())), Ok(expected.clone()));
        prop_assert_eq!(joined(hcl(&expected.to_string())), Ok(expected));
    }
}

#[test]
fn hcl_reads_the_same_with_every_line_end() {
    let text = "# web\nservice { name = \"w\" port = 80// x\n tags = [\"a\", \"b\"]\n tagged_addresses \"lan\" { port = 1 } }\n\
        ports = { http = -1 }\n/*/ x */ notes = <<-END\n  one\n   two\n  END\nserver = true";
    let value = json!({
        "service": {"name": "w", "port": 80, "tags": ["a", "b"], "tagged_addresses": {"lan": {"port": 1}}},
        "ports": {"http": -1}, "notes": "one\n two\n", "server": true,
    });
    for end in ["\n", "\r\n", "\r"] {
        assert_eq!(joined(hcl(&text.replace('\n', end))), Ok(value.clone()), "{end:?}");
    }
}

#[test]
fn each_of_several_definitions_counts() {
    let text = "service { name = \"a\" }\nservice = { name = \"b\" }\nservices = [{ name = \"c\" }]\n\
        check { id = \"c\" }\nwatches { service = \"a\" }";
    let value = json!({
        "services": [{"name": "c"}, {"name": "a"}, {"name": "b"}], "check": {"id": "c"}, "watches": [{"service": "a"}],
    });
    assert_eq!(joined(hcl(text)), Ok(value));
}

#[test]
fn a_repeated_block_does_not_drop_the_earlier_one() {
    let text = r#"{"http_config": {"block_endpoints": ["/a"], "write_token": "1"}, "node_meta": {"a": "1", "A": "2"},
        "HTTP_Config": {"block_endpoints": ["/b"], "write_token": "2"}, "http_config": null}"#;
    let value = json!({
        "http_config": {"block_endpoints": ["/a", "/b"], "write_token": "2"}, "node_meta": {"a": "1", "A": "2"},
    });
    assert_eq!(joined(json(text)), Ok(value));
    let replaced = json(text).map(|mut node| join_repeated(&mut node, false));
    assert_eq!(replaced, Ok(vec![("write_token".to_owned(), text.rfind("\"write").unwrap_or(0))]));
}

#[test]
fn errors_name_cause_line_and_column() {
    for (text, message) in [
        ("a = 1\rb", "\"b\" needs = and a value, or a block in braces (line 2, column 1)"),
        ("é = x", "\"x\" is not a valid value: strings need double quotes (line 1, column 5)"),
        ("\r\na {\r\nb = 1", "the file ends before this block is closed (line 2, column 3)"),
        ("a = [1", "the file ends before this list is closed (line 1, column 5)"),
        ("a = <<E\nb", "the file ends before this heredoc is closed (line 1, column 5)"),
        ("\u{200b}a = 1", "expected a key, found '\\u{200b}' (line 1, column 1)"),
        ("a = \"x\nb = \"y\"", "this string is not closed on its line (line 1, column 5)"),
        ("a = \"C:\\data\"", "invalid escape in this string (line 1, column 5)"),
        (
            "a \"x\"\nb = 1",
            "expected = before \"x\", or a block in braces after it (line 1, column 3)",
        ),
    ] {
        assert_eq!(joined(hcl(text)), Err(message.to_owned()), "{text}");
    }
    for (text, message) in [
        ("{\r\"a\": [1,\r", "unexpected end of JSON input (line 2, column 9)"),
        ("{\"é\": 1,\r}", "trailing comma (line 2, column 1)"),
        ("{\n  // x\n}", "JSON has no comments (line 2, column 3)"),
        ("{“a”: 1}", "key must be a string, found '“' (line 1, column 2)"),
    ] {
        assert_eq!(joined(json(text)), Err(message.to_owned()), "{text}");
    }
}

#[test]
fn nesting_and_size_are_limited() {
    let deep =
        |open: &str, close: &str| format!("{}1{}", open.repeat(100_000), close.repeat(100_000));
    for read in [
        hcl(&deep("a {", "}")),
        hcl(&format!("a = {}", deep("[", "]"))),
        hcl(&format!("a {}{{}}", "\"b\" ".repeat(100_000))),
        json(&deep("[", "]")),
        json(&deep("{\"a\":", "}")),
    ] {
        assert!(joined(read).is_err_and(|error| error.starts_with("nested deeper than 64 levels")));
    }
    let long = joined(hcl(&format!("a = [{}]", "[]".repeat(1_000_000))));
    assert!(long.is_err_and(|error| error.starts_with("more than 1000000 values")));
}

#[test]
fn a_list_of_one_object_is_the_object_but_a_service_has_a_list_of_ports() {
    let text = r#"{"ports": [{"dns": 1}], "node_meta": [{"a": "b"}], "service": [{"name": "w", "ports": [{"port": 1}],
        "check": {"TLSSkipVerify": true}, "meta": {"ServiceID": "x"}}]}"#;
    let value = json!({
        "ports": {"dns": 1}, "node_meta": {"a": "b"},
        "service": {"name": "w", "ports": [{"port": 1}], "check": {"tls_skip_verify": true}, "meta": {"ServiceID": "x"}},
    });
    assert_eq!(joined(json(text)), Ok(value));
}

#[test]
fn no_break_spaces_separate_words_and_stay_in_strings() {
    let text = "a\u{a0}{\u{a0}b\u{a0}=\u{a0}1\u{a0}c = \"\u{a0}\" }";
    assert_eq!(joined(hcl(text)), Ok(json!({"a": {"b": 1, "c": "\u{a0}"}})));
}
