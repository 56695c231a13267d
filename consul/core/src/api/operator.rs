//! The status and operator endpoints: leader, Raft configuration, leadership transfer and autopilot.
//!
//! A new endpoint needs a variant of [`Operator`] here, and a line in the routing table.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uwasa_core::collections::Order as _;
use uwasa_core::time::Instant;

use super::{Body, Error, Format, Placement, Reply};
use crate::entry::{AutopilotConfig, Peer, ServerChange, ServerId};
use crate::raft::LogId;
use crate::replica::{Ask, RaftStatus, Role, Verdict};
use crate::store::AutopilotRow;

/// A request about the servers themselves.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Operator {
    /// The address of the leader.
    Leader,
    /// The addresses of all servers.
    Peers,
    /// The Raft configuration.
    Configuration {
        /// Any server answers: operators need the configuration most when there is no leader.
        stale: bool,
    },
    /// Removes the server with this node id, or else this name, from the Raft configuration.
    RemoveById(String),
    /// Removes the server at this address.
    RemoveByAddress(String),
    /// Transfers leadership to the voter with this node id, or to any.
    Transfer(Option<String>),
    /// The autopilot configuration.
    Autopilot,
    /// The health of all servers.
    Health,
    /// The same in the form of later versions of Consul.
    State,
    /// Compares the states of the servers.
    Verify,
    /// Who causes the load on the servers.
    Load,
    /// Whether the next server may be stopped. It never leaves its agent.
    Ready,
    /// Which clients `consul operator claim-clients` may capture. It never leaves its agent.
    PreviewClaim,
}

/// What a server must do for an [`Operator`] request.
#[derive(Debug)]
pub struct Action {
    /// To be submitted to the replica first.
    pub ask: Option<Ask>,
    /// The reply, unless that fails.
    pub reply: Reply,
}

/// A server of the Raft configuration, with what gossip knows of it.
#[derive(Clone, Debug)]
pub struct ServerInfo {
    pub(super) id: ServerId,
    pub(super) peer: Peer,
    pub(super) address: String,
    pub(super) status: &'static str,
}

impl ServerInfo {
    /// `address` is that of its server port, or empty. `status` is its gossip status, such as `alive`.
    #[must_use]
    pub fn new(id: ServerId, peer: Peer, address: String, status: &'static str) -> Self {
        Self { id, peer, address, status }
    }
}

/// The servers, as one of them sees them at a moment.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub(super) own: ServerId,
    pub(super) leader: Option<ServerId>,
    /// In the order of their names.
    pub(super) servers: Vec<ServerInfo>,
    pub(super) raft: RaftStatus,
    now: Instant,
    pub(crate) autopilot: AutopilotRow,
    pub(crate) verdict: Arc<Verdict>,
    /// There is a leader, but writes fail.
    pub(crate) cannot_commit: bool,
}

impl Operator {
    pub(super) fn placement(&self) -> Placement {
        match self {
            Self::Leader
            | Self::Peers
            | Self::Load
            | Self::Ready
            | Self::PreviewClaim
            | Self::Configuration { stale: true } => Placement::Server,
            Self::Configuration { stale: false }
            | Self::RemoveById(_)
            | Self::RemoveByAddress(_)
            | Self::Transfer(_)
            | Self::Autopilot
            | Self::Health
            | Self::Verify
            | Self::State => Placement::Leader,
        }
    }

    pub(super) fn is_idempotent(&self) -> bool {
        match self {
            Self::Leader
            | Self::Peers
            | Self::Configuration { .. }
            | Self::Autopilot
            | Self::Health
            | Self::Verify
            | Self::Load
            | Self::Ready
            | Self::PreviewClaim
            | Self::State => true,
            Self::RemoveById(_) | Self::RemoveByAddress(_) | Self::Transfer(_) => false,
        }
    }

    /// Decides the request. `version` is that of the program, and `timestamp` formats an instant as in RFC 3339.
    #[must_use]
    pub fn decide(
        &self,
        cluster: &Cluster,
        version: &str,
        timestamp: impl Fn(Instant) -> String,
        format: Format<'_>,
    ) -> Action {
        let report = |value: Value| Ok((None, format.json(&value)));
        let decided = match self {
            Self::Leader => report(json!(cluster.leader_address())),
            Self::Peers => {
                report(cluster.servers.iter().map(|server| json!(server.address)).collect())
            }
            Self::Configuration { .. } => report(cluster.configuration()),
            Self::RemoveById(id) => cluster
                .remove("id", id, |server| [&server.peer.node_id, &server.peer.name].contains(&id)),
            Self::RemoveByAddress(address) => {
                cluster.remove("address", address, |server| server.address == *address)
            }
            Self::Transfer(id) => cluster
                .transfer(id.as_deref())
                .map(|ask| (Some(ask), format.json(&json!({"Success": true})))),
            Self::Autopilot => report(cluster.autopilot_config()),
            Self::Health => Ok((None, cluster.health_report(version, timestamp, format))),
            Self::Verify => Ok((None, cluster.verdict_report(format))),
            Self::Load => Err(Error::Invalid("only an agent reports its load".to_owned())),
            Self::Ready => Err(Error::Invalid("only an agent reports its readiness".to_owned())),
            Self::PreviewClaim => Err(Error::Invalid("only an agent knows its clients".to_owned())),
            Self::State => report(cluster.autopilot_state(version, timestamp)),
        };
        match decided {
            Ok((ask, body)) => Action { ask, reply: body.into() },
            Err(error) => Action { ask: None, reply: error.into() },
        }
    }
}

/// Whether the reply to [`Operator::Configuration`] lists a node id; `None` if it holds no configuration.
#[must_use]
pub fn lists_server(reply: &Reply, node_id: &str) -> Option<bool> {
    let Ok(Body::Json(bytes)) = &reply.result else { return None };
    let configuration: Value = serde_json::from_slice(bytes).ok()?;
    Some(configuration["Servers"].as_array()?.iter().any(|server| server["ID"] == node_id))
}

impl Cluster {
    /// The view of the server `own`. `now` is on the clock of `raft`.
    #[must_use]
    pub fn new(
        own: ServerId,
        leader: Option<ServerId>,
        mut servers: Vec<ServerInfo>,
        raft: RaftStatus,
        now: Instant,
    ) -> Self {
        servers.order_by(|one, other| one.peer.name.cmp(&other.peer.name));
        Self {
            own,
            leader,
            servers,
            raft,
            now,
            autopilot: AutopilotRow::initial(AutopilotConfig::default()),
            verdict: Arc::default(),
            cannot_commit: false,
        }
    }

    /// The address of the leader; empty if there is none.
    #[must_use]
    pub fn leader_address(&self) -> &str {
        let leader = self.servers.iter().find(|server| Some(server.id) == self.leader);
        leader.map_or("", |server| &server.address)
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &ServerInfo> {
        self.servers.iter().filter(|server| server.peer.votes)
    }

    /// The time since an instant, as Go writes a duration.
    pub(super) fn age(&self, at: Instant) -> String {
        uwasa_core::duration::format(i64::try_from(self.now.nanos_since(at)).unwrap_or(i64::MAX))
    }

    fn configuration(&self) -> Value {
        let servers = self.servers.iter().map(|server| {
            json!({
                "ID": server.peer.node_id, "Node": server.peer.name, "Address": server.address,
                "Leader": self.leader == Some(server.id), "ProtocolVersion": "3", "Voter": server.peer.votes,
            })
        });
        json!({"Servers": servers.collect::<Vec<_>>(), "Index": 0})
    }

    /// Removes the server that has this value as its `what`.
    fn remove(
        &self,
        what: &str,
        value: &str,
        has_value: impl Fn(&ServerInfo) -> bool,
    ) -> Result<(Option<Ask>, Body), Error> {
        let refuse = |why: &str| Err(Error::Failed(format!("{what} \"{value}\" {why}")));
        let matching = self.servers.iter().filter(|server| has_value(server));
        // A dead voter goes before its replacement, and a healthy learner, such as a clone, before a healthy voter.
        let worth = |server: &&ServerInfo| {
            let is_healthy = self.is_healthy(server);
            (is_healthy, is_healthy == server.peer.votes)
        };
        let Some(found) = matching.min_by_key(worth) else {
            return refuse("was not found in the Raft configuration");
        };
        if self.voters().map(|server| server.id).eq([found.id]) {
            return refuse("is this server: the last one cannot be removed");
        }
        Ok((Some(Ask::Servers(ServerChange::Remove(found.id))), Body::Empty))
    }

    fn transfer(&self, node_id: Option<&str>) -> Result<Ask, Error> {
        let mut others = self.voters().filter(|server| server.id != self.own);
        match node_id {
            // The replica picks the follower with the longest log, which takes over fastest.
            None if others.next().is_some() => Ok(Ask::Transfer(None)),
            None => {
                Err(Error::Failed("there is no other voter that could become leader".to_owned()))
            }
            Some(id) => others
                .find(|server| server.peer.node_id == id || server.peer.name == id)
                .map(|server| Ask::Transfer(Some(server.id)))
                .ok_or_else(|| Error::Failed(format!("id \"{id}\" is not another voter"))),
        }
    }

    /// The section `raft` of `consul info`. `snapshot` is the last entry in the newest snapshot.
    #[must_use]
    pub fn raft_stats(&self, snapshot: LogId) -> Value {
        let raft = &self.raft;
        let last_contact = match raft.leader_contact {
            _ if raft.role == Role::Leader => "0".to_owned(),
            Some(at) => self.age(at),
            None => "never".to_owned(),
        };
        let describe = |server: &ServerInfo| {
            let suffrage = if server.peer.votes { "Voter" } else { "Nonvoter" };
            format!("{{Suffrage:{suffrage} ID:{} Address:{}}}", server.peer.node_id, server.address)
        };
        let servers: Vec<String> = self.servers.iter().map(describe).collect();
        json!({
            "applied_index": raft.applied_index.to_string(), "commit_index": raft.commit_index.to_string(),
            "fsm_pending": raft.commit_index.saturating_sub(raft.applied_index).to_string(), "last_contact": last_contact,
            "last_log_index": raft.last_log.index.to_string(), "last_log_term": raft.last_log.term.to_string(),
            "last_snapshot_index": snapshot.index.to_string(), "last_snapshot_term": snapshot.term.to_string(),
            "latest_configuration": format!("[{}]", servers.join(" ")), "latest_configuration_index": "0",
            "num_peers": self.voters().count().saturating_sub(1).to_string(), "protocol_version": "3",
            "protocol_version_max": "3", "protocol_version_min": "0", "snapshot_version_max": "1",
            "snapshot_version_min": "0", "state": format!("{:?}", raft.role), "term": raft.term.to_string(),
        })
    }
}
