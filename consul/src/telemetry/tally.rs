//! Counts the HTTP requests to the catalog by endpoint and outcome, without a lock.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The routes below `/v1/catalog/`, and what Consul's metrics call them.
const ENDPOINTS: [(&str, &str); 9] = [
    ("register", "register"),
    ("deregister", "deregister"),
    ("datacenters", "datacenters"),
    ("nodes", "nodes"),
    ("services", "services"),
    ("service/", "service_nodes"),
    ("node/", "node_services"),
    ("node-services/", "node_service_list"),
    ("gateway-services/", "gateway_services"),
];

/// Since the last publication: the requests that succeeded, that failed, and that were malformed.
static COUNTS: [[AtomicU64; 3]; ENDPOINTS.len()] =
    [const { [const { AtomicU64::new(0) }; 3] }; ENDPOINTS.len()];

pub(crate) fn count(route: &str, status: u16) {
    let Some(rest) = route.strip_prefix("/v1/catalog/") else { return };
    let Some(endpoint) = ENDPOINTS.iter().position(|it| it.0 == rest) else { return };
    let outcome = match status {
        200 => 0,
        403 | 429 | 500.. => 1,
        _ => 2,
    };
    COUNTS[endpoint][outcome].fetch_add(1, Relaxed);
}

pub(crate) fn publish() {
    for ((_, name), counts) in ENDPOINTS.iter().zip(&COUNTS) {
        let [good, failed, malformed] = counts.each_ref().map(|it| it.swap(0, Relaxed));
        for (kind, count) in
            [("api", good + failed + malformed), ("api.success", good), ("rpc.error", failed)]
        {
            if count > 0 {
                metrics::counter!(format!("client.{kind}.catalog_{name}")).increment(count);
            }
        }
    }
}
