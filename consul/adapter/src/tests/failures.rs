//! Errors of a server, what it cannot do, and damaged replies.

use uwasa_core::rng::Rng;

use super::*;
use crate::wire::{self, Scanner};

#[test]
fn a_write_is_repeated_only_if_it_had_no_effect() {
    for (error, retried) in [
        ("rpc error making call: No cluster leader", [true, true]),
        ("rpc error making call: leadership lost while committing log", [true, false]),
        ("rpc error making call: EOF", [true, false]),
        ("invalid session \"No cluster leader\"", [false, false]),
    ] {
        let adapter = scripted(move |_, _| Err(Error::of_server(error)));
        let is_retried = |line| {
            matches!(
                answer(&adapter, request(&adapter, line, "").unwrap(), ""),
                RpcResponse::NotLeader
            )
        };
        assert_eq!(["GET kv/a", "PUT kv/a"].map(is_retried), retried, "{error}");
    }
}

#[test]
fn what_a_server_would_drop_is_refused_without_a_call() {
    let adapter = scripted(|method, _| panic!("{method} was called"));
    let register = |row| format!(r#"{{"Node": "n", "Address": "a", {row}}}"#);
    for (line, body, named) in [
        (
            "PUT catalog/register",
            register(r#""Service": {"Service": "s", "SocketPath": "/s"}"#),
            "SocketPath",
        ),
        (
            "PUT catalog/register",
            register(r#""Check": {"Name": "c", "Definition": {"UDP": "a:1"}}"#),
            "UDP",
        ),
        ("GET health/connect/web", String::new(), "mesh"),
    ] {
        let reply =
            answer(&adapter, request(&adapter, line, &body).unwrap(), "").into_reply().unwrap();
        assert!(reply.result.unwrap_err().to_string().contains(named));
    }
}

#[test]
fn a_reply_ends_with_its_last_byte_however_it_arrives() {
    let (bytes, mut scanner) =
        (unhex(&case("GET health/service/db")["calls"][0]["result"]), Scanner::new(1));
    assert!((0..bytes.len()).all(|end| scanner.scan(&bytes[..end]).unwrap().is_none()));
    assert_eq!(scanner.scan(&bytes).unwrap(), Some(bytes.len()));
}

#[test]
fn huge_and_deep_values_are_refused_before_they_take_memory() {
    for marker in [0xdb, 0xdd, 0xdf] {
        let head = [marker, 0xff, 0xff, 0xff, 0xff];
        assert!(Scanner::new(1).scan(&head).is_err() && wire::decode(&mut &head[..]).is_err());
    }
    assert!(wire::decode(&mut &[0x91; 10_000][..]).unwrap_err().to_string().contains("levels"));
}

#[test]
fn a_damaged_reply_gives_a_response() {
    for (case, seed) in CASES.iter().flat_map(|case| (0..20).map(move |seed| (case, seed))) {
        let adapter = scripted(move |method, _| {
            let (mut bytes, mut rng) =
                (result(call_of(case, method).unwrap())?.to_vec(), Rng::from_seed([seed; 32]));
            let at = rng.index(bytes.len());
            rng.fill(&mut bytes[at..=at]);
            Ok(bytes.into())
        });
        if let Some(request) = request(&adapter, text(&case["request"]), text(&case["body"])) {
            assert!(answer(&adapter, request, "").into_reply().is_some());
        }
    }
}

#[test]
fn an_unreachable_datacenter_is_not_reported_as_a_lost_leader() {
    let adapter = scripted(|_, _| Err(Error::of_server("rpc error getting client: refused")));
    let ask = |line| answer(&adapter, request(&adapter, line, "").unwrap(), "");
    assert!(matches!(ask("GET kv/a"), RpcResponse::NotLeader));
    let error = ask("GET kv/a?dc=dc2").into_reply().unwrap().result.unwrap_err();
    assert!(error.to_string().contains("refused"));
}

#[test]
fn objects_of_the_mesh_are_not_reported_as_absent() {
    let targets = ["/v1/config/service-defaults/web", "/v1/connect/intentions", "/v1/typo"];
    assert_eq!(targets.map(|it| Error::of_unknown_route(it).is_some()), [true, true, false]);
}
