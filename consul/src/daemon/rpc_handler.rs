//! Connects the listener of the server port to the agent, and serves the calls that stream backups.

use std::io;
use std::pin::Pin;
use std::sync::Arc;

use uwasa_catalog::rpc::{BackupCall, Hello, RpcRequest, RpcResponse};

use crate::agent::Agent;
use crate::backup::Downloads;
use crate::config::Config;
use crate::http;
use crate::rpc::Stream;
use crate::rpc::listener::Handler;
use crate::tls::Tls;

pub(super) struct RpcHandler(pub(super) Arc<Agent>);

impl Handler for RpcHandler {
    fn config(&self) -> &Config {
        &self.0.config
    }

    fn tls(&self) -> &Tls {
        &self.0.tls
    }

    fn body_limit(&self) -> usize {
        http::body_limit(&self.0.context)
    }

    fn hello(&self) -> Hello {
        self.0.driver.with(|agent, _| agent.hello().clone())
    }

    async fn serve(
        &self,
        stream: Box<dyn Stream>,
        greetings: (Hello, Hello),
        limit: usize,
    ) -> io::Result<()> {
        let downloads = Arc::default();
        let intercept = |request: &RpcRequest, is_forwarded| {
            stream_backup(&self.0, &downloads, request, is_forwarded)
        };
        self.0.driver.accept(stream, greetings, limit, &intercept).await
    }
}

/// The response to a call that carries an archive; `None` for any other call.
fn stream_backup(
    agent: &Arc<Agent>,
    downloads: &Arc<Downloads>,
    request: &RpcRequest,
    is_forwarded: bool,
) -> Option<Pin<Box<dyn Future<Output = RpcResponse> + Send>>> {
    let needs_leader = || is_forwarded && !agent.driver.view().status.leads;
    if let RpcRequest::Backup(BackupCall::Read(id)) = *request {
        let downloads = Arc::clone(downloads);
        let read = async move { downloads.read(id).await.map_err(|error| error.to_string()) };
        return Some(Box::pin(async { RpcResponse::Chunk(read.await) }));
    }
    let response: Pin<Box<dyn Future<Output = _> + Send>> =
        if let RpcRequest::Backup(BackupCall::Open { stale }) = *request {
            let (agent, downloads) = (Arc::clone(agent), Arc::clone(downloads));
            Box::pin(async move { downloads.open(&agent, stale).await })
        } else if let RpcRequest::Http(raw) = request {
            Box::pin(http::tunnelled_backup(agent, raw)?)
        } else {
            return None;
        };
    Some(if needs_leader() { Box::pin(async { RpcResponse::NotLeader }) } else { response })
}
