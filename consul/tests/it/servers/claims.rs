//! A client between a cluster and its successor, and `consul operator claim-clients`.

use std::io::Write as _;
use std::process::{Command, Stdio};

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::acl::{NONE, ROOT, Token, enable};
use super::keys::{ask, write_with_retry};
use super::{logs, run};
use crate::support::agent::{Agent, copy_fixture, program};
use crate::support::cluster::Cluster;

const CLAIM: &str = "/v1/operator/claim-clients";

/// Runs the command with this input, and returns its exit status and its output.
fn claim(agent: &Agent, input: &str) -> (Option<i32>, String) {
    let mut child = Command::new(program())
        .args(["operator", "claim-clients", &format!("-http-addr={}:8500", agent.ip)])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let done = child.wait_with_output().unwrap();
    (done.status.code(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
}

fn is_waiting(client: &Agent) -> bool {
    let metrics = client.get("/v1/agent/metrics");
    let mut gauges = metrics["Gauges"].as_array().unwrap().iter();
    gauges.find(|it| it["Name"] == "consul.client.waiting_for_cluster").unwrap()["Value"] == 1
}

/// A field of the file in which a client remembers its cluster.
fn stored(client: &Agent, field: &str) -> Value {
    let file = std::fs::read(client.dir.path().join("data/known-servers.json")).unwrap_or_default();
    serde_json::from_slice::<Value>(&file).unwrap_or_default()[field].take()
}

#[test]
fn a_client_refuses_the_origin_of_a_backup_until_that_claims_it() {
    let mut cluster = Cluster::prepared(2, 1);
    let [old, new, client] = &mut cluster.agents[..] else { unreachable!() };
    for server in [&mut *old, &mut *new] {
        (server.config["bootstrap_expect"], server.config["retry_join"]) = (json!(1), json!([]));
    }
    client.config["performance"]["rpc_hold_timeout"] = json!("1s");
    write_with_retry(old.start().ready(), "old");
    let backup = old.dir.path().join("backup").display().to_string();
    run(old, &["snapshot", "save", &backup]);
    old.stop(Signal::SIGKILL);
    run(new.start().ready(), &["snapshot", "restore", &backup]);
    // The client has never met the old server.
    write_with_retry(client.start(), "new");
    wait_for("the client knows the origin", || stored(client, "predecessors").is_array());
    new.stop(Signal::SIGKILL);
    client.stop(Signal::SIGKILL);
    old.start().ready();
    client.start();
    logs(client, &["WARN", "refuses the cluster of srv-1", "consul operator claim-clients"]);
    assert!(is_waiting(client));
    assert!(ask(client, "/v1/kv/old?stale").text().ends_with("consul operator claim-clients"));

    let (status, text) = claim(client, "");
    assert!(status == Some(1) && text.contains("run the command on a server"), "{text}");
    for answer in ["", "no\n"] {
        let (status, text) = claim(old, answer);
        assert!(status == Some(1) && text.contains("  cli-1\n") && text.contains("-yes"), "{text}");
    }
    assert_eq!(old.put("/v1/event/fire/_claim_clients", &NONE).status, 400);
    assert!(is_waiting(client));

    // A busy machine may hand the client all events of one claim together.
    wait_for("the claim releases the client", || {
        assert_eq!(claim(old, "yes\n").0, Some(0));
        !is_waiting(client)
    });
    wait_for("it reads the old data", || client.try_get("/v1/kv/?keys") == Some(json!(["old"])));
    assert_eq!([&*old, &*client].map(|it| it.get("/v1/event/list")), [json!([]), json!([])]);
    assert_eq!(old.get(CLAIM)["Unconnected"], json!([]));
}

#[test]
fn a_claim_needs_the_rights_to_operate_and_to_fire_its_event() {
    let mut cluster = Cluster::prepared(1, 0);
    enable(&mut cluster.agents[0]);
    let server = &*cluster.agents[0].start().ready();
    let (operator, event) =
        (r#"operator = "write""#, r#"event "_claim_clients" { policy = "write" }"#);
    let status = |name, rules: &str| {
        let token = Token::new(server, name, rules);
        ["GET", "PUT"].map(|it| server.send_as(&token.secret, it, CLAIM, &NONE).status)
    };
    assert_eq!(status("operator", operator), [200, 403]);
    assert_eq!(status("event", event), [403, 403]);
    assert_eq!(status("both", &format!("{operator}\n{event}")), [200, 200]);
    assert_eq!(server.send_as(ROOT, "PUT", &format!("{CLAIM}?dc=dc2"), &NONE).status, 400);
}

#[test]
fn the_origin_in_a_stored_data_directory_and_in_a_stored_backup_reaches_the_clients() {
    const ORIGIN: u64 = 16_792_795_503_915_924_150;
    for is_restored in [false, true] {
        let mut cluster = Cluster::prepared(1, 1);
        if !is_restored {
            copy_fixture("origin/srv-1", &cluster.agents[0].dir.path().join("data"));
        }
        cluster.start();
        let [server, client] = &mut cluster.agents[..] else { unreachable!() };
        server.ready();
        if is_restored {
            let backup = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/origin/backup.tgz");
            run(server, &["snapshot", "restore", backup]);
        }
        assert_eq!(server.get("/v1/kv/?keys"), json!(["cluster"]));
        let has_origin = || {
            stored(client, "predecessors").as_array().is_some_and(|it| it.contains(&json!(ORIGIN)))
        };
        wait_for("the client knows the origin", has_origin);
    }
}

#[test]
fn the_servers_in_a_backup_without_a_cluster_id_reach_the_clients() {
    let mut cluster = Cluster::prepared(1, 1);
    cluster.start();
    let [server, client] = &mut cluster.agents[..] else { unreachable!() };
    let backup = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/format-3/backup.tgz");
    run(server.ready(), &["snapshot", "restore", backup]);
    wait_for("the client knows their node ids", || stored(client, "origin_servers").is_array());
}
