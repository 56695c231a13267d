//! The tokens of agents, services and prepared queries serve only their own purpose.

use hickory_proto::op::{Message, MessageType, OpCode, Query};
use hickory_proto::rr::{Name, RecordType};
use serde_json::json;

use super::WEB;
use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT};
use crate::agent::restore::Restore;
use crate::agent::{ClusterError, outcome};
use crate::dns;
use crate::rpc::{DnsQuestion, RpcRequest, RpcResponse};

const SERVICE: &str = "agent/service/register";
const CHECK: &str = "agent/check/register";

fn alias(net: &mut Net, at: u8) -> String {
    net.pass(3);
    let check = net.agent(at).local().checks().find(|it| it.id == "alias").unwrap();
    format!("{}: {}", check.status, check.output)
}

#[test]
fn a_service_token_takes_no_reserved_id() {
    let mut net = Net::new();
    let token = net.token("app", WEB);
    net.ok(CLIENT, &token, SERVICE, &json!({"Name": "web"}));
    net.pass(1);
    for (id, is_allowed) in [
        ("serfHealth", false),
        ("serfhealth", false),
        ("_node_maintenance", false),
        ("_service_maintenance:db", false),
        ("_service_maintenance:web", true),
    ] {
        let row = json!({"Node": "n1", "CheckID": id, "ServiceID": "web"});
        for (path, body) in [
            (CHECK, json!({"ID": id, "Name": "c", "ServiceID": "web", "TTL": "1h"})),
            (SERVICE, json!({"Name": "web", "Check": {"CheckID": id, "TTL": "1h"}})),
            ("catalog/register", json!({"Node": "n1", "SkipNodeUpdate": true, "Check": row})),
            ("txn", json!([{"Check": {"Verb": "set", "Check": row}}])),
        ] {
            assert_eq!(
                net.put(CLIENT, &token, path, &body).0,
                if is_allowed { 200 } else { 403 },
                "{path} {id}"
            );
        }
    }
    assert_eq!(net.put(PRIMARY, &token, SERVICE, &json!({"ID": "consul", "Name": "web"})).0, 403);
}

#[test]
fn the_agent_token_removes_no_row_whose_id_a_caller_has_only_shared() {
    let mut net = Net::new();
    let token = net.token("app", WEB);
    net.ok(
        PRIMARY,
        ROOT,
        "catalog/register",
        &json!({"Node": "n1", "SkipNodeUpdate": true, "Service": {"Service": "db"}}),
    );
    for (id, pause, stays) in [("db", 0, true), ("db", 1, true), ("web", 1, false)] {
        net.ok(CLIENT, &token, SERVICE, &json!({"ID": id, "Name": "web"}));
        (0..pause).for_each(|_| net.pass(1));
        net.ok(CLIENT, &token, &format!("agent/service/deregister/{id}"), &json!(null));
        net.pass(5);
        assert_eq!(net.agent(PRIMARY).view().store.services().get("n1", id).is_some(), stays);
    }
}

#[test]
fn an_alias_reads_another_node_with_its_own_token() {
    for at in [CLIENT, PRIMARY] {
        let mut net = Net::new();
        let token = net.token("app", &format!("{WEB} node \"db\" {{ policy = \"read\" }}"));
        net.ok(
            at,
            &token,
            SERVICE,
            &json!({"Name": "web", "Check": {"CheckID": "alias", "AliasNode": "db"}}),
        );
        assert!(alias(&mut net, at).starts_with("critical: Node db could not be found"));
        for status in ["warning", "passing"] {
            net.ok(
                PRIMARY,
                ROOT,
                "catalog/register",
                &json!({"Node": "db", "Address": "a", "Check": {"Name": "c", "Status": status}}),
            );
            assert!(alias(&mut net, at).starts_with(status));
        }
        net.set_rules("app", WEB);
        net.ok(at, ROOT, SERVICE, &json!({"Name": "web"}));
        assert!(alias(&mut net, at).starts_with("critical: Node db could not be found"));
    }
}

#[test]
fn an_alias_whose_token_lost_its_rights_turns_critical_in_the_catalog() {
    let mut net = Net::new();
    let token = net.token("app", &format!("{WEB} node \"n0\" {{ policy = \"read\" }}"));
    let web = json!({"Name": "web", "Check": {"CheckID": "alias", "AliasNode": "n0"}});
    net.ok(CLIENT, &token, SERVICE, &web);
    assert!(alias(&mut net, CLIENT).starts_with("passing"));
    net.ok(CLIENT, ROOT, SERVICE, &json!({"Name": "web"}));
    net.set_rules("app", "");
    net.pass(10);
    let row = net.agent(PRIMARY).view().store.checks().get("n1", "alias").unwrap();
    assert_eq!(row.check.status, "critical");
}

#[test]
fn an_alias_on_its_own_node_copies_no_output_that_its_token_may_not_read() {
    let mut net = Net::new();
    let token = net.token("app", WEB);
    let web = json!({"Name": "web", "Check": {"CheckID": "alias", "AliasService": "db"}});
    net.ok(CLIENT, &token, SERVICE, &web);
    net.ok(CLIENT, ROOT, SERVICE, &json!({"Name": "db", "Check": {"TTL": "1h"}}));
    net.ok(CLIENT, ROOT, "agent/check/warn/service:db?note=secret", &json!(null));
    assert_eq!(
        alias(&mut net, CLIENT),
        "warning: An aliased check is failing. ACLs hide its output."
    );
    net.ok(CLIENT, &token, SERVICE, &web);
    net.set_rules("app", &format!("{WEB} service \"db\" {{ policy = \"read\" }}"));
    assert!(alias(&mut net, CLIENT).ends_with("secret"));
    net.ok(CLIENT, ROOT, CHECK, &json!({"Name": "disk", "TTL": "1h"}));
    assert!(alias(&mut net, CLIENT).ends_with("ACLs hide its output."));
}

#[test]
fn a_check_without_a_token_does_not_get_that_of_its_service() {
    let mut net = Net::new();
    // The rule names the instance, whose service has another name.
    net.token(
        "app",
        &format!(
            "{WEB} node \"db\" {{ policy = \"read\" }} service \"id\" {{ policy = \"read\" }}"
        ),
    );
    net.ok(
        PRIMARY,
        ROOT,
        &format!("acl/token/{}", crate::acl::ANONYMOUS),
        &json!({"Policies": [{"Name": "app"}]}),
    );
    net.ok(
        PRIMARY,
        ROOT,
        "catalog/register",
        &json!({"Node": "db", "Address": "a", "Service": {"ID": "id", "Service": "db"}}),
    );
    net.ok(CLIENT, ROOT, SERVICE, &json!({"Name": "web"}));
    net.ok(
        CLIENT,
        "",
        CHECK,
        &json!({"Name": "alias", "ServiceID": "web", "AliasNode": "db", "AliasService": "id"}),
    );
    assert!(alias(&mut net, CLIENT).starts_with("critical: Service id could not be found"));
}

/// The types of the records that answer a question with the token of the query `q`.
fn resolve(net: &mut Net, token: &str, name: &str) -> Option<Vec<RecordType>> {
    let mut message = Message::new(1, MessageType::Query, OpCode::Query);
    message.add_query(Query::query(Name::from_ascii(name).unwrap(), RecordType::A));
    let settings = dns::Settings {
        domain: "consul".into(),
        alt_domain: String::new(),
        datacenter: "dc1".into(),
        node_ttl: 0,
        service_ttl: [].into(),
        soa: [0; 4],
        only_passing: false,
        enable_truncate: false,
        disable_compression: false,
        udp_answer_limit: 3,
        a_record_limit: 0,
        node_meta_txt: false,
        recurses: false,
    };
    let mut question = DnsQuestion::new(message.to_vec().unwrap().into(), settings, "n1");
    question.prepared = Some("q".into());
    let RpcResponse::Dns(answer) =
        net.submit(CLIENT, token, RpcRequest::Dns(question)).unwrap().render()
    else {
        return None;
    };
    Some(Message::from_vec(&answer?).unwrap().answers.iter().map(|it| it.record_type()).collect())
}

#[test]
fn the_token_of_a_query_answers_for_no_other_name() {
    let mut net = Net::new();
    net.ok(
        PRIMARY,
        ROOT,
        "query",
        &json!({"Name": "q", "Token": ROOT, "Service": {"Service": "web"}}),
    );
    net.ok(CLIENT, ROOT, SERVICE, &json!({"Name": "web", "Address": "n0.node.consul"}));
    net.pass(1);
    assert_eq!(resolve(&mut net, "", "n0.node.consul."), None);
    assert_eq!(resolve(&mut net, "", "q.query.consul.").unwrap(), [RecordType::CNAME]);
    assert_eq!(
        resolve(&mut net, ROOT, "q.query.consul.").unwrap(),
        [RecordType::CNAME, RecordType::A]
    );
}

#[test]
fn another_datacenter_judges_a_restore_without_its_archive() {
    let (mut net, restore) = (Net::new(), Restore::new(uuid::Uuid::max()).in_datacenter("dc2"));
    assert!(matches!(
        outcome(net.submit(CLIENT, "", restore.probe())),
        Err(ClusterError::Denied(_))
    ));
    outcome(net.submit(CLIENT, ROOT, restore.probe())).unwrap();
}
