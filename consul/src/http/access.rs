//! Access control of the HTTP API: blocked endpoints, allowed networks, the write token and the pages of other sites.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};

use subtle::ConstantTimeEq as _;
use uwasa_consul_core::acl::{Denied, Secret};
use uwasa_consul_core::http::{self, RequestContext, Response, target};

use super::Reply;
use crate::agent::RunningAgent;

/// Browsers send this header only over HTTPS or to localhost, and no page can set it. So a request that has it does not come from a
/// page whose name was rebound to this agent, even if a proxy has ended its TLS. The browser itself hides the response from other
/// sites. `X-Forwarded-Proto` would prove nothing, because a page can set it.
const FETCH_SITE: &str = "sec-fetch-site";

/// The other end of a connection.
#[derive(Clone, Copy)]
pub(super) struct Caller {
    pub(super) ip: IpAddr,
    /// 0 for a Unix socket.
    pub(super) port: u16,
    pub(super) by_tls: bool,
    /// The listener is bound to a loopback address, so its operator expects that only this host can read from it.
    pub(super) on_loopback: bool,
}

impl Caller {
    pub(super) fn address(self) -> SocketAddr {
        SocketAddr::new(self.ip, self.port)
    }

    /// The client's address for `Near: _ip`: the first one in `X-Forwarded-For`, else the peer's.
    pub(super) fn source_ip(self, forwarded_for: Option<&str>) -> IpAddr {
        let first = forwarded_for.and_then(|list| list.split(',').next()?.trim().parse().ok());
        first.unwrap_or(self.ip)
    }
}

/// The request context for a client. Script checks may be registered only from this machine, or from the networks of
/// `allow_write_http_from`.
pub(super) fn context(agent: &RunningAgent, peer: IpAddr) -> Cow<'_, RequestContext> {
    let is_near = peer.is_loopback() || peer == agent.identity.address;
    if !agent.context.remote_scripts || is_near || !networks(agent).is_empty() {
        return Cow::Borrowed(&agent.context);
    }
    Cow::Owned(RequestContext { remote_scripts: false, ..agent.context.clone() })
}

/// The networks that may write.
fn networks(agent: &RunningAgent) -> &[String] {
    &agent.config.http.allow_write_from
}

/// The 403 response for a request that is not allowed.
pub(super) fn refusal<'a>(
    agent: &RunningAgent,
    Caller { ip: peer, by_tls, on_loopback, .. }: Caller,
    (method, wanted): (&str, &str),
    header: impl Fn(&str) -> Option<&'a str>,
) -> Option<Response> {
    let blocked = &agent.config.http.block_endpoints;
    let is_harmless = is_harmless(method);
    if is_harmless
        && on_loopback
        && !by_tls
        && is_browser(&header)
        && header(FETCH_SITE).is_none()
        && let Some(host) = header("host")
        && !is_accepted_host(agent, host)
        && !header("origin").is_some_and(|origin| is_own_page(agent, origin, None))
    {
        let text = format!(
            "Pages of {host} may read nothing here: for a web UI behind a proxy, use HTTPS, or allow its origin with Access-Control-Allow-Origin in http_config.response_headers"
        );
        return Some(Response::text(403, text));
    }
    if is_harmless && blocked.is_empty() {
        return None;
    }
    let path = wanted.split_once('?').map_or(wanted, |(path, _)| path);
    // Decode first: percent-encoding must not bypass a blocked prefix.
    let path = target::decode(path);
    if blocked.iter().any(|start| path.starts_with(start.as_bytes()) || repeats(&path, start)) {
        return Some(Response::text(403, "Endpoint is blocked by agent configuration"));
    }
    if is_harmless {
        return None;
    }
    if let Some(origin) = header("origin")
        && header(FETCH_SITE) != Some("same-origin")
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
    None
}

fn is_harmless(method: &str) -> bool {
    matches!(method, "GET" | "HEAD" | "OPTIONS")
}

/// What a request presents.
pub(super) struct Presented {
    /// Its ACL token; empty if it has none. The write token is never one.
    pub(super) token: Secret,
    has_write_token: bool,
}

impl Presented {
    pub(super) fn of<'a>(
        agent: &RunningAgent,
        target: &str,
        header: impl Fn(&str) -> Option<&'a str>,
    ) -> Self {
        let mut presented = Self { token: Secret::NONE, has_write_token: false };
        for token in http::tokens(target, header) {
            if token.expose().as_bytes().ct_eq(agent.config.http.write_token.as_bytes()).into() {
                presented.has_write_token = true;
            } else if presented.token.is_empty() {
                presented.token = token;
            }
        }
        presented
    }

    /// The 403 response for a change that has neither the write token nor a valid ACL token.
    pub(super) async fn refusal(&self, agent: &RunningAgent, method: &str) -> Option<Response> {
        if self.has_write_token || is_harmless(method) || agent.config.http.write_token.is_empty() {
            return None;
        }
        let is_valid = !self.token.is_empty()
            && Box::pin(agent.driver.identify(&self.token))
                .await
                .is_ok_and(|caller| caller.is_known());
        let text = "Permission denied: changes need the token of http_config.write_token, in the header X-Consul-Token";
        (!is_valid).then(|| Response::text(403, text))
    }

    /// Tells a caller without a token that a refusal is about the agent's default token.
    pub(super) fn explain(&self, agent: &RunningAgent, reply: &mut Reply) {
        const HINT: &[u8] = b" (the request had no token, so the agent's default token was used)";
        if let Reply::Whole(Response { status: 403, body, .. }) = reply
            && self.token.is_empty()
            && Denied::blames_token(body)
            && !agent.driver.token(http::TokenKind::Default).is_empty()
        {
            *body = [body, HINT].concat().into();
        }
    }
}

/// Whether a browser has sent a request.
fn is_browser<'a>(header: impl Fn(&str) -> Option<&'a str>) -> bool {
    // Firefox lets a page replace `User-Agent`, but not remove `Accept-Language`. Programs that use `fetch`, as in Node.js, send
    // that too, but with `Sec-Fetch-Mode`. A page of another site cannot send that header over plain HTTP.
    header("user-agent").is_some_and(|it| it.starts_with("Mozilla/"))
        || header("accept-language").is_some() && header("sec-fetch-mode").is_none()
}

/// The name or address in a `Host` header, in lower case and without its port.
fn host_name(authority: &str) -> Option<String> {
    let authority = authority.parse::<hyper::http::uri::Authority>().ok()?;
    Some(authority.host().trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase())
}

/// The values of `Access-Control-Allow-Origin` in the configuration.
fn allowed_origins(agent: &RunningAgent) -> impl Iterator<Item = &str> {
    let headers = agent.config.http.response_headers.iter();
    headers
        .filter(|(name, _)| name.eq_ignore_ascii_case("Access-Control-Allow-Origin"))
        .map(|(_, value)| value.as_str())
}

/// Whether a page that was loaded from this `Host` may write, and therefore read. Its reads have no `Origin`. The port is ignored,
/// because proxies often drop it, and the owner of a name has all its ports.
fn is_accepted_host(agent: &RunningAgent, host: &str) -> bool {
    let names_host = |origin: &str| {
        let name = origin.split_once("://").and_then(|(_, authority)| host_name(authority));
        name.is_some() && name == host_name(host)
    };
    is_own_name(agent, host) || allowed_origins(agent).any(|it| it == "*" || names_host(it))
}

/// Whether a `Host` header names this agent in a way that no other site can. The owner of any other name can point it
/// at this agent after a browser has loaded a page from it (DNS rebinding). With TLS the certificate rules that out.
fn is_own_name(agent: &RunningAgent, authority: &str) -> bool {
    let Some(name) = host_name(authority) else { return false };
    name.parse::<IpAddr>().is_ok()
        || name == "localhost"
        || name.ends_with(".localhost")
        || name.eq_ignore_ascii_case(&agent.config.node)
}

/// Whether a browser page of this origin may write. Any site can make a local user's browser send requests to this
/// agent, but the browser names the site in `Origin`.
fn is_own_page(agent: &RunningAgent, origin: &str, own: Option<&str>) -> bool {
    let place = origin.split_once("://").map(|(_, place)| place);
    let is_here = place.zip(own).is_some_and(|(place, own)| place.eq_ignore_ascii_case(own));
    is_here || allowed_origins(agent).any(|it| it == "*" || it == origin)
}

/// Whether `path` is a summary of the web UI that may show what the blocked prefix hides.
fn repeats(path: &[u8], blocked: &str) -> bool {
    const KEYS: &[&str] = &["/v1/kv/"];
    const SESSIONS: &[&str] = &["/v1/session/list", "/v1/session/info/", "/v1/session/node/"];
    const CATALOG: &[&str] = &["/v1/catalog/node", "/v1/catalog/service", "/v1/health/"];
    let Some(rest) = path.strip_prefix(b"/v1/internal/ui/") else { return false };
    let sources: &[&[&str]] = match rest {
        b"summary/key" | b"summary/keys" | b"summary/sessions" => &[KEYS, SESSIONS],
        b"agent" => &[&["/v1/agent/self"]],
        b"summary/node" => &[KEYS, SESSIONS, CATALOG, &["/v1/coordinate/node"]],
        _ if rest.starts_with(b"summary/") || rest == b"changes" => &[CATALOG],
        _ => &[],
    };
    sources.concat().iter().any(|source| source.starts_with(blocked) || blocked.starts_with(source))
}
