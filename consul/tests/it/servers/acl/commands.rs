//! `consul acl`, and the least rights of other commands.

use std::process::Command;

use serde_json::{Value, json};
use uwasa_testkit::wait::wait_for;

use super::super::run;
use super::{Token, cluster};
use crate::support::agent::{Agent, program};
use crate::support::cluster::Cluster;

fn acl(agent: &Agent, line: &str) -> String {
    run(agent, &["acl"].into_iter().chain(line.split('|')).collect::<Vec<_>>())
}

#[test]
fn objects_are_created_merged_replaced_and_explained() {
    let cluster = cluster(1, 0, |_| {});
    let agent = &cluster.agents[0];
    acl(agent, r#"policy|create|-name=app|-rules=key_prefix "app/" { policy = "write" }"#);
    assert!(acl(agent, "policy|update|-name=app|-description=d").contains("Rules:\nkey_prefix"));
    acl(agent, "role|create|-name=team|-policy-name=app");
    assert!(
        acl(agent, "role|update|-name=team|-service-identity=web:dc1")
            .contains(" - app\nService Identities:\n   web (Datacenters: dc1)")
    );
    let token = acl(agent, "token|create|-role-name=team|-node-identity=n:dc1|-expires-ttl=5m");
    let id = &token.strip_prefix("AccessorID:       ").unwrap()[..13];
    assert!(
        acl(agent, &format!("explain|-id={id}|key:write|app/a"))
            .contains(r#"key_prefix "app/" { policy = "write" }, from"#)
    );
    let links = |flags: &str| {
        let token: Value = serde_json::from_str(&acl(
            agent,
            &format!("token|update|-id={id}|-format=json|{flags}"),
        ))
        .unwrap();
        assert!(token["ExpirationTime"].is_string());
        ["Policies", "Roles", "NodeIdentities"].map(|field| token[field].is_array())
    };
    assert_eq!(links("-append-policy-name=app"), [true; 3]);
    assert_eq!(links("-policy-name=app|-merge-roles|-no-merge"), [true, true, false]);
    assert!(acl(agent, &format!("token|clone|-id={id}")).contains("Expiration Time:"));
    acl(agent, &format!("token|delete|-id={id}"));
    acl(agent, "policy|delete|-name=app");
    let tokens = acl(agent, "token|list");
    assert!(!tokens.contains(id) && !tokens.contains("app") && tokens.contains("team"), "{tokens}");
}

#[test]
fn the_deletion_of_an_unknown_id_is_no_success() {
    // Three servers, so that the leader needs a read barrier before it denies the token.
    let cluster = cluster(3, 1, |_| {});
    let client = &cluster.agents[3];
    let token = Token::new(client, "app", r#"key_prefix "" { policy = "read" }"#);
    let delete = |id: &str| client.send("DELETE", &format!("/v1/acl/token/{id}"), &Value::Null);
    let refusal = delete(&token.secret);
    assert_eq!(refusal.status, 404);
    assert_eq!(
        refusal.text(),
        "Cannot find token to delete: give its AccessorID, not its SecretID"
    );
    assert_eq!([delete(&token.accessor).status, delete(&token.accessor).status], [200, 404]);
    for kind in ["policy", "role", "binding-rule"] {
        let said = acl(client, &format!("{kind}|delete|-id={}", token.secret));
        assert!(said.contains(" not found: ") && !said.contains(&token.secret), "{said}");
    }
    assert!(acl(client, "policy|delete|-name=app").contains("deleted successfully"));
    assert!(cluster.agents.iter().all(|agent| !agent.log().contains(&token.secret)));
}

#[test]
fn a_token_update_keeps_the_kinds_of_link_that_no_flag_names() {
    let cluster = cluster(1, 0, |_| {});
    let agent = &cluster.agents[0];
    for line in
        ["policy|create|-name=a", "policy|create|-name=b", "role|create|-name=r|-policy-name=a"]
    {
        acl(agent, line);
    }
    let id = Token::of(agent, &json!({
        "Policies": [{"Name": "a"}], "Roles": [{"Name": "r"}], "ServiceIdentities": [{"ServiceName": "web"}],
        "NodeIdentities": [{"NodeName": "n", "Datacenter": "dc1"}], "TemplatedPolicies": [{"TemplateName": "builtin/dns"}],
    })).accessor;
    let words = ["acl", "token", "update", &format!("-id={id}"), "-no-merge", "false"];
    let refused = Command::new(program())
        .args(words)
        .env("CONSUL_HTTP_ADDR", format!("{}:8500", agent.ip))
        .output()
        .unwrap();
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(error.contains("takes its value as -flag=false"), "{error}");
    for (flags, expected) in [
        ("-description=new", [1, 1, 1, 1, 1]),
        ("-policy-name=b|-merge-policies", [2, 1, 1, 1, 1]),
        ("-policy-name=b", [1, 1, 1, 1, 1]),
        ("-service-identity=x|-service-identity=y", [1, 1, 2, 1, 1]),
        ("-no-merge|-append-policy-name=a|-merge-roles", [2, 1, 0, 0, 0]),
        ("-no-merge", [0; 5]),
    ] {
        acl(agent, &format!("token|update|-id={id}|{flags}"));
        let token = agent.get(&format!("/v1/acl/token/{id}"));
        let counts =
            ["Policies", "Roles", "ServiceIdentities", "NodeIdentities", "TemplatedPolicies"]
                .map(|field| token[field].as_array().map_or(0, Vec::len));
        assert_eq!((counts, &token["Description"]), (expected, &json!("new")), "{flags}");
    }
}

#[test]
fn lock_exec_env_and_watches_need_no_more_than_with_consul() {
    let mut cluster = cluster(1, 1, |config| config["disable_remote_exec"] = json!(false));
    let rules = r#"key_prefix "app/" { policy = "write" } key_prefix "_rexec" { policy = "write" } event "_rexec" { policy = "write" }
        session "cli-1" { policy = "write" } agent "cli-1" { policy = "read" }"#;
    let token = Token::new(&cluster.agents[0], "user", rules);
    let client = &mut cluster.agents[1];
    client.write("/v1/kv/app/GREETING", "hello");
    let flag = format!("-token={}", token.secret);
    assert_eq!(run(client, &["lock", &flag, "app/lock", "echo held"]), "held\n");
    assert!(run(client, &["exec", &flag, "-node=cli-1", "echo ran"]).contains("cli-1: ran"));
    assert!(
        run(client, &["env", &flag, "-once", "-prefix=app/", "env"]).contains("GREETING=hello")
    );
    let reader = Token::new(client, "reader", r#"key_prefix "app/" { policy = "read" }"#);
    let reader = format!("-token={}", reader.secret);
    assert!(
        run(client, &["watch", &reader, "-type=key", "-key=app/GREETING"]).contains("aGVsbG8=")
    );
    let seen = client.dir.path().join("seen");
    client.config["watches"] = json!([{"type": "key", "key": "app/GREETING", "token": token.secret, "args": ["cp", "/dev/stdin", seen]}]);
    client.save();
    run(client, &["reload"]);
    wait_for("the watch runs", || {
        std::fs::read_to_string(&seen).ok().filter(|text| text.contains("GREETING"))
    });
}

#[test]
fn a_setup_script_with_chosen_secrets_can_run_twice() {
    const SCRIPT: &str = r#"set -e
        export CONSUL_HTTP_TOKEN=11111111-1111-4111-8111-111111111111
        APP=22222222-2222-4222-8222-222222222222
        "$0" acl token read -self || echo "$CONSUL_HTTP_TOKEN" | "$0" acl bootstrap -
        "$0" acl token read -self -token "$APP" || "$0" acl token create -secret "$APP" -service-identity web
        "$0" acl set-agent-token dns "$APP"
        "$0" acl token list > "tokens-$1""#;
    let mut cluster = Cluster::prepared(1, 0);
    cluster.agents[0].config["acl"] = json!({"enabled": true, "default_policy": "deny"});
    cluster.start();
    let agent = &cluster.agents[cluster.leader()];
    let [first, second] = ["1", "2"].map(|turn| {
        let mut shell = Command::new("sh");
        shell.args(["-c", SCRIPT]).arg(program()).arg(turn).current_dir(agent.dir.path());
        let done = shell.env("CONSUL_HTTP_ADDR", format!("{}:8500", agent.ip)).output().unwrap();
        assert!(done.status.success(), "{done:?}");
        std::fs::read_to_string(agent.dir.path().join(format!("tokens-{turn}"))).unwrap()
    });
    assert!(first == second && first.matches("AccessorID").count() == 3, "{first}{second}");
    let is_warning = |line: &str| line.contains("WARN") && !line.contains("ACLs are on without");
    assert!(!agent.log().lines().any(is_warning), "{}", agent.log());
}

#[test]
fn templated_policies_are_previewed_linked_kept_and_replaced() {
    let cluster = cluster(1, 0, |_| {});
    let agent = &cluster.agents[0];
    let shows = |line: &str, part: &str| {
        let text = acl(agent, line);
        assert!(text.contains(part), "{line}: {text}");
        text
    };
    let hcl = r#"TemplatedPolicy "builtin/node" { Name = "a" } TemplatedPolicy "builtin/node" { Name = "b" }"#;
    std::fs::write(agent.dir.path().join("two"), hcl).unwrap();
    std::fs::write(agent.dir.path().join("one"), r#"{"TemplatedPolicy": {"builtin/dns": []}}"#)
        .unwrap();
    assert_eq!(agent.send_as("", "GET", "/v1/acl/templated-policies", &Value::Null).status, 403);
    shows("templated-policy|list", "builtin/dns\nbuiltin/node\n");
    shows("templated-policy|read|-name=builtin/node|-meta", r#"node "{{.Name}}""#);
    shows("templated-policy|preview|-name=builtin/node|-var=name:n", r#"node "n""#);
    shows("templated-policy|preview|-file=one", "query_prefix");
    shows("role|create|-name=r|-templated-policy-file=two", "Name: b");
    shows("role|update|-name=r|-append-templated-policy=builtin/dns", "Name: a");
    let token = shows(
        "token|create|-role-name=r|-templated-policy=builtin/service|-var=name:web",
        "Templated Policies:\n   builtin/service\n      Name: web\n      Datacenters: all",
    );
    let id = &token.strip_prefix("AccessorID:       ").unwrap()[..36];
    assert_eq!(agent.get("/v1/acl/tokens?servicename=web")[0]["AccessorID"], id);
    shows(&format!("token|read|-id={id}|-expanded"), "query_prefix");
    shows(&format!("explain|-id={id}|node:write|a"), r#"templated policy "builtin/node""#);
    shows(&format!("token|update|-id={id}|-merge-roles"), "builtin/service");
    let cleared = shows(&format!("token|update|-id={id}|-replace-templated-policy="), "Roles:");
    assert!(!cleared.contains("builtin/"), "{cleared}");
}
