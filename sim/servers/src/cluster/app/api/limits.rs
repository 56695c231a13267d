//! Requests at and beyond the documented limits. None may change the state.

use uwasa_consul_core::api::RequestContext;
use uwasa_core::rng::Rng;
use uwasa_sim_engine::fact::api::HttpRequest;

const OPERATIONS_MAX: usize = 128;

/// A request, and the status that it must get.
pub(super) fn draw(rng: &mut Rng, prefix: &str, context: &RequestContext) -> (u16, HttpRequest) {
    let key = |parameters: &str| format!("/v1/kv/{prefix}a{parameters}");
    let txn = |verb: &str, count| {
        let step = format!(r#"{{"KV":{{"Verb":"{verb}","Key":"{prefix}none"}}}}"#);
        format!("[{}]", vec![step; count].join(",")).into_bytes()
    };
    let ttl = |ttl: &str| format!(r#"{{"TTL":"{ttl}"}}"#).into_bytes();
    let (status, method, target, body) = match rng.below(11) {
        // No session has this id, so the size is judged but nothing is replicated.
        0 => (200, "PUT", key("?release=none"), vec![0; context.value_bytes_max]),
        1 => (413, "PUT", key(""), vec![0; context.value_bytes_max + 1]),
        2 => (200, "PUT", "/v1/txn".into(), txn("check-not-exists", OPERATIONS_MAX)),
        3 => (413, "PUT", "/v1/txn".into(), txn("delete", OPERATIONS_MAX + 1)),
        4 => (413, "PUT", "/v1/txn".into(), vec![0; context.txn_bytes_max + 1]),
        5 => {
            // A TTL of 0 means none, and is allowed.
            let below = Some(context.session_ttl_min - 1).filter(|it| *it != 0);
            let short = format!("{}ns", below.unwrap_or(-1));
            (400, "PUT", "/v1/session/create".into(), ttl(&short))
        }
        6 => (400, "PUT", "/v1/session/create".into(), ttl("24h1s")),
        7 => (400, "PUT", key("?cas=0&acquire=none"), Vec::new()),
        8 => (400, "DELETE", key("?cas=1&recurse"), Vec::new()),
        9 => (400, "GET", key("?consistent&stale"), Vec::new()),
        _ => (400, "GET", key("?consistent&max_stale=1s"), Vec::new()),
    };
    (status, HttpRequest { method, target, body: body.into() })
}
