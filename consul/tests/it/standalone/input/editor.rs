//! The KV editor of the web UI, in a browser.

use serde_json::{Value, json};

use super::chromium::Browser;
use crate::standalone::dev;
use crate::support::agent::{call, wait_for};

fn fill(page: &mut Browser, field: &str, text: &str) {
    let field = format!("document.querySelector('[name={field}]')");
    page.eval(&format!(
        "{field}.value = {}; {field}.dispatchEvent(new Event('input'))",
        json!(text)
    ));
}

/// Clicks a button, and returns the page's status message once the action ends.
fn click(page: &mut Browser, id: &str) -> String {
    page.eval(&format!("document.getElementById('{id}').click()"));
    let status = "document.getElementById('controls').disabled || document.getElementById('told').textContent";
    wait_for("the action ends", || page.eval(status).as_str().map(str::to_owned))
}

fn load(page: &mut Browser, key: &str) -> String {
    fill(page, "key", key);
    click(page, "load")
}

fn save(page: &mut Browser, value: &str) -> String {
    fill(page, "value", value);
    click(page, "save")
}

#[test]
fn the_editor_changes_only_what_its_user_has_seen_and_typed() {
    let agent = dev(&json!({}));
    let Some(mut page) = Browser::open(&agent) else { return };
    let page = &mut page;
    let raw =
        |key: &str| call(agent.ip, ("GET", &format!("/v1/kv/{key}?raw")), &[], None).unwrap().body;

    agent.write(&format!("/v1/kv/a?flags={}", u64::MAX - 1), "one");
    assert_eq!(load(page, "a"), "");
    assert_eq!([save(page, "two"), save(page, "噂\n")], ["Saved a.", "Saved a."]);
    assert_eq!(raw("a"), "噂\n".as_bytes());
    assert_eq!(agent.get("/v1/kv/a")[0]["Flags"], u64::MAX - 1);

    agent.write("/v1/kv/a", "theirs");
    assert!(save(page, "mine").starts_with("Conflict: a was changed"));
    assert!(click(page, "remove").starts_with("Conflict"));
    assert_eq!(page.eval("document.querySelector('[name=value]').value"), "mine");
    assert_eq!(raw("a"), b"theirs");
    assert_eq!([load(page, "a"), click(page, "remove")], ["", "Deleted a."]);

    agent.write("/v1/kv/unseen", "theirs");
    fill(page, "key", "unseen");
    assert!(save(page, "mine").starts_with("Conflict: unseen exists already"));

    for value in [&b"\xff\xfe"[..], b"a\r\nb", b"\xef\xbb\xbfa", b"a\0"] {
        call(agent.ip, ("PUT", "/v1/kv/b"), &[], Some(value)).unwrap();
        assert!(load(page, "b").starts_with("Read-only"), "{value:?}");
        save(page, "other");
        assert_eq!(raw("b"), value);
    }

    for key in ["../agent/leave", "x/../y", "x//y", "/x", "."] {
        fill(page, "key", key);
        assert!(save(page, "1").starts_with("This page cannot use a key"), "{key}");
    }
    fill(page, "key", "%2e%2e/c?d#e\\..");
    assert!(save(page, "1").starts_with("Saved"));
    assert_eq!(agent.get("/v1/kv/?keys"), Value::from(["%2e%2e/c?d#e\\..", "b", "unseen"]));
}
