//! `kv export -from`, `kv restore` and `kv history` on one server and on stored data directories.

use std::fs;

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::cli::on_terminal;
use super::{command, dev, put, server};
use crate::support::agent::{Agent, call, copy_fixture};

const NOT_PREVIEWED: &str = "not those of the preview";

/// Runs a command that must succeed.
fn run(agent: &Agent, line: &str) -> String {
    let (code, output) = command(agent, &Vec::from_iter(line.split(' ')));
    assert_eq!(code, Some(0), "{line}: {output}");
    output
}

fn refusal(agent: &Agent, line: &str) -> String {
    let (code, output) = command(agent, &Vec::from_iter(line.split(' ')));
    assert_eq!(code, Some(1), "{line}: {output}");
    output
}

/// Previews a restore. Returns the preview, and the command that it names.
fn preview(agent: &Agent, flags: &str, prefix: &str) -> (String, String) {
    let shown = run(agent, &format!("kv restore {flags} {prefix}"));
    let (_, rest) = shown.split_once("repeat with ").expect(&shown);
    let more = rest.split_once('.').expect(&shown).0.to_owned();
    (shown, format!("kv restore {flags} {more} {prefix}"))
}

fn restore(agent: &Agent, flags: &str, prefix: &str) -> String {
    run(agent, &preview(agent, flags, prefix).1)
}

fn delete(agent: &Agent, target: &str) {
    assert_eq!(agent.send("DELETE", target, &Value::Null).status, 200);
}

/// The lines of `kv history -format=json` that are changes.
fn changes(agent: &Agent, arguments: &str) -> Vec<Value> {
    let lines = run(agent, &format!("kv history -format=json {arguments}"));
    let objects = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    objects.filter(|it| it["Type"] == "change").collect()
}

#[test]
fn unusual_keys_come_back_exactly_from_every_source_or_are_named() {
    let agent = server();
    let large = Vec::from_iter((0..512 << 10).map(|at: u32| at.to_le_bytes()[0]));
    let keys: [(&str, &[u8]); 5] = [
        ("empty", b""),
        ("folder/", b""),
        ("large?flags=7", &large),
        ("%FF", b"x"),
        ("%C3%A9", b"\0\xff"),
    ];
    for (key, value) in keys {
        let written = call(agent.ip, ("PUT", &format!("/v1/kv/app/{key}")), &[], Some(value));
        assert_eq!(written.unwrap().status, 200, "{key}");
    }
    let odd =
        json!({"Verb": "set", "Key": "app/a//b\n\u{1b}[2J", "Value": "eA==", "Flags": u64::MAX});
    put(&agent, "/v1/txn", &json!([{"KV": odd}]));
    run(&agent, "snapshot save ours.snap");
    run(&agent, "snapshot save -format=consul theirs.snap");
    let with_all = run(&agent, "kv export app/");
    delete(&agent, "/v1/kv/app/%FF");
    let (expected, index) =
        (run(&agent, "kv export app/"), changes(&agent, "-from=data app/")[6]["Index"].clone());
    for from in ["-from=ours.snap", "-from=theirs.snap", &format!("-from=data -before={index}")] {
        let exported = run(&agent, &format!("kv export {from} app/"));
        let warning = exported.strip_prefix(&with_all).expect(from);
        assert!(warning.starts_with(r"The key app/\xff is not UTF-8"), "{warning}");
        delete(&agent, "/v1/kv/app/?recurse");
        let (shown, apply) = preview(&agent, from, "app/");
        assert!(shown.contains("skip    app/\\xff (the name is not UTF-8)\n"), "{shown}");
        assert!(shown.starts_with("create  app/a//b\\n\\u001b[2J\n"), "{shown}");
        assert_eq!(agent.try_get("/v1/kv/app/?keys"), None, "a preview writes nothing");
        assert!(run(&agent, &apply).ends_with("Restored app/: 5 created, 0 changed, 0 deleted.\n"));
        assert!(run(&agent, "kv export app/") == expected, "{from}");
    }
}

#[test]
fn a_write_after_the_preview_stops_the_restore_and_locks_survive_it() {
    let agent = server();
    ["a", "b", "lock", "same"]
        .iter()
        .for_each(|key| agent.write(&format!("/v1/kv/app/{key}"), "old"));
    run(&agent, "snapshot save old.snap");
    let session = agent.put("/v1/session/create", &json!({})).json()["ID"].clone();
    agent.write(&format!("/v1/kv/app/lock?acquire={}", session.as_str().unwrap()), "held");
    agent.write("/v1/kv/app/new", "new");
    let same = agent.get("/v1/kv/app/same");
    for (method, key) in [("PUT", "a"), ("DELETE", "b"), ("PUT", "newer")] {
        let (_, apply) = preview(&agent, "-from=old.snap", "app/");
        agent.send(method, &format!("/v1/kv/app/{key}"), &Value::Null);
        let before = agent.get("/v1/kv/?recurse");
        assert!(refusal(&agent, &apply).contains(NOT_PREVIEWED), "{key}");
        assert_eq!(agent.get("/v1/kv/?recurse"), before);
    }
    let (_, apply) = preview(&agent, "-from=old.snap -missing", "app/");
    agent.write("/v1/kv/app/a", "a write outside the plan");
    assert_eq!(run(&agent, &apply), "Restored app/: 1 created, 0 changed, 0 deleted.\n");
    let done = "skip    app/lock (locked)\nRestored app/: 0 created, 1 changed, 2 deleted.\n";
    assert_eq!(restore(&agent, "-from=old.snap", "app/"), done);
    assert_eq!(
        run(&agent, "kv get -recurse app/"),
        "app/a:old\napp/b:old\napp/lock:held\napp/same:old\n"
    );
    assert_eq!(
        (&agent.get("/v1/kv/app/lock")[0]["Session"], agent.get("/v1/kv/app/same")),
        (&session, same)
    );
    put(&agent, &format!("/v1/session/destroy/{}", session.as_str().unwrap()), &Value::Null);
    let verbs = changes(&agent, "-from=data app/lock")
        .into_iter()
        .map(|it| it["Changes"][0]["Verb"].clone());
    assert_eq!(Vec::from_iter(verbs), ["set", "lock", "unlock"]);
}

#[test]
fn the_number_of_a_preview_applies_no_other_plan_and_in_no_other_cluster() {
    let (agent, other) = (server(), dev(&json!({})));
    agent.write("/v1/kv/app/a", "older");
    run(&agent, "snapshot save older.snap");
    agent.write("/v1/kv/app/a", "old");
    agent.write("/v1/kv/apple", "old");
    run(&agent, "snapshot save old.snap");
    delete(&agent, "/v1/kv/app?recurse");
    agent.write("/v1/kv/app/later", "work");
    let (_, apply) = preview(&agent, "-from=old.snap -missing", "app/");
    for (from, to) in [(" -missing", ""), ("old.snap", "older.snap"), ("app/", "app")] {
        assert!(refusal(&agent, &apply.replace(from, to)).contains(NOT_PREVIEWED), "{to}");
    }
    fs::copy(agent.dir.path().join("old.snap"), other.dir.path().join("old.snap")).unwrap();
    assert!(refusal(&other, &apply).contains(NOT_PREVIEWED));
    assert_eq!(run(&agent, "kv get -recurse app"), "app/later:work\n");
    assert!(
        run(&agent, &apply.replace("-missing", "-missing -datacenter=dc1")).contains("1 created")
    );
}

#[test]
fn a_restored_backup_stops_the_restore_only_if_it_changes_the_plan() {
    let agent = server();
    agent.write("/v1/kv/app/a", "old");
    run(&agent, "snapshot save old.snap");
    delete(&agent, "/v1/kv/app/a");
    agent.write("/v1/kv/app/b", "precious");
    run(&agent, "snapshot save with.snap");
    delete(&agent, "/v1/kv/app/b");
    run(&agent, "snapshot save without.snap");
    let (_, apply) = preview(&agent, "-from=old.snap", "app/");
    // The key returns with an index from before the preview.
    run(&agent, "snapshot restore with.snap");
    assert!(refusal(&agent, &apply).contains(NOT_PREVIEWED));
    // The servers drop their tombstones, as they do after many deletions.
    run(&agent, "snapshot restore without.snap");
    assert_eq!(run(&agent, &apply), "Restored app/: 1 created, 0 changed, 0 deleted.\n");
}

#[test]
fn a_token_that_sees_only_part_of_the_tree_restores_nothing_and_descriptions_stay_text() {
    let acl = json!({"enabled": true, "default_policy": "deny", "tokens": {"initial_management": "root"}});
    let mut agent = Agent::new(&json!({"server": true, "bootstrap_expect": 1, "acl": acl}), false);
    agent.token = "root";
    agent.start().ready();
    put(
        &agent,
        "/v1/acl/policy",
        &json!({"Name": "part", "Rules": r#"key_prefix "app/a" { policy = "write" }"#}),
    );
    let secret = "11111111-1111-4111-8111-111111111111";
    let token = json!({"SecretID": secret, "Description": "one\ntwo\u{1b}[2J", "Policies": [{"Name": "part"}]});
    put(&agent, "/v1/acl/token", &token);
    agent.write("/v1/kv/app/b", "hidden");
    run(&agent, "snapshot save old.snap");
    agent.token = secret;
    agent.write("/v1/kv/app/a", "\u{1b}[2J");
    assert!(
        refusal(&agent, "kv restore -from=old.snap -apply=1000 app/").contains("ACLs hide keys")
    );
    let shown = on_terminal(&agent, "kv history -from=data -values app/a");
    assert!(shown.contains("(one\\ntwo\\u001b[2J)\n") && !shown.contains('\u{1b}'), "{shown}");
    assert!(shown.contains("Reading the history: 100%"), "{shown}");
}

#[test]
fn a_directory_of_0_1_6_has_a_history_without_times() {
    let agent = dev(&json!({}));
    copy_fixture("release-ea5fd5c/single", &agent.dir.path().join("old"));
    copy_fixture("release-ea5fd5c", &agent.dir.path().join("all"));
    let stored = run(&agent, "kv export -from=all/backup.tgz binary");
    assert!(restore(&agent, "-from=old", "binary").contains("1 created"));
    assert_eq!(run(&agent, "kv export binary"), stored);
    let all = changes(&agent, "-from=old");
    assert!(!all.is_empty() && all.iter().all(|it| it["Time"].is_null()), "{all:?}");
    assert!(refusal(&agent, "kv export -from=old -before=1h").contains("Name an index"));
}

#[test]
fn the_history_of_0_1_7_opens_completely() {
    let agent = dev(&json!({}));
    copy_fixture("history", agent.dir.path());
    let expected = fs::read_to_string(agent.dir.path().join("changes.txt")).unwrap();
    assert_eq!(
        run(&agent, "kv history -from=dc1 app/") + &run(&agent, "kv history -from=dc2 app/"),
        expected
    );
    let deleted = changes(&agent, "-from=dc1 app/")[2]["Time"].clone();
    restore(&agent, &format!("-from=dc1 -before={}", deleted.as_str().unwrap()), "app/");
    assert_eq!(run(&agent, "kv get -recurse app/"), "app/a:one\napp/b:two\n");
}

#[test]
fn bad_sources_and_points_are_errors_that_name_them() {
    let agent = server();
    agent.write("/v1/kv/app/a", "1");
    run(&agent, "snapshot save whole.snap");
    let whole = fs::read(agent.dir.path().join("whole.snap")).unwrap();
    fs::write(agent.dir.path().join("cut.snap"), &whole[..whole.len() - 20]).unwrap();
    for (line, expected) in [
        ("kv restore app/", "Missing -from"),
        ("kv restore -from=data", "Missing PREFIX"),
        ("kv export -before=3 app/", "Missing -from"),
        ("kv export -from= app/", "Missing -from"),
        ("kv restore -from=cut.snap -apply=99 app/", "cannot read the backup cut.snap"),
        ("kv export -from=absent", "cannot read absent: no such file"),
        ("kv export -from=data/server", "is not the data directory of a server"),
        ("kv export -from=whole.snap -before=3", "a backup holds only one state"),
        ("kv history -from=whole.snap", "only a server's data directory has a history"),
        ("kv history -from=data -format=xml", "-format cannot be \"xml\""),
        ("kv export -from=data -before=yesterday", "-before cannot be \"yesterday\""),
        ("kv export -from=data -before=1", "the history begins at index 2"),
        ("kv export -from=data -before=9999", "the history ends at index"),
        ("kv export -from=data -before=24h", "does not show what the keys were at that time"),
        ("kv restore -from=whole.snap -apply=-1 app/", NOT_PREVIEWED),
        ("kv restore -from=whole.snap app//", "must not contain '//'"),
        ("kv restore -from=whole.snap app/.", "must not contain '//', or '.'"),
        ("kv restore -from=whole.snap //app/", "must not begin with a '/'"),
    ] {
        let said = refusal(&agent, line);
        assert!(said.starts_with("Error! ") && said.contains(expected), "{line}: {said}");
    }
}

#[test]
fn an_anonymous_caller_gets_no_preview_because_its_listing_is_filtered_silently() {
    let acl = json!({"enabled": true, "default_policy": "deny", "tokens": {"initial_management": "root"}});
    let mut agent = Agent::new(&json!({"server": true, "bootstrap_expect": 1, "acl": acl}), false);
    agent.token = "root";
    agent.start().ready();
    agent.write("/v1/kv/app/old", "old");
    run(&agent, "snapshot save old.snap");
    agent.write("/v1/kv/app/later", "work");
    for token in ["", "anonymous"] {
        agent.token = token;
        let said = refusal(&agent, "kv restore -from=old.snap app/");
        assert!(said.contains("without a token") && !said.contains("-apply"), "{said}");
    }
    agent.token = "root";
    put(&agent, "/v1/agent/token/default", &json!({"Token": "root"}));
    agent.token = "";
    assert!(preview(&agent, "-from=old.snap", "app/").0.starts_with("delete  app/later\n"));
}

#[test]
fn a_prefix_without_its_slash_is_pointed_out_if_it_covers_other_keys() {
    let agent = dev(&json!({}));
    run(&agent, "snapshot save old.snap");
    ["app", "app/a"].iter().for_each(|key| agent.write(&format!("/v1/kv/{key}"), "new"));
    let shown = |prefix| preview(&agent, "-from=old.snap", prefix).0;
    assert!(!shown("app").contains("covers"));
    agent.write("/v1/kv/apple/a", "new");
    assert!(shown("app").contains("also covers keys such as apple/a"));
    assert!(!shown("app/").contains("covers"));
    assert!(shown("").contains("covers every key") && shown("/").contains("covers every key"));
}

#[test]
fn an_export_is_restored_however_an_editor_has_saved_it() {
    let agent = dev(&json!({}));
    agent.write("/v1/kv/app/%C3%A9?flags=7", "old");
    agent.write("/v1/kv/app/empty", "");
    put(&agent, "/v1/txn", &json!([{"KV": {"Verb": "set", "Key": "app/a//b", "Value": "AP8="}}]));
    let exported = run(&agent, "kv export app/");
    let windows = format!("\u{feff}{}", exported.replace('\n', "\r\n"));
    let utf16 = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
    for bytes in [exported.as_bytes(), windows.as_bytes(), &utf16] {
        fs::write(agent.dir.path().join("app.json"), bytes).unwrap();
        delete(&agent, "/v1/kv/app/?recurse");
        ["empty", "later"].iter().for_each(|key| agent.write(&format!("/v1/kv/app/{key}"), "new"));
        let done = restore(&agent, "-from=app.json", "app/");
        assert!(done.starts_with("Restored app/: 2 created, 1 changed, 1 deleted.\n"), "{done}");
        assert_eq!(run(&agent, "kv export app/"), exported);
    }
}

#[test]
fn an_export_that_is_damaged_or_of_another_prefix_deletes_nothing_silently() {
    let agent = dev(&json!({}));
    for key in ["app/colour", "app/db/host", "app/db/port", "other/key"] {
        agent.write(&format!("/v1/kv/{key}"), "x");
    }
    let save = |text: &str| fs::write(agent.dir.path().join("f"), text).unwrap();
    let (narrow, other) = (run(&agent, "kv export app/db/"), run(&agent, "kv export other/"));
    for (text, expected) in [
        ("", "the file is empty"),
        ("[]\n", "every such key would be deleted"),
        (&other, "every such key would be deleted"),
        (narrow.trim_end().trim_end_matches(']'), "as the JSON of kv export"),
        ("null", "as the JSON of kv export"),
        (r#"[{"key": "app/a", "valeu": "eA=="}]"#, "Unknown field \"valeu\""),
        (r#"[{"key": "app/a", "value": "plain text"}]"#, "base 64"),
        (r#"[{"key": "app/a"}, {"key": "app/a"}]"#, "the key app/a twice"),
    ] {
        save(text);
        let said = refusal(&agent, "kv restore -from=f app/");
        assert!(said.contains(expected) && !said.contains("-apply"), "{text}: {said}");
    }
    save(&narrow);
    assert_eq!(run(&agent, "kv restore -from=f app/db/"), "There is nothing to restore.\n");
    let (shown, apply) = preview(&agent, "-from=f", "app/");
    for said in [shown, run(&agent, &apply)] {
        assert!(
            said.contains("holds nothing but app/db/") && said.contains("app/colour"),
            "{said}"
        );
    }
    save(r#"[{"key": "app/colour", "value": "blue"}, {"key": "app//n"}]"#);
    let said = run(&agent, "kv restore -from=f app/");
    assert!(
        said.contains("app/colour is not text") && said.contains("cannot read the key app//n"),
        "{said}"
    );
    save(&run(&agent, "kv export"));
    assert!(run(&agent, "kv restore -from=f app/").contains("are left out: 1."));
}

#[test]
fn a_copy_whose_watermark_is_newer_than_its_wal_is_read_without_that_file() {
    let agent = server();
    agent.write("/v1/kv/app/a", "1");
    let [live, copy] = ["data/server", "copy/server"].map(|it| agent.dir.path().join(it));
    fs::create_dir_all(&copy).unwrap();
    for file in fs::read_dir(&live).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    let mut values = 0..u32::MAX;
    wait_for("the copy looks cut", || {
        agent.write("/v1/kv/other", &values.next().unwrap().to_string());
        fs::copy(live.join("synced"), copy.join("synced")).unwrap();
        let (code, said) = command(&agent, &["kv", "export", "-from=copy", "app/"]);
        (code == Some(1) && said.contains("delete server/synced in the copy")).then_some(())
    });
    fs::remove_file(copy.join("synced")).unwrap();
    // A warning about uncommitted entries may follow.
    assert!(run(&agent, "kv export -from=copy app/").starts_with(&run(&agent, "kv export app/")));
}
