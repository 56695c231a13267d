//! Bootstrap, agent tokens on disk, and switching a running cluster over.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::thread::scope;

use nix::sys::signal::Signal;
use serde_json::json;

use super::{NONE, ROOT, Token, cluster, ok};
use crate::support::cluster::Cluster;

#[test]
fn one_of_many_bootstraps_wins_and_a_reset_allows_one_more() {
    let mut cluster = Cluster::prepared(1, 0);
    cluster.agents[0].config["acl"] = json!({"enabled": true, "default_policy": "deny"});
    cluster.start();
    let agent = &cluster.agents[cluster.leader()];
    assert_eq!(agent.put("/v1/kv/a", &NONE).status, 403);
    assert_eq!(agent.put("/v1/txn", &json!([{"KV": {"Verb": "set", "Key": "a"}}])).status, 409);
    let bootstrap = || agent.put("/v1/acl/bootstrap", &NONE);
    let answers =
        scope(|scope| [(); 8].map(|()| scope.spawn(bootstrap)).map(|racer| racer.join().unwrap()));
    let [first] = &answers.iter().filter(|it| it.status == 200).collect::<Vec<_>>()[..] else {
        panic!("{answers:?}")
    };
    let refusal = bootstrap().text();
    let index = refusal.split("reset index: ").nth(1).unwrap().trim_end_matches(')');
    fs::write(agent.dir.path().join("data/acl-bootstrap-reset"), format!("{index}\r\n")).unwrap();
    assert_eq!([bootstrap().status, bootstrap().status], [200, 403]);
    assert!(!agent.dir.path().join("data/acl-bootstrap-reset").exists());
    ok(&agent.send_as(first.json()["SecretID"].as_str().unwrap(), "PUT", "/v1/kv/a", &NONE));
}

#[test]
fn a_token_that_is_set_outlives_a_reload_and_a_restart_only_with_persistence() {
    let mut cluster = cluster(1, 1, |config| {
        config["acl"]["enable_token_persistence"] = json!(config["server"] == true)
    });
    for (at, status) in [(0, 200), (1, 403)] {
        let agent = &cluster.agents[at];
        ok(&agent.put("/v1/agent/token/acl_token", &json!({"Token": ROOT})));
        ok(&agent.send_as("", "PUT", "/v1/agent/reload", &NONE));
        assert_eq!(agent.send_as("", "GET", "/v1/agent/self", &NONE).status, status);
    }
    let file = cluster.agents[0].dir.path().join("data/acl-tokens.json");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    let server = &mut cluster.agents[0];
    server.stop(Signal::SIGKILL);
    ok(&server.start().ready().send_as("", "GET", "/v1/agent/self", &NONE));
    server.stop(Signal::SIGKILL);
    fs::write(&file, format!("{{\"default\": \"{ROOT}")).unwrap();
    assert_eq!(server.start().end().code(), Some(1));
    assert!(
        server.log().contains("acl-tokens.json") && !server.log().contains(ROOT),
        "{}",
        server.log()
    );
}

#[test]
fn under_allow_the_agent_reports_exactly_what_deny_then_refuses() {
    let mut cluster = cluster(1, 1, |config| config["acl"]["default_policy"] = json!("allow"));
    let token = Token::new(&cluster.agents[0], "app", r#"key_prefix "app/" { policy = "write" }"#);
    let requests = [("PUT", "/v1/kv/app/a"), ("PUT", "/v1/kv/other"), ("GET", "/v1/agent/metrics")];
    let statuses = |cluster: &Cluster| {
        requests.map(|(method, target)| {
            cluster.agents[1].send_as(&token.secret, method, target, &NONE).status
        })
    };
    assert_eq!(statuses(&cluster), [200; 3]);
    for (agent, wanted) in cluster
        .agents
        .iter()
        .zip([json!(["key", "write", ["other"]]), json!(["agent", "read", ["cli-1"]])])
    {
        let report = agent.get("/v1/acl/report");
        let own = report["WouldDeny"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|it| it["AccessorID"] == token.accessor);
        assert_eq!(
            own.map(|it| json!([it["Resource"], it["Access"], it["Names"]])).collect::<Vec<_>>(),
            [wanted]
        );
    }
    for at in 0..2 {
        cluster.agents[at].config["acl"]["default_policy"] = json!("deny");
        cluster.kill(&[at]);
        cluster.start();
        cluster.settled();
    }
    assert_eq!(statuses(&cluster), [200, 403, 403]);
}
