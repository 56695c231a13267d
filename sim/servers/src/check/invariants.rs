//! The checkers of the invariants of servers, ACLs, the API and the WAN.
//!
//! Their comments state deadlines with these symbols:
//!
//! | symbol | meaning |
//! |---|---|
//! | E | the longest election timeout of any server |
//! | H | `rpc_hold_timeout` |
//! | R | a round: E, plus twice the slowest fsync or message |
//!
//! A deadline runs while its host is *served* (`server/quorum.rs`). A liveness checker passes when it has seen the wanted outcome at
//! least once, and can fail only in a run that outlasts its deadline.
//!
//! A restore or a declared new cluster begins a new history, in which earlier requests and locks are void. While servers of two clusters
//! run, a client may talk to either, so only the servers are checked. A declared rollback of all servers counts as a new cluster, which
//! each server enters with its first new entry. A server that takes no such entry violates `leadership`. No checker is off because of a
//! rollback or of a stray server.

mod acknowledged;
mod acl_replication;
mod assertions;
mod at_most_once;
mod blocking_queries;
mod catalog_converges;
mod certificates;
mod check_status;
mod diagnosis;
mod divergence;
mod durability;
mod fails_fast;
mod history;
mod indexes;
mod leadership;
mod linearizable;
mod membership;
mod one_cluster;
mod one_holder;
mod one_leader;
mod progress;
mod rate_limits;
mod readiness;
mod replicas_equal;
mod replication;
mod restarts;
mod right_datacenter;
mod rights;
mod service_answers;
mod views;
mod wan_recovers;
mod withdrawal;

use super::api::Aspect;
use super::server::ClusterChecker;
use super::wan::WanChecker;

pub(super) fn of_cluster(name: &str) -> Box<dyn ClusterChecker> {
    match name {
        "one_leader" => Box::<one_leader::Checker>::default(),
        "acknowledged" => Box::<acknowledged::Checker>::default(),
        "linearizable" => Box::<linearizable::Checker>::default(),
        "one_holder" => Box::<one_holder::Checker>::default(),
        "indexes" => Box::<indexes::Checker>::default(),
        "replicas_equal" => Box::<replicas_equal::Checker>::default(),
        "blocking_queries" => Box::<blocking_queries::Checker>::default(),
        "catalog_converges" => Box::<catalog_converges::Checker>::default(),
        "check_status" => Box::<check_status::Checker>::default(),
        "service_answers" => Box::<service_answers::Checker>::default(),
        "views" => Box::<views::Checker>::default(),
        "progress" => Box::<progress::Checker>::default(),
        "restarts" => Box::<restarts::Checker>::default(),
        "one_cluster" => Box::<one_cluster::Checker>::default(),
        "durability" => Box::<durability::Checker>::default(),
        "assertions" => Box::new(assertions::Checker),
        "leadership" => Box::<leadership::Checker>::default(),
        "replication" => Box::<replication::Checker>::default(),
        "membership" => Box::<membership::Checker>::default(),
        "rate_limits" => Box::<rate_limits::Checker>::default(),
        "withdrawal" => Box::<withdrawal::Checker>::default(),
        "certificates" => Box::<certificates::Checker>::default(),
        "divergence" => Box::<divergence::Checker>::default(),
        "readiness" => Box::<readiness::Checker>::default(),
        "diagnosis" => Box::<diagnosis::Checker>::default(),
        "history" => Box::<history::Checker>::default(),
        "revocation" => Box::new(rights::Checker::of_revocation()),
        "rights" => Box::<rights::Checker>::default(),
        _ => unreachable!("the invariant {name} has no checker"),
    }
}

/// The invariants of the API share one checker.
pub(super) fn of_api(name: &str) -> Aspect {
    match name {
        "api_model" => Aspect::Model,
        "staleness" => Aspect::Staleness,
        "sessions" => Aspect::Sessions,
        "wakeups" => Aspect::Wakeups,
        _ => unreachable!("the invariant {name} has no checker"),
    }
}

pub(super) fn of_wan(name: &str) -> Box<dyn WanChecker> {
    match name {
        "right_datacenter" => Box::new(right_datacenter::Checker),
        "at_most_once" => Box::new(at_most_once::Checker),
        "fails_fast" => Box::new(fails_fast::Checker),
        "wan_recovers" => Box::new(wan_recovers::Checker),
        "acl_replication" => Box::<acl_replication::Checker>::default(),
        _ => unreachable!("the invariant {name} has no checker"),
    }
}
