//! Whether a rolling update may stop the next server. Each server decides that itself, so it needs no token and no leader.

use std::collections::BTreeMap;

use thiserror::Error;

use super::Shared;
use crate::doctor::{Finding, judge_voters};
use crate::entry::{Peer, ServerId};

#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub(in crate::agent) enum NotReady {
    #[error("this agent is a client: ask a server")]
    Client,
    #[error("this server is leaving")]
    Leaving,
    #[error(
        "this server has no data, and cannot join the servers that run HashiCorp Consul: move all servers together"
    )]
    AmongConsul,
    #[error(
        "the cluster of {0} was moved, recovered or copied from that of this server. If this server is retired, stop and disable \
         it. If that cluster is only a copy, stop its servers, and run for each: consul force-leave NAME"
    )]
    Succeeded(String),
    #[error("this server belongs to no cluster yet")]
    NoCluster,
    #[error("this server has no leader")]
    NoLeader,
    #[error("this server does not vote yet")]
    NoVote,
    #[error("this server lags behind the leader")]
    Behind,
    #[error("the leader cannot commit writes")]
    CannotCommit,
    #[error("{healthy} of {voters} voters are healthy, so none may be stopped.{causes}")]
    NoTolerance { healthy: usize, voters: usize, causes: String },
}

impl Shared {
    /// `expect` is `bootstrap_expect`.
    pub(in crate::agent) fn check_readiness(&self, expect: usize) -> Result<(), NotReady> {
        let (view, status) = (&self.view, &self.view.status);
        if status.id == 0 {
            Err(NotReady::NoCluster)
        } else if status.leader.is_none() {
            Err(NotReady::NoLeader)
        } else if !status.servers.voters().any(|id| id == status.id) {
            Err(NotReady::NoVote)
        } else if status.is_behind || !status.leads && view.raft.current_at.is_none() {
            Err(NotReady::Behind)
        } else if self.cannot_commit(self.now) {
            Err(NotReady::CannotCommit)
        } else {
            self.check_tolerance(expect)
        }
    }

    fn check_tolerance(&self, expect: usize) -> Result<(), NotReady> {
        let all = || self.view.status.servers.all().filter(|(_, peer)| peer.votes);
        let members = all().filter_map(|(_, peer)| self.members.get(&peer.name));
        let findings = judge_voters(self.survey(members, self.now));
        let mut unhealthy: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (id, peer) in all() {
            if let Some(flaw) = self.flaw(id, peer, &findings) {
                unhealthy.entry(flaw).or_default().push(&peer.name);
            }
        }
        let voters = all().count();
        // Raft's heartbeats tell how many voters lag, but not which, and a leader of any release sends them.
        let lagging = usize::try_from(self.view.raft.lagging_voters).unwrap_or(voters);
        let healthy =
            voters.saturating_sub(unhealthy.values().map(Vec::len).sum::<usize>().max(lagging));
        // One or two servers never tolerate a stop, and must still become ready.
        let needed = if expect == voters { voters.min(voters / 2 + 2) } else { voters / 2 + 2 };
        if healthy >= needed {
            return Ok(());
        }
        let causes = unhealthy.iter().map(|(flaw, names)| format!(" {}: {flaw}", names.join(", ")));
        Err(NotReady::NoTolerance { healthy, voters, causes: causes.collect() })
    }

    /// Why a voter is not healthy.
    fn flaw<'a>(&self, id: ServerId, peer: &Peer, findings: &'a [Finding]) -> Option<&'a str> {
        let is_other = id != self.view.status.id;
        if is_other && !self.discovery.is_alive(&peer.name) {
            Some("It has failed or left.")
        } else if self.view.verdict.diverged.contains(&id) {
            Some("Its state has diverged.")
        } else if let Some(it) = findings.iter().find(|it| it.nodes.contains(&peer.name)) {
            Some(&it.message)
        } else {
            (is_other && self.links.to(id).is_none()).then_some("It is not connected.")
        }
    }
}
