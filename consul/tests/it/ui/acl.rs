//! Signing in, filtered views, and the editors of ACL objects.

use serde_json::json;

use super::accessibility::VIOLATIONS;
use super::page::Page;
use super::{put, register};
use crate::support::agent::Agent;

fn sign_in(page: &Page, token: &str) {
    page.click("Sign in");
    page.fill("dialog input", token);
    page.click("Sign in");
}

#[test]
fn a_token_signs_in_edits_acls_and_sees_what_is_filtered() {
    let acl = json!({"enabled": true, "default_policy": "deny", "tokens": {"initial_management": "root"}});
    let mut agent = Agent::new(&json!({"acl": acl}), true);
    agent.token = "root";
    agent.start().ready();
    register(&agent, "n1", "web", "passing");
    register(&agent, "n1", "mail", "passing");
    let Some(page) = Page::open(&agent) else { return };
    page.sees("You are not signed in");
    sign_in(&page, "wrong");
    page.sees("ACL not found");
    sign_in(&page, "root");
    page.sees("Sign out");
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
    page.misses(token["SecretID"].as_str().unwrap());
    page.go("tokens", &json!({}));
    page.sees_all(&["<b>mine</b>", "role team"]);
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
    sign_in(&page, token["SecretID"].as_str().unwrap());
    page.sees_all(&["filtered by ACLs", "web"]);
    page.misses("mail");
}
