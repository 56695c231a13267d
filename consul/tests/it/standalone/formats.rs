//! Data directories and backups of earlier formats open completely.

use std::fs;
use std::path::Path;

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::server;
use crate::support::agent::{Agent, call, copy_fixture};
use crate::support::fixtures::assert_acls_of_fixture;

fn get(agent: &Agent, target: &str) -> (u16, Vec<u8>) {
    let answer = call(agent.ip, ("GET", target), &[], None).expect("a response");
    (answer.status, answer.body)
}

#[test]
fn format_1_opens_completely() {
    let first = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/format-1");
    let check = |agent: &Agent| {
        let row = agent.get("/v1/kv/colour")[0].clone();
        assert_eq!((&row["Value"], &row["Flags"]), (&json!("Ymx1ZQ=="), &json!(42)));
        assert_eq!(get(agent, "/v1/kv/gone").0, 404);
        assert_eq!(agent.get("/v1/catalog/service/db")[0]["ServicePort"], 5_432);
        assert_eq!(agent.get("/v1/query")[0]["Name"], "q");
    };
    let mut agent = Agent::new(&json!({"server": true, "bootstrap_expect": 1}), false);
    copy_fixture("format-1", &agent.dir.path().join("data"));
    agent.start().ready();
    check(&agent);
    let web = agent.get("/v1/agent/services")["web1"].clone();
    assert_eq!(
        (&web["Port"], &web["Tags"], &web["Meta"]["k"]),
        (&json!(80), &json!(["a", "b"]), &json!("v"))
    );
    assert_eq!(agent.get("/v1/agent/checks")["c"]["ServiceID"], "web1");
    let backup = fs::read(first.join("backup.tgz")).unwrap();
    let agent = server();
    let restored = call(agent.ip, ("PUT", "/v1/snapshot"), &[], Some(&backup)).expect("a response");
    assert_eq!(restored.status, 200, "{}", restored.text());
    check(&agent);
}

#[test]
fn segments_that_end_in_zeros_open_completely() {
    let mut agent = Agent::new(&json!({"server": true, "bootstrap_expect": 1}), false);
    copy_fixture("prefilled", &agent.dir.path().join("data"));
    assert_eq!(get(agent.start().ready(), "/v1/kv/colour?raw"), (200, b"blue".to_vec()));
}

/// Opens the data directory of a format twice, and restores its backup. `check` tests what the format adds to format 2.
fn assert_opens(format: &str, check: impl Fn(&Agent)) {
    assert_opens_with(format, &json!({}), check);
}

/// The same with an `acl` block. Its default token manages the new server into which the backup goes.
fn assert_opens_with(format: &str, acl: &Value, check: impl Fn(&Agent)) {
    let config = json!({"server": true, "bootstrap_expect": 1, "acl": acl});
    let check = |agent: &Agent| {
        assert_eq!(
            agent.get("/v1/kv/?keys"),
            json!(["after-restart", "after-snapshot", "binary", "lock"])
        );
        assert_eq!(get(agent, "/v1/kv/binary?raw").1, b"\0\xff\r\n");
        assert_eq!(agent.get("/v1/kv/binary")[0]["Flags"], u64::MAX);
        let session = agent.get("/v1/session/list")[0].clone();
        assert_eq!(session["Name"], "holder");
        assert_eq!(agent.get("/v1/kv/lock")[0]["Session"], session["ID"]);
        let db = agent.get("/v1/query/q/execute")["Nodes"][0].clone();
        assert_eq!(db["Node"]["Meta"]["rack"], "r1");
        assert_eq!(db["Service"]["Port"], 5_432);
        assert_eq!(db["Checks"][0]["CheckID"], "db-up");
        check(agent);
    };
    let mut agent = Agent::new(&config, false);
    copy_fixture(format!("{format}/single"), &agent.dir.path().join("data"));
    for _ in 0..2 {
        check(agent.start().ready());
        assert_eq!(agent.get("/v1/agent/services")["web1"]["Port"], 80);
        assert_eq!(agent.get("/v1/agent/checks")["beat"]["Output"], "fine");
        agent.stop(Signal::SIGKILL);
    }
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data");
    let backup = fs::read(data.join(format).join("backup.tgz")).unwrap();
    let mut agent = Agent::new(&config, false);
    agent.config["acl"]["tokens"]["initial_management"] = acl["tokens"]["default"].clone();
    agent.start().ready();
    let restored = call(agent.ip, ("PUT", "/v1/snapshot"), &[], Some(&backup)).expect("a response");
    assert_eq!(restored.status, 200, "{}", restored.text());
    check(&agent);
}

#[test]
fn format_2_opens_completely() {
    assert_opens("format-2", |_| {});
}

#[test]
fn format_3_opens_completely() {
    assert_opens("format-3", |agent| {
        assert_eq!(agent.get("/v1/query/any-db/execute")["Service"], "db");
        let check = agent.get("/v1/health/node/outside")[0].clone();
        assert_eq!(check["Definition"]["HTTP"], "http://192.0.2.8/");
    });
}

#[test]
fn format_4_opens_completely() {
    const GLOBAL: &str = "11111111-1111-4111-8111-111111111111";
    const LOCAL: &str = "22222222-2222-4222-8222-222222222222";
    let start = |fixture: Option<&str>| {
        let acl = json!({"enabled": true, "default_policy": "deny", "enable_token_persistence": true, "tokens": {"initial_management": "root"}});
        let mut agent =
            Agent::new(&json!({"server": true, "bootstrap_expect": 1, "acl": acl}), false);
        fixture.into_iter().for_each(|name| copy_fixture(name, &agent.dir.path().join("data")));
        // The fixture has it as its saved default token.
        agent.token = if fixture.is_some() { "" } else { "root" };
        agent.start().ready();
        agent
    };
    let check = |agent: &Agent| {
        assert_eq!(agent.get("/v1/acl/role/name/team")["NodeIdentities"][0]["NodeName"], "golden");
        assert_eq!(agent.get("/v1/acl/policy/name/app")["Datacenters"], json!(["dc1"]));
        for token in [GLOBAL, LOCAL] {
            let read = |target| agent.send_as(token, "GET", target, &json!(null));
            assert_eq!(
                (&*read("/v1/kv/binary?raw").body, read("/v1/kv/lock").status),
                (&b"\0\xff\r\n"[..], 403)
            );
        }
    };
    let opened = start(Some("format-4/single"));
    check(&opened);
    assert_eq!(opened.get("/v1/agent/services")["api"]["Service"], "api");
    let backup =
        fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/format-4/backup.tgz"))
            .unwrap();
    let empty = start(None);
    assert_eq!(
        call(empty.ip, ("PUT", "/v1/snapshot?token=root"), &[], Some(&backup)).unwrap().status,
        200
    );
    check(&empty);
}

fn assert_format_5(agent: &Agent) {
    assert_eq!(agent.get("/v1/operator/autopilot/configuration")["MinQuorum"], 5);
    let instance = agent.get("/v1/catalog/service/ports")[0].clone();
    assert_eq!(
        (&instance["Address"], &instance["ServicePorts"][0]["Name"]),
        (&json!(""), &json!("http"))
    );
}

#[test]
fn format_5_opens_completely() {
    assert_opens("format-5", assert_format_5);
}

fn assert_opens_with_acls(format: &str, check: impl Fn(&Agent)) {
    let acl = json!({"enabled": true, "default_policy": "deny", "tokens": {"default": "root"}});
    assert_opens_with(format, &acl, |agent| {
        assert_format_5(agent);
        assert_acls_of_fixture(agent);
        check(agent);
    });
}

#[test]
fn release_03299b4_opens_with_the_acls_in_its_snapshot() {
    assert_opens_with_acls("release-03299b4", |agent| {
        // That release kept them only in the local state, as they were written.
        if agent.get("/v1/agent/services")["old-proxy"].is_object() {
            let proxy = || agent.get("/v1/catalog/service/old-proxy")[0]["ServiceProxy"].clone();
            wait_for("mesh fields are synced", || {
                (proxy()["DestinationServiceName"] == "web").then_some(())
            });
        }
    });
}

#[test]
fn format_6_opens_completely() {
    assert_opens_with_acls("format-6", |agent| {
        for name in ["in-snapshot", "in-wal"] {
            let service = agent.get(&format!("/v1/health/service/{name}"))[0]["Service"].clone();
            assert_eq!(
                (&service["Kind"], &service["Connect"]["Native"]),
                (&json!("connect-proxy"), &json!(true))
            );
            assert_eq!(service["Proxy"]["Config"], json!({"a": [1.5]}));
        }
        let local = agent.get("/v1/agent/services");
        assert_eq!(local["native"]["Connect"]["Native"] == true, local["web1"].is_object());
    });
}

#[test]
fn format_8_opens_completely() {
    assert_opens_with_acls("format-8", |agent| {
        for name in ["in-snapshot", "in-wal"] {
            let role = agent.get(&format!("/v1/acl/role/name/{name}"));
            assert_eq!(role["TemplatedPolicies"][0]["TemplateVariables"]["Name"], name);
        }
        let roots = agent.get("/v1/connect/ca/roots");
        assert_eq!(roots["ActiveRootID"], "4e6938a7-dd84-4c6d-a1cd-544b90d3e7ff");
        assert_eq!(roots["Roots"][0]["PrivateKeyBits"], 384);
    });
}

#[test]
fn format_9_opens_completely() {
    assert_opens_with_acls("format-9", assert_logins_of_format_9);
}

fn assert_logins_of_format_9(agent: &Agent) {
    assert_eq!(agent.get("/v1/acl/auth-methods").as_array().map(Vec::len), Some(2));
    assert_eq!(agent.get("/v1/acl/binding-rules").as_array().map(Vec::len), Some(4));
    for name in ["in-snapshot", "in-wal"] {
        let method = agent.get(&format!("/v1/acl/auth-method/{name}"));
        assert_eq!(method["Config"]["BoundAudiences"], "consul.io");
        let tokens = agent.get(&format!("/v1/acl/tokens?authmethod={name}"));
        assert_eq!(tokens.as_array().map(Vec::len), Some(1), "the other has logged out");
        assert_eq!(tokens[0]["ServiceIdentities"][0]["ServiceName"], "web");
        assert_eq!(tokens[0]["TemplatedPolicies"][0]["TemplateName"], "builtin/node");
    }
}

#[test]
fn release_e240127_opens_completely() {
    assert_opens_with_acls("release-e240127", |agent| {
        assert_eq!(agent.get("/v1/catalog/node/release")["Node"]["Address"], "e240127");
    });
}

#[test]
fn release_0276b56_opens_completely() {
    assert_opens_with_acls("release-0276b56", |agent| {
        assert_eq!(agent.get("/v1/catalog/node/release")["Node"]["Address"], "0276b56");
        let role = agent.get("/v1/acl/role/name/in-wal");
        assert_eq!(role["TemplatedPolicies"][0]["TemplateVariables"]["Name"], "in-wal");
        let roots = agent.get("/v1/connect/ca/roots");
        assert_eq!(roots["ActiveRootID"], "4e6938a7-dd84-4c6d-a1cd-544b90d3e7ff");
    });
}

#[test]
fn release_ea5fd5c_opens_completely() {
    assert_opens_with_acls("release-ea5fd5c", |agent| {
        assert_eq!(agent.get("/v1/catalog/node/release")["Node"]["Address"], "ea5fd5c");
        assert_logins_of_format_9(agent);
    });
}

#[test]
fn release_7f95b1be_opens_completely() {
    assert_opens_with_acls("release-7f95b1be", |agent| {
        assert_eq!(agent.get("/v1/catalog/node/release")["Node"]["Address"], "7f95b1be");
        assert_logins_of_format_9(agent);
    });
}

#[test]
fn release_56f68e91_opens_completely() {
    assert_opens_with_acls("release-56f68e91", |agent| {
        assert_eq!(agent.get("/v1/catalog/node/release")["Node"]["Address"], "56f68e91");
        assert_logins_of_format_9(agent);
    });
}

#[test]
fn release_227c8621_opens_completely() {
    assert_opens_with_acls("release-227c8621", |agent| {
        assert_eq!(agent.get("/v1/catalog/node/release")["Node"]["Address"], "227c8621");
        assert_logins_of_format_9(agent);
    });
}

#[test]
fn release_b87b5c2_opens_completely() {
    assert_opens_with_acls("release-b87b5c2", |agent| {
        assert_eq!(agent.get("/v1/catalog/node/release")["Node"]["Address"], "b87b5c2");
    });
}
