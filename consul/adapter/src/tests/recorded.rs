//! The adapter makes the calls that Consul's client made, and responds as it did.

use hickory_proto::op::Message;
use serde_json::json;
use uwasa_consul_core::acl::{Authorizer, Resource};
use uwasa_consul_core::api::{Cursor, DeltaCall, Operation, Query};
use uwasa_consul_core::dns::subject;
use uwasa_consul_core::entry::{Change, Check, Node, Registration};
use uwasa_consul_core::http::Response;
use uwasa_consul_core::rpc::{DnsQuestion, ResolveCall};
use uwasa_consul_core::store::{Snapshot, Subject};

use super::*;
use crate::gossip::Event;

/// The value without unset fields, and without those that have these names.
fn set(value: &Json, ignored: &[&str]) -> Json {
    let unset = [json!(null), json!(""), json!(0), json!(false), json!([]), json!({})];
    match value {
        Json::Array(items) => items.iter().map(|it| set(it, ignored)).collect(),
        Json::Object(fields) => {
            let fields = fields.iter().map(|(name, it)| (&**name, set(it, ignored)));
            fields.filter(|(name, it)| !unset.contains(it) && !ignored.contains(name)).collect()
        }
        scalar => scalar.clone(),
    }
}

/// The arguments on which a server acts.
fn effective(method: &str, mut arguments: Json) -> Json {
    if set(&arguments["Source"], &[])["Node"].is_null() {
        arguments["Source"].take();
    }
    if arguments["TagFilter"] != true {
        arguments["ServiceTags"].take();
    }
    let unused = match method {
        "Session.Get" | "Session.Renew" => "Session",
        "PreparedQuery.Explain" => "Agent",
        "ACL.BootstrapTokens" => "Token",
        // The server derives it from the definition.
        "Catalog.Register" => "Type",
        _ => "",
    };
    set(&arguments, &["Ip", "MaxAge", "ServiceTag", unused])
}

/// A server ignores an argument whose name is wrong, so they are compared.
fn replaying(case: &'static Json) -> Adapter {
    scripted(move |method, arguments| {
        let call = call_of(case, method).unwrap_or_else(|| panic!("{}: {method}", case["request"]));
        assert_eq!(
            effective(method, arguments),
            effective(method, call["arguments"].clone()),
            "{}",
            case["request"]
        );
        result(call)
    })
}

#[test]
fn http_requests_make_the_same_calls_and_get_the_same_responses() {
    let mut count = 0;
    for case in &*CASES {
        let (adapter, line) = (replaying(case), text(&case["request"]));
        let Some(request) = request(&adapter, line, text(&case["body"])) else { continue };
        let reply = answer(&adapter, request, text(&case["token"])).into_reply().unwrap();
        if let Some((index, _)) = reply.read.filter(|_| case["index"] != 0) {
            assert_eq!(case["index"], index, "{line}");
        }
        let Response { status, body, .. } = reply.into();
        let found =
            serde_json::from_slice(&body).unwrap_or_else(|_| json!(String::from_utf8_lossy(&body)));
        let wanted =
            case["response"].to_string().replace("rpc error making call: ", "").parse().unwrap();
        // Consul 1.8.7 rounds this time, omits the indexes that `cas` needs, and shows the interval of a check only in its definition.
        let ignored: &[_] = if line.contains("autopilot") {
            &["StableSince", "CreateIndex", "ModifyIndex"]
        } else {
            &["Interval"]
        };
        let [found, wanted] = [found, wanted].map(|it| set(&it, ignored));
        assert_eq!((&json!(status), found), (&case["status"], wanted), "{line}");
        count += 1;
    }
    assert_eq!(count, CASES.len() - 10, "all but DNS, the event and the lookup");
}

#[test]
fn dns_questions_get_the_same_records() {
    let records = |bytes: Bytes| {
        let message = Message::from_vec(&bytes).unwrap();
        (
            message.metadata.response_code,
            Vec::from_iter(message.answers.iter().map(|it| (it.ttl, it.data.clone()))),
        )
    };
    let mut zone = subject::zone(["consul", "", "dc1"].map(String::from));
    zone.udp_answer_limit = 3;
    for case in CASES.iter().filter(|it| text(&it["request"]).starts_with("DNS")) {
        let question = RpcRequest::Dns(DnsQuestion::new(unhex(&case["body"]), zone.clone(), "c"));
        let RpcResponse::Dns(Some(found)) =
            answer(&replaying(case), question, text(&case["token"]))
        else {
            panic!("{}", case["request"])
        };
        assert_eq!(records(found), records(unhex(&case["response"])), "{}", case["request"]);
    }
}

fn rights_of_app() -> Authorizer {
    let case = case("RESOLVE app");
    let found = answer(
        &replaying(case),
        RpcRequest::Resolve(ResolveCall::for_agent()),
        text(&case["token"]),
    );
    let RpcResponse::Identity(Some(identity)) = found else { panic!("{found:?}") };
    (*identity).into()
}

#[test]
fn a_token_has_the_rules_of_its_roles_and_identities() {
    let rights = [
        Resource::Agent.read("c"),
        Resource::Agent.write("c"),
        Resource::Service.write("web"),
        Resource::Service.write("db"),
    ];
    assert_eq!(rights.map(|it| rights_of_app().allows(it)), [true, false, true, false]);
}

#[test]
fn a_view_blocks_only_on_an_index_of_consul_and_checks_its_rules() {
    for (source, rules, fits) in
        [(0, rights_of_app().rules_id(), true), (7, uuid::Uuid::nil(), false)]
    {
        let adapter = scripted(move |method, arguments| {
            let rows = call_of(case("GET health/service/db"), method);
            assert_eq!(arguments["MinQueryIndex"] == 5, rows.is_some() && source == 0);
            result(rows.or(call_of(case("RESOLVE app"), method)).unwrap())
        });
        let Some(RpcRequest::Api(mut request)) = request(&adapter, "GET kv/a?index=5", "") else {
            panic!()
        };
        let Operation::Read(read) = &mut request.operation else { panic!() };
        let (subject, since) = (Subject::Service("db".into()), Some(Cursor(source, 5)));
        read.query = Query::Delta(Box::new(DeltaCall {
            subject,
            since,
            rules,
            tokens: Vec::new(),
            is_followed: true,
            is_admitted: true,
            extract: None,
        }));
        let reply = format!("{:?}", answer(&adapter, RpcRequest::Api(request), "app"));
        assert!(reply.contains("192.0.2.2") && reply.contains("misfits: []") == fits, "{reply}");
    }
}

#[test]
fn anti_entropy_reads_its_node_and_leaves_serf_health_to_the_leader() {
    let adapter = scripted(|method, arguments| {
        if method == "Catalog.Register" {
            let wanted = json!({"Node": "c", "ID": "id", "Address": "127.0.0.2", "Datacenter": "dc1", "Checks": [{"Node": "c", "CheckID": "own"}]});
            assert_eq!(set(&arguments, &[]), wanted);
        }
        result(CASES.iter().find_map(|it| call_of(it, method)).unwrap())
    });
    let RpcResponse::Nodes(rows) = answer(&adapter, RpcRequest::Nodes(vec!["db1".into()]), "")
    else {
        panic!()
    };
    let store = Snapshot::decode(&rows).unwrap().store(1);
    assert_eq!(store.services().get("db1", "db1").unwrap().service.port, 5432);
    assert_eq!(store.checks().get("db1", "tcp").unwrap().check.service_id, "db1");
    let checks = ["serfHealth", "own"].map(|id| Check { id: id.into(), ..Check::default() }).into();
    let change = Change::Register(Registration {
        node: Node { name: "c".into(), ..Node::default() },
        checks,
        ..Registration::default()
    });
    assert!(matches!(answer(&adapter, RpcRequest::Apply(change), ""), RpcResponse::Done(Ok(()))));
}

#[test]
fn events_are_read_and_written_in_consuls_format() {
    let (case, decode) = (case("EVENT deploy"), |mut bytes: &[u8]| {
        to_json(&crate::wire::decode(&mut bytes).unwrap())
    });
    let event = Event {
        id: text(&case["response"]["ID"]).into(),
        payload: b"v1".into(),
        filters: ["N", "S", "T"].map(String::from),
    };
    assert_eq!(decode(&event.encode("deploy")), decode(&unhex(&case["body"])));
    assert_eq!(Event::decode(&unhex(&case["body"])), Some(event));
}

#[test]
fn the_trial_names_the_reads_that_another_version_has_changed() {
    let adapter = scripted(|method, _| match method {
        "KVS.ListKeys" => Err(Error::of_server("rpc: can't find method KVS.ListKeys")),
        "Catalog.ListNodes" => Ok(Bytes::from_static(b"\x81\xa5Hosts\x90")),
        _ => result(CASES.iter().find_map(|it| call_of(it, method)).unwrap()),
    });
    let reads = trial::try_reads(&adapter, "s", "").now_or_never().unwrap();
    let failed = Vec::from_iter(reads.iter().filter(|it| it.1.is_some()).map(|it| &*it.0));
    assert_eq!(
        (reads.len(), failed),
        (17, vec!["/v1/catalog/nodes", "/v1/kv/migrate-check/?keys"])
    );
}
