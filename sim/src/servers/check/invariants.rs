//! The checkers of the invariants of servers, ACLs, the API and the WAN.

mod acknowledged;
mod acl_replication;
mod assertions;
mod at_most_once;
mod blocking_queries;
mod catalog_converges;
mod check_status;
mod durability;
mod fails_fast;
mod indexes;
mod leadership;
mod linearizable;
mod membership;
mod one_cluster;
mod one_holder;
mod one_leader;
mod progress;
mod replicas_equal;
mod replication;
mod restarts;
mod right_datacenter;
mod rights;
mod service_answers;
mod views;
mod wan_recovers;
