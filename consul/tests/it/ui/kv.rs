//! The KV editor changes only what its user has seen and typed.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::page::Page;
use super::{dev, put};
use crate::support::agent::Agent;

fn store(agent: &Agent, key: &str, value: &[u8]) {
    let value = BASE64_STANDARD.encode(value);
    put(
        agent,
        "/v1/txn",
        &json!([{"KV": {"Verb": "set", "Key": key, "Value": value, "Flags": u64::MAX - 1}}]),
    );
}

fn entry(agent: &Agent, key: &str) -> Value {
    put(agent, "/v1/txn", &json!([{"KV": {"Verb": "get", "Key": key}}]))["Results"][0]["KV"].clone()
}

fn stored(agent: &Agent, key: &str) -> Vec<u8> {
    BASE64_STANDARD.decode(entry(agent, key)["Value"].as_str().unwrap_or_default()).unwrap()
}

fn save(page: &Page, key: &str) {
    page.click("Save");
    page.sees(&format!("Saved {key}"));
}

fn create(page: &Page, key: &str, value: &str) {
    page.go("new-key", &json!({}));
    page.fill("[name=name]", key);
    page.fill("[name=value]", value);
    page.click("Create");
}

#[test]
fn each_edit_reports_its_conflict_and_loses_nothing() {
    let agent = dev(&json!({}));
    store(&agent, "app/a", b"one");
    let Some(page) = Page::open(&agent) else { return };
    page.click("KV");
    page.click("app/");
    page.click("a");
    page.edits("one");
    store(&agent, "app/a", b"two");
    page.edits("two");

    page.fill("[name=value]", "mine");
    store(&agent, "app/a", b"theirs");
    page.sees("Someone has changed this key");
    assert_eq!(page.eval("document.activeElement.value"), "mine");
    page.click("Save");
    page.sees("Nothing was saved");
    assert_eq!(stored(&agent, "app/a"), b"theirs");
    page.click("Overwrite theirs");
    page.sees("Saved app/a");
    assert_eq!(stored(&agent, "app/a"), b"mine");

    page.click("Delete");
    page.sees("This deletes 1 key with 4 bytes");
    store(&agent, "app/a", b"again");
    page.answer("app/a", "Delete 1 key");
    page.sees("Nothing was deleted");

    create(&page, "app/a", "new");
    page.sees("app/a exists already");
    assert_eq!(stored(&agent, "app/a"), b"again");

    page.go("kv", &json!({"key": "app/"}));
    page.click("Delete folder");
    page.sees("This deletes 1 key with 5 bytes under app/");
    store(&agent, "app/deep/b", b"b");
    store(&agent, "apple", b"stays");
    page.answer("app/", "Delete 1 key");
    page.sees("Nothing was deleted");
    page.fill("[name=search]", "P/B");
    page.lists(&["deep/b"]);
    for button in ["Cancel", "Delete 2 keys"] {
        assert_eq!(agent.get("/v1/kv/?keys"), json!(["app/a", "app/deep/b", "apple"]));
        page.click("Delete folder");
        page.answer("2 keys", button);
    }
    page.lists(&["apple"]);
}

#[test]
fn saving_keeps_bytes_line_ends_and_flags() {
    let agent = dev(&json!({}));
    let Some(page) = Page::open(&agent) else { return };
    let cases = [
        ("a\r\nb\r\n", "a\n噂\nb\n", "a\r\n噂\r\nb\r\n"),
        ("\u{feff}a\nb\r\nc\rd", "a\nb\nc\ne", "\u{feff}a\nb\r\nc\re"),
        ("\n\na ", "\n\nb ", "\n\nb "),
    ];
    for (number, (before, typed, after)) in cases.into_iter().enumerate() {
        let key = format!("text-{number}");
        store(&agent, &key, before.as_bytes());
        page.go("key", &json!({"key": key}));
        save(&page, &key);
        assert_eq!(stored(&agent, &key), before.as_bytes());
        page.fill("[name=value]", typed);
        save(&page, &key);
        assert_eq!(stored(&agent, &key), after.as_bytes());
        assert_eq!(entry(&agent, &key)["Flags"], u64::MAX - 1);
    }

    let (bytes, files): (Vec<u8>, _) = ((0..=255).collect(), tempfile::tempdir().unwrap());
    store(&agent, "blob", &bytes);
    page.go("key", &json!({"key": "blob"}));
    page.sees("The value is binary, 256 bytes");
    page.call(
        "Page.setDownloadBehavior",
        &json!({"behavior": "allow", "downloadPath": files.path()}),
    );
    page.click("Download");
    let file = files.path().join("blob");
    wait_for("the download", || std::fs::read(&file).ok().filter(|found| *found == bytes));

    page.go("key", &json!({"key": "text-0"}));
    let field = page
        .call("Runtime.evaluate", &json!({"expression": "document.querySelector('[name=file]')"}));
    page.call(
        "DOM.setFileInputFiles",
        &json!({"files": [file], "objectId": field["result"]["objectId"]}),
    );
    page.sees("It is not saved yet");
    save(&page, "text-0");
    assert_eq!(stored(&agent, "text-0"), bytes);
}

#[test]
fn any_key_name_works_and_reaches_no_other_endpoint() {
    let agent = dev(&json!({}));
    let Some(page) = Page::open(&agent) else { return };
    for key in [
        "../agent/leave",
        "x/../y",
        "x//y",
        ".",
        "%2e%2e/c?d#e\\..",
        "a+b c&d=%",
        "folder/",
        "噂/🦀",
    ] {
        create(&page, key, "one");
        page.sees_all(&[&format!("Created {key}"), "Modify index"]);
        page.fill("[name=value]", "two");
        save(&page, key);
        assert_eq!(
            (agent.get("/v1/kv/?keys"), stored(&agent, key)),
            (json!([key]), b"two".to_vec())
        );
        page.click("Delete");
        page.answer(key, "Delete 1 key");
        page.sees_all(&[&format!("Deleted {key}"), "There are no keys here"]);
    }
    agent.write("/v1/kv/latin-%E9", "one");
    page.click("KV");
    page.click("latin-\u{fffd}");
    page.fill("[name=value]", "2");
    save(&page, "latin-");
    assert_eq!(agent.get("/v1/kv/latin-%E9?raw"), 2);
    assert!(!agent.has_exited());
}

#[test]
fn a_folder_without_its_slash_does_not_cover_its_neighbors() {
    let agent = dev(&json!({}));
    ["app/a", "app-prod/db", "apple"].iter().for_each(|key| store(&agent, key, b"1"));
    let Some(page) = Page::open(&agent) else { return };
    page.go("new-key", &json!({"key": "app"}));
    page.sees("Name under app/");
    page.go("kv", &json!({"key": "app"}));
    page.lists(&["a"]);
    page.click("Delete folder");
    page.answer("under app/", "Delete 1 key");
    page.lists(&["app-prod/", "apple"]);
}

#[test]
fn a_new_key_loses_its_leading_slash() {
    let agent = dev(&json!({}));
    let Some(page) = Page::open(&agent) else { return };
    create(&page, "/lead", "1");
    page.sees("Created lead");
    page.go("new-key", &json!({"key": "config/"}));
    page.fill("[name=name]", "/");
    page.click("Create");
    page.sees("The key needs a name");
    page.fill("[name=name]", "/db");
    page.click("Create");
    page.sees("Created config/db");
    assert_eq!(agent.get("/v1/kv/?keys"), json!(["config/db", "lead"]));
    create(&page, "x//y", "1");
    page.sees("consul kv get cannot read the key");
}

#[test]
fn a_slow_write_holds_up_no_other_and_a_proxy_leaves_the_result_open() {
    let agent = dev(&json!({}));
    store(&agent, "a", b"1");
    store(&agent, "b", b"1");
    let Some(page) = Page::open(&agent) else { return };
    page.go("key", &json!({"key": "a"}));
    page.fill("[name=value]", "2");
    page.during_write("Save", || {
        page.go("key", &json!({"key": "b"}));
        page.fill("[name=value]", "3");
        save(&page, "b");
    });
    page.sees("Saved a");
    assert_eq!(stored(&agent, "b"), b"3");

    page.eval(
        "void (fetch = (direct => async (url, options) => options.method == 'PUT'
            ? new Response('<html><h1>Gateway Time-out</h1></html>', {status: 504})
            : direct(url, options))(fetch))",
    );
    page.fill("[name=value]", "4");
    page.click("Save");
    page.sees("A proxy answered with HTTP 504. The change may or may not have been made.");
    page.misses("Gateway");
}
