//! The invariants by name, as `unchecked` lists them.

/// Those of the protocol, in the order of verdicts.
pub const INVARIANTS: [&str; 18] = [
    "incarnation",
    "edges",
    "resurrection",
    "self_view",
    "profile",
    "lamport",
    "delivery",
    "query",
    "bounds",
    "causes",
    "leave",
    "tombstone",
    "ack_identity",
    "convergence",
    "detection",
    "dissemination",
    "calm",
    "drained",
];

/// Those of servers, which stand behind the others where a scenario has some.
pub const SERVER_INVARIANTS: [&str; 5] =
    ["one_leader", "acknowledged", "linearizable", "one_holder", "indexes"];

/// Those of whole clusters, which follow [`SERVER_INVARIANTS`].
pub const CLUSTER_INVARIANTS: &[&str] =
    &["replicas_equal", "blocking_queries", "catalog_converges", "progress", "restarts"];

/// Those of clusters with token clients, which follow [`CLUSTER_INVARIANTS`].
pub const ACL_INVARIANTS: &[&str] = &["revocation"];

/// Those between datacenters, which come last.
pub const WAN_INVARIANTS: &[&str] =
    &["right_datacenter", "at_most_once", "fails_fast", "wan_recovers"];
