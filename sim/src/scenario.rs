//! A scenario: one validated description of a world, its faults, its workload and what is expected of it.
//!
//! Everything in a [`Scenario`] is resolved, checked and in base units: nanoseconds, bytes, node indexes.

pub use uwasa_sim_scenario::{
    Action, ActionKind, AgentSettings, Answer, Burst, Check, Claim, Claimed, Clients, Cycle,
    Degradation, Effect, Expect, ExpectKind, Failure, Fault, FaultKind, Federation, Hang, JoinPlan,
    KeyVerb, Latency, Link, LookupKind, Lookups, Measure, Nanos, Nature, Network, NewServer,
    NodeIndex, NodeSpec, Objective, OnDisk, Overrides, Query, RaftDelay, ReadMode, RemoteClients,
    RemoteVerb, Role, RoleFault, Scenario, ScenarioErrors, ServerMutant, Servers, Service,
    SessionSettings, Start, TagMatch, TokenClients, Transport, Trigger, Verb, Watched, Work,
    WorkKind, WritesAgain, coordinate_run_min, draw_latency, format_duration, parse_duration,
    parse_seeds,
};
#[doc(hidden)]
pub use uwasa_sim_scenario::{Datacenter, Drift, Edit, Spec};

#[doc(hidden)]
pub use crate::compat::scenario::*;
