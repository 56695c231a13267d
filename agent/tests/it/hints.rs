//! Common mistakes get their remedy on standard error, and what only resembles them gets none.

use std::io::Read as _;
use std::process::Command;

use uwasa_testkit::wait::wait_for;

use crate::world::Kind::Ours;
use crate::world::{Wire, World};

/// Runs `serf`, and compares its exit status and a part of each hint.
#[track_caller]
fn check(rpc: &str, line: &str, code: i32, expected: &[&str]) {
    let mut serf = Command::new(Ours.program());
    let output = serf.args(line.split(' ')).env("SERF_RPC_ADDR", rpc).output().expect("it runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    let hints: Vec<_> = stderr.lines().filter_map(|it| it.strip_prefix("Hint: ")).collect();
    assert_eq!((output.status.code(), hints.len()), (Some(code), expected.len()), "{output:?}");
    for (hint, part) in hints.iter().zip(expected) {
        assert!(hint.contains(part) && !hint.contains("hush"), "{line}: {hint}");
    }
}

#[test]
fn commands_name_the_remedy() {
    let world = World::new(Wire::Plain);
    let agent = world.agent(Ours, "a").start();
    check(&format!("{}:7373", world.empty_ip()), "members", 1, &["no agent is reachable"]);
    check(&format!("{}:7946", agent.ip), "members", 1, &["not the gossip port"]);
    check(&format!("unix:{}", world.path("none").display()), "members", 1, &["as its user"]);
    check(&agent.ip.to_string(), "members", 1, &["must be HOST:PORT"]);
    for (line, code, expected) in [
        ("query -timeout 5 load", 1, &["-timeout takes a number with a unit"][..]),
        ("memebrs", 127, &[r#"no command "memebrs". Did you mean "members"?"#]),
        ("bogus", 127, &[]),
        ("members -rpc_auth=hush", 1, &[r#"no flag "-rpc_auth". Did you mean "-rpc-auth"?"#]),
        ("members -bogus", 1, &[]),
        ("members -name", 1, &[]),
        ("keys -install hush", 1, &["serf keygen"]),
        ("keys -install AAECAwQFBgcICQoLDA0ODw==", 1, &[]),
    ] {
        check(&agent.rpc.to_string(), line, code, expected);
    }
}

#[test]
fn a_join_to_an_rpc_port_names_the_gossip_address() {
    let world = World::new(Wire::Plain);
    let agent = world.agent(Ours, "a").start();
    let (rpc, other) = (agent.rpc.to_string(), world.empty_ip());
    let mut serf = Command::new(Ours.program());
    serf.args(["agent", "-node=b", &format!("-bind={other}"), &format!("-rpc-addr={other}:7302")]);
    let second = uwasa_testkit::process::Process::start(&mut serf);
    wait_for("it runs", || second.stdout().contains("running!").then_some(()));
    check(&rpc, &format!("join b/{other}:7302"), 1, &[":7302\" looks like an RPC address"]);
    check(&rpc, &format!("join {other}:7373"), 1, &["Join the gossip address"]);
    check(&rpc, &format!("join {other}:7303"), 1, &[]);
}

#[test]
fn misspelled_keys_name_the_right_ones() {
    let world = World::new(Wire::Plain);
    let keys =
        r#"{"Bind": "", "bogus": 1, "mdns": {"iface": ""}, "node": "hush", "retry-join": []}"#;
    world.write("a.json", keys);
    let expected = [
        r#"mean "interface""#,
        r#"mean "node_name""#,
        r#""retry-join". Did you mean "retry_join""#,
    ];
    check("", &format!("agent -config-file={}", world.path("a.json").display()), 1, &expected);
}

#[test]
fn a_refused_start_names_the_remedy() {
    let world = World::new(Wire::Plain);
    world.write("a.json", r#"{"reconnect_timeout": "3d"}"#);
    let file = format!("-config-file={}", world.path("a.json").display());
    for (flags, expected) in [
        ("-event-handler=deploy=hush", &["user:NAME"][..]),
        ("-iface=none0", &["no interface \"none0\". Use one of: lo"]),
        ("-encrypt=hush", &["serf keygen"]),
        ("-encrypt=hush!", &["serf keygen"]),
        ("-retry-interval=5", &["-retry-interval takes"]),
        (&file, &["reconnect_timeout takes"]),
        (&file.replace("-config-file", "-keyring-file"), &["JSON list"]),
        ("-profile=none", &[]),
        ("-encrpyt=hush", &[r#"Did you mean "-encrypt"?"#]),
        ("-retry_join=hush", &[r#"Did you mean "-retry-join"?"#]),
        ("-node-name=hush", &[r#"Did you mean "-node"?"#]),
        ("-leave-on-terminate", &[r#""leave_on_terminate" has no flag"#]),
    ] {
        check("", &format!("agent -bind={} {flags}", world.empty_ip()), 1, expected);
    }
}

#[test]
fn the_usage_on_a_terminal_lists_the_additions() {
    let pty = nix::pty::openpty(None, None).expect("a terminal");
    Command::new(Ours.program())
        .arg("-h")
        .stderr(pty.slave.try_clone().expect("open"))
        .status()
        .expect("it runs");
    let (mut screen, mut shown) = (std::fs::File::from(pty.master), Vec::new());
    // The list ends with the second empty line.
    while shown.windows(4).filter(|it| it == b"\r\n\r\n").count() < 2 {
        let mut byte = [0];
        screen.read_exact(&mut byte).expect("output");
        shown.extend(byte);
    }
    let shown = String::from_utf8_lossy(&shown);
    assert!(shown.contains("    why ") && shown.contains("    handlers "), "{shown}");
}
