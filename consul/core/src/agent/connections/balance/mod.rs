//! Spreads the clients over the servers again after a disturbance, and closes the links that it has left behind.
//!
//! The n-th client by name takes server n modulo their number, so clients agree without a message or a random number. Only a
//! lost link, a second link or a new server begins a round: nothing moves in a steady cluster.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use uwasa_core::time::{Instant, MILLISECOND, SECOND};
use uwasa_core::trace::MemberStatus;

use super::Connections;
use crate::agent::io::{LinkId, Member, Output};
use crate::agent::shared::Timer;

/// The time without a disturbance before a round begins.
const QUIET: u64 = 20 * SECOND;
/// The time between the turns of two clients. Each move costs the servers a handshake and a full sync.
const SPACING: u64 = 20 * MILLISECOND;
const POLL_INTERVAL: u64 = SECOND;
/// How long the chosen server has to prove that it responds and has a leader.
const TRIAL_TIMEOUT: u64 = 3 * SECOND;
/// With more clients than this, their first, random choices were even enough to return to.
const FEW_CLIENTS: usize = 100;

#[derive(Default)]
enum Phase {
    #[default]
    Idle,
    Quiet,
    /// It waits for the list of members.
    Counting,
    /// It waits for its turn to move to this server.
    Queued(String),
    /// It tries this server until then.
    Trying(String, Instant),
    /// Calls go to the preferred link. Unless that is the chosen server's, another round follows.
    Draining {
        has_arrived: bool,
    },
}

#[derive(Default)]
pub(super) struct Balance {
    phase: Phase,
    /// The server in use before the disturbance, unless gossip has reported a new one since. Without such news the clients of
    /// the other servers stay, so none of them would take this one's place.
    home: Option<String>,
}

impl Balance {
    /// Whether a round waits for the list of members.
    pub(super) fn is_counting(&self) -> bool {
        matches!(self.phase, Phase::Counting)
    }
}

impl Connections<'_> {
    /// Begins a round once the cluster has been quiet.
    pub(super) fn rebalance_later(&mut self) {
        if self.shared.is_server() {
            return;
        }
        if matches!(self.balance.phase, Phase::Idle) {
            self.balance.home =
                self.shared.links.dialled.values().next().map(|link| link.name.clone());
        }
        self.enter(Phase::Quiet, QUIET);
    }

    pub(super) fn on_new_server(&mut self) {
        if !self.shared.links.dialled.is_empty() {
            self.rebalance_later();
            self.balance.home = None;
        }
    }

    fn enter(&mut self, phase: Phase, after: u64) {
        self.balance.phase = phase;
        self.shared.set_timer(Timer::Rebalance, after);
    }

    pub(in crate::agent) fn rebalance(&mut self) {
        match std::mem::take(&mut self.balance.phase) {
            Phase::Idle => {}
            _ if self.shared.discovery.usable().count() <= 1
                && self.shared.links.dialled.len() <= 1 => {}
            _ if !self.shared.links.has_leader(self.now) => self.enter(Phase::Quiet, QUIET),
            Phase::Quiet | Phase::Counting => {
                self.shared.emit(Output::ReadMembers);
                self.enter(Phase::Counting, QUIET);
            }
            Phase::Queued(name) => {
                let found = self.shared.discovery.usable().find(|(it, _)| **it == name);
                let addr = found.map(|(_, addr)| addr);
                match (self.shared.links.named(&name), addr) {
                    (Some(link), _) => self.shared.probe(link),
                    (None, Some(addr)) => self.dial(name.clone(), addr),
                    (None, None) => {}
                }
                self.enter(Phase::Trying(name, self.now.plus_nanos(TRIAL_TIMEOUT)), POLL_INTERVAL);
            }
            Phase::Trying(name, until) => self.try_server(name, until),
            Phase::Draining { has_arrived } => self.drain(has_arrived),
        }
    }

    /// Chooses this client's server and turn, if a round waits for the members.
    pub(in crate::agent) fn take_turn(&mut self, members: &[Arc<Member>]) {
        if !self.balance.is_counting() {
            return;
        }
        let clients = members
            .iter()
            .filter(|it| it.status == MemberStatus::Alive && it.server_addr().is_none());
        let rank = clients.clone().filter(|it| it.name < self.shared.settings.context.node).count();
        let servers: Vec<_> = self.shared.discovery.usable().map(|(name, _)| name).collect();
        let home = self
            .balance
            .home
            .as_ref()
            .filter(|it| servers.contains(it) && clients.count() > FEW_CLIENTS);
        if let Some(name) =
            home.or_else(|| Some(servers[rank.checked_rem(servers.len())?])).cloned()
        {
            self.enter(Phase::Queued(name), (rank as u64 + 1) * SPACING);
        }
    }

    fn try_server(&mut self, name: String, until: Instant) {
        let current = self.shared.links.any(self.now);
        let open = |link: Option<LinkId>| self.shared.links.open(link?);
        let chosen = self.shared.links.named(&name);
        // While ACLs are being switched on, a server without them would fail requests that work now.
        let has_arrived = open(chosen).zip(open(current)).is_some_and(|(new, old)| {
            new.probed.is_none() && new.leaderless.is_none() && (new.has_acls || !old.has_acls)
        });
        if !has_arrived && self.now < until {
            return self.enter(Phase::Trying(name, until), POLL_INTERVAL);
        }
        if has_arrived && chosen != current {
            tracing::debug!(target: "agent", "rebalancing: this agent now uses server {name}");
            self.requests.load.counters.moves += 1;
        }
        self.shared.links.preferred = if has_arrived { chosen } else { current };
        self.drain(has_arrived);
    }

    /// Moves blocking queries to the preferred link, and closes each other link once its calls have returned.
    fn drain(&mut self, has_arrived: bool) {
        let Some(kept) =
            self.shared.links.preferred.filter(|it| self.shared.links.any(self.now) == Some(*it))
        else {
            return self.enter(Phase::Quiet, QUIET);
        };
        for link in
            Vec::from_iter(self.shared.links.dialled.keys().copied().filter(|it| *it != kept))
        {
            self.requests().move_blocking_queries(link, kept);
            if self.shared.links.open(link).is_some() {
                if self.now < self.shared.links.downloads_until
                    || self.requests.tasks.all().any(|task| task.waits_on(link))
                {
                    continue;
                }
                // Its server may still owe the invalidation of a token that it has resolved.
                self.requests().expire_tokens();
            }
            self.close_dialled(link);
        }
        if self.shared.links.dialled.len() > 1 {
            self.enter(Phase::Draining { has_arrived }, POLL_INTERVAL);
        } else if !has_arrived {
            self.enter(Phase::Quiet, QUIET);
        }
    }
}
