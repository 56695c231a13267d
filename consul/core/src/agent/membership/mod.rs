//! [`Membership`], the part that makes the catalog follow gossip, and takes this agent out of the cluster.
//!
//! - **Decides** which members the agent keeps, and when it reads them all again; what the leader writes to the catalog when another
//!   node joins, fails or leaves; and the steps of this agent's graceful leave.
//! - **Owns** the leader's pass over the members, and the interval of the scans. The members themselves are in `Shared`.
//! - **May call** `Requests` and `Shared`.

mod leave;
mod nodes;
mod reconcile;

use std::sync::Arc;

use uwasa_core::collections::CollectTree as _;
use uwasa_core::time::SECOND;
use uwasa_core::trace::MemberStatus;

use reconcile::Reconciler;

use super::io::{Member, Output};
use super::requests::{RequestState, Requests};
use super::shared::{Shared, Timer};
use crate::entry::folded;

/// How often all members are read, which makes up for a lost event.
const SCAN_INTERVAL: u64 = 60 * SECOND;
/// Gossip reports no event when a leaving member turns out to be alive. While one is leaving, scans begin after this time,
/// which then doubles.
const FIRST_SCAN: u64 = SECOND / 2;
/// The longest pause while a server is leaving: until a scan shows it alive, it has no vote and no clients.
const SERVER_SCAN_MAX: u64 = 4 * SECOND;

/// What [`Membership`] keeps between calls.
pub(super) struct MembershipState {
    reconciler: Reconciler,
    scan_interval: u64,
}

impl Default for MembershipState {
    fn default() -> Self {
        Self { reconciler: Reconciler::default(), scan_interval: FIRST_SCAN }
    }
}

pub(super) struct Membership<'a> {
    reconciler: &'a mut Reconciler,
    scan_interval: &'a mut u64,
    requests: &'a mut RequestState,
    shared: &'a mut Shared,
}

impl<'a> Membership<'a> {
    pub(super) fn new(
        state: &'a mut MembershipState,
        requests: &'a mut RequestState,
        shared: &'a mut Shared,
    ) -> Self {
        let MembershipState { reconciler, scan_interval } = state;
        Self { reconciler, scan_interval, requests, shared }
    }

    fn requests(&mut self) -> Requests<'_> {
        Requests::new(self.requests, self.shared)
    }

    /// Records a change of a member. Returns whether it concerns a server.
    pub(super) fn note_member(&mut self, member: Arc<Member>) -> bool {
        self.requests.views.set_failed(&member.folded_name, member.is_gone());
        let servers = &self.shared.view.status.servers;
        let is_server = member.server_port.is_some()
            || servers.all().any(|(_, peer)| member.is_client_in_place_of(peer));
        let before = if self.shared.members.matters(&member) {
            if member.status == MemberStatus::Leaving {
                *self.scan_interval = FIRST_SCAN;
                self.shared.advance_timer(Timer::ScanMembers, FIRST_SCAN);
            }
            self.shared.members.by_name.insert(member.name.clone(), member)
        } else {
            self.shared.members.by_name.remove(&member.name)
        };
        is_server || before.is_some_and(|before| before.server_port.is_some())
    }

    pub(super) fn note_members(&mut self, members: Vec<Arc<Member>>) {
        self.requests.views.replace_failed(
            members
                .iter()
                .filter(|it| it.is_gone())
                .map(|it| it.folded_name.clone())
                .collect_tree(),
        );
        let kept = members.into_iter().filter(|member| self.shared.members.matters(member));
        self.shared.members.by_name =
            kept.map(|member| (member.name.clone(), member)).collect_tree();
        let leaving =
            self.shared.members.all().filter(|member| member.status == MemberStatus::Leaving);
        let pause_max = leaving
            .map(|it| if it.server_port.is_some() { SERVER_SCAN_MAX } else { SCAN_INTERVAL })
            .min();
        let interval = &mut *self.scan_interval;
        *interval = pause_max.map_or(FIRST_SCAN, |max| max.min(2 * *interval));
        let pause = if pause_max.is_some() { *interval } else { SCAN_INTERVAL };
        self.shared.set_timer(Timer::ScanMembers, pause);
    }

    pub(super) fn scan_members(&mut self) {
        self.shared.emit(Output::ReadMembers);
    }

    /// Removes a member that gossip has forgotten. Returns whether it was a server.
    pub(super) fn note_reaped(&mut self, name: &str) -> bool {
        self.requests.views.set_failed(&folded(name), false);
        self.shared.members.by_name.remove(name).is_some_and(|gone| gone.server_port.is_some())
    }
}
