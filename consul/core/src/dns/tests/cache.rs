//! Cached answers equal computed ones, but for their random choice of addresses.

use serde_json::json;

use super::*;
use crate::dns::AnswerCache;

/// Asks as the UDP listener does. Returns the answer, and whether it came from the cache.
fn ask(server: &mut Server, cache: &mut AnswerCache, request: &Message) -> (Message, bool) {
    let (store, query) = (&server.catalog.store, request.to_vec().unwrap());
    if let Some(answer) = cache.get(store, &query, &mut server.rng) {
        return (Message::from_vec(&answer).unwrap(), true);
    }
    let outcome = answer_as(
        (store, Authorizer::open()),
        &server.settings,
        request,
        UDP,
        Source::default(),
        &mut server.rng,
    );
    let Some(Outcome::Answer(reply)) = outcome else { panic!("it is forwarded") };
    let answer = cache.encode(store, (&query, request), reply, &server.settings, UDP);
    (Message::from_vec(&answer).unwrap(), false)
}

fn sorted(mut answer: Message) -> Message {
    answer.answers.sort();
    answer
}

#[test]
fn a_hit_equals_the_computed_answer() {
    for disable_compression in [false, true] {
        let (mut server, mut cache) = (Server::new(), AnswerCache::default());
        server.settings.disable_compression = disable_compression;
        for address in ["10.0.0.1", "10.0.0.2", "2001:db8::1", "2001:db8::2", "host.example"] {
            server.catalog.instance("web", address);
        }
        server.catalog.node("twin", "10.0.0.1", "web");
        for (kind, has_edns) in [(A, false), (A, true), (AAAA, false), (AAAA, true)] {
            for round in 0..20 {
                let mut request = question("Web.service.consul", kind);
                request.metadata.id = round;
                let request = if has_edns {
                    with_edns(request, |edns| _ = edns.set_max_payload(1_232))
                } else {
                    request
                };
                let (answer, is_hit) = ask(&mut server, &mut cache, &request);
                assert_eq!(is_hit, round > 0);
                assert_eq!(sorted(answer), sorted(server.send(&request, UDP)));
            }
        }
    }
}

#[test]
fn hits_spread_evenly_over_all_instances() {
    let (mut server, mut cache) = (Server::new(), AnswerCache::default());
    (0..20).for_each(|number| server.catalog.instance("web", &format!("10.0.0.{number}")));
    let mut first = BTreeMap::new();
    for _ in 0..4_000 {
        let mut addresses =
            data(&ask(&mut server, &mut cache, &question("web.service.consul", A)).0.answers);
        *first.entry(addresses[0].clone()).or_insert(0) += 1;
        addresses.sort();
        addresses.dedup();
        assert_eq!(addresses.len(), 3);
    }
    assert!(
        first.len() == 20 && first.values().all(|count| (140..260).contains(count)),
        "{first:?}"
    );
}

#[test]
fn every_change_of_the_catalog_shows_in_the_next_answer() {
    let (mut server, mut cache) = (Server::new(), AnswerCache::default());
    server.catalog.node("a", "10.0.0.1", "web");
    server.catalog.node("b", "10.0.0.2", "web");
    let check = |status| json!({"Node": "b", "SkipNodeUpdate": true, "Check": {"Name": "c", "Status": status}});
    for (target, body, expected) in [
        ("register", json!({"Node": "a", "Address": "10.0.0.3"}), &["10.0.0.2", "10.0.0.3"][..]),
        ("register", check("critical"), &["10.0.0.3"]),
        ("register", check("passing"), &["10.0.0.2", "10.0.0.3"]),
        ("register", check("critical"), &["10.0.0.3"]),
        ("deregister", json!({"Node": "b", "CheckID": "c"}), &["10.0.0.2", "10.0.0.3"]),
        ("deregister", json!({"Node": "b", "ServiceID": "web"}), &["10.0.0.3"]),
        ("deregister", json!({"Node": "a"}), &[]),
    ] {
        let request = question("web.service.consul", A);
        ask(&mut server, &mut cache, &request);
        server.catalog.ok("PUT", "/v1/kv/a", &body);
        assert!(ask(&mut server, &mut cache, &request).1, "a KV write keeps the cache");
        server.catalog.ok("PUT", &format!("/v1/catalog/{target}"), &body);
        assert_eq!(
            data(&sorted(ask(&mut server, &mut cache, &request).0).answers),
            expected,
            "{body}"
        );
    }
}

#[test]
fn answers_that_are_more_than_a_choice_of_addresses_are_not_cached() {
    let (mut server, mut cache) = (Server::new(), AnswerCache::default());
    server.catalog.instance("web", "10.0.0.1");
    server.catalog.instance("alias", "web.service.consul");
    server.catalog.prepare(&json!({"Name": "q", "Service": {"Service": "web", "Near": "_ip"}}));
    for (name, kind) in [
        ("q.query.consul", A),
        ("alias.service.consul", A),
        ("host.node.consul", A),
        ("none.service.consul", A),
        ("web.service.consul", AAAA),
        ("web.service.consul", SRV),
        ("web.service.consul", RecordType::ANY),
    ] {
        ask(&mut server, &mut cache, &question(name, kind));
        assert!(!ask(&mut server, &mut cache, &question(name, kind)).1, "{name} {kind}");
    }
}
