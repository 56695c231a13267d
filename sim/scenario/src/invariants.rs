//! The list of all invariants: what `unchecked` may name, and where each applies. Their checkers lie above this layer.

use crate::{ActionKind, Servers};

/// One invariant.
pub struct Definition {
    /// As in reports, and in a scenario's `unchecked`.
    pub name: &'static str,
    pub statement: &'static str,
    pub scope: Scope,
}

/// Where an invariant applies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// In every datacenter.
    Gossip,
    /// The same, but in a large one on a sample of observers, because its checker keeps state per pair of nodes.
    Pairs,
    /// With a partition or a cut.
    Cuts,
    /// With hosts of another cluster.
    Strangers,
    /// In every gossip pool, if the run has the model of gossip. `sim run` has it only with `--model`.
    Model,
    /// With servers.
    Cluster,
    /// With clients that use the whole API.
    Api,
    /// With clients that use ACL tokens.
    Acl,
    /// With servers, if the scenario uses this.
    With(Feature),
    /// Between datacenters.
    Wan,
    /// Between datacenters, with clients that use ACL tokens.
    Replication,
}

/// Something that only some clusters have, and that has an invariant of its own.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    RateLimits,
    AgentTokens,
    Certificates,
    StateCheck,
    Readiness,
    History,
    Doctor,
}

impl Feature {
    pub fn is_in(self, servers: &Servers) -> bool {
        let has = |kind| servers.actions.iter().any(|it| it.kind == kind);
        match self {
            Self::RateLimits => servers.guards.limits.is_some(),
            Self::AgentTokens => !servers.guards.services_with_tokens.is_empty(),
            Self::Certificates => servers.guards.certificate_lifetime.is_some(),
            Self::StateCheck => has(ActionKind::Diverge) || has(ActionKind::Verify),
            Self::Readiness => has(ActionKind::AskReady),
            Self::History => servers.history.is_some(),
            Self::Doctor => has(ActionKind::Doctor),
        }
    }
}

/// The invariant that the model of gossip checks.
pub const MODEL: &str = "protocol";

/// In the order of verdicts: gossip, clusters, WAN.
pub const INVARIANTS: &[Definition] = &[
    Definition {
        name: "incarnation",
        statement: "A node's incarnation number for a member never decreases.",
        scope: Scope::Pairs,
    },
    Definition {
        name: "edges",
        statement: "Member states make only the transitions that the protocols allow.",
        scope: Scope::Pairs,
    },
    Definition {
        name: "resurrection",
        statement: "A stale message never revives a member that was declared dead.",
        scope: Scope::Pairs,
    },
    Definition {
        name: "self_view",
        statement: "A running node never sees itself as failed, and refutes accusations.",
        scope: Scope::Gossip,
    },
    Definition {
        name: "profile",
        statement: "Nodes hold only addresses and tags that the member announced.",
        scope: Scope::Gossip,
    },
    Definition {
        name: "lamport",
        statement: "Lamport clocks only advance, and exceed every accepted time.",
        scope: Scope::Gossip,
    },
    Definition {
        name: "delivery",
        statement: "An event is delivered once to each process, unchanged, and only if it was sent.",
        scope: Scope::Gossip,
    },
    Definition {
        name: "query",
        statement: "A query gets at most one ack and one response per matching node, before its deadline.",
        scope: Scope::Gossip,
    },
    Definition {
        name: "bounds",
        statement: "Datagrams and queues stay within their limits, and no malformed message arrives.",
        scope: Scope::Gossip,
    },
    Definition {
        name: "causes",
        statement: "Every suspicion follows from a failed probe, every death from a timer or a leave.",
        scope: Scope::Pairs,
    },
    Definition {
        name: "leave",
        statement: "A member that left gracefully is not shown as failed.",
        scope: Scope::Pairs,
    },
    Definition {
        name: "tombstone",
        statement: "Records of departed members are kept for the configured time.",
        scope: Scope::Pairs,
    },
    Definition {
        name: "ack_identity",
        statement: "Only the node that was probed answers the probe.",
        scope: Scope::Gossip,
    },
    Definition {
        name: "clusters_apart",
        statement: "A cluster does not merge with another one that reuses one of its addresses.",
        scope: Scope::Strangers,
    },
    Definition {
        name: "isolation",
        statement: "No packet, member record or event crosses a partition.",
        scope: Scope::Cuts,
    },
    Definition {
        name: "convergence",
        statement: "Each side of the network converges to the true state, and the sides merge after a partition.",
        scope: Scope::Pairs,
    },
    Definition {
        name: "detection",
        statement: "Every node detects the members that are down or cut off.",
        scope: Scope::Pairs,
    },
    Definition {
        name: "dissemination",
        statement: "An event reaches every member on its side, and the others after a partition.",
        scope: Scope::Gossip,
    },
    Definition {
        name: "calm",
        statement: "No probe of a live member on the same side fails without a cause.",
        scope: Scope::Gossip,
    },
    Definition {
        name: "drained",
        statement: "Without disturbances, the broadcast queues drain.",
        scope: Scope::Gossip,
    },
    Definition {
        name: MODEL,
        statement: "After each input, a node has the state and has sent what a model of the protocol predicts.",
        scope: Scope::Model,
    },
    Definition {
        name: "one_leader",
        statement: "Each term has at most one leader.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "acknowledged",
        statement: "Committed entries are never lost, and include every acknowledged write.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "linearizable",
        statement: "The history of each key is linearizable.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "one_holder",
        statement: "No more clients work under a lock than it admits.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "indexes",
        statement: "Applied indexes and modify indexes never fall, across restores too.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "replicas_equal",
        statement: "Servers have the same state at the same log index.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "blocking_queries",
        statement: "No blocking query sleeps through a change.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "catalog_converges",
        statement: "The catalog converges to the services and checks that agents hold.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "check_status",
        statement: "An agent holds what was registered, and each check's status follows its results.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "service_answers",
        statement: "A lookup gives the healthy instances of a catalog state that is recent enough.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "views",
        statement: "An agent's view equals the server's state at its index, and catches up.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "progress",
        statement: "A healthy client that reaches a stable quorum gets answers.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "restarts",
        statement: "A server whose disk has lost nothing that was synced starts again.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "one_cluster",
        statement: "One cluster runs at a time, and a new one has all that the last one committed.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "durability",
        statement: "A committed entry is synced on a quorum, and a vote on its voter.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "assertions",
        statement: "The assertions of Raft, the replica, the server and the WAL hold.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "leadership",
        statement: "A stable quorum elects a leader, and keeps it.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "replication",
        statement: "A voter that reaches the leader catches up.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "membership",
        statement: "Live servers vote, and autopilot removes only those that it may.",
        scope: Scope::Cluster,
    },
    Definition {
        name: "api_model",
        statement: "One order of all requests explains every response of the API.",
        scope: Scope::Api,
    },
    Definition {
        name: "staleness",
        statement: "A stale read shows a state that existed, and is no older than it says.",
        scope: Scope::Api,
    },
    Definition {
        name: "sessions",
        statement: "Sessions and lock delays end neither early nor late.",
        scope: Scope::Api,
    },
    Definition {
        name: "wakeups",
        statement: "A blocking query on any endpoint returns at a change or at its wait, and only then.",
        scope: Scope::Api,
    },
    Definition {
        name: "revocation",
        statement: "A revoked right writes nothing, reads nothing newer, leaves the caches in time, and never returns.",
        scope: Scope::Acl,
    },
    Definition {
        name: "rights",
        statement: "A token gets what its rules allow, and nothing else.",
        scope: Scope::Acl,
    },
    Definition {
        name: "rate_limits",
        statement: "An agent refuses exactly the requests above its rate limits, and those have no effect.",
        scope: Scope::With(Feature::RateLimits),
    },
    Definition {
        name: "withdrawal",
        statement: "A service without a valid token leaves the catalog when its failure has lasted, and only then.",
        scope: Scope::With(Feature::AgentTokens),
    },
    Definition {
        name: "certificates",
        statement: "Clients with the right to a certificate hold a current one, and no others get one.",
        scope: Scope::With(Feature::Certificates),
    },
    Definition {
        name: "divergence",
        statement: "The state check names exactly the servers whose state differs from the most common one.",
        scope: Scope::With(Feature::StateCheck),
    },
    Definition {
        name: "readiness",
        statement: "A server is ready if the cluster is healthy, and not while another stop would end the quorum.",
        scope: Scope::With(Feature::Readiness),
    },
    Definition {
        name: "history",
        statement: "Every state that a server's history offers as committed was the cluster's at that index.",
        scope: Scope::With(Feature::History),
    },
    Definition {
        name: "diagnosis",
        statement: "The doctor answers in time, and in a settled cluster reports lost servers and no trouble that is over.",
        scope: Scope::With(Feature::Doctor),
    },
    Definition {
        name: "right_datacenter",
        statement: "Writes land in the datacenter that they name, and answers come from it.",
        scope: Scope::Wan,
    },
    Definition {
        name: "at_most_once",
        statement: "No write is applied twice, even if its response is lost.",
        scope: Scope::Wan,
    },
    Definition {
        name: "fails_fast",
        statement: "A request to a datacenter that is cut off ends within 3 s.",
        scope: Scope::Wan,
    },
    Definition {
        name: "wan_recovers",
        statement: "From 10 s after a cut has healed, requests to other datacenters are answered.",
        scope: Scope::Wan,
    },
    Definition {
        name: "acl_replication",
        statement: "Secondary datacenters follow the ACL objects of the primary, also after it was rebuilt.",
        scope: Scope::Replication,
    },
];
