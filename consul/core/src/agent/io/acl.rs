//! The ACL settings of an agent, and the [`Gate`] that looks tokens up in a server's own state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub use uwasa_consul_types::DownPolicy;
use uwasa_core::time::duration_nanos;

use crate::acl::{Audit, Authorizer, DefaultPolicy, Identity, Secret};
use crate::api::is_local;
use crate::http::TokenKind;
use crate::store::Store;

/// The tokens of an agent.
pub type AgentTokens = BTreeMap<TokenKind, Secret>;

/// The `acl` block of the configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AclSettings {
    /// Without this, the agent only passes tokens on.
    pub is_enabled: bool,
    /// A client follows its servers if theirs is stricter.
    pub default_policy: DefaultPolicy,
    /// What holds when a token cannot be looked up.
    pub down_policy: DownPolicy,
    /// How long a token is cached with its rules.
    pub ttl: Duration,
    /// Listing keys needs `list` on the prefix.
    pub has_key_list: bool,
    /// The datacenter that owns the ACL objects; empty for the own one.
    pub primary: String,
    /// A secondary datacenter copies the global tokens too.
    pub replicates_tokens: bool,
    /// A management token that each new leader creates if it is absent.
    pub initial_management: Secret,
    /// The tokens at the start.
    pub tokens: AgentTokens,
}

impl Default for AclSettings {
    fn default() -> Self {
        Self {
            is_enabled: false,
            default_policy: DefaultPolicy::default(),
            down_policy: DownPolicy::default(),
            ttl: Duration::from_secs(30),
            has_key_list: false,
            primary: String::new(),
            replicates_tokens: false,
            initial_management: Secret::default(),
            tokens: AgentTokens::new(),
        }
    }
}

/// An agent's ACL settings with its current tokens. It is immutable, so drivers use it to answer reads without the agent.
#[derive(Clone, Debug)]
pub struct Gate {
    pub(in crate::agent) settings: AclSettings,
    datacenter: Arc<str>,
    audit: Arc<Audit>,
}

impl Gate {
    pub(in crate::agent) fn new(settings: AclSettings, datacenter: Arc<str>) -> Self {
        Self { settings, datacenter, audit: Arc::default() }
    }

    /// What this agent has allowed only by the default policy.
    #[must_use]
    pub fn audit(&self) -> &Audit {
        &self.audit
    }

    /// The token of this kind; empty if there is none.
    #[must_use]
    pub fn token(&self, kind: TokenKind) -> &Secret {
        static NONE: Secret = Secret::NONE;
        let own = self.settings.tokens.get(&kind).filter(|token| !token.is_empty());
        match kind {
            TokenKind::Agent | TokenKind::Dns | TokenKind::Registration => {
                own.unwrap_or_else(|| self.token(TokenKind::Default))
            }
            TokenKind::Default | TokenKind::Recovery | TokenKind::Replication => {
                own.unwrap_or(&NONE)
            }
        }
    }

    /// The default policy, if ACLs are on.
    pub(in crate::agent) fn policy(&self) -> Option<DefaultPolicy> {
        self.settings.is_enabled.then_some(self.settings.default_policy)
    }

    /// The primary datacenter, if ACLs are on and it is another one.
    pub(in crate::agent) fn primary(&self) -> Option<&str> {
        let primary = &*self.settings.primary;
        (self.settings.is_enabled && !is_local(primary, &self.datacenter)).then_some(primary)
    }

    /// Whether a state store of this datacenter has the global tokens.
    pub(in crate::agent) fn has_global_tokens(&self, store: &Store) -> bool {
        self.primary().is_none()
            || self.settings.replicates_tokens && store.acls().has_copied_tokens()
    }

    pub(in crate::agent) fn authorizer(&self, identity: Identity, is_stored: bool) -> Authorizer {
        let (audit, has_key_list) = (Some(Arc::clone(&self.audit)), self.settings.has_key_list);
        Authorizer { identity: Some(identity), audit, has_key_list, is_stored, borrower: None }
    }

    /// The rights of a token by a server's state; `None` if that does not know it. `wall` gives the time since 1970.
    #[must_use]
    pub fn resolve(
        &self,
        store: &Store,
        token: &Secret,
        wall: impl FnOnce() -> Duration,
    ) -> Option<Authorizer> {
        let Some(default) = self.policy() else { return Some(Authorizer::default()) };
        let token = &store.acls().token_by_secret(token.expose())?.object;
        if token.has_expired(|| duration_nanos(wall()))
            || !token.is_local && !self.has_global_tokens(store)
        {
            return None;
        }
        Some(self.authorizer(store.acls().identity(token, &self.datacenter, default), true))
    }
}
