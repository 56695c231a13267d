//! Single answers: their records, codes and sizes.

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::RecordType;
use hickory_proto::rr::rdata::opt::{ClientSubnet, EdnsOption};
use serde_json::json;
use uwasa_testkit::campaign;

use super::{A, AAAA, SRV, Server, TCP, UDP, data, has_soa, question, with_edns};

#[test]
fn nodata_carries_the_soa() {
    let mut server = Server::new();
    server.catalog.node("n", "10.0.0.1", "web");
    for (name, kind) in [
        ("n.node.consul", AAAA),
        ("n.node.consul", SRV),
        ("n.node.consul", RecordType::TXT),
        ("web.service.consul", RecordType::MX),
        ("zz.addr.consul", A),
    ] {
        let answer = server.ask(name, kind);
        let found = (answer.response_code, answer.answers.len(), has_soa(&answer));
        assert_eq!(found, (ResponseCode::NoError, 0, true), "{name} {kind}");
    }
}

#[test]
fn a_later_edns_version_gets_badvers_in_every_zone() {
    let mut server = Server::new();
    for name in ["n.node.consul", "www.test"] {
        let request = with_edns(question(name, A), |edns| _ = edns.set_version(1));
        assert!(!crate::dns::needs_store(&request, &server.settings));
        let answer = server.send(&request, UDP);
        assert_eq!((u16::from(answer.response_code), answer.version()), (16, 0));
    }
}

#[test]
fn two_questions_in_one_message_get_formerr() {
    let mut request = question("n.node.consul", A);
    request.add_query(request.queries[0].clone());
    assert_eq!(Server::new().send(&request, UDP).response_code, ResponseCode::FormErr);
}

#[test]
fn ten_thousand_instances_of_one_node_fill_the_largest_datagram_and_stream() {
    let mut server = Server::new();
    // A record takes at least 16 bytes, so 4,200 of them overflow the largest message too.
    for at in 0..campaign::size(4_200, 10_000) {
        let (id, address) = (format!("web{at}"), format!("10.1.{}.{}", at / 256, at % 256));
        server.catalog.register(&json!({
            "Node": "n", "Address": "10.0.0.1", "Service": {"ID": id, "Service": "web", "Address": address},
            "Check": {"Name": id, "ServiceID": id, "Status": "passing"},
        }));
    }
    for kind in [A, SRV] {
        let request = with_edns(question("web.service.consul", kind), |edns| {
            _ = edns.set_max_payload(u16::MAX)
        });
        for (context, bytes_max) in [(UDP, 65_507), (TCP, 65_535)] {
            let bytes = server.bytes(&request, context).unwrap();
            assert!((bytes_max - 200..=bytes_max).contains(&bytes.len()), "{}", bytes.len());
            let answer = Message::from_vec(&bytes).unwrap();
            assert!(answer.edns.is_some() && !answer.truncation);
            assert_eq!(
                answer.additionals.len(),
                if kind == SRV { answer.answers.len() } else { 0 }
            );
        }
    }
}

/// The answer for `web` with this EDNS size.
fn large_answer(server: &mut Server, kind: RecordType, size: u16) -> Message {
    let request =
        with_edns(question("web.service.consul", kind), |it| _ = it.set_max_payload(size));
    server.send(&request, UDP)
}

/// The counts are those of Consul 1.8.7 for the same rows.
#[test]
fn names_are_compressed_beyond_the_first_120_and_neither_metadata_nor_ipv6_displaces_an_instance() {
    let mut server = Server::new();
    for at in 0..300 {
        let address = format!("10.1.{}.{}", at / 256, at % 256);
        server.catalog.register(&json!({
            "Node": format!("node-{at:04}"), "Address": address, "TaggedAddresses": {"lan_ipv6": format!("fd00::{at}")},
            "NodeMeta": {"rack": "r1", "zone": "z1"}, "Service": {"Service": "web"},
        }));
    }
    assert_eq!(large_answer(&mut server, A, 8192).answers.len(), 300);
    let answer = large_answer(&mut server, SRV, 8192);
    assert_eq!((answer.answers.len(), answer.additionals.len()), (133, 133));
    assert_eq!(large_answer(&mut server, SRV, 65_000).additionals.len(), 4 * 300);
    assert_eq!(server.ask("web.service.consul", SRV).answers.len(), 3);
}

#[test]
fn equal_instances_share_an_srv_record_only_on_one_node() {
    let mut server = Server::new();
    for at in 0..20 {
        let service = json!({"ID": at.to_string(), "Service": "web", "Port": 1 + at / 7});
        let meta = json!({"rack": "r1"});
        server.catalog.register(
            &json!({"Node": "n", "Address": "10.0.0.1", "NodeMeta": meta, "Service": service}),
        );
    }
    let answer = large_answer(&mut server, SRV, 1232);
    assert_eq!(answer.answers.len(), 3);
    assert_eq!(data(&answer.additionals), ["10.0.0.1", "rack=r1"]);
    for _ in 0..8 {
        assert_eq!(server.ask("web.service.consul", SRV).answers.len(), 3);
    }
    for node in ["a", "b"] {
        let service = json!({"Service": "db", "Address": "10.0.0.9"});
        server.catalog.register(&json!({"Node": node, "Address": "10.0.0.2", "Service": service}));
    }
    let answer = server.ask("db.service.consul", SRV);
    assert_eq!((answer.answers.len(), answer.additionals.len()), (2, 1));
}

#[test]
fn large_metadata_is_dropped_before_addresses_and_a_cut_txt_set_says_so() {
    let mut server = Server::new();
    let meta = json!({"a": "x".repeat(300), "b": "y".repeat(300)});
    server.catalog.register(
        &json!({"Node": "n", "Address": "10.0.0.1", "NodeMeta": meta, "Service": {"Service": "web"}}),
    );
    assert_eq!(data(&server.ask("web.service.consul", SRV).additionals), ["10.0.0.1"]);
    let answer = server.ask("n.node.consul", A);
    assert_eq!((answer.answers.len(), answer.truncation), (1, false));
    assert!(server.ask("n.node.consul", RecordType::TXT).truncation);
}

#[test]
fn udp_stands_for_every_tag_unless_it_is_one() {
    let mut server = Server::new();
    server.catalog.node("a", "10.0.0.1", "web");
    for name in ["_web._udp.service.consul", "_WEB._UDP.consul", "_web._udp.dc1.consul"] {
        assert_eq!(server.ask(name, SRV).answers.len(), 1, "{name}");
    }
    let service = json!({"Service": "web", "Tags": ["udp"]});
    server.catalog.register(&json!({"Node": "b", "Address": "10.0.0.2", "Service": service}));
    assert_eq!(data(&server.ask("_web._udp.service.consul", A).answers), ["10.0.0.2"]);
}

#[test]
fn names_ttl_patterns_and_templates_match_in_any_case() {
    let mut server = Server::new();
    server.catalog.node("n", "10.0.0.1", "Web");
    server.settings.alt_domain = "Alt.Consul".into();
    server.settings.service_ttl = [("WE*".into(), 7), ("*".into(), 9)].into();
    let template = json!({"Type": "name_prefix_match", "Regexp": "^geo-([a-z]+)$"});
    let service = json!({"Service": "${match(1)}"});
    server.catalog.prepare(&json!({"Name": "Geo-", "Template": template, "Service": service}));
    for name in ["wEb.SERVICE.Dc1.CONSUL", "web.service.alt.consul", "gEO-WeB.Query.consul"] {
        let answer = server.ask(name, A);
        let [record] = &answer.answers[..] else { panic!("{answer}") };
        assert_eq!((record.name.to_string(), record.ttl), (format!("{name}."), 7));
    }
}

#[test]
fn tagged_lan_addresses_answer_for_their_family() {
    let mut server = Server::new();
    server.catalog.register(&json!({
        "Node": "n", "Address": "10.0.0.1", "TaggedAddresses": {"lan_ipv6": "fd00::1"}, "Service": {"Service": "web"},
    }));
    let tagged = json!({"lan_ipv4": {"Address": "10.0.0.2"}});
    let service = json!({"Service": "own", "Address": "fd00::2", "TaggedAddresses": tagged});
    server.catalog.register(&json!({"Node": "n", "SkipNodeUpdate": true, "Service": service}));
    for (name, v4, v6) in [
        ("n.node.consul", "10.0.0.1", "fd00::1"),
        ("web.service.consul", "10.0.0.1", "fd00::1"),
        ("own.service.consul", "10.0.0.2", "fd00::2"),
    ] {
        assert_eq!(data(&server.ask(name, A).answers), [v4], "{name}");
        assert_eq!(data(&server.ask(name, AAAA).answers), [v6], "{name}");
    }
    assert_eq!(data(&server.ask("web.service.consul", SRV).additionals), ["10.0.0.1", "fd00::1"]);
    let answer = server.ask("2.0.0.10.in-addr.arpa", RecordType::PTR);
    assert_eq!(data(&answer.answers), ["own.service.dc1.consul."]);
}

#[test]
fn near_puts_the_instance_of_the_agent_the_client_or_its_subnet_first() {
    let mut server = Server::new();
    for (at, node) in ["a", "agent", "b", "c", "d", "e"].into_iter().enumerate() {
        server.catalog.node(node, &format!("10.0.0.{at}"), "web");
    }
    for (name, near) in [("agent", "_agent"), ("ip", "_ip")] {
        server.catalog.prepare(&json!({"Name": name, "Service": {"Service": "web", "Near": near}}));
    }
    let subnet = EdnsOption::Subnet(ClientSubnet::new([10, 0, 0, 3].into(), 32, 0));
    let proxied =
        with_edns(question("ip.query.consul", A), |edns| edns.options_mut().insert(subnet));
    for _ in 0..8 {
        assert_eq!(data(&server.ask("agent.query.consul", A).answers)[0], "10.0.0.1");
        assert_eq!(data(&server.ask("ip.query.consul", A).answers)[0], "10.0.0.2");
        assert_eq!(data(&server.send(&proxied, UDP).answers)[0], "10.0.0.3");
    }
}

#[test]
fn names_of_later_versions_are_understood() {
    let mut server = Server::new();
    let ports = serde_json::json!([{"Name": "http", "Port": 80, "Default": true}, {"Name": "admin", "Port": 81}]);
    server.catalog.register(&serde_json::json!({"Node": "n", "Address": "10.0.0.1", "Service": {"Service": "web", "Ports": ports}}));
    server.catalog.prepare(&serde_json::json!({"Name": "best", "Service": {"Service": "web"}}));
    for (name, port) in [
        ("web.service.dc1.dc.consul", Some(80)),
        ("_best._tcp.query.consul", Some(80)),
        ("web.service.Admin.port.consul", Some(81)),
        ("web.service.admin.port.dc1.dc.consul", Some(81)),
        ("web.service.other.port.consul", None),
    ] {
        let answer = server.ask(name, SRV).answers.first().map(|record| record.data.to_string());
        assert_eq!(answer, port.map(|port| format!("1 1 {port} n.node.dc1.consul.")), "{name}");
    }
}

#[test]
fn the_parents_of_lookups_exist_and_have_no_records() {
    use hickory_proto::op::ResponseCode::{NXDomain, NoError};
    let mut server = Server::new();
    let parents = "service node query addr dc1 service.dc1 dc dc1.dc node.dc1.dc _tcp _v1.service _tcp.query.dc1 port \
                   http.port service.http.port _v1.service.http.port.dc1";
    let others = "web.service node.service service.service _web._tcp n.node.dc1 web.service.http.port connect web.web \
                  dc2 service.dc2 service.dc2.dc";
    for (names, code) in [(parents, NoError), (others, NXDomain)] {
        for name in names
            .split(' ')
            .map(|it| format!("{it}.consul"))
            .chain((code == NoError).then(|| "consul".into()))
        {
            let answer = server.ask(&name, A);
            assert_eq!(
                (answer.response_code, answer.answers.len(), has_soa(&answer)),
                (code, 0, true),
                "{name}"
            );
        }
    }
    for name in ["dc2.consul", "query.dc2.consul", "dc2.dc.consul", "node.dc2.dc.consul"] {
        let route =
            crate::dns::Route::of(&question(name, A).to_vec().unwrap(), &server.settings).unwrap();
        assert_eq!((&*route.datacenter, route.prepared), ("dc2", None), "{name}");
    }
}
