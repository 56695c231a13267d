//! CNAME chains inside the zone.

use std::collections::BTreeSet;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use serde_json::json;

use super::{A, AAAA, SRV, Server, TCP, assert_is_chain, data, has_soa, question};

#[test]
fn loops_through_services_nodes_and_queries_end_in_servfail() {
    let mut server = Server::new();
    server.catalog.node("n", "q.query.dc1.consul", "round");
    server.catalog.prepare(&json!({"Name": "q", "Service": {"Service": "back"}}));
    server.catalog.instance("back", "n.node.consul.");
    for at in 0..1_000 {
        server
            .catalog
            .instance(&format!("s{at}"), &format!("s{}.service.consul", (at + 1) % 1_000));
    }
    for name in ["round.service", "q.query", "s0.service"] {
        let name = format!("{name}.consul");
        for kind in [A, AAAA, RecordType::ANY, RecordType::TXT] {
            let answer = server.send(&question(&name, kind), TCP);
            assert_eq!(answer.response_code, ResponseCode::ServFail, "{name} {kind}");
            assert_is_chain(&answer);
        }
        let answer = server.ask(&name, SRV);
        assert_eq!((answer.answers.len(), answer.additionals.len()), (1, 0), "{name}");
    }
}

#[test]
fn a_loop_with_fan_out_is_searched_once_and_its_way_out_is_found() {
    let mut server = Server::new();
    for (from, to) in (0..30).flat_map(|from| (0..30).map(move |to| (from, to))) {
        if from != to {
            server.catalog.instance(&format!("s{from}"), &format!("s{to}.service.consul"));
        }
    }
    assert_eq!(server.ask("s0.service.consul", A).response_code, ResponseCode::ServFail);
    assert!(!server.ask("s0.service.consul", SRV).answers.is_empty());
    server.catalog.instance("s29", "missing.service.consul");
    server.catalog.instance("s29", "host.node.consul");
    for _ in 0..10 {
        let answer = server.send(&question("s0.service.consul", A), TCP);
        assert_is_chain(&answer);
        assert_eq!(data(&answer.answers).last().unwrap(), "10.255.0.1");
    }
}

#[test]
fn a_template_that_answers_every_name_with_further_names_is_cut_short() {
    let mut server = Server::new();
    let template = json!({"Type": "name_prefix_match"});
    server.catalog.prepare(&json!({"Template": template, "Service": {"Service": "web"}}));
    // The nodes have these names, because an instance with the name that is asked would be at its node.
    for at in 0..2_000 {
        server.catalog.node(&format!("n{at}"), &format!("q{at}.query.consul"), "web");
    }
    let answer = server.send(&question("web.service.consul", A), TCP);
    assert_eq!(answer.response_code, ResponseCode::ServFail);
    assert!(answer.answers.len() < 20, "each step examines 2,000 instances");
    assert!(server.send(&question("web.service.consul", SRV), TCP).answers.len() > 500);
}

#[test]
fn a_name_has_one_cname_and_none_beside_an_address() {
    let mut server = Server::new();
    server.catalog.instance("db", "one.test");
    server.catalog.instance("db", "two.test");
    for kind in [A, RecordType::CNAME] {
        let mut ask = |_| data(&server.ask("db.service.consul", kind).answers);
        let seen: BTreeSet<_> = (0..20).map(&mut ask).collect();
        assert_eq!(seen.into_iter().collect::<Vec<_>>(), [["one.test."], ["two.test."]]);
    }
    server.catalog.instance("db", "10.0.0.1");
    assert_eq!(data(&server.ask("db.service.consul", A).answers), ["10.0.0.1"]);
    for kind in [AAAA, RecordType::CNAME] {
        let answer = server.ask("db.service.consul", kind);
        assert!(answer.answers.is_empty() && has_soa(&answer), "{answer}");
    }
    server.catalog.register(&json!({"Node": "n", "Address": "one.test", "NodeMeta": {"k": "v"}}));
    for kind in [A, RecordType::ANY] {
        assert_eq!(server.ask("n.node.consul", kind).all_sections().count(), 1);
    }
}

#[test]
fn limits_cut_addresses_and_never_the_chain() {
    let mut server = Server::new();
    for at in 0..40 {
        server.catalog.instance(&format!("s{at}"), &format!("s{}.service.consul", at + 1));
        server.catalog.instance("s40", &format!("10.0.0.{at}"));
    }
    let answer = server.ask("s30.service.consul", A);
    assert_is_chain(&answer);
    assert_eq!((answer.answers.len(), answer.truncation), (10 + 3, false));
    let answer = server.ask("s0.service.consul", A);
    assert_eq!((answer.answers.len(), answer.truncation), (0, true), "it needs TCP");
    server.settings.a_record_limit = 1;
    assert_eq!(server.send(&question("s0.service.consul", A), TCP).answers.len(), 40 + 1);
}

#[test]
fn the_last_name_of_a_chain_decides_a_negative_answer() {
    let mut server = Server::new();
    server.catalog.instance("gone", "none.node.consul");
    server.catalog.instance("four", "0a000001.addr.consul");
    for (name, code) in [("gone", ResponseCode::NXDomain), ("four", ResponseCode::NoError)] {
        let answer = server.ask(&format!("{name}.service.consul"), AAAA);
        assert_eq!((answer.response_code, answer.answers.len(), has_soa(&answer)), (code, 1, true));
    }
}

#[test]
fn an_instance_whose_address_is_the_asked_name_is_at_its_node() {
    // One instance is looked at directly, and four have a roster.
    for count in [1, 4] {
        let mut server = Server::new();
        let nodes = Vec::from_iter((1..=count).map(|at| format!("10.0.0.{at}")));
        for (at, address) in nodes.iter().enumerate() {
            let service =
                json!({"Service": "edge", "Address": "EDGE.service.consul.", "Tags": ["v1"]});
            let node = json!({"Node": format!("n{at}"), "Address": address, "Service": service});
            server.catalog.register(&node);
        }
        server.catalog.instance("via", "edge.service.consul");
        for (name, aliases) in [
            ("edge.service", 0),
            ("v1.edge.service", 1),
            ("edge.service.dc1", 1),
            ("via.service", 1),
        ] {
            let answer = server.send(&question(&format!("{name}.consul"), A), TCP);
            assert_is_chain(&answer);
            let addresses = BTreeSet::from_iter(data(&answer.answers[aliases..]));
            assert_eq!(Vec::from_iter(addresses), nodes, "{name}");
        }
        let answer = server.send(&question("edge.service.consul", SRV), TCP);
        assert!(data(&answer.answers).iter().all(|it| it.ends_with(".node.dc1.consul.")));
        assert_eq!(Vec::from_iter(BTreeSet::from_iter(data(&answer.additionals))), nodes);

        server.catalog.instance("edge", "10.9.9.9");
        let answer = server.send(&question("edge.service.consul", A), TCP);
        assert_eq!(answer.answers.len(), count + 1, "an IP address does not hide them");
    }
}

#[test]
fn an_instance_may_have_the_name_of_its_prepared_query_as_its_address() {
    let mut server = Server::new();
    server.catalog.prepare(&json!({"Name": "q", "Service": {"Service": "db"}}));
    server.catalog.instance("db", "q.query.consul");
    assert_eq!(data(&server.ask("q.query.consul", A).answers), ["10.255.0.1"]);
    let answer = server.ask("db.service.consul", A);
    assert_eq!(data(&answer.answers), ["q.query.consul.", "10.255.0.1"]);
}
