//! Which token goes with a request.

use super::Shared;
use crate::acl::Secret;
use crate::http::TokenKind;
use crate::login::LoginWrite;
use crate::rpc::{Credential, RpcRequest};

impl Shared {
    /// Who this agent is in requests about its own node.
    pub(in crate::agent) fn own_credential(&self) -> Credential {
        if self.is_server() { Credential::Server } else { self.credential(TokenKind::Agent) }
    }

    pub(in crate::agent) fn credential(&self, kind: TokenKind) -> Credential {
        Credential::Token(self.gate.token(kind).clone())
    }

    /// The caller of a request that has come to this agent without a token.
    pub(in crate::agent) fn default_credential(&self, request: &RpcRequest) -> Credential {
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
    pub(in crate::agent) fn credential_abroad(&self, credential: &Credential) -> Credential {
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
}
