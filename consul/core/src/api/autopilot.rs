//! What autopilot reports: its configuration, and the health of the servers.

use std::time::Duration;

use serde_json::{Map, Value, json};
use uwasa_core::time::Instant;

use super::{Body, Cluster, Format, ServerInfo};
use crate::store::AutopilotRow;

/// A summary of the servers' health.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClusterHealth {
    /// All voters are healthy, and the leader commits.
    pub is_healthy: bool,
    /// How many voters may fail without losing the quorum.
    pub failure_tolerance: usize,
}

impl Cluster {
    pub(super) fn autopilot_config(&self) -> Value {
        let AutopilotRow { config, create_index, modify_index } = self.autopilot;
        let text = |time: Duration| {
            uwasa_core::duration::format(i64::try_from(time.as_nanos()).unwrap_or(i64::MAX))
        };
        json!({
            "CleanupDeadServers": config.cleanup_dead_servers, "LastContactThreshold": text(config.last_contact_threshold),
            "MaxTrailingLogs": config.max_trailing_logs, "MinQuorum": config.min_quorum,
            "ServerStabilizationTime": text(config.server_stabilization_time), "RedundancyZoneTag": "",
            "DisableUpgradeMigration": false, "UpgradeVersionTag": "", "CreateIndex": create_index, "ModifyIndex": modify_index,
        })
    }

    pub(super) fn is_healthy(&self, server: &ServerInfo) -> bool {
        if self.verdict.diverged.contains(&server.id) {
            return false;
        }
        let is_alive = server.id == self.own || server.status == "alive";
        if self.leader != Some(self.own) {
            return is_alive && self.leader.is_some();
        }
        is_alive
            && (server.id == self.own
                || self.raft.followers.get(&server.id).is_some_and(|it| it.keeps_up))
    }

    /// The health of the voters. Only the leader knows who lags; a follower goes by gossip, and by whether there is a leader.
    #[must_use]
    pub fn health(&self) -> ClusterHealth {
        let voters = self.voters().count();
        let healthy = self.voters().filter(|it| !self.cannot_commit && self.is_healthy(it)).count();
        ClusterHealth {
            is_healthy: voters > 0 && healthy == voters,
            failure_tolerance: healthy.saturating_sub(voters / 2 + 1),
        }
    }

    /// What both reports say of a server.
    fn describe(
        &self,
        server: &ServerInfo,
        version: &str,
        timestamp: &impl Fn(Instant) -> String,
    ) -> Value {
        let (is_own, follower) = (server.id == self.own, self.raft.followers.get(&server.id));
        let last = if is_own {
            self.raft.last_log
        } else {
            follower.map(|it| it.matched).unwrap_or_default()
        };
        let contact = follower.and_then(|it| it.contact);
        let last_contact = match contact {
            Some(contact) => self.age(contact.last),
            None if is_own => "0s".to_owned(),
            None => "-1ns".to_owned(),
        };
        let mut shape = json!({
            "ID": server.peer.node_id, "Name": server.peer.name, "Address": server.address, "Version": version,
            "LastContact": last_contact, "LastTerm": last.term, "LastIndex": last.index, "Healthy": self.is_healthy(server),
            "StableSince": timestamp(contact.map_or(Instant::ZERO, |it| it.since)),
        });
        if self.verdict.diverged.contains(&server.id) {
            shape["Diverged"] = json!(true);
        }
        shape
    }

    /// The result of the last state check.
    pub(crate) fn verdict_report(&self, format: Format<'_>) -> Body {
        let describe = |server: &ServerInfo| {
            let hash = self.verdict.hashes.get(&server.id).map(|hash| format!("{hash:016x}"));
            let status = match hash {
                _ if self.verdict.diverged.contains(&server.id) => "diverged",
                Some(_) => "ok",
                None => "unchecked",
            };
            json!({"ID": server.peer.node_id, "Node": server.peer.name, "Address": server.address, "Hash": hash, "Status": status})
        };
        let servers: Vec<Value> = self.servers.iter().map(describe).collect();
        format.json(&json!({"Index": self.verdict.index, "Servers": servers}))
    }

    fn gossip_status(&self, server: &ServerInfo) -> &'static str {
        if server.id == self.own { "alive" } else { server.status }
    }

    pub(super) fn health_report(
        &self,
        version: &str,
        timestamp: impl Fn(Instant) -> String,
        format: Format<'_>,
    ) -> Body {
        let describe = |server: &ServerInfo| {
            let mut shape = self.describe(server, version, &timestamp);
            shape["SerfStatus"] = json!(self.gossip_status(server));
            shape["Leader"] = json!(self.leader == Some(server.id));
            shape["Voter"] = json!(server.peer.votes);
            shape
        };
        let ClusterHealth { is_healthy, failure_tolerance } = self.health();
        let servers: Vec<Value> = self.servers.iter().map(describe).collect();
        let report = json!({"Healthy": is_healthy, "FailureTolerance": failure_tolerance, "Servers": servers});
        let report = crate::json::write(&report, format.pretty).into();
        if is_healthy { Body::Json(report) } else { Body::Unhealthy(report) }
    }

    pub(super) fn autopilot_state(
        &self,
        version: &str,
        timestamp: impl Fn(Instant) -> String,
    ) -> Value {
        let describe = |server: &ServerInfo| {
            let mut shape = self.describe(server, version, &timestamp);
            shape["NodeStatus"] = json!(self.gossip_status(server));
            shape["Status"] = json!(match server.peer.votes {
                _ if self.leader == Some(server.id) => "leader",
                true => "voter",
                false => "non-voter",
            });
            shape["Meta"] = json!({});
            shape["NodeType"] = json!("voter");
            (server.peer.node_id.clone(), shape)
        };
        let ClusterHealth { is_healthy, failure_tolerance } = self.health();
        let leader = self.servers.iter().find(|server| self.leader == Some(server.id));
        json!({
            "Healthy": is_healthy, "FailureTolerance": failure_tolerance,
            "Leader": leader.map_or("", |server| &server.peer.node_id),
            "Voters": self.voters().map(|server| &server.peer.node_id).collect::<Vec<_>>(),
            "Servers": self.servers.iter().map(describe).collect::<Map<_, _>>(),
        })
    }
}
