//! What the listeners of `consul` tell the agent cache, and what they learn from it.

use std::time::Duration;

use uwasa_consul_core::agent::{CachePolicy, Response};
use uwasa_consul_core::rpc::RpcRequest;
use uwasa_sim_engine::fact::CacheUse;
use uwasa_sim_scenario::{Nanos, Servers};

use super::super::SECOND;

#[expect(clippy::wildcard_enum_match_arm, reason = "only reads of the API and of DNS are cached")]
pub(in super::super) fn policy(request: &RpcRequest, plan: &Servers) -> Option<CachePolicy> {
    match request {
        RpcRequest::As(_, request) => policy(request, plan),
        RpcRequest::Api(request) => CachePolicy::of_http(request, ""),
        RpcRequest::Dns(_) if plan.views.caches_dns => Some(CachePolicy::of_dns(
            Duration::from_nanos(plan.views.dns_max_age),
            plan.agent.max_stale.map(Duration::from_nanos),
        )),
        _ => None,
    }
}

/// `None`: the cache had no part in the response.
pub(super) fn use_in(response: &Response) -> Option<CacheUse> {
    let headers = response.view_headers();
    let header = |name| headers.iter().find(|it| it.0 == name).map(|it| &it.1);
    header("X-Cache")?;
    let age = header("Age").and_then(|it| it.parse().ok()).map(|it: Nanos| it * SECOND);
    Some(CacheUse { age, is_streamed: header("X-Consul-Query-Backend").is_some() })
}
