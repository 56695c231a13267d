//! Requests that the agent which received them serves itself, with I/O or from its runtime state.

use bytes::Bytes;

use super::TokenKind;
use crate::acl::Secret;
use crate::api::Wait;

/// A request to one agent. Strings are as the client sent them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AgentRequest {
    /// Reads a local service, and blocks while its content has this hash.
    Service {
        /// The service id.
        id: String,
        /// The hash that the client knows; may be empty.
        hash: String,
        /// The longest time to block.
        wait: Wait,
    },
    /// `/v1/agent/self`.
    Describe,
    /// Lists the members of the gossip pool.
    Members {
        /// Selects the WAN pool.
        wan: bool,
    },
    /// Joins a gossip pool.
    Join {
        /// The address of a member.
        address: String,
        /// Selects the WAN pool.
        wan: bool,
    },
    /// Leaves the cluster gracefully and shuts down.
    Leave,
    /// Forces a member into the left state.
    ForceLeave {
        /// The node name.
        node: String,
        /// Also removes it from the member list.
        prune: bool,
    },
    /// Reloads the configuration.
    Reload,
    /// Streams the log.
    Monitor {
        /// The lowest log level.
        level: String,
        /// Formats lines as JSON.
        json: bool,
    },
    /// Reports metrics.
    Metrics {
        /// Uses the Prometheus text format.
        prometheus: bool,
    },
    /// `/v1/agent/host`: information about the machine.
    Host,
    /// Fires a user event.
    Fire(Event),
    /// Lists the user events that this agent has received.
    Events {
        /// Their name; empty: all.
        name: String,
        /// The index that the client knows.
        index: u64,
        /// The longest time to block.
        wait: Wait,
    },
    /// Lists the gossip keys of all members.
    ListKeys,
    /// Installs a gossip key, in base64.
    InstallKey(String),
    /// Makes a gossip key the primary one.
    UseKey(String),
    /// Removes a gossip key.
    RemoveKey(String),
    /// Streams a snapshot from a server.
    Save {
        /// Any server may take it from its own state.
        stale: bool,
    },
    /// Restores a snapshot from this archive.
    Restore(Bytes),
    /// Reports the coordinates of the servers in the WAN pool.
    WanCoordinates,
    /// Serves the web UI.
    Ui,
    /// Lists the known datacenters.
    Datacenters,
    /// Lists the gossip keys of the LAN pool alone.
    ListLocalKeys,
    /// Leaves the WAN pool, and keeps running.
    LeaveWan,
    /// Forces a member of the WAN pool into the left state.
    ForceLeaveWan {
        /// Its name there: `NODE.DATACENTER`.
        node: String,
        /// Also removes it from the member list.
        prune: bool,
    },
    /// This agent's view of a member, and the evidence for it.
    Why {
        /// Its name.
        node: String,
        /// The time of the incident as the user has written it; empty for the latest one.
        at: String,
        /// In the WAN pool.
        wan: bool,
    },
    /// [`Self::Fire`], [`Self::Save`] or [`Self::Restore`] in the other datacenter of this name.
    In(String, Box<Self>),
    /// Sets a token of this agent; an empty one clears it.
    SetToken(TokenKind, Secret),
    /// Lists what this agent would have refused under `default_policy = "deny"`.
    AclReport,
    /// Tells the web UI which agent serves it.
    UiAgent,
    /// `/v1/agent/version`.
    Version,
    /// Lists the members that pass a filter.
    FilteredMembers {
        /// Selects the WAN pool.
        wan: bool,
        /// A valid expression for [`schema::MEMBER`](crate::filter::schema::MEMBER).
        filter: String,
    },
    /// Tells the waiting clients to use the cluster of this server.
    ClaimClients,
    /// Examines the datacenter.
    Doctor,
}

/// A user event with its filters.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Event {
    /// The name.
    pub name: String,
    /// The payload.
    pub payload: Bytes,
    /// A regular expression for node names; empty: all.
    pub node: String,
    /// A regular expression for service names; empty: all.
    pub service: String,
    /// A regular expression for service tags; empty: all.
    pub tag: String,
}

impl Event {
    /// The reserved name of the events of `consul operator claim-clients`.
    pub const CLAIM: &str = "_claim_clients";
}
