//! What several fixtures in `tests/data` hold.

use serde_json::Value;

use super::agent::Agent;

/// Checks the ACL objects of `release-03299b4/` and later fixtures, in a server's own state.
pub(crate) fn assert_acls_of_fixture(agent: &Agent) {
    assert_eq!(
        agent.get("/v1/acl/role/name/team?stale")["NodeIdentities"][0]["NodeName"],
        "golden"
    );
    assert_eq!(agent.get("/v1/acl/policy/name/app?stale")["Datacenters"][0], "dc1");
    // A global and a local token are in the snapshot. The WAL deletes a third one, and adds a fourth.
    for (number, status) in [(1, 200), (2, 200), (3, 403), (4, 200)] {
        let secret = format!("11111111-1111-4111-8111-11111111111{number}");
        let read = |target| agent.send_as(&secret, "GET", target, &Value::Null).status;
        assert_eq!(
            ["/v1/kv/binary?stale", "/v1/kv/lock?stale"].map(read),
            [status, 403],
            "{secret}"
        );
    }
    assert_eq!(agent.send_as("", "PUT", "/v1/acl/bootstrap", &Value::Null).status, 403);
}
