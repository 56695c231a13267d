//! Whether a client uses the servers of HashiCorp's Consul, and when it binds itself to the servers in use.

use uwasa_core::time::Instant;

use super::Shared;
use super::known_servers::Cluster;
use crate::agent::io::LinkId;
use crate::mutant::Mutant;

#[derive(Default)]
pub(in crate::agent) struct ConsulServers {
    pub(in crate::agent) are_used: bool,
    /// A server of either kind has answered anti-entropy since the start.
    pub(in crate::agent) has_synced: bool,
    /// The servers in use have answered its last fetch.
    pub(in crate::agent) has_fetched: bool,
    /// The link on which the last reply to such a fetch arrived.
    pub(in crate::agent) fetched_on: Option<LinkId>,
    /// The last attempt has failed for a reason that does not pass.
    pub(in crate::agent) is_refused: bool,
    /// During the trial, since when no live server can be called.
    pub(in crate::agent) unusable_since: Option<Instant>,
    /// When this client has last returned from Uwasa's servers.
    pub(in crate::agent) returned_at: Option<Instant>,
}

impl Shared {
    /// Binds a client to its servers, once they serve it and have a leader. Only the server that has just spoken on `link` can
    /// vouch for the leader, because the link to a crashed server stays open for seconds.
    pub(in crate::agent) fn confirm_servers(&mut self, link: LinkId) {
        let is_led = self.links.open(link).is_some_and(|it| it.leaderless.is_none());
        if self.is_server() || !self.consul.has_fetched || !is_led {
            return;
        }
        let chooser = &mut self.discovery.chooser;
        let before = chooser.memory.own;
        chooser.confirm(self.now);
        if self.settings.mutant.is(Mutant::RetiredServersBootFirst) {
            chooser.memory.predecessors.clear();
        }
        // These servers work, so a later move must wait for their data even if one has the name of a pruned member.
        self.awaited.released.clear();
        self.remember_choice(before);
        if before != self.discovery.chooser.memory.own {
            self.name_consul_servers();
        }
    }

    /// Saves the memory of a client whose own cluster may have been another one `before`.
    pub(in crate::agent) fn remember_choice(&mut self, before: Option<Cluster>) {
        let is_consul = self.discovery.chooser.memory.own == Some(Cluster::Consul);
        if is_consul && before.is_some_and(|it| it != Cluster::Consul) {
            self.consul.returned_at = Some(self.now);
        }
        self.remember_servers();
    }
}
