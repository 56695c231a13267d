//! The routing table: paths, methods and handlers.

use std::borrow::Cow;
use std::net::IpAddr;

use bytes::Bytes;
use uuid::Uuid;

use super::target::{self, Params};
use super::{
    AgentRequest, Ask, Outcome, Request, RequestContext, Response, acl, agent, autopilot, ca,
    catalog, coordinate, health, kv, login, query, registration, session, summary, tenancy, txn,
};
use crate::api::{Error, Mutation, Operation, Operator, Query};
use crate::entry::CaChange;

type Handler = fn(&mut Ask<'_>) -> Outcome;

/// A path, its methods and its handler. A path that ends with a slash matches as a prefix. The first match wins.
struct Route(&'static str, &'static str, Handler);

const GET: &str = "GET";
const PUT: &str = "PUT";

const ROUTES: &[Route] = &[
    Route("/v1/kv/", "GET,PUT,DELETE", kv::handle),
    Route("/v1/txn", PUT, txn::handle),
    Route("/v1/session/create", PUT, session::create),
    Route("/v1/session/destroy/", PUT, session::destroy),
    Route("/v1/session/renew/", PUT, session::renew),
    Route("/v1/session/info/", GET, session::info),
    Route("/v1/session/node/", GET, session::of_node),
    Route("/v1/session/list", GET, |ask| ask.read(Query::Sessions)),
    Route("/v1/catalog/register", PUT, registration::register),
    Route("/v1/catalog/deregister", PUT, registration::deregister),
    Route("/v1/catalog/datacenters", GET, |ask| ask.agent(AgentRequest::Datacenters)),
    Route("/v1/catalog/nodes", GET, catalog::nodes),
    Route("/v1/catalog/services", GET, catalog::services),
    Route("/v1/catalog/service/", GET, catalog::instances),
    Route("/v1/catalog/connect/", GET, |ask| ask.read(Query::Proxies)),
    Route("/v1/catalog/gateway-services/", GET, |ask| ask.read(Query::GatewayServices)),
    Route("/v1/catalog/node/", GET, catalog::node),
    Route("/v1/catalog/node-services/", GET, catalog::node_services),
    Route("/v1/health/node/", GET, catalog::node_checks),
    Route("/v1/health/checks/", GET, catalog::service_checks),
    Route("/v1/health/state/", GET, catalog::checks),
    Route("/v1/health/service/", GET, catalog::health),
    Route("/v1/health/connect/", GET, |ask| ask.read(Query::Proxies)),
    Route("/v1/health/ingress/", GET, |ask| ask.read(Query::Proxies)),
    Route("/v1/coordinate/nodes", GET, |ask| coordinate::list(ask, None)),
    Route("/v1/coordinate/node/", GET, |ask| coordinate::list(ask, Some(ask.name()))),
    Route("/v1/coordinate/datacenters", GET, |ask| ask.agent(AgentRequest::WanCoordinates)),
    Route("/v1/coordinate/update", PUT, coordinate::update),
    Route("/v1/query", "GET,POST", query::all),
    Route("/v1/query/", "GET,PUT,DELETE", query::one),
    Route("/v1/agent/self", GET, |ask| ask.agent(AgentRequest::Describe)),
    Route("/v1/agent/host", GET, |ask| ask.agent(AgentRequest::Host)),
    Route("/v1/agent/version", GET, |ask| ask.agent(AgentRequest::Version)),
    Route("/v1/agent/members", GET, agent::members),
    Route("/v1/agent/join/", PUT, agent::join),
    Route("/v1/agent/leave", PUT, |ask| ask.agent(AgentRequest::Leave)),
    // Not a parameter of the route above: an older agent would ignore it, and shut down.
    Route("/v1/agent/leave-wan", PUT, |ask| ask.agent(AgentRequest::LeaveWan)),
    Route("/v1/agent/force-leave/", PUT, agent::force_leave),
    Route("/v1/agent/why/", GET, agent::why),
    Route("/v1/agent/doctor", GET, |ask| ask.agent(AgentRequest::Doctor)),
    Route("/v1/agent/reload", PUT, |ask| ask.agent(AgentRequest::Reload)),
    Route("/v1/agent/monitor", GET, agent::monitor),
    Route("/v1/agent/metrics", GET, agent::metrics),
    Route("/v1/agent/maintenance", PUT, agent::maintenance),
    Route("/v1/agent/services", GET, agent::services),
    Route("/v1/agent/service/register", PUT, agent::register_service),
    Route("/v1/agent/service/deregister/", PUT, agent::deregister_service),
    Route("/v1/agent/service/maintenance/", PUT, agent::service_maintenance),
    Route("/v1/agent/service/", GET, agent::service),
    Route("/v1/agent/health/service/name/", GET, agent::health_by_name),
    Route("/v1/agent/health/service/id/", GET, agent::health_by_id),
    Route("/v1/agent/checks", GET, agent::checks),
    Route("/v1/agent/check/register", PUT, agent::register_check),
    Route("/v1/agent/check/deregister/", PUT, agent::deregister_check),
    Route("/v1/agent/check/pass/", PUT, |ask| agent::say(ask, crate::entry::PASSING)),
    Route("/v1/agent/check/warn/", PUT, |ask| agent::say(ask, crate::entry::WARNING)),
    Route("/v1/agent/check/fail/", PUT, |ask| agent::say(ask, crate::entry::CRITICAL)),
    Route("/v1/agent/check/update/", PUT, agent::update_check),
    Route("/v1/agent/token/", PUT, acl::set_agent_token),
    Route("/v1/event/fire/", PUT, agent::fire),
    Route("/v1/event/list", GET, agent::events),
    Route("/v1/status/leader", GET, |ask| ask.operator(Operator::Leader)),
    Route("/v1/status/peers", GET, |ask| ask.operator(Operator::Peers)),
    Route("/v1/status/ready", GET, |ask| ask.readiness()),
    Route("/v1/operator/raft/configuration", GET, |ask| {
        ask.operator(Operator::Configuration { stale: ask.params.has("stale") })
    }),
    Route("/v1/operator/raft/peer", "DELETE", remove_peer),
    Route("/v1/operator/raft/verify", "POST", |ask| ask.operator(Operator::Verify)),
    Route("/v1/operator/raft/transfer-leader", "POST", |ask| {
        ask.operator(Operator::Transfer(ask.given("id")))
    }),
    Route("/v1/operator/keyring", "GET,POST,PUT,DELETE", agent::keyring),
    Route("/v1/operator/autopilot/configuration", "GET,PUT", autopilot::configuration),
    Route("/v1/operator/autopilot/state", GET, |ask| ask.operator(Operator::State)),
    Route("/v1/operator/claim-clients", "GET,PUT", claim_clients),
    Route("/v1/operator/load", GET, |ask| ask.operator(Operator::Load)),
    Route("/v1/operator/usage", GET, |ask| ask.read(Query::Usage)),
    Route("/v1/operator/autopilot/health", GET, |ask| ask.operator(Operator::Health)),
    Route("/v1/operator/auto-encrypt/ca", "DELETE", |ask| {
        ask.write(Mutation::Ca(CaChange::Delete))
    }),
    Route("/v1/connect/ca/roots", GET, ca::roots),
    Route("/v1/agent/connect/ca/roots", GET, |ask| ask.read(Query::CaRoots)),
    Route("/v1/snapshot", "GET,PUT", agent::snapshot),
    Route("/v1/internal/ui/nodes", GET, |ask| ask.read(Query::NodeSummary)),
    Route("/v1/internal/ui/services", GET, |ask| ask.read(Query::ServiceSummary)),
    Route("/v1/internal/ui/summary/", GET, summary::handle),
    Route("/v1/internal/ui/agent", GET, |ask| ask.agent(AgentRequest::UiAgent)),
    Route("/v1/internal/ui/changes", GET, |ask| ask.request(Operation::Changes)),
    Route("/v1/uwasa/health/", GET, health::handle),
    Route("/v1/acl/bootstrap", PUT, acl::bootstrap),
    Route("/v1/acl/replication", GET, |ask| ask.request(Operation::Replication)),
    Route("/v1/acl/tokens", GET, acl::tokens),
    Route("/v1/acl/token", PUT, acl::token),
    Route("/v1/acl/token/", "GET,PUT,DELETE", acl::token),
    Route("/v1/acl/policies", GET, acl::policies),
    Route("/v1/acl/policy", PUT, acl::policy),
    Route("/v1/acl/policy/name/", GET, acl::policy_by_name),
    Route("/v1/acl/policy/", "GET,PUT,DELETE", acl::policy),
    Route("/v1/acl/roles", GET, acl::roles),
    Route("/v1/acl/role", PUT, acl::role),
    Route("/v1/acl/role/name/", GET, acl::role_by_name),
    Route("/v1/acl/role/", "GET,PUT,DELETE", acl::role),
    Route("/v1/acl/templated-policies", GET, acl::templates),
    Route("/v1/acl/templated-policy/name/", GET, acl::template_by_name),
    Route("/v1/acl/templated-policy/preview/", "POST", acl::preview_template),
    Route("/v1/acl/login", "POST", login::login),
    Route("/v1/acl/logout", "POST", login::logout),
    Route("/v1/acl/auth-methods", GET, login::methods),
    Route("/v1/acl/auth-method", PUT, login::method),
    Route("/v1/acl/auth-method/", "GET,PUT,DELETE", login::method),
    Route("/v1/acl/binding-rules", GET, login::rules),
    Route("/v1/acl/binding-rule", PUT, login::rule),
    Route("/v1/acl/binding-rule/", "GET,PUT,DELETE", login::rule),
    Route("/v1/acl/explain", GET, acl::explain),
    Route("/v1/acl/report", GET, |ask| ask.agent(AgentRequest::AclReport)),
    Route("/v1/acl/", "GET,PUT,POST,DELETE", acl::other),
    Route("/ui/", GET, |ask| ask.agent(AgentRequest::Ui)),
];

/// The path or prefix of every route, with its methods.
pub fn routes() -> impl Iterator<Item = (&'static str, &'static str)> {
    ROUTES.iter().map(|route| (route.0, route.1))
}

fn remove_peer(ask: &mut Ask<'_>) -> Outcome {
    let wrong = match (ask.given("id"), ask.given("address")) {
        (Some(id), None) => return ask.operator(Operator::RemoveById(id)),
        (None, Some(address)) => return ask.operator(Operator::RemoveByAddress(address)),
        (None, None) => {
            "Must specify either ?id with the server's ID or ?address with IP:port of peer to remove"
        }
        (Some(_), Some(_)) => "Must specify only one of ?id or ?address",
    };
    Err(Response::text(400, format!("Bad request: {wrong}")))
}

fn claim_clients(ask: &mut Ask<'_>) -> Outcome {
    if let Some(dc) = ask.foreign_dc() {
        let text = format!("A server claims clients only for its own cluster: ask one in {dc:?}");
        return Err(Response::text(400, text));
    }
    if ask.method == GET {
        ask.operator(Operator::PreviewClaim)
    } else {
        ask.agent(AgentRequest::ClaimClients)
    }
}

/// The route of a path, and the rest of the path.
fn find(path: &[u8]) -> Option<(&'static Route, &[u8])> {
    ROUTES.iter().find_map(|route| {
        let rest = path.strip_prefix(route.0.as_bytes())?;
        (rest.is_empty() || route.0.ends_with('/')).then_some((route, rest))
    })
}

/// Whether a path, still encoded, ends in the id or name of a service or check. That may be any text, such as a URL, so it is not
/// cleaned. A leading slash and dot segments count as part of it only if they are escaped.
fn ends_in_id(path: &str) -> bool {
    const PREFIXES: [&str; 7] = [
        "/v1/agent/service/",
        "/v1/agent/check/",
        "/v1/agent/health/service/",
        "/v1/catalog/service/",
        "/v1/health/service/",
        "/v1/health/checks/",
        "/v1/uwasa/health/",
    ];
    PREFIXES.iter().any(|prefix| path.starts_with(prefix))
        && find(path.as_bytes()).is_some_and(|(_, id)| !id.starts_with(b"/"))
        && !path.split('/').any(|segment| matches!(segment, "." | ".."))
}

/// A redirect to another path.
fn redirect(method: &str, path: &[u8], query: Option<&str>) -> Response {
    let mut location = target::encode(path, false);
    if let Some(query) = query {
        location = format!("{location}?{query}");
    }
    if !matches!(method, "GET" | "HEAD") {
        return Response::empty(301).with("Location", location);
    }
    let text = location.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&#34;");
    let mut response =
        Response::text(301, format!("<a href=\"{text}\">Moved Permanently</a>.\n\n"));
    response.headers =
        vec![("Content-Type", "text/html; charset=utf-8".to_owned()), ("Location", location)];
    response
}

/// The path or prefix of the route that a request target matches. Requests with the same method and route have the same
/// [`metric_name`].
#[must_use]
pub fn route_of(target: &str) -> Option<&'static str> {
    let path = target.split_once('?').map_or(target, |(path, _)| path);
    find(path.as_bytes()).map(|(route, _)| route.0)
}

/// The name of a request's latency metric: its method and path, without the parts that clients choose.
#[must_use]
pub fn metric_name(method: &str, target: &str) -> Option<String> {
    let known = ["GET", "PUT", "POST", "DELETE"].contains(&method);
    let name = route_of(target)?.replace('/', ".");
    known.then(|| format!("http.{method}{name}{}", if name.ends_with('.') { "_" } else { "" }))
}

pub(super) fn parse(
    request: &Request<'_>,
    (context, has_acls): (&RequestContext, bool),
    source_ip: Option<IpAddr>,
    id: &mut dyn FnMut() -> Uuid,
) -> Outcome {
    let (raw, query) = match request.target.split_once('?') {
        Some((path, query)) => (path, Some(query)),
        None => (request.target, None),
    };
    let path: Cow<'_, [u8]> =
        if raw.contains('%') { target::decode(raw).into() } else { raw.as_bytes().into() };
    let has_controls = path.iter().any(u8::is_ascii_control);
    let may_change =
        !path.starts_with(b"/") || path.windows(2).any(|pair| matches!(pair, [b'/', b'/' | b'.']));
    if (has_controls || may_change) && !ends_in_id(raw) {
        if has_controls {
            return Err(Response::empty(400));
        }
        let cleaned = target::clean(&path);
        if *cleaned != *path {
            return Err(redirect(request.method, &cleaned, query));
        }
    }
    if *path == *b"/" {
        return Err(redirect(request.method, b"/ui/", None));
    }
    let Some((route, rest)) = find(&path) else {
        let folder = [&*path, b"/"].concat();
        let is_folder = ROUTES.iter().any(|route| route.0.as_bytes() == folder);
        return Err(if is_folder {
            redirect(request.method, &folder, query)
        } else {
            Response::empty(404)
        });
    };
    let (mut methods, method) = (route.1, request.method);
    if route.0 == "/v1/query/" && (rest.ends_with(b"/execute") || rest.ends_with(b"/explain")) {
        methods = GET;
    }
    let allow = || format!("OPTIONS,{methods}");
    if method == "OPTIONS" {
        let is_query = route.0 == "/v1/query/";
        let response = if is_query {
            Response::json(&serde_json::json!({}), context.pretty)
        } else {
            Response::empty(200)
        };
        return Err(response.with("Allow", allow()));
    }
    let is_among = |methods: &str| methods.split(',').any(|allowed| allowed == method);
    let needs_acls = route.0.starts_with("/v1/acl/") && is_among("GET,PUT,POST,DELETE")
        || route.0.starts_with("/v1/agent/token/") && is_among(methods);
    if needs_acls && !has_acls {
        return Err(Error::Disabled.into());
    }
    if !is_among(methods) {
        return Err(
            Response::text(405, format!("method {method} not allowed")).with("Allow", allow())
        );
    }
    let params = Params::parse(query.unwrap_or_default());
    tenancy::check_params(&params)?;
    let (rest, body) = (Bytes::copy_from_slice(rest), request.body.clone());
    (route.2)(&mut Ask { context, method, rest, params, body, source_ip, id })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_route_is_hidden_by_an_earlier_prefix() {
        for Route(path, ..) in ROUTES {
            assert_eq!(route_of(path), Some(*path));
        }
    }
}
