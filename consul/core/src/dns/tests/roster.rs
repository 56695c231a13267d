use serde_json::json;

use super::*;
use crate::store::delta::tests::caller;

#[test]
fn a_roster_gives_the_records_of_a_scan_after_every_change() {
    let (mut server, mut rng, mut records) = (Server::new(), Rng::from_seed([1; 32]), 0);
    let limited =
        caller(r#"service "web" { policy = "read" } node_prefix "n1" { policy = "read" }"#);
    for _ in 0..150 {
        let node = format!("n{}", rng.below(14));
        let mut pick = |words: &[&'static str]| words[rng.index(words.len())];
        let id = pick(&["a", "b"]);
        let body = json!({
            "Node": node, "Address": pick(&["10.0.0.1", "10.0.0.2", "10.0.0.3", "2001:db8::1"]),
            "Service": {"ID": id, "Service": pick(&["web", "web", "db"]), "Tags": [pick(&["v1", "v2", "udp"])]},
            "Check": {"Name": "c", "ServiceID": pick(&["", id]), "Status": pick(&["passing", "warning", "critical"])},
        });
        server.catalog.caller = Authorizer::default();
        match rng.below(5) {
            0 => _ = server.catalog.ok("PUT", "/v1/catalog/deregister", &json!({"Node": node})),
            _ => server.catalog.register(&body),
        }
        server.settings.only_passing = rng.below(2) == 0;
        if rng.below(2) == 0 {
            server.catalog.caller = limited.clone();
        }
        for name in ["web.service.consul", "v1.web.service.consul", "_web._udp.service.consul"] {
            for kind in [A, AAAA, SRV] {
                let (request, mut other) = (question(name, kind), None);
                let [scanned, drawn] = [(); 2].map(|()| {
                    std::mem::swap(&mut server.memo, &mut other);
                    let mut answer = server.send(&request, TCP);
                    answer.answers.sort();
                    answer.additionals.sort();
                    answer
                });
                assert_eq!(scanned, drawn);
                records += drawn.answers.len();
            }
        }
    }
    assert!(records > 1_000, "{records}");
}

#[test]
fn a_value_is_drawn_first_as_often_as_it_occurs_and_never_twice() {
    let (mut rng, mut first) = (Rng::from_seed([2; 32]), [0_u32; 4]);
    for _ in 0..8_000 {
        let mut drawn = crate::dns::roster::draw(&[0, 1, 1, 1, 1, 2, 3, 3], 5, &mut rng);
        first[drawn[0]] += 1;
        drawn.sort_unstable();
        assert_eq!(drawn, [0, 1, 2, 3]);
    }
    assert_eq!(first.map(|count| (count + 125) / 250), [4, 16, 4, 8]);
}

#[test]
fn an_answer_does_not_depend_on_what_the_memo_holds() {
    let (mut warm, mut cold) = (Server::new(), Server::new());
    for number in 0..30 {
        cold.memo = Some(Memo::default());
        let [one, other] = [&mut warm, &mut cold].map(|server| {
            server.catalog.node(
                &format!("n{}", number * 7 % 20),
                &format!("10.0.0.{number}"),
                "web",
            );
            [A, SRV].map(|kind| server.ask("web.service.consul", kind).answers)
        });
        assert_eq!(one, other);
    }
}
