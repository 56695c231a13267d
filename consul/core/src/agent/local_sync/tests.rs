//! Anti-entropy undoes direct edits of the catalog.

use serde_json::json;

use crate::agent::net::{CLIENT, Net, PRIMARY, ROOT, context};

#[test]
fn a_check_that_is_refused_for_lack_of_its_service_brings_that_service_back_at_once() {
    for n in [PRIMARY, CLIENT] {
        let (mut net, node) = (Net::new(), context(n).node);
        let checks = ["10s", "1h"].map(|ttl| json!({"TTL": ttl, "Status": "passing"}));
        net.ok(n, ROOT, "agent/service/register", &json!({"Name": "web", "Checks": checks}));
        net.pass(9);
        net.ok(PRIMARY, ROOT, "catalog/deregister", &json!({"Node": node, "ServiceID": "web"}));
        // The first TTL expires meanwhile, which changes the check without any request.
        net.pass(2);
        let store = &net.agent(PRIMARY).view().store;
        let checks = store.checks().of_node(&node).filter(|it| it.check.service_id == "web");
        let statuses = Vec::from_iter(checks.map(|it| it.check.status.as_str()));
        assert_eq!(statuses, ["critical", "passing"], "{node}");
    }
}
