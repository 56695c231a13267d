//! ACLs in a secondary datacenter.

use serde_json::json;
use uwasa_testkit::wait::wait_for;

use super::super::acl::{NONE, ROOT, Token, enable, ok};
use super::prepared;
use crate::support::agent::Agent;

#[test]
fn a_secondary_copies_the_objects_of_the_primary_and_works_on_without_it() {
    let [mut primary, mut copying, mut asking] = ["dc1", "dc2", "dc3"]
        .map(|name| prepared(name, 1, 0, &json!({"primary_datacenter": "dc1"})));
    let seed = primary.agents[0].ip;
    enable(&mut primary.agents[0]);
    for (secondary, copies_tokens) in [(&mut copying, true), (&mut asking, false)] {
        let agent = &mut secondary.agents[0];
        enable(agent);
        agent.config["retry_join_wan"] = json!([seed]);
        agent.config["retry_interval_wan"] = json!("1s");
        agent.config["acl"]["tokens"] = json!({"replication": ROOT});
        agent.config["acl"]["enable_token_replication"] = json!(copies_tokens);
    }
    [&mut primary, &mut copying, &mut asking].into_iter().for_each(|cluster| cluster.start());
    [&primary, &copying, &asking].into_iter().for_each(|cluster| cluster.settled());
    let (dc2, dc3) = (&copying.agents[0], &asking.agents[0]);
    let put = |token: &Token, agent: &Agent, target| {
        agent.send_as(&token.secret, "PUT", target, &NONE).status
    };
    // Writes go to the primary.
    let global = Token::new(dc2, "keys", r#"key_prefix "" { policy = "write" }"#);
    let revoked = Token::of(dc3, &json!({"Policies": [{"Name": "keys"}]}));
    for agent in [&primary.agents[0], dc2, dc3] {
        assert_eq!([put(&global, agent, "/v1/kv/a"), put(&revoked, agent, "/v1/kv/a")], [200; 2]);
    }
    assert_eq!(put(&global, dc2, "/v1/event/fire/e?dc=dc1"), 403);
    assert_eq!(put(&global, dc2, "/v1/snapshot?dc=dc1"), 403, "before the archive is read");
    let large = json!("a".repeat(1 << 17));
    assert_eq!(dc2.send_as("", "PUT", "/v1/catalog/register", &large).status, 403);
    revoked.delete(dc2);
    for agent in [dc2, dc3] {
        wait_for("the deletion arrives", || {
            (put(&revoked, agent, "/v1/kv/a") == 403).then_some(())
        });
    }
    wait_for("the policy is copied", || dc2.get("/v1/acl/policy/name/keys").as_object().map(drop));
    let local = Token::of(dc2, &json!({"Local": true, "Policies": [{"Name": "keys"}]}));
    assert_eq!(
        [
            put(&local, dc2, "/v1/kv/a"),
            put(&local, dc2, "/v1/kv/a?dc=dc1"),
            put(&local, dc3, "/v1/kv/a")
        ],
        [200, 403, 403]
    );
    // A token that the secondary lacks is looked for in the primary, after a read barrier.
    let delete = |agent: &Agent, token: &Token| {
        agent.send("DELETE", &format!("/v1/acl/token/{}", token.accessor), &NONE).status
    };
    let brief = Token::of(dc2, &json!({"Local": true}));
    assert_eq!([delete(dc2, &brief), delete(dc2, &brief)], [200, 404]);
    let uncopied = Token::of(dc3, &json!({}));
    assert_eq!([delete(dc3, &uncopied), delete(dc3, &uncopied)], [200, 404]);
    let status = ok(&dc2.send_as("", "GET", "/v1/acl/replication", &NONE));
    assert_eq!((&status["Running"], &status["SourceDatacenter"]), (&json!(true), &json!("dc1")));
    // The first lookup may have overlapped an invalidation, and is then not cached.
    assert_eq!(put(&global, dc3, "/v1/kv/a"), 200);
    primary.kill(&[0]);
    assert_eq!(
        [
            put(&global, dc2, "/v1/kv/a"),
            put(&local, dc2, "/v1/kv/a"),
            put(&global, dc3, "/v1/kv/a")
        ],
        [200; 3]
    );
    assert_eq!(dc3.send_as("made-up", "PUT", "/v1/kv/a", &NONE).status, 403);
}
