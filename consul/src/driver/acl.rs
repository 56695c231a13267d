//! Finds the rights of the callers that the driver serves itself.

use std::sync::{Arc, PoisonError};

use uwasa_consul_core::acl::{Authorizer, Secret};
use uwasa_consul_core::agent::{AgentTokens, ClusterError, Gate};
use uwasa_consul_core::http::TokenKind;
use uwasa_consul_core::rpc::{ResolveCall, RpcRequest};
use uwasa_consul_core::store::Store;

use super::Driver;
use crate::clock;
use crate::telemetry::sampled::RESOLVE_TOKEN;

impl Driver {
    /// The ACL settings and tokens, if ACLs are on.
    pub(crate) fn gate(&self) -> Option<Arc<Gate>> {
        Some(Arc::clone(&self.0.gate.as_ref()?.read().unwrap_or_else(PoisonError::into_inner)))
    }

    /// A token of this agent; empty if there is none.
    pub(crate) fn token(&self, kind: TokenKind) -> Secret {
        self.with(|agent, _| agent.gate().token(kind).clone())
    }

    pub(crate) fn set_tokens(&self, tokens: AgentTokens) {
        self.with(|agent, now| {
            agent.set_tokens(tokens, now);
            if let Some(gate) = &self.0.gate {
                *gate.write().unwrap_or_else(PoisonError::into_inner) = Arc::clone(agent.gate());
            }
        });
    }

    /// The rights of a token, or of the default token, by a server's state. `None`: the agent must look it up.
    pub(crate) fn identify_in(&self, store: &Store, token: &Secret) -> Option<Authorizer> {
        let Some(gate) = self.gate() else { return Some(Authorizer::default()) };
        let _timer = RESOLVE_TOKEN.begin();
        gate.resolve(store, token.or(gate.token(TokenKind::Default)), clock::wall)
    }

    /// The rights of a token at an endpoint of this agent.
    ///
    /// # Errors
    /// The token is unknown, or cannot be checked.
    pub(crate) async fn identify(&self, token: &Secret) -> Result<Authorizer, ClusterError> {
        self.identify_at("", token).await
    }

    /// The same in another datacenter, unless its name is empty.
    ///
    /// # Errors
    /// The token is unknown, or cannot be checked.
    pub(crate) async fn identify_at(
        &self,
        datacenter: &str,
        token: &Secret,
    ) -> Result<Authorizer, ClusterError> {
        if self.0.gate.is_none() {
            return Ok(Authorizer::default());
        }
        let _timer = RESOLVE_TOKEN.begin();
        self.resolve(token, ResolveCall::in_datacenter(datacenter)).await
    }

    /// The same for a request that acts on the cluster. It is judged also if only the servers have ACLs on.
    ///
    /// # Errors
    /// The token is unknown, or cannot be checked.
    pub(crate) async fn identify_for_cluster(
        &self,
        token: &Secret,
    ) -> Result<Authorizer, ClusterError> {
        self.resolve(token, ResolveCall::for_cluster()).await
    }

    async fn resolve(&self, token: &Secret, call: ResolveCall) -> Result<Authorizer, ClusterError> {
        let response =
            self.submit(RpcRequest::with_token(RpcRequest::Resolve(call), token)).await?;
        response.authorizer().ok_or(ClusterError::UnexpectedResponse)
    }
}
