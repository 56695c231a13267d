//! The CLI: flags take effect or cause a message, input is validated first, and control characters are escaped on a
//! terminal.

use std::fs::{self, File};
use std::io::Read as _;
use std::process::Command;

use serde_json::{Value, json};

use super::{dev, put};
use crate::support::agent::{Agent, program};

fn command(agent: &Agent, line: &str) -> Command {
    let mut command = Command::new(program());
    command.args(line.split(' ')).current_dir(agent.dir.path());
    command.env("CONSUL_HTTP_ADDR", format!("{}:8500", agent.ip));
    command
}

/// Returns whether a command succeeds, and all of its output.
pub(super) fn run(agent: &Agent, line: &str) -> (bool, String) {
    let done = command(agent, line).output().unwrap();
    (done.status.success(), String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into())
}

/// What a command writes to a terminal.
pub(super) fn on_terminal(agent: &Agent, line: &str) -> String {
    let pty = nix::pty::openpty(None, None).unwrap();
    let stderr = pty.slave.try_clone().unwrap();
    let mut child = command(agent, line).stdout(pty.slave).stderr(stderr).spawn().unwrap();
    child.wait().unwrap();
    // The output fits the terminal's buffer. EOF may never come, because other tests' children inherit the terminal.
    let mut terminal = File::from(pty.master);
    rustix::fs::fcntl_setfl(&terminal, rustix::fs::OFlags::NONBLOCK).unwrap();
    let mut bytes = Vec::new();
    let _ = terminal.read_to_end(&mut bytes);
    String::from_utf8(bytes).unwrap().replace("\r\n", "\n")
}

#[test]
fn control_characters_reach_a_pipe_only_in_the_data_of_kv_get() {
    let agent = dev(&json!({}));
    let name = "a\u{1b}[2J\nb\u{9b}";
    let service = json!({"Service": name, "Tags": [name]});
    put(
        &agent,
        "/v1/catalog/register",
        &json!({"Node": name, "Address": "10.0.0.1", "Service": service}),
    );
    put(&agent, "/v1/txn", &json!([{"KV": {"Verb": "set", "Key": name, "Value": "G5s="}}]));
    agent.write("/v1/kv/value", "\u{1b}]0;x\u{7}\n\tb");
    for line in [
        "catalog services",
        "catalog services -tags",
        "catalog nodes",
        "kv get -keys",
        "kv get -recurse",
        "kv get -recurse -detailed",
        "kv export",
    ] {
        let text = on_terminal(&agent, line);
        assert!(text.contains(r"a\u001b[2J\nb\u009b"), "{line}: {text:?}");
        assert!(!text.contains(['\u{1b}', '\u{9b}', '\u{7}']), "{line}: {text:?}");
    }
    put(&agent, "/v1/agent/maintenance?enable=true&reason=a%1B[2J%0Ab%C2%9B", &json!(null));
    for line in ["maint", "catalog services", "catalog services -tags", "catalog nodes"] {
        let text = run(&agent, line).1;
        assert!(text.contains(r"a\u001b[2J\nb\u009b"), "{line}: {text:?}");
        assert!(!text.contains(['\u{1b}', '\u{9b}']), "{line}: {text:?}");
    }
    let listed = run(&agent, "catalog services -format=json").1;
    assert!(!listed.contains('\u{9b}'), "{listed:?}");
    assert_eq!(serde_json::from_str::<Value>(&listed).unwrap()[name], json!([name]));
    assert_eq!(on_terminal(&agent, "kv get value"), "\\u001b]0;x\\u0007\n\tb\n");
    assert_eq!(run(&agent, "kv get value").1, "\u{1b}]0;x\u{7}\n\tb\n");
    assert_eq!(run(&agent, "kv get -keys").1, format!("{name}\nvalue\n"));
}

#[test]
fn a_flag_without_effect_is_refused_or_named() {
    let agent = dev(&json!({}));
    fs::write(agent.dir.path().join("a.hcl"), "service { name = \"a\" }").unwrap();
    fs::write(agent.dir.path().join("b.hcl"), "service { name = \"b\" port = 80800 }").unwrap();
    for (line, message) in [
        ("kv put -cas k v", "Must specify -modify-index with -cas"),
        ("kv delete -cas k", "Must specify -modify-index with -cas"),
        ("kv put -session=x k v", "without -acquire or -release"),
        ("kv put ../agent/leave v", "must not contain"),
        ("kv put k//l v", "must not contain"),
        ("kv put k @/dev/zero", "is a device"),
        ("services register -name=a -meta=novalue", "-meta: write it as key=value"),
        ("services register -name=a -port=80800", "-port cannot be 80800"),
        ("services register -port=80 a.hcl", "-port needs -name"),
        ("services register a.hcl b.hcl", "got 80800 (line 1, column 22)"),
        ("catalog nodes -node-meta=novalue", "-node-meta: write it as key=value"),
        ("maint -enable web", "Too many arguments"),
        ("members -detailed false -wan", "the argument \"false\" and would be ignored"),
        ("tls ca create -additional-name-constraint=a", "needs -name-constraint"),
    ] {
        let (succeeds, text) = run(&agent, line);
        assert!(!succeeds && text.contains(message), "{line}: {text}");
    }
    for target in ["/v1/agent/services", "/v1/agent/checks"] {
        assert_eq!(agent.get(target), json!({}));
    }
    assert_eq!(agent.get("/v1/kv/?keys"), json!([]));
    assert!(run(&agent, "kv put -cas -modify-index=0 k v").0);
    for (line, flag) in [
        ("kv get -separator=: k", "-separator"),
        ("kv get -keys -base64", "-base64"),
        ("kv get -ca-file=ca.pem k", "-ca-file"),
        ("members -datacenter=dc2", "-datacenter"),
    ] {
        let (succeeds, text) = run(&agent, line);
        assert!(succeeds && text.contains(&format!("{flag} has no effect")), "{line}: {text}");
    }
    let plain = command(&agent, "kv get k").env("CONSUL_HTTP_SSL", "yes").output().unwrap();
    assert!(!plain.status.success() && plain.stdout.is_empty());
}

#[test]
fn kv_import_checks_the_whole_input_before_it_writes() {
    let agent = dev(&json!({"limits": {"kv_max_value_size": 4}}));
    let import = |bytes: &[u8]| {
        fs::write(agent.dir.path().join("keys"), bytes).unwrap();
        run(&agent, "kv import @keys")
    };
    for (second, message) in [
        (
            r#"{"key": "b", "val": "MQ=="}"#,
            "Unknown field \"val\": the fields are key, flags and value (line 2, column 14)",
        ),
        (r#"{"key": "/b"}"#, "\"/b\": it must not begin with a '/' (line 2, column 2)"),
        (r#"{"key": "b/../../agent/leave"}"#, "between slashes"),
        (r#"{"key": "b\n"}"#, "control characters"),
        (r#"{"key": "b", "Key": "c"}"#, "twice in one entry"),
        (r#"{"key": "b", "flags": -1}"#, "\"flags\" must be a whole number"),
        (r#"{"key": "b", "namespace": "x"}"#, "\"namespace\" must be empty"),
        (r#"{"value": "MQ=="}"#, "has no key"),
        (r#"{"key": "b", "value": "MTIzNDU="}"#, "limits.kv_max_value_size"),
        (r#"{"key": "b"#, "unexpected end of JSON input (line 2, column 12)"),
    ] {
        let (succeeds, text) = import(format!("[{{\"key\": \"a\"}},\n{second}]").as_bytes());
        assert!(!succeeds && text.contains(message), "{second}: {text}");
        assert_eq!(agent.get("/v1/kv/?keys"), json!([]), "{second}");
    }
    let text = "\u{feff}[{\"key\": \"噂\", \"flags\": 18446744073709551615, \"value\": \"MQ==\"},\r\n\
        {\"Key\": \"b/\", \"Value\": null, \"ModifyIndex\": 7}]";
    let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
    for bytes in [text.as_bytes(), &little, &big] {
        assert_eq!(import(bytes), (true, "Imported: 噂\nImported: b/\n".to_owned()));
        let exported: Value = serde_json::from_str(&run(&agent, "kv export").1).unwrap();
        assert_eq!(exported[1], json!({"key": "噂", "flags": u64::MAX, "value": "MQ=="}));
        assert!(run(&agent, "kv delete -recurse").0);
    }
}

#[test]
fn listings_print_json_also_when_they_are_empty() {
    let agent = dev(&json!({}));
    for (id, tags) in [("web1", ["b", "a"]), ("web2", ["a", "c"])] {
        let service = json!({"ID": id, "Service": "web", "Tags": tags});
        let node = json!({"Node": "a|b", "Address": "10.0.0.1", "Service": service});
        put(&agent, "/v1/catalog/register", &node);
    }
    for (line, pointer, expected) in [
        ("members", "/0/Status", json!("alive")),
        ("members", "/0/Tags/role", json!("consul")),
        ("members -status=failed", "", json!([])),
        ("operator raft list-peers", "/0/Voter", json!(true)),
        ("catalog datacenters", "", json!(["dc1"])),
        ("catalog nodes -service=web", "/0/Node", json!("a|b")),
        ("catalog nodes -service=web", "/1", Value::Null),
        ("catalog nodes -service=db", "", json!([])),
        ("catalog services -node=a|b", "", json!({"web": ["a", "b", "c"]})),
        ("catalog services -node=absent", "", json!({})),
    ] {
        let (_, text) = run(&agent, &format!("{line} -format=json"));
        let printed: Value = serde_json::from_str(&text).expect(line);
        assert_eq!(printed.pointer(pointer).unwrap_or(&Value::Null), &expected, "{line}: {text}");
    }
    let refusal = "-format cannot be \"yaml\": use pretty or json\n";
    assert_eq!(run(&agent, "members -format=yaml"), (false, refusal.to_owned()));
    let suggestion = "There is no command \"kv ptu\". Did you mean \"consul kv put\"?\n";
    assert_eq!(run(&agent, "kv ptu password hush"), (false, suggestion.to_owned()));
}
