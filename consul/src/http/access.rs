//! Access control of the HTTP API: blocked endpoints, allowed networks, the write token and cross-origin writes.

use std::borrow::Cow;
use std::net::IpAddr;

use subtle::ConstantTimeEq as _;
use uwasa_catalog::http::target::{self, Params};
use uwasa_catalog::http::{RequestContext, Response};

use crate::agent::Agent;

/// The other end of a connection.
#[derive(Clone, Copy)]
pub(super) struct Caller {
    pub(super) ip: IpAddr,
    pub(super) by_tls: bool,
}

impl Caller {
    /// The client's address for `Near: _ip`: the first one in `X-Forwarded-For`, else the peer's.
    pub(super) fn source_ip(self, forwarded_for: Option<&str>) -> IpAddr {
        let first = forwarded_for.and_then(|list| list.split(',').next()?.trim().parse().ok());
        first.unwrap_or(self.ip)
    }
}

/// The request context for a client. Script checks may be registered only from this machine, or from the networks of
/// `allow_write_http_from`.
pub(super) fn context(agent: &Agent, peer: IpAddr) -> Cow<'_, RequestContext> {
    let is_near = peer.is_loopback() || peer == agent.identity.address;
    if !agent.context.remote_scripts || is_near || !networks(agent).is_empty() {
        return Cow::Borrowed(&agent.context);
    }
    Cow::Owned(RequestContext { remote_scripts: false, ..agent.context.clone() })
}

/// The networks that may write.
fn networks(agent: &Agent) -> &[String] {
    &agent.config.http.allow_write_from
}

/// The 403 response for a request that is not allowed.
pub(super) fn refusal<'a>(
    agent: &Agent,
    Caller { ip: peer, by_tls }: Caller,
    (method, wanted): (&str, &str),
    header: impl Fn(&str) -> Option<&'a str>,
) -> Option<Response> {
    let blocked = &agent.config.http.block_endpoints;
    let is_harmless = matches!(method, "GET" | "HEAD" | "OPTIONS");
    if is_harmless && blocked.is_empty() {
        return None;
    }
    let (path, query) = wanted.split_once('?').unwrap_or((wanted, ""));
    // Decode first: percent-encoding must not bypass a blocked prefix.
    let path = target::decode(path);
    if blocked.iter().any(|start| path.starts_with(start.as_bytes()) || repeats(&path, start)) {
        return Some(Response::text(403, "Endpoint is blocked by agent configuration"));
    }
    if is_harmless {
        return None;
    }
    if let Some(origin) = header("origin")
        && !is_own_page(
            agent,
            origin,
            header("host").filter(|own| by_tls || is_own_name(agent, own)),
        )
    {
        let text = format!(
            "Pages of {origin} may change nothing here: allow it with Access-Control-Allow-Origin in http_config.response_headers"
        );
        return Some(Response::text(403, text));
    }
    let networks = networks(agent);
    let is_in = |network: &String| {
        network.parse::<ipnet::IpNet>().is_ok_and(|network| network.contains(&peer))
    };
    if !networks.is_empty() && !networks.iter().any(is_in) {
        let text = format!(
            "Access is restricted: {peer} is in no network of http_config.allow_write_http_from"
        );
        return Some(Response::text(403, text));
    }
    let token = agent.config.http.write_token.as_str();
    if token.is_empty() {
        return None;
    }
    let bearer = header("authorization").and_then(|value| value.strip_prefix("Bearer "));
    let parameters = Params::parse(query);
    let given = header("x-consul-token").or(bearer).or_else(|| parameters.get("token"));
    let text = "Permission denied: changes need the token of http_config.write_token, in the header X-Consul-Token";
    let is_right = given.is_some_and(|given| given.as_bytes().ct_eq(token.as_bytes()).into());
    (!is_right).then(|| Response::text(403, text))
}

/// Whether a `Host` header names this agent in a way that no other site can. The owner of any other name can point it
/// at this agent after a browser has loaded a page from it (DNS rebinding). With TLS the certificate rules that out.
fn is_own_name(agent: &Agent, authority: &str) -> bool {
    let Ok(authority) = authority.parse::<hyper::http::uri::Authority>() else { return false };
    let name = authority.host().trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase();
    name.parse::<IpAddr>().is_ok()
        || name == "localhost"
        || name.ends_with(".localhost")
        || name.eq_ignore_ascii_case(&agent.config.node)
}

/// Whether a browser page of this origin may write. Any site can make a local user's browser send requests to this
/// agent, but the browser names the site in `Origin`.
fn is_own_page(agent: &Agent, origin: &str, own: Option<&str>) -> bool {
    let place = origin.split_once("://").map(|(_, place)| place);
    let is_here = place.zip(own).is_some_and(|(place, own)| place.eq_ignore_ascii_case(own));
    let headers = agent.config.http.response_headers.iter();
    let mut allowed =
        headers.filter(|(name, _)| name.eq_ignore_ascii_case("Access-Control-Allow-Origin"));
    is_here || allowed.any(|(_, value)| value == "*" || value == origin)
}

/// Whether `path` is a summary of the web UI that may show what the blocked prefix hides.
fn repeats(path: &[u8], blocked: &str) -> bool {
    const KEYS: &[&str] = &["/v1/kv/"];
    const SESSIONS: &[&str] = &["/v1/session/list", "/v1/session/info/", "/v1/session/node/"];
    const CATALOG: &[&str] = &["/v1/catalog/node", "/v1/catalog/service", "/v1/health/"];
    let Some(rest) = path.strip_prefix(b"/v1/internal/ui/") else { return false };
    let sources: &[&[&str]] = match rest {
        b"summary/key" | b"summary/keys" | b"summary/sessions" => &[KEYS, SESSIONS],
        b"summary/node" => &[KEYS, SESSIONS, CATALOG, &["/v1/coordinate/node"]],
        _ if rest.starts_with(b"summary/") || rest == b"changes" => &[CATALOG],
        _ => &[],
    };
    sources.concat().iter().any(|source| source.starts_with(blocked) || blocked.starts_with(source))
}
