//! ACLs in an agent: whose request it is, what follows a change of tokens, and the leader's duties.

mod aliases;
mod cache;
mod expanded;
mod leader;
mod login;
mod replication;
mod resolve;
mod rights;
mod settings;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use uwasa_core::time::{Instant, duration_nanos};

use super::timers::Timer;
use super::{Agent, LinkId, Output};
use crate::acl::{DefaultPolicy, Secret};
use crate::http::TokenKind;
use crate::login::{LoginWrite, Logins};
use crate::mutant::Mutant;
use crate::rpc::{Credential, Hello, Invalidation, Message, RpcRequest};
use crate::store::Store;
pub(super) use cache::Key;
pub(super) use login::continue_logins;
pub use settings::{AclSettings, AgentTokens, DownPolicy, Gate};

pub(super) struct AclState {
    pub(super) gate: Arc<Gate>,
    cache: cache::Cache,
    lookups: BTreeMap<Key, resolve::Lookup>,
    /// On a client: the default policy that a server with ACLs has announced last.
    servers_policy: Option<DefaultPolicy>,
    /// It stands for that of Consul's servers, which announce none.
    is_policy_assumed: bool,
    aliases: aliases::Rounds,
    duties: leader::Duties,
    logins: Logins,
    replication: replication::Replication,
}

impl AclState {
    pub(super) fn new(settings: &AclSettings, datacenter: &str) -> Self {
        Self {
            gate: Arc::new(Gate::new(settings.clone(), datacenter.into())),
            cache: cache::Cache::default(),
            lookups: BTreeMap::new(),
            servers_policy: None,
            is_policy_assumed: false,
            aliases: aliases::Rounds::default(),
            duties: leader::Duties::default(),
            logins: Logins::default(),
            replication: replication::Replication::default(),
        }
    }
}

impl Agent {
    /// The ACL settings and the current tokens.
    #[must_use]
    pub fn gate(&self) -> &Arc<Gate> {
        &self.acl.gate
    }

    /// Replaces the tokens of this agent. What ACLs have kept out of the catalog is tried again.
    pub fn set_tokens(&mut self, tokens: AgentTokens, now: Instant) {
        self.now = now;
        if self.acl.gate.settings.tokens != tokens {
            let mut gate = Gate::clone(&self.acl.gate);
            gate.settings.tokens = tokens;
            self.acl.gate = Arc::new(gate);
            self.request_sync(true);
            self.settle();
        }
    }

    fn wall_nanos(&self) -> u64 {
        duration_nanos(self.wall(self.now))
    }

    /// Who this agent is in requests about its own node.
    pub(super) fn own_credential(&self) -> Credential {
        if self.is_server() { Credential::Server } else { self.credential(TokenKind::Agent) }
    }

    pub(super) fn credential(&self, kind: TokenKind) -> Credential {
        Credential::Token(self.acl.gate.token(kind).clone())
    }

    /// The caller of a request that has come to this agent without a token.
    pub(super) fn default_credential(&self, request: &RpcRequest) -> Credential {
        // A caller without a token must not log out the token that all such callers share.
        if matches!(request, RpcRequest::Api(it) if matches!(it.login(), Some(LoginWrite::Logout)))
        {
            return Credential::default();
        }
        self.credential(if matches!(request, RpcRequest::Dns(_)) {
            TokenKind::Dns
        } else {
            TokenKind::Default
        })
    }

    /// A local token counts as none in another datacenter, and does not travel there.
    pub(super) fn credential_abroad(&self, credential: &Credential) -> Credential {
        let is_local = |token: &Secret| {
            self.view
                .store
                .acls()
                .token_by_secret(token.expose())
                .is_some_and(|row| row.object.is_local)
        };
        match credential {
            Credential::Token(token) if !is_local(token) => credential.clone(),
            _ => Credential::default(),
        }
    }

    /// A client has the greeting of a server. It may have missed invalidations while it had no link.
    pub(super) fn meet_acls(&mut self, hello: &Hello) {
        self.acl.cache.set_source(hello.cluster);
        self.expire_tokens();
        let Some(policy) = hello.acl else { return };
        self.local.expect_hidden_rows();
        let was_assumed = std::mem::replace(&mut self.acl.is_policy_assumed, self.consul.are_used);
        if self.acl.servers_policy < Some(policy) && !was_assumed {
            // They were filtered by a laxer default.
            self.views.discard_rows();
        }
        if self.acl.servers_policy.replace(policy).is_none() && !self.acl.gate.settings.is_enabled {
            tracing::warn!(target: "agent", "the servers have ACLs on, and this agent has them off: its own endpoints are open to anybody; set acl.enabled");
        }
    }

    pub(super) fn invalidate(&mut self, invalidation: &Invalidation) {
        if self.settings.mutant.is(Mutant::RevokedRightReturns) && invalidation.is_total {
            self.acl.cache.invalidate(&Invalidation { is_total: false, ..invalidation.clone() });
            self.acl.cache.end_ttls();
        } else if !self.keeps_tokens() {
            self.acl.cache.invalidate(invalidation);
            self.schedule_refresh(0);
        }
    }

    pub(super) fn expire_tokens(&mut self) {
        if !self.keeps_tokens() {
            self.acl.cache.expire();
            self.schedule_refresh(0);
        }
    }

    fn schedule_refresh(&mut self, after: u64) {
        if self.acl.cache.unverified().next().is_some() {
            self.timers.advance(Timer::RefreshTokens, self.now.plus_nanos(after));
        }
    }

    fn keeps_tokens(&self) -> bool {
        self.settings.mutant.is(if self.is_server() {
            Mutant::ServerKeepsToken
        } else {
            Mutant::ClientKeepsToken
        })
    }

    /// Ends cached tokens at the agents that ask this server.
    fn broadcast(&mut self, invalidation: &Invalidation) {
        let is_primary = self.acl.gate.primary().is_none();
        let callers = self.links.accepted.iter();
        let callers =
            callers.filter(|(_, it)| it.caches_tokens && (is_primary || it.foreign.is_none()));
        self.outputs.extend(
            callers.map(|(link, _)| Output::Send(*link, Message::Invalidate(invalidation.clone()))),
        );
    }

    /// A server of another datacenter reports changed tokens.
    pub(super) fn on_remote_invalidation(&mut self, link: LinkId, invalidation: &Invalidation) {
        if self.acl.gate.primary() == Some(self.peer_datacenter(link)) {
            self.invalidate(invalidation);
            self.broadcast(&Invalidation { index: 0, ..invalidation.clone() });
        }
    }

    /// A server of another datacenter has been connected. The primary may have changed anything meanwhile, even its history.
    pub(super) fn meet_remote_acls(&mut self, link: LinkId, hello: &Hello) {
        if self.acl.gate.primary() == Some(self.peer_datacenter(link)) {
            self.acl.cache.set_source(hello.cluster);
            self.expire_tokens();
            self.broadcast(&Invalidation { is_total: true, ..Invalidation::default() });
            if !self.settings.mutant.is(Mutant::PrimaryRebuiltAcls) {
                self.replicate_all();
            }
        }
    }

    /// Follows a new state of this server.
    pub(super) fn on_acl_changes(&mut self, before: &Store) {
        let store = &self.view.store;
        let is_restored =
            store.restored_at() != before.restored_at() || before.has_acls() && !store.has_acls();
        if !self.acl.gate.settings.is_enabled
            || !is_restored && store.acls().index == before.acls().index
        {
            return;
        }
        let (accessors, is_total) = store.acls().changed_after(before.acls().index);
        let (is_total, index) = (is_total || is_restored, store.modify_index());
        if is_total || !accessors.is_empty() {
            // This server's cache follows the primary, which has reported changed rules before they were replicated.
            let named = Invalidation { accessors, ..Invalidation::default() };
            self.invalidate(&named);
            if is_total {
                self.expire_tokens();
            }
            self.broadcast(&Invalidation { is_total, index, ..named });
        }
        if is_restored {
            self.begin_acl_duties();
        }
    }
}
