//! Signing in, filtered views, and the editors of ACL objects.

use serde_json::{Value, json};

use super::accessibility::VIOLATIONS;
use super::page::Page;
use super::{put, register, with_acls};
use crate::support::agent::Agent;

/// Creates a token with these rules.
fn token_with(agent: &Agent, name: &str, rules: &str) -> Value {
    put(agent, "/v1/acl/policy", &json!({"Name": name, "Rules": rules}));
    put(agent, "/v1/acl/token", &json!({"Description": name, "Policies": [{"Name": name}]}))
}

fn secret(token: &Value) -> &str {
    token["SecretID"].as_str().unwrap()
}

#[test]
fn a_token_signs_in_edits_acls_and_sees_what_is_filtered() {
    let agent = with_acls();
    register(&agent, "n1", "web", "passing");
    register(&agent, "n1", "mail", "passing");
    let Some(page) = Page::open(&agent) else { return };
    page.sees("You are not signed in");
    page.enter_token("Sign in", "wrong");
    page.sees("No token has this secret");
    page.sign_in("root");
    page.go("policy", &json!({}));
    page.fill("[name=name]", "web");
    page.fill("[name=rules]", "services web");
    page.click("Save");
    page.sees("Failed to parse ACL rules");
    page.fill(
        "[name=rules]",
        r#"service "web" { policy = "read" } node_prefix "" { policy = "read" }"#,
    );
    page.click("Save");
    page.sees("The policy was saved");
    page.go("role", &json!({}));
    page.fill("[name=name]", "team");
    page.fill("[name=policies]", "web");
    page.click("Save");
    page.sees("The role was saved");
    let token = put(&agent, "/v1/acl/token", &json!({"Description": "<b>mine</b>"}));
    page.go("token", &json!({"name": token["AccessorID"]}));
    page.fill("[name=roles]", "team");
    page.click("Save");
    page.sees("The token was saved");
    page.misses(secret(&token));
    page.go("tokens", &json!({}));
    page.sees_all(&["<b>mine</b>", "role team"]);
    page.fill("[name=search]", "role team");
    page.lists(&[token["AccessorID"].as_str().unwrap()]);
    if let Some(axe) = std::env::var_os("UWASA_AXE") {
        page.eval(&(std::fs::read_to_string(axe).unwrap() + "; null"));
        for view in ["tokens", "token", "policy"] {
            page.go(view, &json!({}));
            assert_eq!(page.eval(VIOLATIONS), json!([]), "{view}");
        }
    }
    page.go("services", &json!({}));
    page.sees("mail");
    page.click("Sign out");
    page.sees("You are not signed in");
    page.sign_in(secret(&token));
    page.sees_all(&["filtered by ACLs", "web"]);
    page.misses("mail");
}

#[test]
fn a_view_that_acls_empty_names_the_missing_right_and_is_not_green() {
    let agent = with_acls();
    register(&agent, "n1", "web", "critical");
    let Some(page) = Page::open(&agent) else { return };
    page.sees_all(&["node:read on all nodes, service:read on all services", "No node is visible"]);
    page.sees_all(&[
        "Not examined",
        "needs agent:read on this agent",
        "lacks permission 'agent:read'",
    ]);
    assert_eq!(page.eval("document.querySelector('main .good')"), json!(null));

    page.sign_in(secret(&token_with(&agent, "nodes", r#"node_prefix "" { policy = "read" }"#)));
    page.sees_all(&["Missing rights: service:read on all services.", "ACLs may hide others"]);

    let web = token_with(&agent, "web", r#"service "web" { policy = "read" }"#);
    page.enter_token("Token: nodes", secret(&web));
    page.sees("Token: web");
    for (view, name, right) in [
        ("services", "", "node:read on all nodes"),
        ("service", "web", "Missing rights: node:read on all nodes."),
        ("node", "n1", "node:read on “n1”"),
    ] {
        page.go(view, &json!({"name": name}));
        page.sees_all(&[right, "Nothing is visible here"]);
    }
}

#[test]
fn a_service_identity_starts_maintenance_without_agent_read() {
    let agent = with_acls();
    put(&agent, "/v1/agent/service/register", &json!({"Name": "web"}));
    let token =
        put(&agent, "/v1/acl/token", &json!({"ServiceIdentities": [{"ServiceName": "web"}]}));
    let anonymous = agent.send_as("", "GET", "/v1/internal/ui/agent", &Value::Null).json();
    assert_eq!(anonymous, json!({"Node": null, "Datacenter": "dc1", "Domain": "consul"}));
    let Some(page) = Page::open(&agent) else { return };
    page.sign_in(secret(&token));
    page.go("service", &json!({"name": "web"}));
    page.click("Start maintenance");
    page.answer("left out of DNS", "Start maintenance");
    page.sees("has started");
    assert!(agent.get("/v1/agent/checks")["_service_maintenance:web"].is_object());
}

#[test]
fn signing_out_with_an_unsaved_edit_leaves_nothing_privileged() {
    let agent = with_acls();
    agent.write("/v1/kv/private", "one");
    let token = token_with(&agent, "deploy", "");
    let Some(page) = Page::open(&agent) else { return };
    page.sign_in("root");
    page.go("key", &json!({"key": "private"}));
    page.fill("[name=value]", "two");
    page.go("token", &json!({"name": token["AccessorID"]}));

    // A page at an address other than localhost has no clipboard API.
    page.eval("delete Navigator.prototype.clipboard; addEventListener('copy', event => window.copied = event.clipboardData.getData('text/plain'))");
    let click = "[...document.querySelectorAll('button')].find(it => it.textContent == 'Copy secret').click()";
    page.call("Runtime.evaluate", &json!({"expression": click, "userGesture": true}));
    page.sees("Copied the secret");
    assert_eq!(page.eval("copied"), token["SecretID"]);
    page.misses(secret(&token));

    page.click("Show secret");
    page.click("Sign out");
    page.answer("1 unsaved edit: key private", "Cancel");
    page.sees_all(&[secret(&token), "Sign out"]);
    page.click("Sign out");
    page.answer("key private", "Discard and sign out");
    page.sees_all(&["You are not signed in", "acl:read"]);
    for text in [secret(&token), "Show secret", "private"] {
        page.misses(text);
    }
    assert_eq!(page.eval("sessionStorage.length"), 0);
}

#[test]
fn a_token_that_stops_working_is_named_with_the_cause_and_the_edit_survives() {
    let agent = with_acls();
    agent.write("/v1/kv/a", "1");
    let token = put(
        &agent,
        "/v1/acl/token",
        &json!({"Description": "on call", "ExpirationTTL": "1h", "Policies": [{"Name": "global-management"}]}),
    );
    let Some(page) = Page::open(&agent) else { return };
    page.sign_in(secret(&token));
    page.sees("Token: on call");
    for kind in ["token", "policy", "role"] {
        page.go(kind, &json!({"name": "11111111-2222-4333-8444-555555555555"}));
        page.sees(&format!("This {kind} does not exist"));
    }

    page.go("key", &json!({"key": "a"}));
    page.fill("[name=value]", "2");
    let path = format!("/v1/acl/token/{}", token["AccessorID"].as_str().unwrap());
    assert_eq!(agent.send("DELETE", &path, &Value::Null).status, 200);
    page.go("nodes", &json!({}));
    page.sees("“on call”, was deleted");
    page.eval("void (Date.now = () => new Date().getTime() + 7200e3)");
    page.sees("“on call”, expired at");

    page.enter_token("Token: on call", "root");
    page.misses("on call");
    page.click("key a");
    page.edits("2");
    page.click("Save");
    page.sees("Saved a");
}

#[test]
fn a_refused_transaction_says_so_and_a_view_follows_a_grant() {
    let agent = with_acls();
    register(&agent, "n1", "web", "passing");
    put(&agent, "/v1/txn", &json!([{"KV": {"Verb": "set", "Key": "/app/a", "Value": "MQ=="}}]));
    let token = token_with(&agent, "reader", r#"key_prefix "" { policy = "read" }"#);
    let Some(page) = Page::open(&agent) else { return };
    page.sign_in(secret(&token));
    page.go("kv", &json!({"key": "/app/"}));
    page.click("Delete folder");
    page.answer("under /app/", "Delete 1 key");
    page.sees("Permission denied");
    page.click("a");
    page.misses("Permission denied");
    page.fill("[name=value]", "2");
    page.click("Save");
    page.sees("Permission denied");

    page.go("overview", &json!({}));
    page.sees_all(&["Missing rights", "Not examined"]);
    let path = format!("/v1/acl/token/{}", token["AccessorID"].as_str().unwrap());
    put(&agent, &path, &json!({"Policies": [{"Name": "global-management"}]}));
    page.sees_all(&["Every check is passing", "Examined at"]);
    page.misses("Missing rights");
}

#[test]
fn a_token_keeps_its_lifetime_links_its_policies_and_warns_of_its_own_deletion() {
    let agent = with_acls();
    let policies = json!([{"Name": "global-management"}]);
    let own = put(&agent, "/v1/acl/token", &json!({"Description": "mine", "Policies": policies}));
    let Some(page) = Page::open(&agent) else { return };
    page.sign_in(secret(&own));
    page.go("token", &json!({}));
    page.fill("[name=ttl]", "7d");
    page.click("Save");
    page.sees("takes a duration from 1m to 24h");
    page.fill("[name=ttl]", "90m");
    page.click("Save");
    page.sees("The token was saved");

    // The shortest lifetime is a minute, so the test deletes the token and sets the page's clock.
    page.fill("[name=description]", "again");
    let id = page.eval("location.hash.split('=')[1]");
    let path = format!("/v1/acl/token/{}", id.as_str().unwrap());
    page.eval("void (Date.now = () => new Date().getTime() + 7200e3)");
    assert_eq!(agent.send("DELETE", &path, &Value::Null).status, 200);
    page.sees("This token expired at");
    page.holds("[name=ttl]", "1h30m");
    page.click("Create it again");
    page.sees_all(&["The token was saved", "AccessorID"]);
    page.until("document.querySelector('[data-key=Expires]') != null");

    page.go("token", &json!({"name": own["AccessorID"]}));
    page.click("global-management");
    page.holds("[name=name]", "global-management");
    page.go("token", &json!({"name": own["AccessorID"]}));
    page.click("Delete");
    page.answer("the token “mine”. You are signed in with this token", "Cancel");
}
