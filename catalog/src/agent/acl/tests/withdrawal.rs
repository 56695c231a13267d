//! A check whose token has lost its rights still takes a dead service out of the catalog.

use serde_json::{Value, json};

use super::WEB;
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT};

const SERVICE: &str = "agent/service/register";
const CHECK: &str = "agent/check/register";

fn report(net: &mut Net, verb: &str) {
    net.ok(CLIENT, ROOT, &format!("agent/check/{verb}/c"), &Value::Null);
    net.pass(2);
}

fn is_listed(net: &mut Net, id: &str) -> bool {
    net.agent(PRIMARY).view.store.services().get("n1", id).is_some()
}

#[test]
fn a_service_whose_check_cannot_be_written_is_listed_until_that_fails() {
    for has_one_token in [true, false] {
        let mut net = Net::new();
        let token = net.token("app", WEB);
        net.ok(CLIENT, if has_one_token { &token } else { ROOT }, SERVICE, &json!({"Name": "web"}));
        let check = json!({"Name": "c", "ServiceID": "web", "TTL": "1h", "Status": "passing"});
        net.ok(CLIENT, &token, CHECK, &check);
        net.pass(2);
        net.set_rules("app", "");
        report(&mut net, "warn");
        assert!(is_listed(&mut net, "web"));
        report(&mut net, "fail");
        let index = net.agent(PRIMARY).view.store.index();
        net.pass(130);
        assert!(!is_listed(&mut net, "web") && net.agent(CLIENT).blocked().count() > 0);
        assert!(
            net.agent(PRIMARY).view.store.services().index_of("web") <= index,
            "it has flapped"
        );
        net.set_rules("app", WEB);
        report(&mut net, "pass");
        net.pass(65);
        assert!(is_listed(&mut net, "web"));
    }
}

#[test]
fn a_failed_check_removes_no_row_whose_id_its_service_only_shares() {
    let mut net = Net::new();
    let token = net.token("app", WEB);
    net.ok(
        PRIMARY,
        ROOT,
        "catalog/register",
        &json!({"Node": "n1", "SkipNodeUpdate": true, "Service": {"Service": "db"}}),
    );
    net.ok(
        CLIENT,
        &token,
        SERVICE,
        &json!({"ID": "db", "Name": "web", "Check": {"CheckID": "c", "TTL": "1s"}}),
    );
    net.pass(70);
    assert!(is_listed(&mut net, "db"));
}

#[test]
fn a_check_without_a_result_removes_nothing() {
    let mut net = Net::new();
    let token = net.token("app", WEB);
    net.ok(CLIENT, &token, SERVICE, &json!({"Name": "web"}));
    net.pass(2);
    net.isolate(CLIENT);
    net.ok(CLIENT, &token, CHECK, &json!({"Name": "c", "ServiceID": "web", "TTL": "1h"}));
    net.set_rules("app", "");
    net.isolated.clear();
    net.pass(70);
    assert!(is_listed(&mut net, "web") && net.agent(CLIENT).blocked().count() == 1);
}

#[test]
fn the_agent_reports_a_node_check_whose_token_is_refused() {
    let mut net = Net::new();
    let token = net.token("app", r#"node "n1" { policy = "write" }"#);
    net.ok(CLIENT, &token, CHECK, &json!({"Name": "c", "TTL": "1h", "Status": "passing"}));
    net.pass(2);
    net.set_rules("app", "");
    for (verb, status) in [("fail", "critical"), ("pass", "passing")] {
        report(&mut net, verb);
        assert_eq!(
            net.agent(PRIMARY).view.store.checks().get("n1", "c").unwrap().check.status,
            status
        );
    }
}

#[test]
fn an_alias_that_may_no_longer_read_its_target_removes_nothing() {
    let mut net = Net::new();
    let token = net.token("app", &format!("{WEB} node \"n0\" {{ policy = \"read\" }}"));
    net.ok(CLIENT, &token, SERVICE, &json!({"Name": "web", "Check": {"AliasNode": "n0"}}));
    net.pass(5);
    net.set_rules("app", "");
    net.pass(10);
    assert!(is_listed(&mut net, "web") && net.agent(CLIENT).blocked().count() == 1);
}
