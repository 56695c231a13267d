//! Writes this agent's report for `consul doctor`.

use std::net::SocketAddr;

use uwasa_core::time::{Instant, MILLISECOND, SECOND};
use uwasa_core::trace::MemberStatus;

use super::Shared;
use crate::agent::io::DialStage;
use crate::doctor::{Divergence, FailedDial, HostFacts, Report, Resource, ServerFacts};
use crate::entry::ServerId;
use crate::replica::Follower;
use crate::server::View;

/// After this time, every dial that began before the agent started has ended, and another has followed it.
const START_TIME: u64 = 10 * SECOND;
/// Most members whose failure a report explains.
const CAUSES_MAX: usize = 8;
/// A voter counts as connected if the leader has heard it this recently.
const CONTACT_GAP_MAX: u64 = 500 * MILLISECOND;
/// A server that has just come back gets this long to catch up.
const CATCH_UP_TIME: u64 = 5 * SECOND;

impl Shared {
    pub(in crate::agent) fn report(&self, mut host: HostFacts, now: Instant) -> Report {
        let open = self.links.dialled.values().filter(|link| link.open.is_some());
        let foreign = self.wan.links.values().filter(|link| link.is_open());
        let reaches = open.map(|link| &link.name).chain(foreign.map(|link| &link.member.name));
        if self.is_server() {
            host.note_usage(Resource::State, self.view.store.bytes(), self.view.state_limit);
        }
        let status = &self.view.status;
        Report {
            time: u64::try_from(self.wall(now).as_millis()).unwrap_or(u64::MAX),
            is_starting: now.nanos_since(self.started) < START_TIME,
            has_leader: if self.is_server() {
                self.view.status.leader.is_some()
            } else {
                self.links.all_open().any(|(_, open)| open.leaderless.is_none())
            },
            server: self.is_server().then(|| self.server_facts(now)),
            reaches: reaches.cloned().collect(),
            dials: self.failed_dials(now),
            refused: self.troubles.refused(now),
            failures: self.failures(now),
            // An elected server names itself as the leader before it has committed anything.
            is_trying: self.trials.is_undecided(now)
                || status.leader == Some(status.id) && !status.leads,
            refuses_cluster: self.discovery.chooser.is_waiting(),
            host,
        }
    }

    /// The failed servers, about which the report should have the cause from `why`.
    pub(in crate::agent) fn failed_members(&self) -> Vec<String> {
        let servers = self.members.all().filter(|member| member.server_port.is_some());
        let failed = servers.filter(|it| it.status == MemberStatus::Failed);
        failed.map(|it| it.name.clone()).take(CAUSES_MAX).collect()
    }

    /// On the leader: the voters that autopilot finds unhealthy although they are connected, with the entries that each lacks. Other
    /// findings explain a voter that is down, or whose port is blocked.
    fn lagging_voters(&self, now: Instant) -> Vec<(String, u64)> {
        let View { raft, status, .. } = &*self.view;
        let describe = |(id, follower): (&ServerId, &Follower)| {
            let (peer, contact) = (status.servers.get(*id)?, follower.contact?);
            let is_connected = self.links.to(*id).is_some()
                && now.nanos_since(contact.last) < CONTACT_GAP_MAX
                && now.nanos_since(contact.since) >= CATCH_UP_TIME;
            let entries = raft.last_log.index.saturating_sub(follower.matched.index);
            (peer.votes && is_connected && !follower.keeps_up).then(|| (peer.name.clone(), entries))
        };
        raft.followers.iter().filter_map(describe).collect()
    }

    fn server_facts(&self, now: Instant) -> ServerFacts {
        let status = &self.view.status;
        let name = |id: ServerId| Some(status.servers.get(id)?.name.clone());
        let links = self.links.dialled.values();
        let strangers = links.filter(|it| it.open.as_ref().is_some_and(|open| open.is_stranger));
        ServerFacts {
            cluster: self.hello.cluster,
            leader: status.leader.and_then(name),
            voters: status.servers.voters().filter_map(name).collect(),
            is_reached: !self.links.accepted.is_empty(),
            waits: self.hello.waits.as_deref().map(without_paths),
            strangers: strangers.map(|link| link.name.clone()).collect(),
            divergence: Divergence {
                index: self.view.verdict.index,
                servers: self.view.diverged().filter_map(name).collect(),
            },
            lagging: self.lagging_voters(now),
            expects: self.settings.server.as_ref().map_or(0, |it| it.expect),
            lost_clients: self.troubles.lost_clients(now),
        }
    }

    fn failed_dials(&self, now: Instant) -> Vec<FailedDial> {
        let describe = |(server, addr, is_foreign): (&String, SocketAddr, bool)| {
            let failure = self.troubles.failed_dial(addr, now)?;
            let was_reached = failure.is_some_and(|it| it.stage != DialStage::Unreachable);
            // The server's complaint about the missing certificate is only the consequence.
            let (is_handshake, why) = if was_reached && self.obstacles.lacks_certificate() {
                (true, "the client gets no certificate from auto_encrypt, as its log explains")
            } else {
                failure.map_or((false, "no connection"), |it| {
                    (it.stage == DialStage::Refused, &it.why)
                })
            };
            let (server, why) = (server.clone(), why.to_owned());
            Some(FailedDial { server, is_foreign, port: addr.port(), is_handshake, why })
        };
        let own = self.links.dialled.values().filter(|it| self.discovery.is_alive(&it.name));
        let foreign = self.wan.links.values().map(|link| &link.member);
        let foreign = foreign.filter(|member| member.status == MemberStatus::Alive);
        own.map(|link| (&link.name, link.addr, false))
            .chain(foreign.map(|member| (&member.name, member.server_addr(), true)))
            .filter_map(describe)
            .collect()
    }
}

/// A waiting server and a failed write name the data directory and its files, which not every gossip member may know.
pub(super) fn without_paths(text: &str) -> String {
    let words = text.split(' ').map(|word| if word.contains(['/', '\\']) { "PATH" } else { word });
    words.collect::<Vec<_>>().join(" ")
}
