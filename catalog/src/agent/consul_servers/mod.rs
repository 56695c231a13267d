//! A client under the servers of HashiCorp's Consul. Its driver translates the calls; this decides when it gives up on them.

use std::net::SocketAddr;

use uwasa_core::tags::Tags;
use uwasa_core::time::{Instant, SECOND};

use super::known_servers::Cluster;
use super::timers::Timer;
use super::{Agent, ClusterError, LinkId, Output, pools};
use crate::mutant::Mutant;
use crate::rpc::{Hello, LEVEL};

/// How long after its start a client tries Consul's servers before it gives up. Gossip detects stopped servers sooner.
const TRIAL_TIMEOUT: u64 = 25 * SECOND;
/// After a return to Consul's servers, a restore may set this node's checks back, and they do not announce it. So for this
/// long, anti-entropy runs at a short interval.
const RESTORE_WINDOW: u64 = 600 * SECOND;
const RESTORE_SYNC_INTERVAL: u64 = 5 * SECOND;

/// What the gossip tags of one of Consul's servers say. Its port has no greeting.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ConsulServer {
    /// Major, minor and patch; 0 where the tag cannot be read.
    pub version: [u16; 3],
    pub has_acls: bool,
}

impl ConsulServer {
    /// `None` for any other member.
    #[must_use]
    pub fn of(tags: &Tags) -> Option<Self> {
        let mut numbers =
            tags.get("build").unwrap_or_default().split(|it: char| !it.is_ascii_digit());
        pools::is_consul_server(tags).then(|| Self {
            version: [(); 3].map(|()| numbers.next().and_then(|it| it.parse().ok()).unwrap_or(0)),
            has_acls: tags.get("acls") != Some("0"),
        })
    }
}

#[derive(Default)]
pub(super) struct ConsulServers {
    pub(super) are_used: bool,
    /// A server of either kind has answered anti-entropy since the start.
    has_synced: bool,
    /// The servers in use have answered its last fetch.
    pub(super) has_fetched: bool,
    /// The link on which the last reply to such a fetch arrived.
    pub(super) fetched_on: Option<LinkId>,
    /// The last attempt has failed for a reason that does not pass.
    is_refused: bool,
    /// During the trial, since when no live server can be called.
    pub(super) unusable_since: Option<Instant>,
    /// When this client has last returned from Uwasa's servers.
    returned_at: Option<Instant>,
}

impl Agent {
    /// Whether this client calls Consul's servers.
    #[doc(hidden)]
    #[must_use]
    pub fn uses_consul(&self) -> bool {
        self.consul.are_used
    }

    /// The link on which this client would send a call now, and the address of its server.
    #[doc(hidden)]
    #[must_use]
    pub fn current_server(&self) -> Option<(LinkId, SocketAddr)> {
        let link = self.links.any(self.now)?;
        Some((link, self.links.dialled.get(&link)?.addr))
    }

    /// The server of a link if it is one of Consul's, with the greeting that stands for its tags.
    #[doc(hidden)]
    #[must_use]
    pub fn consul_server(&self, link: LinkId) -> Option<(ConsulServer, Hello)> {
        let called = self.links.dialled.get(&link).map(|it| &it.name);
        let name = called.or_else(|| self.discovery.chooser.observed(link))?.clone();
        let server = self.members.get(&name)?.consul?;
        let acl = server.has_acls.then(|| self.gate().policy().unwrap_or_default());
        Some((server, Hello { name, level: LEVEL, acl, ..Hello::default() }))
    }

    /// Follows the kind of the chosen servers, and times the trial of Consul's.
    pub(super) fn follow_kind(&mut self) {
        let chosen = self.discovery.chooser.uses_consul();
        if chosen == Some(true) && !self.consul.has_synced {
            self.timers.advance(Timer::ConsulTrial, self.now.plus_nanos(SECOND));
        } else {
            self.consul.unusable_since = None;
            self.timers.clear(Timer::ConsulTrial);
        }
        let Some(is_consul) = chosen.filter(|it| *it != self.consul.are_used) else { return };
        self.consul.are_used = is_consul;
        let program = if is_consul { "HashiCorp Consul" } else { "Uwasa" };
        tracing::info!(target: "agent", "this agent now uses the servers that run {program}");
        // A server changes its kind under the same name and address.
        for link in Vec::from_iter(self.links.dialled.keys().copied()) {
            self.close_dialled(link);
            self.fail_calls_on(link);
        }
    }

    /// Anti-entropy has fetched this node's rows, or has failed to.
    pub(super) fn note_fetch(&mut self, error: Option<&ClusterError>) {
        self.consul.is_refused = error.is_some_and(ClusterError::is_refusal);
        self.consul.has_synced |= error.is_none();
        self.consul.has_fetched = error.is_none();
        if let Some(link) = self.consul.fetched_on.take() {
            self.confirm_servers(link);
        }
        if self.consul.are_used && error.is_none() {
            self.timers.clear(Timer::ConsulTrial);
            // Consul 1.8 does not store them, so they would differ in every round.
            self.local.omits_timings = true;
            if self.consul.returned_at.is_some_and(|at| self.now.nanos_since(at) < RESTORE_WINDOW) {
                self.anti_entropy.advance_full_sync(self.now.plus_nanos(RESTORE_SYNC_INTERVAL));
            }
        }
    }

    /// Binds a client to its servers, once they serve it and have a leader. Only the server that has just spoken on `link` can
    /// vouch for the leader, because the link to a crashed server stays open for seconds.
    pub(super) fn confirm_servers(&mut self, link: LinkId) {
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
        self.remember_choice(before);
    }

    /// Saves the memory of a client whose own cluster may have been another one `before`.
    pub(super) fn remember_choice(&mut self, before: Option<Cluster>) {
        let is_consul = self.discovery.chooser.memory.own == Some(Cluster::Consul);
        if is_consul && before.is_some_and(|it| it != Cluster::Consul) {
            self.consul.returned_at = Some(self.now);
        }
        self.remember_servers();
    }

    /// Servers that only lack a leader are no reason to give up.
    pub(super) fn check_consul_trial(&mut self) {
        let is_unusable = self.consul.is_refused || self.links.all_open().next().is_none();
        let since = &mut self.consul.unusable_since;
        *since = is_unusable.then(|| since.unwrap_or(self.now));
        if since.is_some_and(|at| self.now.nanos_since(at) >= TRIAL_TIMEOUT) {
            self.outputs.push_back(Output::Stranded);
        } else {
            self.set_timer(Timer::ConsulTrial, SECOND);
        }
    }
}

#[cfg(test)]
mod tests;
