//! Connects the listener of the server port to the agent, and serves the calls that stream backups or need gossip.

use std::io;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Value, json};
use uwasa_consul_core::acl::{ANONYMOUS_SECRET, Secret};
use uwasa_consul_core::agent::ClusterError;
use uwasa_consul_core::api::is_local;
use uwasa_consul_core::rpc::{BackupCall, GossipCall, Hello, RpcRequest, RpcResponse};

use crate::agent::relay::{self, Call, Hop, RelayError};
use crate::agent::{RunningAgent, events, keyring, wan};
use crate::auto_encrypt::Signer;
use crate::backup::Downloads;
use crate::config::Config;
use crate::http;
use crate::rpc::listener::Handler;
use crate::stream::Stream;
use crate::tls::Tls;

type Served = Pin<Box<dyn Future<Output = RpcResponse> + Send>>;

pub(super) struct RpcHandler(pub(super) Arc<RunningAgent>, pub(super) Signer);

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

    async fn sign(&self, stream: tokio::net::TcpStream) -> io::Result<()> {
        self.1.serve(&self.0, stream).await
    }

    async fn serve(
        &self,
        stream: Box<dyn Stream>,
        greetings: (Hello, Hello),
        limit: usize,
    ) -> io::Result<()> {
        metrics::counter!("rpc.accept_conn").increment(1);
        let (downloads, own) = (Arc::default(), &self.0.config.datacenter);
        let is_foreign = greetings.1.is_foreign(own);
        let intercept = |request: &RpcRequest, is_forwarded| -> Option<Served> {
            let (call, request) = (request, request.bare());
            if let RpcRequest::Backup(BackupCall::Read(id)) = *request {
                return Some(read_backup(&downloads, id));
            }
            if is_foreign && request.datacenter() != own {
                // The agent refuses it.
                return None;
            }
            if let RpcRequest::Gossip(sealed) = request {
                return Some(Box::pin(serve_gossip(
                    Arc::clone(&self.0),
                    sealed.clone(),
                    token_of(call),
                    is_foreign,
                )));
            }
            begin_backup(&self.0, &downloads, call, is_forwarded)
        };
        self.0.driver.accept(stream, greetings, limit, &intercept).await
    }
}

/// The caller's token. This server's default token is not lent to other agents.
fn token_of(call: &RpcRequest) -> Secret {
    if call.token().is_empty() { ANONYMOUS_SECRET } else { call.token() }.into()
}

fn read_backup(downloads: &Arc<Downloads>, id: u64) -> Served {
    let downloads = Arc::clone(downloads);
    Box::pin(async move {
        RpcResponse::Chunk(downloads.read(id).await.map_err(|error| error.to_string()))
    })
}

/// The response to a call that begins a backup; `None` for any other call.
fn begin_backup(
    agent: &Arc<RunningAgent>,
    downloads: &Arc<Downloads>,
    call: &RpcRequest,
    is_forwarded: bool,
) -> Option<Served> {
    let request = call.bare();
    let (RpcRequest::Backup(BackupCall::Open { stale })
    | RpcRequest::RemoteBackup(_, BackupCall::Open { stale })) = *request
    else {
        return None;
    };
    if is_forwarded && !agent.driver.view().status.leads {
        return Some(Box::pin(async { RpcResponse::NotLeader }));
    }
    let (agent, downloads) = (Arc::clone(agent), Arc::clone(downloads));
    let (datacenter, token) = (request.datacenter().to_owned(), token_of(call));
    Some(Box::pin(async move { downloads.open(&agent, &datacenter, stale, &token).await }))
}

async fn serve_gossip(
    agent: Arc<RunningAgent>,
    call: GossipCall,
    token: Secret,
    is_wan: bool,
) -> RpcResponse {
    let result = carry_out(Hop { agent: &agent, is_wan }, &call, &token).await;
    result.map_or_else(|error| RpcResponse::Done(Err(error.to_string())), RpcResponse::Gossip)
}

async fn carry_out(hop: Hop<'_>, sealed: &GossipCall, token: &Secret) -> Result<Bytes, RelayError> {
    let (agent, call) = (hop.agent, hop.receive(sealed).await?);
    let is_here = is_local(&sealed.datacenter, &agent.config.datacenter);
    if let Some(right) = call.need().filter(|_| is_here) {
        agent
            .driver
            .identify_for_cluster(token)
            .await?
            .require(right)
            .map_err(ClusterError::from)?;
    }
    let result: Value = match call {
        call if !is_here => relay::send(agent, &sealed.datacenter, &call, token).await?,
        Call::Fire { name, payload } => json!(events::broadcast(agent, &name, payload).await),
        // A request crosses the WAN once.
        Call::Keyring(_) if hop.is_wan => return Err(ClusterError::NoPath.into()),
        Call::Keyring(op) => json!(keyring::run(agent, op, token).await),
        Call::LanKeys(op) => json!(keyring::ask(&agent.gossip.lan, &op).await),
        Call::Coordinates => wan::coordinates(agent).await,
    };
    hop.respond(sealed, &result).await
}
