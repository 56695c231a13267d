//! The links of a client to Consul's servers, whose messages go through the adapter.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use tokio::sync::mpsc;
use uwasa_consul_adapter::{Adapter, link};
use uwasa_consul_core::acl::Secret;
use uwasa_consul_core::agent::{CallError, ClusterError, ConsulServer, Input, LinkId};
use uwasa_consul_core::api;
use uwasa_consul_core::http::TokenKind;
use uwasa_consul_core::rpc::{Hello, RpcRequest};

use super::Driver;
use super::writer::Outgoing;
use crate::rpc::consul::{Opened, open};

/// For what the agent does not route: events, keyring operations and backups.
pub(crate) struct ConsulLink {
    pub(crate) adapter: Arc<Adapter>,
    pub(crate) addr: SocketAddr,
    /// The caller's, or else the default token.
    pub(crate) token: Secret,
}

impl Driver {
    pub(super) async fn run_consul_link(
        &self,
        (id, addr): (LinkId, SocketAddr),
        (server, peer): (ConsulServer, Hello),
        mut outgoing: mpsc::Receiver<Outgoing>,
    ) -> io::Result<()> {
        let settings = self.0.tls.settings_to_dial(addr).await;
        let sent = self.with(|agent, _| agent.hello().clone());
        let Opened { adapter, broken, certificate, has_leader } =
            open(&settings, (addr, server), (&sent, self.0.address))
                .await
                .inspect_err(|error| super::dial::report_failure(self, id, addr, error))?;
        self.step(|state, now| {
            state.adapters.retain(|_, it| it.strong_count() > 0);
            state.adapters.insert(id, Arc::downgrade(&adapter));
            state.agent.handle(Input::Connected { link: id, sent, peer }, now);
        });
        let messages = stream::poll_fn(|cx| outgoing.poll_recv(cx));
        let messages = messages.filter_map(|it| {
            std::future::ready(if let Outgoing::Message(it) = it { Some(it) } else { None })
        });
        let deliver = |message| self.handle(Input::Message(id, message));
        tokio::select! {
            biased;
            () = self.0.tls.rejects(&settings, &certificate) => Ok(()),
            error = broken => Err(error),
            () = link::run(adapter, has_leader, messages.boxed(), &deliver) => Ok(()),
        }
    }

    pub(crate) fn uses_consul(&self) -> bool {
        self.lock().agent.uses_consul()
    }

    /// Waits for a server that answers.
    ///
    /// # Errors
    /// None does in time.
    pub(crate) async fn consul_link(&self, token: &Secret) -> Result<ConsulLink, api::Error> {
        let probed = self.submit(RpcRequest::Nodes(Vec::new())).await;
        let state = self.lock();
        let found = state.agent.current_server().and_then(|(id, addr)| {
            let token = token.or(state.agent.gate().token(TokenKind::Default)).clone();
            Some(ConsulLink { adapter: state.adapters.get(&id)?.upgrade()?, addr, token })
        });
        probed
            .and(found.ok_or(ClusterError::Call(CallError::Broken)))
            .map_err(|error| api::Error::Failed(error.to_string()))
    }

    /// Waits until this client has given up on Consul's servers.
    pub(crate) async fn stranded(&self) {
        self.0.stranded.notified().await;
    }
}
