//! A check whose token has lost its rights still takes a dead service out of the catalog.

use serde_json::{Value, json};

use super::WEB;
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT};
use crate::http::TokenKind;

const SERVICE: &str = "agent/service/register";
const CHECK: &str = "agent/check/register";
const NODE: &str = r#"node "n1" { policy = "write" }"#;

fn report(net: &mut Net, verb: &str) {
    net.ok(CLIENT, ROOT, &format!("agent/check/{verb}/c"), &Value::Null);
    net.pass(2);
}

fn is_listed(net: &mut Net, id: &str) -> bool {
    net.agent(PRIMARY).view().store.services().get("n1", id).is_some()
}

/// The status of the check `c` in the catalog.
fn status(net: &mut Net) -> Option<String> {
    net.agent(PRIMARY).view().store.checks().get("n1", "c").map(|row| row.check.status.clone())
}

/// A service with the passing check `c`, whose token `app` has just lost its rights. The service has that token too, or ROOT.
fn revoked(has_one_token: bool) -> Net {
    let mut net = Net::new();
    let token = net.token("app", WEB);
    net.ok(CLIENT, if has_one_token { &token } else { ROOT }, SERVICE, &json!({"Name": "web"}));
    let check = json!({"Name": "c", "ServiceID": "web", "TTL": "1h", "Status": "passing"});
    net.ok(CLIENT, &token, CHECK, &check);
    net.pass(2);
    net.set_rules("app", "");
    net
}

#[test]
fn a_service_whose_check_cannot_be_written_is_listed_until_its_failure_has_lasted() {
    let mut net = revoked(true);
    report(&mut net, "warn");
    net.pass(70);
    report(&mut net, "fail");
    net.pass(27);
    assert!(is_listed(&mut net, "web"));
    net.pass(2);
    assert!(!is_listed(&mut net, "web"));
    let index = net.agent(PRIMARY).view().store.index();
    net.pass(130);
    assert!(!is_listed(&mut net, "web") && net.agent(CLIENT).blocked().count() > 0);
    assert!(net.agent(PRIMARY).view().store.services().index_of("web") <= index, "it has flapped");
    net.set_rules("app", WEB);
    report(&mut net, "pass");
    net.pass(65);
    assert!(is_listed(&mut net, "web"));
}

#[test]
fn short_failures_do_not_add_up_to_a_removal() {
    let mut net = revoked(true);
    for _ in 0..5 {
        report(&mut net, "fail");
        net.pass(20);
        report(&mut net, "pass");
    }
    net.pass(70);
    assert!(is_listed(&mut net, "web"));
}

#[test]
fn the_token_of_a_service_reports_a_check_whose_own_token_is_refused() {
    let mut net = revoked(false);
    for (verb, expected) in [("fail", "critical"), ("pass", "passing")] {
        report(&mut net, verb);
        assert_eq!(status(&mut net).as_deref(), Some(expected));
        net.pass(70);
        assert_eq!(status(&mut net).as_deref(), Some(expected));
    }
}

#[test]
fn a_service_is_removed_if_neither_its_token_nor_that_of_its_check_can_report_a_failure() {
    let mut net = Net::new();
    let [own, other] = ["own", "other"].map(|name| net.token(name, WEB));
    net.ok(CLIENT, &own, SERVICE, &json!({"Name": "web"}));
    net.ok(
        CLIENT,
        &other,
        CHECK,
        &json!({"Name": "c", "ServiceID": "web", "TTL": "1h", "Status": "passing"}),
    );
    net.pass(2);
    ["own", "other"].iter().for_each(|name| net.set_rules(name, ""));
    report(&mut net, "fail");
    assert!(is_listed(&mut net, "web"));
    net.pass(30);
    assert!(!is_listed(&mut net, "web"));
}

/// A service and the critical check `c`, whose token is refused. The catalog has just lost their node.
fn lost_node(service_id: &str) -> Net {
    let mut net = Net::new();
    let token = net.token("app", &format!("{WEB} {NODE}"));
    net.ok(CLIENT, ROOT, SERVICE, &json!({"Name": "web"}));
    net.ok(CLIENT, &token, CHECK, &json!({"Name": "c", "ServiceID": service_id, "TTL": "1h"}));
    net.pass(5);
    net.set_rules("app", "");
    net.ok(PRIMARY, ROOT, "catalog/deregister", &json!({"Node": "n1"}));
    net
}

#[test]
fn a_service_returns_no_sooner_than_a_critical_check_whose_token_is_refused() {
    for service_id in ["", "web"] {
        let mut net = lost_node(service_id);
        net.pass(65);
        let store = &net.agent(PRIMARY).view().store;
        let check = store.checks().get("n1", "c").unwrap();
        assert!(check.create_index <= store.services().get("n1", "web").unwrap().create_index);
        report(&mut net, "pass");
        assert_eq!(status(&mut net).as_deref(), Some("passing"));
    }
}

/// Gives the client an agent token with these rules.
fn set_agent_rules(net: &mut Net, rules: &str) {
    let (token, now) = (net.token("weak", rules), net.now);
    net.agent(CLIENT).set_tokens([(TokenKind::Agent, token.as_str().into())].into(), now);
}

#[test]
fn services_wait_for_a_refused_maintenance_but_not_for_another_refused_node_check() {
    for is_maintenance in [false, true] {
        let mut net = lost_node("");
        if is_maintenance {
            let token = net.token("operator", NODE);
            net.ok(CLIENT, &token, "agent/maintenance?enable=true", &Value::Null);
            net.set_rules("operator", "");
        }
        set_agent_rules(
            &mut net,
            r#"node "n1" { policy = "read" } service "web" { policy = "read" }"#,
        );
        net.ok(PRIMARY, ROOT, "catalog/deregister", &json!({"Node": "n1"}));
        net.ok(PRIMARY, ROOT, "catalog/register", &json!({"Node": "n1", "Address": "192.0.2.1"}));
        net.pass(130);
        assert_eq!(is_listed(&mut net, "web"), !is_maintenance);
        net.ok(CLIENT, ROOT, "agent/maintenance?enable=false", &Value::Null);
        net.pass(65);
        assert!(is_listed(&mut net, "web"));
    }
}

#[test]
fn the_token_of_a_service_removes_a_check_that_it_has_reported() {
    let mut net = revoked(false);
    set_agent_rules(&mut net, "");
    report(&mut net, "fail");
    assert_eq!(status(&mut net).as_deref(), Some("critical"));
    report(&mut net, "deregister");
    net.pass(65);
    assert_eq!(status(&mut net), None);
}

#[test]
fn the_token_of_a_service_undoes_a_hidden_failure_of_which_the_agent_knows_nothing() {
    let mut net = revoked(false);
    set_agent_rules(&mut net, "");
    let check = json!({"CheckID": "c", "Name": "c", "ServiceID": "web", "Status": "critical"});
    let row = json!({"Node": "n1", "SkipNodeUpdate": true, "Check": check});
    net.ok(PRIMARY, ROOT, "catalog/register", &row);
    net.pass(130);
    assert_eq!(status(&mut net).as_deref(), Some("passing"));
}

#[test]
fn a_service_that_is_held_back_and_hidden_from_its_agent_still_reports_its_failure() {
    let mut net = Net::new();
    let [token, blind] = [("app", NODE), ("blind", "")].map(|(name, rules)| net.token(name, rules));
    let check = json!({"CheckID": "c", "TTL": "1h", "Status": "passing"});
    net.ok(CLIENT, ROOT, SERVICE, &json!({"Name": "web", "Check": check}));
    net.ok(CLIENT, &token, "agent/maintenance?enable=true", &Value::Null);
    net.pass(5);
    net.set_rules("app", "");
    let now = net.now;
    net.agent(CLIENT).set_tokens([(TokenKind::Agent, blind.as_str().into())].into(), now);
    net.pass(5);
    report(&mut net, "fail");
    assert_eq!(status(&mut net).as_deref(), Some("critical"));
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
    let token = net.token("app", NODE);
    net.ok(CLIENT, &token, CHECK, &json!({"Name": "c", "TTL": "1h", "Status": "passing"}));
    net.pass(2);
    net.set_rules("app", "");
    for (verb, status) in [("fail", "critical"), ("pass", "passing")] {
        report(&mut net, verb);
        assert_eq!(
            net.agent(PRIMARY).view().store.checks().get("n1", "c").unwrap().check.status,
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
    net.pass(70);
    assert!(is_listed(&mut net, "web") && net.agent(CLIENT).blocked().count() == 1);
}
