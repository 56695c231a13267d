//! The reads that `migrate check` tries at a server, whose version may be one that nobody has tested.

use bytes::Bytes;
use uuid::Uuid;
use uwasa_consul_core::api::{self, Reply, RequestContext};
use uwasa_consul_core::http::{self, Parsed};
use uwasa_consul_core::rpc::{RpcRequest, RpcResponse};

use crate::acl;
use crate::caller::Adapter;
use crate::serve::serve;

/// The version of Consul that the adapter is tested with.
pub const TESTED_VERSION: [u16; 3] = [1, 8, 7];

/// Tries each kind of read that a client makes; `server` is the node name of the server. Returns each with its failure, if any.
pub async fn try_reads(
    adapter: &Adapter,
    server: &str,
    token: &str,
) -> Vec<(String, Option<api::Error>)> {
    let node = http::target::encode(server.as_bytes(), false);
    let paths = format!(
        "status/leader catalog/nodes catalog/services catalog/service/consul catalog/node/{node} health/service/consul \
         health/node/{node} health/checks/consul health/state/warning coordinate/node/{node} kv/migrate-check \
         kv/migrate-check/?recurse kv/migrate-check/?keys session/list session/info/{} query",
        Uuid::max()
    );
    let mut results = Vec::new();
    for path in paths.split(' ') {
        let Some(request) = parse(adapter, "GET", path, Bytes::new()) else { continue };
        let failure = match serve(adapter, &RpcRequest::with_token(request, &token.into())).await {
            RpcResponse::Api(Reply { result, .. }) => result.err(),
            _ => Some(crate::error::Error::NoLeader.into()),
        };
        results.push((format!("/v1/{path}"), failure));
    }
    results.push((
        "the lookup of a token".to_owned(),
        acl::resolve(adapter, "", token).await.err().map(Into::into),
    ));
    results
}

/// The call for an HTTP request, if it goes to the servers.
#[must_use]
pub fn parse(adapter: &Adapter, method: &str, path: &str, body: Bytes) -> Option<RpcRequest> {
    let context = RequestContext {
        datacenter: adapter.settings.datacenter.clone(),
        node: adapter.settings.node.clone(),
        pretty: false,
        value_bytes_max: usize::MAX,
        txn_bytes_max: usize::MAX,
        session_ttl_min: 0,
        remote_scripts: false,
        output_max: usize::MAX,
    };
    let request = http::Request { method, target: &format!("/v1/{path}"), body };
    let Parsed::Servers(request) = http::parse_with_acls(&request, &context, None, &mut Uuid::nil)
    else {
        return None;
    };
    Some(RpcRequest::Api(request))
}
