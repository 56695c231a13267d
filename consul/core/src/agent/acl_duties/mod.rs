//! [`AclDuties`], the part that does a server's background work on ACL objects. `Requests` authorizes callers.
//!
//! - **Decides** when the leader creates the initial management token and deletes expired tokens; what a secondary datacenter
//!   replicates from the primary; and which agents are told to drop their cached tokens.
//! - **Owns** the round of replication. What requests report or wait for, such as the replicated index, is in `Requests`.
//! - **May call** `Requests` and `Shared`.

mod invalidation;
mod replication;

use uwasa_core::time::SECOND;

pub(super) use replication::Replication;

use super::io::ClusterError;
use super::requests::{Purpose, RequestState, Requests};
use super::shared::{Shared, Timer};
use crate::acl::{Kind, Token};
use crate::entry::AclChange;

/// How often expired tokens are deleted, and a failed duty is repeated. A token is refused from its expiry on.
const INTERVAL: u64 = 5 * SECOND;
/// Most tokens that one entry deletes.
const EXPIRED_MAX: usize = 4_096;

pub(super) struct AclDuties<'a> {
    replication: &'a mut Replication,
    requests: &'a mut RequestState,
    shared: &'a mut Shared,
}

impl<'a> AclDuties<'a> {
    pub(super) fn new(
        replication: &'a mut Replication,
        requests: &'a mut RequestState,
        shared: &'a mut Shared,
    ) -> Self {
        Self { replication, requests, shared }
    }

    fn requests(&mut self) -> Requests<'_> {
        Requests::new(self.requests, self.shared)
    }

    /// This server has become the leader, or its state was replaced.
    pub(super) fn begin_acl_duties(&mut self) {
        if self.shared.gate.settings.is_enabled
            && self.shared.is_leader()
            && self.shared.members.is_started
        {
            self.requests.acl.duties.is_initialized = false;
            self.restart_replication();
            self.run_acl_duties();
        }
    }

    pub(super) fn run_acl_duties(&mut self) {
        if !self.shared.is_leader() {
            return;
        }
        self.shared.set_timer(Timer::AclDuties, INTERVAL);
        if self.requests.acl.duties.is_waiting {
            return;
        }
        let now = self.shared.wall_nanos();
        let change = if self.requests().lacks_initial_token() {
            let secret = self.shared.gate.settings.initial_management.clone();
            AclChange::Initialize(Token::management(
                self.shared.new_id(),
                secret,
                "Initial Management Token",
                now,
            ))
        } else {
            self.requests.acl.duties.is_initialized = true;
            let expired = self.shared.view.store.acls().expired(now).take(EXPIRED_MAX);
            let expired: Vec<_> = expired.map(|accessor| (Kind::Token, accessor)).collect();
            if expired.is_empty() {
                return;
            }
            AclChange::Replace(expired, Vec::new())
        };
        self.requests.acl.duties.is_waiting = true;
        self.requests().propose_own(Purpose::AclDuty, change);
    }

    pub(super) fn on_acl_duty(&mut self, result: Result<(), ClusterError>) {
        self.requests.acl.duties.is_waiting = false;
        let Err(error) = result else {
            self.requests.acl.duties.is_initialized |=
                self.shared.view.store.acls().bootstrap_index > 0
                    && !self.requests().lacks_initial_token();
            return self.requests().review_tasks();
        };
        self.shared.set_timer(Timer::AclDuties, SECOND);
        if !error.is_unavailable()
            && std::mem::replace(&mut self.requests.acl.duties.failure, error.to_string())
                != error.to_string()
        {
            tracing::error!(target: "agent", "the leader cannot write ACL tokens: {error}");
        }
    }
}
