//! The list of all invariants. To add one, write its checker in `invariants/` and list it here.

mod ack_identity;
mod bounds;
mod calm;
mod causes;
mod clusters_apart;
mod convergence;
mod delivery;
mod detection;
mod dissemination;
mod drained;
mod edges;
mod incarnation;
mod lamport;
mod leave;
mod profile;
mod query;
mod resurrection;
mod self_view;
mod tombstone;

use super::GossipChecker;
use super::api::Aspect;
use super::server::ClusterChecker;
use super::wan::WanChecker;
use crate::scenario::Scenario;

pub(super) struct Definition {
    /// As in reports, and in a scenario's `unchecked`.
    pub(super) name: &'static str,
    pub(super) statement: &'static str,
    pub(super) scope: Scope,
}

/// Where an invariant applies, with the constructor of its checker.
#[derive(Clone, Copy)]
pub(super) enum Scope {
    /// In every datacenter.
    Gossip(fn(&Scenario) -> Box<dyn GossipChecker>),
    /// Up to [`PAIRS_NODES_MAX`](super::PAIRS_NODES_MAX) nodes, because it keeps state per pair of them.
    Pairs(fn(&Scenario) -> Box<dyn GossipChecker>),
    /// With hosts of another cluster.
    Strangers(fn(&Scenario) -> Box<dyn GossipChecker>),
    /// With servers.
    Cluster(fn() -> Box<dyn ClusterChecker>),
    /// With clients that use the whole API.
    Api(Aspect),
    /// With clients that use ACL tokens.
    Acl(fn() -> Box<dyn ClusterChecker>),
    /// Between datacenters.
    Wan(fn() -> Box<dyn WanChecker>),
    /// Between datacenters, with clients that use ACL tokens.
    Replication(fn() -> Box<dyn WanChecker>),
}

/// In the order of verdicts: gossip, clusters, WAN.
pub(super) const INVARIANTS: &[Definition] = &[
    Definition {
        name: "incarnation",
        statement: "A node's incarnation number for a member never decreases.",
        scope: Scope::Pairs(|_| Box::<incarnation::Checker>::default()),
    },
    Definition {
        name: "edges",
        statement: "Member states make only the transitions that the protocols allow.",
        scope: Scope::Pairs(|_| Box::<edges::Checker>::default()),
    },
    Definition {
        name: "resurrection",
        statement: "A stale message never revives a member that was declared dead.",
        scope: Scope::Pairs(|_| Box::<resurrection::Checker>::default()),
    },
    Definition {
        name: "self_view",
        statement: "A running node never sees itself as failed, and refutes accusations.",
        scope: Scope::Gossip(|_| Box::<self_view::Checker>::default()),
    },
    Definition {
        name: "profile",
        statement: "Nodes hold only addresses and tags that the member announced.",
        scope: Scope::Gossip(|_| Box::<profile::Checker>::default()),
    },
    Definition {
        name: "lamport",
        statement: "Lamport clocks only advance, and exceed every accepted time.",
        scope: Scope::Gossip(|scenario| Box::new(lamport::Checker::new(scenario))),
    },
    Definition {
        name: "delivery",
        statement: "An event is delivered once to each process, unchanged, and only if it was sent.",
        scope: Scope::Gossip(|_| Box::<delivery::Checker>::default()),
    },
    Definition {
        name: "query",
        statement: "A query gets at most one ack and one response per matching node, before its deadline.",
        scope: Scope::Gossip(|_| Box::<query::Checker>::default()),
    },
    Definition {
        name: "bounds",
        statement: "Datagrams and queues stay within their limits, and no malformed message arrives.",
        scope: Scope::Gossip(|scenario| Box::new(bounds::Checker::new(scenario))),
    },
    Definition {
        name: "causes",
        statement: "Every suspicion follows from a failed probe, every death from a timer or a leave.",
        scope: Scope::Pairs(|_| Box::<causes::Checker>::default()),
    },
    Definition {
        name: "leave",
        statement: "A member that left gracefully is not shown as failed.",
        scope: Scope::Pairs(|_| Box::<leave::Checker>::default()),
    },
    Definition {
        name: "tombstone",
        statement: "Records of departed members are kept for the configured time.",
        scope: Scope::Pairs(|scenario| Box::new(tombstone::Checker::new(scenario))),
    },
    Definition {
        name: "ack_identity",
        statement: "Only the node that was probed answers the probe.",
        scope: Scope::Gossip(|scenario| Box::new(ack_identity::Checker::new(scenario))),
    },
    Definition {
        name: "clusters_apart",
        statement: "A cluster does not merge with another one that reuses one of its addresses.",
        scope: Scope::Strangers(|scenario| Box::new(clusters_apart::Checker::new(scenario))),
    },
    Definition {
        name: "convergence",
        statement: "After the last disturbance, every view converges to the true state.",
        scope: Scope::Pairs(|_| Box::<convergence::Checker>::default()),
    },
    Definition {
        name: "detection",
        statement: "After the last disturbance, every node detects the members that are down.",
        scope: Scope::Pairs(|_| Box::<detection::Checker>::default()),
    },
    Definition {
        name: "dissemination",
        statement: "Without disturbances, an event reaches every member.",
        scope: Scope::Pairs(|_| Box::<dissemination::Checker>::default()),
    },
    Definition {
        name: "calm",
        statement: "Without disturbances, no probe of a live member fails.",
        scope: Scope::Gossip(|scenario| Box::new(calm::Checker::new(scenario))),
    },
    Definition {
        name: "drained",
        statement: "Without disturbances, the broadcast queues drain.",
        scope: Scope::Gossip(|_| Box::<drained::Checker>::default()),
    },
    Definition {
        name: "one_leader",
        statement: "Each term has at most one leader.",
        scope: Scope::Cluster(|| Box::<one_leader::Checker>::default()),
    },
    Definition {
        name: "acknowledged",
        statement: "Committed entries are never lost, and include every acknowledged write.",
        scope: Scope::Cluster(|| Box::<acknowledged::Checker>::default()),
    },
    Definition {
        name: "linearizable",
        statement: "The history of each key is linearizable.",
        scope: Scope::Cluster(|| Box::<linearizable::Checker>::default()),
    },
    Definition {
        name: "one_holder",
        statement: "No more clients work under a lock than it admits.",
        scope: Scope::Cluster(|| Box::<one_holder::Checker>::default()),
    },
    Definition {
        name: "indexes",
        statement: "Applied indexes and modify indexes never fall, across restores too.",
        scope: Scope::Cluster(|| Box::<indexes::Checker>::default()),
    },
    Definition {
        name: "replicas_equal",
        statement: "Servers have the same state at the same log index.",
        scope: Scope::Cluster(|| Box::<replicas_equal::Checker>::default()),
    },
    Definition {
        name: "blocking_queries",
        statement: "No blocking query sleeps through a change.",
        scope: Scope::Cluster(|| Box::<blocking_queries::Checker>::default()),
    },
    Definition {
        name: "catalog_converges",
        statement: "The catalog converges to the services and checks that agents hold.",
        scope: Scope::Cluster(|| Box::<catalog_converges::Checker>::default()),
    },
    Definition {
        name: "check_status",
        statement: "An agent holds what was registered, and each check's status follows its results.",
        scope: Scope::Cluster(|| Box::<check_status::Checker>::default()),
    },
    Definition {
        name: "service_answers",
        statement: "A lookup gives the healthy instances of a catalog state that is recent enough.",
        scope: Scope::Cluster(|| Box::<service_answers::Checker>::default()),
    },
    Definition {
        name: "views",
        statement: "An agent's view equals the server's state at its index, and catches up.",
        scope: Scope::Cluster(|| Box::<views::Checker>::default()),
    },
    Definition {
        name: "progress",
        statement: "A healthy client that reaches a stable quorum gets answers.",
        scope: Scope::Cluster(|| Box::<progress::Checker>::default()),
    },
    Definition {
        name: "restarts",
        statement: "A server whose disk has lost nothing that was synced starts again.",
        scope: Scope::Cluster(|| Box::<restarts::Checker>::default()),
    },
    Definition {
        name: "one_cluster",
        statement: "One cluster runs at a time, and a new one has all that the last one committed.",
        scope: Scope::Cluster(|| Box::<one_cluster::Checker>::default()),
    },
    Definition {
        name: "durability",
        statement: "A committed entry is synced on a quorum, and a vote on its voter.",
        scope: Scope::Cluster(|| Box::<durability::Checker>::default()),
    },
    Definition {
        name: "assertions",
        statement: "The assertions of Raft, the replica, the server and the WAL hold.",
        scope: Scope::Cluster(|| Box::new(assertions::Checker)),
    },
    Definition {
        name: "leadership",
        statement: "A stable quorum elects a leader, and keeps it.",
        scope: Scope::Cluster(|| Box::<leadership::Checker>::default()),
    },
    Definition {
        name: "replication",
        statement: "A voter that reaches the leader catches up.",
        scope: Scope::Cluster(|| Box::<replication::Checker>::default()),
    },
    Definition {
        name: "membership",
        statement: "Live servers vote, and autopilot removes only those that it may.",
        scope: Scope::Cluster(|| Box::<membership::Checker>::default()),
    },
    Definition {
        name: "api_model",
        statement: "One order of all requests explains every response of the API.",
        scope: Scope::Api(Aspect::Model),
    },
    Definition {
        name: "staleness",
        statement: "A stale read shows a state that existed, and is no older than it says.",
        scope: Scope::Api(Aspect::Staleness),
    },
    Definition {
        name: "sessions",
        statement: "Sessions and lock delays end neither early nor late.",
        scope: Scope::Api(Aspect::Sessions),
    },
    Definition {
        name: "wakeups",
        statement: "A blocking query on any endpoint returns at a change or at its wait, and only then.",
        scope: Scope::Api(Aspect::Wakeups),
    },
    Definition {
        name: "revocation",
        statement: "A revoked right writes nothing, reads nothing newer, leaves the caches in time, and never returns.",
        scope: Scope::Acl(|| Box::new(rights::Checker::of_revocation())),
    },
    Definition {
        name: "rights",
        statement: "A token gets what its rules allow, and nothing else.",
        scope: Scope::Acl(|| Box::<rights::Checker>::default()),
    },
    Definition {
        name: "right_datacenter",
        statement: "Writes land in the datacenter that they name, and answers come from it.",
        scope: Scope::Wan(|| Box::new(right_datacenter::Checker)),
    },
    Definition {
        name: "at_most_once",
        statement: "No write is applied twice, even if its response is lost.",
        scope: Scope::Wan(|| Box::new(at_most_once::Checker)),
    },
    Definition {
        name: "fails_fast",
        statement: "A request to a datacenter that is cut off ends within 3 s.",
        scope: Scope::Wan(|| Box::new(fails_fast::Checker)),
    },
    Definition {
        name: "wan_recovers",
        statement: "From 10 s after a cut has healed, requests to other datacenters are answered.",
        scope: Scope::Wan(|| Box::new(wan_recovers::Checker)),
    },
    Definition {
        name: "acl_replication",
        statement: "Secondary datacenters follow the ACL objects of the primary, also after it was rebuilt.",
        scope: Scope::Replication(|| Box::<acl_replication::Checker>::default()),
    },
];
