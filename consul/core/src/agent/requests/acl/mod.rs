//! ACLs on the path of a request: the caller's rights, the cache of tokens, and writes of ACL objects.

mod cache;
mod expanded;
mod leader;
mod login;
mod replication;
mod resolve;
mod rights;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use cache::Cache;
pub(super) use cache::Key;
use leader::Duties;
pub(in crate::agent) use replication::ReplicationStatus;
use resolve::Lookup;

use super::Requests;
use crate::acl::DefaultPolicy;
use crate::agent::shared::Timer;
use crate::login::Logins;
use crate::mutant::Mutant;
use crate::rpc::{Hello, Invalidation};

#[derive(Default)]
pub(in crate::agent) struct AclState {
    cache: Cache,
    lookups: BTreeMap<Key, Lookup>,
    /// On a client: the default policy that a server with ACLs has announced last.
    servers_policy: Option<DefaultPolicy>,
    /// It stands for that of Consul's servers, which announce none.
    is_policy_assumed: bool,
    pub(in crate::agent) duties: Duties,
    logins: Logins,
    pub(in crate::agent) replication: ReplicationStatus,
}

impl Requests<'_> {
    /// A client has the greeting of a server. It may have missed invalidations while it had no link.
    pub(in crate::agent) fn meet_acls(&mut self, hello: &Hello) {
        self.meet_token_source(hello);
        let Some(policy) = hello.acl else { return };
        self.shared.local.expect_hidden_rows();
        let was_assumed =
            std::mem::replace(&mut self.acl.is_policy_assumed, self.shared.consul.are_used);
        if self.acl.servers_policy < Some(policy) && !was_assumed {
            // They were filtered by a laxer default.
            self.views.discard_rows();
        }
        if self.acl.servers_policy.replace(policy).is_none()
            && !self.shared.gate.settings.is_enabled
        {
            tracing::warn!(target: "agent", "the servers have ACLs on, and this agent has them off: its own endpoints are open to anybody; set acl.enabled");
        }
    }

    /// Expires the cached tokens, because the server at which they are looked up has been connected anew.
    pub(in crate::agent) fn meet_token_source(&mut self, hello: &Hello) {
        self.acl.cache.set_source(hello.cluster);
        self.expire_tokens();
    }

    pub(in crate::agent) fn invalidate(&mut self, invalidation: &Invalidation) {
        if self.shared.settings.mutant.is(Mutant::RevokedRightReturns) && invalidation.is_total {
            self.acl.cache.invalidate(&Invalidation { is_total: false, ..invalidation.clone() });
            self.acl.cache.end_ttls();
        } else if !self.keeps_tokens() {
            self.acl.cache.invalidate(invalidation);
            self.schedule_refresh(0);
        }
    }

    pub(in crate::agent) fn expire_tokens(&mut self) {
        if !self.keeps_tokens() {
            self.acl.cache.expire();
            self.schedule_refresh(0);
        }
    }

    fn schedule_refresh(&mut self, after: u64) {
        if self.acl.cache.unverified().next().is_some() {
            self.shared.advance_timer(Timer::RefreshTokens, after);
        }
    }

    fn keeps_tokens(&self) -> bool {
        self.shared.settings.mutant.is(if self.shared.is_server() {
            Mutant::ServerKeepsToken
        } else {
            Mutant::ClientKeepsToken
        })
    }
}
